//! Rules for `<logging>` and the log level of `<rm>`.

use super::{Context, Rule};
use crate::conf::cluster::corosync::{SUBSYSTEMS_MAX, is_subsystem, value_fault};
use crate::conf::cluster::logging::{FACILITIES, PRIORITIES};
use crate::conf::document::ElementId;
use crate::sentence;

pub(super) const RULES: &[Rule] = &[check_words, check_daemons, check_subsystem_count, check_level];

/// Settings that apply only to corosync; rgmanager logs to the journal or to the file set by its init system.
const OF_COROSYNC: &[&str] = &["to_syslog", "to_logfile", "syslog_facility", "logfile", "logfile_priority"];

/// Daemons that rgmanager and corosync have replaced.
const OF_RHEL_6: &[&str] = &["qdiskd", "groupd", "fenced", "dlm_controld", "gfs_controld"];

fn elements(ctx: &Context<'_>) -> Vec<ElementId> {
    let mut all = ctx.document.select("/cluster/logging");
    all.extend(ctx.document.select("/cluster/logging/logging_daemon"));
    all
}

/// Reports values that prevent corosync from starting.
fn check_words(ctx: &mut Context<'_>) {
    for element in elements(ctx) {
        for name in ["syslog_priority", "logfile_priority"] {
            if let Some(word) = ctx.text(element, name).filter(|word| !PRIORITIES.contains(word)) {
                let text = sentence!("{name}=\"{word}\" is not a valid syslog priority", name, word);
                let hint = sentence!("use one of {words}", words = PRIORITIES.join(", "));
                ctx.error("log-priority", ctx.document.attribute_place(element, name), text, hint);
            }
        }
        if let Some(word) = ctx.text(element, "syslog_facility").filter(|word| !FACILITIES.contains(word)) {
            let text = sentence!("syslog_facility=\"{word}\" is not a valid syslog facility", word);
            let hint = sentence!("use one of {words}", words = FACILITIES.join(", "));
            ctx.error("log-facility", ctx.document.attribute_place(element, "syslog_facility"), text, hint);
        }
        if let Some(path) = ctx.text(element, "logfile").filter(|path| !path.starts_with('/') || path.ends_with('/')) {
            let text = sentence!("logfile=\"{path}\" is not a file path", path);
            let hint = "enter the full path, for example /var/log/cluster/corosync.log";
            ctx.error("log-file", ctx.document.attribute_place(element, "logfile"), text, hint);
        } else if let Some(fault) = ctx.text(element, "logfile").and_then(value_fault) {
            let text = sentence!("logfile is not a valid path for corosync: {fault}", fault);
            let hint = "corosync would not start; enter a plain path, for example /var/log/cluster/corosync.log";
            ctx.error("log-file", ctx.document.attribute_place(element, "logfile"), text, hint);
        }
    }
}

fn check_daemons(ctx: &mut Context<'_>) {
    for element in ctx.document.select("/cluster/logging/logging_daemon") {
        let subsystem = ctx.text(element, "subsys");
        match ctx.text(element, "name") {
            Some("corosync") => {
                if let Some(word) = subsystem.filter(|word| !is_subsystem(word)) {
                    let text = sentence!("{word} is not a valid subsystem name", word);
                    let hint = "use a corosync subsystem name, for example TOTEM, QUORUM, CPG or KNET";
                    ctx.error("log-subsystem", ctx.document.attribute_place(element, "subsys"), text, hint);
                }
            }
            Some("rgmanager") => {
                for name in OF_COROSYNC {
                    if ctx.text(element, name).is_some() {
                        let text = sentence!("{name} of rgmanager has no effect", name);
                        let hint = "rgmanager logs to the journal; use debug and syslog_priority to set the log level";
                        ctx.info("no-effect", ctx.document.attribute_place(element, name), text, hint);
                    }
                }
            }
            Some(name) if !OF_RHEL_6.contains(&name) => {
                let text = sentence!("logging settings for {name} have no effect", name);
                let hint = ctx.suggest("use corosync or rgmanager", name, ["corosync", "rgmanager"].into_iter());
                ctx.warning("value-misread", ctx.document.attribute_place(element, "name"), text, hint);
            }
            Some(name) => {
                let text = sentence!("logging settings for {name} have no effect", name);
                let hint = "only corosync and rgmanager use these settings; fencing is part of rgmanager";
                ctx.info("no-effect", ctx.document.place(element), text, hint);
            }
            None => {
                let text = sentence!("<logging_daemon> has no name attribute");
                ctx.error(
                    "name-missing",
                    ctx.document.place(element),
                    text,
                    "add name=\"corosync\" or name=\"rgmanager\"",
                );
            }
        }
    }
}

fn check_subsystem_count(ctx: &mut Context<'_>) {
    let daemons = ctx.document.select("/cluster/logging/logging_daemon");
    let is_counted = |daemon: &ElementId| {
        ctx.text(*daemon, "name") == Some("corosync") && ctx.text(*daemon, "subsys").is_some_and(is_subsystem)
    };
    if let Some(surplus) = daemons.into_iter().filter(is_counted).nth(SUBSYSTEMS_MAX) {
        let text =
            sentence!("only the logging settings of the first {max} subsystems have an effect", max = SUBSYSTEMS_MAX);
        let hint = "move the settings that the subsystems have in common to <logging>";
        ctx.warning("log-subsystem-count", ctx.document.place(surplus), text, hint);
    }
}

fn check_level(ctx: &mut Context<'_>) {
    let Some(&rm) = ctx.document.select("/cluster/rm").first() else { return };
    if let Some(level) = ctx.text(rm, "log_level").filter(|text| text.parse::<u8>().is_ok_and(|level| level > 7)) {
        let text = sentence!("log_level=\"{level}\" is not a valid log level", level);
        let hint = "use a number from 0 (emergencies only) to 7 (everything)";
        ctx.error("log-level", ctx.document.attribute_place(rm, "log_level"), text, hint);
    }
    if ctx.text(rm, "log_facility").is_some() {
        let text = sentence!("log_facility of <rm> has no effect");
        let hint = "rgmanager logs to the journal; set SyslogFacility= in its systemd unit";
        ctx.info("no-effect", ctx.document.attribute_place(rm, "log_facility"), text, hint);
    }
}
