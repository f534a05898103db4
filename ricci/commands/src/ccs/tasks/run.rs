//! Runs any procedure and prints it. A task that fails or is interrupted ends with the command that continues it.

use std::os::unix::fs::MetadataExt as _;

use calls::tasks::{Progress, TaskCopy};
use model::conf::edit::{Edit, apply_all};
use model::conf::{Document, load_view};
use model::ids::NodeName;
use procedures::drills::{DrillRecord, DrillResult};
use procedures::{Cluster, NoteKey, Plan, RunOutcome, SavedTask, Task as _};
use tokio::signal::unix::{SignalKind, signal};

use super::journal::{Journal, TaskFile};
use super::list::{self, UnfinishedTask};
use super::{hand_over, progress};
use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, ask_password, block_on, runtime};
use crate::ccs::connection::target::{self, Target, refuse_errors};
use crate::ccs::fault::CcsError;
use crate::ccs::wording;
use crate::cluster::request;
use crate::terminal::{clock, console};

/// Fails if the procedure cannot begin now, unless it will wait in line; returns whether it will.
pub(in crate::ccs) fn admit(nodes: &Nodes, plan: &Plan) -> Result<bool, CcsError> {
    block_on(procedures::admit(plan.procedure(), &plan.procedure().steps(), nodes))
}

/// Prints the failed trials of the services that the procedure moves.
pub(in crate::ccs) fn warn_of_trials(nodes: &Nodes, plan: &Plan) -> Result<(), CcsError> {
    let moves = plan.procedure().moves();
    if !moves.is_empty()
        && let Some(status) = runtime()?.block_on(nodes.view()).live()
    {
        request::warn_of_trials(status, &moves);
    }
    Ok(())
}

/// Returns the last lines of the output. With `--dry-run`, it only checks. `secret` is not saved.
pub(in crate::ccs) fn start(
    options: &Options,
    nodes: &Nodes,
    plan: impl Into<Plan>,
    secret: Option<String>,
) -> Result<String, CcsError> {
    let plan = plan.into();
    warn_of_trials(nodes, &plan)?;
    if options.dry_run {
        return predict(nodes, &plan);
    }
    let file = TaskFile::lock(&uuid::Uuid::new_v4().simple().to_string()[..12])?;
    let saved = SavedTask::new(plan.clone(), nodes.addresses(), clock::now());
    run(&plan, nodes, Journal::new(file, saved, nodes, options, secret))
}

/// The stop of a service ends the programs that use its folder, and that could be this one.
/// A new folder leaves the user's shell among the originals, where no edit has an effect.
pub(in crate::ccs) fn outside_directory(task: impl FnOnce() -> Result<String, CcsError>) -> Result<String, CcsError> {
    let directory = std::env::current_dir().unwrap_or_default();
    let device = || std::fs::metadata(&directory).ok().map(|about| about.dev());
    let before = device();
    std::env::set_current_dir("/").map_err(|error| CcsError::new(format!("cannot change to /: {error}")))?;
    let done = task();
    if device() != before {
        let command = management::formats::commands::line(["cd", &directory.to_string_lossy()]);
        console::complain(&format!("Your shell is still in the former directory. Run: {command}"));
    }
    done
}

/// `--dry-run`: runs the checks that come before the first step.
pub(in crate::ccs) fn predict(nodes: &Nodes, plan: &Plan) -> Result<String, CcsError> {
    let waits = if admit(nodes, plan)? { "The task would wait for another one. " } else { "" };
    Ok(format!("{waits}Nothing was changed.\n"))
}

/// `--retry`.
pub(in crate::ccs) fn retry(options: &Options, host: NodeConnection, id: &str) -> Result<String, CcsError> {
    let file = TaskFile::lock(id)?;
    let UnfinishedTask { saved, mut nodes, .. } = list::find(options, host, id, file.read()?)?.stopped()?;
    let plan = saved.plan.clone();
    if !matches!(plan, Plan::Maintenance(_)) {
        list::refuse_own_reboot(&nodes, &list::still_rebooted(&saved))?;
    }
    let mut secret = None;
    if let Plan::Storage(storage) = &plan {
        nodes.uses_draft = storage.copy.is_none();
        secret = chap_password(&storage.plan)?;
    }
    outside_directory(|| run(&plan, &nodes, Journal::new(file, saved, &nodes, options, secret)))
}

/// `--canceltask`: stops a task that runs or waits, as Ctrl-C does, or ends one that has stopped.
pub(in crate::ccs) fn cancel(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [id] = words else { return Err(options.misused()) };
    let file = TaskFile::lock(id);
    let found = list::find(options, host, id, file.as_ref().map_or(Ok(None), TaskFile::read)?)?;
    if let Some(copy) = found.running.clone().filter(|copy| file.is_err() || copy.origin != target::origin()) {
        let text = format!("Asked {} to stop the task. To see the result, use --lstasks.\n", copy.origin);
        runtime()?.block_on(found.nodes.keep_task(&TaskCopy { progress: Progress::Stopping, ..copy }));
        return Ok(text);
    }
    let plan = found.saved.plan.clone();
    let nodes = &found.nodes;
    let journal = Journal::new(file?, found.saved, nodes, options, None);
    block_on(journal.share(Progress::Running))?;
    let undone = block_on(undo(&plan, nodes, &journal));
    block_on(journal.share(if undone.is_ok() { Progress::GivenUp } else { Progress::Failed }))?;
    undone?;
    journal.file.remove();
    let lines = ["The task is canceled. To see the state of the nodes and services, run: clustat"]
        .into_iter()
        .chain(aftermath(&plan, &journal)?);
    Ok(lines.flat_map(|line| [line, "\n"]).collect())
}

/// A signal ends the wait for the nodes.
async fn undo(plan: &Plan, nodes: &Nodes, journal: &Journal<'_>) -> procedures::Result<()> {
    tokio::select! {
        () = interruption() => Err(procedures::Failure::Canceled),
        taken_over = journal.keep_alive(false) => taken_over,
        undone = Box::pin(procedures::cancel(plan.procedure(), nodes, journal)) => undone,
    }
}

fn aftermath(plan: &Plan, journal: &Journal<'_>) -> Result<Option<&'static str>, CcsError> {
    let steps = block_on(journal.steps())?;
    let open = steps.iter().find(|step| step.state != procedures::StepState::Done && journal.has_begun());
    Ok(open.and_then(|step| wording::aftermath(plan, step)))
}

pub(in crate::ccs) fn chap_password(plan: &management::setup::storage::Plan) -> Result<Option<String>, CcsError> {
    match plan {
        management::setup::storage::Plan::LogIn { target, user: Some(_), .. } => ask_password(target).map(Some),
        _ => Ok(None),
    }
}

async fn interruption() {
    match (signal(SignalKind::interrupt()), signal(SignalKind::terminate())) {
        (Ok(mut interrupt), Ok(mut terminate)) => tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        },
        _ => std::future::pending().await,
    }
}

fn run(plan: &Plan, nodes: &Nodes, journal: Journal<'_>) -> Result<String, CcsError> {
    let own_node = if matches!(plan, Plan::Maintenance(_)) { list::own_node_of(nodes)? } else { None };
    let journal = journal.on_node(own_node);
    if journal.node_to_leave().is_none()
        && let Some(closing) = run_here(plan, nodes, &journal)?
    {
        return Ok(closing);
    }
    match journal.node_to_leave() {
        Some(own) => run_elsewhere(nodes, journal, &own),
        None => Err(CcsError::new("interrupted")),
    }
}

fn run_elsewhere(nodes: &Nodes, journal: Journal<'_>, own: &NodeName) -> Result<String, CcsError> {
    block_on(journal.share(Progress::Interrupted))?;
    let id = journal.id().to_owned();
    let saved = journal.into_saved();
    let successor = block_on(hand_over::start_elsewhere(nodes, &id, &saved, own)).map_err(|error| {
        CcsError::new(format!(
            "this command would end when {own} reboots, and no other node can continue the task ({}).\n\
             To continue, run on another machine: ccs -h {own} --retry {id}",
            error.text
        ))
    })?;
    console::print(&hand_over::announcement(&id, own, &successor));
    runtime()?.block_on(async {
        // The reboot closes the terminal, and ends this program with a signal. The task is not affected.
        let _ignored = signal(SignalKind::hangup());
        console::outlive_terminal();
        tokio::select! {
            () = interruption() => Ok(format!("The task {id} continues on {successor}.\n")),
            end = Box::pin(hand_over::follow(nodes, &id, saved, &successor)) => Ok(end.map(|()| String::new())?),
        }
    })
}

/// `None`: the task has stopped before the turn of this node.
fn run_here(plan: &Plan, nodes: &Nodes, journal: &Journal<'_>) -> Result<Option<String>, CcsError> {
    let procedure = plan.procedure();
    block_on(journal.share(Progress::Running))?;
    let end = runtime()?.block_on(async {
        // A task that ended with its terminal could leave a service stopped.
        let _ignored = signal(SignalKind::hangup());
        console::outlive_terminal();
        tokio::select! {
            biased;
            () = interruption() => None,
            stopped = journal.keep_alive(true) => stopped.err().map(Err),
            end = Box::pin(procedures::run(procedure, nodes, journal)) => Some(end),
            never = progress::name_long_steps(journal) => match never {},
        }
    });
    if matches!(end, Some(Ok(RunOutcome::Stopped))) {
        return Ok(None);
    }
    let is_interrupted = !matches!(end, Some(Ok(RunOutcome::Done | RunOutcome::Failed(_)) | Err(_)));
    let mut undone = Ok(());
    if is_interrupted {
        undone = runtime()?.block_on(undo(plan, nodes, journal));
    }
    block_on(journal.share(match end {
        Some(Ok(RunOutcome::Done)) => Progress::Done,
        _ if !journal.has_begun() || !procedure.can_retry() => Progress::GivenUp,
        _ if is_interrupted => Progress::Interrupted,
        _ => Progress::Failed,
    }))?;
    progress::note_steps(journal.id(), &block_on(journal.steps())?);
    let mut lines = match end {
        Some(Ok(RunOutcome::Done)) => {
            journal.file.remove();
            return closing(plan, nodes, journal).map(Some);
        }
        Some(Ok(RunOutcome::Failed(failures))) if !journal.has_begun() => {
            journal.file.remove();
            return Err(failures
                .into_iter()
                .next()
                .map_or_else(|| CcsError::new("nothing was changed"), |(_, it)| it.into()));
        }
        Some(Ok(RunOutcome::Failed(failures))) => {
            let lines = failures.iter().map(|(step, error)| {
                let label = wording::label(step);
                let place = wording::place(step);
                wording::titled(&format!("\"{label}\" failed{place}"), &wording::failure(error))
            });
            lines.collect()
        }
        Some(Err(error)) => vec![wording::failure(&error)],
        Some(Ok(_)) | None => {
            ["interrupted".to_owned()].into_iter().chain(undone.as_ref().err().map(wording::failure)).collect()
        }
    };
    if !journal.has_begun() {
        lines.push("Nothing was changed.".to_owned());
    } else if procedure.can_retry() {
        lines.extend(aftermath(plan, journal)?.map(str::to_owned));
        let command = format!("{} --retry {}", nodes.host.ccs(), journal.id());
        lines.push(format!("The steps above are done. To continue, run: {command}"));
        return Err(CcsError { is_interruption: is_interrupted, ..CcsError::new(lines.join("\n")) });
    } else {
        lines.push("The cluster recovers by itself, but services are not moved back; see clustat.".to_owned());
    }
    journal.file.remove();
    Err(CcsError { is_interruption: is_interrupted, ..CcsError::new(lines.join("\n")) })
}

fn closing(plan: &Plan, nodes: &Nodes, journal: &Journal<'_>) -> Result<String, CcsError> {
    let services = || {
        let view = runtime()?.block_on(nodes.view());
        let all = view.live().into_iter().flat_map(|status| &status.services);
        let lines = all.map(|it| format!("{}: {} {}\n", it.name, it.state.name(), wording::list(it.running_on())));
        Ok::<String, CcsError>(lines.collect())
    };
    Ok(match plan {
        Plan::DestroyCluster(_) => "Deleted the configuration and the key on all nodes.\n".to_owned(),
        Plan::Witness(witness) if witness.host.is_none() => {
            format!(
                "{} has no witness now.\n",
                load_view(&block_on(nodes.conf())?).map(|it| it.name).unwrap_or_default()
            )
        }
        Plan::TakeOver(_) => {
            format!(
                "{}rgmanager manages the cluster. To return, run: ccs -h {} --hand-back\n",
                services()?,
                nodes.host.host
            )
        }
        Plan::HandBack(_) => "Pacemaker manages the cluster.\n".to_owned(),
        Plan::Keepalived(_) => format!("{}rgmanager manages the addresses.\n", services()?),
        Plan::Drill(_) => {
            let record: Option<DrillRecord> =
                journal.noted(NoteKey::Drill).and_then(|note| serde_json::from_value(note).ok());
            if record.is_none_or(|record| record.result != DrillResult::AsPredicted) {
                return Err(CcsError::new("the result differs from the prediction"));
            }
            "The cluster did what was predicted, and the services are back in place.\n".to_owned()
        }
        _ => String::new(),
    })
}

/// The cluster would refuse them only when the service is saved, after the nodes were prepared. Its other findings can
/// be about what does not exist yet.
pub(in crate::ccs) fn refuse_used_addresses(
    options: &Options,
    nodes: &Nodes,
    edits: impl FnOnce(&str) -> procedures::Result<Vec<Edit>>,
) -> Result<(), CcsError> {
    let text = block_on(nodes.conf())?;
    let mut document = Document::parse(&text).0;
    apply_all(&mut document, &edits(&text)?).map_err(|(_, error)| error)?;
    let mut findings = Target::Host(nodes.host.clone()).objections(&document.print(), options.despite_agents)?;
    findings.retain(|finding| ["address-in-use", "address-taken"].contains(&finding.rule.as_str()));
    refuse_errors(&findings)
}
