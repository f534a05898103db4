//! `<qdevice>`: corosync's quorum device, model `net`. An arbiter (corosync-qnetd on a host outside the cluster) gives
//! its votes to one partition of a split cluster. It replaces RHEL 6's quorum disk (decisions.md#quorum-device). The
//! attributes are those of `quorum.device` in corosync.conf; see corosync-qdevice(8).
//!
//! Everything about the device is here, except its rules (`check::quorum`) and the table of its attributes
//! (`elements`).

use std::fmt::Write as _;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::corosync::{RenderOptions, TIME_MS_LARGEST, is_key, render_setting};
use crate::conf::changes::diff::{ChangeKind, Changes};
use crate::conf::changes::diff_stack::compare;
use crate::conf::types::Conf;
use crate::conf::view::Reader;
use crate::ids::NodeId;
use crate::ids::ServiceName;

/// Default port of corosync-qnetd.
pub const PORT: u16 = 5403;

/// Whether two names are equal, or one is the other without its domain.
pub fn is_same_host(one: &str, other: &str) -> bool {
    let is_short_for = |short: &str, long: &str| {
        long.parse::<IpAddr>().is_err() && long.split('.').next().is_some_and(|it| it.eq_ignore_ascii_case(short))
    };
    one.eq_ignore_ascii_case(other) || is_short_for(one, other) || is_short_for(other, one)
}

impl Conf {
    /// The virtual machine of this cluster that has the name of a host.
    pub fn machine_named(&self, host: &str) -> Option<&ServiceName> {
        let mut names = self.services.iter().map(|service| &service.name);
        names.find(|name| name.as_str().strip_prefix("vm:").is_some_and(|name| is_same_host(name, host)))
    }
}

/// Attributes in the order of the console, with their labels.
pub const LABELS: [(&str, &str); 9] = [
    ("host", "corosync-qnetd host"),
    ("port", "TCP port"),
    ("algorithm", "Algorithm"),
    ("votes", "Votes"),
    ("tie_breaker", "Tie-breaker"),
    ("tls", "TLS"),
    ("timeout", "Timeout (milliseconds)"),
    ("sync_timeout", "Timeout during membership changes (milliseconds)"),
    ("heuristics", "Run heuristics"),
];

/// How the device chooses the partition that gets its votes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Algorithm {
    /// One vote, for the larger part, or for one of two halves. For an even number of nodes.
    #[default]
    Ffsplit,
    /// One vote less than the number of nodes, so the last node that reaches the device keeps quorum.
    Lms,
}

impl Algorithm {
    /// The keyword in corosync.conf.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ffsplit => "ffsplit",
            Self::Lms => "lms",
        }
    }
}

/// `<heuristic name= program=>`: a program that must exit with 0 for the node to qualify for the device's votes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heuristic {
    pub name: String,
    /// The command line, starting with an absolute path.
    pub program: String,
}

/// `<qdevice>`. Times are in milliseconds; `None` means the default of corosync-qdevice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Qdevice {
    /// Name or address of the corosync-qnetd host; empty only in an invalid configuration.
    pub host: String,
    pub port: u16,
    pub algorithm: Algorithm,
    /// `None`: the number that the algorithm requires.
    pub votes: Option<u32>,
    /// `lowest` (default), `highest` or a node ID: selects the half that wins a tie.
    pub tie_breaker: Option<String>,
    /// `on`, `off` or `required`. `None`: `on` on nodes that have the certificates for it, else `off`.
    pub tls: Option<String>,
    /// How long corosync waits for the device's response. corosync's default: 10000.
    pub timeout_ms: Option<u64>,
    /// The same while the membership changes. corosync's default: 30000.
    pub sync_timeout_ms: Option<u64>,
    /// `heuristics`: `off`, `sync` (at each change of membership; default with programs) or `on` (also periodically).
    pub heuristics_mode: Option<String>,
    pub heuristics: Vec<Heuristic>,
}

impl Qdevice {
    /// The node that gets the votes if each of these is alone, and their heuristics do not differ.
    pub fn winner_of_tie(&self, nodes: &[NodeId]) -> Option<NodeId> {
        let nodes = || nodes.iter().copied();
        match self.tie_breaker.as_deref().map(str::trim) {
            Some(word) if word.eq_ignore_ascii_case("highest") => nodes().max(),
            word => nodes().find(|node| word.and_then(|id| id.parse().ok()) == Some(node.0)).or(nodes().min()),
        }
    }

    /// The device's votes in a cluster of this size.
    pub fn votes_of(&self, nodes: usize) -> u32 {
        self.votes.unwrap_or_else(|| self.votes_wanted(nodes))
    }

    /// The votes that the algorithm requires (corosync-qdevice(8), `votes`).
    pub fn votes_wanted(&self, nodes: usize) -> u32 {
        match self.algorithm {
            Algorithm::Ffsplit => 1,
            Algorithm::Lms => u32::try_from(nodes.saturating_sub(1)).unwrap_or(u32::MAX),
        }
    }

    /// Renders the `device` section of corosync.conf.
    pub(super) fn render(&self, text: &mut String, nodes: usize, options: &RenderOptions) {
        let _ = write!(text, "    device {{\n        model: net\n        votes: {}\n", self.votes_of(nodes));
        if let Some(timeout) = self.timeout_ms {
            let _ = writeln!(text, "        timeout: {}", timeout.min(TIME_MS_LARGEST));
        }
        if let Some(timeout) = self.sync_timeout_ms {
            let _ = writeln!(text, "        sync_timeout: {}", timeout.min(TIME_MS_LARGEST));
        }
        text.push_str("        net {\n");
        render_setting(text, "            ", "host", &self.host);
        let _ = write!(text, "            port: {}\n            algorithm: {}\n", self.port, self.algorithm.name());
        if let Some(tie_breaker) = &self.tie_breaker {
            render_setting(text, "            ", "tie_breaker", tie_breaker);
        }
        // corosync-qdevice defaults to `on`, which prevents it from starting without certificates.
        let tls = self.tls.as_deref().or((!options.qdevice_certificates).then_some("off"));
        if let Some(tls) = tls {
            render_setting(text, "            ", "tls", tls);
        }
        text.push_str("        }\n");
        if !self.heuristics.is_empty() {
            let mode = self.heuristics_mode.as_deref().unwrap_or("sync");
            text.push_str("        heuristics {\n");
            render_setting(text, "            ", "mode", mode);
            for heuristic in self.heuristics.iter().filter(|heuristic| is_key(&heuristic.name)) {
                render_setting(text, "            ", &format!("exec_{}", heuristic.name), &heuristic.program);
            }
            text.push_str("        }\n");
        }
        text.push_str("    }\n");
    }
}

impl Reader<'_> {
    pub(in crate::conf) fn read_qdevice(&mut self) -> Option<Qdevice> {
        let element = self.document.select("/cluster/qdevice").first().copied()?;
        let text = |reader: &Self, name: &str| reader.text(element, name).map(str::to_owned);
        let heuristics = self.document.children_named(element, "heuristic").map(|heuristic| Heuristic {
            name: self.text(heuristic, "name").unwrap_or_default().to_owned(),
            program: self.text(heuristic, "program").unwrap_or_default().to_owned(),
        });
        let heuristics = heuristics.collect();
        Some(Qdevice {
            host: text(self, "host").unwrap_or_default(),
            port: self.number(element, "port").unwrap_or(PORT),
            algorithm: match self.text(element, "algorithm") {
                Some("lms") => Algorithm::Lms,
                _ => Algorithm::Ffsplit,
            },
            votes: self.number(element, "votes"),
            tie_breaker: text(self, "tie_breaker"),
            tls: text(self, "tls"),
            timeout_ms: self.number(element, "timeout"),
            sync_timeout_ms: self.number(element, "sync_timeout"),
            heuristics_mode: text(self, "heuristics"),
            heuristics,
        })
    }
}

/// Changes between two configurations, in words.
pub(in crate::conf) fn diff(changes: &mut Changes, old: &Qdevice, new: &Qdevice) {
    let subject = "quorum device";
    changes.compare(subject, "host", &old.host, &new.host);
    changes.compare(subject, "port", &old.port, &new.port);
    changes.compare(subject, "algorithm", &old.algorithm.name(), &new.algorithm.name());
    compare(changes, subject, "votes", old.votes, new.votes);
    compare(changes, subject, "tie breaker", old.tie_breaker.as_ref(), new.tie_breaker.as_ref());
    compare(changes, subject, "TLS", old.tls.as_ref(), new.tls.as_ref());
    compare(changes, subject, "timeout (ms)", old.timeout_ms, new.timeout_ms);
    compare(changes, subject, "sync timeout (ms)", old.sync_timeout_ms, new.sync_timeout_ms);
    compare(changes, subject, "heuristics", old.heuristics_mode.as_ref(), new.heuristics_mode.as_ref());
    if old.heuristics != new.heuristics {
        changes.push(ChangeKind::Changed, subject, "heuristic programs changed".to_owned());
    }
}
