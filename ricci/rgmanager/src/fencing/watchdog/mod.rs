//! The watchdog: a device that resets the machine unless a program writes to it regularly.
//!
//! The driver feeds it from its main loop and from nowhere else, so that the device resets the node if the loop
//! hangs. This module starts no threads or timers. If the daemon crashes, the device stays enabled, and the next
//! daemon takes it over. Only a normal exit disables it (the kernel's "magic close").
//!
//! As a fence method it also has a lease, which the engine renews (decisions.md#watchdog-fencing). After the lease has
//! ended, nothing here touches the device: opening it or setting its timeout would feed it, too.

mod record;
mod systemd_copy;
#[cfg(test)]
mod tests;

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use engine::WatchdogDevice;
use model::conf::cluster::watchdog::Settings;
use node::fencing::watchdog_devices::{SysfsWatchdog, UnusableReason, without_end};

use self::systemd_copy::SystemdCopy;
pub use self::systemd_copy::release;

/// How often the device is fed. The shortest timeout that drivers offer in practice is a few seconds.
const FEED_INTERVAL: Duration = Duration::from_secs(1);

/// The device is also fed this long before the lease ends, so that the node gets all of its time.
const LAST_FEED: Duration = Duration::from_millis(100);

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

/// An armed device, or none.
#[derive(Debug, Default)]
pub(crate) struct Watchdog {
    /// The folder of `dev` and `sys`.
    root: PathBuf,
    /// The file for the next daemon.
    record: PathBuf,
    armed: Option<ArmedDevice>,
    /// The device, if the other members can rely on it.
    fencing: Option<WatchdogDevice>,
    unfit: Option<UnusableReason>,
    /// The end of the lease. `None`: no member relies on the reset.
    until: Option<Instant>,
    /// The log says that the lease has ended.
    has_ended: bool,
    /// The daemon has stalled just before it touched the device, and so has fed it after the end of the lease.
    is_fed_late: bool,
    /// The lease kept the last configuration from taking effect.
    is_outdated: bool,
}

#[derive(Debug)]
struct ArmedDevice {
    path: PathBuf,
    device: File,
    fed: Instant,
    copy: SystemdCopy,
}

impl ArmedDevice {
    /// Opening arms the device. Never create it: a plain file at /dev/watchdog gives no protection.
    fn open(path: &Path, now: Instant) -> io::Result<Self> {
        let mut device = OpenOptions::new().append(true).open(path)?;
        device.write_all(FOOD)?;
        Ok(Self { path: path.to_owned(), device, fed: now, copy: SystemdCopy::None })
    }

    fn close(mut self) {
        if self.copy != SystemdCopy::None {
            // A busy systemd would close its copy too late. If the driver refuses this, the last close stops it.
            let _ = node::fencing::watchdog::disable(&self.device);
        }
        self.copy.close();
        match self.device.write_all(MAGIC_CLOSE) {
            Ok(()) => tracing::info!("watchdog {} disabled", self.path.display()),
            Err(error) => tracing::error!("cannot disable the watchdog {}: {error}", self.path.display()),
        }
    }
}

impl Watchdog {
    /// Takes over the device and the lease of an earlier daemon. Called first, because the device is running.
    pub(crate) fn resume(root: &Path, socket: &Path) -> Self {
        let record = record::path(socket);
        let (fencing, until) = record::read(&record);
        let fencing = fencing.map(|device| WatchdogDevice { stays_open: false, ..device });
        let mut watchdog = Self { root: root.to_owned(), record, fencing, until, ..Self::default() };
        watchdog.feed(Instant::now());
        if until.is_none() {
            // A start that fails must not reset a node on which no member relies.
            watchdog.disarm();
        }
        watchdog
    }

    /// Arms the device that a configuration asks for, or disarms the current one. `of_rm`: `<rm watchdog>`. Only that
    /// device is an error if it cannot be armed; see [`Watchdog::unfit`] for the fence method.
    pub(crate) fn follow(
        &mut self,
        of_rm: Option<&Path>,
        settings: Option<&Settings>,
        now: Instant,
    ) -> Result<(), WatchdogError> {
        self.is_outdated = true;
        if !self.may_feed(now) {
            return Ok(());
        }
        self.unfit = settings.and_then(|settings| self.arm_for_fencing(of_rm, settings, now).err());
        self.is_fed_late |= !self.may_feed(Instant::now());
        let is_fit = settings.is_some() && self.unfit.is_none();
        if self.unfit.is_some() {
            self.fencing = None;
        }
        // The device of a lease stays armed until the members have learned of the change.
        self.is_outdated = !is_fit && self.until.is_some();
        if is_fit || self.is_outdated {
            return Ok(());
        }
        self.forget_fencing();
        if self.armed.as_ref().map(|armed| armed.path.as_path()) == of_rm {
            return Ok(());
        }
        self.disarm();
        let Some(path) = of_rm else { return Ok(()) };
        self.armed =
            Some(ArmedDevice::open(path, now).map_err(|source| WatchdogError { path: path.to_owned(), source })?);
        tracing::info!("watchdog {} enabled: it resets this node if rgmanager hangs", path.display());
        self.warn_without_end();
        Ok(())
    }

    fn arm_for_fencing(
        &mut self,
        of_rm: Option<&Path>,
        settings: &Settings,
        now: Instant,
    ) -> Result<(), UnusableReason> {
        let found = SysfsWatchdog::find(&self.root, of_rm.or(settings.device.as_deref().map(Path::new)), settings)?;
        let (armed, is_new) = match self.armed.take_if(|armed| armed.path == found.path) {
            Some(armed) => (armed, false),
            None => (
                ArmedDevice::open(&found.path, now).map_err(|error| {
                    found.busy(&self.root).unwrap_or_else(|| UnusableReason::failed(&found.path, &error))
                })?,
                true,
            ),
        };
        let prepared = found.prepare(&armed.device, settings.timeout_s).and_then(|timeout_s| {
            let path = found.path.display().to_string();
            let driver = found.driver.clone();
            let device = WatchdogDevice {
                path,
                driver,
                timeout_ms: timeout_s.saturating_mul(1000),
                needs_test: found.needs_test,
                stays_open: armed.copy.is_kept(),
            };
            let written = record::write(&self.record, Some(&device), self.until);
            written.map(|()| device).map_err(|error| UnusableReason::failed(&self.record, &error))
        });
        if prepared.is_err() && is_new {
            armed.close();
        } else if let Some(before) = self.armed.replace(armed) {
            before.close();
        }
        let device = prepared?;
        if self
            .fencing
            .as_ref()
            .is_none_or(|known| (&known.path, known.timeout_ms) != (&device.path, device.timeout_ms))
        {
            let path = &device.path;
            let driver = &device.driver;
            let seconds = device.timeout_ms / 1000;
            tracing::info!("watchdog {path} ({driver}) enabled as a fence method, with a timeout of {seconds} s");
        }
        self.fencing = Some(device);
        self.keep_open();
        Ok(())
    }

    /// Has systemd keep a device open on which the other members rely.
    fn keep_open(&mut self) {
        if let (Some(armed), Some(device)) = (&mut self.armed, &mut self.fencing) {
            armed.copy.keep(&armed.device);
            device.stays_open = armed.copy.is_kept();
        }
    }

    fn forget_fencing(&mut self) {
        self.fencing = None;
        if let Some(armed) = &mut self.armed {
            armed.copy.close();
        }
        // Usually there is no such file.
        let _ = std::fs::remove_file(&self.record);
    }

    /// Whether a device resets the node if the daemon hangs.
    pub(crate) fn is_armed(&self) -> bool {
        self.armed.is_some()
    }

    /// The device, if it is armed as a fence method.
    pub(crate) fn fencing(&self) -> Option<&WatchdogDevice> {
        self.fencing.as_ref()
    }

    /// Why the watchdog cannot be the fence method that the configuration asks for.
    pub(crate) fn unfit(&self) -> Option<&UnusableReason> {
        self.unfit.as_ref()
    }

    /// The end of the lease.
    pub(crate) fn until(&self) -> Option<Instant> {
        self.until
    }

    /// Whether [`Watchdog::follow`] must be repeated when the lease changes.
    pub(crate) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    /// Sets the end of the lease.
    pub(crate) fn lease(&mut self, until: Option<Instant>) {
        self.until = until;
        self.is_fed_late &= !self.may_feed(Instant::now());
        if self.may_feed(Instant::now()) && std::mem::take(&mut self.has_ended) {
            tracing::info!("quorum is confirmed; the watchdog is fed again");
        }
        if let Err(error) = record::write(&self.record, self.fencing.as_ref(), until) {
            self.fail(UnusableReason::failed(&self.record, &error));
        }
    }

    fn fail(&mut self, why: UnusableReason) {
        self.fencing = None;
        self.unfit = Some(why);
        self.is_outdated = true;
    }

    fn may_feed(&self, now: Instant) -> bool {
        self.until.is_none_or(|until| now < until)
    }

    /// Warns if stopping this daemon will reset the node. Called when the device is armed and before the node leaves.
    pub(crate) fn warn_without_end(&self) {
        let Some(path) = self.armed.as_ref().map(|armed| &armed.path) else { return };
        if let Some(timeout) = without_end(path) {
            tracing::warn!(
                "the watchdog {} cannot be disabled (nowayout): it resets this node {timeout} after rgmanager stops. \
                 To avoid this, load its driver with nowayout=0",
                path.display()
            );
        }
    }

    /// Feeds the watchdog when due, unless the lease has ended.
    pub(crate) fn feed(&mut self, now: Instant) {
        if !self.may_feed(now) {
            if !std::mem::replace(&mut self.has_ended, true) {
                // Also the survivors of a failure can get here, just before corosync has formed their membership.
                tracing::warn!("the watchdog is no longer fed; it resets this node unless quorum is confirmed in time");
            }
            return;
        }
        if let (None, Some(device)) = (&self.armed, &self.fencing) {
            let path = PathBuf::from(&device.path);
            match ArmedDevice::open(&path, now) {
                Ok(armed) => self.armed = Some(armed),
                Err(error) => self.fail(UnusableReason::failed(&path, &error)),
            }
            self.is_fed_late |= !self.may_feed(Instant::now());
            self.keep_open();
        }
        let is_due = self.feed_due().is_some_and(|due| due <= now);
        let Some(armed) = self.armed.as_mut().filter(|_| is_due) else { return };
        armed.fed = now;
        if let Err(error) = armed.device.write_all(FOOD) {
            tracing::error!("cannot write to the watchdog {}: {error}; it may reset this node", armed.path.display());
        }
        self.is_fed_late |= !self.may_feed(Instant::now());
        self.keep_open();
    }

    /// After a late keepalive: when the others expect the reset.
    fn reset_due(&self) -> Option<Instant> {
        let (until, device) = self.until.zip(self.fencing.as_ref()).filter(|_| self.is_fed_late)?;
        Some(until + Duration::from_millis(device.timeout_ms))
    }

    /// Whether the daemon must reset the node, because the device would do it too late.
    pub(crate) fn is_overdue(&self, now: Instant) -> bool {
        self.reset_due().is_some_and(|due| due <= now)
    }

    /// When [`Watchdog::feed`] or [`Watchdog::is_overdue`] must be called next.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.feed_due().or(self.reset_due())
    }

    fn feed_due(&self) -> Option<Instant> {
        let fed = self.armed.as_ref().filter(|_| !self.has_ended)?.fed;
        let ends = self.until.into_iter().flat_map(|until| [until.checked_sub(LAST_FEED).unwrap_or(until), until]);
        ends.filter(|at| *at > fed).chain([fed + FEED_INTERVAL]).min()
    }

    /// Feeds the watchdog while the daemon starts or ends, when its loop does not run.
    pub(crate) async fn feed_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        while let Some(due) = self.feed_due() {
            match tokio::time::timeout_at(due.into(), &mut work).await {
                Ok(result) => return result,
                Err(_) => self.feed(Instant::now()),
            }
        }
        work.await
    }

    /// Disarms the device, unless the other members rely on the reset.
    pub(crate) fn disarm(&mut self) {
        if self.until.is_some() {
            return;
        }
        if let Some(armed) = self.armed.take() {
            armed.close();
        }
        self.forget_fencing();
    }
}
