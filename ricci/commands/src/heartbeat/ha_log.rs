//! `ha_log` prints the events of the cluster as lines of Heartbeat's `/var/log/ha-log`. `ha-log.service` appends them
//! to that file, for administrators and scripts that watch it.
//!
//! rgmanager messages are translated into Heartbeat's wording, much like the translations in `locales/`. An event with
//! no Heartbeat equivalent keeps its own message.

use std::process::ExitCode;
use std::time::Duration;

use model::control_socket::{Reply, SocketRequest};
use model::ids::Time;
use model::sentence::{Sentence, Value, fill};
use model::status::{Fact, FactSeverity, StreamItem, StreamPosition};

use crate::VERSION;
use crate::cluster::client::{AskError, Client, socket_path};
use crate::cluster::request::QUICK;
use crate::command_line::definition::{CompletionSource, Definition, HELP, Operands, long, version};
use crate::command_line::getopt::{self, Getopt, Item};
use crate::terminal::clock::Zone;
use crate::terminal::console::{complain, print};

/// The status stream sends at least a keep-alive within this time.
const SILENCE_LIMIT: Duration = Duration::from_secs(60);

/// Delay between connection attempts. rgmanager keeps its events meanwhile.
const RETURN_PAUSE: Duration = Duration::from_secs(5);

const USAGE: &str = "\
usage: ha_log [--follow]
    -f, --follow    keep printing new events
    -V, --version   show the version
    -h, --help      show this help
";

/// Options of `ha_log`.
pub const DEFINITION: Definition = Definition {
    program: "ha_log",
    purpose: "print cluster events as lines of ha-log",
    options: &[long("follow", "keep printing new events").or('f'), version('V'), HELP],
    operands: Operands::Each(CompletionSource::Nothing),
};

/// rgmanager messages and their Heartbeat equivalents.
const WORDS: &[(&str, &str)] = &[
    ("{name} joined the cluster", "Status update for node {name}: status active"),
    ("{name} left the cluster", "Received shutdown notice from '{name}'."),
    ("{name} stopped responding; its services will be recovered once it is fenced", "node {name}: is dead"),
    ("{name} reconnected; no fencing needed", "Cluster node {name} returning after partition."),
    ("Fencing {name} from {by}, attempt {attempt}", "Resetting node {name} from {by}, attempt {attempt}"),
    ("{name} was fenced from {by} with method {method}", "node {name} now reset. ({by}, method {method})"),
    ("{name} is in standby; its services move to other nodes", "{name} wants to go standby [all]"),
    ("Starting service {service} on {node}", "Acquiring resource group: {node} {service}"),
    ("Service {service} is now running on {node}", "Resource acquisition completed: {node} {service}"),
    ("Stopping service {service} on {node}", "Releasing resource group: {node} {service}"),
];

/// Runs the command.
pub fn main() -> ExitCode {
    let mut getopt = Getopt::new(&DEFINITION, getopt::process_arguments());
    let mut follows = false;
    for item in getopt.by_ref() {
        match item {
            Item::Flag('f') | Item::Long("follow", _) => follows = true,
            Item::Long("help", _) | Item::Flag('h') => return shown(USAGE),
            Item::Unknown(sentence) => return refused(&sentence),
            Item::Flag(_) | Item::Long(..) | Item::Value(..) => return shown(&format!("ha_log {VERSION}\n")),
        }
    }
    if let Some(operand) = getopt.into_operands().first() {
        return refused(&format!("unexpected argument '{operand}'"));
    }
    let mut reader = Reader::default();
    loop {
        match reader.read(follows) {
            Ok(()) => return ExitCode::SUCCESS,
            // rgmanager is being replaced, or starts later.
            Err(_) if follows => std::thread::sleep(RETURN_PAUSE),
            Err(sentence) => {
                complain(&format!("ha_log: {sentence}"));
                return ExitCode::FAILURE;
            }
        }
    }
}

fn shown(text: &str) -> ExitCode {
    print(text);
    ExitCode::SUCCESS
}

fn refused(sentence: &str) -> ExitCode {
    complain(&format!("ha_log: {sentence}\n{USAGE}"));
    ExitCode::FAILURE
}

/// What was printed, so that nothing is printed twice after a reconnect.
#[derive(Default)]
struct Reader {
    since: Option<StreamPosition>,
    /// Time of the last event.
    until: Time,
}

impl Reader {
    /// Prints the recent events, or all new ones until the connection is lost.
    fn read(&mut self, follows: bool) -> Result<(), String> {
        let failed = |error: AskError| model::chain(&error);
        let mut client = Client::connect(&socket_path(), QUICK).map_err(failed)?;
        let mut reply = client.ask(&SocketRequest::Watch { since: self.since.clone() }, QUICK).map_err(failed)?;
        loop {
            match reply {
                Reply::Stream { stream } => self.show(&stream),
                Reply::Error { text } => return Err(text),
                _ => return Err("unexpected response from rgmanager".into()),
            }
            if !follows {
                return Ok(());
            }
            reply = client.next_reply(SILENCE_LIMIT).map_err(failed)?;
        }
    }

    fn show(&mut self, item: &StreamItem) {
        let (position, facts) = match item {
            StreamItem::Whole { position, facts, .. } => {
                let first = facts.iter().position(|fact| fact.at > self.until).unwrap_or(facts.len());
                (position, &facts[first..])
            }
            StreamItem::Change { position, facts, .. } => (position, &facts[..]),
            StreamItem::Alive { position } => (position, &[][..]),
        };
        let uname = rustix::system::uname();
        let zone = Zone::local();
        let host = uname.nodename().to_string_lossy();
        for fact in facts {
            print(&line(fact, &host, zone));
            self.until = fact.at;
        }
        self.since = Some(position.clone());
    }
}

/// `Nov  5 10:00:00 web2 heartbeat: [812]: ERROR: node web1: is dead`
fn line(fact: &Fact, host: &str, zone: Zone) -> String {
    // Without the weekday and the year of ctime(3), as syslog writes it.
    let time = zone.ctime(fact.at);
    let time = time.get(4..19).unwrap_or(&time);
    let severity = match fact.severity {
        FactSeverity::Info => "info",
        FactSeverity::Warning => "WARN",
        FactSeverity::Error => "ERROR",
    };
    let text = fact.text.sentence().and_then(in_words_of_heartbeat).unwrap_or_else(|| fact.text.to_string());
    let reason = fact.reason.as_ref().map(|reason| format!(" ({})", reason.text())).unwrap_or_default();
    format!("{time} {host} heartbeat: [{}]: {severity}: {text}{reason}\n", std::process::id())
}

fn in_words_of_heartbeat(sentence: &Sentence) -> Option<String> {
    let (_, words) = WORDS.iter().find(|(id, _)| *id == sentence.id)?;
    fill(words, |name| match sentence.args.get(name)? {
        Value::Text(text) => Some(text.clone()),
        Value::Sentence(part) => Some(part.text()),
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use model::ids::{NodeName, ServiceName};
    use model::rhel6_text::ServiceState;
    use model::sentence;
    use model::status::{FactKind, Reason, Subject};

    use super::*;

    fn shown(text: Sentence, reason: Option<Reason>) -> String {
        let fact = Fact {
            at: Time(1_793_872_800_000),
            subject: Subject::Cluster,
            severity: FactSeverity::Warning,
            kind: FactKind::NodeLost,
            text: text.into(),
            reason,
            detail: None,
        };
        let line = line(&fact, "web2", Zone::Fixed(time::UtcOffset::UTC));
        line.replace(&format!("[{}]", std::process::id()), "[1]")
    }

    #[test]
    fn events_use_heartbeat_wording_where_it_exists() {
        let node = NodeName::from("web1");
        let joined = sentence!("{name} joined the cluster", name = node);
        let head = "Nov  5 10:00:00 web2 heartbeat: [1]: WARN:";
        assert_eq!(shown(joined, None), format!("{head} Status update for node web1: status active\n"));
        let service = ServiceName::from("service:web");
        let started = sentence!("Starting service {service} on {node}", service, node);
        let line = shown(started, Some(Reason::OwnerFenced { node: NodeName::from("web3") }));
        assert_eq!(line, format!("{head} Acquiring resource group: web1 service:web (web3 failed and was fenced)\n"));
        let other = sentence!("{state} is new", state = ServiceState::Started.name());
        assert_eq!(shown(other, None), format!("{head} started is new\n"));
    }

    /// When an rgmanager message is reworded, its entry here must be updated, like its translations.
    #[test]
    fn every_translated_message_exists_in_rgmanager() {
        let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../locales/zh-CN").read_dir().unwrap();
        let known =
            files.fold("\n".to_owned(), |all, file| all + &std::fs::read_to_string(file.unwrap().path()).unwrap());
        for (id, _) in WORDS {
            assert!(known.contains(&format!("\n\"{id}\" = ")), "{id}");
        }
    }
}
