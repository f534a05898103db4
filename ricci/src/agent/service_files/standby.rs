//! Fetches the version of another node, writes it, tests it, and goes back if it fails here. Nothing is reloaded.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use management::wire::service_files::{file_list, sync_command};
use node::files::off_loop;
use rgmanager::service_files::Result;
use rgmanager::service_files::change::interrupted;
use rgmanager::service_files::packages::Packages;
use rgmanager::service_files::replica::Taking;
use rgmanager::service_files::rules::Conflict;
use rgmanager::service_files::version::Version;
use rgmanager::service_files::watch::{Occasion, Seen};
use shared::ids::NodeName;
use shared::sentence;
use shared::text::{ServiceState, shell_word};

use super::context::{Context, Memory};
use super::peer::{Offer, Question};

/// Each attempt puts the files in place for the time of their test.
const RETRY: Duration = Duration::from_secs(60);

/// The current version of a node, with its contents in the store. `None`: it has none for the declared paths yet.
pub(super) async fn fetch(
    ctx: &Context,
    memory: &mut Memory,
    node: &NodeName,
) -> Result<Option<(Arc<Version>, Offer)>> {
    memory.offered.take_if(|version| version.files != ctx.files);
    let known = memory.offered.as_ref().map(|version| version.id().to_owned());
    let mut offer: Offer = ctx.ask(node, Question::Offer { known }).await?;
    if let Some(version) = offer.version.take() {
        memory.offered = None;
        if !version.fits(&ctx.files) {
            return Err(sentence!("{node} has other paths in its cluster.conf", node));
        }
        let wanted = Arc::clone(&version);
        let missing = ctx.replica(move |replica, _| {
            replica.prune(Some(&wanted));
            Ok(replica.missing(&wanted))
        });
        let question = Question::Contents { id: version.id().to_owned(), places: missing.await? };
        let (texts, store): (Vec<String>, _) = (ctx.ask(node, question).await?, ctx.store.clone());
        // A content that is damaged is missed when it is needed.
        off_loop(move || store.add(&texts.iter().flat_map(|text| STANDARD.decode(text)).collect::<Vec<_>>())).await?;
        memory.offered = Some(version);
    }
    Ok(memory.offered.clone().filter(|_| offer.id.is_some()).map(|version| (version, offer)))
}

/// `adopts`: the version becomes the current one; otherwise its files count as edits.
pub(super) async fn take(ctx: &Context, taking: Taking, adopts: bool) -> Result<()> {
    if taking.plan.take.is_empty() {
        return ctx.replica(move |replica, _| if adopts { replica.adopt(&taking) } else { Ok(()) }).await;
    }
    let (id, files) = (taking.version.id().to_owned(), file_list(&taking.plan.take));
    if let Err(why) = Box::pin(write_and_test(ctx, taking, adopts)).await {
        return Box::pin(ctx.store.undo()).await.and(Err(why));
    }
    tracing::info!("took version {id} of the files of {}: {files}", ctx.name);
    Ok(())
}

async fn write_and_test(ctx: &Context, taking: Taking, adopts: bool) -> Result<()> {
    let before = ctx.test().await?;
    // A start after this line changes the mark, and one before it shows in the status.
    let (start, store) = (ctx.store.last_start(), ctx.store.clone());
    let now = ctx.renewed().await?;
    let starts_here = now.owner() == Some(&ctx.me) && now.shown().is_some_and(|it| it.state != ServiceState::Started);
    if now.owner() != ctx.owner() || now.files != ctx.files || starts_here {
        return Err(interrupted());
    }
    let may_go_on = move || store.last_start() == start;
    let (written, may_write) = (taking.clone(), may_go_on.clone());
    let change = ctx.replica(move |replica, _| replica.apply(&written, commands::clock::now(), &may_write)).await?;
    Box::pin(change.reload_units()).await?;
    if let Some(failure) = ctx.test().await?.iter().find(|failure| !before.contains(failure)) {
        return Err(sentence!("they fail a check: {failure}", failure));
    }
    ctx.replica(move |replica, _| replica.complete(adopts.then_some(&taking), &change, &may_go_on)).await
}

pub(super) async fn look(ctx: &Context, memory: &mut Memory, owner: &NodeName, occasion: Occasion) -> Result<Seen> {
    memory.edited = None;
    if !ctx.may_run_on(&ctx.me) {
        return Ok(Seen::Fine);
    }
    // The owner reports why it has no version.
    let Some((version, offer)) = Box::pin(fetch(ctx, memory, owner)).await? else { return Ok(Seen::Later) };
    memory.chosen.take_if(|(chosen, at)| version.includes(chosen) || at.elapsed() > RETRY);
    if memory.chosen.is_some() {
        return Ok(Seen::Later);
    }
    let (names, tree) = (ctx.node_names(&offer.names), Arc::clone(&version.tree));
    let taking = ctx.replica(move |replica, ctx| replica.plan(&ctx.files, version, &names, None)).await;
    let taking = taking.inspect_err(|_| memory.offered = None)?;
    let plan = taking.plan.clone();
    if let Some((conflict, paths)) = &plan.conflict {
        return Ok(of_conflict(ctx, owner, *conflict, paths));
    }
    memory.rejected.take_if(|(failed, _, at)| *failed != tree || at.elapsed() > RETRY || occasion != Occasion::Routine);
    let taken = if plan.take.is_empty() {
        take(ctx, taking, true).await
    } else if let Some((_, why, _)) = &memory.rejected {
        Err(why.clone())
    } else if rgmanager::systemd::is_dpkg_working() {
        Err(sentence!("packages are being installed"))
    } else if let Some(package) = off_loop(Packages::read).await.unlike(&plan.take, &offer.packages) {
        Err(sentence!("{node} has another version of the package {package}", node = owner, package))
    } else {
        take(ctx, taking, true).await.inspect_err(|why| memory.rejected = Some((tree, why.clone(), Instant::now())))
    };
    let (name, node, command) = (ctx.name.bare(), &ctx.me, sync_command(&ctx.name, owner));
    Ok(match (taken, plan.held.first()) {
        (Err(why), _) if plan.take.is_empty() => Seen::Unchecked(why),
        (Err(why), _) => Seen::Problem {
            cause: sentence!(
                "{node} lacks the latest changes to {files} of {name}: {why}",
                node,
                files = file_list(&plan.take),
                name,
                why
            ),
            remedy: sentence!("Remove the cause. The node retries by itself, or at once with: {command}", command),
        },
        (Ok(()), Some(path)) => Seen::Problem {
            cause: sentence!(
                "{node} has other settings for {name} than {owner} in files that name a node, and are not copied: {files}",
                node,
                name,
                owner,
                files = file_list(&plan.held)
            ),
            remedy: sentence!(
                "Make the change on both nodes, or add the comment node-specific. To copy such a file as it is, run: {command}",
                command = format!("{command} also={}", shell_word(path))
            ),
        },
        (Ok(()), None) => Seen::Fine,
    })
}

fn of_conflict(ctx: &Context, owner: &NodeName, conflict: Conflict, paths: &[String]) -> Seen {
    let (name, node, files) = (ctx.name.bare(), &ctx.me, file_list(paths));
    let (cause, from) = match conflict {
        Conflict::Edited => (
            sentence!(
                "{node} has changes to the files of {name} that {owner} lacks: {files}",
                node,
                name,
                owner,
                files
            ),
            node,
        ),
        Conflict::Newer => (
            sentence!("{name} runs on {owner} with older files than {node} has: {files}", name, owner, node, files),
            node,
        ),
        Conflict::Forked => (
            sentence!("The files of {name} were changed on both {owner} and {node}: {files}", name, owner, node, files),
            owner,
        ),
    };
    let remedy = sentence!(
        "{node} gets no files until you choose whose count; the others are kept as a version. For those of {from}, run: {command}",
        node,
        from,
        command = sync_command(&ctx.name, from)
    );
    Seen::Problem { cause, remedy }
}
