//! Keeps a connection to each service of a drill, and notes when that client works again: it has noticed the failure,
//! and a request of the service's client check has passed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use futures_util::future::join_all;
use machine::atomic_files::off_loop;
use machine::mutex::lock;
use management::wire::api::{KeepConnections, KeptConnections};
use model::conf::secrets::sealed::referred;
use model::conf::services::client_checks::ClientCheck;
use model::conf::types::Service;
use model::ids::{ServiceName, Time};
use node::client_checks::{FaultKind, Request, SaltedPassword, WaitingClient};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::conf;
use crate::app::App;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

const SERVICES_MAX: usize = 64;
/// Longer than a drill waits for a recovery.
const LIMIT: Duration = Duration::from_mins(12);
/// The other nodes learn of a connection a moment after it has begun.
const SETTLE: Duration = Duration::from_millis(300);
const RETRY: Duration = Duration::from_millis(50);
/// A lost packet would otherwise hide the server's return for a second.
const CONNECT_LIMIT: Duration = Duration::from_millis(250);

type Results = Arc<Mutex<BTreeMap<ServiceName, Option<Time>>>>;

/// Those of the last drill. Dropping the tasks closes their connections.
static CLIENTS: Mutex<Option<(Results, JoinSet<()>)>> = Mutex::new(None);

pub(crate) async fn keep_connections(
    State(app): State<Arc<App>>,
    JsonBody(KeepConnections { services }): JsonBody<KeepConnections>,
) -> Result<Json<KeptConnections>, ApiError> {
    *lock(&CLIENTS) = None;
    let text = conf::read(&app).await?.map(|(_, text)| text).unwrap_or_default();
    let all = off_loop(move || model::conf::load_view(&text)).await.map(|conf| conf.services).unwrap_or_default();
    let chosen = all.into_iter().filter(|service| services.contains(&service.name)).take(SERVICES_MAX);
    let results = Results::default();
    let mut tasks = JoinSet::new();
    for (client, connection) in join_all(chosen.map(|service| connect(&app, service))).await.into_iter().flatten() {
        lock(&results).insert(client.service.clone(), None);
        let results = Arc::clone(&results);
        tasks.spawn(async move {
            match timeout(LIMIT, Box::pin(client.works_again(connection))).await {
                Ok(true) => lock(&results).insert(client.service, Some(Time(crate::clock::now_ms()))),
                Ok(false) | Err(_) => lock(&results).remove(&client.service),
            };
        });
    }
    if !tasks.is_empty() {
        *lock(&CLIENTS) = Some((results, tasks));
        sleep(SETTLE).await;
    }
    kept_connections().await
}

pub(crate) async fn kept_connections() -> Result<Json<KeptConnections>, ApiError> {
    let services = lock(&CLIENTS).as_ref().map(|(results, _)| lock(results).clone()).unwrap_or_default();
    Ok(Json(KeptConnections { services }))
}

struct DrillClient {
    service: ServiceName,
    check: ClientCheck,
    password: Option<String>,
}

/// Uses the first client check of the service.
async fn connect(app: &App, service: Service) -> Option<(DrillClient, WaitingClient)> {
    let check = service.checks.into_iter().find(|check| check.socket().is_some())?;
    let password = match check.attribute("password") {
        Some(given) => Some(referred(given).map_or_else(|| Some(given.to_owned()), |it| app.secrets.read(it).ok())?),
        None => None,
    };
    let connection = WaitingClient::connect(&check).await?;
    Some((DrillClient { service: service.name, check, password }, connection))
}

impl DrillClient {
    /// `false`: there is nothing to measure.
    async fn works_again(&self, mut connection: WaitingClient) -> bool {
        let salted = &SaltedPassword::default();
        let password = self.password.as_deref();
        let request =
            Request { service: &self.service, check: &self.check, password, salted, connect_limit: CONNECT_LIMIT };
        // A server that closes an idle connection and still answers has not failed yet.
        while connection.end().await.is_ok() && request.send().await.is_ok() {
            let Some(next) = WaitingClient::connect(&self.check).await else { break };
            connection = next;
            sleep(SETTLE).await;
        }
        loop {
            match request.send().await {
                Ok(()) => return true,
                // Quick retries could lock the account.
                Err(fault) if fault.kind == FaultKind::Denied => return false,
                Err(_) => sleep(RETRY).await,
            }
        }
    }
}
