//! Compares the files of two nodes without copying any: the proposed paths that a service does not declare, and the
//! paths of a review.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use management::wire::service_files::{Programs, file_list, source_command};
use model::conf::services::service_files::{FileSet, is_within, write_paths};
use model::ids::NodeName;

use model::sentence;
use model::status::FileSource;
use node::service_files::Result;
use node::service_files::messages::{ScanResponse, ScanTrigger};
use node::service_files::version::{changed, with_attributes_of};

use super::context::{Context, Proposal, lock};
use super::local::normalize::ContentSummary;
use super::local::proposal;
use super::local::rules::{DifferenceKind, compare};
use super::peer::{Listing, Question};
use super::releases::{self, ReleaseComparison};

const PROPOSAL_LIFE: Duration = Duration::from_secs(600);
const REVIEW_LIFE: Duration = Duration::from_secs(300);
/// So many paths fit into one request.
const PATHS_PER_QUESTION: usize = 200;

/// The paths that other members may compare.
pub(super) async fn open_paths(ctx: &Context, reviewed: Option<FileSet>, is_asked: bool) -> Result<FileSet> {
    if let Some(files) = reviewed {
        let is_open =
            lock(&ctx.kept.reviewed).as_ref().is_some_and(|(open, at)| *open == files && at.elapsed() < REVIEW_LIFE);
        return if is_open {
            Ok(files)
        } else {
            Err(sentence!("another preview was started in the meantime; try again"))
        };
    }
    let is_valid = |Proposal { files, declared, at, .. }: &Proposal| {
        at.elapsed() < PROPOSAL_LIFE && *declared == ctx.files && files.objection(&ctx.conf, &ctx.name).is_none()
    };
    if let Some(kept) = lock(&ctx.kept.proposed).clone().filter(|kept| !is_asked && is_valid(kept)) {
        return Ok(kept.files);
    }
    let programs = ctx.conf.service(&ctx.name).map(Programs::of).unwrap_or_default();
    let (files, program_roots) = Box::pin(proposal::propose_with_programs(&programs, ctx.allows())).await?;
    let mut files = undeclared(ctx, files);
    let proposed = ctx.replica(move |replica, ctx| {
        let disk = replica.scan(&ctx.files).unwrap_or_default();
        let linked = proposal::behind_links(&files, (&ctx.files, &disk), ctx.allows());
        files.paths.extend(linked.clone());
        Ok(Proposal { files, linked, program_roots, declared: ctx.files.clone(), at: Instant::now() })
    });
    let proposed = proposed.await?;
    Ok(lock(&ctx.kept.proposed).insert(proposed).files.clone())
}

pub(super) fn is_declared(ctx: &Context, path: &str) -> bool {
    ctx.files.paths.iter().any(|root| is_within(path, root))
}

fn undeclared(ctx: &Context, mut files: FileSet) -> FileSet {
    files.paths.retain(|path| !is_declared(ctx, path));
    files
}

pub(super) async fn listing(ctx: &Context, reviewed: Option<FileSet>, is_asked: bool) -> Result<Listing> {
    let files = open_paths(ctx, reviewed, is_asked).await?;
    let linked = lock(&ctx.kept.proposed).as_ref().map(|kept| kept.linked.clone()).unwrap_or_default();
    Ok(Listing {
        linked,
        tree: ctx.scanned(&files, |_, tree| Ok(tree)).await?,
        has_attributes: true,
        files,
        names: ctx.own_names(),
    })
}

pub(super) async fn meanings(
    ctx: &Context,
    reviewed: Option<FileSet>,
    paths: Vec<String>,
    names: &BTreeSet<String>,
) -> Result<Vec<ContentSummary>> {
    meanings_in(ctx, &open_paths(ctx, reviewed, false).await?, paths, names).await
}

async fn meanings_in(
    ctx: &Context,
    files: &FileSet,
    paths: Vec<String>,
    names: &BTreeSet<String>,
) -> Result<Vec<ContentSummary>> {
    let names = ctx.node_names(names);
    ctx.scanned(files, move |scanner, _| paths.iter().map(|path| scanner.meaning(path, &names)).collect()).await
}

/// The paths that are not equal on another node, and the targets of its links.
pub(super) async fn with(
    ctx: &Context,
    node: &NodeName,
    reviewed: Option<FileSet>,
    is_asked: bool,
) -> Result<(Vec<(String, DifferenceKind)>, BTreeSet<String>)> {
    let Listing { files, linked, tree, has_attributes, names } =
        ctx.ask(node, Question::Listing { reviewed: reviewed.clone(), is_asked }).await?;
    let disk = ctx.scanned(&files, |_, tree| Ok(tree)).await?;
    let tree = with_attributes_of(&disk, &tree, |_| !has_attributes);
    let mut found = Vec::new();
    for paths in changed(&disk, &tree).chunks(PATHS_PER_QUESTION) {
        let question = Question::Meanings { reviewed: reviewed.clone(), paths: paths.to_vec(), names: ctx.own_names() };
        let theirs: Vec<ContentSummary> = ctx.ask(node, question).await?;
        for ((path, own), their) in
            paths.iter().zip(meanings_in(ctx, &files, paths.to_vec(), &names).await?).zip(theirs)
        {
            found.push((path.clone(), compare((disk.get(path), own), (tree.get(path), their))));
        }
    }
    Ok((found, linked))
}

pub(super) fn those(found: &[(String, DifferenceKind)], kinds: &[DifferenceKind]) -> Vec<String> {
    found.iter().filter(|(_, likeness)| kinds.contains(likeness)).map(|(path, _)| path.clone()).collect()
}

pub(super) async fn look(ctx: &Context, owner: &NodeName, occasion: ScanTrigger) -> Result<ScanResponse> {
    let evidence = ctx.shown().and_then(|service| service.evidence.as_ref());
    let is_standby = evidence.is_some_and(|evidence| evidence.standbys.iter().any(|standby| standby.node == ctx.me));
    if !ctx.status.has_state() || !is_standby {
        return Ok(ScanResponse::Fine);
    }
    let (found, mut linked) = Box::pin(with(ctx, owner, None, occasion != ScanTrigger::Routine)).await?;
    let mut paths = those(&found, &[DifferenceKind::Settings, DifferenceKind::OfNode { differs: true }]);
    paths.retain(|path| !is_declared(ctx, path));
    if paths.is_empty() {
        return Box::pin(look_beyond_settings(ctx, owner, &found)).await;
    }
    let name = ctx.name.bare();
    let node = &ctx.me;

    linked.retain(|root| paths.iter().any(|path| is_within(path, root)));
    let source = proposed_with(ctx, owner, &linked);
    Ok(ScanResponse::Problem {
        cause: sentence!(
            "The settings of {name} on {node} differ from those on {owner}: {files}",
            node,
            name,
            owner,
            files = file_list(&paths)
        ),
        remedy: sentence!(
            "Synchronize the files between the nodes. If a file is meant to differ, add a comment with the \
                 word node-specific to that file."
        )
        .with_command(sentence!("To use the files of {from}, run:", from = owner), source_command(&ctx.name, &source)),
        source: Some(source),
    })
}

/// The proposed paths of the owner, with the declared ones and these.
fn proposed_with(ctx: &Context, owner: &NodeName, further: &BTreeSet<String>) -> FileSource {
    let paths = write_paths(&(&ctx.files.paths | further)).map(|paths| format!("proposed,{paths}"));
    FileSource { paths: paths.unwrap_or_default(), ..FileSource::of(owner) }
}

/// `found`: the differences in the settings, none of which counts.
async fn look_beyond_settings(
    ctx: &Context,
    owner: &NodeName,
    found: &[(String, DifferenceKind)],
) -> Result<ScanResponse> {
    let ReleaseComparison { mut differing, mut skipped } = releases::compare(ctx, owner).await?;
    for path in those(found, &[DifferenceKind::Comments, DifferenceKind::OfNode { differs: false }]) {
        differing.remove(&path);
    }
    if differing.is_empty() {
        let details = those(found, &[DifferenceKind::Details]);
        skipped.extend((!details.is_empty()).then(|| {
            let files = file_list(&details);
            sentence!(
                "whether it matters to the service that {files} differ between the nodes in keys, binary contents \
                 or permissions",
                files
            )
        }));
        return Ok(ScanResponse::Compared { skipped });
    }
    let roots = BTreeSet::from_iter(differing.values().cloned());

    let source = proposed_with(ctx, owner, &roots);
    Ok(ScanResponse::Problem {
        cause: sentence!(
            "The program files of {name} on {node} differ from those on {owner}: {files}",
            node = ctx.me,
            name = ctx.name.bare(),
            owner,
            files = file_list(&Vec::from_iter(differing.into_keys()))
        ),
        remedy: sentence!(
            "Install the same version of the software on both nodes. Alternatively, if the programs are in a \
                 small folder that contains no data, let the cluster synchronize that folder."
        )
        .with_command(sentence!("To use the files of {from}, run:", from = owner), source_command(&ctx.name, &source)),
        source: Some(source),
    })
}
