//! Generates corosync.conf from cluster.conf. The caller writes the file; this module does no I/O.
//!
//! Always uses encrypted knet with one or two links. Votes, two_node and timeouts come from cluster.conf rather than
//! corosync's defaults, so the effective `token` is exactly the configured value.
//!
//! The `cluster_conf` section holds a digest of the settings. corosync stores it without interpreting it
//! (`DIGEST_KEY`), so comparing it with `digest_of` shows whether the file is active.
//!
//! `totem.config_version` is deliberately omitted: it would make corosync exit on a member that returns with an old
//! file. Such a member instead receives the current configuration when it joins.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::without_fencing::USUAL_TOKEN_MS;
use crate::conf::cluster::links::port;
use crate::conf::cluster::logging::LogSettings;
use crate::conf::types::{Conf, LinkSettings, Node, Totem};
use crate::ids::NodeName;

/// Minimum token retransmit interval; corosync does not start with a lower value.
const TOKEN_RETRANSMIT_MS_MIN: u64 = 30;
/// Limits of the default consensus timeout of two nodes.
const TWO_NODE_CONSENSUS_MS_MIN: u64 = 200;
const TWO_NODE_CONSENSUS_MS_MAX: u64 = 2000;
/// Consecutive replies needed before corosync marks a link as up. Also used to derive ping times from the token
/// timeout.
const PONG_COUNT: u64 = 2;
/// knet checks its links five times a second. With shorter times, a healthy link and its node are marked as down every
/// few seconds.
pub(in crate::conf) const PING_INTERVAL_MS_MIN: u64 = 200;
/// What corosync derives from the default token timeout.
const PING_INTERVAL_MS_MAX: u64 = 750;
/// A single link is considered down this long before the token times out.
const LONG_TOKEN_MARGIN_MS: u64 = 1500;
/// corosync limits lines to 511 bytes; the rest is for the name and the indent.
pub(in crate::conf) const VALUE_BYTES_MAX: usize = 400;
/// corosync reads times as 32-bit numbers. Longer ones, above 49 days, are reduced to this.
pub(super) const TIME_MS_LARGEST: u64 = u32::MAX as u64;
/// corosync has room for 32 subsystems, and uses up to half of it for its own.
pub(in crate::conf) const SUBSYSTEMS_MAX: usize = 16;
const SUBSYSTEM_BYTES_MAX: usize = 63;

/// The start of every generated corosync.conf, including those from earlier releases.
pub const MADE: &str = "# Made from cluster.conf version ";

/// The cmap key for the digest of the configuration that corosync last loaded.
pub const DIGEST_KEY: &str = "cluster_conf.digest";

/// Settings that do not come from cluster.conf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RenderOptions {
    /// Link addresses by node. An unlisted node uses its name for the first link and its altname for the second.
    pub addresses: BTreeMap<NodeName, Vec<String>>,
    pub logfile: String,
    /// The node has the certificates of corosync-qdevice. Without them the device is reached without TLS, unless
    /// cluster.conf says otherwise.
    pub qdevice_certificates: bool,
    /// The local node and its host name, if that differs from the node's name. corosync finds its own entry by the host
    /// name, or else by reverse DNS. The name from cluster.conf is then kept in the key `node_name`.
    pub local_hostname: Option<(NodeName, String)>,
}

impl Default for RenderOptions {
    fn default() -> Self {
        Self {
            addresses: BTreeMap::new(),
            logfile: "/var/log/cluster/corosync.log".to_owned(),
            qdevice_certificates: false,
            local_hostname: None,
        }
    }
}

/// Generates a complete corosync.conf.
pub fn render_corosync_conf(conf: &Conf, options: &RenderOptions) -> String {
    let mut text = String::new();
    render_totem(&mut text, conf, options);
    render_nodes(&mut text, conf, options);
    render_quorum(&mut text, conf, options);
    render_logging(&mut text, conf, options);
    let digest = crate::conf::digest(&text).0;
    format!(
        "{MADE}{}; changes here are lost at the next version.\n{text}cluster_conf {{\n    \
         digest: {digest}\n}}\n",
        conf.version
    )
}

/// Extracts the digest from a generated corosync.conf.
pub fn digest_of(corosync_conf: &str) -> Option<&str> {
    corosync_conf.rsplit_once("digest: ").and_then(|(_, rest)| rest.lines().next())
}

/// Why corosync.conf cannot hold a value, or `None`. A brace would begin a section and a line break another setting,
/// and corosync would not start.
pub fn value_fault(value: &str) -> Option<&'static str> {
    if value.chars().any(char::is_control) {
        Some("it contains a control character")
    } else if value.contains('{') {
        Some("it contains a brace")
    } else if value.len() > VALUE_BYTES_MAX {
        Some("it is longer than 400 bytes")
    } else {
        None
    }
}

// Writing to a String cannot fail, here and below.

/// Omits values that the file cannot hold. The checks report them, but a configuration may predate the checks.
pub(super) fn render_setting(text: &mut String, indent: &str, name: &str, value: &str) {
    if !value.trim().is_empty() && value_fault(value).is_none() {
        let _ = writeln!(text, "{indent}{name}: {value}");
    }
}

/// Time from the failure of a node until corosync reports it: the token is declared lost after 0.82 to 0.99 of its
/// timeout, then the others agree on the new membership (docs/measurements.md).
pub fn detection_ms(conf: &Conf) -> u64 {
    (conf.totem.token_ms.saturating_mul(91) / 100).saturating_add(consensus_ms(conf))
}

/// How long the remaining nodes wait for a lost one before they form a new membership.
///
/// corosync.conf(5) requires 1.2 times the token timeout, except with two nodes. Two-node clusters use cman's default:
/// a fifth of the token timeout. With a quorum device the longer timeout applies, so that both nodes report to the
/// device before it votes.
pub fn consensus_ms(conf: &Conf) -> u64 {
    let Totem { token_ms, consensus_ms, join_ms, .. } = conf.totem;
    let long = token_ms.saturating_mul(6) / 5;
    if conf.machines().count() != 2 || conf.qdevice.is_some() {
        return consensus_ms.unwrap_or_default().max(long);
    }
    // corosync rejects a consensus timeout shorter than the join timeout.
    let least = join_ms.unwrap_or_default().saturating_mul(2).min(long).max(TWO_NODE_CONSENSUS_MS_MIN);
    consensus_ms.unwrap_or((token_ms / 5).min(TWO_NODE_CONSENSUS_MS_MAX)).max(least)
}

fn render_totem(text: &mut String, conf: &Conf, options: &RenderOptions) {
    text.push_str("totem {\n    version: 2\n");
    render_setting(text, "    ", "cluster_name", &conf.name);
    let _ = write!(
        text,
        "    transport: knet\n    crypto_cipher: aes256\n    crypto_hash: sha256\n    token: {}\n",
        conf.totem.token_ms
    );
    // By default, corosync adds 650 ms per node beyond the second. Disable this so that the configured timeout applies
    // exactly.
    text.push_str("    token_coefficient: 0\n");
    let _ = writeln!(text, "    consensus: {}", consensus_ms(conf));
    if let Some(join) = conf.totem.join_ms {
        let _ = writeln!(text, "    join: {join}");
    }
    if let Some(retransmits) = conf.totem.retransmits()
        && conf.totem.token_ms / (u64::from(retransmits) + 1) >= TOKEN_RETRANSMIT_MS_MIN
    {
        let _ = writeln!(text, "    token_retransmits_before_loss_const: {retransmits}");
    }
    let links = conf.machines().map(|node| addresses(node, options).len()).min().unwrap_or(1);
    if links > 1 {
        let _ = writeln!(text, "    link_mode: {}", conf.totem.link_mode.name());
    }
    for link in 0..links {
        render_link(text, conf, u32::try_from(link).unwrap_or(0), links);
    }
    text.push_str("}\n");
}

/// The default ping interval and timeout of a link.
///
/// A link that is down drops the token until several pings have succeeded. With corosync's own values, a node that
/// pauses for half of the token timeout would therefore be fenced.
fn default_pings_ms(conf: &Conf, pongs: u64, links: usize) -> (u64, u64) {
    let token_ms = conf.totem.usual_token_ms();
    let interval = (token_ms / (pongs * 2)).min(PING_INTERVAL_MS_MAX);
    let timeout = token_ms / pongs;
    // Only a second link gains from an early timeout.
    if links > 1 {
        return (interval, timeout);
    }
    let timeout = timeout.max(token_ms.saturating_sub(LONG_TOKEN_MARGIN_MS));
    // Without fast detection, the state of the links tells rgmanager early which node to query.
    if token_ms < USUAL_TOKEN_MS || conf.fence_daemon.no_fast_detection {
        return (interval, timeout);
    }
    (interval, timeout.max(USUAL_TOKEN_MS))
}

fn render_link(text: &mut String, conf: &Conf, number: u32, links: usize) {
    let said = conf.totem.links.iter().find(|link| link.number == number).cloned().unwrap_or_default();
    let LinkSettings { priority, ping_interval_ms, ping_timeout_ms, pong_count, .. } = said;
    let port = port(conf, number);
    let _ = write!(text, "    interface {{\n        linknumber: {number}\n        mcastport: {port}\n");
    if let Some(priority) = priority {
        let _ = writeln!(text, "        knet_link_priority: {priority}");
    }
    // corosync needs both values or neither. If unset, it derives them from the token timeout, but uses the old one on
    // reload.
    let pongs = pong_count.map(u64::from).filter(|count| *count > 0).unwrap_or(PONG_COUNT);
    let (interval, timeout) = match (ping_interval_ms, ping_timeout_ms) {
        (Some(interval), Some(timeout)) => (interval, timeout),
        _ => default_pings_ms(conf, pongs, links),
    };
    let interval = interval.clamp(PING_INTERVAL_MS_MIN, TIME_MS_LARGEST);
    let timeout = timeout.clamp(2 * PING_INTERVAL_MS_MIN, TIME_MS_LARGEST);
    let _ = write!(text, "        knet_ping_interval: {interval}\n        knet_ping_timeout: {timeout}\n");
    if let Some(count) = pong_count {
        let _ = writeln!(text, "        knet_pong_count: {count}");
    }
    text.push_str("    }\n");
}

fn render_nodes(text: &mut String, conf: &Conf, options: &RenderOptions) {
    let links = conf.machines().map(|node| addresses(node, options).len()).min().unwrap_or(1);
    text.push_str("nodelist {\n");
    for node in conf.machines() {
        text.push_str("    node {\n");
        if let Some((_, hostname)) = options.local_hostname.as_ref().filter(|(local, _)| *local == node.name) {
            render_setting(text, "        ", "name", hostname);
            render_setting(text, "        ", "node_name", node.name.as_str());
        } else {
            render_setting(text, "        ", "name", node.name.as_str());
        }
        let _ = writeln!(text, "        nodeid: {}", node.id);
        for (link, address) in addresses(node, options).iter().take(links).enumerate() {
            render_setting(text, "        ", &format!("ring{link}_addr"), address);
        }
        if node.votes != 1 {
            let _ = writeln!(text, "        quorum_votes: {}", node.votes);
        }
        text.push_str("    }\n");
    }
    text.push_str("}\n");
}

fn render_quorum(text: &mut String, conf: &Conf, options: &RenderOptions) {
    text.push_str("quorum {\n    provider: corosync_votequorum\n");
    // corosync accepts two_node or a quorum device, not both.
    let two_node = conf.cman.two_node && conf.qdevice.is_none();
    if two_node {
        text.push_str("    two_node: 1\n");
    } else if let Some(votes) = conf.cman.votes_expected
        && !conf.cman.two_node
        // The checks reject this, but the configuration may predate them.
        && !conf.allows_two_quorums(votes)
    {
        let _ = writeln!(text, "    expected_votes: {votes}");
    }
    // two_node implies wait_for_all. Written out, it would outlast a reload that replaces two_node by a quorum device.
    if let Some(wait) = conf.cman.wait_for_all {
        let _ = writeln!(text, "    wait_for_all: {}", u8::from(wait));
    }
    if let Some(device) = super::watchdog::quorum_device(conf) {
        device.render(text, conf.nodes.len(), options);
    }
    text.push_str("}\n");
}

fn render_logging(text: &mut String, conf: &Conf, options: &RenderOptions) {
    let defaults = LogSettings {
        to_syslog: Some(true),
        to_logfile: Some(true),
        logfile: Some(options.logfile.clone()),
        ..LogSettings::default()
    };
    let mut daemon = conf.logging.corosync.or(&conf.logging.all).or(&defaults);
    if daemon.logfile.as_deref().is_some_and(|path| value_fault(path).is_some()) {
        daemon.logfile = defaults.logfile;
    }
    text.push_str("logging {\n    timestamp: hires\n");
    render_log_settings(text, "    ", &daemon);
    let subsystems = conf.logging.subsystems.iter().filter(|(subsystem, _)| is_subsystem(subsystem));
    for (subsystem, settings) in subsystems.take(SUBSYSTEMS_MAX) {
        text.push_str("    logger_subsys {\n");
        render_setting(text, "        ", "subsys", subsystem);
        render_log_settings(text, "        ", settings);
        text.push_str("    }\n");
    }
    text.push_str("}\n");
}

fn render_log_settings(text: &mut String, indent: &str, settings: &LogSettings) {
    let flag = |on: bool| if on { "yes" } else { "no" }.to_owned();
    let rows = [
        ("to_syslog", settings.to_syslog.map(flag)),
        ("to_logfile", settings.to_logfile.map(flag)),
        ("logfile", settings.logfile.clone()),
        ("syslog_facility", settings.syslog_facility.clone()),
        ("syslog_priority", settings.syslog_priority.clone()),
        ("logfile_priority", settings.logfile_priority.clone()),
        ("debug", settings.debug.map(|on| if on { "on" } else { "off" }.to_owned())),
    ];
    for (name, value) in rows.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        render_setting(text, indent, name, &value);
    }
}

/// Whether a name can be part of a key: corosync restricts the character set and limits keys to 255 characters.
pub(in crate::conf) fn is_key(name: &str) -> bool {
    (1..=128).contains(&name.len()) && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
}

/// Whether corosync accepts this as the name of a logging subsystem.
pub(in crate::conf) fn is_subsystem(name: &str) -> bool {
    is_key(name) && name.len() <= SUBSYSTEM_BYTES_MAX
}

fn addresses(node: &Node, options: &RenderOptions) -> Vec<String> {
    options.addresses.get(&node.name).cloned().unwrap_or_else(|| {
        let mut all = vec![node.name.0.clone()];
        all.extend(node.altname.clone());
        all
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(inner: &str) -> Conf {
        let text = format!("<cluster name=\"a\" config_version=\"4\">{inner}</cluster>");
        crate::conf::load(&text).conf.expect("the sample can be read")
    }

    #[test]
    fn two_nodes_wait_for_each_other_at_the_first_start() {
        let conf = conf(
            "<cman two_node=\"1\" expected_votes=\"1\"/><totem token=\"3000\"/><clusternodes><clusternode name=\"x\" nodeid=\"1\"/>\
             <clusternode name=\"y\" nodeid=\"2\"/></clusternodes>",
        );
        let text = render_corosync_conf(&conf, &RenderOptions::default());
        assert!(text.contains("two_node: 1\n}\n"), "{text}");
        assert!(text.contains("token: 3000\n    token_coefficient: 0\n"), "{text}");
        assert!(!text.contains("ring1_addr"), "{text}");
        assert!(!text.contains("expected_votes"), "{text}");
    }

    #[test]
    fn a_second_link_is_used_only_if_every_node_has_one() {
        let node = |name: &str, id: u32, alt: &str| {
            format!("<clusternode name=\"{name}\" nodeid=\"{id}\">{alt}</clusternode>")
        };
        let alt = |name: &str| format!("<altname name=\"{name}-alt\"/>");
        let both =
            conf(&format!("<clusternodes>{}{}</clusternodes>", node("x", 1, &alt("x")), node("y", 2, &alt("y"))));
        let text = render_corosync_conf(&both, &RenderOptions::default());
        assert!(text.contains("ring1_addr: x-alt") && text.contains("link_mode: passive"), "{text}");
        let one = conf(&format!("<clusternodes>{}{}</clusternodes>", node("x", 1, &alt("x")), node("y", 2, "")));
        let text = render_corosync_conf(&one, &RenderOptions::default());
        assert!(!text.contains("ring1_addr") && !text.contains("link_mode"), "{text}");
    }

    #[test]
    fn times_that_corosync_would_refuse_are_not_written() {
        let nodes = "<clusternodes><clusternode name=\"x\" nodeid=\"1\"/></clusternodes>";
        let render = |totem: &str| render_corosync_conf(&conf(&format!("{totem}{nodes}")), &RenderOptions::default());
        // A fifth of the token timeout, as in cman, instead of the factor of 1.2 that corosync expects.
        let text = render("<totem token=\"10000\" consensus=\"2000\" token_retransmits_before_loss_const=\"20\"/>");
        assert!(text.contains("consensus: 12000\n"), "{text}");
        assert!(text.contains("token_retransmits_before_loss_const: 20\n"), "{text}");
        let text = render("<totem token=\"400\" token_retransmits_before_loss_const=\"20\"/>");
        assert!(!text.contains("token_retransmits_before_loss_const"), "{text}");
    }

    #[test]
    fn only_two_nodes_get_a_short_consensus() {
        for (count, inner, expected) in [
            (2, "<totem token='3000'/>", 600),
            (2, "<totem token='500'/>", 200),
            (2, "<totem token='30000'/>", 2000),
            (2, "<totem token='3000' join='1000'/>", 2000),
            (2, "<totem token='3000' consensus='3600'/>", 3600),
            (2, "<totem token='3000' consensus='10'/>", 200),
            (2, "<totem token='3000'/><qdevice host='q'/>", 3600),
            (3, "<totem token='3000' consensus='600'/>", 3600),
        ] {
            let nodes: Vec<_> = (1..=count).map(|id| format!("<clusternode name='n{id}' nodeid='{id}'/>")).collect();
            let conf = conf(&format!("{inner}<clusternodes>{}</clusternodes>", nodes.concat()));
            let text = render_corosync_conf(&conf, &RenderOptions::default());
            assert!(text.contains(&format!("consensus: {expected}\n")), "{count} nodes, {inner}: {text}");
        }
    }

    #[test]
    fn ping_times_follow_the_token_and_are_never_shorter_than_knet_can_keep() {
        for (token, interval, timeout) in [(250, 200, 400), (1000, 250, 500), (3000, 750, 3000), (15_000, 750, 13_500)]
        {
            let nodes = "<clusternodes><clusternode name=\"x\" nodeid=\"1\"/></clusternodes>";
            let conf = conf(&format!("<totem token=\"{token}\"/>{nodes}"));
            let text = render_corosync_conf(&conf, &RenderOptions::default());
            let pings = format!("knet_ping_interval: {interval}\n        knet_ping_timeout: {timeout}\n");
            assert!(text.contains(&pings), "{text}");
        }
    }

    #[test]
    fn values_that_the_file_cannot_hold_are_left_out() {
        let nodes = "<clusternodes><clusternode name=\"x\" nodeid=\"1\"/></clusternodes>";
        for logfile in ["/var/log/cluster/{node}.log", "/var/log/c.log&#10;totem {&#10;token: 1&#10;}"] {
            let conf = conf(&format!("<logging logfile=\"{logfile}\"/>{nodes}"));
            let text = render_corosync_conf(&conf, &RenderOptions::default());
            assert!(text.contains("    logfile: /var/log/cluster/corosync.log\n"), "{text}");
            assert!(!text.contains("{node}") && !text.contains("token: 1\n"), "{text}");
        }
    }

    #[test]
    fn every_value_that_the_file_cannot_hold_is_refused() {
        let long = "a".repeat(VALUE_BYTES_MAX + 1);
        let places = [
            "<cluster name='a' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'><altname name='VALUE'/>\
             </clusternode></clusternodes></cluster>",
            "<cluster name='a' config_version='1'><clusternodes><clusternode name='VALUE' nodeid='1'/></clusternodes></cluster>",
            "<cluster name='VALUE' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'/></clusternodes></cluster>",
        ];
        let inside = [
            "<logging logfile='VALUE'/>",
            "<logging syslog_facility='VALUE'/>",
            "<logging logfile_priority='VALUE'/>",
            "<logging><logging_daemon name='corosync' subsys='VALUE'/></logging>",
            "<logging><logging_daemon name='corosync' logfile='VALUE'/></logging>",
            "<qdevice host='VALUE'/>",
            "<qdevice host='q' tie_breaker='VALUE'/>",
            "<qdevice host='q' tls='VALUE'/>",
            "<qdevice host='q' heuristics='VALUE'/>",
            "<qdevice host='q'><heuristic name='VALUE' program='/bin/true'/></qdevice>",
            "<qdevice host='q'><heuristic name='ping' program='VALUE'/></qdevice>",
        ];
        let inside = inside.map(|inside| {
            format!(
                "<cluster name='a' config_version='1'>{inside}<clusternodes><clusternode name='n1' nodeid='1'/>\
                 <clusternode name='n2' nodeid='2'/><clusternode name='n3' nodeid='3'/></clusternodes></cluster>"
            )
        });
        for text in places.into_iter().map(str::to_owned).chain(inside) {
            for value in ["/x{node}", "/x&#10;totem {", "/x&#9;y", &format!("/{long}"), &long, &"ä".repeat(210)] {
                let text = text.replace("VALUE", value);
                let findings = crate::conf::load(&text).findings;
                let refused = findings.iter().any(|finding| finding.severity == crate::conf::finding::Severity::Error);
                assert!(refused, "{text}: {findings:?}");
            }
        }
    }

    #[test]
    fn the_digest_changes_with_the_settings_and_not_with_the_version() {
        let nodes = "<clusternodes><clusternode name=\"x\" nodeid=\"1\"/></clusternodes>";
        let one = conf(nodes);
        let render = |conf: &Conf| render_corosync_conf(conf, &RenderOptions::default());
        let (first, mut next) = (render(&one), one.clone());
        next.version.0 += 1;
        assert_eq!(digest_of(&first).map(str::len), Some(64));
        assert_eq!(digest_of(&first), digest_of(&render(&next)));
        next.totem.token_ms += 1;
        assert_ne!(digest_of(&first), digest_of(&render(&next)));
        assert_eq!(digest_of("totem {\n}\n"), None);
    }
}
