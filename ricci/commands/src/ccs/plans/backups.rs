//! The commands of `ccs` for the backups of a database. All but the list run a procedure.

use std::fmt::Write as _;
use std::io::IsTerminal as _;

use management::formats::period::Clock;
use management::setup::databases::backups::{self, BackupEntries, RepositoryQuery, RestoreEntries, state_text};
use management::setup::databases::state_text::bytes_text;
use model::conf::load_view;
use model::conf::services::backups::switch;
use model::ids::ServiceName;
use procedures::databases::backups::{BackUp, inspect};
use procedures::databases::restore::Restore;
use procedures::{Cluster as _, Failure};

use crate::ccs::command_line::options::{Options, take};
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, ask_password, block_on};
use crate::ccs::fault::CcsError;
use crate::ccs::json;
use crate::ccs::tasks::run::start;
use crate::ccs::wording::announce;
use crate::terminal::clock;
use crate::terminal::console::print;

const NAMES: [&str; 12] = [
    "repository",
    "schedule",
    "keep",
    "endpoint",
    "region",
    "key_id",
    "secret",
    "ca_file",
    "replace_archive_command",
    "test",
    "encrypt",
    "passphrase",
];

fn is_on(name: &str, value: &str) -> Result<bool, CcsError> {
    switch(value)
        .or(value.is_empty().then_some(false))
        .ok_or_else(|| CcsError::usage(format!("{name}= must be yes or no")))
}

/// A secret is read like a password unless it is an option, where other users of this machine could see it.
fn entries(command: &str, words: &[String]) -> Result<BackupEntries, CcsError> {
    let [
        repository,
        schedule,
        keep,
        endpoint,
        region,
        key_id,
        mut secret,
        ca_file,
        replace,
        test,
        encrypt,
        mut passphrase,
    ] = take(command, words, NAMES)?.map(Option::unwrap_or_default);
    let replace_archive_command = is_on("replace_archive_command", &replace)?;
    if !key_id.is_empty() && secret.is_empty() {
        let missing = |_| CcsError::usage("the secret key is missing; type it, or pass it on the standard input");
        secret = ask_password(&key_id).map_err(missing)?;
    }
    if is_on("encrypt", &encrypt)? && passphrase.is_empty() {
        let missing = |_| CcsError::usage("the passphrase is missing; type it, or pass it on the standard input");
        passphrase = ask_password("repository").map_err(missing)?;
        if std::io::stdin().is_terminal() && ask_password("repeat the repository").map_err(missing)? != passphrase {
            return Err(CcsError::new("the passphrases differ"));
        }
    }
    Ok(BackupEntries {
        repository,
        schedule,
        keep,
        test,
        encrypt,
        passphrase,
        endpoint,
        region,
        key_id,
        secret,
        ca_file,
        replace_archive_command,
    })
}

pub(in crate::ccs) fn set(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let entries = entries("setbackup", rest)?;
    let nodes = Nodes::of_host(options, host)?.without_draft()?;
    let (review, plan) = block_on(BackUp::plan(&nodes, &ServiceName::parse(name), &entries))?;
    announce(options, &review)?;
    match plan {
        Some(plan) => start(options, &nodes, plan, entries.secrets()),
        None => Ok("Nothing was changed.\n".to_owned()),
    }
}

pub(in crate::ccs) fn run(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name] = words else { return Err(options.misused()) };
    let nodes = Nodes::of_host(options, host)?;
    start(options, &nodes, block_on(BackUp::now(&nodes, &ServiceName::parse(name)))?, None)
}

pub(in crate::ccs) fn restore(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let (command, [name, rest @ ..]) = (options.command.unwrap_or_default(), words) else {
        return Err(options.misused());
    };
    let is_own = |word: &String| {
        ["time=", "node=", "clone=", "stay="].iter().any(|name| word.to_ascii_lowercase().starts_with(name))
    };
    let (own, rest): (Vec<String>, Vec<String>) = rest.iter().cloned().partition(is_own);
    let [time, node, clone, stay] =
        take(command, &own, ["time", "node", "clone", "stay"])?.map(Option::unwrap_or_default);
    let entries = RestoreEntries { time, node, stay, clone: is_on("clone", &clone)?, backup: entries(command, &rest)? };
    let is_test = command == "testrestore";
    let nodes = Nodes::of_host(options, host)?;
    let nodes = if is_test { nodes } else { nodes.without_draft()? };
    start_restore(options, &nodes, &ServiceName::parse(name), &entries, is_test)
}

/// Prints the review of a restore, and runs it.
pub(in crate::ccs) fn start_restore(
    options: &Options,
    nodes: &Nodes,
    service: &ServiceName,
    entries: &RestoreEntries,
    is_test: bool,
) -> Result<String, CcsError> {
    let clock = Clock { now_us: clock::now().0.saturating_mul(1000), offset_s: clock::local_offset_s };
    let (review, plan) = block_on(Restore::plan(nodes, service, entries, clock, is_test))?;
    if !review.periods.is_empty() {
        print(&format!("Can be restored: {}\n", state_text::periods(&review.periods)));
    }
    announce(options, &review.review)?;
    match plan {
        Some(plan) => start(options, nodes, plan, entries.backup.secrets()),
        None => Ok("Nothing was changed.\n".to_owned()),
    }
}

/// Reads the repository itself, so it also works while the database is down.
pub(in crate::ccs) fn list(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let entries = entries("lsbackups", rest)?;
    let nodes = Nodes::of_host(options, host)?;
    let conf =
        load_view(&block_on(nodes.conf())?).ok_or_else(|| CcsError::new("correct the errors in cluster.conf first"))?;
    let (service, database) = backups::find(&conf, &ServiceName::parse(name))?;
    let setup = entries.parse(database, 0)?;
    let query = RepositoryQuery { only_reads: true, ..setup.query(entries.secrets()) };
    let mut failure = String::new();
    for node in conf.copy_nodes(service).map(|node| &node.name) {
        let report = block_on(async { Ok::<_, Failure>(inspect(&nodes, std::slice::from_ref(node), &query).await) })?;
        let facts = report.into_iter().next().map(|report| report.facts.map_err(|why| why.to_string()));
        let catalog =
            facts.unwrap_or_else(|| Err(String::new())).and_then(|facts| match (facts.program, facts.failure) {
                (None, _) => Err("pgBackRest is not installed".to_owned()),
                (_, Some(why)) => Err(why),
                _ => Ok(facts.catalog.unwrap_or_default()),
            });
        match catalog {
            Ok(catalog) => return Ok(listing(setup.repository(), &catalog)),
            Err(why) => failure = format!("cannot read {} on {node}: {why}", setup.repository()),
        }
    }
    Err(CcsError::new(failure))
}

fn listing(repository: &str, catalog: &backups::Catalog) -> String {
    json::extend("items", &catalog.backups);
    json::extend("periods", &catalog.periods);
    json::extend("damaged", &catalog.damaged);
    let mut text = format!("Repository: {repository}\nCan be restored: {}\n", state_text::periods(&catalog.periods));
    for backup in &catalog.backups {
        let kind = if backup.is_full { "full" } else { "differential" };
        let size = bytes_text(backup.size_bytes);
        let damage = if catalog.damaged.contains(&backup.label) {
            "  damaged"
        } else if backup.has_page_errors {
            "  damaged pages"
        } else {
            ""
        };
        let _ =
            writeln!(text, "  {}  {kind:<12}  {size:>8}  {}{damage}", state_text::time(backup.finished), backup.label);
    }
    text
}
