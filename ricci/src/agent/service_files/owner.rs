//! The owner of a service makes a version of its edits, once they have ended and the service is healthy with them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use management::wire::service_files::{file_list, file_names, sync_command};
use rgmanager::service_files::Result;
use rgmanager::service_files::replica::{Replica, Unsettled};
use rgmanager::service_files::rules::Conflict;
use rgmanager::service_files::scan::is_changing;
use rgmanager::service_files::version::{Tree, changed};
use rgmanager::service_files::watch::{Occasion, Seen};
use shared::ids::NodeName;
use shared::sentence;
use shared::sentence::Sentence;

use super::context::{Context, Memory};
use super::peer::Question;
use super::standby;

/// Edits that belong together, such as a certificate and its key, become one version.
const QUIET: Duration = Duration::from_secs(15);
/// Files that never rest are tested all the same. One that changes even during the test is reported.
const RESTLESS: Duration = Duration::from_secs(60);
const RETEST: Duration = Duration::from_secs(30);
/// The ricci of a node that has just joined may still be starting.
const HAND_OVER_RETRIES: Duration = Duration::from_secs(3);

pub(super) async fn look(ctx: &Context, memory: &mut Memory, occasion: Occasion) -> Result<Seen> {
    // A new version deletes the contents that only the offered one had.
    memory.offered = None;
    let (missed, has_conflict) = ctx.replica(unsettled).await?;
    let seen = look_at_edits(ctx, memory, occasion, has_conflict).await?;
    Ok(if matches!(seen, Seen::Problem { .. }) || missed == Seen::Fine { seen } else { missed })
}

/// What this node still lacks of the former owner's files, and whether it had its own edits as a standby.
fn unsettled(replica: &mut Replica, ctx: &Context) -> Result<(Seen, bool)> {
    let Some(Unsettled { id, names, has_conflict }) = replica.unsettled() else { return Ok((Seen::Fine, false)) };
    let version = Arc::new(replica.version(&id)?);
    let is_missed = replica.current().is_none_or(|current| !current.includes(&version));
    let plan = replica.plan(&ctx.files, Arc::clone(&version), &ctx.node_names(&names), None)?.plan;
    let (name, owner, node) = (ctx.name.bare(), &ctx.me, &version.about.node);
    if is_missed && plan.conflict == Some(Conflict::Forked) {
        return Ok((standby::of_conflict(ctx, [node, owner, owner], Conflict::Forked, &plan.take), has_conflict));
    }
    if is_missed && !plan.take.is_empty() {
        let cause = sentence!(
            "{name} runs on {owner} with older files than {node} has: {files}",
            name,
            owner,
            node,
            files = file_list(&plan.take)
        );
        let command = format!("{} version={id}", sync_command(&ctx.name, owner));
        let remedy = sentence!("To get them, run this, and reload the server: {command}", command);
        return Ok((Seen::Problem { cause, remedy }, has_conflict));
    }
    let has_conflict = has_conflict && !plan.take.is_empty();
    // With a version of its own, the standbys compare the files that this node really has.
    let is_compared = replica.current().is_some_and(|current| !is_missed && current.id() != id);
    if !has_conflict && (plan.held.is_empty() || is_compared) {
        return replica.settle().map(|()| (Seen::Fine, false));
    }
    Ok((standby::of_held(ctx, node, &plan.held), has_conflict))
}

async fn look_at_edits(ctx: &Context, memory: &mut Memory, occasion: Occasion, has_conflict: bool) -> Result<Seen> {
    let scan = ctx.replica(|replica, ctx| {
        let disk = replica.scan(&ctx.files)?;
        Ok(replica.edits(&ctx.files, &disk).map(|edits| (edits, replica.vanished(&ctx.files, &disk), disk)))
    });
    let (found, now) = (scan.await?, Instant::now());
    let earlier = memory.edited.take();
    let Some((edits, vanished, disk)) = found else { return Ok(Seen::Fine) };
    let (last, first) =
        earlier.map_or((now, now), |(tree, last, first)| (if tree == disk { last } else { now }, first));
    memory.edited = Some((Arc::clone(&disk), last, first));
    if occasion == Occasion::Routine && now < last + QUIET && now < first + RESTLESS {
        return Ok(Seen::Later);
    }
    let recorded = match vanished {
        Some(path) => Err(sentence!("{path} is missing or empty", path)),
        None if has_conflict => Err(sentence!("they were made while the node was a standby")),
        None => record(ctx, memory, disk, occasion).await,
    };
    let Err(why) = recorded else { return Ok(Seen::Fine) };
    let (name, node, command) = (ctx.name.bare(), &ctx.me, sync_command(&ctx.name, &ctx.me));
    Ok(Seen::Problem {
        cause: sentence!(
            "The standbys of {name} do not get the changes to {files} on {node}: {why}",
            name,
            files = file_list(&edits),
            node,
            why
        ),
        remedy: sentence!("Remove the cause. If the files are right, run: {command}", command),
    })
}

fn obstacle(ctx: &Context, occasion: Occasion) -> Option<Sentence> {
    let own = ctx.shown().filter(|_| ctx.owner() == Some(&ctx.me));
    match own.filter(|service| service.is_served() || occasion == Occasion::Move) {
        None => Some(sentence!("the service does not serve its clients there")),
        Some(service) if service.frozen => Some(sentence!("the service is frozen")),
        Some(_) => rgmanager::systemd::is_dpkg_working().then(|| sentence!("packages are being installed")),
    }
}

async fn record(ctx: &Context, memory: &mut Memory, disk: Arc<Tree>, occasion: Occasion) -> Result<()> {
    memory.rejected.take_if(|(tree, _, at)| *tree != disk || at.elapsed() > RETEST || occasion != Occasion::Routine);
    if let Some(why) = obstacle(ctx, occasion).or(memory.rejected.clone().map(|(_, why, _)| why)) {
        return Err(why);
    }
    if let Some(failure) = ctx.test().await?.first() {
        let why = sentence!("they fail a check: {failure}", failure);
        memory.rejected = Some((disk, why.clone(), Instant::now()));
        return Err(why);
    }
    obstacle(&ctx.renewed().await?, occasion).map_or(Ok(()), Err)?;
    let record = ctx.replica(move |replica, ctx| match changed(&*replica.scan(&ctx.files)?, &disk).first() {
        None => replica.record(&ctx.files, disk, &[], commands::clock::now()),
        Some(path) => Err(is_changing(path)),
    });
    let about = &record.await?.about;
    tracing::info!(
        "recorded version {} of the files of {}: {}",
        about.id,
        ctx.name,
        file_names(&about.changed, about.changed_count)
    );
    memory.edited = None;
    Ok(())
}

/// Has the standbys look now. Each reports its own problem.
pub(super) async fn hand_over(ctx: &Context) {
    join_all(ctx.others().into_iter().map(|node| hand_to(ctx, node))).await;
}

async fn hand_to(ctx: &Context, node: &NodeName) {
    let begun = Instant::now();
    loop {
        let why = match Box::pin(ctx.ask(node, Question::Follow)).await {
            Ok(Seen::Fine | Seen::Later) => return,
            Ok(Seen::Problem { cause, .. }) => {
                return tracing::warn!("{} stops as planned, although: {cause}", ctx.name);
            }
            Err(why) | Ok(Seen::Unchecked(why)) => why,
        };
        if begun.elapsed() > HAND_OVER_RETRIES {
            return tracing::warn!("{node} may lack the latest files of {}: {why}", ctx.name);
        }
        tokio::time::sleep(HAND_OVER_RETRIES / 6).await;
    }
}
