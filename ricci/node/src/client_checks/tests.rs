//! Each protocol against a server on this machine: real ones where the tests' packages have them, else recorded answers.

use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Instant;

use tokio::net::{TcpListener, UdpSocket};

use super::*;

fn check(attributes: &str, port: u16) -> ClientCheck {
    let check = format!("<clientcheck address='127.0.0.1' port='{port}' {attributes}/>");
    let conf = model::conf::load_view(&format!("<cluster><rm><service name='s'>{check}</service></rm></cluster>"));
    conf.unwrap().services.remove(0).checks.remove(0)
}

/// `passed`, or the kind and text of the fault.
async fn said(attributes: &str, port: u16) -> String {
    let (check, service, salted) = (check(attributes, port), "service:s".into(), SaltedPassword::default());
    let (password, connect_limit) = (check.attribute("password"), Duration::from_secs(5));
    match (Request { service: &service, check: &check, password, salted: &salted, connect_limit }).send().await {
        Ok(()) => "passed".to_owned(),
        Err(fault) => format!("{:?}: {}", fault.kind, fault.text),
    }
}

/// Sends the answer to one client, and keeps the connection open. The task returns the request.
async fn answering(answer: &[u8]) -> (u16, tokio::task::JoinHandle<Vec<u8>>) {
    let (listener, answer) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), answer.to_vec());
    let port = listener.local_addr().unwrap().port();
    let task = tokio::spawn(async move {
        let (mut stream, mut request) = (listener.accept().await.unwrap().0, Vec::new());
        drop(stream.write_all(&answer).await);
        drop(stream.read_to_end(&mut request).await);
        request
    });
    (port, task)
}

fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

struct Server(Child);

impl Server {
    /// Waits until the check passes.
    async fn start(command: &mut Command, attributes: &str, port: u16) -> Self {
        let server = Self(command.stdout(Stdio::null()).spawn().expect("run: cargo xtask setup"));
        let begun = Instant::now();
        loop {
            let said = said(attributes, port).await;
            if said == "passed" {
                return server;
            }
            assert!(begun.elapsed() < Duration::from_secs(60), "{said}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop((self.0.kill(), self.0.wait()));
    }
}

/// Database servers refuse to run as root.
fn unprivileged(program: impl AsRef<Path>, folder: &Path) -> Command {
    std::fs::set_permissions(folder, std::fs::Permissions::from_mode(0o777)).unwrap();
    let mut command = Command::new(program.as_ref());
    if rustix::process::geteuid().is_root() {
        command.uid(65_534).gid(65_534);
    }
    command.current_dir(folder);
    command
}

fn succeed(command: &mut Command) {
    let output = command.output().expect("run: cargo xtask setup");
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn silence_and_refusal_are_told_apart_from_error_answers() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    assert_eq!(said("type='tcp'", port).await, "passed");
    let kinds = ["http", "https", "postgresql", "mysql", "redis", "smtp", "nfs", "smb"];
    let checks = kinds.map(|kind| format!("type='{kind}' timeout='1'"));
    let all = futures_util::future::join_all(checks.iter().map(|check| said(check, port))).await;
    assert_eq!(all, ["Silent: no answer within 1 s"; 8]);
    drop(listener);
    assert_eq!(said("type='http'", port).await, "Refused: connection refused");
    for check in &checks {
        let (port, _) = answering(b"SSH-2.0-OpenSSH_9.2p1\r\n").await;
        let said = said(check, port).await;
        assert!(said.starts_with("Error: "), "{check}: {said}");
    }
}

#[tokio::test]
async fn server_on_loopback_is_recognized() {
    let (port, _) = answering(b"").await;
    let check = ClientCheck { address: "127.0.0.2".parse().ok(), ..check("type='tcp'", port) };
    let (service, salted, connect_limit) = ("service:s".into(), SaltedPassword::default(), Duration::from_secs(5));
    let request = Request { service: &service, check: &check, password: None, salted: &salted, connect_limit };
    assert_eq!(request.send().await.unwrap_err().kind, FaultKind::Refused);
    let fault = request.try_loopback().await.unwrap();
    assert_eq!(
        fault.text.text(),
        format!("connection refused; the server listens on the loopback address 127.0.0.1:{port} instead")
    );
}

#[tokio::test]
async fn http_checks_status_and_text() {
    let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5;x\r\nall i\r\n6\r\ns well\r\n0\r\n\r\n";
    for (attributes, answer, expected) in [
        ("", "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 302 Found\r\n\r\n", "passed"),
        ("", "HTTP/1.0 500 Internal\x1b Error\r\n\r\n", "Error: HTTP status 500 Internal  Error"),
        ("status='200, 401'", "HTTP/1.1 401\r\n\r\n", "passed"),
        ("status='200'", "HTTP/1.1 302 Found\r\n\r\n", "Error: HTTP status 302 Found"),
        ("text='is well'", chunked, "passed"),
        ("text='well'", "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nwell", "passed"),
        ("text='well'", "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nbad", "Error: the page does not contain “well”"),
    ] {
        let (port, request) = answering(answer.as_bytes()).await;
        assert_eq!(said(&format!("type='http' path='/a?b' host='shop.test' {attributes}"), port).await, expected);
        assert!(request.await.unwrap().starts_with(b"GET /a?b HTTP/1.1\r\nHost: shop.test\r\n"));
    }
}

#[tokio::test]
async fn https_checks_the_certificate() {
    for (until, attributes, expected) in [
        (4000, "", "passed"),
        (2020, "", "Error: the certificate expired on 2020-01-01"),
        (4000, "verify='1' host='shop.test'", "Error: TLS failed: "),
    ] {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut parameters = rcgen::CertificateParams::new(["shop.test".to_owned()]).unwrap();
        parameters.not_after = rcgen::date_time_ymd(until, 1, 1);
        let chain = vec![parameters.self_signed(&key).unwrap().der().clone()];
        let key = rustls::pki_types::PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let builder = rustls::ServerConfig::builder_with_provider(pinning::provider());
        let config = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.with_single_cert(chain, key).unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            let mut stream = acceptor.accept(listener.accept().await?.0).await?;
            send(&mut stream, b"HTTP/1.1 200 OK\r\n\r\n").await?;
            stream.read_to_end(&mut Vec::new()).await
        });
        let said = said(&format!("type='https' {attributes}"), port).await;
        assert!(said.starts_with(expected), "{said}");
    }
}

#[tokio::test]
async fn smtp_nfs_and_smb_judge_the_first_answer() {
    let rpc = |status: u32| [0x8000_0018, 0x6368_6563, 1, 0, 0, 0, status].map(u32::to_be_bytes).concat();
    let smb = |status: u32| [&b"\0\0\0\x40\xfeSMB\x40\0\0\0"[..], &status.to_le_bytes(), &[0; 52]].concat();
    for (kind, answer, expected, request_bytes) in [
        ("smtp", b"220-mail\r\n220 ready\r\n".to_vec(), "passed", 6),
        ("smtp", b"421 too busy\r\n".to_vec(), "Error: the server answered “421 too busy”", 0),
        ("nfs", rpc(0), "passed", 44),
        ("nfs", rpc(1), "Error: the RPC server does not offer NFS", 44),
        ("smb", smb(0), "passed", 112),
        ("smb", smb(0xc000_009a), "Error: SMB status 0xc000009a", 112),
    ] {
        let (port, request) = answering(&answer).await;
        assert_eq!(said(&format!("type='{kind}'"), port).await, expected);
        assert_eq!(request.await.unwrap().len(), request_bytes, "{kind}");
    }
}

#[tokio::test]
async fn dns_needs_an_answer_and_the_name_must_exist() {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let port = socket.local_addr().unwrap().port();
    let server = tokio::spawn(async move {
        let mut query = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut query).await {
            let is_known = query[12..length] == *b"\x03www\x04shop\x04test\0\0\x01\0\x01";
            (query[2], query[3]) = (0x80, if is_known { 0 } else { 3 });
            socket.send_to(&query[..length], client).await.unwrap();
        }
    });
    assert_eq!(said("type='dns'", port).await, "passed");
    assert_eq!(said("type='dns' query='www.shop.test.'", port).await, "passed");
    assert_eq!(said("type='dns' query='no.test'", port).await, "Error: the query for no.test returned NXDOMAIN");
    server.abort();
    drop(server.await);
    assert_eq!(said("type='dns'", port).await, "Refused: connection refused");
}

#[tokio::test]
async fn program_is_judged_by_its_exit_code() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("check");
    std::fs::write(&file, "echo $CHECK_SERVICE $CHECK_ADDRESS $CHECK_PORT; sleep $2; exit $1").unwrap();
    for (arguments, expected) in [
        ("0 0", "passed"),
        ("1 0", "Error: the program exited with code 1: “service:s 127.0.0.1 7”"),
        ("2 0", "Silent: the program exited with code 2: “service:s 127.0.0.1 7”"),
        ("0 30", "Silent: no answer within 3 s"),
    ] {
        let attributes = format!("type='program' timeout='3' program='/bin/sh {} {arguments}'", file.display());
        assert_eq!(said(&attributes, 7).await, expected);
    }
}

#[tokio::test]
async fn redis_accepts_only_its_password() {
    let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
    let mut redis = unprivileged("redis-server", folder.path());
    redis.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--requirepass", "se cret"]);
    let _server = Server::start(&mut redis, "type='redis'", port).await;
    assert_eq!(said("type='redis' password='se cret'", port).await, "passed");
    assert_eq!(said("type='redis' user='default' password='se cret'", port).await, "passed");
    let wrong = said("type='redis' password='old'", port).await;
    assert!(wrong.starts_with("Denied: the server answered “WRONGPASS"), "{wrong}");
}

#[tokio::test]
async fn postgresql_accepts_only_its_passwords() {
    let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
    let versions = std::fs::read_dir("/usr/lib/postgresql").expect("run: cargo xtask setup");
    let programs = versions.map(|version| version.unwrap().path().join("bin")).max().unwrap();
    let program = |name: &str| unprivileged(programs.join(name), folder.path());
    succeed(program("initdb").args(["-D", "data", "-U", "postgres", "--no-sync", "--no-locale"]));
    let users = "CREATE USER scram PASSWORD 'secret'; CREATE USER plain PASSWORD 'secret'; \
        SET password_encryption = md5; CREATE USER old PASSWORD 'secret';\n";
    std::fs::write(folder.path().join("users"), users).unwrap();
    let users = std::fs::File::open(folder.path().join("users")).unwrap();
    succeed(program("postgres").args(["--single", "-F", "-D", "data", "postgres"]).stdin(users));
    let access = "host all plain all password\nhost all all all md5\n";
    std::fs::write(folder.path().join("data/pg_hba.conf"), access).unwrap();
    let mut postgres = program("postgres");
    postgres.args(["-F", "-D", "data", "-h", "127.0.0.1", "-k", "", "-p", &port.to_string()]);
    let mut server = Server::start(&mut postgres, "type='postgresql'", port).await;
    for user in ["scram", "plain", "old"] {
        assert_eq!(said(&format!("type='postgresql' user='{user}' password='secret'"), port).await, "passed", "{user}");
        assert_eq!(
            said(&format!("type='postgresql' user='{user}' password='other'"), port).await,
            format!("Denied: the server answered “password authentication failed for user \"{user}\"”")
        );
    }
    assert_eq!(
        said("type='postgresql' user='old' password='secret' database='shop'", port).await,
        "Error: the server answered “database \"shop\" does not exist”"
    );
    // A killed server would leave its shared memory behind.
    rustix::process::kill_process(rustix::process::Pid::from_child(&server.0), rustix::process::Signal::INT).unwrap();
    server.0.wait().unwrap();
}

#[tokio::test]
async fn mariadb_accepts_only_its_password() {
    let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
    let path = |option: &str, name: &str| format!("--{option}={}", folder.path().join(name).display());
    let options = ["--no-defaults", &path("datadir", "data"), "--innodb-log-file-size=4M", "--skip-name-resolve"];
    let install = ["--skip-test-db", "--auth-root-authentication-method=normal"];
    succeed(unprivileged("mariadb-install-db", folder.path()).args(options).args(install));
    std::fs::write(folder.path().join("users"), "CREATE USER shop IDENTIFIED BY 'secret';\n").unwrap();
    let mut mariadb = unprivileged("/usr/sbin/mariadbd", folder.path());
    mariadb.args(options).args([path("init-file", "users"), path("socket", "socket"), format!("--port={port}")]);
    let login = "type='mysql' user='shop' password='secret'";
    let _server = Server::start(mariadb.arg("--bind-address=127.0.0.1"), login, port).await;
    assert_eq!(said("type='mysql'", port).await, "passed");
    assert_eq!(said(&format!("{login} database='information_schema'"), port).await, "passed");
    let wrong = said("type='mysql' user='shop' password='old'", port).await;
    assert!(wrong.starts_with("Denied: the server answered “Access denied for user 'shop'"), "{wrong}");
}
