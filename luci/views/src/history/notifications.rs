//! The notification pages: channels, the latest messages with their results, and the form of a channel.

use askama::Template;
use backend::app::history::notifications::{NewChannel, address, shown_proxy};
use backend::ids::{ChannelId, NoticeId};
use backend::language::filters;
use backend::repo::clusters::Cluster;
use backend::repo::history::notifications::{Channel, Format, Mail, Notice, Security, Severity, Target, Webhook};

use crate::components::form_errors::FormErrors;
use crate::{Shell, time};

/// A channel in the list.
#[derive(Debug)]
pub struct ChannelLine {
    pub id: ChannelId,
    pub name: String,
    pub kind: &'static str,
    pub address: String,
    /// `None`: all clusters.
    pub cluster: Option<String>,
    pub severity: &'static str,
}

/// A message and its result.
#[derive(Debug)]
pub struct NoticeLine {
    pub id: NoticeId,
    pub at: String,
    pub channel: String,
    pub title: String,
    pub text: String,
    pub sent: bool,
    pub sent_by_other: bool,
    pub is_outdated: bool,
    /// Time of the next attempt.
    pub next: Option<String>,
    pub error: String,
}

/// Updated live, so that the result of a test appears.
#[derive(Debug, Template)]
#[template(path = "admin/notifications_panel.html")]
pub struct NotificationsPanel {
    pub csrf: String,
    pub channels: Vec<ChannelLine>,
    pub notices: Vec<NoticeLine>,
}

#[derive(Debug, Template)]
#[template(path = "admin/notifications.html")]
pub struct NotificationsPage {
    pub shell: Shell,
    pub panel: NotificationsPanel,
}

const SEVERITIES: [(Severity, &str, &str); 2] =
    [(Severity::Error, "error", "Services that are down"), (Severity::Warning, "warning", "All problems")];

fn severity_word(severity: Severity) -> &'static str {
    SEVERITIES.iter().find(|(one, ..)| *one == severity).map_or("", |(.., word)| word)
}

impl NotificationsPanel {
    pub fn new(csrf: &str, channels: &[Channel], notices: Vec<Notice>, clusters: &[Cluster]) -> Self {
        let channel_name = |id| channels.iter().find(|channel| channel.id == id).map(|channel| channel.name.clone());
        let line = |channel: &Channel| ChannelLine {
            id: channel.id,
            name: channel.name.clone(),
            kind: match channel.target {
                Target::Mail(_) => "E-mail",
                Target::Webhook(_) => "Webhook",
            },
            address: address(&channel.target),
            cluster: channel
                .cluster
                .and_then(|id| clusters.iter().find(|cluster| cluster.id == id).map(|cluster| cluster.name.clone())),
            severity: severity_word(channel.severity),
        };
        let notice = |notice: Notice| NoticeLine {
            id: notice.id,
            at: time(notice.at),
            channel: channel_name(notice.channel_id).unwrap_or_default(),
            title: notice.title,
            text: notice.text,
            sent: notice.sent_at.is_some(),
            sent_by_other: notice.sent_by_other,
            is_outdated: notice.is_outdated,
            next: notice.next_at.map(time),
            error: notice.error,
        };
        Self {
            csrf: csrf.to_owned(),
            channels: channels.iter().map(line).collect(),
            notices: notices.into_iter().map(notice).collect(),
        }
    }
}

/// The form of a channel, new or existing. Secrets are never filled in.
#[derive(Template)]
#[template(path = "admin/notification_channel.html")]
pub struct ChannelPage {
    pub shell: Shell,
    pub id: Option<ChannelId>,
    pub name: String,
    pub cluster: String,
    pub severity: Severity,
    pub mail: Option<Mail>,
    pub webhook: Option<Webhook>,
    pub clusters: Vec<String>,
    pub errors: FormErrors,
    /// The digest of the stored values with which the form began. It covers no secret.
    pub shown: String,
}

impl ChannelPage {
    pub fn new(
        shell: Shell,
        id: Option<ChannelId>,
        channel: NewChannel,
        clusters: Vec<String>,
        errors: FormErrors,
    ) -> Self {
        let (mail, webhook) = match channel.target {
            Target::Mail(mail) => (Some(Mail { password: String::new(), ..mail }), None),
            Target::Webhook(webhook) => (
                None,
                Some(Webhook {
                    format: webhook.format,
                    proxy: shown_proxy(&webhook.proxy),
                    authority: webhook.authority,
                    ..Webhook::default()
                }),
            ),
        };
        let cluster = channel.cluster.unwrap_or_default();
        let NewChannel { name, severity, .. } = channel;
        let shown = model::conf::digest(&serde_json::json!([name, cluster, severity, mail, webhook]).to_string()).0;
        Self { shell, id, name, cluster, severity, mail, webhook, clusters, errors, shown }
    }

    pub fn action(&self) -> String {
        self.id.map_or_else(|| "/add-notification".to_owned(), |id| format!("/notifications/{id}"))
    }

    pub fn is_cluster(&self, name: &str) -> bool {
        self.cluster == name
    }

    /// Value, name and whether it is selected.
    pub fn severities(&self) -> Vec<(&'static str, &'static str, bool)> {
        SEVERITIES.iter().map(|&(one, value, word)| (value, word, one == self.severity)).collect()
    }

    /// Value, name and whether it is selected.
    pub fn securities(&self) -> Vec<(&'static str, &'static str, bool)> {
        let chosen = self.mail.as_ref().map(|mail| mail.security);
        [
            (Security::Starttls, "starttls", "STARTTLS"),
            (Security::Tls, "tls", "TLS"),
            (Security::None, "none", "None (without login)"),
        ]
        .map(|(one, value, word)| (value, word, Some(one) == chosen))
        .into()
    }

    /// Value, name and whether it is selected.
    pub fn formats(&self) -> Vec<(&'static str, &'static str, bool)> {
        let chosen = self.webhook.as_ref().map(|webhook| webhook.format);
        [
            (Format::Json, "json", "JSON"),
            (Format::Slack, "slack", "Slack, Mattermost"),
            (Format::Teams, "teams", "Microsoft Teams"),
            (Format::Matrix, "matrix", "Matrix"),
            (Format::Dingtalk, "dingtalk", "DingTalk"),
            (Format::Feishu, "feishu", "Feishu, Lark"),
            (Format::Wecom, "wecom", "WeCom"),
            (Format::Discord, "discord", "Discord"),
            (Format::Heartbeat, "heartbeat", "Heartbeat: luci calls the URL every minute while all is well"),
        ]
        .map(|(one, value, word)| (value, word, Some(one) == chosen))
        .into()
    }
}
