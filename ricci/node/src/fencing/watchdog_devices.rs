//! Finds a watchdog that is fit for fencing, by its attributes in sysfs (Documentation/ABI/testing/sysfs-class-watchdog).
//! Nothing here opens a device, because opening starts it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use model::conf::cluster::watchdog::{INTEL_AMT, ITCO, Settings, TIMEOUT_S};
use model::ids::Time;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind, AlarmTopic};

use super::watchdog;
use super::watchdog_drivers::{self, Module};

const CLASS: &str = "sys/class/watchdog";
/// The identity of softdog.
const SOFTDOG: &str = "Software Watchdog";
/// `WDIOF_MAGICCLOSE`. Without it, the device stops when rgmanager is killed.
const MAGIC_CLOSE: u32 = 0x0100;
/// `WDIOF_ALARMONLY`. The device raises an alarm instead of a reset.
const ALARM_ONLY: u32 = 0x0400;
/// `/dev/watchdog`, the older name of `/dev/watchdog0` (Documentation/admin-guide/devices.txt).
const FIRST_WATCHDOG: (u32, u32) = (10, 130);

/// Why a node cannot be fenced by its watchdog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnusableReason {
    NoDevice,
    NoDriver(Module),
    /// The kernel does not describe its watchdogs.
    NoSysfs,
    /// Another program has it open.
    Busy(PathBuf, String),
    NotWatchdog(PathBuf),
    SoftdogInVm,
    NoWayOut(PathBuf),
    StopsOnClose(PathBuf),
    /// Its pretimeout cannot be turned off.
    Pretimeout(PathBuf),
    /// The path of the file that failed, and the error.
    Failed(PathBuf, String),
}

impl UnusableReason {
    pub fn failed(path: &Path, error: &std::io::Error) -> Self {
        Self::Failed(path.to_owned(), error.to_string())
    }

    pub fn alarm(&self, node: &str, now: Time) -> Alarm {
        let [cause, remedy] = self.explain(node);
        Alarm::new(AlarmKind::Other, cause, remedy, now).about(AlarmTopic::Watchdog)
    }

    fn explain(&self, node: &str) -> [Sentence; 2] {
        let shown = |path: &PathBuf| path.display().to_string();
        let other = sentence!("Select a different watchdog by setting the device attribute of the fence device.");
        let (why, remedy) = match self {
            Self::NoDevice => (
                sentence!("it has no watchdog"),
                sentence!("Load the kernel driver for the node's watchdog.").with_command(
                    sentence!("If the node has no hardware watchdog, run on {node}:", node),
                    "modprobe softdog",
                ),
            ),
            Self::NoDriver(Module { name, is_installed: true }) => (
                sentence!("its driver {name} is blacklisted or not loaded", name),
                sentence!("Remove the driver's blacklist entry from /etc/modprobe.d.")
                    .with_command(sentence!("Then run on {by}:", by = node), format!("modprobe {name}")),
            ),
            Self::NoDriver(Module { name, is_installed: false }) => (
                sentence!("its kernel does not have the driver {name}", name),
                sentence!(
                    "Boot the standard kernel instead of a cloud kernel. On Ubuntu, install linux-modules-extra."
                ),
            ),
            Self::NoSysfs => {
                (sentence!("its kernel was built without WATCHDOG_SYSFS"), sentence!("Upgrade the kernel."))
            }
            Self::Busy(path, program) => (
                sentence!("{program} uses {path}", program, path = shown(path)),
                match program.as_str() {
                    "systemd" => sentence!(
                        "Set RuntimeWatchdogSec=0 below [Manager] in /etc/systemd/system.conf.d/99-cluster.conf."
                    )
                    .with_command(sentence!("Then run on {by}:", by = node), "systemctl daemon-reexec"),
                    // Proxmox VE fences with it.
                    "watchdog-mux" => other,
                    _ => sentence!("Stop and disable {program}, or select another watchdog.", program),
                },
            ),
            Self::NotWatchdog(path) => (sentence!("{path} is not a watchdog", path = shown(path)), other),
            Self::SoftdogInVm => (
                sentence!("softdog cannot reset a paused virtual machine, because it is paused along with the machine"),
                sentence!("Add a watchdog to the virtual machine, or accept the risk with softdog_in_vm=\"1\"."),
            ),
            Self::NoWayOut(path) => (
                sentence!(
                    "{path} cannot be turned off, so it would reset the node even after rgmanager stops cleanly",
                    path = shown(path)
                ),
                sentence!("Load the watchdog driver with the option nowayout=0."),
            ),
            Self::StopsOnClose(path) => (
                sentence!(
                    "{path} turns itself off if rgmanager is killed, so it would not reset the node",
                    path = shown(path)
                ),
                other,
            ),
            Self::Pretimeout(path) => (
                sentence!(
                    "{path} has a pretimeout that cannot be turned off, so it could halt a healthy node",
                    path = shown(path)
                ),
                other,
            ),
            Self::Failed(path, error) => (
                sentence!("cannot use {path} ({error})", path = shown(path), error = error.clone()),
                sentence!(
                    "Make sure that no other program uses the watchdog, such as sbd or systemd (RuntimeWatchdogSec)."
                ),
            ),
        };
        [sentence!("The watchdog cannot fence {node}: {why}", node, why), remedy]
    }
}

/// The driver for a watchdog that ACPI describes. On boards of Intel, it takes the place of `iTCO_wdt` for the same timer.
const WDAT: &str = "wdat_wdt";

/// A watchdog as sysfs describes it.
#[derive(Debug)]
pub struct SysfsWatchdog {
    pub path: PathBuf,
    pub driver: String,
    /// It is the built-in watchdog of a virtual machine, which may have no effect.
    pub needs_test: bool,
    folder: PathBuf,
}

impl SysfsWatchdog {
    /// The device at `path`, or without a path the first one in hardware, else softdog, and last one that needs a test.
    /// `root` is `/` except in tests.
    pub fn find(root: &Path, path: Option<&Path>, settings: &Settings) -> Result<Self, UnusableReason> {
        let accepts_softdog = settings.softdog_in_vm || !may_be_virtual(root);
        let found = match path {
            Some(path) => Self::at(root, path).ok_or_else(|| UnusableReason::NotWatchdog(path.to_owned()))?,
            None => Self::all(root)
                .min_by_key(|one| {
                    let is_softdog = one.driver == SOFTDOG;
                    let stops_on_close = listed_options(&one.folder).is_some_and(|it| it & MAGIC_CLOSE == 0);
                    (stops_on_close, is_softdog && !accepts_softdog, one.needs_test, is_softdog, one.path.clone())
                })
                .ok_or_else(|| match root.join(CLASS).join("watchdog0") {
                    first if first.exists() && attribute(&first, "identity").is_none() => UnusableReason::NoSysfs,
                    _ => watchdog_drivers::unloaded(root).map_or(UnusableReason::NoDevice, UnusableReason::NoDriver),
                })?,
        };
        if found.driver == SOFTDOG && !accepts_softdog {
            return Err(watchdog_drivers::unloaded(root).map_or(UnusableReason::SoftdogInVm, UnusableReason::NoDriver));
        }
        if read_without_end(&found.folder).is_some() {
            return Err(UnusableReason::NoWayOut(found.path));
        }
        Ok(found)
    }

    pub fn busy(&self, root: &Path) -> Option<UnusableReason> {
        attribute(&self.folder, "state").filter(|state| state == "active")?;
        Some(UnusableReason::Busy(self.path.clone(), watchdog_drivers::holder(root, &self.path)?))
    }

    /// The devices that can reset the machine.
    pub(super) fn all(root: &Path) -> impl Iterator<Item = Self> {
        let names = fs::read_dir(root.join(CLASS)).into_iter().flatten().flatten();
        names.filter_map(move |entry| Self::at(root, &root.join("dev").join(entry.file_name())))
    }

    /// `None` also for a device that only raises an alarm. Older kernels do not list the options.
    fn at(root: &Path, path: &Path) -> Option<Self> {
        let folder = folder_of(root, path)?;
        let driver = attribute(&folder, "identity")?;
        if driver == INTEL_AMT || listed_options(&folder).is_some_and(|options| options & ALARM_ONLY != 0) {
            return None;
        }
        Some(Self { path: path.to_owned(), needs_test: driver == ITCO && may_be_virtual(root), driver, folder })
    }

    /// Sets the timeout of the open device, and returns the longest time to a reset: some devices cannot change their
    /// timeout, and the one of Intel resets only when it expires the second time.
    pub fn prepare(&self, device: &File, timeout_s: u64) -> Result<u64, UnusableReason> {
        let options = watchdog::options(device).ok().or_else(|| listed_options(&self.folder)).unwrap_or(0);
        if options & ALARM_ONLY != 0 {
            return Err(UnusableReason::NotWatchdog(self.path.clone()));
        }
        if options & MAGIC_CLOSE == 0 {
            return Err(UnusableReason::StopsOnClose(self.path.clone()));
        }
        // hpwdt panics 9 s before its timeout, and the node then hangs.
        if attribute(&self.folder, "pretimeout").is_some_and(|seconds| seconds != "0") {
            watchdog::clear_pretimeout(device).map_err(|_| UnusableReason::Pretimeout(self.path.clone()))?;
        }
        let timeout_s = watchdog::set_timeout_s(device, timeout_s).or_else(|error| {
            let fixed = attribute(&self.folder, "timeout").and_then(|text| text.parse().ok());
            fixed.filter(|seconds: &u64| *seconds > 0).ok_or_else(|| UnusableReason::failed(&self.path, &error))
        })?;
        Ok(if [ITCO, WDAT].contains(&self.driver.as_str()) { timeout_s.saturating_mul(2) } else { timeout_s })
    }
}

/// Why the default settings would find no watchdog, even by loading a driver, and what to do.
pub fn watchdog_problem(root: &Path, node: &str) -> Option<[Sentence; 2]> {
    let unfit =
        match SysfsWatchdog::find(root, None, &Settings { device: None, timeout_s: TIMEOUT_S, softdog_in_vm: false }) {
            Ok(found) => found.busy(root)?,
            Err(UnusableReason::NoDriver(Module { is_installed: true, .. })) => return None,
            Err(UnusableReason::NoDevice | UnusableReason::NoDriver(_)) if !may_be_virtual(root) => return None,
            Err(UnusableReason::NoDevice) => UnusableReason::SoftdogInVm,
            Err(unfit) => unfit,
        };
    Some(unfit.explain(node))
}

/// Only x86 processors report a hypervisor; any other machine may be virtual.
fn may_be_virtual(root: &Path) -> bool {
    let text = fs::read_to_string(root.join("proc/cpuinfo")).unwrap_or_default();
    let flags = text.lines().find(|line| line.starts_with("flags"));
    flags.is_none_or(|line| line.split_whitespace().any(|flag| flag == "hypervisor"))
}

fn folder_of(root: &Path, device: &Path) -> Option<PathBuf> {
    use std::os::unix::fs::MetadataExt as _;
    let number = fs::metadata(device).ok()?.rdev();
    if (rustix::fs::major(number), rustix::fs::minor(number)) == FIRST_WATCHDOG {
        return Some(root.join(CLASS).join("watchdog0"));
    }
    let device = device.canonicalize().ok().filter(|device| device.parent() == Some(&root.join("dev")))?;
    Some(root.join(CLASS).join(device.file_name()?))
}

fn listed_options(folder: &Path) -> Option<u32> {
    u32::from_str_radix(attribute(folder, "options")?.trim_start_matches("0x"), 16).ok()
}

fn attribute(folder: &Path, name: &str) -> Option<String> {
    fs::read_to_string(folder.join(name)).ok().map(|text| text.trim().to_owned())
}

/// The reset timeout of a device that cannot be disarmed.
pub fn without_end(device: &Path) -> Option<String> {
    read_without_end(&folder_of(Path::new("/"), device)?)
}

fn read_without_end(folder: &Path) -> Option<String> {
    let timeout =
        attribute(folder, "timeout").map_or_else(|| "some seconds".to_owned(), |seconds| format!("{seconds} s"));
    (attribute(folder, "nowayout")? == "1").then_some(timeout)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_with_nowayout_is_known_before_it_is_armed() {
        let folder = tempfile::tempdir().unwrap();
        let show = |name: &str, value: &str| fs::write(folder.path().join(name), value).unwrap();
        assert_eq!(read_without_end(folder.path()), None);
        show("nowayout", "0\n");
        show("timeout", "60\n");
        assert_eq!(read_without_end(folder.path()), None);
        show("nowayout", "1\n");
        assert_eq!(read_without_end(folder.path()).as_deref(), Some("60 s"));
    }
}
