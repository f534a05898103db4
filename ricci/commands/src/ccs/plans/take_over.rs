//! `ccs --take-over` and `--hand-back`: finds the nodes and their cluster.conf, and shows the checks before anything
//! changes.

use imports::GATEWAY;
use management::wire::api::HostOperationKind;
use model::conf::load;
use procedures::Failure;
use procedures::take_over::completion::find_gateway;
use procedures::take_over::hand_back::HandBack;
use procedures::take_over::keepalived::TakeOverKeepalived;
use procedures::take_over::pacemaker::{self, ConfSource, TakeOver, preview_digest};

use crate::ccs::command_line::options::Options;
use crate::ccs::conf::declared::read;
use crate::ccs::conf::import::{Controls, checked_report, split_answers};
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::home::StateFolder;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::connection::target::Target;
use crate::ccs::fault::CcsError;
use crate::ccs::hosts::Hosts;
use crate::ccs::tasks::run::start;
use crate::ccs::wording;
use crate::terminal::console::print;

pub(in crate::ccs) fn take_over(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    match words.split_first() {
        Some((manager, answers)) if manager.eq_ignore_ascii_case("pacemaker") => from_pacemaker(options, host, answers),
        Some((manager, rest)) if manager.eq_ignore_ascii_case("keepalived") && !options.dry_run => match rest {
            [] => from_keepalived(options, host, true),
            [word] if word == "gateway=none" => from_keepalived(options, host, false),
            _ => Err(options.misused()),
        },
        _ => Err(options.misused()),
    }
}

fn open(options: &Options, host: NodeConnection, text: &str) -> Result<Nodes, CcsError> {
    load(text).accept().map_err(Failure::Findings)?;
    Nodes::of_text(options, host, text)
}

fn from_pacemaker(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let file = options.file.as_ref().map(|file| Target::File(file.clone()).read()).transpose()?.map(|it| it.text);
    let record = host.fetch(calls::TAKE_OVER_RECORD, &())?.text;
    if let Some(record) = record.filter(|record| !options.dry_run && file.as_ref().is_none_or(|file| file == record)) {
        let nodes = open(options, host.clone(), &record)?;
        if block_on(pacemaker::interrupted(&nodes, &record))? {
            return start(options, &nodes, TakeOver { nodes: nodes.names(), source: ConfSource::Record }, None);
        }
    }
    let (text, source) = match file {
        Some(text) => (text.clone(), ConfSource::File(text)),
        None => translate(options, &host, words)?,
    };
    let nodes = open(options, host, &text)?;
    let plan = TakeOver { nodes: nodes.names(), source };
    let (problems, rows) = block_on(plan.compare(&nodes))?;
    print(&wording::placements(&rows));
    if !problems.is_empty() {
        return Err(Failure::Refused(problems).into());
    }
    if options.dry_run {
        return Ok("The cluster can be taken over. Nothing was changed.\n".to_owned());
    }
    start(options, &nodes, plan, None)
}

/// Imports the files of the host, and prints the report.
fn translate(options: &Options, host: &NodeConnection, words: &[String]) -> Result<(String, ConfSource), CcsError> {
    let (mut answers, others) = split_answers(words.iter());
    if let Some(word) = others.first() {
        return Err(CcsError::usage(format!("unexpected argument '{word}'; running nodes cannot be renamed")));
    }
    let files = host.fetch(calls::PACEMAKER_FILES, &())?;
    let mut imported = pacemaker::translate(files.clone(), answers.clone());
    let is_open = answers.text(GATEWAY).is_none() && imported.report.questions.iter().any(|it| it.rule == GATEWAY);
    if let Some(document) = imported.document.as_ref().filter(|_| is_open && imported.blocker().is_none()) {
        let text = document.print();
        if let Some(gateway) = block_on(find_gateway(&open(options, host.clone(), &text)?, &text))? {
            answers.0.insert(GATEWAY.to_owned(), gateway.to_string());
            imported = pacemaker::translate(files, answers.clone());
        }
    }
    let (report, errors) = checked_report(&imported.report, &answers, Controls::All);
    print(&format!("{report}\n"));
    let document = imported.document.filter(|_| errors == 0);
    let document = document.ok_or_else(|| CcsError::new("nothing was changed: the import has errors"))?;
    Ok((document.print(), ConfSource::Cib { answers: answers.0, previewed: preview_digest(&document) }))
}

pub(super) fn hand_back(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    if !words.is_empty() {
        return Err(options.misused());
    }
    let record = host.fetch(calls::TAKE_OVER_RECORD, &())?.text;
    let record = record.ok_or_else(|| CcsError::new(format!("{} was not taken over from Pacemaker", host.host)))?;
    let nodes = open(options, host, &record)?;
    start(options, &nodes, HandBack { nodes: nodes.names() }, None)
}

fn from_keepalived(options: &Options, host: NodeConnection, wants_gateway: bool) -> Result<String, CcsError> {
    let missing = || CcsError::usage("--take-over keepalived requires -f FILE, the result of --import-keepalived");
    let mut wanted = read(options.file.as_ref().ok_or_else(missing)?)?;
    let rm = wanted.select("/cluster/rm").into_iter().next().ok_or_else(missing)?;
    let text = wanted.print();
    let nodes = open(options, host, &text)?.without_draft()?;
    let mut plan = TakeOverKeepalived { nodes: nodes.names(), text };
    let holders = block_on(plan.holders(&nodes))?;
    let is_running = nodes.host.call(calls::STATUS, &()).is_ok();
    let mut changes = block_on(plan.add_client_checks(&nodes, &holders))?;
    if wants_gateway {
        let running = is_running.then(|| nodes.host.fetch(calls::CONF, &())).transpose()?.map(|conf| conf.text);
        changes.extend(block_on(plan.add_gateway(&nodes, running.as_deref()))?);
    }
    print(&wording::changes(&Vec::from_iter(changes.into_iter().map(Into::into))));
    if !is_running {
        // As with --sync and --startall: the cluster of the file, without its services.
        block_on(plan.check_fencing(&nodes))?;
        wanted.remove(rm);
        let home = StateFolder::open()?;
        let credentials = options.credentials();
        let text = wanted.print();
        let hosts = Hosts::new(options, &home, &credentials);
        hosts.sync_text(&text)?;
        print(&hosts.operate_all(&text, &nodes.host.address, HostOperationKind::Start, false)?);
    }
    start(options, &nodes, plan, None)
}
