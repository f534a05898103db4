//! The command line of `ccs`, by topic. The parser, the help, the manual page and the completion are made from it.
//!
//! An example lists the arguments of its command, or is a whole line that begins with `ccs`.

mod cluster;
mod databases;
mod general;
mod services;
mod storage;
mod tasks;

use crate::command_line::definition::{
    ClusterNameKind, CompletionSource, Definition, HELP, Key, Operands, OptionDefinition, key,
};

/// A section of the help and of the manual page.
#[derive(Debug, Clone, Copy)]
pub struct Topic {
    /// For `ccs help NAME`.
    pub name: &'static str,
    pub title: &'static str,
    pub about: &'static str,
    pub options: &'static [OptionDefinition],
}

/// The first has the options that are no commands.
pub const TOPICS: &[Topic] = &[
    general::OPTIONS,
    cluster::CLUSTER,
    cluster::NODES,
    cluster::FENCING,
    services::SERVICES,
    services::APPLICATIONS,
    databases::DATABASES,
    databases::BACKUPS,
    storage::FOLDERS,
    storage::STORAGE,
    services::PLACEMENT,
    tasks::TASKS,
    general::CONFIGURATION,
    cluster::MIGRATION,
    general::SECTIONS,
    general::OBSOLETE,
];

/// Options of `ccs`.
pub const DEFINITION: Definition = Definition {
    program: "ccs",
    purpose: "show and edit the cluster configuration",
    options: &first_options::<{ first_options::<0>().1 }>().0,
    operands: Operands::Each(ASKED),
};

const NODE: CompletionSource = CompletionSource::Live(ClusterNameKind::Nodes);
const SERVICE: CompletionSource = CompletionSource::Live(ClusterNameKind::Services);
const DEVICE: CompletionSource = CompletionSource::Live(ClusterNameKind::Devices);
const DOMAIN: CompletionSource = CompletionSource::Live(ClusterNameKind::Domains);
const RULE: CompletionSource = CompletionSource::Words(&["apart", "together", "require", "prefer"]);
const MANAGER: CompletionSource = CompletionSource::Words(&["pacemaker", "keepalived"]);
const ASKED: CompletionSource = CompletionSource::Asked;
const NOTHING: CompletionSource = CompletionSource::Nothing;

/// Every procedure with `--dry-run` takes it. List it where the review can announce a loss, or to give it to another
/// command.
const ACCEPT: Key = key("accept", "LOSS,...", "Continue although data is at risk. The refusal shows the words to use.");
const PROBE_PORT: Key = key("probe_port", "PORT", "It answers HTTP 200 only on the owner, for a load balancer.");
const SPACE: Key = key("space", "NODE/PLACE,...", "A volume group, a disk, or the word file, for the folder.")
    .by_default("the first of these with room");

/// The first `N` options of all topics, and how many there are in all.
const fn first_options<const N: usize>() -> ([OptionDefinition; N], usize) {
    let mut first = [HELP; N];
    let mut count = 0;
    let mut topics = TOPICS;
    while let [topic, later @ ..] = topics {
        let mut options = topic.options;
        while let [option, rest @ ..] = options {
            if count < N {
                first[count] = *option;
            }
            count += 1;
            options = rest;
        }
        topics = later;
    }
    (first, count)
}

/// The option with this full name.
pub(in crate::ccs) fn find(name: &str) -> Option<&'static OptionDefinition> {
    DEFINITION.options.iter().find(|option| option.long == Some(name))
}
