//! Ping nodes become connectivity targets. Services follow them if ipfail ran.

use std::net::IpAddr;

use super::ha_cf::Entry;
use super::settings::{Settings, find, place, seconds, time_of};
use crate::report::{Outcome, Report, short};
use model::conf::Edit;
use model::conf::cluster::connectivity::TARGETS_MAX;
use model::conf::edit::{AttributeChanges, TargetSpec};
use model::sentence;
use model::sentence::Text;

/// Directives that name ping nodes.
const PING: &[&str] = &["ping", "ping6", "ping_group"];

/// Minimum probe interval.
const INTERVAL_MS_MIN: u64 = 1_000;

/// The targets on a line of `ha.cf`: one per address, or a group in which any one address must respond.
fn targets_of(entry: &Entry) -> Vec<TargetSpec> {
    let target = |name: &str, address: String| TargetSpec { name: name.to_owned(), address, ..TargetSpec::default() };
    let usable = |words: &[String]| words.iter().filter(|word| is_address(word)).cloned().collect::<Vec<_>>();
    match (entry.name, entry.words()) {
        ("ping_group", [name, addresses @ ..]) => {
            let addresses = usable(addresses).join(",");
            if addresses.is_empty() { Vec::new() } else { vec![target(name, addresses)] }
        }
        ("ping" | "ping6", addresses) => {
            usable(addresses).into_iter().map(|address| target(&address.clone(), address)).collect()
        }
        _ => Vec::new(),
    }
}

fn is_address(word: &str) -> bool {
    word.parse::<IpAddr>().is_ok()
}

/// Whether there are any connectivity targets.
pub(super) fn has_targets(entries: &[Entry]) -> bool {
    entries.iter().any(|entry| !targets_of(entry).is_empty())
}

/// The connectivity section; `None`: there are no ping nodes.
pub(super) fn edit(entries: &[Entry], settings: &Settings) -> Option<Edit> {
    let mut targets: Vec<TargetSpec> = Vec::new();
    for target in entries.iter().flat_map(targets_of) {
        if targets.len() < TARGETS_MAX && !targets.iter().any(|known| known.name == target.name) {
            targets.push(target);
        }
    }
    let in_seconds = |ms: u64| Some(ms.div_ceil(1000).to_string());
    let interval_ms = settings.keepalive_ms.max(INTERVAL_MS_MIN);
    let attributes: AttributeChanges = [
        ("action".to_owned(), Some(if settings.follows_ping { "move" } else { "watch" }.to_owned())),
        ("interval".to_owned(), in_seconds(interval_ms)),
        ("lost_after".to_owned(), in_seconds(lost_after_ms(entries, settings))),
        // ipfail released its resources after twice the keepalive interval.
        ("hold".to_owned(), in_seconds(interval_ms.saturating_mul(2))),
    ]
    .into();
    (!targets.is_empty()).then_some(Edit::SetConnectivity { attributes, targets: Some(targets) })
}

fn lost_after_ms(entries: &[Entry], settings: &Settings) -> u64 {
    find(entries, "deadping").and_then(time_of).unwrap_or(settings.deadtime_ms)
}

/// How a ping node line is converted.
pub(super) fn fate(entry: &Entry, entries: &[Entry], settings: &Settings) -> Option<(Outcome, Text)> {
    if entry.name == "deadping" {
        let time = seconds(lost_after_ms(entries, settings));
        return Some((
            Outcome::Translated,
            sentence!("a connectivity target is treated as unreachable after {time} without a response", time).into(),
        ));
    }
    if !PING.contains(&entry.name) {
        return None;
    }
    Some(if targets_of(entry).is_empty() {
        (Outcome::Dropped, "connectivity targets are IP addresses".into())
    } else {
        (Outcome::Translated, "connectivity target".into())
    })
}

/// Reports entries that cannot be targets. Without ipfail, Heartbeat displayed ping nodes but did not act on them.
pub(super) fn ask(entries: &[Entry], settings: &Settings, report: &mut Report) {
    for entry in entries.iter().filter(|entry| PING.contains(&entry.name)) {
        let skipped = usize::from(entry.name == "ping_group");
        for word in entry.words().iter().skip(skipped).filter(|word| !is_address(word)) {
            let text = sentence!("{word} is not an IP address and cannot be a connectivity target", word = short(word));
            report.warning(place(entry), "ping-address", text, "enter its IP address");
        }
    }
    let Some(entry) = entries.iter().find(|entry| !targets_of(entry).is_empty()).filter(|_| !settings.follows_ping)
    else {
        return;
    };
    let names: Vec<String> = entries.iter().flat_map(targets_of).take(TARGETS_MAX).map(|target| target.name).collect();
    let text = sentence!(
        "Should services move to a node that can reach {names}? Heartbeat only displayed the ping results.",
        names = short(&names.join(", "))
    );
    let default = "no, luci and clustat only show the ping results; to move services, remove action=\"watch\" from \
         <connectivity>";
    report.ask(place(entry), "ping", text, default);
}
