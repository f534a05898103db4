//! Delivers messages over HTTP, in the formats that other programs accept.

use std::time::Duration;

use reqwest::redirect::Policy;
use reqwest::{Client, Method};
use serde_json::{Value, json};

use crate::repo::notifications::{Format, Notice, Webhook};
use crate::tls;

const TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum length of the response excerpt shown as the reason.
const REASON_MAX: usize = 200;

pub(super) async fn send(webhook: &Webhook, notice: &Notice) -> Result<(), String> {
    let client = client(webhook).map_err(|error| shared::chain(&*error))?;
    let (method, url) = match webhook.format {
        // The last path segment distinguishes a retry from a new message.
        Format::Matrix => {
            (Method::PUT, format!("{}/luci-{}-{}", webhook.url.trim_end_matches('/'), notice.id, notice.at))
        }
        _ => (Method::POST, webhook.url.clone()),
    };
    let mut request = client.request(method, url).json(&body(webhook.format, notice));
    if !webhook.token.is_empty() {
        request = request.bearer_auth(&webhook.token);
    }
    // The URL is secret.
    let answer = request.send().await.map_err(|error| shared::chain(&error.without_url()))?;
    let status = answer.status();
    if status.is_success() {
        return Ok(());
    }
    let text = answer.text().await.unwrap_or_default();
    let reason: String = text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(REASON_MAX).collect();
    Err(if reason.is_empty() { format!("HTTP {status}") } else { format!("HTTP {status}: {reason}") })
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

fn client(webhook: &Webhook) -> Result<Client, AnyError> {
    let client = Client::builder()
        .tls_backend_preconfigured(tls::public_config(&webhook.authority)?)
        .no_proxy()
        .redirect(Policy::none())
        .timeout(TIMEOUT);
    Ok(client.build()?)
}

fn body(format: Format, notice: &Notice) -> Value {
    let lines = [notice.title.as_str(), &notice.text, &notice.link];
    let whole = || lines.into_iter().filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n");
    match format {
        Format::Json => json!({
            "id": notice.id, "kind": notice.kind, "severity": notice.severity, "cluster": notice.cluster,
            "incident": notice.incident, "title": notice.title, "text": notice.text, "link": notice.link, "at": notice.at,
        }),
        Format::Slack => {
            json!({ "text": whole().replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;") })
        }
        Format::Teams => {
            let text =
                |text: &str, weight| json!({ "type": "TextBlock", "text": text, "weight": weight, "wrap": true });
            let link = json!({ "type": "Action.OpenUrl", "title": "luci", "url": notice.link });
            let actions = if notice.link.is_empty() { json!([]) } else { json!([link]) };
            json!({ "type": "message", "attachments": [{
                "contentType": "application/vnd.microsoft.card.adaptive",
                "content": {
                    "$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.4",
                    // A single line break is not shown.
                    "body": [text(&notice.title, "bolder"), text(&notice.text.replace('\n', "\n\n"), "default")],
                    "actions": actions,
                },
            }] })
        }
        Format::Matrix => json!({ "msgtype": "m.text", "body": whole() }),
    }
}
