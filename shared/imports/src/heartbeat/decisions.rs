//! Decisions for the administrator: settings that `ha.cf` does not specify or that cannot safely be converted
//! automatically. Each question has a safe default.

use super::ha_cf::{Entry, parse_switch};
use super::ping;
use super::settings::{Settings, find, place, program, seconds};
use crate::File;
use crate::report::{Report, short};
use crate::specs::changes;
use model::conf::Edit;
use model::conf::services::without_fencing::START_ALONE_AFTER;
use model::sentence;

/// Heartbeat's helper programs and their replacements.
const HELPERS: &[(&str, &str)] = &[
    ("dopd", "not started; set the fence-peer handler of DRBD to /usr/libexec/ricci/fence_drbd"),
    ("pingd", "not started; this program was needed only with the setting crm on"),
    ("cibmon", "not started; this program was needed only with the setting crm on"),
    ("mgmtd", "not started; luci replaces the graphical interface"),
];

/// Adds all questions to the report.
pub(super) fn ask(entries: &[Entry], settings: &Settings, nodes: usize, report: &mut Report) {
    if nodes == 2 {
        ask_about_lone_start(settings, entries, report);
    }
    ping::ask(entries, settings, report);
    ask_about_programs(entries, report);
    refuse_autojoin(entries, report);
}

fn ask_about_lone_start(settings: &Settings, entries: &[Entry], report: &mut Report) {
    let place = find(entries, "initdead").map_or(File::HaCf.whole(), place);
    let text = sentence!(
        "Should a node start the services if it boots while the other node is unreachable? Heartbeat started \
             them after {time}, even if the other node was still running them.",
        time = seconds(settings.initdead_ms)
    );
    let default = "no, the node waits for the other node; to let it start alone, make sure that fencing works and set \
         wait_for_all=\"0\" in <cman>";
    report.ask(place, "lone-start", text, default);
}

/// Services without fencing start on a node that boots alone after `initdead`, as they did.
pub(super) fn start_alone(settings: &Settings, report: &mut Report) -> Edit {
    let wait_s = settings.initdead_ms.div_ceil(1000).max(1);
    let time = seconds(wait_s.saturating_mul(1000));
    report.set_default(
        "lone-start",
        sentence!("the node waits {time}, and then starts only the services that need no fencing", time),
    );
    Edit::SetRm { attributes: changes([(START_ALONE_AFTER, wait_s.to_string().as_str())]) }
}

fn ask_about_programs(entries: &[Entry], report: &mut Report) {
    for entry in entries.iter().filter(|entry| matches!(entry.name, "respawn" | "failfast")) {
        let program = program(entry);
        if program == "ipfail" {
            continue;
        }
        let helper = HELPERS.iter().find(|(name, _)| *name == program);
        let default = helper.map_or(
            "the cluster does not start this program; if you need it, create a systemd unit with Restart=always",
            |(_, default)| default,
        );
        report.ask(place(entry), "program", sentence!("Is {program} still needed?", program = short(program)), default);
    }
    if let Some(entry) = find(entries, "watchdog") {
        let text = "Should the watchdog reset a node that hangs?";
        let default = "no; to use the watchdog, set the watchdog attribute in <rm>, and a timeout of 15 s or more \
            in the watchdog driver";
        report.ask(place(entry), "watchdog", text, default);
    }
    if let Some(entry) = find(entries, "quorum_server") {
        let text = "Is a third host available to decide which node keeps running when the nodes lose contact?";
        report.ask(place(entry), "quorum-device", text, "no quorum device");
    }
}

/// A file that does not list every node is not enough to define the cluster.
fn refuse_autojoin(entries: &[Entry], report: &mut Report) {
    if let Some(entry) = find(entries, "autojoin").filter(|entry| parse_switch(entry.word()) != Some(false))
        && !entry.word().eq_ignore_ascii_case("none")
    {
        let text = "with autojoin, ha.cf does not list all nodes";
        report.error(place(entry), "autojoin", text, "add a node line for each node and remove autojoin");
    }
}
