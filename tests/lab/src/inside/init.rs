// SPDX-License-Identifier: MIT OR Apache-2.0
//! pid 1 of a host until it becomes systemd: mounts the host's root, moves into it and runs /sbin/init.
//!
//! Started by the host's maker process in fresh namespaces. The root is an overlay: the Debian image below, the host's
//! disk above. What is written there survives a power cut; /run, /tmp, /dev, /mnt and /media do not.

use std::fs::{self, File, OpenOptions, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use rustix::fs::{CWD, FileType, Mode, makedev};
use rustix::mount::{MountFlags, MountPropagationFlags, UnmountFlags};
use rustix::process::Signal;

use super::stage::BOOTED;
use crate::network::plan;
use crate::options::LabOptions;
use crate::run::SYSTEM_PATH;

/// The file that backs a host's simulated kernel boot ID.
pub(crate) const BOOT_ID: &str = "/run/.boot_id";

/// The socket to which systemd reports the end of the boot, as a host and as the machine sees it.
const NOTIFY: &str = "run/host/notify";
pub(super) const NOTIFY_OUTSIDE: &str = "notify";

/// The image of a profile has this program, which prepares udev and the network before it executes systemd.
const PROFILE_BOOT: &str = "/usr/local/lib/lab/boot";

/// Runs as pid 1.
pub(super) fn main(folder: &Path, host: usize) -> Result<i32> {
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    let name = plan::host_name(host);
    let options: LabOptions = serde_json::from_slice(&fs::read(folder.join("lab.json"))?)?;
    let base = folder.join("hosts").join(&name);
    let root = base.join("root");
    rustix::process::umask(Mode::from_raw_mode(0o022));
    rustix::system::sethostname(name.as_bytes())?;
    rustix::mount::mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?;
    mount_disk(&options, &base, &root)?;
    mount_volatile(&root)?;
    make_devices(&root)?;
    mount_kernel(&root)?;
    super::watchdog::show(&base, &root)?;
    fs::create_dir_all(root.join("run/host"))?;
    File::create(root.join(NOTIFY))?;
    bind(&base.join(NOTIFY_OUTSIDE), &root.join(NOTIFY), false)?;
    bind_given(&options, &root)?;
    pivot(&root)?;
    become_systemd()
}

fn mount(what: &str, at: &Path, kind: &str, flags: MountFlags, data: &str) -> Result<()> {
    let data = std::ffi::CString::new(data)?;
    rustix::mount::mount(what, at, kind, flags, Some(data.as_c_str()))
        .with_context(|| format!("cannot mount {kind} at {} with {data:?}", at.display()))
}

fn bind(from: &Path, at: &Path, read_only: bool) -> Result<()> {
    let text = || format!("cannot show {} at {}", from.display(), at.display());
    rustix::mount::mount_bind(from, at).with_context(text)?;
    if read_only {
        rustix::mount::mount_remount(at, MountFlags::BIND | MountFlags::RDONLY, c"").with_context(text)?;
    }
    Ok(())
}

/// Mounts the part that survives a power cut.
pub(super) fn mount_disk(options: &LabOptions, base: &Path, root: &Path) -> Result<()> {
    let layers: Vec<String> = options.image.iter().map(|layer| layer.display().to_string()).collect();
    let (upper, work) = (base.join("disk"), base.join("work"));
    // Without `redirect_dir`, a folder of the image cannot be renamed, as a database does with its empty server.
    let data = format!(
        "lowerdir={},upperdir={},workdir={},redirect_dir=on",
        layers.join(":"),
        upper.display(),
        work.display()
    );
    mount("overlay", root, "overlay", MountFlags::empty(), &data)
}

fn mount_volatile(root: &Path) -> Result<()> {
    for (top, mode) in [("run", "755"), ("tmp", "1777"), ("dev", "755"), ("mnt", "755"), ("media", "755")] {
        fs::create_dir_all(root.join(top))?;
        mount(top, &root.join(top), "tmpfs", MountFlags::empty(), &format!("mode={mode}"))?;
    }
    fs::create_dir(root.join("run/lock"))?;
    fs::set_permissions(root.join("run/lock"), Permissions::from_mode(0o1777))?;
    Ok(())
}

/// Creates a private /dev with terminals, shared memory and message queues, but no device of the machine.
fn make_devices(root: &Path) -> Result<()> {
    let dev = root.join("dev");
    for (name, major, minor) in
        [("null", 1, 3), ("zero", 1, 5), ("full", 1, 7), ("random", 1, 8), ("urandom", 1, 9), ("tty", 5, 0)]
    {
        let node = dev.join(name);
        rustix::fs::mknodat(CWD, &node, FileType::CharacterDevice, Mode::from_raw_mode(0o666), makedev(major, minor))
            .with_context(|| format!("cannot make the device {}", node.display()))?;
        fs::set_permissions(&node, Permissions::from_mode(0o666))?;
    }
    for name in ["pts", "shm", "mqueue"] {
        fs::create_dir(dev.join(name))?;
    }
    mount("devpts", &dev.join("pts"), "devpts", MountFlags::empty(), "newinstance,ptmxmode=666,mode=620")?;
    mount("shm", &dev.join("shm"), "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, "mode=1777")?;
    mount("mqueue", &dev.join("mqueue"), "mqueue", MountFlags::empty(), "")?;
    symlink("pts/ptmx", dev.join("ptmx"))?;
    symlink("/proc/self/fd", dev.join("fd"))?;
    for (number, name) in ["stdin", "stdout", "stderr"].into_iter().enumerate() {
        symlink(format!("/proc/self/fd/{number}"), dev.join(name))?;
    }
    Ok(())
}

/// Mounts /proc and /sys with machine-wide entries read-only or masked, and a new boot id.
fn mount_kernel(root: &Path) -> Result<()> {
    let safe = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    let (proc, sys) = (root.join("proc"), root.join("sys"));
    fs::create_dir_all(&proc)?;
    fs::create_dir_all(&sys)?;
    mount("proc", &proc, "proc", safe, "")?;
    mount("sysfs", &sys, "sysfs", safe | MountFlags::RDONLY, "")?;
    mount("cgroup2", &sys.join("fs/cgroup"), "cgroup2", safe, "")?;
    // Only the network settings are private to the host.
    let (settings, network) = (proc.join("sys"), proc.join("sys/net"));
    bind(&settings, &settings, false)?;
    bind(&network, &network, false)?;
    rustix::mount::mount_remount(&settings, MountFlags::BIND | MountFlags::RDONLY, c"")?;
    // A write there would reset the whole machine.
    if proc.join("sysrq-trigger").exists() {
        bind(&root.join("dev/null"), &proc.join("sysrq-trigger"), false)?;
    }
    // The kernel has one boot id for the machine; a host shows a new one after each power-on, as real hosts do.
    let boot_id = root.join(BOOT_ID.trim_start_matches('/'));
    fs::write(&boot_id, fs::read("/proc/sys/kernel/random/uuid")?)?;
    bind(&boot_id, &proc.join("sys/kernel/random/boot_id"), true)
}

pub(super) fn bind_given(options: &LabOptions, root: &Path) -> Result<()> {
    let binds = options.binds.iter().map(|paths| (paths, true));
    for ((from, to), read_only) in binds.chain(options.shares.iter().map(|paths| (paths, false))) {
        let at = root.join(to.strip_prefix("/").unwrap_or(to));
        if from.is_dir() {
            fs::create_dir_all(&at)?;
        } else {
            fs::create_dir_all(at.parent().context("a file to show needs a folder")?)?;
            OpenOptions::new().create(true).append(true).open(&at)?;
        }
        bind(from, &at, read_only)?;
    }
    Ok(())
}

fn pivot(root: &Path) -> Result<()> {
    let old = root.join(".old");
    // A power cut during an earlier boot may have left it on the disk.
    fs::create_dir_all(&old)?;
    rustix::process::pivot_root(root, &old).context("cannot move into the host's root")?;
    std::env::set_current_dir("/")?;
    rustix::mount::unmount("/.old", UnmountFlags::DETACH)?;
    fs::remove_dir("/.old")?;
    Ok(())
}

/// Reports that pid 1 is up and executes systemd, whose early output goes to the console log.
fn become_systemd() -> Result<i32> {
    fs::create_dir_all("/var/log/lab")?;
    let console = OpenOptions::new().create(true).append(true).open("/var/log/lab/console.log")?;
    rustix::stdio::dup2_stderr(&console)?;
    rustix::io::write(std::io::stdout(), format!("{BOOTED}\n").as_bytes())?;
    rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
    rustix::stdio::dup2_stdout(&console)?;
    let environment =
        [("container", "lab"), ("PATH", SYSTEM_PATH), ("TERM", "dumb"), ("NOTIFY_SOCKET", &format!("/{NOTIFY}"))];
    let init = if Path::new(PROFILE_BOOT).exists() { PROFILE_BOOT } else { "/sbin/init" };
    Err(Command::new(init).env_clear().envs(environment).exec()).with_context(|| format!("cannot run {init}"))
}
