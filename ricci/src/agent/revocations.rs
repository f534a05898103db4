//! Lists and revokes managers. A revocation is an attribute of the cluster, so it reaches a node that was off when that
//! joins. Each node keeps its own record, because the cluster may be stopped, or continue with another history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use axum::http::StatusCode;
use management::wire::managers::{FINGERPRINT_DIGITS, PairedManager, PairedManagers, Revocation};
use node::files::{self, off_loop};
use node::fingerprint::Fingerprint;
use shared::attributes::{Change, Scope};
use shared::ids::Time;
use tokio::sync::Mutex;

use super::app::App;
use super::clock::now_ms;
use super::pins::REVOKED;
use super::problem::ApiError;
use super::request_body::JsonBody;
use super::routes::Manager;
use super::survival::set_attributes;

const PREFIX: &str = "#revoked:";
const EVERY: Duration = Duration::from_secs(2);

/// Pairings up to these times have ended. A later one has needed the password or a token.
type Revoked = BTreeMap<Fingerprint, u64>;

pub(super) async fn list(State(app): State<Arc<App>>, Extension(caller): Extension<Manager>) -> Json<PairedManagers> {
    let managers = app.pins.all().into_iter().map(|pin| PairedManager {
        is_caller: pin.fingerprint == caller.0.fingerprint,
        fingerprint: pin.fingerprint.to_string(),
        label: pin.label,
        paired_at: Time(pin.paired_at_ms),
    });
    Json(PairedManagers { managers: managers.collect() })
}

pub(super) async fn revoke(
    State(app): State<Arc<App>>,
    Extension(caller): Extension<Manager>,
    JsonBody(Revocation { fingerprint }): JsonBody<Revocation>,
) -> Result<StatusCode, ApiError> {
    let is_valid = fingerprint.len() == FINGERPRINT_DIGITS && fingerprint.bytes().all(|it| it.is_ascii_hexdigit());
    let fingerprint = Fingerprint::from_hex(&fingerprint);
    if !is_valid || fingerprint == caller.0.fingerprint {
        return Err(ApiError::bad_request("the fingerprint must have 64 digits, and be that of another manager"));
    }
    tracing::warn!(who = %caller, certificate = fingerprint.short(), "revocation requested");
    // The clock may have been ahead at the pairing.
    let removed = app.pins.revoke(&fingerprint).await;
    reconcile(&app, Some(fingerprint)).await?;
    Ok(removed.map(|()| StatusCode::NO_CONTENT)?)
}

/// Runs as long as ricci.
pub(super) async fn follow(app: Arc<App>) {
    loop {
        // The error is logged where it is made.
        let has_failed = reconcile(&app, None).await.is_err();
        tokio::time::sleep(if has_failed { 30 * EVERY } else { EVERY }).await;
    }
}

/// As rgmanager has last saved them.
fn of_cluster(intents: &[u8]) -> Revoked {
    let values = serde_json::from_slice::<engine::Intents>(intents).unwrap_or_default().attributes.cluster;
    values
        .iter()
        .filter_map(|(name, at)| Some((Fingerprint::from_hex(name.strip_prefix(PREFIX)?), at.parse().ok()?)))
        .collect()
}

/// Gives the pins, the record and the cluster every revocation that one of them has.
async fn reconcile(app: &App, new: Option<Fingerprint>) -> Result<(), ApiError> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());
    let (_turn, record) = (ONE_AT_A_TIME.lock().await, app.options.state_dir.join(REVOKED));
    let paths = [record.clone(), app.options.cluster_state_dir.join("intents.json")];
    let [own, intents] = off_loop(move || paths.map(|path| std::fs::read(path).unwrap_or_default())).await;
    let (own, shared): (Revoked, _) = (serde_json::from_slice(&own).unwrap_or_default(), of_cluster(&intents));
    let (mut all, mut result) = (own.clone(), Ok(()));
    for (fingerprint, at_ms) in shared.clone().into_iter().chain(new.map(|it| (it, now_ms()))) {
        all.entry(fingerprint).and_modify(|known| *known = at_ms.max(*known)).or_insert(at_ms);
    }
    for pin in app.pins.all() {
        let at_ms = all.get(&pin.fingerprint);
        // The clock was ahead at the pairing.
        let is_undated = at_ms != own.get(&pin.fingerprint) && pin.paired_at_ms > now_ms();
        if is_undated || at_ms >= Some(&pin.paired_at_ms) {
            tracing::warn!(label = pin.label, certificate = pin.fingerprint.short(), "manager revoked");
            result = app.pins.revoke(&pin.fingerprint).await.and(result);
        }
    }
    let unshared = all.iter().filter(|(fingerprint, at_ms)| shared.get(fingerprint) != Some(at_ms));
    let changes = Vec::from_iter(unshared.map(|(it, at_ms)| Change {
        scope: Scope::Cluster,
        name: format!("{PREFIX}{it}"),
        value: Some(at_ms.to_string()),
    }));
    // It fails while the cluster is stopped; the next round repeats it.
    drop(set_attributes(app, changes).await);
    if all != own {
        let bytes = serde_json::to_vec_pretty(&all).map_err(|error| ApiError::internal(&error))?;
        off_loop(move || files::write_atomic(&record, &bytes, 0o600)).await?;
    }
    Ok(result?)
}
