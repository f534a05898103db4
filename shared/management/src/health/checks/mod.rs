//! Detects the latent faults that no member looks for: passwords, versions, clocks, disk space, certificates, and the
//! fence devices that do not switch power.
//!
//! Pure: luci collects the facts from all nodes, every night and on request, and stores the findings. A check that
//! cannot run also produces a finding. `members` shows what the members have found in the same table.

mod members;
mod versions;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::wire::api::{FileSystem, NodeHealth, NodeReport};
use model::conf::finding;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text, Value};

pub(super) use self::members::cannot_write;
pub use self::members::of_members;
pub use crate::wire::api::CLOCK_APART_MS;
pub use crate::wire::severity::Severity;

/// A busy node writes about 100 MB of logs a day, so this leaves a week to react. A small file system may normally have
/// less free space.
pub const DISK_LOW_BYTES: u64 = 2 << 30;
/// A large file system with this percentage free will last more than a week.
pub const DISK_LOW_PERCENT: u64 = 10;
/// Enough for the configuration, its copies and the service state, but not for another day of logs.
pub const DISK_FULL_BYTES: u64 = 100 << 20;
/// Certificate authorities and change boards may need several weeks.
pub const CERTIFICATE_DAYS: u64 = 30;

const DAY_MS: u64 = 24 * 3600 * 1000;

/// What is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Check {
    Fencing,
    Secrets,
    Versions,
    Clock,
    Disk,
    Certificate,
    Links,
}

impl Check {
    /// In order of importance.
    pub const ALL: [Self; 7] =
        [Self::Fencing, Self::Secrets, Self::Versions, Self::Clock, Self::Disk, Self::Certificate, Self::Links];

    /// Value in the API and in metrics.
    pub fn key(self) -> &'static str {
        match self {
            Self::Fencing => "fencing",
            Self::Secrets => "secrets",
            Self::Versions => "versions",
            Self::Clock => "clock",
            Self::Disk => "disk",
            Self::Certificate => "certificate",
            Self::Links => "links",
        }
    }
}

/// A problem, or something that could not be checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CheckFinding")]
pub struct Finding {
    pub check: Check,
    /// `None` if it concerns several nodes, or luci.
    pub node: Option<NodeName>,
    /// The device, file system or other object; with `check` and `node` it identifies the finding.
    pub subject: String,
    pub severity: Severity,
    /// What is wrong.
    pub text: Text,
    /// What to do about it.
    pub remedy: Text,
}

impl Finding {
    /// Identifies a problem even when its numbers change.
    pub fn key(&self) -> String {
        let mark = if self.severity == Severity::Unknown { "unknown " } else { "" };
        let node = self.node.as_ref().map_or("", |node| node.as_str());
        format!("{mark}{}/{node}/{}", self.check.key(), self.subject)
    }

    /// Whether it comes from the query of a fence device.
    pub fn is_of_device(&self) -> bool {
        self.check == Check::Fencing && !self.subject.is_empty()
    }

    /// Release 0.6.0 also stored faults that the members report.
    pub fn is_of_console(&self) -> bool {
        self.is_of_device() || !matches!(self.check, Check::Fencing | Check::Links)
    }

    /// Whether this finding means that `other` could not be checked and may still exist.
    pub fn hides(&self, other: &Self) -> bool {
        self.severity == Severity::Unknown
            && self.check == other.check
            && (other.node.is_none() || self.node == other.node)
            && (self.subject.is_empty() || self.subject == other.subject)
    }
}

/// A node's clock compared with luci's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockOffset {
    /// Negative if the node's clock is behind.
    pub ahead_ms: i64,
    /// Measurement error: half the round-trip time.
    pub within_ms: i64,
}

/// Facts about a node; an error explains why they are unavailable.
#[derive(Debug, Clone)]
pub struct NodeFacts {
    pub name: NodeName,
    pub report: Result<NodeReport, String>,
    pub health: Result<(NodeHealth, ClockOffset), String>,
    /// Whether luci has the list of its agents.
    pub has_agents: bool,
}

/// What a fence device reported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeviceAnswer {
    Status,
    /// The node that ran the agent, and what the agent printed.
    Failed {
        by: NodeName,
        said: String,
    },
    /// Why the device was not queried.
    NotAsked(Text),
}

/// A read-only query of a node's fence device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceQuery {
    pub node: NodeName,
    /// Its fence method and the position in it: a node with two power supplies has two outlets of one device.
    pub place: String,
    pub device: String,
    pub answer: DeviceAnswer,
}

/// All facts about a cluster.
#[derive(Debug, Clone)]
pub struct Facts {
    pub now_ms: u64,
    pub nodes: Vec<NodeFacts>,
    pub devices: Vec<DeviceQuery>,
    /// Agents that the configuration requires and that are missing or different on a node.
    pub agents: Vec<finding::Finding>,
    /// Expiry time of luci's certificate for browsers.
    pub console_certificate_ms: Option<u64>,
}

/// Returns all problems and unknown results, by check and node.
pub fn evaluate(facts: &Facts) -> Vec<Finding> {
    let mut findings = evaluate_devices(&facts.devices);
    findings.extend(check_secrets(facts));
    findings.extend(check_versions(facts));
    findings.extend(check_clocks(facts));
    findings.extend(facts.nodes.iter().flat_map(check_disks));
    findings.extend(check_certificates(facts));
    findings
}

/// A finding without its severity and texts.
fn about(check: Check, node: &NodeName, subject: &str) -> impl Fn(Severity, Sentence, Sentence) -> Finding {
    let node = Some(node.clone());
    let subject = subject.to_owned();
    move |severity, text, remedy| Finding {
        check,
        node: node.clone(),
        subject: subject.clone(),
        severity,
        text: text.into(),
        remedy: remedy.into(),
    }
}

/// A finding for a node that did not report the data for a check.
fn unknown(check: Check, node: &NodeName, why: &str) -> Finding {
    about(check, node, "")(
        Severity::Unknown,
        sentence!("{node} could not be checked: {why}", node, why),
        sentence!("Start or update ricci on {node}, then check again.", node),
    )
}

/// The findings about fence devices alone, which are queried more often than the rest.
pub fn evaluate_devices(queries: &[DeviceQuery]) -> Vec<Finding> {
    queries.iter().filter_map(check_device).collect()
}

/// The fence device that the advice of a scheduled check blames. Stored findings name it nowhere else.
pub fn device_in_advice(advice: &Text) -> Option<&str> {
    match advice.sentence()?.args.get("device")? {
        Value::Text(device) => Some(device),
        Value::Sentence(_) => None,
    }
}

fn check_device(DeviceQuery { node, place, device, answer }: &DeviceQuery) -> Option<Finding> {
    let tell = about(Check::Fencing, node, place);
    let remedy = || sentence!("Check the power, network, address and login of {device}.", device);
    match answer {
        DeviceAnswer::Status => None,
        DeviceAnswer::Failed { by, said } if said.is_empty() => Some(tell(
            Severity::Error,
            sentence!("Fence device {device} of {node} does not respond to queries from {by}", device, node, by),
            remedy(),
        )),
        DeviceAnswer::Failed { by, said } => Some(tell(
            Severity::Error,
            sentence!("Fence device {device} of {node} reported an error to {by}: “{said}”", device, node, by, said),
            remedy(),
        )),
        DeviceAnswer::NotAsked(why) => Some(tell(
            Severity::Unknown,
            sentence!("Fence device {device} of {node} was not tested: {why}", device, node, why),
            sentence!("Test fencing on the page of {node}.", node),
        )),
    }
}

fn check_secrets(facts: &Facts) -> Vec<Finding> {
    let of_node = |NodeFacts { name: node, report, .. }: &NodeFacts| match report {
        Err(why) => vec![unknown(Check::Secrets, node, why)],
        Ok(report) => {
            let missing = report.secrets_missing.iter();
            let tell = |secret: &String| {
                about(Check::Secrets, node, secret)(
                    Severity::Error,
                    sentence!("The password {secret} is missing on {node}", secret, node),
                    sentence!("Enter the password again on the page of its fence device or resource."),
                )
            };
            missing.map(tell).collect()
        }
    };
    facts.nodes.iter().flat_map(of_node).collect()
}

fn check_versions(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for node in &facts.nodes {
        match &node.report {
            Err(why) => findings.push(unknown(Check::Versions, &node.name, why)),
            Ok(_) if !node.has_agents => findings.push(about(Check::Versions, &node.name, "")(
                Severity::Unknown,
                sentence!(
                    "luci has not yet received the list of agents that are installed on {node}",
                    node = node.name
                ),
                sentence!("Check again in a minute."),
            )),
            Ok(_) => {}
        }
    }
    findings.extend(versions::check_programs(&facts.nodes));
    findings.extend(facts.agents.iter().map(|agent| Finding {
        check: Check::Versions,
        node: None,
        subject: agent.text.to_string(),
        severity: Severity::Warning,
        text: agent.text.clone(),
        remedy: agent.hint.clone(),
    }));
    findings
}

/// The median of all clocks, including luci's, assuming that most are correct. A tie goes to the clock nearer to
/// luci's.
fn right_clock(nodes: &[NodeFacts]) -> i64 {
    let seen = nodes.iter().filter_map(|node| node.health.as_ref().ok()).map(|(_, clock)| clock.ahead_ms);
    let mut clocks: Vec<i64> = seen.chain([0]).collect();
    clocks.sort_unstable();
    let low = clocks[(clocks.len() - 1) / 2];
    let high = clocks[clocks.len() / 2];
    if low.abs() <= high.abs() { low } else { high }
}

fn check_clocks(facts: &Facts) -> Vec<Finding> {
    let right = right_clock(&facts.nodes);
    let of_node = |NodeFacts { name: node, health, .. }: &NodeFacts| {
        let clock = match health {
            Ok((_, clock)) => clock,
            Err(why) => return Some(unknown(Check::Clock, node, why)),
        };
        let apart_ms = clock.ahead_ms - right;
        if apart_ms.abs() - clock.within_ms <= CLOCK_APART_MS {
            return None;
        }
        let time = duration(apart_ms.unsigned_abs());
        let text = if apart_ms > 0 {
            sentence!("The clock of {node} is {time} fast", node, time)
        } else {
            sentence!("The clock of {node} is {time} slow", node, time)
        };
        let remedy = sentence!("Check the time synchronization of {node}.", node)
            .with_command(sentence!("Run on {host}:", host = node), "chronyc tracking");
        Some(about(Check::Clock, node, "")(Severity::Warning, text, remedy))
    };
    facts.nodes.iter().filter_map(of_node).collect()
}

fn duration(ms: u64) -> String {
    match ms / 1000 {
        0..120 => format!("{}.{} s", ms / 1000, ms % 1000 / 100),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

fn check_disks(NodeFacts { name: node, health, .. }: &NodeFacts) -> Vec<Finding> {
    let health = match health {
        Ok((health, _)) if !health.disks.is_empty() => health,
        Ok(_) => return vec![unknown(Check::Disk, node, "ricci did not report the disk space")],
        Err(why) => return vec![unknown(Check::Disk, node, why)],
    };
    health.disks.iter().filter_map(|disk| check_disk(node, disk)).collect()
}

fn check_disk(node: &NodeName, disk: &FileSystem) -> Option<Finding> {
    let paths = disk.paths.join(", ");
    let tell = about(Check::Disk, node, disk.paths.first().map_or("", String::as_str));
    // Some systems have a read-only root, and rgmanager tests the folder of the cluster itself.
    let has = |folder: &str| disk.paths.iter().any(|path| path == folder);
    if disk.read_only && has("/var/log") && !has("/var/lib/cluster") {
        return Some(tell(
            Severity::Error,
            sentence!("{paths} on {node} is read-only", paths, node),
            sentence!("Look for disk errors, then remount the file system read-write.")
                .with_command(sentence!("Run on {host}:", host = node), "journalctl -k"),
        ));
    }
    let is_full = disk.free_bytes.saturating_mul(100) < disk.size_bytes.saturating_mul(DISK_LOW_PERCENT);
    let severity = match disk.free_bytes {
        _ if disk.read_only => return None,
        free if free < DISK_FULL_BYTES => Severity::Error,
        free if is_full && free < DISK_LOW_BYTES => Severity::Warning,
        _ => return None,
    };
    let free = megabytes(disk.free_bytes);
    let size = megabytes(disk.size_bytes);
    Some(tell(
        severity,
        sentence!("{paths} on {node} has {free} of {size} free", paths, node, free, size),
        sentence!("Delete unneeded files, or enlarge the file system."),
    ))
}

fn megabytes(bytes: u64) -> String {
    match bytes >> 20 {
        mb @ 0..10_240 => format!("{mb} MB"),
        mb => format!("{} GB", mb >> 10),
    }
}

/// A clause with a certificate's expiry; `None` if it does not expire soon.
fn expiry(ends_ms: u64, now_ms: u64) -> Option<Sentence> {
    match ends_ms.saturating_sub(now_ms) / DAY_MS {
        0 => Some(sentence!("has expired or expires today")),
        1 => Some(sentence!("expires tomorrow")),
        days if days < CERTIFICATE_DAYS => Some(sentence!("expires in {days} days", days = days.to_string())),
        _ => None,
    }
}

fn check_certificates(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(when) = facts.console_certificate_ms.and_then(|ends_ms| expiry(ends_ms, facts.now_ms)) {
        findings.push(Finding {
            check: Check::Certificate,
            node: None,
            subject: "luci".to_owned(),
            severity: Severity::Warning,
            text: sentence!("The certificate of luci {when}", when).into(),
            remedy: sentence!("Replace server.crt and server.key in /var/lib/luci.").into(),
        });
    }
    for NodeFacts { name: node, health, .. } in &facts.nodes {
        match health {
            Ok((health, _)) if health.certificates.is_empty() => {
                findings.push(unknown(Check::Certificate, node, "ricci did not report its certificate"));
            }
            Ok((health, _)) => findings.extend(health.certificates.iter().filter_map(|certificate| {
                let file = &certificate.file;
                let when = expiry(certificate.ends_at_ms, facts.now_ms)?;
                // luci compares fingerprints and continues to accept it.
                Some(about(Check::Certificate, node, file)(
                    Severity::Warning,
                    sentence!("{file} on {node} {when}", file, node, when),
                    sentence!("Delete the certificate and its key, restart ricci, and pair {node} again.", node),
                ))
            })),
            Err(why) => findings.push(unknown(Check::Certificate, node, why)),
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::api::Certificate;
    use crate::wire::api::DaemonState;
    use model::ids::BootId;

    const NOW_MS: u64 = 1_000 * DAY_MS;
    const GB: u64 = 1 << 30;

    fn daemon(version: &str) -> DaemonState {
        DaemonState { installed: true, running: true, enabled_at_boot: true, version: Some(version.into()) }
    }

    fn report() -> NodeReport {
        NodeReport {
            hostname: String::new(),
            boot_id: BootId::default(),
            ricci_version: "0.1.0".into(),
            uptime_s: 1,
            corosync: daemon("3.1.7"),
            rgmanager: daemon("0.1.0"),
            conf: None,
            has_corosync_key: true,
            secrets_missing: Vec::new(),
            fence_key: None,
            operation: None,
            watches: Vec::new(),
            distribution: Default::default(),
            other_cluster: None,
            pauses: None,
        }
    }

    pub(super) fn node(name: &str) -> NodeFacts {
        let health = NodeHealth {
            disks: vec![disk(50, 100)],
            certificates: vec![Certificate { file: "certificate.pem".into(), ends_at_ms: NOW_MS + 900 * DAY_MS }],
            ..NodeHealth::default()
        };
        NodeFacts {
            name: name.into(),
            report: Ok(report()),
            health: Ok((health, ClockOffset { ahead_ms: 3, within_ms: 1 })),
            has_agents: true,
        }
    }

    fn disk(free_gb: u64, size_gb: u64) -> FileSystem {
        let paths = vec!["/var/lib/cluster".to_owned(), "/var/log".to_owned()];
        FileSystem { paths, size_bytes: size_gb * GB, free_bytes: free_gb * GB, read_only: false }
    }

    fn fine() -> Facts {
        Facts {
            now_ms: NOW_MS,
            nodes: ["n1", "n2", "n3"].map(node).into(),
            devices: vec![query(DeviceAnswer::Status)],
            agents: Vec::new(),
            console_certificate_ms: Some(NOW_MS + 900 * DAY_MS),
        }
    }

    fn query(answer: DeviceAnswer) -> DeviceQuery {
        DeviceQuery { node: "n1".into(), place: "power 1".into(), device: "apc".into(), answer }
    }

    fn health(facts: &mut Facts) -> &mut NodeHealth {
        &mut facts.nodes[0].health.as_mut().unwrap().0
    }

    /// Severity and text of all findings after a change.
    fn found(change: impl FnOnce(&mut Facts)) -> Vec<(Severity, String)> {
        let mut facts = fine();
        change(&mut facts);
        evaluate(&facts).into_iter().map(|finding| (finding.severity, finding.text.to_string())).collect()
    }

    type Change = fn(&mut Facts);

    #[test]
    fn each_fault_is_found_once_with_its_reason() {
        use Severity::{Error, Unknown, Warning};
        let cases: &[(Change, Severity, &str)] = &[
            (
                |facts| facts.devices[0].answer = DeviceAnswer::Failed { by: "n2".into(), said: "wrong login".into() },
                Error,
                "Fence device apc of n1 reported an error to n2: “wrong login”",
            ),
            (
                |facts| facts.devices[0].answer = DeviceAnswer::Failed { by: "n2".into(), said: String::new() },
                Error,
                "Fence device apc of n1 does not respond to queries from n2",
            ),
            (
                |facts| facts.devices[0].answer = DeviceAnswer::NotAsked(sentence!("no other node responds").into()),
                Unknown,
                "Fence device apc of n1 was not tested: no other node responds",
            ),
            (
                |facts| facts.nodes[0].report.as_mut().unwrap().secrets_missing.push("bmc1".into()),
                Error,
                "The password bmc1 is missing on n1",
            ),
            (
                |facts| facts.nodes[2].report.as_mut().unwrap().corosync.version = Some("3.1.8".into()),
                Warning,
                "The nodes have different versions of corosync: 3.1.7 (n1, n2), 3.1.8 (n3)",
            ),
            (
                |facts| facts.nodes[2].report.as_mut().unwrap().rgmanager.version = None,
                Unknown,
                "The version of rgmanager on n3 is unknown",
            ),
            (
                |facts| facts.nodes[0].has_agents = false,
                Unknown,
                "luci has not yet received the list of agents that are installed on n1",
            ),
            (
                |facts| facts.nodes[0].health.as_mut().unwrap().1.ahead_ms = 1_100,
                Warning,
                "The clock of n1 is 1.0 s fast",
            ),
            (
                |facts| facts.nodes[0].health.as_mut().unwrap().1.ahead_ms = -7_200_000,
                Warning,
                "The clock of n1 is 2 h slow",
            ),
            (
                |facts| health(facts).disks = vec![disk(1, 20)],
                Warning,
                "/var/lib/cluster, /var/log on n1 has 1024 MB of 20 GB free",
            ),
            (
                |facts| health(facts).disks = vec![disk(0, 20)],
                Error,
                "/var/lib/cluster, /var/log on n1 has 0 MB of 20 GB free",
            ),
            (
                |facts| {
                    health(facts).disks[0] =
                        FileSystem { paths: vec!["/var/log".into()], read_only: true, ..disk(50, 100) }
                },
                Error,
                "/var/log on n1 is read-only",
            ),
            (
                |facts| health(facts).certificates[0].ends_at_ms = NOW_MS + 7 * DAY_MS,
                Warning,
                "certificate.pem on n1 expires in 7 days",
            ),
            (
                |facts| facts.console_certificate_ms = Some(NOW_MS - 7 * DAY_MS),
                Warning,
                "The certificate of luci has expired or expires today",
            ),
        ];
        assert_eq!(found(|_| {}), []);
        for (change, severity, text) in cases {
            assert_eq!(found(change), [(*severity, (*text).to_owned())]);
        }
    }

    #[test]
    fn unresponsive_node_makes_its_checks_unknown() {
        let mut facts = fine();
        (facts.nodes[0].report, facts.nodes[0].health) = (Err("timeout".into()), Err("timeout".into()));
        let findings = evaluate(&facts);
        let checks: Vec<Check> = findings.iter().map(|finding| finding.check).collect();
        assert_eq!(checks, Check::ALL[1..6]);
        let is_told = |finding: &Finding| {
            finding.severity == Severity::Unknown && &*finding.text == "n1 could not be checked: timeout"
        };
        assert!(findings.iter().all(is_told), "{findings:#?}");
    }

    #[test]
    fn clock_check_uses_median_and_tolerates_slow_responses() {
        let clocks = |ahead: [i64; 3], within_ms| {
            found(|facts| {
                for (node, ahead_ms) in facts.nodes.iter_mut().zip(ahead) {
                    node.health.as_mut().unwrap().1 = ClockOffset { ahead_ms, within_ms };
                }
            })
            .len()
        };
        // luci's own clock is wrong.
        assert_eq!(clocks([60_000, 60_000, 60_010], 1), 0);
        assert_eq!(clocks([0, 0, 5_000], 1), 1);
        assert_eq!(clocks([0, 0, 5_000], 4_500), 0);
    }

    #[test]
    fn large_file_system_is_not_low_at_ten_per_cent() {
        for (free_gb, size_gb, expected) in [(50, 4000, 0), (1, 8, 0), (1, 12, 1)] {
            assert_eq!(
                found(|facts| health(facts).disks = vec![disk(free_gb, size_gb)]).len(),
                expected,
                "{free_gb} GB"
            );
        }
    }

    #[test]
    fn finding_stays_the_same_while_its_numbers_change() {
        let low = |free_gb| {
            let mut facts = fine();
            health(&mut facts).disks = vec![disk(free_gb, 20)];
            evaluate(&facts).remove(0)
        };
        assert_eq!(low(1).key(), low(0).key());
        let mut silent = fine();
        silent.nodes[0].health = Err("timeout".into());
        let findings = evaluate(&silent);
        assert!(findings.iter().all(|finding| finding.key() != low(1).key()));
        assert_eq!(findings.iter().filter(|finding| finding.hides(&low(1))).count(), 1, "the disk may still be full");
    }
}
