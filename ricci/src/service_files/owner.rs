//! The owner of a service makes a version of its edits, once they have ended and the service is healthy with them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use commands::terminal::clock;
use futures_util::future::join_all;
use machine::packages;
use management::wire::service_files::{file_list, file_names, source_command, sync_command};
use model::conf::services::service_files::write_paths;
use model::ids::NodeName;
use model::rhel6_text::shell_word;
use model::sentence;
use model::sentence::Sentence;
use model::status::FileSource;
use node::service_files::messages::{ScanResponse, ScanTrigger};
use node::service_files::version::{Tree, changed};
use node::service_files::{Result, is_changing};

use super::conflicts::{of_conflict, of_held, removed_roots, with_sync_command};
use super::context::{Context, ScanHistory, lock};
use super::local::edits::Edits;
use super::local::replica::{Replica, UnappliedVersion};
use super::local::rules::Conflict;
use super::peer::Question;
use super::served;

const RETEST: Duration = Duration::from_secs(30);
/// The ricci of a node that has just joined may still be starting.
const HAND_OVER_RETRIES: Duration = Duration::from_secs(3);

/// What is about to become a version.
struct Candidate {
    disk: Arc<Tree>,
    /// The same without the files that never rest.
    tree: Arc<Tree>,
    /// Files that change during the test are left out too.
    is_restless: bool,
}

pub(super) async fn look(ctx: &Context, memory: &mut ScanHistory, occasion: ScanTrigger) -> Result<ScanResponse> {
    // A new version deletes the contents that only the offered one had.
    memory.offered = None;
    let (missed, has_conflict) = ctx.replica(unsettled).await?;
    let mut seen = look_at_edits(ctx, memory, occasion, has_conflict).await?;
    let of_servers = Box::pin(served::observe(ctx, memory)).await?;
    if seen == ScanResponse::Fine {
        seen = of_servers;
    }
    Ok(if matches!(seen, ScanResponse::Problem { .. }) || missed == ScanResponse::Fine { seen } else { missed })
}

/// What this node still lacks of the former owner's files, and whether it had its own edits as a standby.
fn unsettled(replica: &mut Replica, ctx: &Context) -> Result<(ScanResponse, bool)> {
    let Some(UnappliedVersion { id, names, has_conflict }) = replica.unsettled() else {
        return Ok((ScanResponse::Fine, false));
    };
    let version = Arc::new(replica.version(&id)?);
    let is_missed = replica.current().is_none_or(|current| !current.includes(&version));
    let plan = replica.plan(&ctx.files, Arc::clone(&version), &ctx.node_names(&names), None)?.plan;
    let name = ctx.name.bare();
    let owner = &ctx.me;
    let node = &version.about.node;
    if is_missed && plan.conflict == Some(Conflict::Forked) {
        return Ok((of_conflict(ctx, [node, owner, owner], Conflict::Forked, &plan.take), has_conflict));
    }
    if is_missed && !plan.take.is_empty() && plan.held.is_empty() {
        let cause = sentence!(
            "{name} runs on {owner}, where these files are older than on {node}: {files}",
            name,
            owner,
            node,
            files = file_list(&plan.take)
        );
        let source = FileSource { version: id, ..FileSource::of(owner) };
        let remedy =
            sentence!("Copy the newer files to the node that runs the service, then reload the server program.")
                .with_command(sentence!("Run:"), source_command(&ctx.name, &source));
        return Ok((ScanResponse::Problem { cause, remedy, source: Some(source) }, has_conflict));
    }
    let has_conflict = has_conflict && !plan.take.is_empty();
    // With a version of its own, the standbys compare the files that this node really has.
    let is_compared = replica.current().is_some_and(|current| !is_missed && current.id() != id);
    if !has_conflict && (plan.held.is_empty() || is_compared) {
        return replica.settle().map(|()| (ScanResponse::Fine, false));
    }
    Ok((of_held(ctx, [owner, node], &plan, &version), has_conflict))
}

async fn look_at_edits(
    ctx: &Context,
    memory: &mut ScanHistory,
    occasion: ScanTrigger,
    has_conflict: bool,
) -> Result<ScanResponse> {
    let scan = ctx.replica(|replica, ctx| {
        let disk = replica.scan(&ctx.files)?;
        Ok(replica.edits(&ctx.files, &disk).map(|_| (replica.recorded(), disk)))
    });
    let found = scan.await?;
    let now = Instant::now();
    let earlier = memory.edited.take();
    let Some((recorded, disk)) = found else { return Ok(ScanResponse::Fine) };
    let edited = memory.edited.insert(earlier.unwrap_or_else(|| Edits::new(recorded, now)));
    edited.note(Arc::clone(&disk), now);
    let restless = edited.restless();
    if occasion == ScanTrigger::Routine && !edited.have_ended() && restless.is_empty() {
        return Ok(ScanResponse::Editing);
    }
    let is_restless = !restless.is_empty();
    let rest = of_restless(ctx, &edited.to_blame(restless.clone()));
    let choose = ctx.replica(move |replica, ctx| {
        // A move is the last chance for every file.
        let tree =
            replica.without(Arc::clone(&disk), if occasion == ScanTrigger::Move { Vec::new() } else { restless });
        let edits = replica.edits(&ctx.files, &tree);
        let vanished = replica.vanished(&ctx.files, &tree);
        Ok(edits.map(|edits| (edits, vanished, Candidate { disk, tree, is_restless })))
    });
    let Some((edits, vanished, candidate)) = choose.await? else { return Ok(rest) };
    let removed = removed_roots(ctx, &edits, &candidate.disk);
    let recorded = match vanished {
        Some(path) => Err(sentence!("{path} is missing or empty", path)),
        None if has_conflict => Err(sentence!("the changes were made while the service was not running on this node")),
        None => record(ctx, memory, candidate, occasion).await,
    };
    let Err(why) = recorded else { return Ok(if memory.edited.is_some() { rest } else { ScanResponse::Fine }) };
    let name = ctx.name.bare();
    let node = &ctx.me;
    let purpose = sentence!("If the files are correct and you want to copy them anyway, run:");
    Ok(ScanResponse::Problem {
        cause: sentence!(
            "The changes to {files} on {node} are not copied to the failover nodes of {name}: {why}",
            name,
            files = file_list(&edits),
            node,
            why
        ),
        remedy: with_sync_command(ctx, sentence!("Remove the cause."), purpose, node, &removed),
        source: None,
    })
}

fn of_restless(ctx: &Context, paths: &[String]) -> ScanResponse {
    let Some(path) = paths.first() else { return ScanResponse::Fine };
    let except = write_paths(&ctx.files.except.iter().chain([path]).cloned().collect()).unwrap_or_default();
    let name = ctx.name.bare();
    let node = &ctx.me;
    let files = file_list(paths);
    ScanResponse::Problem {
        cause: sentence!(
            "These files of {name} are not copied to the failover nodes, because they change constantly on \
                 {node}: {files}",
            name,
            node,
            files
        ),
        remedy: sentence!("All other files of the service are still synchronized.").with_command(
            sentence!("If the server itself writes these files, exclude them one at a time, starting with:"),
            format!("{} except={}", sync_command(&ctx.name, node), shell_word(&except)),
        ),
        source: None,
    }
}

fn obstacle(ctx: &Context, occasion: ScanTrigger) -> Option<Sentence> {
    let own = ctx.shown().filter(|_| ctx.owner() == Some(&ctx.me));
    match own.filter(|service| service.is_served() || occasion == ScanTrigger::Move) {
        None => Some(sentence!("the service is not answering clients on that node")),
        Some(service) if service.frozen => Some(sentence!("the service is frozen")),
        Some(_) => packages::is_working().then(|| sentence!("packages are being installed")),
    }
}

async fn record(ctx: &Context, memory: &mut ScanHistory, candidate: Candidate, occasion: ScanTrigger) -> Result<()> {
    let Candidate { disk, tree, is_restless } = candidate;
    memory
        .rejected
        .take_if(|(failed, _, at)| *failed != tree || at.elapsed() > RETEST || occasion != ScanTrigger::Routine);
    if let Some(why) = obstacle(ctx, occasion).or(memory.rejected.clone().map(|(_, why, _)| why)) {
        return Err(why);
    }
    if let Some(failure) = ctx.test().await?.first() {
        let why = sentence!("the changed files fail a test: {failure}", failure);
        memory.rejected = Some((tree, why.clone(), Instant::now()));
        return Err(why);
    }
    obstacle(&ctx.renewed().await?, occasion).map_or(Ok(()), Err)?;
    Box::pin(served::failed_reload(ctx)).await?.map_or(Ok(()), Err)?;
    let record = ctx.replica(move |replica, ctx| {
        let latest = replica.scan(&ctx.files)?;
        let untested = changed(&latest, &disk);
        if let Some(path) = untested.first().filter(|_| !is_restless) {
            return Err(is_changing(path));
        }
        let version = replica.record(&ctx.files, replica.without(tree, untested), &[], clock::now())?;
        Ok((version.about.clone(), version.tree == latest))
    });
    let (about, is_whole) = record.await?;
    tracing::info!(
        "recorded version {} of the files of {}: {}",
        about.id,
        ctx.name,
        file_names(&about.changed, about.changed_count)
    );
    // The version can have new links.
    *lock(&ctx.kept.proposed) = None;
    memory.edited.take_if(|_| is_whole);
    if occasion == ScanTrigger::Routine {
        announce(ctx);
    }
    Ok(())
}

/// A standby that misses this finds the version at its next look.
fn announce(ctx: &Context) {
    for node in ctx.others() {
        let ctx = ctx.clone();
        let node = node.clone();
        tokio::spawn(async move { drop(Box::pin(ctx.ask::<ScanResponse>(&node, Question::Fetch)).await) });
    }
}

/// Has the standbys look now, and returns the first problem. Their own alarms would come after the move.
pub(super) async fn hand_over(ctx: &Context) -> ScanResponse {
    let all = join_all(ctx.others().into_iter().map(|node| hand_to(ctx, node))).await;
    all.into_iter()
        .find(|seen| matches!(seen, ScanResponse::Problem { .. } | ScanResponse::Unchecked(_)))
        .unwrap_or(ScanResponse::Fine)
}

async fn hand_to(ctx: &Context, node: &NodeName) -> ScanResponse {
    let begun = Instant::now();
    loop {
        let seen = Box::pin(ctx.ask(node, Question::Follow)).await.unwrap_or_else(ScanResponse::Unchecked);
        if !matches!(seen, ScanResponse::Unchecked(_)) || begun.elapsed() > HAND_OVER_RETRIES {
            return seen;
        }
        tokio::time::sleep(HAND_OVER_RETRIES / 6).await;
    }
}
