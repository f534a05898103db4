//! The settings pages of a cluster: quorum, network, logging, fencing and rgmanager (rhel6.md#configure). Each field is
//! one attribute of cluster.conf: its label is here, everything else in `model::conf::elements`. `http::settings`
//! builds the pages and converts submitted values to edits.

use askama::Template;
use backend::language::filters;
use model::agents::mapping::is_true;
use model::conf::cluster::qdevice::{self, Algorithm};
use model::conf::edit::Attributes;
use model::conf::elements::{Attribute, Values, row};
use model::conf::types::Conf;
use model::detection::pauses::Detection;
use model::sentence;
use model::sentence::Text;

use crate::Shell;
use crate::components::fields::{Field, Group, Widget};
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;

/// An attribute with its field. Values, default and effect come from the cluster.conf element table.
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    pub name: &'static str,
    label: &'static str,
    row: &'static Attribute,
}

const fn setting(element: &str, name: &'static str, label: &'static str) -> Setting {
    Setting { name, label, row: row(element, name) }
}

const fn settings<const N: usize>(element: &str, labels: &[(&'static str, &'static str); N]) -> [Setting; N] {
    let mut all = [setting(element, labels[0].0, labels[0].1); N];
    let mut next = 1;
    while next < N {
        all[next] = setting(element, labels[next].0, labels[next].1);
        next += 1;
    }
    all
}

const OF_FENCE_DAEMON: &str = "/cluster/fence_daemon";
pub const FENCE_DAEMON: &[Setting] = &[
    setting(OF_FENCE_DAEMON, "post_fail_delay", "Post-fail delay (seconds)"),
    setting(OF_FENCE_DAEMON, "post_join_delay", "Post-join delay (seconds)"),
    setting(OF_FENCE_DAEMON, "override_time", "Retry interval (seconds)"),
    setting(OF_FENCE_DAEMON, "clean_start", "Clean start"),
    setting(OF_FENCE_DAEMON, "skip_undefined", "Skip undefined"),
    setting(OF_FENCE_DAEMON, "require_witness", "Require reboot confirmation"),
    setting(OF_FENCE_DAEMON, "witness_timeout", "Reboot timeout (seconds)"),
    setting(OF_FENCE_DAEMON, "fast_detection", "Fast failure detection"),
    setting(OF_FENCE_DAEMON, "allow_storage_fencing", "Allow storage fencing with floating IPs"),
];
const OF_TOTEM: &str = "/cluster/totem";
pub const TOTEM: &[Setting] = &[
    setting(OF_TOTEM, "token", "Token timeout (milliseconds)"),
    setting(OF_TOTEM, "consensus", "Consensus timeout (milliseconds)"),
    setting(OF_TOTEM, "join", "Join timeout (milliseconds)"),
    setting(OF_TOTEM, "token_retransmits_before_loss_const", "Token retransmits before loss"),
    setting(OF_TOTEM, "rrp_mode", "Link mode"),
];
const OF_CMAN: &str = "/cluster/cman";
pub const CMAN: &[Setting] = &[
    setting(OF_CMAN, "expected_votes", "Expected votes"),
    setting(OF_CMAN, "two_node", "Two-node mode"),
    setting(OF_CMAN, "wait_for_all", "Wait for all nodes"),
];
pub const PORT: &[Setting] = &[setting(OF_CMAN, "port", "UDP port")];
const OF_LINK: &str = "/cluster/totem/interface";
pub const LINK: &[Setting] = &[
    setting(OF_LINK, "mcastport", "UDP port"),
    setting(OF_LINK, "knet_link_priority", "Priority"),
    setting(OF_LINK, "knet_ping_interval", "Ping interval (milliseconds)"),
    setting(OF_LINK, "knet_ping_timeout", "Ping timeout (milliseconds)"),
    setting(OF_LINK, "knet_pong_count", "Pong count"),
];
const OF_QDEVICE: &str = "/cluster/qdevice";
pub const QDEVICE: &[Setting] = &settings(OF_QDEVICE, &qdevice::LABELS);
const OF_LOGGING: &str = "/cluster/logging";
pub const LOG_ALL: &[Setting] = &[
    setting(OF_LOGGING, "to_syslog", "Log to syslog"),
    setting(OF_LOGGING, "syslog_facility", "Syslog facility"),
    setting(OF_LOGGING, "syslog_priority", "Syslog priority"),
    setting(OF_LOGGING, "to_logfile", "Log to file"),
    setting(OF_LOGGING, "logfile_priority", "Log file priority"),
    DEBUG,
];
const OF_DAEMON: &str = "/cluster/logging/logging_daemon";
pub const LOG_COROSYNC: &[Setting] = &[
    setting(OF_DAEMON, "to_syslog", "Log to syslog"),
    setting(OF_DAEMON, "syslog_facility", "Syslog facility"),
    setting(OF_DAEMON, "syslog_priority", "Syslog priority"),
    setting(OF_DAEMON, "to_logfile", "Log to file"),
    setting(OF_DAEMON, "logfile", "Log file"),
    setting(OF_DAEMON, "logfile_priority", "Log file priority"),
    DEBUG,
];
pub const LOG_RGMANAGER: &[Setting] = &[setting(OF_DAEMON, "syslog_priority", "Priority"), DEBUG];
const DEBUG: Setting = setting(OF_DAEMON, "debug", "Debug messages");
const OF_RM: &str = "/cluster/rm";
pub const LOG_LEVEL: &[Setting] = &[setting(OF_RM, "log_level", "Log level (rm)")];
/// Subsystems of corosync with separate debug settings.
pub const SUBSYSTEMS: &[&str] =
    &["TOTEM", "KNET", "QUORUM", "VOTEQ", "CPG", "CFG", "CMAP", "MAIN", "SERV", "MON", "QB", "WD"];
pub const RM: &[Setting] = &[
    setting(OF_RM, "watchdog", "Watchdog device"),
    setting(OF_RM, "quorum_loss_reboot", "Reboot after quorum loss (seconds)"),
    setting(OF_RM, "start_alone_after", "Wait for the other node at boot (seconds)"),
    setting(OF_RM, "arp_rate", "ARP packets per second"),
    setting(OF_RM, "retry_starts", "Retry failed starts"),
    setting(OF_RM, "central_processing", "Central processing"),
    setting(OF_RM, "disabled", "Disable rgmanager"),
];

const OF_CONNECTIVITY: &str = "/cluster/rm/connectivity";
pub const CONNECTIVITY: &[Setting] = &[
    setting(OF_CONNECTIVITY, "action", "If a connectivity target is unreachable"),
    setting(OF_CONNECTIVITY, "interval", "Check interval (seconds)"),
    setting(OF_CONNECTIVITY, "lost_after", "Lost after (seconds)"),
    setting(OF_CONNECTIVITY, "hold", "Delay before a move (seconds)"),
    setting(OF_CONNECTIVITY, "max_moves", "Maximum moves"),
    setting(OF_CONNECTIVITY, "window", "Period for maximum moves (seconds)"),
];

/// The form label for a cluster.conf keyword.
fn spoken(name: &str, word: &'static str) -> &'static str {
    match (name, word) {
        ("to_syslog" | "to_logfile", "yes") => "on",
        ("to_syslog" | "to_logfile", "no") => "off",
        ("retry_starts" | "fast_detection", "1") => "on",
        ("retry_starts" | "fast_detection", "0") => "off",
        ("rrp_mode", "rr") => "round-robin",
        ("heuristics", "sync") => "on membership changes",
        ("heuristics", "on") => "always",
        ("heuristics", "off") => "never",
        ("action", "move") => "move services",
        ("action", "watch") => "only show it",
        ("log_level", "7") => "7: debug",
        ("log_level", "6") => "6: info",
        ("log_level", "5") => "5: notice",
        ("log_level", "4") => "4: warning",
        ("log_level", "3") => "3: err",
        ("log_level", "2") => "2: crit",
        ("log_level", "1") => "1: alert",
        ("log_level", "0") => "0: emerg",
        _ => word,
    }
}

impl Setting {
    /// The setting's unit in milliseconds; `None` if it is not a duration.
    pub fn unit_ms(&self) -> Option<u64> {
        match self.row.values {
            Values::Milliseconds => Some(1),
            Values::Seconds | Values::Duration => Some(1000),
            _ => None,
        }
    }

    /// The field, with a prefix that distinguishes it from fields for the same attribute elsewhere on the page.
    fn field(&self, prefix: &str, values: &Attributes) -> Field {
        let value = values.get(self.name).cloned().unwrap_or_default();
        let (widget, words, value) = match self.row.values {
            Values::Text | Values::Lines | Values::Path | Values::WordsOrNode(_) => (Widget::Text, Vec::new(), value),
            Values::Switch => (Widget::Switch, Vec::new(), value),
            // For `rrp_mode`, `none` is equivalent to no value.
            Values::Words(words) => {
                (Widget::Options, words.iter().copied().filter(|word| *word != "none").collect(), value)
            }
            // RHEL 6 accepted several words for on and off.
            Values::OnOff(on, off) => {
                let word = match value.as_str() {
                    "" => "",
                    value if is_true(value) => on,
                    _ => off,
                };
                (Widget::Options, vec![on, off], word.to_owned())
            }
            Values::Number { .. } | Values::Milliseconds | Values::Seconds | Values::Duration => {
                (Widget::Number, Vec::new(), value)
            }
        };
        let default = (String::new(), "default".into());
        let words = words.into_iter().map(|word| (word.to_owned(), spoken(self.name, word).into()));
        Field {
            name: format!("{prefix}{}", self.name),
            label: self.label.to_owned(),
            help: self.row.effect.into(),
            placeholder: if self.row.default.is_empty() { self.row.example } else { self.row.default }.into(),
            widget,
            choices: std::iter::once(default).chain(words).collect(),
            value,
            // The prefix exists only in the form, not in cluster.conf.
            hides_name: true,
            ..Field::default()
        }
    }
}

impl Group {
    pub fn new(legend: &'static str, prefix: &str, settings: &[Setting], values: &Attributes) -> Self {
        Self { legend, of: String::new(), fields: settings.iter().map(|one| one.field(prefix, values)).collect() }
    }

    /// Debug settings of single corosync subsystems; `others`: additional subsystems from the configuration.
    pub fn subsystems(values: impl Fn(&str) -> Attributes, others: &[String]) -> Self {
        let names = SUBSYSTEMS.iter().map(|name| (*name).to_owned()).chain(others.iter().cloned());
        let fields = names.map(|name| {
            let field = DEBUG.field(&format!("sub-{name}-"), &values(&name));
            Field { label: name, ..field }
        });
        Self { legend: "Debug messages by corosync subsystem", of: String::new(), fields: fields.collect() }
    }
}

/// A form that is submitted and applied as a whole.
#[derive(Debug, Clone)]
pub struct SectionForm {
    pub id: &'static str,
    pub title: &'static str,
    pub note: &'static str,
    pub groups: Vec<Group>,
    /// One row per node: node name and value.
    pub nodes: Vec<(String, String)>,
    /// Label of the value in the node rows.
    pub of_node: &'static str,
    /// Name and program of each heuristic, with empty rows for new ones.
    pub programs: Option<Vec<(String, String)>>,
    /// Connectivity targets, with empty rows for new ones.
    pub targets: Option<Vec<TargetRow>>,
    /// Whether the section can be removed.
    pub removable: bool,
}

impl SectionForm {
    pub fn new(id: &'static str, title: &'static str, note: &'static str, groups: Vec<Group>) -> Self {
        Self {
            id,
            title,
            note,
            groups,
            nodes: Vec::new(),
            of_node: "",
            programs: None,
            targets: None,
            removable: false,
        }
    }
}

/// Fields of a connectivity target.
#[derive(Debug, Clone, Default)]
pub struct TargetRow {
    pub name: String,
    pub address: String,
    pub port: String,
}

/// Explains the effect of the votes.
#[derive(Debug, Clone)]
pub struct QuorumCard {
    pub facts: Vec<Text>,
}

impl QuorumCard {
    pub fn new(conf: &Conf) -> Self {
        let nodes = conf.nodes.len();
        let mut facts: Vec<Text> = Vec::new();
        let waits = conf.cman.wait_for_all.unwrap_or(conf.cman.two_node && conf.qdevice.is_none());
        match &conf.qdevice {
            None if conf.cman.two_node => facts.push(
                "In two-node mode, one vote is enough for quorum: if the nodes lose contact, the node that \
                     fences the other first keeps running. To choose which node survives, set a delay on the \
                     fence device that powers off that node; otherwise, the node that runs more services gets a \
                     head start."
                    .into(),
            ),
            device => {
                let votes = conf.cman.votes_expected.unwrap_or_else(|| conf.votes());
                let quorum = votes / 2 + 1;
                facts.push(
                    sentence!("Expected votes: {votes}. Votes needed for quorum: {quorum}.", votes, quorum).into(),
                );
                match device {
                    None => facts.push(survivors(conf, quorum)),
                    Some(device) if device.algorithm == Algorithm::Ffsplit => facts.push(sentence!("If the cluster splits into two halves, the quorum device on {host} decides which half continues.", host = device.host).into()),
                    Some(device) => facts.push(sentence!("With the quorum device on {host}, a single node can continue as long as it can reach the device.", host = device.host).into()),
                }
            }
        }
        if waits {
            facts.push(
                sentence!("After a full cluster start, services start only when all {nodes} nodes have joined.", nodes)
                    .into(),
            );
        }
        if nodes == 2 && !conf.cman.two_node && conf.qdevice.is_none() {
            facts.push(
                "If either node fails, all services stop. Use two-node mode or a quorum device to avoid this.".into(),
            );
        }
        Self { facts }
    }
}

/// Number of nodes that can fail, starting with those with the most votes.
fn survivors(conf: &Conf, quorum: u32) -> Text {
    let mut votes: Vec<u32> = conf.nodes.iter().map(|node| node.votes).collect();
    votes.sort_unstable();
    let mut left: u32 = votes.iter().sum();
    let mut lost: u32 = 0;
    while let Some(most) = votes.pop() {
        left = left.saturating_sub(most);
        if left < quorum {
            break;
        }
        lost += 1;
    }
    match lost {
        0 => "If the node with the most votes fails, the cluster loses quorum and all services stop.".into(),
        1 => "The cluster tolerates the failure of any one node.".into(),
        lost => sentence!("The cluster tolerates the failure of any {lost} nodes.", lost).into(),
    }
}

#[derive(Debug, Template)]
#[template(path = "configuration/settings.html")]
pub struct SettingsPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    /// Last path segment of the page.
    pub room: &'static str,
    pub title: &'static str,
    pub quorum: Option<QuorumCard>,
    pub detection: Option<Detection>,
    pub sections: Vec<SectionForm>,
    /// The section that is unfolded: the one that was sent, or the first.
    pub open: &'static str,
    pub base: String,
    pub errors: FormErrors,
}

/// Settings pages next to Configure: path segment and name.
pub const PAGES: &[(&str, &str)] = &[
    ("quorum", "Quorum"),
    ("network", "Network"),
    ("connectivity", "Connectivity"),
    ("logging", "Logging"),
    ("fence-daemon", "Fence daemon"),
    ("rgmanager", "Resource manager"),
];

impl SettingsPage {
    fn pages(&self) -> &'static [(&'static str, &'static str)] {
        PAGES
    }
}
