//! Delivers messages over HTTP, and calls heartbeat URLs.

use std::time::{Duration, SystemTime};

use management::formats::masking::Mask;
use reqwest::header::RETRY_AFTER;
use reqwest::redirect::Policy;
use reqwest::{Client, Method, Proxy, Response, StatusCode, Url};
use serde_json::Value;

use super::{SendError, TIMEOUT, formats};
use crate::repo::history::notifications::{Format, Notice, Webhook};
use crate::{clock, tls};

/// Maximum length of the response excerpt shown as the reason.
const REASON_MAX: usize = 200;
/// A shorter part of a URL is masked only together with the rest.
const PART_BYTES_MIN: usize = 8;
/// Only this much of a response is read.
const REPLY_BYTES_MAX: usize = 64 * 1024;
/// With these, a server may refuse only this message, and take the next one.
const OF_MESSAGE: [StatusCode; 4] =
    [StatusCode::BAD_REQUEST, StatusCode::FORBIDDEN, StatusCode::PAYLOAD_TOO_LARGE, StatusCode::UNPROCESSABLE_ENTITY];

pub(super) async fn send(webhook: &Webhook, notice: &Notice) -> Result<(), SendError> {
    let (method, url) = match webhook.format {
        // The last path segment distinguishes a retry from a new message.
        Format::Matrix => {
            (Method::PUT, format!("{}/luci-{}-{}", webhook.url.trim_end_matches('/'), notice.id, notice.at))
        }
        Format::Heartbeat => (Method::GET, webhook.url.clone()),
        _ => (Method::POST, webhook.url.clone()),
    };
    call(webhook, method, &url, formats::body(webhook.format, &webhook.secret, notice, clock::now_ms())).await
}

pub(crate) async fn call_heartbeat(webhook: &Webhook) -> Result<(), String> {
    call(webhook, Method::GET, &webhook.url, None).await.map_err(|error| error.text)
}

async fn call(webhook: &Webhook, method: Method, url: &str, body: Option<Value>) -> Result<(), SendError> {
    let client = client(webhook).map_err(|error| SendError::of_server(model::chain(&*error)))?;
    let mut url = Url::parse(url).map_err(|error| SendError::of_server(error.to_string()))?;
    for (name, value) in formats::query(webhook.format, &webhook.secret, clock::now_ms()) {
        url.query_pairs_mut().append_pair(name, &value);
    }
    let mask = secrets(webhook, &url);
    let mut request = client.request(method, url);
    if let Some(body) = &body {
        request = request.json(body);
    }
    if !webhook.token.is_empty() {
        request = request.bearer_auth(&webhook.token);
    }
    // The URL is secret.
    let answer = request.send().await.map_err(|error| SendError::of_server(root_cause(&error.without_url())))?;
    let status = answer.status();
    let header = answer.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    let retry_after = header.and_then(|value| pause_of(value, SystemTime::now()));
    let text = beginning(answer).await;
    if status.is_success() && formats::is_confirmed(webhook.format, &text) {
        return Ok(());
    }
    let text = mask.hide(&text);
    let reason: String = text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(REASON_MAX).collect();
    let text = if reason.is_empty() { format!("HTTP {status}") } else { format!("HTTP {status}: {reason}") };
    let is_of_message = status.is_success() || OF_MESSAGE.contains(&status);
    Err(SendError { text, is_of_server: !is_of_message || retry_after.is_some(), deferred: Vec::new(), retry_after })
}

/// The value of `Retry-After` is a number of seconds or a date (RFC 9110, 10.2.3).
fn pause_of(value: &str, now: SystemTime) -> Option<Duration> {
    let until_date = || httpdate::parse_http_date(value).ok()?.duration_since(now).ok();
    value.parse().ok().map(Duration::from_secs).or_else(until_date)
}

/// What a server may repeat in its error. Short parts of the URL are ordinary words.
fn secrets(webhook: &Webhook, url: &Url) -> Mask {
    let values: Vec<_> = url.query_pairs().map(|(_, value)| value).collect();
    let parts =
        url.path().split('/').chain(values.iter().map(AsRef::as_ref)).filter(|part| part.len() >= PART_BYTES_MIN);
    let whole =
        [url.path().trim_start_matches('/'), url.query().unwrap_or_default(), url.password().unwrap_or_default()];
    Mask::of(parts.chain(whole).chain([webhook.token.as_str(), webhook.secret.as_str()]))
}

/// An error without the text of the server, which can repeat the secret URL in any encoding.
pub(crate) fn without_reply(error: &str) -> &str {
    error.split_once(": ").filter(|(status, _)| status.starts_with("HTTP ")).map_or(error, |(status, _)| status)
}

/// The innermost error. The outer ones only name the layers of the HTTP client.
fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| tls::outside::without_prefix(&error.to_string()).to_owned(), root_cause)
}

/// The beginning of a response, without NUL, which PostgreSQL cannot store.
async fn beginning(mut answer: Response) -> String {
    let mut bytes = Vec::new();
    while bytes.len() < REPLY_BYTES_MAX
        && let Ok(Some(chunk)) = answer.chunk().await
    {
        bytes.extend_from_slice(&chunk);
    }
    String::from_utf8_lossy(&bytes).replace('\0', "")
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

fn client(webhook: &Webhook) -> Result<Client, AnyError> {
    let mut client = Client::builder()
        .tls_backend_preconfigured(tls::public_config(&webhook.authority)?)
        // Discord may block a request without it.
        .user_agent(concat!("luci/", env!("CARGO_PKG_VERSION")))
        .no_proxy()
        .redirect(Policy::none())
        .timeout(TIMEOUT);
    if !webhook.proxy.is_empty() {
        client = client.proxy(Proxy::all(&webhook.proxy).map_err(reqwest::Error::without_url)?);
    }
    Ok(client.build()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_700);
        for (value, seconds) in
            [("120", Some(120)), ("Sun, 06 Nov 1994 08:49:37 GMT", Some(77)), ("-1", None), ("soon", None)]
        {
            assert_eq!(pause_of(value, now), seconds.map(Duration::from_secs), "{value}");
        }
    }
}
