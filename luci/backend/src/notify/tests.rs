//! Sends mail and calls webhooks on servers that use OpenSSL, with certificates of `openssl req -x509`.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use super::formats::tests::notice;
use super::{TIMEOUT, mail, webhook};
use crate::repo::history::notifications::{Mail, Security, Webhook};

/// Prints its ports for HTTPS, SMTP with TLS and SMTP with STARTTLS. Logs each command that it receives over TLS.
const SERVER: &str = r"
import socket, ssl, sys, threading
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain('server.crt', 'server.key')
def web(peer):
    peer = tls.wrap_socket(peer, server_side=True)
    request = peer.makefile('rb')
    while request.readline().strip(): pass
    peer.sendall(b'HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n')
    request.read()
def smtp(peer, greeting=b'220 mail\r\n'):
    peer.sendall(greeting)
    lines = peer.makefile('rb')
    for line in lines:
        with open('commands', 'ab') as log: log.write(line)
        if line.startswith(b'STARTTLS'):
            peer.sendall(b'220 ready\r\n')
            return smtp(tls.wrap_socket(peer, server_side=True), b'')
        if line.startswith(b'DATA'):
            peer.sendall(b'354 go on\r\n')
            while lines.readline() not in (b'.\r\n', b''): pass
        replies = {b'EHLO': b'250-mail\r\n250-STARTTLS\r\n250 AUTH PLAIN', b'AUTH': b'235 welcome'}
        peer.sendall(replies.get(line[:4], b'250 fine') + b'\r\n')
def serve(listener, handle):
    while True: threading.Thread(target=handle, args=listener.accept()[:1], daemon=True).start()
for handle in web, lambda peer: smtp(tls.wrap_socket(peer, server_side=True)), smtp:
    listener = socket.create_server(('127.0.0.1', 0))
    threading.Thread(target=serve, args=(listener, handle), daemon=True).start()
    print(listener.getsockname()[1], flush=True)
sys.stdin.read()
";

struct Server {
    folder: tempfile::TempDir,
    process: Child,
    ports: Vec<u16>,
}

impl Drop for Server {
    fn drop(&mut self) {
        // Closes its input, which ends it.
        let _ = self.process.wait();
    }
}

fn shell(folder: &Path, script: &str) {
    let done = Command::new("sh").args(["-ec", script]).current_dir(folder).output().unwrap();
    assert!(done.status.success(), "{script}: {}", String::from_utf8_lossy(&done.stderr));
}

fn self_signed(name: &str, options: &str) -> String {
    format!("openssl req -x509 -newkey rsa:2048 -nodes -keyout {name}.key -out {name}.crt {options}\n")
}

impl Server {
    /// `script` creates `server.crt` and `server.key`.
    fn start(script: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        shell(folder.path(), script);
        let mut command = Command::new("python3");
        command.args(["-c", SERVER]).current_dir(folder.path());
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let ports = lines.take(3).map(|line| line.unwrap().parse().unwrap()).collect();
        Self { folder, process, ports }
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(file)).unwrap_or_default()
    }

    /// The results of a webhook, and of a mail with each kind of encryption.
    async fn deliver(&self, host: &str, pasted: &str) -> Vec<Result<(), String>> {
        let authority = self.read(pasted);
        let url = format!("https://{host}:{}/", self.ports[0]);
        let hook = Webhook { url, authority: authority.clone(), ..Webhook::default() };
        let mut results = vec![webhook::call_heartbeat(&hook).await];
        for (port, security) in [(self.ports[1], Security::Tls), (self.ports[2], Security::Starttls)] {
            let channel = Mail {
                server: host.into(),
                port,
                security,
                login: "luci".into(),
                password: "westos".into(),
                from: "luci@example.org".into(),
                to: vec!["admin@example.org".into()],
                authority: authority.clone(),
            };
            results.push(
                mail::send(&channel, &notice("text"), (&mut Vec::new(), &[]), TIMEOUT)
                    .await
                    .map_err(|error| error.text),
            );
        }
        results
    }

    async fn accepts(&self, host: &str, pasted: &str) {
        assert_eq!(self.deliver(host, pasted).await, [Ok(()), Ok(()), Ok(())]);
        assert_eq!(self.read("commands").matches("DATA").count(), 2);
        std::fs::remove_file(self.folder.path().join("commands")).unwrap();
    }

    async fn rejects(&self, host: &str, pasted: &str, reason: &str) {
        for result in self.deliver(host, pasted).await {
            let error = result.unwrap_err();
            assert!(error.contains(reason) && !error.contains("unexpected"), "{error}");
        }
        let commands = self.read("commands");
        assert!(!commands.contains("AUTH") && !commands.contains("MAIL"), "the login was sent: {commands}");
    }
}

#[tokio::test]
async fn pasted_certificate_is_trusted_for_its_name_and_no_other_one_is() {
    let server = Server::start(&["server", "other"].map(|name| self_signed(name, "-subj /CN=LocalHost")).concat());
    server.accepts("localhost", "server.crt").await;
    server.rejects("127.0.0.1", "server.crt", "is for LocalHost; use that name").await;
    server.rejects("localhost", "nothing", "self-signed certificate; to trust it").await;
    server.rejects("localhost", "other.crt", "differs from the pasted one").await;
}

#[tokio::test]
async fn alternative_names_replace_the_subject() {
    let server = Server::start(&self_signed("server", "-subj /CN=localhost -addext subjectAltName=IP:127.0.0.1"));
    server.accepts("127.0.0.1", "server.crt").await;
    server.rejects("localhost", "server.crt", "is for 127.0.0.1;").await;
}

#[tokio::test]
async fn pasted_certificate_expires() {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut parameters = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
    parameters.not_after = rcgen::date_time_ymd(2020, 2, 3);
    let certificate = parameters.self_signed(&key).unwrap().pem();
    let server =
        Server::start(&format!("echo '{certificate}' >server.crt; echo '{}' >server.key", key.serialize_pem()));
    server.rejects("localhost", "server.crt", "expired on 2020-02-03").await;
}

#[tokio::test]
async fn pasted_authority_is_trusted_for_the_certificates_that_it_signs() {
    let signed = "-CA ca.crt -CAkey ca.key -subj /CN=mail -addext subjectAltName=DNS:localhost \
        -addext basicConstraints=CA:FALSE";
    let server = Server::start(&(self_signed("ca", "-subj /CN=authority") + &self_signed("server", signed)));
    server.accepts("localhost", "ca.crt").await;
    server.rejects("127.0.0.1", "ca.crt", "not valid for name").await;
    server.rejects("localhost", "nothing", "UnknownIssuer").await;
}
