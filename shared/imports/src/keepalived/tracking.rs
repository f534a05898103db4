//! Tracked scripts, processes and interfaces: what must work on a node for it to have the addresses.

use std::net::IpAddr;

use shared::sentence;

use super::groups::Group;
use super::syntax::Statement;
use crate::ledger::Ledger;
use crate::report::Outcome;

/// Servers whose process has the name of their unit.
const SERVERS: [&str; 8] = ["apache2", "dnsmasq", "haproxy", "httpd", "named", "nginx", "squid", "unbound"];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tracked {
    /// A systemd unit that runs on every node.
    Unit(String),
    Ping(IpAddr),
    Command(Check),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Check {
    pub(super) command: String,
    pub(super) user: String,
    pub(super) interval_s: u32,
    /// 0: the agent's default.
    pub(super) timeout_s: u32,
    /// The check fails after this many failures in a row.
    pub(super) fall: u32,
}

impl Check {
    fn of(command: String) -> Self {
        Self { command, user: String::new(), interval_s: 1, timeout_s: 0, fall: 1 }
    }
}

fn is_plain(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphanumeric())
        && word.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '@'))
}

/// Recognizes the commands that only look for a server or ping an address.
fn recognize(check: Check) -> Tracked {
    let words: Vec<&str> = check.command.split_whitespace().collect();
    let program = words.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
    let operands: Vec<&str> = words.iter().skip(1).copied().filter(|word| !word.starts_with('-')).collect();
    let is_simple = !check.command.contains([';', '|', '&', '$', '`']);
    let known = match (program, operands.as_slice()) {
        ("systemctl", ["is-active" | "status", unit]) if is_plain(unit) => {
            Some(Tracked::Unit(unit.trim_end_matches(".service").to_owned()))
        }
        ("pidof" | "pgrep" | "killall" | "pkill", [name]) if SERVERS.contains(name) => {
            Some(Tracked::Unit((*name).to_owned()))
        }
        ("ping" | "ping6", [.., address]) => address.parse().ok().map(Tracked::Ping),
        _ => None,
    };
    known.filter(|_| is_simple).unwrap_or(Tracked::Command(check))
}

fn script(definition: &Statement) -> Option<Check> {
    let command = definition.block.iter().rev().find(|inner| inner.word(0) == "script")?.words[1..].join(" ");
    let number = |name: &str| definition.value(&[name]).and_then(|text| text.split('.').next()?.parse::<u16>().ok());
    let positive = |name: &str| u32::from(number(name).unwrap_or(1).max(1));
    Some(Check {
        command: Some(command).filter(|command| !command.trim().is_empty())?,
        user: definition.value(&["user"]).unwrap_or_default().to_owned(),
        interval_s: positive("interval"),
        timeout_s: number("timeout").map_or(0, u32::from),
        fall: positive("fall"),
    })
}

/// `is_run`: the command itself runs. Units and connectivity targets have their own checks.
fn report_definition(definition: &Statement, is_run: bool, ledger: &mut Ledger) {
    ledger.translated(definition.item, "same effect");
    for inner in &definition.block {
        match inner.word(0) {
            "script" | "process" => ledger.translated(inner.item, "same effect"),
            "interval" | "timeout" | "fall" | "user" if is_run => ledger.translated(inner.item, "same effect"),
            word => ledger.changed(inner.item, sentence!("no effect: {names}", names = word)),
        }
    }
}

/// Adds the lines of `track_script`, `track_process` or `track_interface` to the group.
pub(super) fn read(list: &Statement, file: &[Statement], group: &mut Group, ledger: &mut Ledger) {
    ledger.translated(list.item, "same effect");
    for line in &list.block {
        let name = line.word(0);
        let find = |keyword: &str| file.iter().find(|other| other.word(0) == keyword && other.word(1) == name);
        let (definition, check) = match list.word(0) {
            "track_script" => (find("vrrp_script"), find("vrrp_script").and_then(script)),
            "track_process" => {
                let definition = find("vrrp_track_process");
                let process =
                    definition.and_then(|definition| definition.value(&["process"])).filter(|name| is_plain(name));
                (definition, process.map(|name| Check::of(format!("pgrep -x {name}"))))
            }
            _ => (None, is_plain(name).then(|| Check::of(format!("grep -qx 1 /sys/class/net/{name}/carrier")))),
        };
        let lines = definition.into_iter().flat_map(|definition| &definition.block).chain([line]);
        let words: Vec<&String> = lines.filter(|own| own.word(0) != "script").flat_map(|own| &own.words).collect();
        let Some(check) = check.filter(|_| words.iter().all(|word| *word != "reverse")) else {
            group.refuse(line, "the check is reversed, incomplete or not defined in the file", ledger);
            continue;
        };
        let has_weight = words.windows(2).any(|pair| pair[0] == "weight" && pair[1] != "0");
        let tracked = recognize(check);
        let is_run = matches!(tracked, Tracked::Command(_));
        definition.into_iter().for_each(|definition| report_definition(definition, is_run, ledger));
        let (outcome, reason) = match &tracked {
            Tracked::Unit(unit) => (
                Outcome::Changed,
                sentence!("the cluster runs {unit} on every node, and the service needs it", unit).into(),
            ),
            Tracked::Ping(_) => (
                Outcome::Changed,
                "the service moves to a node that reaches more targets, but does not stop if there is none".into(),
            ),
            Tracked::Command(_) if has_weight => (
                Outcome::Changed,
                "the weight is ignored; the service runs only on a node where the check passes".into(),
            ),
            Tracked::Command(_) => {
                (Outcome::Translated, "the service runs only on a node where the check passes".into())
            }
        };
        ledger.note(line.item, outcome, reason);
        group.tracked.insert(tracked);
    }
}
