//! Power control of one host, including shutdowns and reboots from inside the host.
//!
//! A thread per powered host starts the host's maker and waits for it to exit; it also boots the host again after
//! reboot(2). The keeper calls `on` and `off`, one at a time per host. Power-off first blocks the network, so that no
//! dying host sends anything; then it kills every process; then it removes cables and namespaces, so that nothing
//! answers for a dead host.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, bail};
use rustix::event::{PollFd, PollFlags};

use super::SELF;
use super::init::NOTIFY_OUTSIDE;
use super::keeper::KeeperState;
use super::stage::{BOOTED, NAMESPACES_MADE, PLUGGED};
use crate::machine::cgroup;
use crate::network::plan;
use crate::wait::epoch_s;

/// A process may need a moment to leave the kernel after SIGKILL.
const DEATH_LIMIT: Duration = Duration::from_secs(15);
/// A kill that came between two steps of a boot is repeated after this time.
const KILL_AGAIN: Duration = Duration::from_millis(50);

/// A host boots within seconds; the margin is for slow units and loaded machines. The boot delay is added.
const BOOT_LIMIT: Duration = Duration::from_secs(150);

/// Exit code of a host's maker when the host called reboot(2): the kernel ends pid 1 by SIGHUP.
const REBOOTED: i32 = 128 + 1;

/// The keeper's state of one host.
pub(super) struct Power {
    pub(super) host: usize,
    group: PathBuf,
    place: PathBuf,
    /// Serializes power operations.
    switching: Mutex<()>,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The host's thread is running.
    running: bool,
    /// The host should be on. If it exits while this is set, check for reboot(2).
    wanted: bool,
    /// Power-on was requested while the host was shutting itself down.
    pressed: bool,
    init: Option<u32>,
    /// systemd has finished booting.
    booted: bool,
    frozen: bool,
    /// The last freeze includes the watchdog.
    paused: bool,
    boots: u32,
    /// Why the last boot failed.
    failure: Option<String>,
}

impl Power {
    pub(super) fn new(host: usize, lab: &KeeperState) -> Result<Power> {
        let name = plan::host_name(host);
        let group = lab.group.join(&name);
        fs::create_dir(&group).with_context(|| format!("cannot make the control group {}", group.display()))?;
        let place = lab.folder.join("hosts").join(name);
        let (switching, state) = (Mutex::default(), Mutex::default());
        Ok(Power { host, group, place, switching, state, changed: Condvar::new() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_on(&self) -> bool {
        self.state().running
    }

    pub(super) fn init(&self) -> Option<u32> {
        self.state().init
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.state().frozen
    }

    pub(super) fn boots(&self) -> u32 {
        self.state().boots
    }

    /// Powers the host on without waiting. Does nothing if it is already on.
    pub(super) fn on(self: &Arc<Self>, lab: &Arc<KeeperState>) -> Result<()> {
        let _switching = self.switching.lock().unwrap_or_else(PoisonError::into_inner);
        {
            let mut state = self.state();
            if state.running {
                state.pressed = state.init.is_none();
                return Ok(());
            }
            (state.running, state.wanted, state.failure) = (true, true, None);
        }
        let (power, lab) = (Arc::clone(self), Arc::clone(lab));
        let thread = std::thread::Builder::new().name(plan::host_name(self.host));
        thread.spawn(move || power.live(&lab)).context("cannot start a thread for the host")?;
        Ok(())
    }

    /// Waits until a powered-on host has booted.
    pub(super) fn wait_booted(&self, delay: Duration) -> Result<f64> {
        let name = plan::host_name(self.host);
        let start = Instant::now();
        let limit = BOOT_LIMIT + delay;
        let mut state = self.state();
        while !state.booted {
            if !state.running {
                bail!("{name} did not boot: {}", state.failure.as_deref().unwrap_or("its power was cut"));
            }
            let Some(left) = limit.checked_sub(start.elapsed()) else {
                bail!("{name} did not finish its boot within {limit:?}; see: systemctl list-jobs");
            };
            state = self.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        Ok(epoch_s(SystemTime::now()))
    }

    /// Cuts the power and waits until the host is gone. Returns the last time at which it could send a frame.
    pub(super) fn off(&self, lab: &KeeperState) -> Result<f64> {
        let _switching = self.switching.lock().unwrap_or_else(PoisonError::into_inner);
        {
            let mut state = self.state();
            if !state.running {
                return Ok(epoch_s(SystemTime::now()));
            }
            state.wanted = false;
        }
        // A booting host may not have all its cables yet; the kill below stops it anyway.
        if let Err(e) = lab.switch.silence(self.host) {
            super::note(&format!("{}: {e:#}", plan::host_name(self.host)));
        }
        let at = epoch_s(SystemTime::now());
        lab.event(&format!("{} power off", plan::host_name(self.host)));
        let start = Instant::now();
        let mut state = self.state();
        while state.running {
            drop(state);
            cgroup::kill(&self.group)?;
            state = self.changed.wait_timeout(self.state(), KILL_AGAIN).unwrap_or_else(PoisonError::into_inner).0;
            if start.elapsed() > DEATH_LIMIT {
                bail!("{} did not die within {DEATH_LIMIT:?}", plan::host_name(self.host));
            }
        }
        Ok(at)
    }

    pub(super) fn freeze(&self, frozen: bool) -> Result<()> {
        let mut state = self.state();
        if state.init.is_none() {
            bail!("{} has no power", plan::host_name(self.host));
        }
        cgroup::freeze(&self.group, frozen)?;
        (state.frozen, state.paused) = (frozen, false);
        Ok(())
    }

    pub(super) fn pause(&self) -> Result<()> {
        self.freeze(true).map(|()| self.state().paused = true)
    }

    pub(super) fn is_paused(&self) -> bool {
        let state = self.state();
        state.frozen && state.paused
    }

    /// The host's thread: boots, waits, cleans up, and boots again if the host asked for it.
    fn live(&self, lab: &KeeperState) {
        let name = plan::host_name(self.host);
        loop {
            let outcome = self.boot(lab).map(|(maker, output, notices)| {
                if is_booted(&output, &notices) {
                    self.state().booted = true;
                    self.changed.notify_all();
                    lab.event(&format!("{name} booted"));
                }
                // systemd keeps sending notifications and would block on a socket that is not read.
                drop(notices);
                self.wait(maker, output)
            });
            self.clean(lab);
            match &outcome {
                Ok(code) => lab.event(&format!("{name} down, code {code}")),
                Err(e) => lab.event(&format!("{name} did not boot: {e:#}")),
            }
            let mut state = self.state();
            let reboots = outcome.as_ref().is_ok_and(|code| *code == REBOOTED || state.pressed);
            if reboots && state.wanted {
                continue;
            }
            state.failure = outcome.err().map(|e| format!("{e:#}"));
            (state.running, state.wanted) = (false, false);
            self.changed.notify_all();
            return;
        }
    }

    /// Starts the host; returns its maker with its output, and the socket to which its systemd reports.
    fn boot(&self, lab: &KeeperState) -> Result<(Child, BufReader<ChildStdout>, UnixDatagram)> {
        let name = plan::host_name(self.host);
        let notify = self.place.join(NOTIFY_OUTSIDE);
        let _ = fs::remove_file(&notify);
        let notices = UnixDatagram::bind(&notify).with_context(|| format!("cannot make {}", notify.display()))?;
        let log = File::options().create(true).append(true).open(self.place.join("maker.log"))?;
        let mut maker = Command::new(SELF)
            .arg("__host")
            .arg(&lab.folder)
            .arg(self.host.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()?;
        let mut output = BufReader::new(maker.stdout.take().context("the maker has an output")?);
        match self.bring_up(lab, &mut maker, &mut output) {
            Ok(init) => {
                let mut state = self.state();
                (state.init, state.pressed) = (Some(init), false);
                state.boots += 1;
                fs::write(self.place.join("init.new"), init.to_string())?;
                fs::rename(self.place.join("init.new"), self.place.join("init"))?;
                lab.event(&format!("{name} power on"));
                Ok((maker, output, notices))
            }
            Err(e) => {
                cgroup::kill(&self.group)?;
                let _ = maker.kill();
                let _ = maker.wait();
                let log = fs::read_to_string(self.place.join("maker.log")).unwrap_or_default();
                Err(e.context(format!("{name} did not boot; its maker said: {log}")))
            }
        }
    }

    /// Performs the boot handshake with a new host; returns the process id of its pid 1.
    fn bring_up(&self, lab: &KeeperState, maker: &mut Child, output: &mut impl BufRead) -> Result<u32> {
        expect(output, NAMESPACES_MADE)?;
        lab.switch.plug(self.host, maker.id())?;
        // The power may have been cut while the cables were being connected, so the kill in `off` may have come too
        // early.
        if !self.state().wanted {
            bail!("power was taken during the boot");
        }
        let mut input = maker.stdin.take().context("the maker has an input")?;
        writeln!(input, "{PLUGGED}")?;
        // The maker reports the process id of pid 1, and pid 1 reports that it is up, in either order.
        let (first, second) = (word(output)?, word(output)?);
        let number = match (first == BOOTED, second == BOOTED) {
            (false, true) => first,
            (true, false) => second,
            _ => bail!("expected a number and \"{BOOTED}\", got \"{first}\" and \"{second}\""),
        };
        number.parse().context("the maker did not start pid 1")
    }

    fn wait(&self, mut maker: Child, output: BufReader<impl Read>) -> i32 {
        drop(output);
        maker.wait().ok().and_then(|status| status.code()).unwrap_or(0)
    }

    /// Removes what is left of a dead host: processes entered from outside, groups it made, cables.
    fn clean(&self, lab: &KeeperState) {
        let mut state = self.state();
        let _ = fs::remove_file(self.place.join("init"));
        (state.init, state.booted, state.frozen) = (None, false, false);
        drop(state);
        let gone = cgroup::kill(&self.group)
            .and_then(|()| cgroup::remove_below(&self.group))
            .and_then(|()| cgroup::freeze(&self.group, false));
        if let Err(e) = gone {
            super::note(&format!("{}: {e:#}", plan::host_name(self.host)));
        }
        lab.switch.unplug(self.host);
        if let Err(e) = lab.switch.hang(self.host, false) {
            super::note(&format!("{}: {e:#}", plan::host_name(self.host)));
        }
    }
}

/// Waits until systemd reports that booting is complete; false if the host exits first.
fn is_booted(output: &BufReader<ChildStdout>, notices: &UnixDatagram) -> bool {
    let mut notice = [0; 4096];
    loop {
        let mut watched = [PollFd::new(notices, PollFlags::IN), PollFd::new(output.get_ref(), PollFlags::IN)];
        if rustix::event::poll(&mut watched, None).is_err() {
            continue;
        }
        if !watched[0].revents().is_empty() {
            let length = notices.recv(&mut notice).unwrap_or(0);
            if notice[..length].split(|byte| *byte == b'\n').any(|line| line == b"READY=1") {
                return true;
            }
        } else if !watched[1].revents().is_empty() {
            // The maker writes nothing more, so this is EOF: it has exited.
            return false;
        }
    }
}

fn expect(output: &mut impl BufRead, wanted: &str) -> Result<()> {
    let got = word(output)?;
    if got != wanted {
        bail!("expected \"{wanted}\", got \"{got}\"");
    }
    Ok(())
}

/// The next line.
fn word(output: &mut impl BufRead) -> Result<String> {
    let mut line = String::new();
    output.read_line(&mut line)?;
    Ok(line.trim().to_owned())
}
