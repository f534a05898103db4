//! Pairing: pins the certificate of a client that presents the password of the user `ricci` or a one-time token. The
//! rate limit applies before any check. A wrong password and a wrong token get the same response.

use std::net::IpAddr;
use std::time::Instant;

use machine::atomic_files;
use management::wire::api::{PairRequest, ProblemCode};
use model::sentence;
use node::fingerprint::Fingerprint;

use crate::app::App;
use crate::auth::pam::{self, PasswordResult};
use crate::clock::now_ms;
use crate::http::problem::ApiError;

/// Maximum length of a manager's label.
const LABEL_MAX: usize = 100;

/// Pins `fingerprint` if the request has valid credentials.
pub(crate) async fn pair(
    app: &App,
    address: IpAddr,
    fingerprint: Fingerprint,
    request: PairRequest,
) -> Result<(), ApiError> {
    let label = match &request {
        PairRequest::Password { label, .. } | PairRequest::Token { label, .. } => parse_label(label)?,
    };
    if let Err(wait) = app.attempts.begin(address, Instant::now()) {
        tracing::warn!(%address, wait_s = wait.as_secs() + 1, "pairing refused: too many failed attempts");
        return Err(ApiError::too_many_attempts(wait.as_secs() + 1));
    }
    let means = match &request {
        PairRequest::Password { .. } => "password",
        PairRequest::Token { .. } => "one-time token",
    };
    if let Err(why) = prove(app, request).await? {
        tracing::warn!(%address, label, certificate = fingerprint.short(), means, why, "pairing refused");
        return Err(ApiError::new(
            ProblemCode::PairingRefused,
            sentence!("cannot pair with this node: invalid {means} ({why})", means, why),
        ));
    }
    app.attempts.forgive(address);
    app.pins.add(fingerprint.clone(), label.clone()).await?;
    tracing::info!(%address, label, certificate = fingerprint.short(), means, "paired");
    Ok(())
}

/// The inner error is the reason why authentication failed.
async fn prove(app: &App, request: PairRequest) -> Result<Result<(), String>, ApiError> {
    let days = app.options.password_days;
    let first_pairing_ms = app.pins.all().iter().map(|pin| pin.paired_at_ms).min();
    match request {
        // Before PAM, so that an expired password cannot be guessed either.
        PairRequest::Password { .. } if pam::has_expired(days, first_pairing_ms).await => Ok(Err(format!(
            "the password of the user ricci has expired after {days} days; on the node, run `passwd ricci` or `ricci \
             token`"
        ))),
        PairRequest::Password { password, .. } => Ok(match pam::check(&app.passwords, password).await {
            PasswordResult::Right => Ok(()),
            PasswordResult::Wrong => Err("it is not the password of the user ricci on this node".into()),
            PasswordResult::NoUser => Err("there is no user ricci on this node".into()),
            PasswordResult::Unknown(why) => Err(why),
        }),
        PairRequest::Token { token, .. } => {
            let tokens = std::sync::Arc::clone(&app.tokens);
            let taken = atomic_files::off_loop(move || tokens.take(&token, now_ms())).await?;
            Ok(if taken {
                Ok(())
            } else {
                Err("the token is unknown, already used or older than 15 minutes; create a new one with `ricci \
                     token` on the node"
                    .into())
            })
        }
    }
}

/// Labels end up in logs and terminals.
fn parse_label(label: &str) -> Result<String, ApiError> {
    let label = label.trim();
    let fits = !label.is_empty() && label.chars().count() <= LABEL_MAX && !label.chars().any(char::is_control);
    if fits {
        Ok(label.to_owned())
    } else {
        Err(ApiError::bad_request(format!(
            "the label of a manager must have 1 to {LABEL_MAX} characters, without control characters"
        )))
    }
}
