//! The files of a service in the archive of a cluster: read on a member, and written on a fresh node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, Path, State};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use calls::rebuild::{PackedFile, PackedFiles, PackedKind, PackedService, PackedVersion};
use commands::terminal::clock;
use machine::atomic_files::off_loop;
use management::wire::service_files::FileVersion;
use model::conf::services::service_files::FileSet;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use node::service_files::Result;
use node::service_files::store::Store;
use node::service_files::version::{Content, Digest, FileEntry, Tree, Version};

use super::context::{self, Context};
use super::local::replica::{IncomingVersion, Replica};
use super::local::scan::Scanner;
use super::local::served::Usage;
use super::served;
use crate::app::App;
use crate::http::caller::Manager;
use crate::http::problem::ApiError;

/// Reads the paths that cluster.conf declares, and the versions that have served. A request cannot name other paths.
pub(crate) async fn pack(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    Path(service): Path<String>,
) -> std::result::Result<Json<PackedService>, ApiError> {
    let ctx = Context::new(&app, &ServiceName::parse(&service), Duration::ZERO).await.map_err(ApiError::refused)?;
    // A standby has other files while it tests them.
    let memory = ctx.kept.memory.lock().await;
    let rejected = memory.rejected.clone();
    let failed_reload = Box::pin(served::failed_reload(&ctx)).await.map_err(ApiError::refused)?;
    let read = move |scanner: &Scanner, tree: Arc<Tree>| {
        let failed_check = rejected.filter(|(failed, ..)| *failed == tree).map(|(_, why, _)| why);
        Ok((pack_files(tree.iter(), |path, digest| scanner.read(path, digest))?, failed_check))
    };
    let (files, failed_check) = ctx.scanned(&ctx.files, read).await.map_err(ApiError::refused)?;
    let served = ctx.replica(pack_served).await.map_err(ApiError::refused)?;
    let refusal = failed_reload.or(failed_check).filter(|_| served.is_some()).map(Text::from);
    tracing::info!(who = %manager, service = %ctx.name, "files of the service sent to a manager, for an archive");
    Ok(Json(PackedService { files, served: served.unwrap_or_default(), refusal }))
}

/// The versions to which this node would go back. `None`: the servers have started with its present files.
fn pack_served(replica: &mut Replica, ctx: &Context) -> Result<Option<Vec<PackedVersion>>> {
    let options = replica.fallback_options(&ctx.files, &ctx.node_names(&BTreeSet::new()))?;
    if options.usage == Some(Usage::Started) {
        return Ok(None);
    }
    let served = replica.served();
    let pack = |IncomingVersion { version, tree, plan, .. }: &IncomingVersion| {
        let entries = plan.take.iter().filter_map(|path| tree.get_key_value(path));
        Ok(PackedVersion {
            id: version.id().to_owned(),
            has_started: served.iter().any(|it| it.id == version.id() && it.usage == Usage::Started),
            files: pack_files(entries, |_, digest| ctx.store.content(digest))?,
            absent: plan.take.iter().filter(|path| !version.tree.contains_key(*path)).cloned().collect(),
        })
    };
    options.versions.iter().map(pack).collect::<Result<_>>().map(Some)
}

fn pack_files<'a>(
    entries: impl Iterator<Item = (&'a String, &'a FileEntry)>,
    read: impl Fn(&str, &Digest) -> Result<Vec<u8>>,
) -> Result<PackedFiles> {
    let mut files = PackedFiles::new();
    for (path, FileEntry { content, mode, user, group, attributes }) in entries {
        let (kind, base64) = match content {
            Content::Folder => (PackedKind::Folder, String::new()),
            Content::File { digest, .. } => (PackedKind::File, STANDARD.encode(read(path, digest)?)),
            Content::Link(target) => (PackedKind::Link(target.clone()), String::new()),
        };
        let attributes = (!attributes.is_empty()).then(|| serde_json::json!(attributes));
        files.insert(
            path.clone(),
            PackedFile { kind, mode: *mode, user: user.clone(), group: group.clone(), attributes, base64 },
        );
    }
    Ok(files)
}

/// The tree and the contents of its files. `None`: one of them is not Base64, or has invalid attributes.
fn unpack(files: PackedFiles) -> Option<(Tree, Vec<Vec<u8>>)> {
    let mut tree = Tree::new();
    let mut contents = Vec::new();
    for (path, PackedFile { kind, mode, user, group, attributes, base64 }) in files {
        let content = match kind {
            PackedKind::Folder => Content::Folder,
            PackedKind::Link(target) => Content::Link(target),
            PackedKind::File => {
                let bytes = STANDARD.decode(base64).ok()?;
                let content = Content::File { digest: Digest::of(&bytes), bytes: bytes.len() as u64 };
                contents.push(bytes);
                content
            }
        };
        let attributes = attributes.map(serde_json::from_value).transpose().ok()?.unwrap_or_default();
        tree.insert(path, FileEntry { content, mode, user, group, attributes });
    }
    Some((tree, contents))
}

/// The files of an archive as versions of this node.
struct UnpackedVersions {
    latest: Version,
    served: Vec<(Version, Usage)>,
    contents: Vec<Vec<u8>>,
}

/// `None`: they do not fit the paths.
fn unpack_versions(
    node: &NodeName,
    files: &FileSet,
    (packed, earlier): (PackedFiles, Vec<PackedVersion>),
) -> Option<UnpackedVersions> {
    let version = |id: String, tree: Tree| {
        let about = FileVersion {
            id,
            node: node.clone(),
            at: clock::now(),
            changed: Vec::new(),
            changed_count: 0,
            was_replaced: false,
        };
        // An archive of an earlier release has no attributes.
        let has_attributes = tree.values().any(|entry| !entry.attributes.is_empty());
        let version = Version {
            about,
            ancestors: Vec::new(),
            files: files.clone(),
            tree: Arc::new(tree),
            edited_from: Default::default(),
            unknown_attributes: has_attributes.then(BTreeSet::new),
        };
        version.fits(files).then_some(version)
    };
    let (latest, mut contents) = unpack(packed)?;
    let mut served = Vec::new();
    // The versions of the new cluster begin with 1, and must rank above these. Among these, the newest ranks first.
    for (rank, PackedVersion { has_started, files, absent, .. }) in earlier.into_iter().rev().enumerate() {
        let (differences, more) = unpack(files)?;
        let mut tree = latest.clone();
        tree.retain(|path, _| !absent.contains(path));
        tree.extend(differences);
        contents.extend(more);
        let usage = if has_started { Usage::Started } else { Usage::Running };
        served.push((version(format!("0-archive{}", rank + 1), tree)?, usage));
    }
    Some(UnpackedVersions { latest: version("0".into(), latest)?, served, contents })
}

/// Replaces the files as a whole or not at all. The caller makes sure that the cluster is not running here.
pub(crate) async fn install(
    app: &App,
    service: &ServiceName,
    node: NodeName,
    files: FileSet,
    packed: (PackedFiles, Vec<PackedVersion>),
) -> Result<()> {
    let conf = context::conf(app).await?;
    let invalid = || {
        sentence!(
            "the files of {name} in the archive do not match the paths that the service synchronizes",
            name = service.bare()
        )
    };
    let instance = conf.service(service).ok_or_else(invalid)?.instance();
    if let Some(objection) = files.objection(&conf, service) {
        return Err(objection);
    }
    let name = node.clone();
    let unpacked = off_loop(move || unpack_versions(&name, &files, packed)).await;
    let UnpackedVersions { latest, served, contents } = unpacked.ok_or_else(invalid)?;
    let store = Store::new(&app.options.cluster_state_dir, &app.options.socket, instance);
    Box::pin(store.undo()).await?;
    let own = store.clone();
    let installed = off_loop(move || {
        own.add(&contents)?;
        let mut replica = Replica::open(own, node)?;
        let change = replica.install(Arc::new(latest), clock::now())?;
        served.iter().try_for_each(|(version, usage)| replica.keep_served(version, *usage)).map(|()| change)
    });
    let installed = installed.await;
    context::drop_cache(instance);
    match installed {
        Ok(change) => Box::pin(change.reload_units()).await,
        Err(why) => Box::pin(store.undo()).await.and(Err(why)),
    }
}
