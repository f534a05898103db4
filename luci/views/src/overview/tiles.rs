//! The figures above the services of the overview. They are one part, so that they are always of the same moment.

use askama::Template;
use backend::app::Principal;
use backend::app::memory::survival::PredictionResult;
use backend::availability::{Month, TimeSpent};
use backend::clock;
use backend::incidents::Incident;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::repo::health::drills::DrillResult;
use backend::repo::history::events::Event;
use backend::url::part;
use backend::watcher::Snapshot;
use management::health::{Severity, awaits_reboot};
use model::conf::services::without_fencing;
use model::conf::types::Conf;
use model::detection::forecast::slowest;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use model::status::ClusterStatus;
use model::survival::{Fault, Survival, WeakPoint};

use crate::clusters::guide::Guide;
use crate::components::badge::Badge;
use crate::components::moves::slowest_start_ms;
use crate::health::drills::result_badge;
use crate::history::availability::{self, Row};
use crate::history::incidents;
use crate::layout::remedies::can_test_fencing;

/// One figure, and the line below it.
#[derive(Debug, Default)]
pub struct Tile {
    pub value: Text,
    pub note: Text,
    /// Below the pages of the cluster.
    pub path: String,
    /// The note says what to do.
    pub is_call: bool,
}

/// What follows the failure of a node.
#[derive(Debug, Default)]
pub struct Forecast {
    pub value: Text,
    /// The first weak point.
    pub note: Text,
    pub is_weak: bool,
}

#[derive(Debug)]
pub struct Tiles {
    pub month: Row,
    /// The time that the availability covers.
    pub covered: Text,
    /// `None` while no service runs.
    pub forecast: Option<Forecast>,
    /// ID and result.
    pub last_drill: Option<(String, Badge)>,
    pub fencing: Tile,
    pub incident: Tile,
    /// Completed setup steps and their total number, if the user can continue the setup now.
    pub set_up: Option<(usize, usize)>,
}

#[derive(Debug, Template)]
#[template(path = "overview/tiles.html")]
pub struct TilesPanel {
    pub root: String,
    /// `None` during an outage, and without a current status.
    pub tiles: Option<Tiles>,
}

/// What the figures are computed from, beside the snapshot.
#[derive(Debug)]
pub struct Sources<'a> {
    pub conf: Option<&'a Conf>,
    pub month: &'a Month,
    /// `None`: the answer has not arrived yet.
    pub survival: Option<PredictionResult>,
    pub last_drill: Option<(String, i64, DrillResult)>,
    /// Newest first.
    pub incidents: &'a [Incident],
    /// Newest first.
    pub events: &'a [Event],
}

impl TilesPanel {
    /// The figures describe a cluster at rest, and would push the services of an outage off the screen.
    pub fn are_shown(snapshot: &Snapshot) -> bool {
        snapshot.live().is_some() && snapshot.health().severity() != Some(Severity::Error)
    }
}

impl Tiles {
    pub fn new(snapshot: &Snapshot, sources: Sources<'_>, who: &Principal) -> Self {
        let Sources { conf, month, survival, last_drill, incidents, events } = sources;
        let guide = Guide::new("", snapshot, conf);
        // A failure does not undo the setup.
        let has_failed =
            snapshot.health().is_disturbed() || snapshot.records.unproven.iter().any(|one| one.failed_at.is_some());
        let can_set_up = who.may(Role::Administrator) && !guide.is_complete() && !has_failed;
        Self {
            month: availability::month(month),
            covered: covered(TimeSpent::sum(&month.cluster).known_ms()),
            forecast: has_forecast(snapshot).map(|status| match survival {
                Some(Ok(survival)) => {
                    let forecast = forecast(&survival, status, events);
                    // A risk that an administrator has accepted keeps its words, and loses its color.
                    Forecast { is_weak: forecast.is_weak && snapshot.health().severity().is_some(), ..forecast }
                }
                Some(Err(why)) => Forecast { note: why, ..Forecast::default() },
                None => Forecast { note: "Predicting failures…".into(), ..Forecast::default() },
            }),
            last_drill: last_drill.map(|(id, _, result)| (id, result_badge(result))),
            fencing: fencing(snapshot, conf, who),
            incident: last_incident(incidents),
            set_up: can_set_up.then(|| (guide.done(), guide.steps.len())),
        }
    }
}

/// Today is the last of the 30 days, so 29 whole days are a full month.
fn covered(known_ms: i64) -> Text {
    let minutes = (known_ms + 30_000) / 60_000;
    let hours = (minutes + 30) / 60;
    match (hours + 12) / 24 {
        _ if known_ms == 0 => sentence!("{days} days", days = 30),
        _ if minutes < 90 => sentence!("{minutes} min", minutes = minutes.max(1)),
        _ if hours < 48 => sentence!("{hours} h", hours),
        days @ ..29 => sentence!("{days} days", days),
        _ => sentence!("{days} days", days = 30),
    }
    .into()
}

/// The status, if the cluster runs services and can predict a failure.
pub fn has_forecast(snapshot: &Snapshot) -> Option<&ClusterStatus> {
    let working = snapshot.live().filter(|status| status.quorum.quorate && status.waits_for_fencing_of.is_empty());
    working.filter(|status| status.services.iter().any(|service| !service.running_on().is_empty()))
}

fn forecast(survival: &Survival, status: &ClusterStatus, events: &[Event]) -> Forecast {
    let fatal = survival.single().find(|point| matches!(point.failure, Fault::Node { .. }));
    let mut plugs: Vec<&Fault> = survival.single().map(|point| &point.failure).collect();
    plugs.retain(|failure| matches!(failure, Fault::PlugPulled { .. }));
    plugs.dedup();
    let plug = plugs.first().map(|only| match plugs.len() {
        1 => Text::from(only.sentence()),
        _ => sentence!("a node loses all power").into(),
    });
    let is_weak = fatal.is_some();
    let note = match (fatal, plug) {
        (None, Some(case)) => sentence!("Unless {case}", case),
        _ => fatal.or(survival.single().next()).map_or_else(|| survival.headline(), WeakPoint::summary),
    };
    let forecasts = slowest(&survival.forecasts);
    let fenced = || forecasts.iter().filter_map(|one| i64::try_from(one.recovery.as_ref()?.fenced_ms).ok());
    let running = status.services.iter().filter(|service| service.owner.is_some()).map(|service| &service.name);
    let range = |least: i64, most: i64| match (estimate(least), estimate(most)) {
        (least, most) if least == most => sentence!("{seconds} s", seconds = most),
        (least, most) => sentence!("{least}–{most} s", least, most),
    };
    let value = match (fenced().min().zip(fenced().max()), slowest_start_ms(events, running)) {
        _ if is_weak => sentence!("Services can stay down").into(),
        (Some((least, most)), Some(start)) => {
            sentence!("Back in {time}", time = range(least + start, most + start)).into()
        }
        (Some((least, most)), None) if status.needs_no_fencing() => {
            sentence!("Failover begins in {time}", time = range(least, most)).into()
        }
        (Some((least, most)), None) => sentence!("Fenced in {time}", time = range(least, most)).into(),
        (None, _) => Text::default(),
    };
    Forecast { value, note: note.into(), is_weak }
}

/// In seconds; from 10 s without a decimal.
fn estimate(ms: i64) -> String {
    match (ms + 50) / 100 {
        tenths @ ..100 => format!("{}.{}", tenths / 10, tenths % 10),
        _ => ((ms + 500) / 1000).to_string(),
    }
}

/// Counts the nodes whose fence methods are all proven.
fn fencing(snapshot: &Snapshot, conf: Option<&Conf>, who: &Principal) -> Tile {
    let records = &snapshot.records;
    let nodes = conf.map(|conf| conf.nodes.as_slice()).unwrap_or_default();
    let tile = |value: Text, note: Text| Tile { value, note, path: "/fence-devices".into(), is_call: false };
    let all = nodes.len();
    match all {
        0 => return tile(Text::default(), Text::default()),
        1 => return tile("Not needed".into(), "The cluster has one node".into()),
        _ if conf.is_some_and(|conf| !conf.needs_fencing()) && nodes.iter().all(|node| node.methods.is_empty()) => {
            return tile("Not needed".into(), without_fencing::caveat().into());
        }
        _ if records.unprotected.len() == all => return tile("Not set up".into(), "No node has a fence method".into()),
        _ => {}
    }
    if let Some(used) =
        snapshot.live().and_then(|status| records.unproven.iter().find(|one| awaits_reboot(status, one)))
    {
        return tile(
            sentence!("{node} was fenced", node = used.node).into(),
            "The fence method will be marked as proven when the node has rebooted".into(),
        );
    }
    let lacking = Vec::from_iter(nodes.iter().filter(|node| node.methods.is_empty()).map(|node| node.name.as_str()));
    let is_open =
        |name: &NodeName| lacking.contains(&name.as_str()) || records.unproven.iter().any(|one| one.node == *name);
    let proven = nodes.iter().filter(|node| !is_open(&node.name)).count();
    let untested = records.unproven.iter().filter(|one| one.failed_at.is_none()).count();
    let methods = nodes.iter().map(|node| node.methods.len()).sum::<usize>();
    let value = match untested == methods {
        true => "Not tested yet".into(),
        false if proven < all && methods > all && lacking.is_empty() => {
            let proven = methods.saturating_sub(records.unproven.len());
            sentence!("{proven} of {methods} methods proven", proven, methods).into()
        }
        false => sentence!("{proven} of {all} nodes proven", proven, all).into(),
    };
    match records.unproven.first() {
        _ if proven == all => tile(value, "Tested with a reboot".into()),
        _ if !lacking.is_empty() => Tile {
            is_call: true,
            ..tile(value, sentence!("No fence method for {nodes}", nodes = lacking.join(", ")).into())
        },
        Some(next) if who.may(Role::Operator) && can_test_fencing(snapshot) => Tile {
            value,
            note: sentence!("Test fencing of {node}", node = next.node).into(),
            path: format!("/nodes/{}/fence-test", part(next.node.as_str())),
            is_call: true,
        },
        _ => Tile { is_call: true, ..tile(value, "Show fence devices".into()) },
    }
}

fn last_incident(incidents: &[Incident]) -> Tile {
    let now = clock::now_ms();
    let last = incidents.iter().find(|incident| incident.until.is_some() && incidents::is_recent(incident, now));
    let none = || (Text::default(), "None in the last 24 hours".into());
    let (value, note) = last.map_or_else(none, |incident| incidents::summary(incident, now));
    Tile { value, note, path: "/events".into(), is_call: false }
}
