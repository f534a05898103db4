//! Each service template on hosts as `apt install` leaves them, with nothing entered but name, address and a blank
//! disk. A real client on another machine writes, the service is rehearsed, its owner loses power, and the client reads
//! what it wrote.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use browser::chromium::Script;
use browser::person::test;
use browser::stage::{Stage, host_of, tell};
use lab::cluster::SERVICE_ADDRESS;
use lab::{Endpoint, LabOptions, wait_for};

const ADDRESS: &str = "10.77.0.120";
const DISK: &str = "/dev/disk/by-id/virtio-data";
const CLIENT: Endpoint = Endpoint::Luci;
const SOON: Duration = Duration::from_secs(180);

/// A template and its client. In the commands, `$A` is the address, `$U` and `$P` are the login, and `$V` is a value.
struct Server {
    template: &'static str,
    /// Further fields of the form, for a program that the nodes cannot inspect.
    entries: &'static [(&'static str, &'static str)],
    /// The unit that the package enables and starts.
    unit: &'static str,
    /// Run on node2 before the template: data that must get onto the disk, with the value `old`.
    existing: &'static str,
    /// Runs on the client, or on the owner if it has no `$A`.
    write: &'static str,
    /// Prints all values.
    read: &'static str,
    /// A client without the password, and what the server tells it.
    stranger: Option<(&'static str, &'static str)>,
}

const REDIS: Server = Server {
    template: "redis",
    entries: &[],
    unit: "redis-server",
    existing: "redis-cli rpush rows old",
    write: "REDISCLI_AUTH=$P redis-cli -e -h $A rpush rows $V",
    read: "REDISCLI_AUTH=$P redis-cli -e -h $A lrange rows 0 -1",
    stranger: Some(("redis-cli -e -h $A lrange rows 0 -1", "NOAUTH")),
};

const POSTGRESQL: Server = Server {
    template: "postgresql",
    entries: &[],
    unit: "postgresql",
    existing: "runuser -u postgres -- psql template1 -c \"create table t (v text); grant all on t to public; \
        insert into t values ('old')\"",
    write: "PGPASSWORD=$P psql -h $A -U $U -c \"create table $V (); insert into t values ('$V')\"",
    read: "PGCONNECT_TIMEOUT=3 PGPASSWORD=$P psql -h $A -U $U -Atc 'select v from t'",
    stranger: Some(("psql -w -h $A -U $U -c 'select v from t'", "no password supplied")),
};

const MARIADB: Server = Server {
    template: "mariadb",
    entries: &[],
    unit: "mariadb",
    existing: "mariadb -e \"create database shop_app; create table shop_app.t (v text); \
        insert into shop_app.t values ('old')\"",
    write: "MYSQL_PWD=$P mariadb -h $A -u $U $U -e \"insert into t values ('$V')\"",
    read: "MYSQL_PWD=$P mariadb --connect-timeout=3 -h $A -u $U $U -BNe 'select v from t'",
    stranger: Some(("mariadb -h $A -u $U $U -e 'select v from t'", "Access denied")),
};

/// A web server takes no uploads, so its pages are written on the owner.
const NGINX: Server = Server {
    template: "nginx",
    entries: &[],
    unit: "nginx",
    existing: "echo old >/var/www/html/rows",
    write: "echo $V | dd of=/var/www/html/rows oflag=append conv=notrunc,fsync",
    read: "curl -sfm 3 http://$A/rows",
    stranger: None,
};

const APACHE: Server = Server { template: "apache", unit: "apache2", ..NGINX };

const SYSTEMD: Server = Server {
    template: "systemd",
    entries: &[("#a-program-unit", "nginx.service"), ("#a-program-port", "80"), ("#a-fs-mountpoint", "/var/www")],
    existing: "",
    ..NGINX
};

const SCRIPT: Server = Server {
    template: "script",
    entries: &[("#a-program-file", "/etc/init.d/nginx"), ("#a-program-port", "80"), ("#a-fs-mountpoint", "/var/www")],
    ..SYSTEMD
};

const SAMBA: Server = Server {
    template: "samba",
    entries: &[],
    unit: "smbd",
    existing: "",
    // A file in a new folder is replaced, too.
    write: "echo $V >/run/row && smbclient //$A/shop -U $U%$P \
        -c \"mkdir $V; put /etc/passwd $V/row; put /run/row $V/row\"",
    read: "for row in first second; do smbclient //$A/shop -U $U%$P -E -c \"get $row/row -\" || exit; done",
    stranger: Some(("smbclient //$A/shop -N -c ls", "NT_STATUS_ACCESS_DENIED")),
};

/// NFSv3, because the kernel cannot export the root of these hosts, which NFSv4 needs.
const NFS: Server = Server {
    template: "nfs",
    entries: &[("#a-client-target", "10.77.0.0/24")],
    unit: "nfs-server",
    existing: "",
    write: "F=$(mktemp); trap 'rm $F' EXIT; echo $V >$F; nfs-cp $F nfs://$A/srv/shop/$V",
    read: "timeout 30 nfs-cat nfs://$A/srv/shop/first && timeout 30 nfs-cat nfs://$A/srv/shop/second",
    stranger: None,
};

/// The queue holds each value as the sender of a mail that cannot be delivered.
const POSTFIX: Server = Server {
    template: "systemd",
    entries: &[],
    unit: "postfix",
    existing: "",
    write: "echo text | curl -s smtp://$A/client.test --mail-from $V@a.test --mail-rcpt root@localhost -T -",
    read: "postqueue -p | grep -oP '\\w+(?=@a.test)' | sort | grep .",
    stranger: None,
};

const SLAPD: Server = Server {
    unit: "slapd",
    write: "printf 'dn: ou=%s,dc=shop\\nobjectClass: organizationalUnit\\n' $V | \
        ldapadd -H ldap://$A -D cn=admin,dc=shop -w westos",
    read: "timeout 5 ldapsearch -xH ldap://$A -b dc=shop | grep -oP '^ou: \\K.*'",
    ..POSTFIX
};

/// What apt installs for the servers that the hosts lack, and the answers to its questions.
const PACKAGES: [&str; 3] = ["postfix", "slapd", "ldap-utils"];
const ANSWERS: &str = "printf 'slapd slapd/%s\\n' 'domain string shop' 'password1 password westos' \
    'password2 password westos' | debconf-set-selections";
const HOLD_MAIL: &str = "postconf myhostname=mail.test defer_transports=local,smtp smtpd_peername_lookup=no";

/// A blank loop device; detached when dropped.
struct Disk {
    device: String,
    _folder: tempfile::TempDir,
}

impl Disk {
    fn new() -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let script = "truncate -s 600M image && losetup --find --show image";
        let made = Command::new("sh").args(["-c", script]).current_dir(folder.path()).output()?;
        ensure!(made.status.success(), "no loop device: {made:?}");
        Ok(Self { device: String::from_utf8(made.stdout)?.trim().to_owned(), _folder: folder })
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("losetup").args(["--detach", &self.device]).status();
    }
}

fn owner(stage: &Stage, asked: usize) -> Result<usize> {
    // On a busy emulated host, clustat can reach its time limit.
    let status = wait_for("clustat", SOON, || stage.suite.lab.sh_ok(Endpoint::Host(asked), "clustat -x -s shop").ok())?;
    let group = status.split_once("name=\"service:shop\"").context("no service")?.1;
    host_of(group.split_once(" owner=\"").and_then(|(_, rest)| rest.split('"').next()).context("no owner")?)
}

/// Agents take half a minute each on emulated hosts.
fn patience(stage: &Stage) -> Duration {
    if stage.suite.lab.has_kernels { SOON * 4 } else { SOON }
}

/// Waits for the task on the page, which must end with an answer.
async fn see_answer(stage: &Stage) -> Result<()> {
    let ended = ["task-done", "task-failed"].map(test).join(", ");
    stage.browser.wait_within(&ended, patience(stage)).await?;
    let end = stage.browser.text_at(&test("task-done")).await.unwrap_or_default();
    ensure!(end.contains(&format!("A client got an answer from {ADDRESS}:")), "the task ended with {end:?}");
    Ok(())
}

/// Returns the assignments of the variables in a client's commands.
async fn create(stage: &Stage, server: &Server) -> Result<String> {
    let window = &stage.browser;
    window.visit(&stage.cluster_url("/add-service")).await?;
    window.go(&test(&format!("template-{}", server.template))).await?;
    if PACKAGES.contains(&server.unit) {
        window.pictures("template-running-servers").await?;
        window.go(&format!("[data-test='choose-{}.service']", server.unit)).await?;
        window.pictures("template-chosen-server").await?;
    }
    window.fill("#name", "shop").await?;
    window.fill("#a-ip-address", ADDRESS).await?;
    window.click("#data-disk").await?;
    window.fill("#a-fs-device", DISK).await?;
    window.click(".advanced > summary").await?;
    for &(field, value) in server.entries {
        window.fill(field, value).await?;
    }
    window.go(&test("submit-service")).await?;
    if !server.existing.is_empty() && !window.read(&test("corrections")).await?.contains("from node2") {
        window.choose("#source", "node2").await?;
        window.go(&test("accept-review")).await?;
    }
    window.pictures(&format!("template-{}", server.template)).await?;
    window.go(&test("accept-review")).await?;
    see_answer(stage).await?;
    window.pictures(&format!("template-{}-done", server.template)).await?;
    if server.stranger.is_none() {
        return Ok(format!("A={ADDRESS}"));
    }
    window.go(&test("task-login")).await?;
    let (user, password) = (window.text_at("#login-user").await, window.read("#login-password").await?);
    window.go(&test("back-to-task")).await?;
    Ok(format!("A={ADDRESS} U={} P={password}", user.unwrap_or_default()))
}

async fn story(stage: &Stage, server: &Server) -> Result<()> {
    let lab = &stage.suite.lab;
    for host in 1..=lab.hosts() {
        if PACKAGES.contains(&server.unit) {
            let line = format!("{ANSWERS} && {} && {HOLD_MAIL}", lab::archives::install_line(&PACKAGES));
            let installed = lab.exec_within(SOON * 4, Endpoint::Host(host), &["sh", "-c", &line])?;
            ensure!(installed.ok(), "{installed:?}");
        }
        lab.sh_ok(Endpoint::Host(host), &format!("systemctl enable {0} 2>&1 && systemctl start {0}", server.unit))?;
    }
    lab.sh_ok(Endpoint::Host(2), server.existing)?;
    let login = create(stage, server).await?;
    let standby = Endpoint::Host(owner(stage, 1)? % lab.hosts() + 1);
    let running = lab.sh_ok(standby, "ps -eo comm")?;
    let servers =
        ["apache2", "mariadbd", "master", "slapd", "nfsd", "nfsdcld", "nginx", "postgres", "redis-server", "smbd"];
    ensure!(!running.lines().any(|name| servers.contains(&name)), "a server is left on the standby:\n{running}");
    // This machine's kernel may lack NFS, so that client is libnfs, which is not part of the hosts' system.
    let client = if lab.has_kernels { Endpoint::Client } else { CLIENT };
    if PACKAGES.contains(&server.unit) {
        let installed = lab.exec_within(SOON, client, &["sh", "-c", &lab::archives::install_line(&["ldap-utils"])])?;
        ensure!(installed.ok(), "{installed:?}");
    }
    let write = |value: &str| {
        let place = if server.write.contains("$A") { client } else { Endpoint::Host(owner(stage, 1)?) };
        lab.sh_ok(place, &format!("{login} V={value}; {}", server.write))
    };
    write("first")?;
    stage.browser.go(&test("task-rehearse")).await?;
    stage.browser.go(&test("confirm")).await?;
    see_answer(stage).await?;
    let answers = stage.browser.page_text().await.matches("a client got an answer").count();
    ensure!(answers == lab.hosts(), "the rehearsal visited {answers} nodes");
    let (first, next) = (owner(stage, 1)?, owner(stage, 1)? % lab.hosts() + 1);
    let moved = lab.exec_within(
        patience(stage),
        Endpoint::Host(first),
        &["clusvcadm", "-r", "shop", "-m", &format!("node{next}")],
    )?;
    ensure!(moved.ok(), "{moved:?}");
    write("second")?;
    lab.power_off(next)?;
    let read = format!("{login}; {}", server.read);
    let client = if server.read.contains("$A") { client } else { Endpoint::Host(first) };
    let rows = wait_for("the client to read", patience(stage), || lab.sh_ok(client, &read).ok())?;
    let expected = if server.existing.is_empty() { "first\nsecond\n" } else { "old\nfirst\nsecond\n" };
    ensure!(rows == expected, "the client read {rows:?}");
    if let Some((command, refusal)) = server.stranger {
        let said = lab.sh(CLIENT, &format!("{login}; {command} 2>&1"))?;
        ensure!(!said.ok() && said.stdout.contains(refusal), "a client without the password got {said:?}");
    }
    // `systemctl list-dependencies` would also list an instance that the cluster has started.
    // Only postfix.service wants the instance of Postfix, and it must be disabled itself.
    let wanted = "find /etc/systemd/system /run/systemd/generator -path '*.wants/*' \
        ! -path '*/postfix.service.wants/*' -printf '%f\\n' | grep -E";
    let enabled = lab.sh(Endpoint::Host(first), &format!("{wanted} '^{}(@.*)?.service'", server.unit))?.stdout;
    // On Debian, this unit only starts the instances.
    ensure!(enabled.replace("postgresql.service", "").trim().is_empty(), "still enabled at boot: {enabled}");
    Ok(())
}

async fn show(server: Server, hosts: LabOptions) -> Result<()> {
    let has_kernels = hosts.kernel.is_some();
    let disk = if has_kernels { None } else { Some(Disk::new()?) };
    let stage = Stage::with_service_on(hosts, Script::On, |options| {
        options.rm = format!("<service name=\"web\"><ip address=\"{SERVICE_ADDRESS}/24\"/></service>\n");
        options.token_ms = if has_kernels { 10_000 } else { options.token_ms };
    });
    tell(stage, async |stage| {
        let lab = &stage.suite.lab;
        for (host, disk) in (1..=lab.hosts()).filter_map(|host| Some((host, disk.as_ref()?))) {
            let number = disk.device.trim_start_matches("/dev/loop");
            lab.sh_ok(Endpoint::Host(host), &format!("mkdir -p /dev/disk/by-id && mknod {DISK} b 7 {number}"))?;
        }
        let journals = || {
            let of = |host| lab.sh(Endpoint::Host(host), &format!("journalctl -n 30 -u '{}*'", server.unit));
            (1..=lab.hosts()).filter_map(|host| Some(of(host).ok()?.stdout)).collect::<String>()
        };
        Box::pin(story(stage, &server)).await.with_context(journals)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_serves_a_client_through_a_move_and_a_power_cut() -> Result<()> {
    Box::pin(show(REDIS, LabOptions::hosts(2))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn postgresql_serves_a_client_through_a_move_and_a_power_cut() -> Result<()> {
    Box::pin(show(POSTGRESQL, LabOptions::hosts(3))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_serves_a_client_through_a_move_and_a_power_cut() -> Result<()> {
    Box::pin(show(MARIADB, LabOptions::hosts(2))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nginx_serves_a_client_through_a_move_and_a_power_cut() -> Result<()> {
    Box::pin(show(NGINX, LabOptions::hosts(2))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn apache_serves_a_client_through_a_move_and_a_power_cut() -> Result<()> {
    Box::pin(show(APACHE, LabOptions::hosts(2))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn samba_serves_a_client_through_a_move_and_a_power_cut() -> Result<()> {
    Box::pin(show(SAMBA, LabOptions::hosts(2))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nfs_serves_a_client_through_a_move_and_a_power_cut() -> Result<()> {
    Box::pin(show(NFS, LabOptions::hosts(2).disk("data", 200).with_kernels()?)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn systemd_unit_serves_a_client_through_a_move_and_a_power_cut() -> Result<()> {
    Box::pin(show(SYSTEMD, LabOptions::hosts(2))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn init_script_serves_a_client_through_a_move_and_a_power_cut() -> Result<()> {
    Box::pin(show(SCRIPT, LabOptions::hosts(2))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn running_postfix_keeps_its_queue_through_a_power_cut() -> Result<()> {
    Box::pin(show(POSTFIX, LabOptions::hosts(2).with_archives(&PACKAGES)?)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn running_slapd_keeps_its_entries_through_a_power_cut() -> Result<()> {
    Box::pin(show(SLAPD, LabOptions::hosts(2).with_archives(&PACKAGES)?)).await
}
