//! Replicated databases of the fake nodes. Every node has a freshly installed server, and every copy on a running node
//! is up to date, unless a test changes that.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use management::setup::databases::backups::{BackupWorkRequest, Catalog, RepositoryFacts, WorkKind, WorkState};
use management::setup::databases::{Contents, CopyFacts, InstalledServer};
use management::wire::api::StorageStepResult;
use management::wire::api::path;
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, Time};
use model::status::{
    BackupStatus, CopyFigures, CopyRole, CopyStatus, DatabaseStatus, Protection, RestorablePeriod, RestoreTest,
    StoredBackup,
};

use super::{Server, World, no_path};

/// How the nodes differ from the default.
#[derive(Debug, Default)]
pub struct Databases {
    pub servers: BTreeMap<String, fn(&mut InstalledServer)>,
    pub status: Option<fn(&mut DatabaseStatus)>,
    /// The nodes that have set their data aside.
    pub set_aside: Vec<String>,
    pub backups: Backups,
}

/// One repository for all databases. It can restore everything since March 2024.
#[derive(Debug, Default)]
pub struct Backups {
    pub has_other_archiver: bool,
    pub is_confined: bool,
    pub work: Vec<WorkKind>,
    /// A restore does not end.
    pub is_slow: bool,
    last: Option<StoredBackup>,
    tests: BTreeMap<String, RestoreTest>,
}

impl Backups {
    fn periods(&self) -> Vec<RestorablePeriod> {
        self.last.iter().map(|last| RestorablePeriod { from: Time(1_709_251_200_000), until: last.finished }).collect()
    }

    fn status(&self) -> BackupStatus {
        let checked = self.last.as_ref().map(|last| last.finished);
        let next = checked.map(|at| at.plus_ms(86_400_000));
        BackupStatus { checked, next, periods: self.periods(), last: self.last.clone(), ..BackupStatus::default() }
    }
}

fn now() -> Time {
    Time(backend::clock::now_ms().unsigned_abs())
}

async fn inspect_repository(State(server): State<Server>) -> Json<RepositoryFacts> {
    let world = server.fake.world.lock().expect("lock");
    let backups = &world.databases.backups;
    let (system, version) = ("7".to_owned(), "15".to_owned());
    let (stored, periods) = (backups.last.iter().cloned().collect(), backups.periods());
    let catalog =
        Catalog { system: system.clone(), version: version.clone(), backups: stored, periods, ..Catalog::default() };
    Json(RepositoryFacts {
        program: Some("2.45".into()),
        catalog: backups.work.contains(&WorkKind::Prepare).then_some(catalog),
        system: Some(system),
        version,
        directory: "/var/lib/postgresql/15/main".into(),
        free_bytes: 90 << 30,
        has_other_archiver: backups.has_other_archiver,
        has_options: true,
        is_confined: backups.is_confined,
        now: now(),
        ..RepositoryFacts::default()
    })
}

async fn work(
    State(server): State<Server>,
    Json(BackupWorkRequest { kind, .. }): Json<BackupWorkRequest>,
) -> Json<WorkState> {
    let at = now();
    server.fake.change(|world| {
        let backups = &mut world.databases.backups;
        backups.work.push(kind);
        if kind == WorkKind::BackUp {
            backups.last = Some(StoredBackup { started: at, finished: at, size_bytes: 40 << 20, ..Default::default() });
        } else if matches!(kind, WorkKind::Test { .. }) {
            let test = RestoreTest { at, duration_ms: 4200, last_commit: Some(at), ..RestoreTest::default() };
            backups.tests.insert(server.name.clone(), test);
        }
    });
    if matches!(kind, WorkKind::Restore { .. }) && server.fake.change(|world| world.databases.backups.is_slow) {
        return Json(WorkState::Running { text: "replaying the WAL".into() });
    }
    Json(WorkState::Done { text: Default::default(), at })
}

pub(super) fn routes() -> Router<Server> {
    Router::new()
        .route(path::COPY_INSPECTION, post(inspect))
        .route(path::COPY_SET_ASIDE, post(set_aside))
        .route(path::BACKUP_INSPECTION, post(inspect_repository))
        .route(path::BACKUP_WORK, post(work))
}

async fn inspect(State(server): State<Server>) -> Response {
    let world = server.fake.world.lock().expect("lock");
    if world.nodes[&server.name].is_old {
        return no_path(path::COPY_INSPECTION);
    }
    let mut installed = InstalledServer {
        version: "15".into(),
        directory: "/var/lib/postgresql/15/main".into(),
        contents: Contents::Fresh,
        bytes: 40 << 20,
        free_bytes: 90 << 30,
        port: 5432,
        unit: Some("postgresql@15-main.service".into()),
        ..InstalledServer::default()
    };
    if let Some(change) = world.databases.servers.get(&server.name) {
        change(&mut installed);
    }
    let facts = CopyFacts { installed: Some(installed), network: Some("10.0.0.0/24".into()), ..CopyFacts::default() };
    Json(facts).into_response()
}

async fn set_aside(State(server): State<Server>) -> Json<StorageStepResult> {
    server.fake.change(|world| world.databases.set_aside.push(server.name.clone()));
    Json(StorageStepResult { text: model::sentence!("the data is ready").into() })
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
            figures: CopyFigures {
                size_bytes: Some(40 << 20),
                restart: database.restart(),
                backup: database
                    .backup()
                    .filter(|_| role == CopyRole::Primary)
                    .map(|_| Box::new(world.databases.backups.status())),
                restore_test: world.databases.backups.tests.get(node.as_str()).cloned().map(Box::new),
                ..CopyFigures::default()
            },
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
