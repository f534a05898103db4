//! Reports, creates and reconnects DRBD resources with drbdadm. The resource agent `drbd` promotes them for services.

use std::path::Path;

use machine::atomic_files;
use management::setup::folders;
use management::setup::storage::FileSystem;
use management::setup::storage::drbd::{self, Condition, Definition, Resource};
use model::sentence;
use model::sentence::Sentence;

use super::{created, disk, end_of, facts, failure, is_installed, refused, run, run_systemctl};
use crate::app::App;
use crate::http::problem::ApiError;

pub(super) const FOLDER: &str = node::folders::DEFINITIONS;
/// What drbdmeta says about a disk without metadata.
pub(super) const NO_METADATA: &str = "No valid meta data";
/// DRBD tries to connect every 10 s.
const CONNECT_WAIT_S: u32 = 45;

/// The resources of this node, or why they are unknown.
pub(super) async fn read() -> Result<Vec<Resource>, String> {
    if !is_installed("drbdadm") {
        return Ok(Vec::new());
    }
    let dump = end_of("drbdadm", &["dump-xml"]).await.map_err(|_| "drbdadm does not respond".to_owned())?;
    let states = tokio::fs::read_to_string("/proc/drbd").await.unwrap_or_default();
    if let Some(version) = node::folders::unsupported_drbd().await {
        return Err(format!("only DRBD 8.4 is supported, but the node has {version}"));
    }
    match dump.code {
        _ if dump.stderr.contains("no resources defined") => Ok(Vec::new()),
        Some(0) => {
            drbd::read(&dump.stdout, &states, &facts::hostname()).ok_or_else(|| "drbdadm printed invalid XML".into())
        }
        _ => Err(dump.stderr.lines().take(2).map(str::trim).collect::<Vec<_>>().join(" ")),
    }
}

async fn find(name: &str) -> Result<Resource, ApiError> {
    let found = read().await.map_err(ApiError::refused)?.into_iter().find(|resource| resource.name == name);
    found.ok_or_else(|| refused(&sentence!("this node has no DRBD resource {name}", name)))
}

pub(super) async fn create(definition: &Definition, id: &str, erase: bool) -> Result<Sentence, ApiError> {
    let name = definition.resource.as_str();
    let text = definition.render().ok_or_else(|| ApiError::refused("invalid name of a resource, host or disk"))?;
    let found = disk::find(id).await?;
    let own = definition.hosts.iter().find(|host| host.hostname == facts::hostname());
    if own.is_none_or(|host| Some(&host.disk) != found.disk.link.as_ref()) {
        return Err(refused(&sentence!("the DRBD resource {name} does not use the disk {id} on this node", name, id)));
    }
    let path = Path::new(FOLDER).join(format!("{name}.res"));
    let present = atomic_files::read(&path)?;
    if present.as_ref().is_some_and(|present| present != text.as_bytes()) {
        return Err(refused(&sentence!(
            "the file {path} already exists; choose another name",
            path = path.display().to_string()
        )));
    }
    // drbdadm chooses the format of the metadata by the version of the loaded module.
    run("modprobe", &["drbd"]).await?;
    if present.is_none() || !has_metadata(name).await? {
        disk::clear(&found, erase).await?;
        // create-md asks about leftover data. --force would answer that, and also override its test for a disk in use.
        disk::zero_start(&found).await?;
        atomic_files::write_atomic(&path, text.as_bytes(), 0o644)?;
        if let Err(error) = run("drbdadm", &["create-md", name]).await {
            // One invalid file makes drbdadm fail for all resources.
            let _ = tokio::fs::remove_file(&path).await;
            return Err(error);
        }
    }
    run_systemctl(&["enable", "--now", &format!("drbd@{name}.target")]).await?;
    Ok(sentence!("DRBD resource {name} started", name))
}

/// Fails if that is unknown: drbdadm also fails on a busy node, and at a mistake in any of its files.
async fn has_metadata(name: &str) -> Result<bool, ApiError> {
    let arguments = ["dstate", name];
    let ended = end_of("drbdadm", &arguments).await?;
    match ended.code {
        Some(0) => Ok(true),
        _ if ended.stderr.contains(NO_METADATA) => Ok(false),
        _ => Err(failure("drbdadm", &arguments, &ended)),
    }
}

pub(super) async fn format(name: &str, kind: FileSystem) -> Result<Sentence, ApiError> {
    skip_first_copy(name).await?;
    while_primary(name, format_if_empty(&drbd::device(name), kind)).await.map(|()| created(kind, name))
}

/// If neither disk has data, the initial synchronization is unnecessary.
pub(super) async fn skip_first_copy(name: &str) -> Result<(), ApiError> {
    wait_connected(&find(name).await?).await?;
    if run("drbdadm", &["dstate", name]).await?.stdout.trim() == "Inconsistent/Inconsistent" {
        run("drbdadm", &["new-current-uuid", "--clear-bitmap", &format!("{name}/0")]).await?;
    }
    Ok(())
}

/// Makes this node the primary for some work. DRBD refuses that while the other node is one.
pub(crate) async fn while_primary<T>(
    name: &str,
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    run("drbdadm", &["primary", name]).await?;
    // udev opens the device after each change, which prevents the demotion.
    let _ = run("udevadm", &["settle"]).await;
    let done = work.await;
    let _ = run("udevadm", &["settle"]).await;
    let demoted = run("drbdadm", &["secondary", name]).await;
    done.and_then(|done| demoted.map(|_| done))
}

pub(crate) async fn require_unused(app: &App, name: &str) -> Result<(), ApiError> {
    let conf = crate::cluster::conf::read(app).await?.and_then(|(_, text)| model::conf::load_view(&text));
    match conf.as_ref().and_then(|conf| folders::find(conf, name)) {
        Some((service, _)) => {
            Err(refused(&sentence!("{what} is already used by {used_by}", what = name, used_by = service.name)))
        }
        None => Ok(()),
    }
}

async fn format_if_empty(device: &str, kind: FileSystem) -> Result<(), ApiError> {
    run("udevadm", &["settle"]).await?;
    if disk::is_empty(device).await? { disk::make_local_file_system(device, kind).await } else { Ok(()) }
}

/// The node that discards its changes connects first and does not wait for the other one.
pub(super) async fn connect(name: &str, discard: bool) -> Result<Sentence, ApiError> {
    let resource = find(name).await?;
    if !discard {
        if resource.condition == Condition::Disconnected {
            run("drbdadm", &["connect", name]).await?;
        }
        wait_connected(&resource).await?;
        return Ok(sentence!("DRBD resource {name} connected", name));
    }
    if resource.primary {
        return Err(refused(&sentence!(
            "this node is using {name}; first disable the cluster service that it belongs to",
            name
        )));
    }
    if resource.condition > Condition::Receiving {
        if resource.condition != Condition::Disconnected {
            run("drbdadm", &["disconnect", name]).await?;
        }
        run("drbdadm", &["connect", "--discard-my-data", name]).await?;
    }
    Ok(sentence!("DRBD resource {name} is replacing its data with the data of the other node", name))
}

async fn wait_connected(resource: &Resource) -> Result<(), ApiError> {
    let limits = ["wfc", "degr-wfc", "outdated-wfc"].map(|name| format!("--{name}-timeout={CONNECT_WAIT_S}"));
    for minor in &resource.minors {
        let words = ["wait-connect", &minor.to_string(), &limits[0], &limits[1], &limits[2]];
        if !end_of("drbdsetup", &words).await?.is_success() {
            let name = &resource.name;
            let port = resource.port.unwrap_or_default();
            return Err(refused(&sentence!(
                "the DRBD resource {name} cannot connect to the other node; allow TCP port {port} between the nodes",
                name,
                port = port.to_string()
            )));
        }
    }
    Ok(())
}
