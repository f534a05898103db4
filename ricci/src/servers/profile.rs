//! What any server consists of, as systemd and the kernel show it: its units, ports and data. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use futures_util::future::join_all;
use machine::systemd::{Bus, Server, is_needed_by_node};
use management::wire::servers::{DataDirectory, Port, PortAnswer, Profile};
use model::conf::services::client_checks::CheckKind;
use node::client_checks::passes_client_check;

use super::data_folders;
use super::listeners::Socket;
use crate::http::problem::ApiError;

/// From here on, the kernel chooses ports, and others after the next start.
const EPHEMERAL: u16 = 32768;
const LOCAL: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const PORTS_MAX: usize = 16;
const ANSWER_WAIT: std::time::Duration = std::time::Duration::from_secs(15);

/// Without ports and folders.
pub(super) async fn of_units(server: &Server) -> Result<Profile, ApiError> {
    Ok(Profile {
        unit: server.main().id.clone(),
        description: server.main().description.clone(),
        parts: server.permanent_units().skip(1).map(|unit| unit.id.clone()).collect(),
        outsiders: Box::pin(server.outsiders(&mut Bus::default())).await?,
        is_listening: server.is_listening().await,
        ..Profile::default()
    })
}

/// `mountpoint`: a folder that counts as data if it exists.
pub(super) async fn whole(server: &Server, sockets: &[Socket], mountpoint: Option<&str>) -> Result<Profile, ApiError> {
    let checked = ports(server, sockets).map(|port| Box::pin(with_check(port)));
    let (mut ports, folders) = tokio::join!(join_all(checked), Box::pin(data_folders::measured(server, mountpoint)));
    ports.sort_by_key(|port| (port.check.is_none(), port.check == Some(CheckKind::Tcp)));
    Ok(Profile { ports, folders, ..of_units(server).await? })
}

fn ports(server: &Server, sockets: &[Socket]) -> impl Iterator<Item = Port> + use<> {
    let mut found: BTreeMap<(u16, bool), Vec<IpAddr>> = BTreeMap::new();
    for socket in sockets.iter().filter(|it| !(it.is_udp && it.port >= EPHEMERAL) && it.belongs_to(server)) {
        found.entry((socket.port, socket.is_udp)).or_default().push(socket.address);
    }
    let port = |((number, is_udp), all): (_, Vec<IpAddr>)| {
        // Name and time servers bind each address of the node separately.
        let binds_each = [53, 123].contains(&number) && all.contains(&LOCAL) && !all.iter().all(IpAddr::is_loopback);
        Port { number, is_udp, is_bound: !binds_each && !all.contains(&Ipv4Addr::UNSPECIFIED.into()), check: None }
    };
    found.into_iter().take(PORTS_MAX).map(port)
}

/// Only the usual protocol of a port is tried: a printer or a log server would take any request as data.
fn usual_check(port: Port) -> Option<CheckKind> {
    let usual = match port.number {
        3000 | 5000 | 8000..=8099 | 8888 => Some(CheckKind::Http),
        8443 => Some(CheckKind::Https),
        587 => Some(CheckKind::Smtp),
        number => CheckKind::ALL.into_iter().find(|kind| kind.port() == Some(number)),
    };
    usual.filter(|kind| !port.is_udp || *kind == CheckKind::Dns)
}

pub(super) async fn answers(address: IpAddr, ports: &[Port], is_web: bool) -> Vec<PortAnswer> {
    let lasting = ports.iter().filter(|port| port.number < EPHEMERAL).take(2 * PORTS_MAX);
    let asked = lasting.map(|port| tokio::time::timeout(ANSWER_WAIT, Box::pin(answer(address, *port, is_web))));
    join_all(asked.collect::<Vec<_>>()).await.into_iter().flatten().flatten().collect()
}

async fn answer(address: IpAddr, port: Port, is_web: bool) -> Option<PortAnswer> {
    let server = SocketAddr::new(address, port.number);
    if !port.is_udp && !passes_client_check(CheckKind::Tcp, server, None).await {
        return None;
    }
    let kinds = match usual_check(port) {
        None | Some(CheckKind::Http) if is_web && !port.is_udp => vec![CheckKind::Http, CheckKind::Https],
        usual => Vec::from_iter(usual),
    };
    for status in [None, Some(401), Some(403), Some(404)] {
        for &kind in &kinds {
            if (status.is_none() || kind.has("status")) && passes_client_check(kind, server, status).await {
                return Some(PortAnswer { port: port.number, kind, status });
            }
        }
    }
    // A higher port without a known protocol may be another one after the next start.
    (!port.is_udp && port.number < 1024).then_some(PortAnswer { port: port.number, kind: CheckKind::Tcp, status: None })
}

async fn with_check(port: Port) -> Port {
    if port.number >= EPHEMERAL || port.is_bound {
        return port;
    }
    let check = match usual_check(port) {
        Some(kind) if passes_client_check(kind, SocketAddr::new(LOCAL, port.number), None).await => Some(kind),
        _ => (!port.is_udp).then_some(CheckKind::Tcp),
    };
    Port { check, ..port }
}

/// The servers that run here, except those of the node itself. Sends no requests, and measures no folders.
pub(super) async fn running(sockets: &[Socket]) -> Result<Vec<Profile>, ApiError> {
    let mut bus = Bus::default();
    let mut servers = Vec::new();
    for name in bus.active_units(&["*.service", "*.socket", "*.timer", "*.path", "*.target"]).await? {
        if is_needed_by_node(&name) {
            continue;
        }
        let server = Box::pin(Server::read(&mut bus, &name)).await?;
        let is_local = server.main().file.starts_with("/etc/systemd/");
        if is_local || server.processes().next().is_some() || ports(&server, sockets).next().is_some() {
            servers.push(server);
        }
    }
    // The unit with the most parts stands for them, and a service for its socket.
    servers.sort_by_key(|it| (std::cmp::Reverse(it.units().len()), !it.main().id.ends_with(".service")));
    let mut listed = BTreeSet::new();
    let mut found = Vec::new();
    for server in &servers {
        if listed.contains(&server.main().id) {
            continue;
        }
        listed.extend(server.units().iter().map(|unit| &unit.id));
        let unmeasured =
            |directory: String| DataDirectory { mountpoint: directory.clone(), directory, ..DataDirectory::default() };
        let folders = data_folders::in_use(server).await.into_iter().map(unmeasured).collect();
        let ports = ports(server, sockets).collect();
        found.push(Profile { ports, folders, ..of_units(server).await? });
    }
    Ok(found)
}
