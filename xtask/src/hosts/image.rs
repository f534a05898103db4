//! The Debian system that the lab's hosts boot, in two layers below `target/lab`: Debian with everything that tests
//! need, and our packages as apt installs them there. The first is made again when a list of packages changes
//! (minutes), the second whenever our packages do (seconds). The lab finds them by the list `target/lab/image`.
//! Other lists name an image that also has other cluster managers, one with libvirt, one with Docker, and one of a second
//! release of Debian. Until the tests have installed Debian, the demo uses a smaller layer of its own.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use clap::ValueEnum;

use crate::packaging::build::{Build, Profile};
use crate::packaging::deb;
use crate::{packages, progress, run};

/// A release of Debian.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug, ValueEnum)]
pub(crate) enum Suite {
    #[default]
    Bookworm,
    Trixie,
}

impl Suite {
    fn name(self) -> &'static str {
        match self {
            Self::Bookworm => "bookworm",
            Self::Trixie => "trixie",
        }
    }
}

/// The image of most tests has none of these, because resource agents use Pacemaker's tools if they are installed.
const RIVALS: &[&str] = &["pacemaker", "pacemaker-cli-utils", "pcs", "patroni", "etcd-server", "python3-etcd"];
const LIBVIRT: &[&str] = &["libvirt-daemon-system", "libvirt-clients", "qemu-system-x86"];
const CONTAINERS: &[&str] =
    &["docker.io", "docker-cli", "docker-compose", "docker-registry", "podman", "crun", "busybox-static", "sqlite3"];
/// The names of all other lists begin with this one.
pub(super) const LIST: &str = "image";
const LIST_WITH_RIVALS: &str = "image-with-rivals";
const LIST_WITH_LIBVIRT: &str = "image-with-libvirt";
const LIST_WITH_DOCKER: &str = "image-with-docker";
const LIST_BESIDE: &str = "image-of-other-release";

/// What the hosts have beside our packages and what those need.
const TOOLS: &[&str] = &[
    "systemd-sysv",
    "dbus",
    "libpam-systemd",
    "ca-certificates",
    "corosync-qdevice",
    "corosync-qnetd",
    "curl",
    "e2fsprogs",
    "haproxy",
    "iproute2",
    "iputils-ping",
    "ipmitool",
    "keepalived",
    "kmod",
    "ldirectord",
    "locales",
    "lvm2",
    "nfs-kernel-server",
    "nftables",
    "open-iscsi",
    "openssh-server",
    "procps",
    "psmisc",
    "python3",
    "python3-apt",
    "fence-virt",
    "apache2",
    "mariadb-backup",
    "mariadb-server",
    "nginx-light",
    "pgbackrest",
    "postgresql",
    "redis-server",
    "samba",
    "sbd",
    "smbclient",
    "xfsprogs",
];

/// The part of those that the demo uses. Our package for the witness needs corosync-qnetd.
const DEMO_TOOLS: &[&str] = &[
    "systemd-sysv",
    "dbus",
    "libpam-systemd",
    "corosync-qnetd",
    "curl",
    "iputils-arping",
    "iputils-ping",
    "ipmitool",
    "kmod",
    "nftables",
    "apache2",
    "nginx-light",
    "postgresql",
    "redis-server",
    "samba",
    "smbclient",
];
/// Debian 13 has a package for each fence agent.
const DEMO_FENCE_AGENT: &str = "fence-agents-ipmilan | fence-agents";

/// What a layer of Debian is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    Tests,
    /// It has less, and takes half as long to install.
    Demo,
}

/// The servers run only as services of the cluster, and the timers would take the processors away from tests.
const DISABLED: &str = "apache2 apache-htcacheclean haproxy keepalived mariadb nginx postgresql redis-server fence_virtd \
    ldirectord iscsid.socket open-iscsi lvm2-monitor lvm2-lvmpolld.socket dm-event.socket blk-availability \
    nfs-server nfs-blkmap nfs-client.target rpcbind rpcbind.socket smbd nmbd samba-ad-dc \
    corosync-qdevice corosync-qnetd sbd ssh \
    apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap fstrim.timer man-db.timer";

/// Ends the installation of Debian; the argument is its folder. What our packages need is installed as they word it,
/// since names differ between releases.
const COMPLETE: &str = r#"
set -eu
export DEBIAN_FRONTEND=noninteractive
chroot "$1" apt-get satisfy -q -y --no-install-recommends "$(cat "$lists/needed")"
while read -r one; do
    chroot "$1" apt-get satisfy -q -y --no-install-recommends "$one" </dev/null || echo "not in this release: $one"
done <"$lists/recommended"
for unit in $disabled; do chroot "$1" systemctl disable --quiet "$unit" 2>/dev/null || true; done
rm -f "$1/etc/apt/apt.conf.d/99mmdebstrap" "$1/etc/dpkg/dpkg.cfg.d/99mmdebstrap" "$1/etc/resolv.conf"
"#;

/// Arguments: the layer below, the folder of the new layer, the archives.
const INSTALL: &str = r#"
below=$1 new=$2; shift 2
mkdir "$new/tree" "$new/work" "$new/root"
mount -t overlay overlay -o "lowerdir=$below,upperdir=$new/tree,workdir=$new/work" "$new/root"
mount -t proc proc "$new/root/proc"
mount -t tmpfs tmpfs "$new/root/mnt"
cp "$@" "$new/root/mnt"
printf '#!/bin/sh\nexit 101\n' >"$new/root/usr/sbin/policy-rc.d"
chmod 755 "$new/root/usr/sbin/policy-rc.d"
chroot "$new/root" sh -c 'apt-get install -q -y -o Dpkg::Options::=--force-unsafe-io /mnt/*.deb'
rm "$new/root/usr/sbin/policy-rc.d"
# The lab and the tests enable them on the machine that is to run them.
chroot "$new/root" systemctl disable --quiet corosync-qnetd
[ ! -e "$new/root/usr/bin/luci" ] || chroot "$new/root" systemctl disable --quiet luci
# Installing sbd enables it, and dlm then requires it.
[ ! -e "$new/root/usr/sbin/sbd" ] || chroot "$new/root" systemctl disable --quiet sbd_remote
[ ! -e "$new/root/usr/sbin/pacemakerd" ] || chroot "$new/root" systemctl disable --quiet pacemaker pcsd pcsd-ruby
[ ! -e "$new/root/usr/bin/patroni" ] || chroot "$new/root" systemctl disable --quiet patroni etcd
[ ! -e "$new/root/usr/bin/docker-registry" ] || chroot "$new/root" systemctl disable --quiet docker-registry
[ ! -e "$new/root/usr/bin/podman" ] || rm -f "$new/root"/etc/systemd/system/*.wants/podman* "$new/root"/etc/systemd/system/*.wants/netavark*
"#;

/// Why this machine cannot run the hosts of the lab.
pub(crate) fn obstacle() -> Option<&'static str> {
    if packages::need_root("").is_err() {
        return Some("A cluster of real hosts needs root.");
    }
    let namespaces = Command::new("unshare").args(["--net", "--mount", "--pid", "--uts", "--fork", "true"]).output();
    (!namespaces.is_ok_and(|ended| ended.status.success()))
        .then_some("A cluster of real hosts needs namespaces, and this machine or container does not allow them.")
}

/// Makes the image of this release, as far as it has changed, and lets new labs use it.
pub(crate) fn build(suite: Suite, profile: Profile) -> Result<()> {
    packages::need_root("the hosts' system is installed in a folder")?;
    let build = while_installing(packages::LAB, Some((suite, Purpose::Tests)), || Build::compile(profile, None))?;
    install(suite, &deb::pack_built(&build)?).map(drop)
}

/// Installs packages on this machine, and Debian for the hosts, while the compiler works.
pub(crate) fn while_installing<T>(
    wanted: &[&[&str]],
    hosts: Option<(Suite, Purpose)>,
    compile: impl FnOnce() -> Result<T>,
) -> Result<T> {
    packages::install(packages::BUILD)?;
    std::thread::scope(|scope| {
        let installation = scope.spawn(|| {
            packages::install(wanted)?;
            let Some((suite, purpose)) = hosts else { return Ok(()) };
            let (folder, _lock) = locked_folder()?;
            base(&folder, suite, purpose).map(drop)
        });
        let compiled = compile();
        run::join(installation).and(compiled)
    })
}

/// For take-overs. Returns the path of the list.
pub(crate) fn build_with_rivals(suite: Suite, profile: Profile) -> Result<PathBuf> {
    packages::need_root("the hosts' system is installed in a folder")?;
    packages::install(packages::LAB)?;
    install_with_rivals(suite, &deb::build(profile)?)
}

/// Builds the image from existing archives. Returns the path of the list.
pub(crate) fn install(suite: Suite, archives: &[PathBuf]) -> Result<PathBuf> {
    install_as(LIST, suite, archives, &[])
}

pub(crate) fn install_for_demo(suite: Suite, archives: &[PathBuf]) -> Result<PathBuf> {
    let (folder, _lock) = locked_folder()?;
    let base = base(&folder, suite, Purpose::Demo)?;
    install_on(&folder, base, LIST, archives)
}

/// Labs use this image only if `LAB_IMAGE` names its list.
pub(crate) fn install_beside(suite: Suite, archives: &[PathBuf]) -> Result<PathBuf> {
    install_as(LIST_BESIDE, suite, archives, &[])
}

/// For a benchmark that compares with an earlier release.
pub(crate) fn install_release(suite: Suite, commit: &str, archive: PathBuf) -> Result<PathBuf> {
    install_as(&format!("{LIST}-of-{commit}"), suite, &[archive], &[])
}

pub(crate) fn install_with_rivals(suite: Suite, archives: &[PathBuf]) -> Result<PathBuf> {
    install_as(LIST_WITH_RIVALS, suite, archives, RIVALS)
}

pub(crate) fn install_with_libvirt(suite: Suite, archives: &[PathBuf]) -> Result<PathBuf> {
    install_as(LIST_WITH_LIBVIRT, suite, archives, LIBVIRT)
}

/// Always Debian 13, because Debian 12 has only Compose 1.
pub(crate) fn install_with_docker(archives: &[PathBuf]) -> Result<PathBuf> {
    install_as(LIST_WITH_DOCKER, Suite::Trixie, archives, CONTAINERS)
}

/// One process at a time changes the layers.
pub(super) fn locked_folder() -> Result<(PathBuf, File)> {
    let folder = std::path::absolute(run::target())?.join("lab");
    fs::create_dir_all(&folder)?;
    let lock = File::create(folder.join("lock"))?;
    lock.lock()?;
    Ok((folder, lock))
}

/// `extra`: more packages of Debian.
fn install_as(name: &str, suite: Suite, archives: &[PathBuf], extra: &[&str]) -> Result<PathBuf> {
    let (folder, _lock) = locked_folder()?;
    let base = base(&folder, suite, Purpose::Tests)?;
    let archives = [archives, &download(&base, extra)?].concat();
    install_on(&folder, base, name, &archives)
}

/// Adds the layer of the archives, and writes the list `name`.
fn install_on(folder: &Path, base: PathBuf, name: &str, archives: &[PathBuf]) -> Result<PathBuf> {
    let ours = packages_on(folder, &base, archives)?;
    write_list(folder, name, &[ours, base])
}

/// Writes the list `name` of these layers, which end with Debian, and removes the layers that have become unused.
pub(super) fn write_list(folder: &Path, name: &str, layers: &[PathBuf]) -> Result<PathBuf> {
    let lines: Vec<String> = layers.iter().map(|layer| layer.join("tree").display().to_string()).collect();
    fs::write(folder.join("image.new"), lines.join("\n") + "\n")?;
    fs::rename(folder.join("image.new"), folder.join(name))?;
    let files = fs::read_dir(folder)?.flatten().filter(|file| file.file_name().to_string_lossy().starts_with(LIST));
    let lists: Vec<String> = files.map(|list| fs::read_to_string(list.path()).unwrap_or_default()).collect();
    let listed = lists.iter().flat_map(|list| list.lines()).filter_map(|tree| Path::new(tree).parent());
    remove_old(folder, &layers.last().cloned().into_iter().chain(listed.map(Path::to_owned)).collect::<Vec<_>>())?;
    Ok(folder.join(name))
}

/// The layer of Debian. The demo takes that of the tests if it exists.
pub(super) fn base(folder: &Path, suite: Suite, purpose: Purpose) -> Result<PathBuf> {
    let for_tests = DebianLayer {
        prefix: suite.name().to_owned(),
        variant: "important",
        tools: TOOLS,
        needed: relations(&["Pre-Depends", "Depends"])?,
        recommended: relations(&["Recommends"])?,
    };
    if let Some(layer) = for_tests.find(folder)? {
        return Ok(layer);
    }
    if purpose == Purpose::Tests {
        return for_tests.install(folder, suite);
    }
    let for_demo = DebianLayer {
        prefix: format!("{}_demo", suite.name()),
        variant: "apt",
        tools: DEMO_TOOLS,
        recommended: vec![DEMO_FENCE_AGENT.to_owned()],
        ..for_tests
    };
    for_demo.find(folder)?.map_or_else(|| for_demo.install(folder, suite), Ok)
}

/// The contents of a layer of Debian.
struct DebianLayer {
    /// Begins the name of its folder.
    prefix: String,
    /// The set of packages with which mmdebstrap begins.
    variant: &'static str,
    tools: &'static [&'static str],
    needed: Vec<String>,
    recommended: Vec<String>,
}

impl DebianLayer {
    fn path(&self, folder: &Path, needed: &[String]) -> PathBuf {
        folder.join(format!("{}-{}", self.prefix, key(&(self.tools, DISABLED, COMPLETE, needed, &self.recommended))))
    }

    fn find(&self, folder: &Path) -> Result<Option<PathBuf>> {
        // A layer also suits if its list names further libraries.
        let suits = |layer: &PathBuf| {
            let list = fs::read_to_string(layer.join("needed")).unwrap_or_default();
            let its: Vec<String> = list.split(", ").map(str::to_owned).collect();
            *layer == self.path(folder, &its)
                && its.iter().filter(|one| self.needed.contains(one) || !one.starts_with("lib")).eq(&self.needed)
        };
        Ok(fs::read_dir(folder)?.flatten().map(|entry| entry.path()).find(suits))
    }

    fn install(&self, folder: &Path, suite: Suite) -> Result<PathBuf> {
        let Self { variant, tools, needed, recommended, .. } = self;
        let layer = self.path(folder, needed);
        let new = begin(&layer)?;
        // How this machine reaches the packages. mmdebstrap would leave it in the image.
        let settings = new.join("apt.conf");
        fs::write(
            &settings,
            run::output("apt-config", &["dump", "--no-empty", "--format", "%f \"%v\";%n", "Acquire"])?,
        )?;
        fs::write(new.join("needed"), needed.join(", "))?;
        fs::write(new.join("recommended"), recommended.join("\n") + "\n")?;
        fs::write(
            new.join("complete"),
            format!("#!/bin/sh\nlists={} disabled='{DISABLED}'\n{COMPLETE}", new.display()),
        )?;
        fs::set_permissions(new.join("complete"), fs::Permissions::from_mode(0o755))?;
        let tree = new.join("tree");
        let words = [
            &format!("--variant={variant}"),
            &format!("--include={}", tools.join(",")),
            &format!("--aptopt={}", settings.display()),
            "--dpkgopt=force-unsafe-io",
            &format!("--customize-hook={}", new.join("complete").display()),
            suite.name(),
            &tree.to_string_lossy(),
        ];
        progress::step(
            &format!("installing Debian {} for the hosts", suite.name()),
            Command::new("mmdebstrap").args(words),
        )?;
        finish(&new, &layer)
    }
}

/// The archives that the layer of Debian needs to install these packages.
pub(super) fn download(base: &Path, names: &[&str]) -> Result<Vec<PathBuf>> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let folder = base.join(format!("downloads-{}", key(&names)));
    if !folder.exists() {
        let (new, tree) = (begin(&folder)?, base.join("tree"));
        ["partial", "lists/partial"].into_iter().try_for_each(|part| fs::create_dir_all(new.join(part)))?;
        let places = [
            format!("-oDir::State::status={}/var/lib/dpkg/status", tree.display()),
            format!("-oDir::Etc::sourcelist={}/etc/apt/sources.list", tree.display()),
            "-oDir::Etc::sourceparts=-".to_owned(),
            format!("-oDir::State::lists={}/lists", new.display()),
            format!("-oDir::Cache={}", new.display()),
            format!("-oDir::Cache::archives={}", new.display()),
        ];
        let places = places.each_ref().map(String::as_str);
        progress::step("updating the hosts' lists", Command::new("apt-get").args(["update", "-q"]).args(places))?;
        let words = ["install", "-q", "-y", "--download-only", "--reinstall", "--no-install-recommends"];
        progress::step(
            "downloading packages for the hosts",
            Command::new("apt-get").args(words).args(places).args(names),
        )?;
        finish(&new, &folder)?;
    }
    let files = fs::read_dir(&folder)?.flatten().map(|entry| entry.path());
    Ok(files.filter(|path| path.extension().is_some_and(|ending| ending == "deb")).collect())
}

/// The layer of our packages.
fn packages_on(folder: &Path, base: &Path, archives: &[PathBuf]) -> Result<PathBuf> {
    let contents: Vec<Vec<u8>> = archives.iter().map(fs::read).collect::<Result<_, _>>()?;
    let layer = folder.join(format!("packages-{}", key(&(base, INSTALL, contents))));
    if layer.exists() {
        return Ok(layer);
    }
    let new = begin(&layer)?;
    let (below, above) = (base.join("tree"), new.to_string_lossy());
    // Mounts and processes end with the shell, however it ends.
    let mut words = vec!["--mount", "--pid", "--fork", "--kill-child", "sh", "-euc", INSTALL, "sh"];
    let below = below.to_string_lossy();
    let archives: Vec<_> = archives.iter().map(|archive| archive.to_string_lossy()).collect();
    words.extend([&*below, &*above]);
    words.extend(archives.iter().map(|archive| &**archive));
    progress::step("installing our packages for the hosts", Command::new("unshare").args(words))?;
    finish(&new, &layer)
}

/// What our packages depend on or recommend, without each other, as they write it. The libraries of the programs are
/// unknown before the build; Debian and corosync bring all of them.
fn relations(fields: &[&str]) -> Result<Vec<String>> {
    let mut needed = BTreeSet::new();
    for package in &deb::PACKAGES {
        let control = package.control()?.replace("\n ", " ");
        let lists = control.lines().filter_map(|line| line.split_once(':')).filter(|(field, _)| fields.contains(field));
        needed.extend(lists.flat_map(|(_, list)| list.split(',')).map(|one| one.trim().to_owned()));
    }
    needed.remove("${Libraries}");
    // The last two are among the tools.
    needed.retain(|one| {
        !["ricci", "luci", "corosync-qdevice", "corosync-qnetd"].contains(&one.split(' ').next().unwrap_or_default())
    });
    Ok(needed.into_iter().collect())
}

pub(crate) fn key(of: &impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    of.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// A layer gets its name when it is complete.
pub(crate) fn begin(layer: &Path) -> Result<PathBuf> {
    let new = layer.with_extension("new");
    if new.exists() {
        fs::remove_dir_all(&new).with_context(|| format!("cannot remove {}", new.display()))?;
    }
    fs::create_dir(&new)?;
    Ok(new)
}

pub(crate) fn finish(new: &Path, layer: &Path) -> Result<PathBuf> {
    fs::rename(new, layer)?;
    Ok(layer.to_owned())
}

/// Removes layers that neither an image nor a running lab uses. Those of other releases stay, since they take long to
/// make.
fn remove_old(folder: &Path, used: &[PathBuf]) -> Result<()> {
    let base = used.first().and_then(|base| base.file_name()?.to_str()?.split_once('-')).map_or("", |(suite, _)| suite);
    for entry in fs::read_dir(folder)? {
        let layer = entry?.path();
        let kind = layer.file_name().and_then(|name| name.to_str()?.split_once('-')).map(|(kind, _)| kind);
        if !kind.is_some_and(|kind| kind == "packages" || kind == base) || used.contains(&layer) {
            continue;
        }
        // A lab locks the trees that its hosts use.
        let lock = File::open(layer.join("tree")).or_else(|_| File::open(&layer))?;
        match lock.try_lock() {
            Ok(()) => fs::remove_dir_all(&layer).with_context(|| format!("cannot remove {}", layer.display()))?,
            Err(TryLockError::WouldBlock) => {}
            Err(TryLockError::Error(error)) => return Err(error.into()),
        }
    }
    Ok(())
}
