//! Compares the program files of a standby with those of the owner, such as a release in /opt.

use std::collections::{BTreeMap, BTreeSet};

use machine::atomic_files::off_loop;
use management::wire::service_files::file_list;
use model::conf::services::service_files::{FileSet, is_within};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use node::service_files::Result;
use serde::{Deserialize, Serialize};

use super::comparison::{is_declared, open_paths};
use super::context::{Context, lock};
use super::local::program_roots::ProgramRoots;
use super::local::programs::ProgramListing;
use super::local::proposal;
use super::peer::Question;

type Listings = BTreeMap<String, Result<ProgramListing>>;

/// What the owner runs.
#[derive(Serialize, Deserialize)]
pub(super) struct Release {
    listings: Listings,
    /// Targets of links in the settings that do not fit into the limits of their comparison.
    large_targets: Vec<String>,
    /// The programs that the owner cannot list, each with the reason.
    #[serde(default)]
    skipped: Vec<Sentence>,
}

#[derive(Default)]
pub(super) struct ReleaseComparison {
    /// Each program that differs, with its folder.
    pub(super) differing: BTreeMap<String, String>,
    pub(super) skipped: Vec<Sentence>,
}

pub(super) async fn of_owner(ctx: &Context) -> Result<Release> {
    let compared = open_paths(ctx, None, false).await?;
    let ProgramRoots { paths: mut roots, skipped } =
        lock(&ctx.kept.proposed).as_ref().map(|kept| kept.program_roots.clone()).unwrap_or_default();
    roots.retain(|root| !is_declared(ctx, root));
    let all = FileSet { paths: &compared.paths | &ctx.files.paths, ..FileSet::default() };
    let tree = ctx.scanned(&compared, |_, tree| Ok(tree)).await?;
    let settings = all.clone();
    let large_targets = ctx.replica(move |replica, ctx| {
        let disk = replica.scan(&ctx.files).unwrap_or_default();
        Ok(&proposal::linked(&all, &tree, ctx.allows()) | &proposal::linked(&all, &disk, ctx.allows()))
    });
    let large_targets = large_targets.await?.into_iter().collect();
    Ok(Release { listings: list(ctx, roots, settings).await, large_targets, skipped })
}

async fn list(ctx: &Context, roots: BTreeSet<String>, settings: FileSet) -> Listings {
    let ctx = ctx.clone();
    off_loop(move || {
        let allows = ctx.allows();
        let mut scanner = lock(&ctx.kept.programs);
        scanner.keep_only(|root| roots.contains(root));
        let roots = roots.iter().filter(|root| allows(root));
        roots.map(|root| (root.clone(), scanner.list(root, &|path| settings.covers(path)))).collect()
    })
    .await
}

pub(super) async fn compare(ctx: &Context, owner: &NodeName) -> Result<ReleaseComparison> {
    let Release { listings, large_targets, skipped } = ctx.ask(owner, Question::Release).await?;
    let listed = listings.iter().filter(|(_, listing)| listing.is_ok()).map(|(root, _)| root.clone());
    let own = list(ctx, listed.collect(), FileSet::default()).await;
    let mut found = ReleaseComparison { skipped, ..ReleaseComparison::default() };
    let mut with_data: Vec<String> = Vec::new();
    for (root, theirs) in &listings {
        match (theirs, own.get(root)) {
            (Err(why), _) | (_, Some(Err(why))) => {
                found.skipped.push(sentence!("the programs in {path}, because {why}", path = root, why));
            }
            (Ok(theirs), Some(Ok(own))) => {
                for path in own.differences(theirs).into_iter().filter(|path| !is_declared(ctx, path)) {
                    found.differing.entry(path).or_insert_with(|| root.clone());
                }
                if theirs.has_other_files && !with_data.iter().any(|folder| is_within(root, folder)) {
                    with_data.push(root.clone());
                }
            }
            (Ok(_), None) => {}
        }
    }
    if !with_data.is_empty() {
        let files = file_list(&with_data);
        found.skipped.push(sentence!("the files in {files} that are not programs, because they may be data", files));
    }
    if !large_targets.is_empty() {
        let files = file_list(&large_targets);
        found.skipped.push(sentence!(
            "{files} (the targets of symbolic links), because they contain too much to compare between the nodes",
            files
        ));
    }
    Ok(found)
}
