//! The folder of `cargo xtask release`, and the commands of the README on hosts that install from it.

#![expect(clippy::print_stdout, reason = "the test prints its time")]

use std::fs;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use lab::cluster::{Cluster, ClusterOptions, Fencing, SERVICE_ADDRESS, built_programs, released_daemon};
use lab::database::{DatabaseCluster, POSTGRESQL};
use lab::{
    BMC_PASSWORD, BackgroundCommand, CommandOutput, Endpoint, Lab, LabOptions, bmc_address, host_name, wait_for,
};

const SOON: Duration = Duration::from_secs(300);
/// For a failover without fencing on a busy machine. The benchmark compares its time with that of keepalived.
const RECOVERY: Duration = Duration::from_secs(20);
/// On the lab's client.
const URL: &str = "http://10.77.0.200:8000";
const PASSWORD: &str = "westos-2012";

/// Path and content of a drop-in. This build must not see a cluster before the earlier release has created it.
pub(crate) const HOLD: (&str, &str) =
    ("/etc/systemd/system/rgmanager.service.d/hold.conf", "[Unit]\nConditionPathExists=/nonexistent\n");
pub(crate) const RUNS_INSTALLED: &str =
    "cmp -s /proc/$(systemctl show --value -p MainPID rgmanager)/exe /usr/sbin/rgmanager";

/// A folder with a keyring, in which releases are made.
pub(crate) struct Publisher(tempfile::TempDir);

impl Publisher {
    pub(crate) fn new() -> Self {
        let publisher = Self(tempfile::tempdir().unwrap());
        publisher.sh_ok(
            "mkdir -m 700 keys; for name in release other; do \
             gpg --batch --passphrase '' --quick-generate-key $name@ricci.example rsa2048 sign; done",
        );
        publisher
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The script can call `release FOLDER OPTIONS`. Returns its success and its output.
    fn sh(&self, script: &str) -> (bool, String) {
        // One at a time, because it may install its tools with apt.
        let release = format!(
            "release() {{ flock --close '{0}/release.lock' '{0}/xtask' release --untested --url {URL} \
             --maintainer 'The lab <release@ricci.example>' --key ${{KEY:-release}}@ricci.example \"$@\"; }}",
            built_programs().unwrap().display()
        );
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("exec 2>&1; {release}; {script}")]).current_dir(self.0.path());
        let output = shell.env("GNUPGHOME", self.path("keys")).output().unwrap();
        (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn sh_ok(&self, script: &str) -> String {
        let (ok, said) = self.sh(script);
        assert!(ok, "{script}\n{said}");
        said
    }

    /// Publishes this build in the folder `site`.
    pub(crate) fn release_build(&self, revision: u32) {
        let programs = built_programs().unwrap();
        let options = format!("--programs '{}' --revision {revision} --skip dnf,lint,manual", programs.display());
        self.sh_ok(&format!("release site {options}"));
    }

    /// Serves the folder `site` at `URL`.
    pub(crate) fn serve(&self, lab: &Lab) -> BackgroundCommand {
        let site = self.path("site").to_string_lossy().into_owned();
        let server = ["python3", "-m", "http.server", "--directory", &site, "8000"];
        let server = lab.spawn(Endpoint::Client, &server, &self.path("server.log")).unwrap();
        let fetch = format!("curl -fsS --noproxy '*' {URL}/key.asc");
        wait_for("the web server", SOON, || lab.sh_ok(Endpoint::Client, &fetch).ok()).unwrap();
        server
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        self.sh("gpgconf --kill all");
    }
}

/// The blocks of commands in a section of a document.
pub(crate) fn commands(document: &str, heading: &str) -> Vec<Vec<String>> {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(document)).unwrap();
    let section = text.split("\n## ").find(|section| section.starts_with(heading)).unwrap();
    let blocks = section.split("\n\n").filter(|block| block.starts_with("    "));
    blocks.map(|block| block.lines().map(|line| line.trim().to_owned()).collect()).collect()
}

/// Runs a command with the lab's addresses, and types the answers to its questions.
fn type_command(lab: &Lab, host: usize, command: &str) -> CommandOutput {
    let command = command
        .replace("198.51.100.101,198.51.100.102", &format!("{},{} cipher=3", bmc_address(1), bmc_address(2)))
        .replace("192.0.2.80", SERVICE_ADDRESS);
    let answers = match command.split(' ').next() {
        Some("passwd") => format!("{PASSWORD} {PASSWORD}"),
        Some("ccs") if command.contains(" agent=") => format!("{BMC_PASSWORD} {PASSWORD} {PASSWORD}"),
        Some("ccs") => format!("{PASSWORD} {PASSWORD}"),
        _ => "y".to_owned(),
    };
    let script = format!("export HOME=/root RELEASE_URL={URL}; printf '%s\\n' {answers} | {command}");
    lab.exec_within(SOON, Endpoint::Host(host), &["sh", "-c", &script]).unwrap()
}

fn type_all(lab: &Lab, host: usize, commands: &[String]) -> String {
    let one = |command: &String| {
        let done = type_command(lab, host, command);
        assert!(done.ok(), "node{host}: {command}\n{}{}", done.stdout, done.stderr);
        done.stdout
    };
    commands.iter().map(one).collect()
}

/// Debian's own repository is out of reach, so the hosts keep what our packages depend on.
pub(crate) fn remove_product(lab: &Lab, host: usize) {
    let script = "dpkg --purge heartbeat-compat pacemaker-compat cluster-witness ricci luci && userdel ricci && \
        userdel luci && rm -rf /etc/cluster /var/lib/ricci /var/lib/luci /etc/apt/sources.list /etc/apt/sources.list.d/*";
    lab.sh_ok(Endpoint::Host(host), script).unwrap();
    lab.put(host, "/var/www/html/index.html", format!("{}\n", host_name(host)), 0o644).unwrap();
}

/// Adds the repository of the `Publisher` to apt's sources, as the README does.
pub(crate) fn add_repository(lab: &Lab, host: usize) {
    type_all(lab, host, &commands("README.md", "Install")[2][..1]);
}

fn refuse_forgeries(lab: &Lab, publisher: &Publisher) {
    let refused = |command: &str, cause: &str| {
        let done = type_command(lab, 3, command);
        let said = done.stdout + &done.stderr;
        assert!(done.code == 100 && said.contains(cause), "{command}: {}\n{said}", done.code);
    };
    let signed = "site/apt/dists/stable/InRelease";
    publisher.sh_ok(&format!(
        "cp {signed} genuine; gpg --decrypt genuine 2>/dev/null | gpg --local-user other@ --clearsign >{signed}"
    ));
    refused("apt update", "is not signed");
    publisher
        .sh_ok(&format!("cp genuine {signed}; printf x | dd of=$(ls site/apt/pool/pace*) bs=1 seek=999 conv=notrunc"));
    type_all(lab, 3, &["apt update".to_owned()]);
    refused("apt-get download pacemaker-compat", "Hash Sum mismatch");
}

#[test]
fn commands_of_the_readme_lead_to_a_service_that_survives_a_power_cut() {
    let blocks = commands("README.md", "Install");
    assert_eq!(blocks, commands("README.zh-CN.md", "安装"));
    let [build, node_from_file, node_from_release, _, _, _, _, on_one_node, luci_from_file, luci_from_release] =
        &blocks[..]
    else {
        panic!("{blocks:?}")
    };
    // The packages of the debug build stand in for its result.
    assert_eq!(build, &["cargo xtask package"]);
    let publisher = Publisher::new();
    publisher.release_build(1);
    let lab = Lab::create(LabOptions::hosts(3)).unwrap();
    let _server = publisher.serve(&lab);
    (1..=3).for_each(|host| remove_product(&lab, host));
    type_all(&lab, 3, &node_from_release[..1]);
    refuse_forgeries(&lab, &publisher);

    let began = Instant::now();
    for (host, package) in [(1, "ricci"), (3, "luci")] {
        let file = publisher.sh_ok(&format!("cd site; ls apt/pool/{package}_*.deb"));
        type_all(&lab, host, &[format!("curl -fsSO {URL}/{file}")]);
    }
    type_all(&lab, 1, node_from_file);
    type_all(&lab, 2, node_from_release);
    let said = type_all(&lab, 1, on_one_node);
    let address = SERVICE_ADDRESS.parse().unwrap();
    let watch = lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let client = lab.poll_http(SocketAddrV4::new(address, 80), "/").unwrap();
    let served_by = |host, since| drop(client.wait_page(since, SOON, |page| page == host_name(host)).unwrap());
    let [owner] = lab.holders(address.into())[..] else { panic!("{said}") };
    served_by(owner, SystemTime::now());
    let survivor = 3 - owner;
    served_by(survivor, lab.power_off(owner).unwrap());
    println!("{said}from the first command to the recovered service: {} s", began.elapsed().as_secs());

    let said = type_all(&lab, 3, luci_from_file);
    type_all(&lab, 3, luci_from_release);
    let link = said.lines().find(|line| line.starts_with("https://10.77.0.13:")).unwrap_or_else(|| panic!("{said}"));
    let page = lab.sh_ok(Endpoint::Client, &format!("curl -fsSk --noproxy '*' '{}'", link.trim())).unwrap();
    assert!(page.contains("type=\"password\""), "{page}");

    // The fencing has switched the first owner on again.
    let joined = format!("clustat | grep 'node{owner} .*Online.*rgmanager'");
    wait_for("the fenced node", SOON, || lab.sh_ok(Endpoint::Host(survivor), &joined).ok()).unwrap();
    let boot = lab.boot_id(survivor).unwrap();
    type_all(&lab, survivor, &["apt remove ricci".to_owned()]);
    served_by(owner, SystemTime::now());
    type_all(&lab, survivor, &["test -e /etc/pam.d/ricci".to_owned(), "apt purge ricci".to_owned()]);
    let left = "find /etc /usr/lib/systemd /usr/libexec /usr/sbin /usr/share/doc -name 'ricci*' -o -name 'rgmanager*'; \
        dpkg-divert --list ricci; ls /etc/cluster/cluster.conf";
    assert_eq!(lab.sh_ok(Endpoint::Host(survivor), left).unwrap(), "/etc/cluster/cluster.conf\n");
    assert_eq!(lab.boot_id(survivor).unwrap(), boot);
    watch.finish().unwrap();
}

#[test]
fn four_commands_of_the_readme_survive_a_pulled_plug_without_fencing() {
    let blocks = commands("README.md", "Install");
    let [_, on_each_node, _, set_up, add_service, status_before, status_after, ..] = &blocks[..] else {
        panic!("{blocks:?}")
    };
    let on_one_node = [set_up.clone(), add_service.clone()].concat();
    let on_each_node = Vec::from_iter(on_each_node.iter().filter(|command| !command.starts_with("apt ")).cloned());
    assert!(2 * on_each_node.len() + on_one_node.len() <= 4, "{blocks:?}");

    let lab = Lab::create(LabOptions::hosts(2)).unwrap();
    let gateway = Endpoint::Client.address();
    for host in [1, 2] {
        // As Debian's package leaves nginx, in a network with a router.
        let prepare = format!("systemctl enable --now nginx && ip route replace default via {gateway}");
        lab.sh_ok(Endpoint::Host(host), &prepare).unwrap();
        lab.put(host, "/var/www/html/index.html", format!("{}\n", host_name(host)), 0o644).unwrap();
        type_all(&lab, host, &on_each_node);
    }
    let said = type_all(&lab, 1, &on_one_node);
    assert!(said.contains(&format!("Add the gateway {gateway} ")), "{said}");

    let address = SERVICE_ADDRESS.parse().unwrap();
    let client = lab.poll_http(SocketAddrV4::new(address, 80), "/").unwrap();
    let served_by = |host, since| drop(client.wait_page(since, RECOVERY, |page| page == host_name(host)).unwrap());
    let [owner] = lab.holders(address.into())[..] else { panic!("{said}") };
    served_by(owner, SystemTime::now());
    let shows_owner = |host: usize, commands: &[String]| {
        let status = type_all(&lab, host, commands);
        let name = host_name(host);
        let expected = ["service:web", name.as_str(), "started"];
        status.lines().any(|line| line.split_whitespace().eq(expected))
    };
    assert!(shows_owner(owner, status_before));
    let survivor = 3 - owner;
    let began = SystemTime::now();
    // At once, because a reader of the README does not wait for anything either.
    served_by(survivor, lab.pull_plug(owner).unwrap());
    println!("{said}outage after the pulled plug: {:?}", client.outage(began));
    wait_for("the survivor in clustat", SOON, || shows_owner(survivor, status_after).then_some(())).unwrap();

    // The first owner returns without disturbing the clients, and is the next standby.
    let returned = SystemTime::now();
    lab.restore(owner).unwrap();
    let joined = format!("clustat | grep 'node{owner} .*Online.*rgmanager'");
    wait_for("the first owner", SOON, || lab.sh_ok(Endpoint::Host(survivor), &joined).ok()).unwrap();
    served_by(survivor, SystemTime::now());
    assert_eq!(lab.holders(address.into()), [survivor]);
    let answers = client.answers();
    let mut since_return = answers.iter().filter(|answer| answer.sent >= returned);
    assert!(since_return.all(|answer| answer.page() != Some(&host_name(owner))));
}

#[test]
fn install_from_source_has_every_file_of_the_packages_and_uninstall_removes_them() {
    // xtask looks for the source where it was compiled.
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap();
    let options = LabOptions::hosts(1).bind(source, source).bind(built_programs().unwrap(), "/opt/built");
    let lab = Lab::create(options).unwrap();
    let sh = |script: &str| {
        let done = lab.exec_within(SOON, Endpoint::Host(1), &["sh", "-ec", script]).unwrap();
        assert!(done.ok(), "{script}\n{}{}", done.stdout, done.stderr);
        done.stdout
    };
    let xtask = |words: &str| sh(&format!("TMPDIR=/var/tmp /opt/built/xtask {words}"));
    let files = || sh("while read -r file; do test -d $file || stat -c '%N %a %U' $file || true; done </root/files");
    sh("dpkg -L ricci luci | grep ^/ >/root/files");
    let packaged = files();
    assert!(packaged.contains("drbd@.service.d/ricci.conf"), "{packaged}");
    xtask("install ricci --programs /opt/built 2>&1 | grep 'installed in another way'");
    remove_product(&lab, 1);
    let (without, of_fence_agents) = (files(), sh("cat /usr/sbin/fence_ack_manual"));

    xtask("install ricci --programs /opt/built");
    xtask("install luci --programs /opt/built");
    let installed = files();
    assert_eq!(Vec::from_iter(packaged.lines().filter(|file| !installed.contains(file))), [""; 0]);
    sh("echo '# mine' >>/etc/pam.d/ricci");
    xtask("install ricci --programs /opt/built");
    sh("grep mine /etc/pam.d/ricci; id ricci; ccs --version");
    let both = "curl -sk --noproxy '*' https://localhost:8084/ && curl -sk --noproxy '*' https://localhost:11111/";
    wait_for("luci and ricci", SOON, || lab.sh_ok(Endpoint::Host(1), both).ok()).unwrap();

    xtask("uninstall ricci");
    xtask("uninstall luci");
    assert_eq!((files(), sh("cat /usr/sbin/fence_ack_manual")), (without, of_fence_agents));
    sh("test -e /var/lib/luci/server.crt; test ! -e /usr/libexec/ricci; ! pidof luci ricci");
}

/// Replaces our packages by `/opt/ricci.deb` on hosts with `HOLD`, and starts the cluster. Returns the primary.
pub(crate) fn install_release(db: &DatabaseCluster) -> anyhow::Result<usize> {
    let install = format!(
        "dpkg --purge heartbeat-compat pacemaker-compat cluster-witness luci && dpkg -i /opt/ricci.deb && \
        rm -rf {} /etc/apt/sources.list /etc/apt/sources.list.d/* && systemctl daemon-reload",
        HOLD.0
    );
    for script in [install.as_str(), "systemctl start --no-block rgmanager"] {
        (1..=db.cluster.options.hosts).try_for_each(|host| db.sh(host, script).map(drop))?;
    }
    db.healthy()
}

#[test]
fn apt_upgrade_from_release_62508c84_fences_nobody_and_loses_no_commit() -> anyhow::Result<()> {
    let publisher = Publisher::new();
    publisher.release_build(2);
    let package = released_daemon("62508c84")?.with_file_name("ricci.deb");
    let mut options = ClusterOptions { fencing: Fencing::Both, ..POSTGRESQL.options(3) };
    options.files.push((HOLD.0.into(), HOLD.1.into(), 0o644));
    let cluster = Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).bind(package, "/opt/ricci.deb"))?;
    let db = DatabaseCluster::new(cluster, POSTGRESQL);
    let (lab, hosts) = (&db.cluster.lab, [1, 2, 3]);
    let _server = publisher.serve(lab);
    let primary = install_release(&db)?;
    let (watch, writer) = (lab.watch_address(SERVICE_ADDRESS.parse()?), db.writer()?);
    let are_armed = |host| {
        let armed = || db.cluster.status(host).filter(|it| it.nodes.iter().all(|node| node.watchdog.is_some()));
        db.explained(wait_for("the armed watchdogs", db.limit, armed))
    };

    for host in hosts {
        are_armed(host)?;
        add_repository(lab, host);
        type_all(lab, host, &["apt update".into(), "apt upgrade".into()]);
        db.sh(host, &format!("! {RUNS_INSTALLED} && systemctl reload rgmanager"))?;
        db.explained(wait_for("the new daemon", db.limit, || lab.sh_ok(Endpoint::Host(host), RUNS_INSTALLED).ok()))?;
        let seen_from_host: Vec<usize> = [host].into_iter().chain(db.cluster.others(host)).collect();
        assert_eq!(db.wait_copies(&seen_from_host)?, primary, "{}", db.cluster.log(host));
        db.explained(writer.wait_commit(SystemTime::now(), db.limit))?;
    }
    are_armed(primary)?;
    assert_eq!([db.cluster.fencings()?, db.cluster.resets()?].concat(), [""; 0]);

    db.explained(writer.gap(lab.power_off(primary)?, db.limit))?;
    lab.restore(primary)?;
    db.healthy()?;
    db.verify(writer)?;
    watch.finish().map(drop)
}

/// A small program stands in for ours, which would take minutes to compress and lint.
#[test]
fn release_is_signed_reproducible_and_keeps_earlier_versions() {
    let publisher = Publisher::new();
    let sh = |script: &str| publisher.sh_ok(script);
    sh("mkdir small; for name in luci ricci rgmanager cluster-commands; do cp /bin/true small/$name; done");
    sh("release site --programs small --revision 1");
    sh("cp -r small moved; umask 077; TZ=Asia/Tokyo release again --programs moved --revision 1 --skip lint,manual");
    let headers = |folder| sh(&format!("rpm --nosignature -q --qf '%{{SHA256HEADER}}\\n' -p {folder}/rpm/*.rpm"));
    assert_eq!(headers("site"), headers("again"));
    sh("diff -r site/apt/pool again/apt/pool; test -z \"$(find again ! -perm -o=r)\"");

    let refused = |script: &str, cause: &str| {
        let (ok, said) = publisher.sh(&format!("{script} --programs small --revision 1 --skip dnf,lint,manual"));
        assert!(!ok && said.contains(cause), "{script}\n{said}");
    };
    refused("KEY=other; release site", "is another key");
    refused("release moved", "has other files");
    refused("cp /bin/false small/luci; release site", "is published with other contents");
    sh("release site --programs small --revision 2 --skip lint,manual");
    assert_eq!(sh("cat site/apt/dists/stable/main/*/Packages | grep -c '^Package: ricci'"), "2\n");
    assert_eq!(sh("zcat site/rpm/repodata/*primary.xml.gz | grep -c '<name>ricci<'"), "2\n");
    sh("cd site; gpg --verify SHA256SUMS.asc SHA256SUMS; gpg --verify rpm/repodata/repomd.xml.asc");
    assert_eq!(sh("cd site; sha256sum --check SHA256SUMS").matches(": OK").count(), 20);
    let check = "rpmkeys --dbpath $PWD/rpmdb --checksig site/rpm/*.rpm";
    assert!(!publisher.sh(check).0);
    let checked = sh(&format!("rpmkeys --dbpath $PWD/rpmdb --import site/key.asc; {check}"));
    assert_eq!(checked.matches("signatures OK").count(), 10, "{checked}");

    sh("grep '^rustls v.*: .*MIT' site/DEPENDENCIES.txt; grep '^### ' site/NOTES.txt");
    sh(&format!("grep -F {URL}/luci-ricci.sources site/manual/index.html"));
    sh(
        "cd site/manual; ! grep -E 'in a release|_\\*.deb|--&gt;' index.html README.zh-CN.html docs/guides/install.html",
    );
    sh(r##"grep 'class="reference internal" href="#exit-status"' site/manual/docs/man/ccs.html"##);
    // The index has the stems of words.
    sh(
        r#"for stem in fenc restor compos uninstal; do grep -q "\"$stem\":" site/manual/searchindex.js || exit 1; done"#,
    );
}
