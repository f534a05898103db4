//! Lists and finds tasks, and keeps a command from disturbing one, including its own.

use calls::claims::{Claim, Lease};
use calls::tasks::{Progress, TaskCopy};
use model::conf::load_view;
use model::ids::NodeName;
use procedures::clusters::maintenance;
use procedures::runner::claims;
use procedures::{Cluster as _, SavedTask, StepState, View, fence_tests};

use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::connection::target::origin;
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::json;
use crate::clustat::LIMIT;
use crate::cluster::rgmanager_status;

pub(in crate::ccs) fn list(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [] = words else { return Err(options.misused()) };
    let nodes = Nodes::of_host(options, host)?;
    let (leases, view) = block_on(async { Ok((claims::all(&nodes).await?, nodes.view().await)) })?;
    let mut lines = Vec::new();
    json::set("items", serde_json::json!([]));
    for (place, lease @ Lease { holder, title, origin, .. }) in leases.iter().enumerate() {
        let state = if leases[..place].iter().any(|it| it.conflicts_with(lease)) { "waiting" } else { "running" };
        lines.push(row(holder, state, title.as_str(), origin));
    }
    let copies = block_on(async { Ok(nodes.tasks(calls::TASKS).await) })?;
    let has_lease = |id: &String| leases.iter().any(|lease| lease.holder == *id);
    for TaskCopy { id, title, origin, progress, .. } in copies.iter().filter(|copy| !has_lease(&copy.id)) {
        let state = match progress {
            Progress::Running | Progress::Stopping => "running",
            Progress::Interrupted => "interrupted",
            Progress::Failed => "failed",
            Progress::Done | Progress::GivenUp => continue,
        };
        lines.push(row(id, state, title.as_str(), origin));
    }
    let marks = view.live().into_iter().flat_map(|status| &status.evidence).flat_map(|evidence| &evidence.tasks);
    for mark in marks.filter(|mark| !has_lease(&mark.id) && copies.iter().all(|copy| copy.id != mark.id)) {
        lines.push(row(&mark.id, "interrupted", mark.title.as_str(), &mark.origin));
    }
    Ok(if lines.is_empty() { "No task is unfinished.\n".to_owned() } else { lines.concat() })
}

fn row(id: &str, state: &str, title: &str, origin: &str) -> String {
    json::extend("items", [serde_json::json!({"id": id, "state": state, "title": title, "origin": origin})]);
    format!("{id}  {state:<11}  {title}, started by {origin}\n")
}

/// The latest state of a task of `ccs` that has not ended.
pub(in crate::ccs) struct UnfinishedTask {
    pub(in crate::ccs) saved: SavedTask,
    pub(in crate::ccs) nodes: Nodes,
    /// Set if the nodes have received it a moment ago.
    pub(in crate::ccs) running: Option<TaskCopy>,
}

impl UnfinishedTask {
    /// Fails while it runs on another machine. On this one, the lock of its file shows that.
    pub(in crate::ccs) fn stopped(self) -> Result<Self, CcsError> {
        match self.running.as_ref().filter(|copy| copy.origin != origin()) {
            Some(TaskCopy { id, origin, .. }) => Err(CcsError::new(format!(
                "the task {id} is still running ({origin}); if its program has ended, try again in a minute"
            ))),
            None => Ok(self),
        }
    }
}

/// `own`: from this user's file. Another machine may have continued the task since.
pub(in crate::ccs) fn find(
    options: &Options,
    host: NodeConnection,
    id: &str,
    own: Option<SavedTask>,
) -> Result<UnfinishedTask, CcsError> {
    let mut nodes = match &own {
        Some(own) => Nodes::open(options, host, own.addresses.clone())?,
        None => Nodes::of_host(options, host)?,
    };
    // A version is saved through the host.
    if let Some(conf) = nodes.host.call(calls::CONF, &()).ok().and_then(|conf| load_view(&conf.text)) {
        if !nodes.names().iter().any(|name| conf.node(name).is_some()) {
            return Err(CcsError::new(format!("{} is not a node of the task {id}", nodes.host.host)));
        }
        nodes = nodes.of_cluster(&conf);
    }
    let copy = block_on(async { Ok(nodes.tasks(calls::TASK.of(id).optional()).await.pop()) })?;
    let saved = match (
        own.filter(|own| copy.as_ref().is_none_or(|copy| copy.revision < own.revision && !copy.progress.has_ended())),
        &copy,
    ) {
        (Some(own), _) => own,
        (None, None) => {
            return Err(CcsError::new(format!(
                "ccs has no unfinished task {id}; see --lstasks. For a task of luci, use luci"
            )));
        }
        (None, Some(copy)) if copy.progress.has_ended() => {
            return Err(CcsError::new(format!("the task {id} has already ended ({})", copy.origin)));
        }
        (None, Some(copy)) => {
            let unknown = |error| CcsError::new(format!("cannot read the task {id} ({error}); upgrade ccs"));
            SavedTask { addresses: nodes.addresses(), ..SavedTask::parse(&copy.saved).map_err(unknown)? }
        }
    };
    Ok(UnfinishedTask { saved, nodes, running: copy.filter(|copy| copy.progress.is_running()) })
}

/// The nodes that later steps reboot. An interrupted step may have done so already.
pub(super) fn still_rebooted(saved: &SavedTask) -> Vec<NodeName> {
    let reboots = [maintenance::Step::Reboot.name(), fence_tests::Step::PowerCycle.name()];
    let steps = saved.steps.iter().filter(|it| it.state != StepState::Running && it.state != StepState::Done);
    steps.filter(|step| reboots.contains(&step.name.as_str())).filter_map(|step| step.node.clone()).collect()
}

/// Before a node is stopped.
pub(in crate::ccs) fn warn_of_claims(host: &NodeConnection) {
    let leases = host.call(calls::CLAIM, &claims::inquiry()).unwrap_or_default();
    for Lease { title, origin, claim, .. } in leases {
        let node = if let Claim::Node(node) = claim { format!("; it takes {node} down") } else { String::new() };
        warn(format!("a task is in progress: {title}, started by {origin}{node}"));
    }
}

/// The member of the cluster on which this command runs.
pub(in crate::ccs) fn own_node(view: &View) -> Option<NodeName> {
    let own = rgmanager_status::ask(LIMIT).ok()?.nodes.into_iter().find(|node| node.local && node.boot_id.is_some())?;
    (view.node(&own.name)?.boot_id == own.boot_id).then_some(own.name)
}

pub(in crate::ccs) fn own_node_of(nodes: &Nodes) -> Result<Option<NodeName>, CcsError> {
    Ok(own_node(&block_on(async { Ok(nodes.view().await) })?))
}

/// A fencing test or a drill of its own machine would end there, without a result.
pub(in crate::ccs) fn refuse_own_reboot(nodes: &Nodes, rebooted: &[NodeName]) -> Result<(), CcsError> {
    if rebooted.is_empty() {
        return Ok(());
    }
    let own = own_node_of(nodes)?.filter(|own| rebooted.contains(own));
    own.map_or(Ok(()), |own| {
        Err(CcsError::new(format!(
            "this command runs on {own}, and would end when {own} reboots; nothing was changed.\n\
             Leave out {own} here, and run the command for {own} on another node. Or use luci."
        )))
    })
}
