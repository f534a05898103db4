//! Reports whether this node can hold a copy of a replicated database, and sets other data aside when an administrator
//! has confirmed it. rgmanager does everything else with the data.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::Json;
use axum::extract::{Extension, State};
use machine::atomic_files::off_loop;
use machine::packages::distribution;
use management::setup::databases::{Contents, CopyFacts, CopyQuery, InstalledServer};
use management::wire::api::StorageStepResult;
use management::wire::servers::{Server, Setup};
use model::agents::programs::Platform;
use model::sentence;
use node::databases::{self, mariadb, postgresql, redis};

use super::{disk, network_of, package, stop};
use crate::app::App;
use crate::host::programs::{self, failed};
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

/// The part of a report that differs between servers.
struct ServerDetails {
    version: String,
    version_needed: Option<String>,
    data: PathBuf,
    contents: databases::Contents,
    port: u16,
    unit: Option<String>,
    provides: Vec<String>,
    settings: BTreeMap<String, String>,
    unsupported_settings: Vec<String>,
}

/// `KIND NAME` for each file with this extension.
fn files_as(kind: &str, folders: &[PathBuf], extension: &str) -> Vec<String> {
    let files = folders.iter().flat_map(|folder| databases::entries(folder));
    let named = |path: PathBuf| Some(format!("{kind} {}", path.file_name()?.to_str()?.strip_suffix(extension)?));
    files.filter_map(named).collect()
}

fn postgresql_provides(layout: &postgresql::Layout, settings: &str) -> Vec<String> {
    let debian = PathBuf::from(format!("/usr/share/postgresql/{}/extension", layout.version));
    let folders = [debian, layout.bin.join("../share/extension"), layout.bin.join("../share/pgsql/extension")];
    let certificate = postgresql::last_setting(settings, "ssl_cert_file");
    // A relative path is in the data folder, which is copied.
    let certificate =
        certificate.filter(|file| file.starts_with('/') && !file.contains("snakeoil") && Path::new(file).exists());
    let log = layout.data.join("pg_wal").is_symlink().then(|| "pg_wal outside of the data folder".to_owned());
    let own = certificate.map(|file| format!("certificate {file}")).into_iter().chain(log);
    own.chain(files_as("extension", &folders, ".control")).collect()
}

/// The package, or the module stream where the default one is too old to be replicated.
fn copy_package(server: Server) -> Option<String> {
    match (distribution::platform(), server) {
        (Platform::EnterpriseLinux9, Server::Postgresql) => Some("@postgresql:16".into()),
        (Platform::EnterpriseLinux9, Server::Mariadb) => Some("@mariadb:10.11".into()),
        (Platform::EnterpriseLinux9, Server::Redis) => Some("@redis:7".into()),
        (Platform::EnterpriseLinux10, Server::Redis) => package(Server::Valkey),
        _ => package(server),
    }
}

fn find_postgresql(directory: Option<&str>) -> Option<ServerDetails> {
    let layout = postgresql::Layout::find(directory)?;
    let settings = std::fs::read_to_string(layout.config.join("postgresql.conf")).unwrap_or_default();
    Some(ServerDetails {
        version: layout.version.to_string(),
        version_needed: (layout.version < postgresql::VERSION_MIN).then(|| postgresql::VERSION_MIN.to_string()),
        contents: layout.contents(),
        port: postgresql::last_setting(&settings, "port").and_then(|port| port.parse().ok()).unwrap_or(5432),
        provides: postgresql_provides(&layout, &settings),
        settings: BTreeMap::new(),
        unsupported_settings: Vec::new(),
        data: layout.data,
        unit: layout.unit,
    })
}

async fn find_mariadb(directory: Option<&str>) -> Result<Option<ServerDetails>, ApiError> {
    let Some(layout) = mariadb::Layout::find(directory) else { return Ok(None) };
    let printed = programs::output(&layout.server.display().to_string(), &["--version"]).await?;
    let version = mariadb::version(&printed).unwrap_or_default();
    let text = |(major, minor): (u32, u32)| format!("{major}.{minor}");
    let certificate = layout.options.get("ssl_cert").map(|file| format!("certificate {file}"));
    let plugins = ["/usr/lib/mysql/plugin", "/usr/lib64/mariadb/plugin"].map(PathBuf::from);
    Ok(Some(ServerDetails {
        version: text(version),
        version_needed: (version < mariadb::VERSION_MIN).then(|| text(mariadb::VERSION_MIN)),
        contents: layout.contents(),
        port: layout.options.get("port").and_then(|port| port.parse().ok()).unwrap_or(3306),
        provides: certificate.into_iter().chain(files_as("plugin", &plugins, ".so")).collect(),
        settings: mariadb::runs_events(&layout.options)
            .then(|| (mariadb::EVENT_SCHEDULER.to_owned(), "ON".to_owned()))
            .into_iter()
            .collect(),
        unsupported_settings: Vec::new(),
        data: layout.data,
        unit: layout.unit,
    }))
}

fn redis_layout(query: &CopyQuery) -> Option<redis::Layout> {
    let name = match query.server {
        Server::Redis => "redis",
        Server::Valkey => "valkey",
        _ => return None,
    };
    redis::Layout::find(name, query.directory.as_deref())
}

async fn is_running(unit: Option<&str>) -> Result<bool, ApiError> {
    let Some(unit) = unit else { return Ok(false) };
    Ok(programs::unit(unit).await?.is_some_and(|unit| unit.is_running))
}

async fn find_redis(query: &CopyQuery) -> Result<Option<ServerDetails>, ApiError> {
    let Some(layout) = redis_layout(query) else { return Ok(None) };
    let version =
        redis::version(&programs::output(&layout.program("server"), &["--version"]).await?).unwrap_or_default();
    let text = |(major, minor): (u32, u32)| format!("{major}.{minor}");
    let mut contents = layout.contents();
    // Keys reach the folder only with the next snapshot.
    if matches!(contents, databases::Contents::Nothing | databases::Contents::Fresh)
        && is_running(layout.unit.as_deref()).await?
        && layout.has_keys().await
    {
        contents = databases::Contents::Data;
    }
    Ok(Some(ServerDetails {
        version: text(version),
        version_needed: (version < redis::VERSION_MIN).then(|| text(redis::VERSION_MIN)),
        contents,
        port: layout.port(),
        provides: Vec::new(),
        settings: layout.own_settings(),
        unsupported_settings: layout.unsupported_settings(),
        data: layout.data,
        unit: layout.unit,
    }))
}

async fn find(query: &CopyQuery) -> Result<Option<ServerDetails>, ApiError> {
    let directory = query.directory.clone();
    if directory.as_ref().is_some_and(|path| !Path::new(path).is_absolute()) {
        return Err(ApiError::bad_request("enter the full path, for example /srv/data"));
    }
    match query.server {
        Server::Postgresql => {
            let Some(mut found) = off_loop(move || find_postgresql(directory.as_deref())).await else {
                return Ok(None);
            };
            found
                .provides
                .extend(programs::output("locale", &["-a"]).await?.lines().map(|name| format!("locale {name}")));
            Ok(Some(found))
        }
        Server::Mariadb => find_mariadb(directory.as_deref()).await,
        Server::Redis | Server::Valkey => find_redis(query).await,
        _ => Err(ApiError::refused(sentence!("this release cannot replicate this type of server"))),
    }
}

fn free_bytes(folder: &Path) -> u64 {
    let space = folder.ancestors().find_map(|path| rustix::fs::statvfs(path).ok());
    space.map_or(0, |space| space.f_bavail.saturating_mul(space.f_frsize))
}

async fn describe(found: ServerDetails, port: Option<u16>) -> Result<InstalledServer, ApiError> {
    let port = port.unwrap_or(found.port);
    let data = disk::data(&found.data, &found.data, None).await;
    Ok(InstalledServer {
        version: found.version,
        version_needed: found.version_needed,
        architecture: std::env::consts::ARCH.to_owned(),
        directory: found.data.display().to_string(),
        contents: match found.contents {
            databases::Contents::Nothing => Contents::Nothing,
            databases::Contents::Fresh => Contents::Fresh,
            databases::Contents::Data => Contents::Data,
            databases::Contents::Managed { database } => Contents::Managed { database },
        },
        bytes: data.bytes,
        free_bytes: free_bytes(&found.data),
        is_mounted: data.is_shared || disk::is_mounted(&found.data),
        port,
        listeners: super::listeners::beside(port, found.unit.as_deref().unwrap_or_default()).await?,
        unit: found.unit,
        provides: Some(found.provides),
        settings: found.settings,
        unsupported_settings: found.unsupported_settings,
    })
}

pub(crate) async fn inspect_copy(JsonBody(query): JsonBody<CopyQuery>) -> Result<Json<CopyFacts>, ApiError> {
    let installed = match find(&query).await? {
        Some(found) => Some(describe(found, query.port).await?),
        None => None,
    };
    let attached = crate::balancer::network().await?.attached;
    let network = |address: &std::net::IpAddr| network_of(*address, attached.clone());
    Ok(Json(CopyFacts {
        package: copy_package(query.server),
        installed,
        unattached: query.addresses.iter().copied().filter(|address| network(address).is_none()).collect(),
        network: query.addresses.first().and_then(network),
    }))
}

/// Stops the server of the distribution and renames its data folder. Can be repeated.
pub(crate) async fn set_copy_aside(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(query): JsonBody<CopyQuery>,
) -> Result<Json<StorageStepResult>, ApiError> {
    tracing::info!(who = %manager, ?query, "set data aside");
    let _one_at_a_time = app.storage.lock().await;
    let holds_data =
        |found: &ServerDetails| !matches!(found.contents, databases::Contents::Nothing | databases::Contents::Fresh);
    let Some(found) = find(&query).await?.filter(holds_data) else {
        return Ok(Json(StorageStepResult {
            text: sentence!("there is no existing data that needs to be moved aside").into(),
        }));
    };
    let directory = found.data.display().to_string();
    // A folder that the client names must be one of this server.
    let redis = redis_layout(&query);
    let is_redis = redis.as_ref().is_some_and(|layout| layout.has_log() || layout.snapshot().exists());
    let is_database = postgresql::data_version(&found.data).is_some() || mariadb::has_data(&found.data) || is_redis;
    if query.directory.is_some() && !is_database {
        return Err(ApiError::refused(sentence!("{directory} contains files, but no database", directory)));
    }
    if let Some(layout) = &redis
        && is_running(found.unit.as_deref()).await?
    {
        layout.save_at_stop().await;
    }
    if let Some(unit) = &found.unit
        && programs::unit(unit).await?.is_some()
    {
        stop(&Setup { server: Some(query.server), unit: Some(unit.clone()), ..Setup::default() }).await?;
    }
    if is_in_use(&found.data) {
        return Err(ApiError::refused(sentence!("a server still uses {directory}; stop it first", directory)));
    }
    // Not "replaced" or "new": rgmanager deletes folders with these names.
    let kept = databases::set_aside(&found.data, "other").map_err(failed("rename", &found.data))?;
    let text = sentence!("{directory} renamed to {kept}", directory, kept = kept.display().to_string());
    Ok(Json(StorageStepResult { text: text.into() }))
}

/// A database server works in its data folder.
fn is_in_use(folder: &Path) -> bool {
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    let is_process =
        |path: &&PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().parse::<u32>().is_ok());
    let processes = databases::entries(Path::new("/proc"));
    processes.iter().filter(is_process).any(|process| process.join("cwd").read_link().is_ok_and(|cwd| cwd == folder))
}
