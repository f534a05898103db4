//! Replicated databases of the fake nodes. Every node has a freshly installed server, and every copy on a running node
//! is up to date, unless a test changes that.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use management::setup::databases::{Contents, CopyFacts, Installed};
use management::wire::api::StepDone;
use management::wire::api::path;
use shared::conf::model::{Conf, Service};
use shared::ids::NodeName;
use shared::status::{CopyFigures, CopyRole, CopyStatus, DatabaseStatus, Protection};

use super::{Server, World, no_path};

/// How the nodes differ from the default.
#[derive(Debug, Default)]
pub struct Databases {
    pub servers: BTreeMap<String, fn(&mut Installed)>,
    pub status: Option<fn(&mut DatabaseStatus)>,
    /// The nodes that have set their data aside.
    pub set_aside: Vec<String>,
}

pub(super) fn routes() -> Router<Server> {
    Router::new().route(path::COPY_INSPECTION, post(inspect)).route(path::COPY_SET_ASIDE, post(set_aside))
}

async fn inspect(State(server): State<Server>) -> Response {
    let world = server.fake.world.lock().expect("lock");
    if world.nodes[&server.name].is_old {
        return no_path(path::COPY_INSPECTION);
    }
    let mut installed = Installed {
        version: "15".into(),
        directory: "/var/lib/postgresql/15/main".into(),
        contents: Contents::Fresh,
        bytes: 40 << 20,
        free_bytes: 90 << 30,
        port: 5432,
        unit: Some("postgresql@15-main.service".into()),
        ..Installed::default()
    };
    if let Some(change) = world.databases.servers.get(&server.name) {
        change(&mut installed);
    }
    let facts = CopyFacts { installed: Some(installed), network: Some("10.0.0.0/24".into()), ..CopyFacts::default() };
    Json(facts).into_response()
}

async fn set_aside(State(server): State<Server>) -> Json<StepDone> {
    server.fake.change(|world| world.databases.set_aside.push(server.name.clone()));
    Json(StepDone { text: shared::sentence!("the data is ready").into() })
}

pub(super) fn status(world: &World, conf: Option<&Conf>, service: &Service) -> Option<Box<DatabaseStatus>> {
    let database = service.database.as_ref()?;
    let primary = world.services.get(service.name.as_str()).and_then(|known| known.owner.clone());
    let copy = |node: &NodeName| {
        let role = match &primary {
            _ if !world.nodes.get(node.as_str()).is_some_and(|node| node.running) => CopyRole::Offline,
            Some(primary) if primary == node => CopyRole::Primary,
            Some(_) if !world.standby.contains(node.as_str()) => CopyRole::Streaming,
            _ => CopyRole::Stopped,
        };
        let follows = role == CopyRole::Streaming;
        CopyStatus {
            node: node.clone(),
            role,
            is_guarantor: follows,
            can_take_over: follows,
            lag_bytes: follows.then_some(0),
            lag_us: follows.then_some(400),
            figures: CopyFigures { size_bytes: Some(40 << 20), restart: database.restart(), ..CopyFigures::default() },
            ..CopyStatus::default()
        }
    };
    let copies: Vec<CopyStatus> = conf?.copy_nodes(service).map(|node| copy(&node.name)).collect();
    let mut status = DatabaseStatus {
        name: database.name.clone(),
        kind: database.kind,
        mode: database.mode,
        term: 1,
        protection: match (&primary, copies.iter().any(|copy| copy.is_guarantor)) {
            (None, _) => Protection::NoPrimary,
            (Some(_), true) => Protection::TwoNodes,
            (Some(_), false) => Protection::Alone,
        },
        primary,
        copies,
        ..DatabaseStatus::default()
    };
    if let Some(change) = world.databases.status {
        change(&mut status);
    }
    Some(Box::new(status))
}
