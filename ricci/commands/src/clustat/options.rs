//! Command line parser of `clustat` (rhel6.md#clustat-options).

use super::bundle::BundleOptions;
use crate::command_line::definition::{
    ClusterNameKind, CompletionSource, Definition, HELP, Operands, flag, long, long_value, value, version,
};
use crate::command_line::getopt::{Getopt, Item};
use crate::terminal::console::complain;

/// Options of `clustat`.
pub const DEFINITION: Definition = Definition {
    program: "clustat",
    purpose: "show the status of a cluster",
    options: &[
        value('i', "SECONDS", CompletionSource::Nothing, "refresh every SECONDS"),
        flag('l', "show services in the long format"),
        value('m', "MEMBER", CompletionSource::Live(ClusterNameKind::Nodes), "show only this member"),
        value('s', "SERVICE", CompletionSource::Live(ClusterNameKind::Services), "show only this service"),
        flag('x', "print XML"),
        value('o', "FORMAT", CompletionSource::Words(&["text", "xml", "json"]), "output format"),
        long("json", "the same as -o json"),
        long_value(
            "why",
            "SERVICE",
            CompletionSource::Live(ClusterNameKind::Services),
            "explain the state and placement of SERVICE",
        )
        .then("[NODE]"),
        long_value(
            "what-if-lost",
            "MEMBER",
            CompletionSource::Live(ClusterNameKind::Nodes),
            "predict what happens if MEMBER fails",
        ),
        long("survival", "try every single failure in a simulation"),
        long("pairs", "with --survival, also try pairs of nodes"),
        long("problems", "list the problems with their causes and what to do"),
        long("ready", "show for each service whether it is served, would survive, and can be restored"),
        long("try", "with --ready or --problems: repeat the checks first"),
        long("diagnose", "find out why a node has not joined or a service does not run").then("[SERVICE]"),
        long("bundle", "save configuration, status and logs of all nodes as an archive").then("[FILE]"),
        long_value("since", "TIME", CompletionSource::Nothing, "with --bundle: start of the period"),
        long_value("until", "TIME", CompletionSource::Nothing, "with --bundle: end of the period"),
        long("detection", "show how soon a failed node is noticed, and a safe token timeout"),
        flag('Q', "no output; exit code 0 quorate, 1 inquorate"),
        flag('I', "show the ID of this node"),
        flag('f', "ignored, for compatibility"),
        version('v'),
        HELP,
        flag('?', "show this help").hidden(),
        long_value("complete", "KIND", CompletionSource::Nothing, "print names for shell completion").hidden(),
    ],
    operands: Operands::Each(CompletionSource::Live(ClusterNameKind::Nodes)),
};

/// The parsed options.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Options {
    /// `-i`, in seconds.
    pub interval: Option<u64>,
    pub member: Option<String>,
    pub service: Option<String>,
    pub format: Format,
    pub quorum_only: bool,
    pub long: bool,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    #[default]
    Text,
    Xml,
    Json,
}

/// Result of parsing. Some options stop the parser immediately.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CliAction {
    Run(Options),
    LocalId,
    /// `--why`, for one node or all.
    Why {
        service: String,
        node: Option<String>,
        json: bool,
    },
    /// `--what-if-lost`.
    WhatIfLost {
        node: String,
        json: bool,
    },
    /// `--survival`.
    Survival {
        pairs: bool,
        json: bool,
    },
    /// `--problems`, or `--ready`.
    Problems {
        ready: bool,
        tries: bool,
        json: bool,
    },
    /// `--diagnose`, for one service or the whole cluster.
    Diagnose {
        service: Option<String>,
        json: bool,
    },
    /// `--bundle`.
    Bundle(BundleOptions),
    /// `--detection`.
    Detection {
        json: bool,
    },
    Version,
    /// `--complete`: names for shell completion.
    Complete(String),
    Usage,
    UnknownOption(String),
    /// Error message.
    Refused(String),
}

pub(crate) fn parse(arguments: Vec<String>) -> CliAction {
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut options = Options::default();
    let mut why = None;
    let mut lost = None;
    let mut detection = false;
    let mut diagnose = false;
    let mut problems = false;
    let mut ready = false;
    let mut tries = false;
    let mut survival = false;
    let mut pairs = false;
    let mut bundle = false;
    let mut order = BundleOptions::default();
    for item in getopt.by_ref() {
        match item {
            Item::Flag('I') => return CliAction::LocalId,
            Item::Flag('v') | Item::Long("version", _) => return CliAction::Version,
            Item::Long("complete", Some(kind)) => return CliAction::Complete(kind),
            Item::Flag('x') if options.interval.is_some() => {
                return CliAction::Refused("Error: Options '-i' and '-x' are mutually exclusive".into());
            }
            Item::Flag('x') => options.format = Format::Xml,
            Item::Long("json", _) => options.format = Format::Json,
            Item::Flag('Q') => options.quorum_only = true,
            Item::Flag('l') => options.long = true,
            Item::Flag('f') => {}
            Item::Long("why", service) => why = service,
            Item::Long("what-if-lost", node) => lost = node,
            Item::Long("survival", _) => survival = true,
            Item::Long("pairs", _) => pairs = true,
            Item::Long("problems", _) => problems = true,
            Item::Long("ready", _) => ready = true,
            Item::Long("try", _) => tries = true,
            Item::Long("diagnose", _) => diagnose = true,
            Item::Long("bundle", _) => bundle = true,
            Item::Long("since", Some(time)) => order.since = time,
            Item::Long("until", Some(time)) => order.until = time,
            Item::Long("detection", _) => detection = true,
            Item::Value('i', text) => options.interval = Some(seconds(&text)),
            Item::Value('m', name) => options.member = Some(name),
            Item::Value('s', name) => options.service = Some(name),
            Item::Value('o', name) => match format(&name) {
                Some(format) => options.format = format,
                None => {
                    return CliAction::Refused(format!(
                        "clustat: unknown output format '{name}'; use text, xml or json"
                    ));
                }
            },
            Item::Unknown(sentence) => return CliAction::UnknownOption(sentence),
            Item::Flag(_) | Item::Value(..) | Item::Long(..) => return CliAction::Usage,
        }
    }
    let mut operands = getopt.into_operands();
    if bundle {
        return match operands.get(1) {
            Some(word) => CliAction::Refused(format!("clustat: unexpected argument '{word}'; usage: --bundle [FILE]")),
            None => CliAction::Bundle(BundleOptions { target: operands.pop(), ..order }),
        };
    }
    if order != BundleOptions::default() {
        return CliAction::Refused("clustat: --since and --until require --bundle".into());
    }
    if tries && !(problems || ready) {
        return CliAction::Refused("clustat: --try requires --ready or --problems".into());
    }
    if survival || pairs {
        return match operands.first() {
            Some(word) => {
                CliAction::Refused(format!("clustat: unexpected argument '{word}'; usage: --survival [--pairs]"))
            }
            None => CliAction::Survival { pairs, json: options.format == Format::Json },
        };
    }
    if problems || ready {
        return match operands.first() {
            Some(word) => CliAction::Refused(format!("clustat: unexpected argument '{word}'; usage: --problems")),
            None => CliAction::Problems { ready, tries, json: options.format == Format::Json },
        };
    }
    if diagnose {
        if let Some(word) = operands.get(usize::from(options.service.is_none())) {
            return CliAction::Refused(format!("clustat: unexpected argument '{word}'; usage: --diagnose [SERVICE]"));
        }
        return CliAction::Diagnose {
            service: options.service.or(operands.pop()),
            json: options.format == Format::Json,
        };
    }
    if let Some(service) = why {
        if operands.len() > 1 {
            return CliAction::Refused(format!(
                "clustat: unexpected argument '{}'; usage: --why SERVICE [NODE]",
                operands[1]
            ));
        }
        return CliAction::Why { service, node: operands.pop(), json: options.format == Format::Json };
    }
    if let Some(node) = lost {
        return match operands.first() {
            Some(word) => {
                CliAction::Refused(format!("clustat: unexpected argument '{word}'; usage: --what-if-lost MEMBER"))
            }
            None => CliAction::WhatIfLost { node, json: options.format == Format::Json },
        };
    }
    for operand in operands {
        complain(&format!("clustat: ignoring '{operand}'; use -m MEMBER or -s SERVICE"));
    }
    if detection { CliAction::Detection { json: options.format == Format::Json } } else { CliAction::Run(options) }
}

fn format(name: &str) -> Option<Format> {
    match name {
        "text" => Some(Format::Text),
        "xml" => Some(Format::Xml),
        "json" => Some(Format::Json),
        _ => None,
    }
}

/// Parses like atoi(3). Invalid values and values below 1 mean one second.
fn seconds(text: &str) -> u64 {
    let digits: String = text.trim_start().chars().take_while(char::is_ascii_digit).take(9).collect();
    digits.parse().unwrap_or(1).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(arguments: &[&str]) -> CliAction {
        parse(arguments.iter().map(|text| (*text).to_owned()).collect())
    }

    #[test]
    fn xml_after_an_interval_is_rejected() {
        assert!(matches!(parsed(&["-i", "5", "-x"]), CliAction::Refused(_)));
        let CliAction::Run(options) = parsed(&["-xi5"]) else { panic!("refused") };
        assert_eq!((options.format, options.interval), (Format::Xml, Some(5)));
    }

    #[test]
    fn invalid_interval_means_one_second() {
        for (text, expected) in [("0", 1), ("-3", 1), ("soon", 1), ("7s", 7), (" 2", 2)] {
            assert_eq!(seconds(text), expected, "{text}");
        }
    }

    #[test]
    fn version_and_local_id_stop_the_parser() {
        assert_eq!(parsed(&["-Iz"]), CliAction::LocalId);
        assert_eq!(parsed(&["-v", "-z"]), CliAction::Version);
        assert_eq!(parsed(&["-z", "-v"]), CliAction::UnknownOption("invalid option -- 'z'".into()));
        assert_eq!(parsed(&["-h"]), CliAction::Usage);
        assert_eq!(parsed(&["-?"]), CliAction::Usage);
    }
}
