//! `ccs --backupcluster` writes the `archive` of a cluster (`backup`), and `ccs --rebuildcluster` creates the cluster
//! from it on fresh nodes. Both list the data that the archive cannot bring back (`exclusions`).
//!
//! A rebuild has a `review`, the `preparation` of each node, the start, the restore of the `databases`, and an
//! `outcome`. The start and the restore are procedures. The preparation is none, because a task is saved and copied, and
//! must not contain secrets. As with `--setup`, the same command continues after an interruption.

pub mod archive;
pub(super) mod backup;
mod databases;
mod exclusions;
mod outcome;
mod preparation;
mod review;
mod source;

use std::time::{Duration, Instant};

use calls::rebuild::RebuildAction;
use management::setup::databases::backups::state_text;
use model::ids::NodeName;
use model::status::ClusterStatus;
use procedures::clusters::join::CreateCluster;
use procedures::{Cluster as _, View};

use self::review::Review;
use self::source::RebuildSource;
use super::command_line::options::Options;
use super::connection::cluster::Nodes;
use super::connection::remote::block_on;
use super::fault::{CcsError, warn};
use super::tasks::run::start;
use super::wording;
use crate::terminal::console::print;

/// How long a new cluster may take to start its services.
const STATUS_WAIT: Duration = Duration::from_secs(60);

pub(super) fn run(options: &Options) -> Result<String, CcsError> {
    let [path] = &options.words[..] else { return Err(options.misused()) };
    if options.host.is_some() || options.sync || options.activate || options.backup {
        return Err(CcsError::usage(
            "--rebuildcluster connects to the nodes of the archive; leave out -h, -b, --sync and --activate",
        ));
    }
    let source = RebuildSource::read(path.as_ref(), options.file.as_deref())?;
    let conf = &source.conf;
    let created = state_text::time(source.archive.created);
    print(&format!("Archive of {} from {created}, configuration version {}.\n", conf.name, conf.version));
    let review = Review::of(options, &source)?;
    print(&wording::changes(&review.changes(&source)));
    if options.dry_run {
        let exclusions = exclusions::render(conf, &source.archive);
        return Ok(format!("{exclusions}The repositories were not checked. Nothing was changed.\n"));
    }
    let unrestored = carry_out(options, &source, &review).map_err(|fault| with_repetition(&fault.text))?;
    let failing = outcome::report(&source, &review.nodes)?;
    if !unrestored.is_empty() {
        return Err(with_repetition(&[failing, unrestored].concat().join("\n")));
    }
    review.targets.iter().try_for_each(|target| source.step(&target.remote, RebuildAction::End))?;
    if !failing.is_empty() {
        return Err(CcsError::new(format!("the cluster is rebuilt, but {}", failing.join("\n"))));
    }
    Ok(String::new())
}

/// A retry would finish only one part of the rebuild.
fn with_repetition(error: &str) -> CcsError {
    let lines = Vec::from_iter(error.lines().filter(|line| !line.contains(" --retry ")));
    CcsError::new(format!("{}\nTo finish the rebuild, repeat this command.", lines.join("\n")))
}

/// Returns why databases are not restored. The other services run without them.
fn carry_out(options: &Options, source: &RebuildSource, review: &Review) -> Result<Vec<String>, CcsError> {
    let nodes = &review.nodes;
    for target in review.targets.iter().filter(|target| !target.is_prepared) {
        preparation::prepare(source, target)?;
    }
    if review.is_stopped() {
        databases::refuse_other_writers(source, nodes)?;
    }
    if review.is_stopped() && source.conf.has_fence_methods() {
        let creation = CreateCluster { nodes: nodes.names() };
        let (problems, _) = block_on(async { Ok(creation.query_devices(nodes, &source.conf).await) })?;
        problems.iter().for_each(warn);
    }
    if review.targets.iter().any(|target| !target.is_running) {
        // The first node of the procedure provides the key.
        let is_needed = |target: &&review::TargetNode| !target.is_running || target.remote.host == nodes.host.host;
        let names: Vec<NodeName> = review.targets.iter().filter(is_needed).map(|it| it.name.clone()).collect();
        start(options, nodes, CreateCluster { nodes: names }, None)?;
    }
    databases::restore_all(options, source, review)
}

fn wait_for(nodes: &Nodes, test: impl Fn(&ClusterStatus) -> bool) -> Result<View, CcsError> {
    wait_within(nodes, STATUS_WAIT, test)
}

/// The first view whose status passes the test, or the last one after the time limit.
fn wait_within(nodes: &Nodes, limit: Duration, test: impl Fn(&ClusterStatus) -> bool) -> Result<View, CcsError> {
    let begun = Instant::now();
    block_on(async {
        loop {
            let view = nodes.view().await;
            if view.live().is_some_and(&test) || begun.elapsed() >= limit {
                return Ok(view);
            }
            nodes.wait(limit, Some(view.revision)).await;
        }
    })
}
