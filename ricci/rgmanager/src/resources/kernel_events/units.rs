//! Receives events of systemd units over D-Bus.
//!
//! Works like the notice thread: an event causes a check, which decides. Without D-Bus, the node's
//! status reports this, and failures are detected by the processes in the cgroup of the unit and by the regular
//! checks. systemd sends events of all units; those of other units are ignored.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use machine::systemd::{UNITS_PATH, path_of};
use tokio::sync::{mpsc, watch};
use zbus::connection::Builder;
use zbus::message::{Message, Type};
use zbus::{Connection, MatchRule, MessageStream, Variant};

use super::{FailedJob, NodeChange, ResourceNotice, WatchState};

const SYSTEMD: &str = "org.freedesktop.systemd1";
const MANAGER: &str = "org.freedesktop.systemd1.Manager";
const UNIT: &str = "org.freedesktop.systemd1.Unit";
const MANAGER_PATH: &str = "/org/freedesktop/systemd1";
const BUS: &str = "org.freedesktop.DBus";

/// A running bus responds immediately.
const ANSWER_WAIT: Duration = Duration::from_secs(5);
/// Delay before the first reconnect. A restarted bus is back by then.
const AGAIN_FIRST: Duration = Duration::from_secs(1);
/// Maximum delay between reconnects. A machine without a bus is unlikely to get one.
const AGAIN_MAX: Duration = Duration::from_secs(60);
/// Maximum queued signals. A boot or a reload of many units causes bursts.
const SIGNALS_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("not zero");

/// In these states a unit is working, or will be without intervention.
const FINE: [&str; 4] = ["active", "activating", "reloading", "refreshing"];

/// Why the bus is unavailable; `None` if it works.
pub(super) type BusProblem = Option<String>;

/// The reason shown until the first connection attempt finishes.
pub(super) const NOT_YET: &str = "not connected yet";

/// Listens until the receiver of the notices is dropped, and reconnects indefinitely. If `address` is `None`, uses the
/// system bus.
pub(super) async fn listen(
    address: Option<String>,
    shared: Arc<WatchState>,
    notices: mpsc::Sender<ResourceNotice>,
    missing: watch::Sender<BusProblem>,
) {
    let mut pause = AGAIN_FIRST;
    while !notices.is_closed() {
        let ended = match connect(address.as_deref()).await {
            Ok(mut signals) => {
                pause = AGAIN_FIRST;
                tell(&missing, None);
                // Check all units, because events were missed while disconnected.
                notice(&shared, &notices, |_| true);
                follow(&mut signals, &shared, &notices).await
            }
            Err(why) => why,
        };
        tell(&missing, Some(ended));
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = notices.closed() => return,
        }
        pause = (pause * 2).min(AGAIN_MAX);
    }
}

/// Reports each change once, in the log and in the status.
fn tell(missing: &watch::Sender<BusProblem>, now: BusProblem) {
    missing.send_if_modified(|known| {
        let changed = *known != now;
        if changed {
            match &now {
                None => tracing::info!("monitoring systemd units over D-Bus"),
                Some(why) => tracing::info!(
                    "cannot monitor systemd units over D-Bus ({why}); failures are detected by their processes and \
                     checks"
                ),
            }
            *known = now;
        }
        changed
    });
}

/// The signals of one connection.
struct Signals {
    _connection: Connection,
    all: futures_util::stream::SelectAll<MessageStream>,
}

async fn connect(address: Option<&str>) -> Result<Signals, String> {
    match tokio::time::timeout(ANSWER_WAIT, subscribe(address)).await {
        Ok(Ok(signals)) => Ok(signals),
        Ok(Err(error)) => Err(model::chain(&error)),
        Err(_) => Err(format!("D-Bus did not respond within {ANSWER_WAIT:?}")),
    }
}

async fn subscribe(address: Option<&str>) -> zbus::Result<Signals> {
    let builder = address.map_or_else(Builder::system, Builder::address);
    let connection = builder.method_timeout(ANSWER_WAIT).build().await?;
    let signal = || MatchRule::builder().msg_type(Type::Signal);
    let of_units = signal()
        .sender(SYSTEMD)
        .interface("org.freedesktop.DBus.Properties")
        .member("PropertiesChanged")
        .path_namespace(UNITS_PATH)
        .add_arg(UNIT)
        .build()?;
    let of_manager = signal().sender(SYSTEMD).interface(MANAGER).path(MANAGER_PATH).build()?;
    let of_bus = signal().sender(BUS).interface(BUS).member("NameOwnerChanged").add_arg(SYSTEMD).build()?;
    let mut all = futures_util::stream::SelectAll::new();
    for rule in [of_units, of_manager, of_bus] {
        all.push(MessageStream::for_match_rule(rule, &connection, Some(SIGNALS_MAX)).await?);
    }
    // systemd sends few signals without a subscriber. The subscription ends with the connection.
    connection.call_method(Some(SYSTEMD), MANAGER_PATH, Some(MANAGER), "Subscribe", &()).await?;
    Ok(Signals { _connection: connection, all })
}

/// Processes signals until the connection ends, and returns the reason.
async fn follow(signals: &mut Signals, shared: &WatchState, notices: &mpsc::Sender<ResourceNotice>) -> String {
    loop {
        let signal = tokio::select! {
            signal = signals.all.next() => signal,
            () = notices.closed() => return "the daemon is stopping".to_owned(),
        };
        if let Some(Ok(message)) = &signal
            && let Some(path) = message.header().path().filter(|path| path.as_str().starts_with(UNITS_PATH))
        {
            drop(shared.appeared.send(NodeChange::Unit(path.as_str().to_owned())));
        }
        match signal {
            None => return "D-Bus closed the connection".to_owned(),
            Some(Err(error)) => return model::chain(&error),
            Some(Ok(message)) => match said(&message) {
                UnitSignal::Unit(path) => notice(shared, notices, |unit| *unit == path),
                UnitSignal::JobFailed(unit) => report_failed_job(shared, notices, &unit),
                // The subscription is lost too, so reconnect and subscribe again.
                UnitSignal::SystemdGone => return "systemd disconnected from D-Bus".to_owned(),
                UnitSignal::Nothing => {}
            },
        }
    }
}

/// What a signal means for us.
#[derive(Debug, PartialEq, Eq)]
enum UnitSignal {
    /// Something happened to the unit with this object path.
    Unit(String),
    /// With the name of the unit.
    JobFailed(String),
    SystemdGone,
    Nothing,
}

fn said(message: &Message) -> UnitSignal {
    let header = message.header();
    let member = header.member().map(|member| member.as_str().to_owned()).unwrap_or_default();
    let path = header.path().map(|path| path.as_str().to_owned()).unwrap_or_default();
    let body = message.body();
    let said = match member.as_str() {
        "PropertiesChanged" => {
            body.deserialize::<(String, BTreeMap<String, Variant<'_>>, Vec<String>)>().ok().and_then(|changed| {
                let (interface, properties, invalidated) = changed;
                let state = properties.get("ActiveState").and_then(|state| String::try_from(state).ok());
                let told = state.is_some_and(|state| !FINE.contains(&state.as_str()));
                let perhaps = invalidated.iter().any(|name| name == "ActiveState");
                (interface == UNIT && (told || perhaps)).then_some(path)
            })
        }
        "JobRemoved" => match body.deserialize::<(u32, zbus::OwnedObjectPath, String, String)>() {
            Ok((_, _, unit, result)) if result != "done" => return UnitSignal::JobFailed(unit),
            _ => None,
        },
        "UnitRemoved" => body.deserialize::<(String, zbus::OwnedObjectPath)>().ok().map(|(unit, _)| path_of(&unit)),
        "NameOwnerChanged" => return UnitSignal::SystemdGone,
        _ => None,
    };
    said.map_or(UnitSignal::Nothing, UnitSignal::Unit)
}

fn report_failed_job(shared: &WatchState, notices: &mpsc::Sender<ResourceNotice>, unit: &str) {
    let path = path_of(unit);
    notice(shared, notices, |object| *object == path);
    let targets = shared.targets.lock().unwrap_or_else(PoisonError::into_inner);
    for (name, _) in targets.iter().filter(|(_, target)| target.objects.contains(&path)) {
        drop(shared.failed_jobs.send(FailedJob { service: name.service.clone(), unit: unit.to_owned() }));
    }
}

/// Triggers a check of the resources for these units.
fn notice(shared: &WatchState, notices: &mpsc::Sender<ResourceNotice>, concerns: impl Fn(&String) -> bool) {
    let targets = shared.targets.lock().unwrap_or_else(PoisonError::into_inner);
    for (name, _) in targets.iter().filter(|(_, target)| target.objects.iter().any(&concerns)) {
        // Full: see NOTICES_MAX.
        let _ = notices.try_send((name.clone(), None));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::io::{BufRead as _, BufReader};
    use std::path::Path;
    use std::process::{Child, Command, Stdio};
    use std::sync::Mutex;

    use model::ids::{ResourceName, ServiceName, Time};
    use rustix::event::{EventfdFlags, eventfd};
    use tokio::sync::broadcast;

    use super::super::{Notice, WatchTarget};
    use super::*;

    /// A private instance of Debian's message bus.
    struct Bus {
        daemon: Child,
        address: String,
    }

    impl Bus {
        fn start(folder: &Path) -> Self {
            let address = format!("unix:path={}", folder.join("bus").display());
            let conf = folder.join("bus.conf");
            let text = format!(
                "<busconfig><type>session</type><listen>{address}</listen><auth>EXTERNAL</auth>\
                 <policy context=\"default\"><allow send_destination=\"*\" eavesdrop=\"true\"/>\
                 <allow eavesdrop=\"true\"/><allow own=\"*\"/></policy></busconfig>"
            );
            std::fs::write(&conf, text).unwrap();
            let mut daemon = Command::new("dbus-daemon")
                .arg(format!("--config-file={}", conf.display()))
                .args(["--nofork", "--print-address"])
                .stdout(Stdio::piped())
                .spawn()
                .expect("dbus-daemon, of Debian's package of that name");
            // Printed once the bus is listening.
            let mut line = String::new();
            BufReader::new(daemon.stdout.take().unwrap()).read_line(&mut line).unwrap();
            assert!(line.starts_with("unix:"), "{line:?}");
            Self { daemon, address }
        }
    }

    impl Drop for Bus {
        fn drop(&mut self) {
            let _ = self.daemon.kill();
            let _ = self.daemon.wait();
        }
    }

    /// A mock of systemd.
    struct Systemd {
        connection: Connection,
        calls: MessageStream,
    }

    impl Systemd {
        async fn start(bus: &Bus) -> Self {
            let connection = Builder::address(bus.address.as_str()).build().await.unwrap();
            let calls = MessageStream::from(&connection);
            connection.request_name(SYSTEMD).await.unwrap();
            Self { connection, calls }
        }

        /// Answers the only method that is called.
        async fn subscribed(&mut self) {
            while let Some(message) = self.calls.next().await {
                let message = message.unwrap();
                let header = message.header();
                if header.message_type() == Type::MethodCall
                    && header.member().is_some_and(|it| it.as_str() == "Subscribe")
                {
                    self.connection.reply(&header, &()).await.unwrap();
                    return;
                }
            }
            panic!("nobody has subscribed");
        }

        async fn state(&self, unit: &str, state: &str) {
            let changed = BTreeMap::from([("ActiveState", Variant::from(state)), ("SubState", Variant::from("x"))]);
            let body = (UNIT, changed, Vec::<String>::new());
            let path = path_of(unit);
            let none = None::<&str>;
            let emitted = self.connection.emit_signal(
                none,
                path.as_str(),
                "org.freedesktop.DBus.Properties",
                "PropertiesChanged",
                &body,
            );
            emitted.await.unwrap();
        }

        async fn job_removed(&self, unit: &str, result: &str) {
            let job = zbus::OwnedObjectPath::try_from("/org/freedesktop/systemd1/job/7").unwrap();
            let body = (7_u32, job, unit, result);
            self.connection.emit_signal(None::<&str>, MANAGER_PATH, MANAGER, "JobRemoved", &body).await.unwrap();
        }
    }

    fn name(resource: &str) -> Notice {
        Notice { service: ServiceName::parse("web"), resource: ResourceName::from(resource) }
    }

    /// Two units that run here.
    fn shared() -> Arc<WatchState> {
        let target = |unit: &str| WatchTarget {
            address: None,
            directory: None,
            groups: Vec::new(),
            unit: None,
            objects: vec![path_of(unit)],
            since: Time(0),
        };
        let targets = [("systemd:nginx", "nginx.service"), ("systemd:db", "postgresql@15-main.service")];
        let targets = targets.map(|(resource, unit)| (name(resource), target(unit))).into();
        let wake = eventfd(0, EventfdFlags::CLOEXEC).unwrap();
        Arc::new(WatchState {
            targets: Mutex::new(targets),
            wake,
            appeared: broadcast::Sender::new(1),
            failed_jobs: broadcast::Sender::new(1),
        })
    }

    type ListenerChannels = (mpsc::Receiver<ResourceNotice>, watch::Receiver<BusProblem>);

    fn listening(bus: &Bus) -> ListenerChannels {
        let (give, notices) = mpsc::channel(16);
        let (tell, missing) = watch::channel(Some(NOT_YET.to_owned()));
        tokio::spawn(listen(Some(bus.address.clone()), shared(), give, tell));
        (notices, missing)
    }

    /// Expects the two notices that follow a connection: every unit is checked once.
    async fn looked_at_once(notices: &mut mpsc::Receiver<ResourceNotice>) {
        for expected in ["systemd:db", "systemd:nginx"] {
            assert_eq!(notices.recv().await, Some((name(expected), None)));
        }
    }

    #[tokio::test]
    async fn only_a_stopped_managed_unit_triggers_a_check() {
        let folder = tempfile::tempdir().unwrap();
        let bus = Bus::start(folder.path());
        let mut systemd = Systemd::start(&bus).await;
        let (mut notices, mut missing) = listening(&bus);
        systemd.subscribed().await;
        missing.wait_for(Option::is_none).await.unwrap();
        looked_at_once(&mut notices).await;
        // Signals arrive in order, so an unwanted notice would come before the expected one.
        systemd.state("nginx.service", "reloading").await;
        systemd.state("nginx.service", "active").await;
        systemd.state("ssh.service", "failed").await;
        systemd.job_removed("nginx.service", "done").await;
        systemd.state("postgresql@15-main.service", "failed").await;
        assert_eq!(notices.recv().await, Some((name("systemd:db"), None)));
        systemd.state("nginx.service", "deactivating").await;
        assert_eq!(notices.recv().await, Some((name("systemd:nginx"), None)));
        systemd.job_removed("postgresql@15-main.service", "timeout").await;
        assert_eq!(notices.recv().await, Some((name("systemd:db"), None)));
    }

    #[tokio::test]
    async fn bus_loss_is_reported_and_units_are_checked_after_reconnect() {
        let folder = tempfile::tempdir().unwrap();
        let bus = Bus::start(folder.path());
        let (mut notices, mut missing) = listening(&bus);
        // No client on this bus owns systemd's name.
        let said = missing.wait_for(|missing| missing.as_deref() != Some(NOT_YET)).await.unwrap().clone();
        assert!(said.is_some(), "{said:?}");
        let mut systemd = Systemd::start(&bus).await;
        systemd.subscribed().await;
        missing.wait_for(Option::is_none).await.unwrap();
        looked_at_once(&mut notices).await;
        drop(bus);
        missing.wait_for(Option::is_some).await.unwrap();
        let bus = Bus::start(folder.path());
        let mut systemd = Systemd::start(&bus).await;
        systemd.subscribed().await;
        missing.wait_for(Option::is_none).await.unwrap();
        looked_at_once(&mut notices).await;
        // systemd itself is replaced, as by `systemctl daemon-reexec`. The listener subscribes again.
        drop(systemd);
        missing.wait_for(Option::is_some).await.unwrap();
        let mut systemd = Systemd::start(&bus).await;
        systemd.subscribed().await;
        looked_at_once(&mut notices).await;
    }

    #[test]
    fn the_path_of_a_unit_is_escaped_as_systemd_does() {
        for (unit, path) in [
            ("nginx.service", "nginx_2eservice"),
            ("postgresql@15-main.service", "postgresql_4015_2dmain_2eservice"),
            ("7zip.service", "_37zip_2eservice"),
            ("a_b.mount", "a_5fb_2emount"),
        ] {
            assert_eq!(path_of(unit), format!("{UNITS_PATH}/{path}"));
        }
    }
}
