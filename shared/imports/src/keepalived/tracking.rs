//! Tracked scripts, processes and interfaces: what must work on a node for it to have the addresses. A check with
//! a weight is only a preference.

use std::net::IpAddr;

use model::sentence;

use super::groups::Group;
use super::syntax::Statement;
use crate::ledger::{Item, Ledger};
use crate::report::Outcome;

/// Servers whose process has the name of their unit.
const SERVERS: [&str; 8] = ["apache2", "dnsmasq", "haproxy", "httpd", "named", "nginx", "squid", "unbound"];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TrackedCheck {
    /// A systemd unit that runs on every node.
    Unit(String),
    Ping(IpAddr),
    Command(Script),
}

/// A shell command.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Script {
    pub(super) command: String,
    /// Empty: root.
    pub(super) user: String,
}

impl Script {
    /// A command of the file. Without a user of its own, `script_user` runs it.
    pub(super) fn new(command: &str, user: &str, file: &[Statement], item: Item, ledger: &mut Ledger) -> Self {
        let globals = || file.iter().rev().filter(|statement| statement.word(0) == "global_defs");
        let usual = || globals().find_map(|globals| globals.value(&["script_user"]));
        let user = Some(user).filter(|user| !user.is_empty()).or_else(usual).filter(|user| !user.is_empty());
        if user.is_none() && ledger.report.mistakes.iter().all(|mistake| mistake.rule != "script-user") {
            let text = "scripts without a user run as root; keepalived uses keepalived_script if that user exists";
            let hint = "in that case, add script_user keepalived_script to global_defs and import again";
            ledger.report.note(ledger.place(item), "script-user", text, hint);
        }
        let has_quotes = command.contains(['"', '\'', '\\']);
        let command =
            if has_quotes { command.to_owned() } else { Vec::from_iter(command.split_whitespace()).join(" ") };
        Self { command, user: user.filter(|user| *user != "root").unwrap_or_default().to_owned() }
    }

    fn of_root(command: String) -> Self {
        Self { command, user: String::new() }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Timing {
    pub(super) interval_s: u32,
    /// 0: the agent's default.
    pub(super) timeout_s: u32,
    /// The check fails after this many failures in a row.
    pub(super) fall: u32,
}

impl Timing {
    fn read(definition: Option<&Statement>) -> Self {
        let number = |name: &str| definition?.value(&[name])?.split('.').next()?.parse::<u16>().ok();
        let positive = |name: &str| u32::from(number(name).unwrap_or(1).max(1));
        Self {
            interval_s: positive("interval"),
            timeout_s: number("timeout").map_or(0, u32::from),
            fall: positive("fall"),
        }
    }
}

/// A check with a weight.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Preference {
    pub(super) name: String,
    /// What a node gains by passing it. A negative weight that a failure costs has the same effect.
    pub(super) weight: u16,
    pub(super) timing: Timing,
}

fn is_plain(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphanumeric())
        && word.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '@'))
}

/// Recognizes the commands that only look for a server or ping an address.
fn recognize(check: Script) -> TrackedCheck {
    let words: Vec<&str> = check.command.split_whitespace().collect();
    let program = words.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
    let operands: Vec<&str> = words.iter().skip(1).copied().filter(|word| !word.starts_with('-')).collect();
    let is_simple = !check.command.contains([';', '|', '&', '$', '`']);
    let known = match (program, operands.as_slice()) {
        ("systemctl", ["is-active" | "status", unit]) if is_plain(unit) => {
            Some(TrackedCheck::Unit(unit.trim_end_matches(".service").to_owned()))
        }
        ("pidof" | "pgrep" | "killall" | "pkill", [name]) if SERVERS.contains(name) => {
            Some(TrackedCheck::Unit((*name).to_owned()))
        }
        ("ping" | "ping6", [.., address]) => address.parse().ok().map(TrackedCheck::Ping),
        _ => None,
    };
    known.filter(|_| is_simple).unwrap_or(TrackedCheck::Command(check))
}

fn script(definition: &Statement, file: &[Statement], ledger: &mut Ledger) -> Option<Script> {
    let line = definition.block.iter().rev().find(|inner| inner.word(0) == "script")?;
    let command = Some(line.words[1..].join(" ")).filter(|command| !command.trim().is_empty())?;
    Some(Script::new(&command, definition.value(&["user"]).unwrap_or_default(), file, line.item, ledger))
}

/// The weight in the line, or else that of the definition.
fn weight(line: &Statement, definition: Option<&Statement>) -> Option<u16> {
    let own = line.words.windows(2).find(|pair| pair[0] == "weight").map(|pair| pair[1].as_str());
    let text = own.or_else(|| definition?.value(&["weight"])).unwrap_or("0");
    text.parse::<i16>().ok().map(i16::unsigned_abs)
}

/// `is_run`: the command itself runs. Units and pings have their own checks.
fn report_definition(definition: &Statement, (is_run, has_weight): (bool, bool), ledger: &mut Ledger) {
    ledger.translated(definition.item, "same effect");
    for inner in &definition.block {
        match inner.word(0) {
            "script" | "process" | "weight" => ledger.translated(inner.item, "same effect"),
            "interval" | "timeout" | "fall" if has_weight => {
                ledger.changed(inner.item, "the longest time of all checks with a weight applies");
            }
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
            "track_script" => {
                let definition = find("vrrp_script");
                (definition, definition.and_then(|definition| script(definition, file, ledger)))
            }
            "track_process" => {
                let definition = find("vrrp_track_process");
                let process =
                    definition.and_then(|definition| definition.value(&["process"])).filter(|name| is_plain(name));
                (definition, process.map(|name| Script::of_root(format!("pgrep -x {name}"))))
            }
            _ => (None, is_plain(name).then(|| Script::of_root(format!("grep -qx 1 /sys/class/net/{name}/carrier")))),
        };
        let mut lines = definition.into_iter().flat_map(|definition| &definition.block).chain([line]);
        let is_reversed = |own: &Statement| own.word(0) != "script" && own.words.iter().any(|word| word == "reverse");
        let is_usable = lines.all(|own| !is_reversed(own) && !own.has_unread());
        let Some((check, weight)) = check.zip(weight(line, definition)).filter(|_| is_usable) else {
            group.refuse(line, "the check is reversed, incomplete or not defined in the file", ledger);
            continue;
        };
        let timing = Timing::read(definition);
        let is_run = if weight > 0 {
            let preference =
                group.preferences.entry(check).or_insert(Preference { name: name.to_owned(), weight: 0, timing });
            preference.weight = preference.weight.saturating_add(weight);
            ledger.changed(
                line.item,
                "the service prefers the node whose passing checks weigh most; priorities count after that",
            );
            true
        } else {
            require(recognize(check), timing, line.item, group, ledger)
        };
        definition.into_iter().for_each(|definition| report_definition(definition, (is_run, weight > 0), ledger));
    }
}

/// Adds a check without a weight. Returns whether its command itself runs.
fn require(tracked: TrackedCheck, timing: Timing, item: Item, group: &mut Group, ledger: &mut Ledger) -> bool {
    let (outcome, reason) = match &tracked {
        TrackedCheck::Unit(unit) => (
            Outcome::Changed,
            sentence!(
                "the cluster runs {unit} on every node, and the service can run only where that unit is running",
                unit
            )
            .into(),
        ),
        TrackedCheck::Ping(_) => (
            Outcome::Changed,
            "the service moves to a node that can reach more connectivity targets, but keeps running if there \
                 is no such node"
                .into(),
        ),
        TrackedCheck::Command(_) => {
            (Outcome::Translated, "the service runs only on a node where the check passes".into())
        }
    };
    ledger.note(item, outcome, reason);
    let is_run = matches!(tracked, TrackedCheck::Command(_));
    group.tracked.insert(tracked, timing);
    is_run
}
