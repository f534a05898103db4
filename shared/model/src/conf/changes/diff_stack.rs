//! Differences in the cluster stack: links, quorum device, connectivity targets, logging. Part of `diff`.

use std::fmt::Display;

use super::diff::{ChangeKind, Changes};
use crate::conf::cluster::connectivity::{Connectivity, Target};
use crate::conf::cluster::logging::{LogSettings, PRIORITIES};
use crate::conf::cluster::qdevice;
use crate::conf::types::{Conf, LinkSettings};
use crate::sentence;
use crate::sentence::PlaceholderValue;

pub(in crate::conf) fn diff_stack(changes: &mut Changes, old: &Conf, new: &Conf) {
    changes.compare("totem", "link mode", &old.totem.link_mode.name(), &new.totem.link_mode.name());
    diff_links(changes, &old.totem.links, &new.totem.links);
    match (&old.qdevice, &new.qdevice) {
        (None, Some(_)) => changes.push(ChangeKind::Added, "quorum device", ""),
        (Some(_), None) => changes.push(ChangeKind::Removed, "quorum device", ""),
        (Some(old), Some(new)) => qdevice::diff(changes, old, new),
        (None, None) => {}
    }
    diff_connectivity(changes, &old.connectivity, &new.connectivity);
    let level = |conf: &Conf| conf.rm.log_level.map(|level| PRIORITIES[level]);
    compare(changes, "rm", "log level", level(old), level(new));
    let before = &old.logging;
    let after = &new.logging;
    diff_log(changes, "logging", &before.all, &after.all);
    diff_log(changes, "corosync logging", &before.corosync, &after.corosync);
    diff_log(changes, "rgmanager logging", &before.rgmanager, &after.rgmanager);
    let silent = LogSettings::default();
    let of = |list: &[(String, LogSettings)], name: &str| {
        list.iter().find(|(known, _)| known == name).map_or_else(|| silent.clone(), |(_, settings)| settings.clone())
    };
    let mut names: Vec<&String> = before.subsystems.iter().chain(&after.subsystems).map(|(name, _)| name).collect();
    names.sort();
    names.dedup();
    for name in names {
        let subject = sentence!("corosync logging, {name}", name);
        diff_log(changes, &subject, &of(&before.subsystems, name), &of(&after.subsystems, name));
    }
}

pub(in crate::conf) fn compare<T: Display>(
    changes: &mut Changes,
    subject: impl PlaceholderValue,
    what: &str,
    old: Option<T>,
    new: Option<T>,
) {
    let text = |value: Option<T>| value.map_or_else(|| "default".to_owned(), |value| value.to_string());
    changes.compare(subject, what, &text(old), &text(new));
}

fn diff_links(changes: &mut Changes, old: &[LinkSettings], new: &[LinkSettings]) {
    let of =
        |list: &[LinkSettings], number| list.iter().find(|link| link.number == number).cloned().unwrap_or_default();
    let mut numbers: Vec<u32> = old.iter().chain(new).map(|link| link.number).collect();
    numbers.sort_unstable();
    numbers.dedup();
    for number in numbers {
        let before = of(old, number);
        let after = of(new, number);
        let subject = sentence!("link {number}", number);
        compare(changes, &subject, "port", before.port, after.port);
        compare(changes, &subject, "priority", before.priority, after.priority);
        compare(changes, &subject, "ping interval (ms)", before.ping_interval_ms, after.ping_interval_ms);
        compare(changes, &subject, "ping timeout (ms)", before.ping_timeout_ms, after.ping_timeout_ms);
        compare(changes, &subject, "pong count", before.pong_count, after.pong_count);
    }
}

fn diff_connectivity(changes: &mut Changes, old: &Connectivity, new: &Connectivity) {
    let subject = "connectivity";
    let moves = |conf: &Connectivity| if conf.moves_services { "move services" } else { "watch only" };
    changes.compare(subject, "action", &moves(old), &moves(new));
    changes.compare(subject, "interval (ms)", &old.interval_ms, &new.interval_ms);
    changes.compare(subject, "lost after (ms)", &old.lost_after_ms, &new.lost_after_ms);
    changes.compare(subject, "hold (ms)", &old.hold_ms, &new.hold_ms);
    changes.compare(subject, "max moves", &old.max_moves, &new.max_moves);
    changes.compare(subject, "window (ms)", &old.window_ms, &new.window_ms);
    let name = |target: &Target| target.name.clone();
    changes.list("connectivity target", &old.targets, &new.targets, name, |changes, subject, old, new| {
        let addresses =
            |target: &Target| target.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        changes.compare(subject, "address", &addresses(old), &addresses(new));
        compare(changes, subject, "port", old.port, new.port);
        compare(changes, subject, "command", old.command.as_ref(), new.command.as_ref());
        compare(changes, subject, "user", old.user.as_ref(), new.user.as_ref());
        compare(changes, subject, "weight", old.weight, new.weight);
    });
}

fn diff_log(changes: &mut Changes, subject: impl PlaceholderValue + Copy, old: &LogSettings, new: &LogSettings) {
    let flag = |on: Option<bool>| on.map(|on| if on { "on" } else { "off" });
    compare(changes, subject, "to_syslog", flag(old.to_syslog), flag(new.to_syslog));
    compare(changes, subject, "to_logfile", flag(old.to_logfile), flag(new.to_logfile));
    compare(changes, subject, "syslog_facility", old.syslog_facility.as_ref(), new.syslog_facility.as_ref());
    compare(changes, subject, "syslog_priority", old.syslog_priority.as_ref(), new.syslog_priority.as_ref());
    compare(changes, subject, "logfile", old.logfile.as_ref(), new.logfile.as_ref());
    compare(changes, subject, "logfile_priority", old.logfile_priority.as_ref(), new.logfile_priority.as_ref());
    compare(changes, subject, "debug", flag(old.debug), flag(new.debug));
}
