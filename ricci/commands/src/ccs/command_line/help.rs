//! `ccs --help`, `ccs help TOPIC` and `ccs COMMAND --help`. Pure: the texts are made from `definition`.

use super::definition::{DEFINITION, TOPICS, Topic, find};
use super::keys::keys_of;
use crate::ccs::fault::CcsError;
use crate::ccs::plans::commands;
use crate::command_line::definition::{CompletionSource, OptionDefinition};
use crate::command_line::similar_names::suggestion;

const WIDTH: usize = 79;
/// Where the descriptions of a list begin.
const COLUMN: usize = 28;

/// It fits on a terminal of 24 lines, with the next prompt.
pub(super) const OVERVIEW: &str = "\
usage: ccs [-h HOST | -f FILE] COMMAND [KEY=VALUE...] [--dry-run] [-o json]
Create a cluster with fencing, after 'passwd ricci' on each node:
  ccs --setup prod nodes=node1,node2 agent=ipmilan ip=bmc1,bmc2 username=admin
Prove the fencing of each node, from another machine; the node reboots:
  ccs -h node1 --runfencetest node2 powercycle
Protect a web server or another server; size=20G also replicates its files:
  ccs --addfromtemplate web template=nginx address=192.0.2.80/24
Protect a project of Docker Compose:
  ccs --addapp shop directory=/srv/shop address=192.0.2.82/24 size=20G
Replicate a database:
  ccs --adddatabase db type=postgresql address=192.0.2.81/24
Back it up to a folder that all nodes share:
  ccs --setbackup db repository=/mnt/backup
Read its data of ten minutes ago:
  ccs --testrestore db time=10m stay=2h
Let another node fail, and measure the outage:
  ccs --rundrill node=node2
Update and reboot one node after the other:
  ccs --rollingmaintenance update reboot
Continue a task that has failed; --lstasks shows its ID:
  ccs --retry 3f9c2a71b0de
Root on a node needs no password. On another machine, add -h node1.
More: 'ccs COMMAND --help', 'ccs help' (topics), 'ccs help all'. State: clustat
";

/// `ccs help WORDS`.
pub(in crate::ccs) fn about(words: &[String]) -> Result<String, CcsError> {
    let Some((typed, arguments)) = words.split_first() else { return Ok(topics()) };
    let name = typed.trim_start_matches('-').to_lowercase();
    let is_topic =
        |topic: &&Topic| !typed.starts_with('-') && [name.clone(), format!("{name}s")].contains(&topic.name.into());
    let by_letter = || DEFINITION.options.iter().find(|option| option.letter.is_some_and(|it| name == it.to_string()));
    if name == "all" {
        Ok(TOPICS.iter().map(|topic| format!("{}:\n{}", topic.title, list(topic))).collect::<Vec<_>>().join("\n"))
    } else if let Some(topic) = TOPICS.iter().find(is_topic) {
        Ok(of_topic(topic))
    } else if let Some(option) = find(&name).or_else(by_letter) {
        let same_name = if typed.starts_with('-') { String::new() } else { keys_named(&name) };
        Ok(of_option(option, arguments) + &same_name)
    } else {
        search(&name)
    }
}

/// An option can share its name with a `key=` of other commands.
fn keys_named(name: &str) -> String {
    let rows = TOPICS.iter().flat_map(listed).filter_map(|option| {
        let key = keys_of(option, &[]).into_iter().find(|key| key.name == name)?;
        Some(row(&format!("--{} {}", option.long?, key.form()), &key.description()))
    });
    let rows: String = rows.collect();
    if rows.is_empty() { rows } else { format!("\nWith the same name:\n{rows}") }
}

fn has_word(text: &str, beginning: &str) -> bool {
    let text = text.to_lowercase();
    text.match_indices(beginning).any(|(at, _)| !text[..at].ends_with(char::is_alphanumeric))
}

/// Requests for services are no commands of `ccs`, but users look for them here.
fn requests(stem: &str) -> String {
    let words = if stem == "move" { vec![stem, "relocate", "migrate"] } else { vec![stem] };
    let mentions = |option: &&OptionDefinition| {
        !option.hidden
            && words.iter().any(|word| has_word(&format!("{} {}", option.long.unwrap_or_default(), option.help), word))
    };
    let found = crate::clusvcadm::DEFINITION.options.iter().filter(mentions);
    found.map(|option| row(&format!("clusvcadm {}", head(option)), option.help)).collect()
}

/// The commands whose name or summary has this word.
fn search(word: &str) -> Result<String, CcsError> {
    let stem = word.strip_suffix('s').filter(|stem| stem.len() > 2).unwrap_or(word);
    let mentions = |option: &&OptionDefinition| {
        let keys: String = keys_of(option, &[]).iter().map(|key| format!("{} {} ", key.name, key.values())).collect();
        head(option).to_lowercase().contains(stem) || has_word(&format!("{} {keys}", option.help), stem)
    };
    let requests = requests(stem);
    match Vec::from_iter(TOPICS.iter().flat_map(listed).filter(mentions))[..] {
        [] if requests.is_empty() => {
            let advice = suggestion(word, subjects()).map(|name| format!("; did you mean '{name}'?"));
            Err(CcsError::usage(format!("there is no help on '{word}'{}", advice.unwrap_or_default())))
        }
        [only] if requests.is_empty() => Ok(of_option(only, &[])),
        ref several => Ok(requests + &String::from_iter(several.iter().map(|option| row(&head(option), option.help)))),
    }
}

/// What can follow `ccs help`.
pub(super) fn subjects<'a>() -> impl Iterator<Item = &'a str> {
    let options = TOPICS.iter().flat_map(listed).filter_map(|option| option.long);
    TOPICS.iter().map(|topic| topic.name).chain(["all"]).chain(options)
}

fn topics() -> String {
    let rows: String = TOPICS.iter().map(|topic| format!("  {:<15}{}\n", topic.name, topic.title)).collect();
    format!("usage: ccs help TOPIC | COMMAND | WORD | all\n\n{rows}\n'ccs --help' shows the usual jobs.\n")
}

fn listed(topic: &Topic) -> impl Iterator<Item = &'static OptionDefinition> + use<> {
    topic.options.iter().filter(|option| !option.hidden)
}

fn list(topic: &Topic) -> String {
    listed(topic).map(|option| row(&head(option), option.help)).collect()
}

fn of_topic(topic: &Topic) -> String {
    let first = listed(topic).filter_map(|option| examples(option).into_iter().next()).take(4);
    let lines: String = first.map(|example| command_line(&example)).collect();
    let about = wrap(&format!("{}. {}", topic.title, topic.about), 0);
    let list = list(topic);
    format!("{about}\n{list}\nExamples:\n{lines}\n'ccs COMMAND --help' explains a command and its options.\n")
}

pub(super) fn of_option(option: &OptionDefinition, words: &[String]) -> String {
    let host = if needs_host(option) { "-h HOST " } else { "" };
    let dry_run = if option.long.is_some_and(|name| crate::ccs::creates_cluster(name) || commands::has_dry_run(name)) {
        " [--dry-run]"
    } else {
        ""
    };
    let mut text =
        wrap(&format!("usage: ccs {host}{}{dry_run}", head(option)), 0) + "\n" + &wrap(&description(option), 0);
    let keys: String = keys_of(option, words).iter().map(|key| row(&key.form(), &key.description())).collect();
    let lines: String = examples(option).iter().map(|example| command_line(example)).collect();
    for (title, body) in [("Options", keys), ("Example", lines)].into_iter().filter(|(_, body)| !body.is_empty()) {
        text += &format!("\n{title}:\n{body}");
    }
    let topic = TOPICS.iter().find(|topic| topic.options.iter().any(|other| other.long == option.long));
    text + &topic.map(|topic| format!("\nSee also: ccs help {}\n", topic.name)).unwrap_or_default()
}

/// Whether the command requires `-h`.
pub fn needs_host(option: &OptionDefinition) -> bool {
    option.long.is_some_and(commands::needs_host)
}

/// The summary as a sentence, and the details.
pub fn description(option: &OptionDefinition) -> String {
    let (first, rest) = option.help.split_at(1);
    format!("{}{rest}. {}", first.to_uppercase(), option.about).trim_end().to_owned()
}

/// Whole command lines. A command without arguments is its own example.
pub fn examples(option: &OptionDefinition) -> Vec<String> {
    let is_command = TOPICS[0].options.iter().all(|other| other.long != option.long);
    let given = if option.examples.is_empty() && is_command { &[""][..] } else { option.examples };
    let host = if needs_host(option) { "-h node1 " } else { "" };
    let name = option.long.unwrap_or_default();
    let line = |example: &&str| match example.starts_with("ccs ") {
        true => (*example).to_owned(),
        false => format!("ccs {host}--{name} {example}").trim_end().to_owned(),
    };
    given.iter().map(line).collect()
}

fn head(option: &OptionDefinition) -> String {
    let spellings = option.letter.map(|letter| format!("-{letter}")).into_iter();
    let spellings = Vec::from_iter(spellings.chain(option.long.map(|name| format!("--{name}")))).join(", ");
    let value = option.value.map(|value| match value.completes {
        CompletionSource::Words(words) => format!(" {}", words.join("|")),
        _ => format!(" {}", value.name),
    });
    format!("{spellings}{} {}", value.unwrap_or_default(), option.then).trim_end().to_owned()
}

fn row(head: &str, text: &str) -> String {
    let head = format!("  {head}");
    let text = wrap(text, COLUMN);
    match text.get(head.len()..).filter(|_| head.len() + 2 <= COLUMN) {
        Some(beside) => head + beside,
        None => format!("{head}\n{text}"),
    }
}

/// Indented, and continued as a shell expects it.
pub fn command_line(example: &str) -> String {
    format!("  {}\n", lines(example, WIDTH - 8).join(" \\\n      "))
}

fn wrap(text: &str, indent: usize) -> String {
    lines(text, WIDTH - indent).iter().map(|line| format!("{:indent$}{line}\n", "")).collect()
}

fn lines(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut().filter(|line| line.chars().count() + word.chars().count() < width) {
            Some(line) => *line += &format!(" {word}"),
            None => lines.push(word.to_owned()),
        }
    }
    lines
}
