//! What the receivers of webhooks expect: bodies, signatures, length limits, and errors inside a successful reply.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Value, json};
use sha2::Sha256;

use crate::repo::history::notifications::{Format, Notice};

/// Limits of the text in bytes. Discord counts characters, so its limit is on the safe side.
const DISCORD_MAX: usize = 2000;
const WECOM_MAX: usize = 2048;
/// DingTalk and Feishu limit the whole request to about 20 KB.
const REQUEST_MAX: usize = 16_000;

/// Title, text and link as one text of at most this size. The text is cut, because the link leads to all of it.
fn whole(notice: &Notice, bytes_max: usize) -> String {
    let link = if notice.link.is_empty() { String::new() } else { format!("\n{}", notice.link) };
    let mut text = format!("{}\n{}", notice.title, notice.text);
    if text.len() + link.len() > bytes_max {
        text.truncate(text.floor_char_boundary(bytes_max.saturating_sub(link.len() + '…'.len_utf8())));
        text.push('…');
    }
    format!("{text}{link}")
}

fn sign(key: &str, message: &str) -> String {
    let mac = Hmac::<Sha256>::new_from_slice(key.as_bytes()).map(|mac| mac.chain_update(message).finalize());
    // HMAC accepts keys of any length.
    mac.map(|mac| STANDARD.encode(mac.into_bytes())).unwrap_or_default()
}

/// Parameters that are added to the URL.
pub(super) fn query(format: Format, secret: &str, now_ms: i64) -> Vec<(&'static str, String)> {
    match format {
        Format::Dingtalk if !secret.is_empty() => {
            vec![("timestamp", now_ms.to_string()), ("sign", sign(secret, &format!("{now_ms}\n{secret}")))]
        }
        // Otherwise Discord reports success before it has stored the message.
        Format::Discord => vec![("wait", "true".to_owned())],
        _ => Vec::new(),
    }
}

/// `None`: the request has no body.
pub(super) fn body(format: Format, secret: &str, notice: &Notice, now_ms: i64) -> Option<Value> {
    Some(match format {
        Format::Heartbeat => return None,
        Format::Json => json!({
            "id": notice.id, "kind": notice.kind, "severity": notice.severity, "cluster": notice.cluster,
            "incident": notice.incident, "title": notice.title, "text": notice.text, "link": notice.link, "at": notice.at,
        }),
        Format::Slack => {
            json!({ "text": whole(notice, usize::MAX).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;") })
        }
        Format::Teams => teams(notice),
        Format::Matrix => json!({ "msgtype": "m.text", "body": whole(notice, usize::MAX) }),
        Format::Dingtalk => json!({ "msgtype": "text", "text": { "content": whole(notice, REQUEST_MAX) } }),
        Format::Wecom => json!({ "msgtype": "text", "text": { "content": whole(notice, WECOM_MAX) } }),
        // The output of an agent must not mention @everyone.
        Format::Discord => json!({ "content": whole(notice, DISCORD_MAX), "allowed_mentions": { "parse": [] } }),
        Format::Feishu => {
            let mut body = json!({ "msg_type": "text", "content": { "text": whole(notice, REQUEST_MAX) } });
            if !secret.is_empty() {
                // Unlike DingTalk: seconds, and time and secret are the key for an empty message.
                let seconds = now_ms / 1000;
                body["timestamp"] = seconds.to_string().into();
                body["sign"] = sign(&format!("{seconds}\n{secret}"), "").into();
            }
            body
        }
    })
}

fn teams(notice: &Notice) -> Value {
    let text = |text: &str, weight| json!({ "type": "TextBlock", "text": text, "weight": weight, "wrap": true });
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

/// Whether the body of a reply with a successful status confirms the message.
pub(super) fn is_confirmed(format: Format, reply: &str) -> bool {
    let reply: Value = serde_json::from_str(reply).unwrap_or_default();
    match format {
        Format::Dingtalk | Format::Wecom => reply["errcode"] == 0,
        Format::Feishu => reply["code"] == 0 || reply["StatusCode"] == 0,
        // The URL may belong to DingTalk or WeCom although another format was chosen.
        _ => reply["errcode"].as_i64().is_none_or(|code| code == 0),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::ids::{ChannelId, NoticeId};
    use crate::repo::history::notifications::{NoticeKind, Severity};

    pub(crate) fn notice(text: &str) -> Notice {
        Notice {
            id: NoticeId(1),
            channel_id: ChannelId(1),
            cluster: "alpha".into(),
            incident: None,
            kind: NoticeKind::Begun,
            severity: Severity::Error,
            title: "alpha: web is down".into(),
            text: text.into(),
            link: "https://luci:8084".into(),
            at: 0,
            tries: 0,
            next_at: None,
            sent_at: None,
            error: String::new(),
            delivered: String::new(),
            topics: String::new(),
            sent_by_other: false,
            is_outdated: false,
        }
    }

    /// The expected values were computed with Python's hmac module.
    #[test]
    fn dingtalk_and_feishu_get_their_signatures() {
        let now = 1_700_000_000_123;
        let expected =
            [("timestamp", now.to_string()), ("sign", "IqXBU/aLfwMA3S/tDcfRmHx5vWHw9Y1aOgFLBr1Ti9w=".into())];
        assert_eq!(query(Format::Dingtalk, "SECabc", now), expected);
        let feishu = body(Format::Feishu, "SECabc", &notice("text"), now).unwrap();
        assert_eq!(feishu["timestamp"], "1700000000");
        assert_eq!(feishu["sign"], "XprR1de+0SSBnwWyU/4k6x2TL+Q2SJlM5NNEdAv7MWg=");
        assert!(query(Format::Dingtalk, "", now).is_empty());
        assert!(body(Format::Feishu, "", &notice("text"), now).unwrap()["sign"].is_null());
    }

    #[test]
    fn long_text_is_cut_between_characters_and_keeps_its_link() {
        for (format, pointer, max) in [(Format::Wecom, "/text/content", 2048), (Format::Discord, "/content", 2000)] {
            let body = body(format, "", &notice(&"服务".repeat(2000)), 0).unwrap();
            let text = body.pointer(pointer).and_then(Value::as_str).unwrap();
            assert!((max - 3..=max).contains(&text.len()) && text.ends_with("…\nhttps://luci:8084"), "{text}");
        }
    }

    #[test]
    fn error_inside_a_successful_reply_is_no_delivery() {
        for (format, reply, expected) in [
            (Format::Dingtalk, r#"{"errcode":0,"errmsg":"ok"}"#, true),
            (Format::Dingtalk, r#"{"errcode":310000,"errmsg":"sign not match"}"#, false),
            (Format::Wecom, "<html>Log in to the proxy</html>", false),
            (Format::Feishu, r#"{"code":0,"data":{},"msg":"success"}"#, true),
            (Format::Feishu, r#"{"code":19021,"msg":"sign match fail"}"#, false),
            (Format::Json, r#"{"errcode":300001}"#, false),
            (Format::Json, r#"{"code":200}"#, true),
            (Format::Slack, "ok", true),
        ] {
            assert_eq!(is_confirmed(format, reply), expected, "{reply}");
        }
    }
}
