//! The order of steps between Pacemaker and rgmanager. At no time do both manage the services, and corosync keeps
//! running.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use imports::pacemaker::{Input, PacemakerFiles, import, successors};
use imports::take_over::{
    PacemakerForecast, Review, Row, TakeOverFacts, TakeOverRecord, TakeOverStep, hand_back_obstacles, has_adopted,
    services_down,
};
use management::api::path;
use reqwest::Method;
use shared::adoption::{Adoption, AdoptionForecast};
use shared::conf::{Document, load_view};
use shared::ids::NodeName;
use shared::sentence::Text;
use shared::status::ClusterStatus;

use super::{Nodes, perform, refuse, status, with_advice};
use crate::ccs::fault::Fault;
use crate::ccs::hosts::{extract_secrets, store_secrets};
use crate::ccs::import::{checked_report, split_answers};
use crate::ccs::options::Options;
use crate::ccs::remote::{QUICK, Remote, STORE};
use crate::ccs::target::{Target, host_conf};
use crate::console::print;

const UNFINISHED: &str = "The services keep running, but nothing may be watching them. \
                          Run the command again, or undo it with: ccs -h HOST --hand-back";

pub(super) fn take_over(options: &Options, host: &Remote, words: &[String]) -> Result<String, Fault> {
    let begun = recorded(host)?;
    let text = match (&options.file, &begun) {
        (Some(file), _) => Target::File(file.clone()).read()?.text,
        (None, Some(text)) => text.clone(),
        (None, None) => translate(host, words)?,
    };
    let mut nodes = Nodes::open(options, &host.address, text)?;
    let facts = nodes.inspect()?;
    if facts.values().all(|facts| facts.runs_pacemaker) {
        let (table, mut problems) = review(&nodes, host, &facts, begun.is_some())?;
        problems.extend(nodes.fencing_problems());
        print(&table);
        refuse("nothing was changed", &problems)?;
        if options.dry_run {
            return Ok("The cluster can be taken over. Nothing was changed.\n".to_owned());
        }
        // A password that is moved later restarts its resource.
        if options.file.is_none() {
            let mut document = Document::parse(&nodes.text).0;
            let secrets = extract_secrets(&mut document);
            nodes.each(|remote| store_secrets(remote, &secrets))?;
            nodes.text = document.print();
        }
        hold(&nodes, host).map_err(with_advice(UNFINISHED))?;
    } else if begun.as_ref() != Some(&nodes.text) || options.dry_run {
        let without = facts.iter().filter(|(_, facts)| !facts.runs_pacemaker);
        refuse(
            "nothing was changed",
            &Vec::from_iter(without.map(|(node, _)| format!("Pacemaker is not running on {node}"))),
        )?;
    }
    let status = switch(&nodes, host).map_err(with_advice(UNFINISHED))?;
    refuse("rgmanager manages the cluster, but not all services run", &services_down(&status))?;
    let lines =
        status.services.iter().map(|it| format!("{}: {} {}\n", it.name, it.state.name(), list(it.running_on())));
    Ok(format!(
        "{}rgmanager manages the cluster. To return, run: ccs -h {} --hand-back\n",
        String::from_iter(lines),
        host.host
    ))
}

fn recorded(host: &Remote) -> Result<Option<String>, Fault> {
    host.fetch(Method::GET, path::TAKE_OVER, None::<&()>, QUICK).map(|TakeOverRecord { text }| text)
}

fn files(host: &Remote) -> Result<PacemakerFiles, Fault> {
    host.fetch(Method::GET, path::PACEMAKER, None::<&()>, QUICK)
}

/// Imports the files of the host, and prints the report.
fn translate(host: &Remote, words: &[String]) -> Result<String, Fault> {
    let (answers, others) = split_answers(words.iter());
    if let Some(word) = others.first() {
        return Err(Fault::usage(format!("unexpected argument '{word}'; running nodes cannot be renamed")));
    }
    let mut imported =
        import(&Input { files: files(host)?, answers: answers.clone(), keeps_node_ids: true, ..Input::default() });
    imported.report.mistakes.retain(|mistake| mistake.rule != "passwords");
    let (report, errors) = checked_report(&imported.report, Some(answers));
    print(&format!("{report}\n"));
    let document = imported.document.filter(|_| errors == 0);
    document.map(|it| it.print()).ok_or_else(|| Fault::new("nothing was changed: the import has errors"))
}

/// The placements side by side, and what forbids the take-over. `has_begun`: maintenance mode is our own.
fn review(
    nodes: &Nodes,
    host: &Remote,
    facts: &BTreeMap<NodeName, TakeOverFacts>,
    has_begun: bool,
) -> Result<(String, Vec<Text>), Fault> {
    let (successors, pacemaker) = (successors(&files(host)?), ask_pacemaker(host)?);
    let running = facts.iter().map(|(node, facts)| (node.clone(), facts.running.clone())).collect();
    let adoption = Adoption { text: nodes.text.clone(), running };
    let forecast: AdoptionForecast = host.fetch(Method::POST, path::TAKE_OVER_FORECAST, Some(&adoption), STORE)?;
    let review = Review { conf: &nodes.conf, successors: &successors, facts, pacemaker: &pacemaker };
    Ok((render(&review.rows(&forecast)), review.objections(&forecast, has_begun)))
}

fn ask_pacemaker(host: &Remote) -> Result<PacemakerForecast, Fault> {
    host.fetch(Method::GET, path::PACEMAKER_FORECAST, None::<&()>, STORE)
}

/// After this, Pacemaker changes nothing, and the review still holds.
fn hold(nodes: &Nodes, host: &Remote) -> Result<(), Fault> {
    nodes.on_all(&TakeOverStep::Prepare { text: nodes.text.clone() })?;
    perform(host, &TakeOverStep::BeginMaintenance)?;
    refuse("the cluster has changed meanwhile", &review(nodes, host, &nodes.inspect()?, true)?.1)
}

fn switch(nodes: &Nodes, host: &Remote) -> Result<ClusterStatus, Fault> {
    nodes.on_all(&TakeOverStep::StopPacemaker)?;
    nodes.on_all(&TakeOverStep::StartRgmanager)?;
    nodes.wait(host, "the cluster to form", has_adopted)
}

pub(super) fn hand_back(options: &Options, host: &Remote) -> Result<String, Fault> {
    let none = || Fault::new(format!("{} was not taken over from Pacemaker", host.host));
    let nodes = Nodes::open(options, &host.address, recorded(host)?.ok_or_else(none)?)?;
    refuse("nothing was changed", &obstacles(&nodes)?)?;
    if let Err(fault) = nodes.on_all(&TakeOverStep::ReleaseServices) {
        // The daemons that are left would fence the other nodes. The first error is the one to report.
        let _ = nodes.on_all(&TakeOverStep::StartRgmanager);
        return Err(fault);
    }
    let advice = "The services keep running, but nothing watches them. Correct this, then run the command again.";
    return_to_pacemaker(&nodes, host).map_err(with_advice(advice))?;
    Ok("Pacemaker manages the cluster.\n".to_owned())
}

fn obstacles(nodes: &Nodes) -> Result<Vec<Text>, Fault> {
    // No daemon runs if an earlier hand-back has released the services.
    let Some((host, status)) = nodes.remotes.iter().find_map(|(_, remote)| Some((remote, status(remote)?))) else {
        return Ok(Vec::new());
    };
    let conf = host_conf(host)?.and_then(|it| load_view(&it.text));
    Ok(conf.map(|conf| hand_back_obstacles(&nodes.conf, &conf, &status)).unwrap_or_default())
}

fn return_to_pacemaker(nodes: &Nodes, host: &Remote) -> Result<(), Fault> {
    nodes.on_all(&TakeOverStep::StartPacemaker)?;
    perform(host, &TakeOverStep::Reprobe)?;
    let (successors, pacemaker, facts) = (successors(&files(host)?), ask_pacemaker(host)?, nodes.inspect()?);
    // An administrator who has ended maintenance mode has accepted the moves.
    if pacemaker.now.is_in_maintenance {
        let review = Review { conf: &nodes.conf, successors: &successors, facts: &facts, pacemaker: &pacemaker };
        let accept = "To accept this instead, run: crm_attribute --name maintenance-mode --update false";
        refuse("Pacemaker stays in maintenance mode", &review.disagreements()).map_err(with_advice(accept))?;
        perform(host, &TakeOverStep::EndMaintenance)?;
    }
    nodes.on_all(&TakeOverStep::DeleteRecord)
}

/// After a loss, only the services that move under either manager.
fn render(rows: &[Row]) -> String {
    let now: BTreeMap<_, _> = rows.iter().filter(|row| row.lost.is_none()).map(|row| (&row.service, row)).collect();
    let stays = |row: &Row| {
        let same = |now: &Row| now.pacemaker == row.pacemaker && now.rgmanager == row.rgmanager;
        row.lost.is_some() && now.get(&row.service).is_some_and(|now| same(now))
    };
    let mut lines = vec![["", "Service", "Pacemaker", "rgmanager", ""].map(str::to_owned)];
    lines.extend(rows.iter().filter(|row| !stays(row)).map(|row| {
        let case = row.lost.as_ref().map_or_else(|| "now".to_owned(), |node| format!("without {node}"));
        let mark = if row.pacemaker == row.rgmanager { "" } else { "differs" };
        [case, row.service.bare().to_owned(), list(&row.pacemaker), list(&row.rgmanager), mark.to_owned()]
    }));
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let widths = [0, 1, 2, 3, 4].map(width);
    let mut text = String::new();
    for line in &lines {
        let cells: Vec<String> = line.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{}", cells.join("  ").trim_end());
    }
    text
}

fn list<'a>(nodes: impl IntoIterator<Item = &'a NodeName>) -> String {
    let names: BTreeSet<&str> = nodes.into_iter().map(NodeName::as_str).collect();
    if names.is_empty() { "-".to_owned() } else { Vec::from_iter(names).join(",") }
}
