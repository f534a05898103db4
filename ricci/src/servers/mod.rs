//! Reports how a server is installed on this node, and runs the steps that prepare it for the cluster. luci decides
//! which node does what (`management::wire::servers`). Paths come from the packages and their configuration; a request names
//! only a unit, a device and a mount point. Each step can be repeated.

mod backups;
mod config;
mod copies;
mod data_folders;
pub(super) mod disk;
mod gateway;
mod inventory;
pub(super) mod listeners;
mod mariadb;
mod postgresql;
mod profile;
mod redis;
mod samba;
mod web;

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Extension, State};
use management::setup::storage::drbd;
use management::wire::api::StorageStepResult;
use management::wire::servers::{
    InspectServer, Profile, Program, Server, ServerFacts, ServerStep, Settings, Setup, Step,
};
use model::agents::programs::Platform;
use model::conf::services::addresses::is_in_subnet;
use model::sentence;
use model::sentence::{Sentence, Text};

use super::app::App;
use super::storage::work_mount;
use crate::host::programs;
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;
use crate::storage::folders::data::while_unserved;
use crate::storage::folders::routes;
use crate::storage::tree_copy::Pass;

pub(super) use backups::{follow_backup_work, inspect_repository};
pub use config::read_server_config;
pub(super) use copies::{inspect_copy, set_copy_aside};

/// The units of a server on Debian and on Enterprise Linux, and its package on each.
fn packaging(server: Server) -> (&'static [&'static str], [&'static str; 2]) {
    match server {
        Server::Apache => (&["apache2.service", "httpd.service"], ["apache2", "httpd"]),
        Server::Nginx => (&["nginx.service"], ["nginx", "nginx"]),
        Server::Postgresql => (&["postgresql.service"], ["postgresql", "postgresql-server"]),
        Server::Mariadb => (&["mariadb.service"], ["mariadb-server", "mariadb-server"]),
        Server::Redis => (&["redis-server.service", "redis.service"], ["redis-server", "redis"]),
        Server::Valkey => (&["valkey-server.service", "valkey.service"], ["valkey-server", "valkey"]),
        Server::Samba => (&["smbd.service", "smb.service"], ["samba", "samba"]),
        Server::Nfs => (&["nfs-server.service"], ["nfs-kernel-server", "nfs-utils"]),
    }
}

fn package(server: Server) -> Option<String> {
    let (_, [debian, enterprise]) = packaging(server);
    match machine::packages::distribution::platform() {
        Platform::Debian => Some(debian.to_owned()),
        Platform::EnterpriseLinux9 | Platform::EnterpriseLinux10 => Some(enterprise.to_owned()),
        Platform::Unknown => None,
    }
}

async fn find_program(asked: &InspectServer) -> Result<Option<Program>, ApiError> {
    match (asked.server, asked.unit.as_deref(), asked.script.as_deref()) {
        (Some(Server::Postgresql), unit, _) => postgresql::program(unit).await,
        (_, Some(unit), _) => programs::unit(unit).await,
        (Some(server), None, _) => {
            for name in packaging(server).0 {
                if let Some(unit) = programs::unit(name).await? {
                    return Ok(Some(unit));
                }
            }
            Ok(None)
        }
        (None, None, Some(script)) => Ok(programs::script(script).await),
        (None, None, None) => Ok(None),
    }
}

async fn settings(server: Server, unit: &str) -> Result<Settings, ApiError> {
    match server {
        Server::Apache => Ok(web::apache().await),
        Server::Nginx => Ok(web::nginx().await),
        Server::Postgresql => postgresql::settings(unit).await,
        Server::Mariadb => mariadb::settings().await,
        Server::Redis | Server::Valkey => redis::settings(unit).await,
        Server::Samba => samba::settings().await,
        Server::Nfs => Ok(Settings {
            config: "/etc/nfs.conf".into(),
            port: 2049,
            addresses: config::ALL_ADDRESSES.to_vec(),
            ..Settings::default()
        }),
    }
}

pub(super) async fn inspect(JsonBody(asked): JsonBody<InspectServer>) -> Result<Json<ServerFacts>, ApiError> {
    let program = find_program(&asked).await?;
    let mut facts = ServerFacts { package: asked.server.and_then(package), ..ServerFacts::default() };
    if let Some(program) = &program {
        if let Some(server) = asked.server {
            facts.settings = Some(settings(server, &program.name).await?);
        }
        if asked.profile || asked.port.is_some() || asked.server.is_some() {
            Box::pin(describe(&asked, &program.name, &mut facts)).await?;
        }
    }
    if asked.running {
        facts.running = Some(Box::pin(profile::running(&listeners::all().await?)).await?);
    }
    if asked.inventory {
        facts.inventory = Some(Box::new(Box::pin(inventory::read()).await));
    }
    if let Some(device) = &asked.device {
        facts.disk = disk::inspect(device).await?;
        let data = facts.settings.as_ref().and_then(|settings| settings.data.as_ref());
        let mountpoint = asked.mountpoint.as_ref().or(data.map(|data| &data.mountpoint));
        facts.is_mountpoint_taken = mountpoint.is_some_and(|path| disk::is_mounted(Path::new(path)));
    }
    if let Some(address) = asked.address {
        facts.network = attached_network(address).await?;
        facts.answers = profile::answers(address, &asked.ports, asked.is_web).await;
        if asked.ping_gateway {
            facts.gateway = gateway::answering(asked.gateway, address, facts.network.as_deref()).await;
        }
    }
    Ok(Json(ServerFacts { program, ..facts }))
}

/// Adds what the program and the further units consist of, and who else has the port.
async fn describe(asked: &InspectServer, program: &str, facts: &mut ServerFacts) -> Result<(), ApiError> {
    let sockets = listeners::all().await?;
    // A script also runs without systemd.
    let mut servers = Vec::from_iter(programs::server(program).await.ok().flatten());
    facts.profile = match servers.first() {
        _ if !asked.profile => None,
        Some(server) if asked.server.is_some() => Some(profile::of_units(server).await?),
        Some(server) => Some(profile::whole(server, &sockets, asked.mountpoint.as_deref()).await?),
        None => Some(Profile::default()),
    };
    for name in &asked.units {
        let Some((program, server)) = programs::unit(name).await?.zip(programs::server(name).await?) else { continue };
        facts.units.insert(name.clone(), (program, profile::whole(&server, &sockets, None).await?));
        servers.push(server);
    }
    if let Some(port) = facts.settings.as_ref().map(|settings| settings.port).or(asked.port) {
        facts.listeners = listeners::of_others(&sockets, port, &servers);
    }
    Ok(())
}

pub(super) async fn attached_network(address: IpAddr) -> Result<Option<String>, ApiError> {
    Ok(network_of(address, super::balancer::network().await?.attached))
}

/// The smallest of these networks that contains the address.
fn network_of(address: IpAddr, networks: Vec<String>) -> Option<String> {
    let prefix_of = |network: &str| {
        let (first, prefix) = network.split_once('/')?;
        let prefix: u8 = prefix.parse().ok()?;
        is_in_subnet(address, first.parse().ok()?, prefix).then_some(prefix)
    };
    networks.into_iter().filter_map(|network| Some((prefix_of(&network)?, network))).max().map(|(_, network)| network)
}

/// Runs a step. Only one runs at a time, and no storage step beside it.
pub(super) async fn step(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(request): JsonBody<ServerStep>,
) -> Result<Json<StorageStepResult>, ApiError> {
    tracing::info!(who = %manager, step = ?request.step, setup = ?request.setup, "server step");
    // A lost connection must not end the step while the disk is mounted.
    let step = tokio::spawn(async move {
        let _one_at_a_time = app.storage.lock().await;
        let credentials = credentials(&app, &request.setup)?;
        let setup = &request.setup;
        let done = match request.step {
            Step::Stop => stop(setup).await,
            Step::Data => {
                let prepare = Box::pin(prepare_data(setup, credentials.as_ref()));
                match new_folder(setup) {
                    Some(folder) => Box::pin(while_unserved(&app, folder, Pass::Last, prepare)).await,
                    None => prepare.await,
                }
            }
            Step::Configure => Box::pin(configure(setup, credentials.as_ref())).await,
        };
        done.map(|text| Json(StorageStepResult { text }))
    });
    step.await.map_err(|error| ApiError::internal(&error))?
}

/// An account whose name and password are safe in SQL and in configuration files.
struct Credentials {
    user: String,
    password: String,
}

fn credentials(app: &App, setup: &Setup) -> Result<Option<Credentials>, ApiError> {
    let Some(account) = &setup.account else { return Ok(None) };
    let password = app.secrets.read(&account.secret)?;
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '_';
    let user = account.user.clone();
    if !(1..=32).contains(&user.len()) || !user.chars().all(is_plain) || !password.chars().all(char::is_alphanumeric) {
        return Err(ApiError::bad_request("the name and password of an account may contain only letters and digits"));
    }
    Ok(Some(Credentials { user, password }))
}

async fn installed_units(setup: &Setup) -> Result<Vec<Program>, ApiError> {
    let mut found = Vec::new();
    for unit in setup.unit.iter().chain(&setup.units) {
        let missing = || ApiError::refused(sentence!("the systemd unit {unit} does not exist on this node", unit));
        found.push(programs::unit(unit).await?.ok_or_else(missing)?);
    }
    Ok(found)
}

async fn stop(setup: &Setup) -> Result<Text, ApiError> {
    let units: Vec<String> = installed_units(setup).await?.into_iter().map(|program| program.name).collect();
    for unit in units.iter().rev() {
        if setup.server == Some(Server::Postgresql) {
            postgresql::start_manually(unit).await?;
        }
        Box::pin(programs::take_from_systemd(unit, setup.is_guarded)).await?;
    }
    // nfsdcld outlives its server. It can then read the closed pipe in an endless loop, and log each attempt.
    if setup.server == Some(Server::Nfs)
        && let Some(tracker) = programs::unit("nfsdcld.service").await?
    {
        programs::run_systemctl(&["stop", "--", &tracker.name]).await?;
    }
    Ok(sentence!("{unit} stopped and disabled at boot", unit = units.join(", ")).into())
}

/// A running server would change its data during the copy, and ignore its new configuration.
async fn require_stopped(setup: &Setup) -> Result<(), ApiError> {
    match installed_units(setup).await?.into_iter().find(|program| program.is_running) {
        Some(Program { name: unit, .. }) => {
            Err(ApiError::refused(sentence!("{unit} is running again. Stop it with: systemctl stop {unit}", unit)))
        }
        _ => Ok(()),
    }
}

fn new_folder(setup: &Setup) -> Option<&str> {
    setup.device.as_deref().filter(|_| setup.format).and_then(drbd::resource_of)
}

async fn prepare_data(setup: &Setup, credentials: Option<&Credentials>) -> Result<Text, ApiError> {
    require_stopped(setup).await?;
    let directory = setup.directory.as_deref().map(Path::new);
    if let Some(directory) = directory {
        work_mount::create_directory(directory).await?;
    }
    let (Some(device), Some(directory)) = (&setup.device, directory) else {
        let done = prepare_files(setup, credentials).await?;
        return Ok(done.unwrap_or_else(|| sentence!("the data is ready")).into());
    };
    if setup.server == Some(Server::Redis) {
        // `configure` would do this after the copy, and the original would count as newer.
        prepare_files(setup, None).await?;
    }
    let (device, filled) = match new_folder(setup) {
        Some(folder) => (device.clone(), Box::pin(routes::copy_in(folder, Pass::Last)).await?),
        None => disk::fill(device, directory, setup.format).await?,
    };
    let done = work_mount::while_mounted(&device, directory, Box::pin(prepare_files(setup, credentials))).await?;
    Ok(Text::clauses([filled].into_iter().chain(done).map(Text::from)))
}

/// Works on the data in its usual place, while the server is stopped and before it is opened to the network.
async fn prepare_files(setup: &Setup, credentials: Option<&Credentials>) -> Result<Option<Sentence>, ApiError> {
    let unit = setup.unit.as_deref().unwrap_or_default();
    match (setup.server, &setup.directory) {
        (Some(Server::Postgresql), _) => postgresql::prepare_data(unit, setup, credentials).await?,
        (Some(Server::Mariadb), _) => mariadb::prepare_data(credentials).await?,
        (Some(Server::Redis), _) if setup.sync_writes => return redis::prepare_data(unit).await.map(|()| None),
        (Some(Server::Samba), Some(directory)) => return disk::hand_over(directory, samba::OWNER, "750").await,
        // The sticky bit protects the state of the NFS server, which is stored there.
        (Some(Server::Nfs), Some(directory)) => return disk::hand_over(directory, "root", "1777").await,
        _ => return Ok(None),
    }
    Ok(credentials.map(|account| sentence!("user and database {user} created", user = account.user)))
}

async fn configure(setup: &Setup, credentials: Option<&Credentials>) -> Result<Text, ApiError> {
    require_stopped(setup).await?;
    let unit = setup.unit.as_deref().unwrap_or_default();
    let changed = match (setup.server, credentials) {
        (Some(Server::Redis), _) => Some(redis::configure(unit, setup, credentials).await?),
        (Some(Server::Postgresql), Some(account)) => postgresql::configure(unit, setup, account).await?,
        (Some(Server::Mariadb), Some(_)) => mariadb::configure(setup).await?,
        (Some(Server::Samba), Some(account)) => Some(samba::configure(setup, account).await?),
        _ => None,
    };
    Ok(match changed {
        Some(file) => sentence!("{file} changed", file = file.display().to_string()).into(),
        None => sentence!("no configuration change needed").into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_of_an_address_is_the_smallest_attached_one() {
        let networks = || ["10.0.0.0/8", "10.1.2.0/24", "10.1.2.3", "fd00::/64"].map(str::to_owned).to_vec();
        assert_eq!(network_of("10.1.2.9".parse().unwrap(), networks()).as_deref(), Some("10.1.2.0/24"));
        assert_eq!(network_of("192.0.2.1".parse().unwrap(), networks()), None);
    }
}
