//! The calls of luci and `ccs`. Their answers have only the names of files.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::{Path, State};
use commands::terminal::clock;
use management::wire::api::StorageStepResult;
use management::wire::service_files::{
    CompareFiles, FileDifferences, FileHistory, FilesAction, FilesStep, Programs, file_list,
};
use model::conf::services::service_files::FileSet;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;
use node::service_files::Result;
use node::service_files::version::changed;

use super::comparison::{self, those};
use super::context::{Context, STATUS_LIFE, ScanHistory, lock};
use super::local::proposal;
use super::local::rules::DifferenceKind;
use super::peer::{Offer, Question};
use super::standby;
use crate::app::App;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

type JsonResult<T> = std::result::Result<Json<T>, ApiError>;

/// A configuration that all members have saved is in force within this time.
const ACTIVATION_WAIT: Duration = Duration::from_secs(20);
/// How long a step waits for a pause between the starts of a service that keeps failing.
const START_WAIT: Duration = Duration::from_secs(120);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

fn answer<T>(result: Result<T>) -> JsonResult<T> {
    result.map(Json).map_err(ApiError::refused)
}

/// The manager leaves out what its configuration does not allow.
pub(crate) async fn propose(JsonBody(programs): JsonBody<Programs>) -> JsonResult<FileSet> {
    answer(Box::pin(proposal::propose(&programs, |_| true)).await)
}

pub(crate) async fn history(State(app): State<Arc<App>>, Path(service): Path<String>) -> JsonResult<FileHistory> {
    let ctx = Context::new(&app, &ServiceName::parse(&service), STATUS_LIFE).await.map_err(ApiError::refused)?;
    answer(ctx.replica(|replica, _| Ok(replica.history())).await)
}

pub(crate) async fn compare(
    State(app): State<Arc<App>>,
    JsonBody(query): JsonBody<CompareFiles>,
) -> JsonResult<FileDifferences> {
    answer(Box::pin(differences(&app, query)).await)
}

async fn differences(app: &Arc<App>, query: CompareFiles) -> Result<FileDifferences> {
    let CompareFiles { service, files, with, version, review, is_repeated } = query;
    let ctx = &Context::new(app, &service, Duration::ZERO).await?;
    // A standby has other files while it tests them.
    let _no_look = ctx.kept.memory.lock().await;
    let tree = ctx.scanned(&files, |_, tree| Ok(tree)).await?;
    if !is_repeated {
        lock(&ctx.kept.reviews).add(review, Arc::clone(&tree));
    }
    let edited = lock(&ctx.kept.reviews).edits_since(review, &files, &tree);
    let is_review_lost = edited.is_none();
    let edited = edited.unwrap_or_default();
    let missing = files.paths.iter().filter(|path| files.covers(path) && !tree.contains_key(*path)).cloned().collect();
    let Some(node) = with else {
        *lock(&ctx.kept.reviewed) = Some((files.clone(), Instant::now()));
        let mut replaced = match version {
            Some(id) => {
                let kept = ctx.replica(move |replica, _| replica.version(&id)).await?;
                changed(&tree, &kept.tree_for(&tree))
            }
            None => Vec::new(),
        };
        replaced.retain(|path| files.covers(path));
        let is_allowed = ctx.allows();
        let linked =
            Vec::from_iter(machine::atomic_files::off_loop(move || proposal::linked(&files, &tree, is_allowed)).await);
        return Ok(FileDifferences { missing, linked, replaced, edited, is_review_lost, ..FileDifferences::default() });
    };
    require_member(ctx, &node)?;
    let found = &comparison::with(ctx, &node, Some(files), true).await?.0;
    Ok(FileDifferences {
        missing,
        edited,
        is_review_lost,
        linked: Vec::new(),
        replaced: those(found, &[DifferenceKind::Comments, DifferenceKind::Details, DifferenceKind::Settings]),
        different: those(
            found,
            if ctx.files.is_empty() {
                &[DifferenceKind::Settings]
            } else {
                &[DifferenceKind::Settings, DifferenceKind::Details]
            },
        ),
        of_node: those(
            found,
            &[
                DifferenceKind::OfNode { differs: true },
                DifferenceKind::OfNode { differs: false },
                DifferenceKind::Marked,
            ],
        ),
    })
}

fn require_member(ctx: &Context, node: &NodeName) -> Result<()> {
    if ctx.is_member(node) { Ok(()) } else { Err(sentence!("{node} is not a member", node)) }
}

/// The step continues if its caller gives up, so that no change stays unfinished.
pub(crate) async fn step(
    State(app): State<Arc<App>>,
    JsonBody(step): JsonBody<FilesStep>,
) -> JsonResult<StorageStepResult> {
    let done =
        tokio::spawn(Box::pin(perform_between_starts(app, step))).await.map_err(|error| ApiError::internal(&error))?;
    answer(done.map(|text| StorageStepResult { text: text.into() }))
}

/// A start or a stop of the service interrupts a change of its files. Each attempt releases the files, because the next
/// start may wait for them.
async fn perform_between_starts(app: Arc<App>, step: FilesStep) -> Result<Sentence> {
    let begun = Instant::now();
    let phase = |ctx: &Context| (ctx.store.last_start(), ctx.shown().map(|it| (it.state, it.last_transition)));
    loop {
        let before = Context::new(&app, &step.service, Duration::ZERO).await?;
        let earlier_phase = phase(&before);
        let result = Box::pin(perform(&app, step.clone())).await;
        if result.is_ok() || begun.elapsed() > START_WAIT {
            return result;
        }
        if !before.is_changing_here() && phase(&before.renewed().await?) == earlier_phase {
            return result;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn perform(app: &Arc<App>, FilesStep { service, files, action, review }: FilesStep) -> Result<Sentence> {
    let first = Context::new(app, &service, STATUS_LIFE).await?;
    let mut memory = first.kept.memory.lock().await;
    let mut ctx = first.renewed().await?;
    let begun = Instant::now();
    while action != FilesAction::Keep && ctx.files != files {
        if begun.elapsed() > ACTIVATION_WAIT {
            return Err(sentence!(
                "cluster.conf on {node} has a different list of paths to synchronize",
                node = ctx.me
            ));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
        ctx = ctx.renewed().await?;
    }
    Box::pin(ctx.store.undo()).await?;
    *memory = ScanHistory::default();
    lock(&ctx.kept.reviews).keep_only(review);
    match action {
        FilesAction::Keep => {
            files.objection(&ctx.conf, &ctx.name).map_or(Ok(()), Err)?;
            memory.expected = Some((files.clone(), Instant::now()));
            record(&Context { files, ..ctx }, Vec::new()).await
        }
        FilesAction::Choose { version, also } => {
            let result = Box::pin(choose(&ctx, version, also)).await?;
            memory.chosen = ctx.replica(|replica, _| Ok(replica.current())).await?.map(|it| (it, Instant::now()));
            Ok(result)
        }
        FilesAction::Take { from, also } => Box::pin(take(&ctx, &mut memory, &from, also)).await,
    }
}

async fn record(ctx: &Context, offers: Vec<Offer>) -> Result<Sentence> {
    let others: Vec<_> = offers.into_iter().filter_map(|offer| offer.version).collect();
    let version = ctx.replica(move |replica, ctx| {
        let disk = replica.scan(&ctx.files)?;
        let version = replica.record(&ctx.files, disk, &others, clock::now())?;
        replica.forget_fallback()?;
        replica.settle().map(|()| version)
    });
    let version = version.await?;
    Ok(sentence!("{node} now has version {id} of the files", node = ctx.me, id = version.id()))
}

async fn choose(ctx: &Context, version: Option<String>, also: BTreeSet<String>) -> Result<Sentence> {
    let mut offers = Vec::<Offer>::new();
    let mut written = Vec::new();
    for node in ctx.others() {
        offers.push(ctx.ask(node, Question::Offer { known: None }).await?);
    }
    if let Some(id) = version {
        let names = ctx.node_names(&offers.iter().flat_map(|offer| offer.names.clone()).collect());
        let taking = ctx.replica(move |replica, ctx| {
            let version = replica.version(&id)?;
            // The node's own name is right in the files that it had itself.
            let also = if version.about.node == ctx.me {
                ctx.files.clone()
            } else {
                FileSet { paths: also, ..FileSet::default() }
            };
            replica.plan(&ctx.files, Arc::new(version), &names, Some(&also))
        });
        let taking = taking.await?;
        if !taking.plan.is_whole() {
            return Err(sentence!(
                "files that contain a node name are not copied automatically, and these have different \
                     settings in the chosen version: {files}. Change them manually, or copy them anyway by \
                     listing them in the option also=",
                files = file_list(&taking.plan.held)
            ));
        }
        written.clone_from(&taking.plan.take);
        standby::take(ctx, taking, false).await?;
    }
    Ok(with_written(ctx, record(ctx, offers).await?, &written))
}

async fn take(ctx: &Context, memory: &mut ScanHistory, from: &NodeName, also: BTreeSet<String>) -> Result<Sentence> {
    require_member(ctx, from)?;
    let offered = Box::pin(standby::fetch(ctx, memory, from)).await?;
    let (version, offer) = offered
        .ok_or_else(|| sentence!("cluster.conf on {node} has a different list of paths to synchronize", node = from))?;
    let names = ctx.node_names(&offer.names);
    let also = FileSet { paths: also, ..FileSet::default() };
    let result = sentence!("{node} now has version {id} of the files", node = ctx.me, id = version.id());
    let taking = ctx.replica(move |replica, ctx| replica.plan(&ctx.files, version, &names, Some(&also))).await?;
    let written = taking.plan.take.clone();
    let version = Arc::clone(&taking.version);
    let taken = standby::take(ctx, taking, true).await;
    taken.map_err(|why| sentence!("{node} has not applied the new files: {why}", node = ctx.me, why))?;
    ctx.replica(move |replica, _| replica.leave_unsettled(&version, offer.names, false)).await?;
    ctx.replica(|replica, _| replica.forget_fallback()).await?;
    Ok(with_written(ctx, result, &written))
}

fn with_written(ctx: &Context, result: Sentence, written: &[String]) -> Sentence {
    if written.is_empty() || ctx.owner() != Some(&ctx.me) {
        return result;
    }
    sentence!(
        "{result}; reload or restart the server program on that node, so that it reads {files}",
        result,
        files = file_list(written)
    )
}
