//! Interprets the directives of `ha.cf`: the effective values, including defaults, and the combinations that prevent
//! Heartbeat from starting.

use super::ha_cf::{Entry, Value, parse_switch};
use crate::File;
use crate::report::{Report, SourceLocation};
use model::sentence;

/// Directives that define a link between the nodes.
pub(super) const MEDIA: &[&str] = &["bcast", "udp", "ucast", "ucast6", "mcast", "mcast6", "serial", "tipc", "rds"];

/// The links that `udpport` applies to.
const WITH_PORT: &[&str] = &["bcast", "udp", "ucast", "ucast6"];

/// Whether groups return to their home node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failback {
    On,
    Off,
    /// Groups fail back, and no Heartbeat command can move them.
    Legacy,
}

/// The effective settings. Times are in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub keepalive_ms: u64,
    pub deadtime_ms: u64,
    pub initdead_ms: u64,
    pub failback: Failback,
    /// Heartbeat moves services when a ping target is lost.
    pub follows_ping: bool,
    /// `haresources` is ignored.
    pub has_crm: bool,
}

const DEADTIME_MS: u64 = 30_000;
const KEEPALIVE_MS: u64 = 1000;

impl Settings {
    /// Reads the values and reports conflicts.
    pub fn read(entries: &[Entry], report: &mut Report) -> Self {
        let time = |name| find(entries, name).and_then(time_of);
        let keepalive_ms = time("keepalive").unwrap_or(KEEPALIVE_MS);
        let deadtime_ms = time("deadtime").unwrap_or(DEADTIME_MS);
        let initdead_ms = time("initdead").unwrap_or_else(|| default_initdead_ms(deadtime_ms));
        let has_ipfail = entries.iter().any(|entry| entry.name == "respawn" && program(entry) == "ipfail");
        let is_on = |entry: &Entry| parse_switch(entry.word()) != Some(false);
        let has_crm = ["crm", "pacemaker"].iter().any(|name| find(entries, name).is_some_and(is_on));
        // In this case cib.xml determines the setting.
        let failback = if has_crm { Failback::On } else { read_failback(entries, report) };
        let follows_ping = has_ipfail && failback != Failback::Legacy;
        let settings = Self { keepalive_ms, deadtime_ms, initdead_ms, failback, follows_ping, has_crm };
        settings.check_times(entries, report);
        check_order(entries, report);
        settings
    }

    fn check_times(&self, entries: &[Entry], report: &mut Report) {
        const HINT: &str =
            "Heartbeat does not start with these timing values; the import chooses consistent values for corosync";
        let least = self.keepalive_ms.saturating_mul(2);
        for name in ["deadtime", "deadping"] {
            let Some(entry) = find(entries, name) else { continue };
            if time_of(entry).is_some_and(|time| time <= least) {
                let text =
                    sentence!("{name} must be longer than twice keepalive ({time})", name, time = seconds(least));
                report.warning(place(entry), "time-short", text, HINT);
            }
        }
        if let Some(entry) = find(entries, "initdead")
            && self.initdead_ms < self.deadtime_ms
        {
            let text = sentence!("initdead is shorter than deadtime ({time})", time = seconds(self.deadtime_ms));
            report.warning(place(entry), "time-short", text, HINT);
        }
    }
}

/// The last entry for a directive, which is the one that applies.
pub(super) fn find<'e>(entries: &'e [Entry], name: &str) -> Option<&'e Entry> {
    entries.iter().rev().find(|entry| entry.name == name)
}

pub(super) fn place(entry: &Entry) -> SourceLocation {
    File::HaCf.line(entry.line)
}

pub(super) fn time_of(entry: &Entry) -> Option<u64> {
    match entry.value {
        Value::Time(ms) => Some(ms),
        Value::Words(_) => None,
    }
}

fn default_initdead_ms(deadtime_ms: u64) -> u64 {
    match deadtime_ms {
        0..6000 => 12_000,
        6000..=10_000 => deadtime_ms * 2,
        _ => deadtime_ms,
    }
}

/// The program that `respawn USER PATH` starts, without its folder.
pub(super) fn program(entry: &Entry) -> &str {
    let path = entry.words().get(1).map_or("", String::as_str);
    path.rsplit('/').next().unwrap_or(path)
}

/// Formats a duration for display: `1.5 s`.
pub(super) fn seconds(ms: u64) -> String {
    match (ms / 1000, ms % 1000 / 100) {
        (whole, 0) => format!("{whole} s"),
        (whole, part) => format!("{whole}.{part} s"),
    }
}

fn read_failback(entries: &[Entry], report: &mut Report) -> Failback {
    let found = entries.iter().rev().find(|entry| matches!(entry.name, "auto_failback" | "nice_failback"));
    let Some(entry) = found else {
        let text = "auto_failback is not set, so services always return to their preferred node";
        report.note(
            File::HaCf.whole(),
            "failback-missing",
            text,
            "the imported services also return to their preferred node; to prevent that, set nofailback in \
                 the failover domains",
        );
        return Failback::Legacy;
    };
    match (entry.name, parse_switch(entry.word())) {
        ("auto_failback", Some(true)) => Failback::On,
        ("auto_failback", Some(false)) | ("nice_failback", Some(true)) => Failback::Off,
        ("nice_failback", Some(false)) => Failback::Legacy,
        _ if entry.word().eq_ignore_ascii_case("legacy") => Failback::Legacy,
        _ => {
            let text = sentence!("{directive} must be on, off or legacy", directive = entry.name);
            report.warning(place(entry), "value-invalid", text, "read as off: services stay where they are");
            Failback::Off
        }
    }
}

/// Heartbeat opens each link when it reads its line, with the port and speed set up to that point.
fn check_order(entries: &[Entry], report: &mut Report) {
    for (setting, links, default) in [("udpport", WITH_PORT, "694"), ("baud", &["serial"][..], "19200")] {
        let Some(link) = entries.iter().position(|entry| links.contains(&entry.name)) else { continue };
        let setting = entries.iter().enumerate().find(|(_, entry)| entry.name == setting);
        if let Some((_, entry)) = setting.filter(|(index, _)| *index > link) {
            let text = sentence!(
                "{directive} does not apply to the cluster link on line {line}, because it comes after that line",
                directive = entry.name,
                line = entries[link].line
            );
            report.note(
                place(entry),
                "setting-late",
                text,
                sentence!("Heartbeat uses {default} instead; corosync does not need this setting", default),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::ha_cf::parse;
    use super::*;

    fn read(text: &str) -> (Settings, Vec<(u32, &'static str)>) {
        let entries = parse(text, &mut Report::default());
        let mut report = Report::default();
        let settings = Settings::read(&entries, &mut report);
        (settings, report.mistakes.iter().map(|mistake| (mistake.place.line, mistake.rule)).collect())
    }

    #[test]
    fn initdead_depends_on_deadtime() {
        for (text, expected) in [
            ("deadtime 5", 12_000),
            ("deadtime 8", 16_000),
            ("deadtime 10", 20_000),
            ("deadtime 30", 30_000),
            ("", 30_000),
            ("deadtime 5\ninitdead 120", 120_000),
        ] {
            assert_eq!(read(text).0.initdead_ms, expected, "{text}");
        }
    }

    #[test]
    fn failback_follows_the_last_directive_of_either_name() {
        for (text, failback, mistakes) in [
            ("auto_failback on", Failback::On, vec![]),
            ("auto_failback OFF", Failback::Off, vec![]),
            ("auto_failback legacy", Failback::Legacy, vec![]),
            ("nice_failback on", Failback::Off, vec![]),
            ("nice_failback off", Failback::Legacy, vec![]),
            ("", Failback::Legacy, vec![(0, "failback-missing")]),
            ("auto_failback maybe", Failback::Off, vec![(1, "value-invalid")]),
        ] {
            let (settings, found) = read(text);
            assert_eq!((settings.failback, found), (failback, mistakes), "{text}");
        }
    }

    #[test]
    fn times_that_contradict_each_other_are_named() {
        let mistakes = |text: &str| read(&format!("auto_failback on\n{text}")).1;
        assert_eq!(mistakes("keepalive 2\ndeadtime 4"), [(3, "time-short")]);
        assert_eq!(mistakes("keepalive 2\ndeadtime 5\ndeadping 4"), [(4, "time-short")]);
        assert_eq!(mistakes("deadtime 30\ninitdead 20"), [(3, "time-short")]);
        assert_eq!(mistakes("keepalive 2\ndeadtime 4100ms"), []);
    }

    #[test]
    fn settings_below_the_links_do_not_apply_to_them() {
        let mistakes = |text: &str| read(&format!("auto_failback on\n{text}")).1;
        assert_eq!(mistakes("ucast eth0 10.1.0.2\nudpport 694"), [(3, "setting-late")]);
        assert_eq!(mistakes("serial /dev/ttyS0\nbaud 9600"), [(3, "setting-late")]);
        assert_eq!(mistakes("udpport 695\nucast eth0 10.1.0.2"), []);
        assert_eq!(mistakes("mcast eth0 225.0.0.1 694 1 0\nudpport 694"), []);
    }

    #[test]
    fn ping_nodes_count_only_with_ipfail_and_without_legacy() {
        let ipfail = "respawn hacluster /usr/lib/heartbeat/ipfail";
        assert!(read(&format!("auto_failback on\n{ipfail}")).0.follows_ping);
        assert!(!read(ipfail).0.follows_ping);
        assert!(!read("auto_failback on\nping 10.1.0.254").0.follows_ping);
        assert!(read("crm yes").0.has_crm && read("crm respawn").0.has_crm && !read("crm off").0.has_crm);
    }
}
