//! The watchdog: a device that resets the machine unless a program writes to it regularly.
//!
//! The driver updates it from its main loop and from nowhere else, so that the device resets the node if the loop
//! hangs. This module starts no threads or timers. If the daemon crashes, the device stays enabled, and the next
//! daemon takes it over. Only a normal exit disables it (the kernel's "magic close").

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How often the device is fed. The shortest timeout that drivers offer in practice is a few seconds.
const FEED_INTERVAL: Duration = Duration::from_secs(1);

/// Written before closing the device, to mark the close as intentional (Documentation/watchdog/watchdog-api.rst).
const MAGIC_CLOSE: &[u8] = b"V";

/// Any other byte feeds it.
const FOOD: &[u8] = b".";

/// Why the device is not armed.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot enable the watchdog {}; load its driver (or softdog), make sure that no other program uses it, or remove \
     watchdog= from <rm>",
    path.display()
)]
pub struct WatchdogError {
    path: PathBuf,
    #[source]
    source: io::Error,
}

/// `/dev/watchdog`, the older name of `/dev/watchdog0` (Documentation/admin-guide/devices.txt).
const FIRST_WATCHDOG: (u32, u32) = (10, 130);

/// An armed device, or none.
#[derive(Debug, Default)]
pub(super) struct Watchdog {
    armed: Option<Armed>,
}

#[derive(Debug)]
struct Armed {
    path: PathBuf,
    device: File,
    fed: Instant,
}

impl Watchdog {
    /// Arms the device at `path`, or disarms the current device if there is no path.
    pub(super) fn follow(&mut self, path: Option<&Path>, now: Instant) -> Result<(), WatchdogError> {
        if self.armed.as_ref().map(|armed| armed.path.as_path()) == path {
            return Ok(());
        }
        self.disarm();
        let Some(path) = path else { return Ok(()) };
        let failed = |source| WatchdogError { path: path.to_owned(), source };
        // Opening arms the device. Never create it: a plain file at /dev/watchdog gives no protection.
        let mut device = OpenOptions::new().append(true).open(path).map_err(failed)?;
        device.write_all(FOOD).map_err(failed)?;
        tracing::info!("watchdog {} enabled: it resets this node if rgmanager hangs", path.display());
        self.armed = Some(Armed { path: path.to_owned(), device, fed: now });
        self.warn_without_end();
        Ok(())
    }

    /// Warns if stopping this daemon will reset the node. Called when the device is armed and before the node leaves.
    pub(super) fn warn_without_end(&self) {
        let Some(path) = self.armed.as_ref().map(|armed| &armed.path) else { return };
        if let Some(timeout) = without_end(path) {
            tracing::warn!(
                "the watchdog {} cannot be disabled (nowayout): it resets this node {timeout} after rgmanager stops. \
                 To avoid this, load its driver with nowayout=0",
                path.display()
            );
        }
    }

    /// Feeds the watchdog when due.
    pub(super) fn feed(&mut self, now: Instant) {
        let Some(armed) = self.armed.as_mut().filter(|armed| now >= armed.fed + FEED_INTERVAL) else { return };
        armed.fed = now;
        if let Err(error) = armed.device.write_all(FOOD) {
            tracing::error!("cannot write to the watchdog {}: {error}; it may reset this node", armed.path.display());
        }
    }

    /// When the watchdog must be fed next.
    pub(super) fn due(&self) -> Option<Instant> {
        self.armed.as_ref().map(|armed| armed.fed + FEED_INTERVAL)
    }

    /// Disarms the device on a clean exit: nothing runs here any more, so it must not reset the machine.
    pub(super) fn disarm(&mut self) {
        let Some(mut armed) = self.armed.take() else { return };
        match armed.device.write_all(MAGIC_CLOSE) {
            Ok(()) => tracing::info!("watchdog {} disabled", armed.path.display()),
            Err(error) => tracing::error!("cannot disable the watchdog {}: {error}", armed.path.display()),
        }
    }
}

/// The reset timeout of a device that cannot be disarmed.
pub(crate) fn without_end(device: &Path) -> Option<String> {
    use std::os::unix::fs::MetadataExt as _;
    let number = std::fs::metadata(device).ok()?.rdev();
    let (major, minor) = (rustix::fs::major(number), rustix::fs::minor(number));
    let folder = if (major, minor) == FIRST_WATCHDOG {
        "/sys/class/watchdog/watchdog0".into()
    } else {
        format!("/sys/dev/char/{major}:{minor}")
    };
    read_without_end(Path::new(&folder))
}

/// Reads the sysfs attributes of a watchdog (Documentation/ABI/testing/sysfs-class-watchdog).
fn read_without_end(folder: &Path) -> Option<String> {
    let read = |name: &str| std::fs::read_to_string(folder.join(name)).map(|text| text.trim().to_owned());
    let timeout = read("timeout").map_or_else(|_| "some seconds".to_owned(), |seconds| format!("{seconds} s"));
    (read("nowayout").ok()? == "1").then_some(timeout)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    fn written(path: &Path) -> String {
        let mut text = String::new();
        File::open(path).unwrap().read_to_string(&mut text).unwrap();
        text
    }

    #[test]
    fn watchdog_is_fed_at_its_interval_and_only_clean_exit_writes_magic_close() {
        let directory = tempfile::tempdir().unwrap();
        let device = directory.path().join("watchdog");
        File::create(&device).unwrap();
        let begin = Instant::now();
        let mut watchdog = Watchdog::default();
        watchdog.follow(Some(&device), begin).unwrap();
        assert_eq!(written(&device), ".");
        watchdog.feed(begin + FEED_INTERVAL / 2);
        assert_eq!(written(&device), ".", "fed before it was due");
        watchdog.feed(begin + FEED_INTERVAL);
        assert_eq!(written(&device), "..");
        assert_eq!(watchdog.due(), Some(begin + FEED_INTERVAL * 2));
        drop(watchdog);
        assert_eq!(written(&device), "..", "a daemon that dies leaves the device armed");
    }

    #[test]
    fn watchdog_is_disarmed_when_removed_from_configuration() {
        let directory = tempfile::tempdir().unwrap();
        let device = directory.path().join("watchdog");
        File::create(&device).unwrap();
        let mut watchdog = Watchdog::default();
        watchdog.follow(Some(&device), Instant::now()).unwrap();
        watchdog.follow(None, Instant::now()).unwrap();
        assert_eq!(written(&device), ".V");
        assert_eq!(watchdog.due(), None);
    }

    #[test]
    fn a_device_with_nowayout_is_known_before_it_is_armed() {
        let folder = tempfile::tempdir().unwrap();
        let show = |name: &str, value: &str| std::fs::write(folder.path().join(name), value).unwrap();
        assert_eq!(read_without_end(folder.path()), None);
        show("nowayout", "0\n");
        show("timeout", "60\n");
        assert_eq!(read_without_end(folder.path()), None);
        show("nowayout", "1\n");
        assert_eq!(read_without_end(folder.path()).as_deref(), Some("60 s"));
    }

    #[test]
    fn missing_watchdog_device_is_not_armed() {
        let directory = tempfile::tempdir().unwrap();
        let device = directory.path().join("watchdog");
        let error = Watchdog::default().follow(Some(&device), Instant::now()).unwrap_err();
        assert!(error.to_string().contains("load its driver"), "{error}");
        assert!(!device.exists(), "it must not be made");
    }
}
