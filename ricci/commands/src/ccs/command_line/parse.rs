//! Reads the command line of `ccs` (rhel6.md#ccs) by its `definition`. Exactly one command may be given.

use super::definition::{DEFINITION, find};
use super::options::Options;
use super::{addresses, completion, help, keys};
use crate::ccs::fault::CcsError;
use crate::ccs::{consent, plans};
use crate::command_line::getopt::{Getopt, Item};
use crate::command_line::similar_names::suggestion;

/// What the command line asks for.
pub(in crate::ccs) enum CliAction {
    Run,
    /// The help or the version.
    Print(String),
}

/// Reads the command line into `options`, which has what was understood also after an error.
pub(in crate::ccs) fn parse(options: &mut Options, arguments: Vec<String>) -> Result<CliAction, CcsError> {
    match arguments.split_first() {
        Some((first, words)) if first == "complete" => return Ok(CliAction::Print(completion::candidates(words))),
        Some((first, words)) if first == "help" => return help::about(words).map(CliAction::Print),
        Some((first, words @ [_, ..]))
            if first == "--help"
                && let Ok(text) = help::about(words) =>
        {
            return Ok(CliAction::Print(text));
        }
        _ => {}
    }
    if let CliAction::Print(text) = read(options, arguments)? {
        return Ok(CliAction::Print(text));
    }
    if options.defer && (options.activate || options.sync) {
        return Err(CcsError::usage("--defer cannot be used with --activate or --sync"));
    }
    if options.dry_run && (options.defer || options.activate || options.sync) {
        return Err(CcsError::usage("--dry-run cannot be used with --defer, --activate or --sync"));
    }
    if let Some(command) = options.command.and_then(find) {
        let lists_key = keys::keys_of(command, &[]).iter().any(|key| key.name == consent::ACCEPT);
        if lists_key || options.command.is_some_and(plans::commands::has_dry_run) {
            options.accepted = consent::take_accepted(&mut options.words, usize::from(command.value.is_some()))?;
        }
        keys::check(command, &mut options.words)?;
        return addresses::convert_arguments(options).map(|()| CliAction::Run);
    }
    match (&options.words[..], options.sync || options.activate || options.backup) {
        ([first, words @ ..], _) if first == "help" => help::about(words).map(CliAction::Print),
        ([], true) => addresses::convert_arguments(options).map(|()| CliAction::Run),
        ([word, ..], true) => Err(CcsError::usage(format!("unexpected argument '{word}'"))),
        (words, false) => {
            let meant =
                words.first().and_then(|word| suggestion(word, DEFINITION.options.iter().filter_map(|it| it.long)));
            let advice = meant.map(|name| format!("; did you mean '--{name}'?")).unwrap_or_default();
            Err(CcsError::usage(format!("no command specified{advice}")))
        }
    }
}

/// Reads the options without checking that they fit together.
pub(in crate::ccs) fn read(options: &mut Options, arguments: Vec<String>) -> Result<CliAction, CcsError> {
    // An error can come before this option.
    options.json = Getopt::new(&DEFINITION, arguments.clone()).any(|item| item == Item::Value('o', "json".into()));
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut wants_help = false;
    let mut last = None;
    for item in getopt.by_ref() {
        if let Item::Long(name, value) = &item {
            last = if *name == "help" { last } else { Some(*name) };
            wants_help = *name == "help" || (*name != "password" && value.as_deref() == Some("--help"));
        }
        match item {
            _ if wants_help => break,
            Item::Value('o', format) if format.eq_ignore_ascii_case("json") => options.json = true,
            Item::Value('o', format) if format.eq_ignore_ascii_case("text") => options.json = false,
            Item::Value('o', format) => {
                return Err(CcsError::usage(format!("unknown output format '{format}'; use text or json")));
            }
            Item::Value('h', text) | Item::Long("host", Some(text)) => options.host = Some(text),
            Item::Value('f', text) | Item::Long("file", Some(text)) => options.file = Some(text.into()),
            Item::Value('p', text) | Item::Long("password", Some(text)) => options.password = Some(text),
            Item::Long("token", text) => options.token = text,
            Item::Long("nodeid", Some(text)) => options.nodeid = Some(number("--nodeid", &text)?),
            Item::Long("votes", Some(text)) => options.votes = Some(number("--votes", &text)?),
            Item::Flag('i') | Item::Long("ignore", _) => options.ignore = true,
            Item::Flag('d') | Item::Long("debug", _) => options.debug = true,
            Item::Long("sync", _) => options.sync = true,
            Item::Long("activate", _) => options.activate = true,
            Item::Long("defer", _) => options.defer = true,
            Item::Long("dry-run", _) => options.dry_run = true,
            Item::Long("nounfence", _) => options.nounfence = true,
            Item::Long("noenable" | "nodisable", _) => options.keep_boot = true,
            Item::Long("version", _) => return Ok(CliAction::Print(format!("ccs {}\n", crate::VERSION))),
            Item::Long("despiteagents", _) => options.despite_agents = true,
            Item::Flag('b') | Item::Long("backup", _) => options.backup = true,
            Item::Long("usealt", _) => options.use_alt = true,
            Item::Long("getschema", _) => {
                return Err(CcsError::new(
                    "--getschema is not supported; check a cluster.conf with --checkconf or ccs_config_validate, and list options with --lsserviceopts and --lsfenceopts",
                ));
            }
            Item::Long(command, value) => {
                if let Some(first) = options.command {
                    return Err(CcsError::usage(format!(
                        "only one command is allowed, not both --{first} and --{command}"
                    )));
                }
                options.command = Some(command);
                options.words.extend(value);
            }
            Item::Unknown(sentence) => return Err(CcsError::usage(sentence)),
            Item::Flag(letter) | Item::Value(letter, _) => {
                return Err(CcsError::usage(format!("invalid option -- '{letter}'")));
            }
        }
    }
    options.words.extend(getopt.into_operands());
    Ok(match options.command.or(last).and_then(find) {
        _ if !wants_help => CliAction::Run,
        Some(option) => CliAction::Print(help::of_option(option, &options.words)),
        None => CliAction::Print(help::OVERVIEW.to_owned()),
    })
}

fn number(option: &str, text: &str) -> Result<u32, CcsError> {
    text.parse().map_err(|_| CcsError::new(format!("{option} requires a number, not '{text}'")))
}
