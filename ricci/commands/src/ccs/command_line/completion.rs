//! `ccs complete WORDS… CURRENT`: what a shell can offer for the current word, one per line. It contacts no other
//! machine and prints no errors. The shells know the options themselves.

use std::collections::BTreeSet;

use management::setup::platforms::PLATFORMS;
use management::setup::review::Loss;
use model::agents::mapping;

use super::definition::find;
use super::help;
use super::keys::keys_of;
use super::options::Options;
use super::parse::read;
use crate::ccs::connection::home::StateFolder;
use crate::cluster::completions;
use crate::command_line::definition::{ClusterNameKind, Keys, OptionDefinition};

pub(in crate::ccs) fn candidates(line: &[String]) -> String {
    let Some((current, before)) = line.split_last() else { return String::new() };
    let mut options = Options::default();
    // The empty word stands for the current one, which can be the value of the command.
    let _unfinished = read(&mut options, before.iter().cloned().chain([String::new()]).collect());
    options.words.pop();
    let all = match (options.command.and_then(find), &options.words[..]) {
        (Some(option), words) => of_command(option, words, current),
        (None, []) => vec!["help".to_owned()],
        (None, [word]) if word == "help" => help::subjects().map(str::to_owned).collect(),
        (None, _) => Vec::new(),
    };
    let matching = BTreeSet::from_iter(all.into_iter().filter(|word| word.starts_with(current)));
    matching.into_iter().map(|word| word + "\n").collect()
}

fn of_command(option: &OptionDefinition, words: &[String], current: &str) -> Vec<String> {
    let keys = keys_of(option, words);
    if let Some((name, _)) = current.split_once('=') {
        let Some(key) = keys.iter().find(|key| key.name == name) else { return Vec::new() };
        let typed = &current[..=current.rfind([',', '=']).unwrap_or_default()];
        return values(&key.values()).iter().map(|value| format!("{typed}{value}")).collect();
    }
    let arguments = option.value.map(|value| value.name).into_iter().chain(option.then.split_whitespace());
    let arguments = arguments.map(|word| word.trim_matches(['[', ']'])).take_while(|word| !word.starts_with('-'));
    let (switches, places): (Vec<&str>, Vec<&str>) = arguments.partition(|word| word.starts_with(char::is_lowercase));
    match (places.get(words.len()), option.keys) {
        (Some(&"PATH"), Keys::OfType(_)) => values("TYPE"),
        (Some(place), _) if *place != "OPTIONS" => values(place),
        _ => {
            let switches = switches.iter().map(|word| word.trim_end_matches(char::is_uppercase).to_owned());
            let all = switches.chain(keys.iter().map(|key| format!("{}=", key.name)));
            all.filter(|offer| !words.iter().any(|word| word.starts_with(offer))).collect()
        }
    }
}

/// What a placeholder of the help stands for.
fn values(placeholder: &str) -> Vec<String> {
    let live = |kind| completions::names(kind).lines().map(str::to_owned).collect();
    match placeholder.trim_end_matches(",...") {
        "NODE" => live(ClusterNameKind::Nodes),
        "SERVICE" => live(ClusterNameKind::Services),
        "DOMAIN" => live(ClusterNameKind::Domains),
        "TYPE" => mapping::kinds().iter().map(|kind| kind.name.to_owned()).collect(),
        "TASK" => StateFolder::open().map(|home| home.task_ids()).unwrap_or_default(),
        "LOSS" => Loss::ALL.iter().map(|loss| loss.word().to_owned()).collect(),
        "AGENT" => fence_agents(),
        words if words.contains('|') => words.split('|').map(str::to_owned).collect(),
        _ => Vec::new(),
    }
}

/// The usual ones, and those that are installed here. Asking each for its metadata would take seconds.
fn fence_agents() -> Vec<String> {
    let files = std::fs::read_dir("/usr/sbin").into_iter().flatten().flatten();
    let is_agent = |name: &String| name.starts_with("fence_") && crate::ALL.iter().all(|ours| ours.program != name);
    let installed = files.filter_map(|file| file.file_name().into_string().ok()).filter(is_agent);
    PLATFORMS.iter().flat_map(|row| row.agents).map(|agent| (*agent).to_owned()).chain(installed).collect()
}
