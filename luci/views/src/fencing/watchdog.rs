//! The page of the watchdog as a fence method: its state on each node, and its settings.

use askama::Template;
use backend::app::fencing::fence_tests::MethodStanding;
use backend::clock::seconds;
use backend::language::filters;
use model::conf::cluster::watchdog;
use model::conf::types::{Conf, Node};
use model::sentence;
use model::sentence::Text;
use model::status::{AlarmTopic, ClusterStatus, Membership};

use super::fence_tests::standing_badge;
use crate::Shell;
use crate::components::badge::{Badge, Kind, UNKNOWN};
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;

/// The watchdog of one node.
#[derive(Debug)]
pub struct WatchdogLine {
    pub node: String,
    pub state: Badge,
    /// The device, or why none is armed.
    pub detail: Text,
    /// How long the other nodes wait for the reset.
    pub wait: Text,
    /// `None` if the watchdog is not a fence method of the node.
    pub proof: Option<Badge>,
}

/// All nodes; updated live.
#[derive(Debug, Template)]
#[template(path = "fencing/watchdog_panel.html")]
pub struct WatchdogPanel {
    pub root: String,
    /// Empty if no node has the watchdog as a fence method.
    pub nodes: Vec<WatchdogLine>,
}

impl WatchdogPanel {
    pub fn new(root: String, conf: Option<&Conf>, status: Option<&ClusterStatus>, proofs: &[MethodStanding]) -> Self {
        let nodes = conf.filter(|conf| watchdog::is_used(conf)).into_iter().flat_map(|conf| &conf.nodes);
        Self { root, nodes: nodes.map(|node| line(node, status, proofs)).collect() }
    }
}

fn line(node: &Node, status: Option<&ClusterStatus>, proofs: &[MethodStanding]) -> WatchdogLine {
    let method = node.watchdog_method();
    let own = status.and_then(|status| status.node(&node.name));
    let armed = own.and_then(|own| own.watchdog.as_ref());
    let (state, detail) = match (method, own, armed) {
        (None, ..) => (Badge { kind: Kind::Off, word: "not configured" }, Text::default()),
        (_, None, _) => (UNKNOWN, Text::default()),
        (_, _, Some(armed)) => {
            let detail = sentence!("{device} ({driver})", device = armed.device, driver = armed.driver);
            (Badge { kind: Kind::Ok, word: "armed" }, detail.into())
        }
        (_, Some(own), None) if own.member != Membership::Member => (
            Badge { kind: Kind::Off, word: "not armed" },
            sentence!("{node} is not a cluster member", node = node.name).into(),
        ),
        (_, Some(own), None) => {
            let unusable = own.alarms.iter().find(|alarm| alarm.topic == Some(AlarmTopic::Watchdog));
            let alarm = unusable.or_else(|| own.fence_alarm(&method?.name));
            let why = alarm.map(|alarm| sentence!("{text}. {^hint}", text = alarm.cause, hint = alarm.remedy).into());
            (Badge { kind: Kind::Bad, word: "not armed" }, why.unwrap_or_default())
        }
    };
    let proof = proofs.iter().find(|one| one.node == node.name && method.is_some_and(|it| it.name == one.method));
    WatchdogLine {
        node: node.name.to_string(),
        state,
        detail,
        wait: armed.map(|armed| seconds(armed.wait_ms.cast_signed())).unwrap_or_default(),
        proof: proof.map(|proof| standing_badge(proof.standing)),
    }
}

#[derive(Debug, Template)]
#[template(path = "fencing/watchdog.html")]
pub struct WatchdogPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub panel: WatchdogPanel,
    pub base: String,
    /// The name of the fence device, if it exists.
    pub existing: Option<String>,
    /// Two nodes without a quorum device.
    pub needs_witness: bool,
    pub timeout: String,
    pub device: String,
    pub softdog_in_vm: bool,
    pub errors: FormErrors,
}
