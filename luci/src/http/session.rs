//! Cookies and forms. A form is accepted only with the CSRF token of the session that `auth` has authenticated.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, FromRequest, FromRequestParts, Request};
use axum::http::header;
use axum::http::request::Parts;
use axum_extra::extract::CookieJar;
use axum_extra::extract::cookie::{Cookie, SameSite};
use backend::app::Principal;
use backend::app::configuration::form_base::{FormBase, SubmittedForm};
use backend::tokens;

use super::layout::conflicts::ReceivedForm;
use super::layout::error::PageError;
use super::layout::forms::Fields;
use super::state::RouterState;

/// Name of the session cookie. The prefix `__Host-` restricts it to this host, TLS and all paths.
pub const SESSION_COOKIE: &str = "__Host-luci";
/// Protects the login form against CSRF before there is a session.
const ENTRY_COOKIE: &str = "__Host-luci-entry";
/// Identifies a login with a correct password and a missing code.
pub(super) const STEP_COOKIE: &str = "__Host-luci-step";
/// Field name of the CSRF token.
pub(super) const TOKEN_FIELD: &str = "csrf";

/// A cookie that is hidden from scripts and not sent by other sites.
pub(super) fn cookie(name: &'static str, value: String) -> Cookie<'static> {
    Cookie::build((name, value)).path("/").secure(true).http_only(true).same_site(SameSite::Strict).build()
}

/// Deletes a cookie.
pub(super) fn gone(name: &'static str) -> Cookie<'static> {
    let mut cookie = cookie(name, String::new());
    cookie.make_removal();
    cookie
}

/// A form submitted from a luci page in this session.
#[derive(Debug)]
pub struct PostedForm {
    pub who: Principal,
    pub fields: Fields,
}

impl FromRequest<RouterState> for PostedForm {
    type Rejection = PageError;

    async fn from_request(request: Request, state: &RouterState) -> Result<Self, PageError> {
        let (mut parts, body) = request.into_parts();
        let mut who = Principal::from_request_parts(&mut parts, state).await?;
        let received = parts.extensions.get::<ReceivedForm>().cloned().unwrap_or_default();
        let fields = Fields::read(Request::from_parts(parts, body)).await?;
        if who.csrf().is_empty() || !tokens::same(fields.text(TOKEN_FIELD), who.csrf()) {
            tracing::warn!(user = who.name, address = who.address, "a form with a wrong token was refused");
            return Err(PageError::WrongToken);
        }
        let choices = fields.choices();
        let fields = received.keep(&state.0, &who, fields)?;
        who.form = FormBase::parse(fields.text("base")).map(|base| Arc::new(SubmittedForm { base, choices }));
        Ok(Self { who, fields })
    }
}

/// State of a browser that is not logged in, which ties its form to a cookie.
#[derive(Debug)]
pub(super) struct AnonymousSession {
    pub(super) token: String,
    pub(super) jar: CookieJar,
}

impl FromRequestParts<RouterState> for AnonymousSession {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _state: &RouterState) -> Result<Self, Self::Rejection> {
        let jar = CookieJar::from_headers(&parts.headers);
        let token = jar.get(ENTRY_COOKIE).map_or_else(tokens::random, |cookie| cookie.value().to_owned());
        let jar = CookieJar::new().add(cookie(ENTRY_COOKIE, token.clone()));
        Ok(Self { token, jar })
    }
}

/// A form from a browser that is not logged in.
#[derive(Debug)]
pub(super) struct EntryPosted {
    pub(super) fields: Fields,
    pub(super) address: String,
    /// The User-Agent header.
    pub(super) browser: String,
    pub(super) token: String,
}

impl FromRequest<RouterState> for EntryPosted {
    type Rejection = PageError;

    async fn from_request(request: Request, _state: &RouterState) -> Result<Self, PageError> {
        let (parts, body) = request.into_parts();
        let address = address(&parts);
        let browser = browser(&parts).to_owned();
        let jar = CookieJar::from_headers(&parts.headers);
        let fields = Fields::read(Request::from_parts(parts, body)).await?;
        match jar.get(ENTRY_COOKIE) {
            Some(cookie) if tokens::same(fields.text(TOKEN_FIELD), cookie.value()) => {
                Ok(Self { fields, address, browser, token: cookie.value().to_owned() })
            }
            _ => Err(PageError::WrongToken),
        }
    }
}

/// IP address of the client.
pub(super) fn address(parts: &Parts) -> String {
    parts.extensions.get::<ConnectInfo<SocketAddr>>().map_or_else(|| "local".into(), |info| info.0.ip().to_string())
}

/// The browser's User-Agent header; empty if there is none.
pub(super) fn browser(parts: &Parts) -> &str {
    parts.headers.get(header::USER_AGENT).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
