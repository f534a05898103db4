//! The files of a service in the archive of a cluster: read on a member, and written on a fresh node.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, Path, State};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use calls::rebuild::{PackedFile, PackedFiles, PackedKind};
use commands::terminal::clock;
use management::wire::service_files::FileVersion;
use model::conf::services::service_files::FileSet;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use node::atomic_files::off_loop;
use rgmanager::service_files::Result;
use rgmanager::service_files::replica::Replica;
use rgmanager::service_files::scan::Scanner;
use rgmanager::service_files::store::Store;
use rgmanager::service_files::version::{Content, Digest, FileEntry, Tree, Version};

use super::context::{self, Context};
use crate::app::App;
use crate::http::caller::Manager;
use crate::http::problem::ApiError;

/// Reads the paths that cluster.conf declares, as they are on the disk. A request cannot name other paths.
pub(crate) async fn pack(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    Path(service): Path<String>,
) -> std::result::Result<Json<PackedFiles>, ApiError> {
    let ctx = Context::new(&app, &ServiceName::parse(&service), Duration::ZERO).await.map_err(ApiError::refused)?;
    // A standby has other files while it tests them.
    let _no_look = ctx.kept.memory.lock().await;
    let read = |scanner: &Scanner, tree: Arc<Tree>| {
        tree.iter().map(|(path, entry)| Ok((path.clone(), pack_file(scanner, path, entry)?))).collect()
    };
    let files = ctx.scanned(&ctx.files, read).await.map_err(ApiError::refused)?;
    tracing::info!(who = %manager, service = %ctx.name, "files of the service sent to a manager, for an archive");
    Ok(Json(files))
}

fn pack_file(scanner: &Scanner, path: &str, entry: &FileEntry) -> Result<PackedFile> {
    let (kind, base64) = match &entry.content {
        Content::Folder => (PackedKind::Folder, String::new()),
        Content::File { digest, .. } => (PackedKind::File, STANDARD.encode(scanner.read(path, digest)?)),
        Content::Link(target) => (PackedKind::Link(target.clone()), String::new()),
    };
    Ok(PackedFile { kind, mode: entry.mode, user: entry.user.clone(), group: entry.group.clone(), base64 })
}

/// The tree and the contents of its files. `None`: one of them is not Base64.
fn unpack(files: PackedFiles) -> Option<(Tree, Vec<Vec<u8>>)> {
    let mut tree = Tree::new();
    let mut contents = Vec::new();
    for (path, PackedFile { kind, mode, user, group, base64 }) in files {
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
        tree.insert(path, FileEntry { content, mode, user, group });
    }
    Some((tree, contents))
}

/// Replaces the files as a whole or not at all. The caller makes sure that the cluster is not running here.
pub(crate) async fn install(
    app: &App,
    service: &ServiceName,
    node: NodeName,
    files: FileSet,
    packed: PackedFiles,
) -> Result<()> {
    let conf = context::conf(app).await?;
    let invalid = || sentence!("the files of {name} in the archive do not fit its paths", name = service.bare());
    let instance = conf.service(service).ok_or_else(invalid)?.instance();
    if let Some(objection) = files.objection(&conf, service) {
        return Err(objection);
    }
    let (tree, contents) = off_loop(move || unpack(packed)).await.ok_or_else(invalid)?;
    let at = clock::now();
    let about = FileVersion {
        id: "0".into(),
        node: node.clone(),
        at,
        changed: Vec::new(),
        changed_count: 0,
        was_replaced: false,
    };
    let version =
        Version { about, ancestors: Vec::new(), files, tree: Arc::new(tree), edited_from: Default::default() };
    if !version.fits(&version.files) {
        return Err(invalid());
    }
    let store = Store::new(&app.options.cluster_state_dir, &app.options.socket, instance);
    Box::pin(store.undo()).await?;
    let own = store.clone();
    let installed = off_loop(move || {
        own.add(&contents)?;
        Replica::open(own, node)?.install(Arc::new(version), at)
    });
    let installed = installed.await;
    context::drop_cache(instance);
    match installed {
        Ok(change) => Box::pin(change.reload_units()).await,
        Err(why) => Box::pin(store.undo()).await.and(Err(why)),
    }
}
