//! The card that says how clients connect to a replicated database.

use std::net::IpAddr;

use askama::Template;
use backend::language::filters;
use management::formats::commands;
use management::setup::databases::edits;
use model::agents::footprint::{FootprintItem, things};
use model::conf::secrets::sealed::referred;
use model::conf::services::databases::{Database, DatabaseKind};
use model::conf::services::probe_port;
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Service};
use model::ids::ServiceName;

/// Contains no password.
#[derive(Debug, Template)]
#[template(path = "services/database_connect.html")]
pub struct ConnectCard {
    pub address: Option<IpAddr>,
    pub probe_port: Option<u16>,
    pub read_address: Option<IpAddr>,
    pub port: u16,
    /// Also the name of its database.
    pub user: Option<String>,
    /// The secret on the nodes that has the password.
    pub password_file: Option<String>,
    pub command: String,
}

fn address(service: &Service) -> Option<IpAddr> {
    start_order(service).into_iter().flat_map(things).find_map(|thing| match thing {
        FootprintItem::Address(address) => Some(address),
        _ => None,
    })
}

/// Each client asks for the password.
fn command(database: &Database, address: Option<IpAddr>, user: Option<&str>) -> String {
    let (program, port_option, login) = match (database.kind, user) {
        (DatabaseKind::Postgresql, Some(user)) => ("psql", "-p", vec!["-U", user, user]),
        (DatabaseKind::Postgresql, None) => ("psql", "-p", vec![]),
        (DatabaseKind::Mariadb, Some(user)) => ("mariadb", "-P", vec!["-u", user, "-p", user]),
        (DatabaseKind::Mariadb, None) => ("mariadb", "-P", vec!["-p"]),
        (DatabaseKind::Redis, _) => ("redis-cli", "-p", vec!["--askpass"]),
        (DatabaseKind::Valkey, _) => ("valkey-cli", "-p", vec!["--askpass"]),
    };
    let address = address.map_or("BALANCER".to_owned(), |it| it.to_string());
    let port = database.port.to_string();
    commands::line([program, "-h", &address, port_option, &port].into_iter().chain(login))
}

impl ConnectCard {
    /// `None` if the service has no database, or neither an address nor a probe port.
    pub fn new(conf: &Conf, name: &ServiceName) -> Option<Self> {
        let (service, database, offer) = edits::find(conf, name).ok()?;
        let own = address(service);
        let user = database.attribute("user").filter(|_| offer.has_user);
        let secret = database.attribute("user_password").and_then(referred);
        let probe_port = probe_port::port(&service.tree);
        (own.is_some() || probe_port.is_some()).then(|| Self {
            probe_port,
            address: own,
            read_address: edits::read_services(conf, name).find_map(address),
            port: database.port,
            user: user.map(str::to_owned),
            password_file: secret.map(|name| format!("/etc/cluster/secrets/{name}")),
            command: command(database, own, user),
        })
    }
}
