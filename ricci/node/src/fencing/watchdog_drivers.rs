//! Finds and loads the driver of a watchdog that the machine has, and finds the program that uses a watchdog.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::process::capture;

use super::watchdog_devices::SysfsWatchdog;

const MODPROBE_WAIT: Duration = Duration::from_secs(20);

/// The beginning of a `modalias` in sysfs, and the driver for it.
const DEVICES: [(&str, &str); 3] =
    [("pci:v00008086d000025AB", "i6300esb"), ("platform:wdat_wdt", "wdat_wdt"), ("platform:iTCO_wdt", "iTCO_wdt")];

/// A kernel module for a watchdog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Module {
    pub(super) name: String,
    pub(super) is_installed: bool,
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn read(path: PathBuf) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// A driver that is not loaded, although modules-load.d names it or its device is present.
pub(super) fn unloaded(root: &Path) -> Option<Module> {
    let release = read(root.join("proc/sys/kernel/osrelease"));
    let modules = read(root.join("lib/modules").join(release.trim()).join("modules.dep"));
    let is_installed = |name: &str| modules.contains(&format!("/watchdog/{name}.ko"));
    let listed = Vec::from_iter(entries(&root.join("etc/modules-load.d")).map(read)).join("\n");
    let listed = listed.lines().map(str::trim).filter(|name| *name != "softdog" && is_installed(name));
    let devices =
        ["pci", "platform"].into_iter().flat_map(|bus| entries(&root.join("sys/bus").join(bus).join("devices")));
    let aliases = Vec::from_iter(devices.map(|device| read(device.join("modalias"))));
    let present =
        DEVICES.iter().filter(|(alias, _)| aliases.iter().any(|it| it.starts_with(alias))).map(|(_, name)| *name);
    let name = listed.chain(present).find(|name| !root.join("sys/module").join(name).exists())?;
    Some(Module { name: name.to_owned(), is_installed: is_installed(name) })
}

/// Loads that driver by its name, which a blacklist does not prevent, and softdog if there is still no watchdog.
pub async fn load() {
    if let Some(module) = machine::atomic_files::off_loop(|| unloaded(Path::new("/"))).await {
        modprobe(&module.name).await;
    }
    if machine::atomic_files::off_loop(|| SysfsWatchdog::all(Path::new("/")).next().is_none()).await {
        modprobe("softdog").await;
    }
}

async fn modprobe(name: &str) {
    // The alarm reports a failure.
    let _ = capture("modprobe", &[name], MODPROBE_WAIT).await;
}

/// The name of another program that has the device open. systemd keeps a copy for rgmanager.
pub(super) fn holder(root: &Path, device: &Path) -> Option<String> {
    let is_first = |path: &Path| path.ends_with("dev/watchdog") || path.ends_with("dev/watchdog0");
    let is_device =
        |link: PathBuf| fs::read_link(link).is_ok_and(|to| to == device || (is_first(&to) && is_first(device)));
    let processes = entries(&root.join("proc")).filter(|process| entries(&process.join("fd")).any(is_device));
    let names = Vec::from_iter(processes.map(|process| read(process.join("comm")).trim().to_owned()));
    names.first().filter(|_| names.iter().all(|name| name != "rgmanager")).cloned()
}
