//! Fetches the version of another node, writes it, tests it, and goes back if it fails here. Only `spares` reload.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use commands::terminal::clock;
use machine::atomic_files::off_loop;
use machine::packages::{self, Packages};
use management::wire::service_files::file_list;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use node::service_files::Result;
use node::service_files::change::interrupted;
use node::service_files::messages::{ScanResponse, ScanTrigger};
use node::service_files::version::Version;

use super::conflicts::{of_conflict, of_held, removed_roots, with_sync_command};
use super::context::{Context, ScanHistory, lock};
use super::local::replica::{IncomingVersion, Replica};
use super::local::rules::Conflict;
use super::peer::{Offer, Question};
use super::{served, spares};

/// Each attempt puts the files in place for the time of their test.
const RETRY: Duration = Duration::from_secs(60);

/// The current version of a node, with its contents in the store. `None`: it has none for the declared paths yet.
pub(super) async fn fetch(
    ctx: &Context,
    memory: &mut ScanHistory,
    node: &NodeName,
) -> Result<Option<(Arc<Version>, Offer)>> {
    memory.offered.take_if(|version| version.files != ctx.files);
    let known = memory.offered.as_ref().map(|version| version.id().to_owned());
    let mut offer: Offer = ctx.ask(node, Question::Offer { known }).await?;
    if let Some(version) = offer.version.take() {
        memory.offered = None;
        if !version.fits(&ctx.files) {
            return Err(sentence!("cluster.conf on {node} has a different list of paths to synchronize", node));
        }
        let wanted = Arc::clone(&version);
        ctx.replica(move |replica, _| {
            replica.prune(Some(&wanted));
            Ok(())
        })
        .await?;
        Box::pin(fetch_contents(ctx, node, &version)).await?;
        memory.offered = Some(version);
    }
    Ok(memory.offered.clone().filter(|_| offer.id.is_some()).map(|version| (version, offer)))
}

pub(super) async fn fetch_contents(ctx: &Context, node: &NodeName, version: &Arc<Version>) -> Result<()> {
    let wanted = Arc::clone(version);
    let places = ctx.replica(move |replica, _| Ok(replica.missing(&wanted))).await?;
    let texts: Vec<String> = ctx.ask(node, Question::Contents { id: version.id().to_owned(), places }).await?;
    let store = ctx.store.clone();
    // A content that is damaged is missed when it is needed.
    off_loop(move || store.add(&texts.iter().flat_map(|text| STANDARD.decode(text)).collect::<Vec<_>>())).await
}

/// `adopts`: the version becomes the current one; otherwise its files count as edits.
pub(super) async fn take(ctx: &Context, taking: IncomingVersion, adopts: bool) -> Result<()> {
    if taking.plan.take.is_empty() {
        return ctx.replica(move |replica, _| if adopts { replica.adopt(&taking) } else { Ok(()) }).await;
    }
    let id = taking.version.id().to_owned();
    let files = file_list(&taking.plan.take);
    if let Err(why) = Box::pin(write_unless_worse(ctx, &taking, adopts)).await {
        return Box::pin(ctx.store.undo()).await.and(Err(why));
    }
    lock(&ctx.kept.reviews).note_copy(&taking);
    tracing::info!("took version {id} of the files of {}: {files}", ctx.name);
    Box::pin(spares::reload(ctx)).await;
    Ok(())
}

/// The former files are tested only if the new ones fail, which is rare.
async fn write_unless_worse(ctx: &Context, taking: &IncomingVersion, adopts: bool) -> Result<()> {
    let mut failures = Box::pin(write_and_test(ctx, taking.clone(), adopts, &[])).await?;
    if !failures.is_empty() {
        Box::pin(ctx.store.undo()).await?;
        let before = ctx.test().await?;
        failures.retain(|failure| !before.contains(failure));
        if failures.is_empty() {
            failures = Box::pin(write_and_test(ctx, taking.clone(), adopts, &before)).await?;
        }
    }
    failures.first().map_or(Ok(()), |failure| Err(sentence!("the changed files fail a test: {failure}", failure)))
}

/// Returns the failures beyond those `before`. Without any, the change is complete.
async fn write_and_test(ctx: &Context, taking: IncomingVersion, adopts: bool, before: &[Text]) -> Result<Vec<Text>> {
    // A start after this line changes the mark, and one before it shows in the status.
    let start = ctx.store.last_start();
    let store = ctx.store.clone();
    let now = ctx.renewed().await?;
    if now.owner() != ctx.owner() || now.files != ctx.files || now.is_changing_here() {
        return Err(interrupted());
    }
    let may_go_on = move || store.last_start() == start;
    let written = taking.clone();
    let may_write = may_go_on.clone();
    let change = ctx.replica(move |replica, _| replica.apply(&written, clock::now(), &may_write)).await?;
    Box::pin(change.reload_units()).await?;
    let mut failures = ctx.test().await?;
    failures.retain(|failure| !before.contains(failure));
    if failures.is_empty() {
        ctx.replica(move |replica, _| replica.complete(adopts.then_some(&taking), &change, &may_go_on)).await?;
    }
    Ok(failures)
}

pub(super) async fn look(
    ctx: &Context,
    memory: &mut ScanHistory,
    owner: &NodeName,
    occasion: ScanTrigger,
) -> Result<ScanResponse> {
    memory.edited = None;
    if !ctx.may_run_on(&ctx.me) {
        return Ok(ScanResponse::Fine);
    }
    // The owner reports why it has no version.
    let Some((version, offer)) = Box::pin(fetch(ctx, memory, owner)).await? else { return Ok(ScanResponse::Later) };
    memory.chosen.take_if(|(chosen, at)| version.includes(chosen) || at.elapsed() > RETRY);
    if memory.chosen.is_some() {
        return Ok(ScanResponse::Later);
    }
    let names = ctx.node_names(&offer.names);
    let offered = Arc::clone(&version);
    let taking = ctx.replica(move |replica, ctx| replica.plan(&ctx.files, offered, &names, None)).await;
    let taking = taking.inspect_err(|_| memory.offered = None)?;
    let plan = taking.plan.clone();
    let tree = Arc::clone(&version.tree);
    let removed = removed_roots(ctx, &plan.take, &tree);
    // What an upgrade has changed on one node is no edit.
    let upgrade = upgrade(owner, &offer, &plan.take).await;
    if !plan.is_whole() && (upgrade.is_none() || plan.conflict == Some(Conflict::Newer)) {
        // The service may have arrived since the status of this look. Then the edits are those of its owner.
        if ctx.renewed().await?.owner() != Some(owner) {
            return Ok(ScanResponse::Later);
        }
        let owner = owner.clone();
        return ctx.replica(move |replica, ctx| decline(replica, ctx, &owner, &taking, offer)).await;
    }
    memory.rejected.take_if(|(failed, _, at)| {
        *failed != tree || at.elapsed() > RETRY || occasion != ScanTrigger::Routine || plan.take.is_empty()
    });
    let taken = match upgrade.or(memory.rejected.clone().map(|(_, why, _)| why)) {
        Some(why) => Err(why),
        None => {
            take(ctx, taking, true).await.inspect_err(|why| memory.rejected = Some((tree, why.clone(), Instant::now())))
        }
    };
    let is_settled = taken.is_ok();
    ctx.replica(
        move |replica, _| {
            if is_settled { replica.settle() } else { replica.leave_unsettled(&version, offer.names, false) }
        },
    )
    .await?;
    Box::pin(served::follow(ctx, owner, offer.served)).await?;
    let name = ctx.name.bare();
    let node = &ctx.me;
    let remedy = sentence!("Remove the cause; the node retries by itself.");
    Ok(match taken {
        Err(why) if plan.take.is_empty() => ScanResponse::Unchecked(why),
        Err(why) => ScanResponse::Problem {
            cause: sentence!(
                "{node} has not received the latest changes to {files} of {name}: {why}",
                node,
                files = file_list(&plan.take),
                name,
                why
            ),
            remedy: with_sync_command(ctx, remedy, sentence!("To retry now:"), owner, &removed),
            source: None,
        },
        Ok(()) => ScanResponse::Fine,
    })
}

/// Notes that the node does not take a version, and says what an administrator can do.
fn decline(
    replica: &mut Replica,
    ctx: &Context,
    owner: &NodeName,
    taking: &IncomingVersion,
    offer: Offer,
) -> Result<ScanResponse> {
    let IncomingVersion { version, plan, .. } = taking;
    let own = replica.current();
    if plan.conflict == Some(Conflict::Newer) {
        replica.settle()?;
    } else {
        replica.leave_unsettled(version, offer.names, plan.conflict.is_some())?;
    }
    Ok(match (plan.conflict, own) {
        (None, _) => of_held(ctx, [&ctx.me, owner], plan, version),
        (Some(Conflict::Newer), Some(own)) if !plan.held.is_empty() => of_held(ctx, [owner, &ctx.me], plan, &own),
        (Some(conflict), own) => {
            let is_ahead = own.is_some_and(|own| own.number() > version.number());
            let from = if is_ahead || conflict != Conflict::Forked { &ctx.me } else { owner };
            of_conflict(ctx, [&ctx.me, owner, from], conflict, &plan.take)
        }
    })
}

/// Why these paths must wait for an upgrade of packages.
async fn upgrade(owner: &NodeName, offer: &Offer, paths: &[String]) -> Option<Sentence> {
    if paths.is_empty() {
        return None;
    }
    if packages::is_working() {
        return Some(sentence!("packages are being installed"));
    }
    let packages = off_loop(Packages::read).await;
    if packages.is_incomplete || offer.packages_unknown {
        return Some(sentence!("rpm cannot list the installed packages"));
    }
    let package = packages.unlike(paths, &offer.packages)?;
    Some(sentence!("{node} has another version of the package {package}", node = owner, package))
}
