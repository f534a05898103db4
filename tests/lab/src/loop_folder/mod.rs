//! A folder on hosts without kernels: one loop device that both hosts reach stands in for DRBD. The commands, the
//! daemons, rsync and ext4 are real. It shows nothing about replication, which `tests/kernel` tests.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::LabOptions;
use crate::cluster::{Cluster, ClusterOptions, released_daemon};
use crate::shop::Shop;

pub const CCS: &str = "env HOME=/root ccs -h node1 -p westos";
pub const ADD: &str = "--addfolder files mountpoint=/srv/files size=700M nodes=node1,node2";
/// Returns when an interactive shell is in the folder.
pub const OPEN_SHELL: &str = "systemd-run sh -c 'sleep 900 | script -qc \"cd /srv/files; PS1=ready exec bash --norc -i\" -f /run/shell'; \
    until tail -n +2 /run/shell | grep ready; do sleep 0.2; done; rm /run/shell";
/// On the hosts: the programs of this build, and the unpacked package of a release.
pub const BUILT: &str = "/opt/built";
pub const RELEASED: &str = "/opt/release/usr/sbin";

const SERVICE: &str = r#"<service name="files" autostart="0"><systemd name="app" unit="app.service"/></service>"#;
const LIMIT: Duration = Duration::from_secs(120);

/// Two members with the disabled service `files`.
pub struct LoopFolder {
    pub cluster: Cluster,
    _devices: [(String, File); 3],
}

/// The kernel detaches the device when its last user has closed it.
pub fn loop_device(size_mb: u64) -> Result<(String, File)> {
    let file = tempfile::NamedTempFile::new()?;
    file.as_file().set_len(size_mb << 20)?;
    let done = Command::new("losetup").args(["--find", "--show"]).arg(file.path()).output()?;
    ensure!(done.status.success(), "no loop device: {}", String::from_utf8_lossy(&done.stderr));
    let path = String::from_utf8(done.stdout)?.trim().to_owned();
    let held = File::open(&path)?;
    ensure!(Command::new("losetup").args(["--detach", &path]).status()?.success(), "cannot release {path}");
    Ok((path, held))
}

/// The files of the package `ricci` of a release.
pub fn unpack_release(commit: &str) -> Result<tempfile::TempDir> {
    let (package, unpacked) = (released_daemon(commit)?.with_file_name("ricci.deb"), tempfile::tempdir_in("/var/tmp")?);
    ensure!(Command::new("dpkg-deb").arg("-x").arg(package).arg(unpacked.path()).status()?.success());
    Ok(unpacked)
}

impl LoopFolder {
    /// `release`: an unpacked package, whose programs run first.
    pub fn boot(release: Option<&Path>) -> Result<Self> {
        Self::boot_on(LabOptions::hosts(2), release)
    }

    /// Like `boot`, on two hosts with further equipment.
    pub fn boot_on(hosts: LabOptions, release: Option<&Path>) -> Result<Self> {
        let devices = [loop_device(700)?, loop_device(2000)?, loop_device(2000)?];
        let [shared, first, second] = devices.each_ref().map(|(path, _)| path.clone());
        let fence_daemon = "post_join_delay='200'".to_owned();
        let options = ClusterOptions { rm: SERVICE.into(), token_ms: 10_000, fence_daemon, ..ClusterOptions::web(2) };
        let hosts = hosts
            .file("/usr/sbin/drbdadm", include_str!("drbdadm.sh"), 0o755)
            .file("/opt/equip", include_str!("equip.sh"), 0o755)
            .file(
                "/etc/systemd/system/rgmanager.service.d/later.conf",
                "[Unit]\nConditionPathExists=/run/drbd\n",
                0o644,
            );
        let hosts = release.into_iter().fold(hosts, |hosts, release| hosts.bind(release, "/opt/release"));
        let folder = Self { cluster: Cluster::boot_named(options, |_| hosts)?, _devices: devices };
        for (host, own) in [(1, first), (2, second)] {
            folder.hosts().sh(host, &format!("systemctl start corosync ricci; /opt/equip {shared} {own}"))?;
            folder.install(host, if release.is_some() { RELEASED } else { BUILT })?;
        }
        [1, 2].into_iter().try_for_each(|host| folder.cluster.wait_members(host, &[1, 2], LIMIT))?;
        Ok(folder)
    }

    /// Runs scripts on the hosts.
    pub fn hosts(&self) -> Shop<'_> {
        Shop { lab: &self.cluster.lab, limit: LIMIT }
    }

    /// Replaces the daemons as an upgrade does. No file can be added to /proc, so they get another path of that length.
    pub fn install(&self, host: usize, programs: &str) -> Result<()> {
        let script = format!(
            "cd /usr/sbin; for p in ricci rgmanager; do
                LC_ALL=C sed 's|/proc/drbd|/run//drbd|g' {programs}/$p >new; chmod 755 new; mv new $p
            done
            systemctl restart ricci; systemctl reload-or-restart rgmanager
            until [ /proc/$(systemctl show --value -p MainPID rgmanager)/exe -ef rgmanager ] && ss -Hltn | grep :11111; do sleep 0.5; done"
        );
        self.hosts().sh(host, &script).map(drop)
    }
}
