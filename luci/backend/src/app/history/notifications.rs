//! Notifications: channels, and the messages that an incident triggers. `notify` delivers them.

use std::collections::BTreeSet;
use std::time::Duration;

use lettre::message::Mailbox;
use model::sentence;
use reqwest::Url;

use crate::app::{App, AppError, FieldError, Principal};
use crate::clock;
use crate::ids::{ChannelId, NoticeId};
use crate::incidents::Incident;
use crate::notify::{ClusterLink, severity};
use crate::repo::clusters::Cluster;
use crate::repo::history::notifications::{
    Channel, Mail, NewNotice, NoticeKind, PlannedWork, Security, Severity, Target, Webhook,
};
use crate::tls::{self, TlsError};
use crate::watcher::StreamState;

/// An incident that ends within this time triggers one message instead of two.
pub(crate) const HOLD_MS: i64 = 20_000;
/// Older incidents cause no notification.
const NEWS_MS: i64 = 24 * 3600 * 1000;
/// Maximum duration of planned work in hours.
pub const WORK_HOURS_MAX: i64 = 7 * 24;
const NAME_MAX: usize = 64;

/// A channel as it was entered.
#[derive(Clone)]
pub struct NewChannel {
    pub name: String,
    pub target: Target,
    /// `None`: all clusters.
    pub cluster: Option<String>,
    pub severity: Severity,
}

/// Validation errors of a channel's fields.
fn wrong_fields(new: &NewChannel) -> Vec<FieldError> {
    let mut wrong = Vec::new();
    let mut refuse = |is_wrong: bool, field: &str, text: &str| {
        if is_wrong {
            wrong.push(FieldError::new(field, text));
        }
    };
    refuse(new.name.is_empty(), "name", "a name is required");
    refuse(new.name.chars().count() > NAME_MAX, "name", "the name is too long");
    let authority = match &new.target {
        Target::Mail(mail) => {
            refuse(mail.server.is_empty(), "server", "a mail server is required");
            refuse(mail.port == 0, "port", "the port must be a number from 1 to 65535");
            let open_login = mail.security == Security::None && !mail.login.is_empty();
            refuse(open_login, "security", "select STARTTLS or TLS to log in to the mail server");
            refuse(mail.from.parse::<Mailbox>().is_err(), "from", "this is not a valid e-mail address");
            let invalid = mail.to.is_empty() || mail.to.iter().any(|to| to.parse::<Mailbox>().is_err());
            refuse(invalid, "to", "enter valid e-mail addresses, separated by commas");
            &mail.authority
        }
        Target::Webhook(webhook) => {
            let is_web =
                |url| Url::parse(url).is_ok_and(|url| matches!(url.scheme(), "https" | "http") && url.has_host());
            refuse(!is_web(&webhook.url), "url", "enter an address that begins with https:// or http://");
            let is_proxy = webhook.proxy.is_empty() || is_web(&webhook.proxy);
            refuse(!is_proxy, "proxy", "enter an address that begins with https:// or http://");
            &webhook.authority
        }
    };
    let is_authority = !matches!(tls::public_config(authority), Err(TlsError::Authority { .. }));
    refuse(!is_authority, "authority", "this is not a certificate in PEM format");
    wrong
}

/// Keeps the stored secrets for fields that were left empty. A secret for one server is never sent to another, so it
/// must then be entered again.
fn keep_secrets(new: &mut Target, old: Target) -> Result<(), AppError> {
    let keep = |field: &str, new: &mut String, old: String, is_same_server: bool| {
        if new.is_empty() && !old.is_empty() {
            if !is_same_server {
                return Err(AppError::field(field, "the server or the login has changed; enter this secret again"));
            }
            *new = old;
        }
        Ok(())
    };
    match (new, old) {
        (Target::Mail(new), Target::Mail(old)) if !new.login.is_empty() => {
            keep("password", &mut new.password, old.password, (&new.server, &new.login) == (&old.server, &old.login))
        }
        (Target::Webhook(new), Target::Webhook(old)) => {
            if new.proxy == shown_proxy(&old.proxy) {
                new.proxy = old.proxy;
            }
            let origin = |url: &str| Url::parse(url).ok().map(|url| url.origin());
            let is_same_server = new.url.is_empty() || origin(&new.url) == origin(&old.url);
            keep("url", &mut new.url, old.url, true)?;
            // The secrets of another service are of no use.
            if !is_same_server && new.format != old.format {
                return Ok(());
            }
            keep("token", &mut new.token, old.token, is_same_server)?;
            keep("secret", &mut new.secret, old.secret, is_same_server)
        }
        _ => Ok(()),
    }
}

/// Notifications already queued: channel, incident, kind.
type QueuedNotices = BTreeSet<(ChannelId, i64, NoticeKind)>;

/// Whether an incident causes a message on this channel now.
fn is_due(
    channel: &Channel,
    incident: &Incident,
    written: &QueuedNotices,
    work: Option<&PlannedWork>,
    now: i64,
) -> bool {
    let has = |kind| written.contains(&(channel.id, incident.id(), kind));
    let is_planned = |at: i64| work.is_some_and(|work| (work.from_at..=work.until_at).contains(&at));
    if !channel.takes(severity(incident)) {
        return false;
    }
    match incident.until {
        None => !has(NoticeKind::Begun) && now - incident.from >= HOLD_MS && !is_planned(now),
        Some(until) => {
            let is_news = until >= channel.created_at && now - until < NEWS_MS && !is_planned(until);
            !has(NoticeKind::Over) && (has(NoticeKind::Begun) || is_news) && held_for(incident, now).is_none()
        }
    }
}

/// How much longer the next message of an incident is held back.
fn held_for(incident: &Incident, now: i64) -> Option<Duration> {
    let due = match incident.until {
        None => incident.from + HOLD_MS,
        Some(until) => incident.over_for_good_at().filter(|at| *at > until)?,
    };
    u64::try_from(due - now).ok().filter(|left_ms| *left_ms > 0).map(Duration::from_millis)
}

impl App {
    /// The channel with this ID.
    pub async fn channel(&self, id: ChannelId) -> Result<Channel, AppError> {
        let channel = self.repo.channels().await?.into_iter().find(|channel| channel.id == id);
        channel.ok_or_else(|| AppError::NoSuch { what: "notification channel", name: id.to_string() })
    }

    /// Adds a channel, or replaces the one with this ID. Empty secret fields keep their stored values.
    pub async fn set_channel(
        &self,
        who: &Principal,
        id: Option<ChannelId>,
        mut new: NewChannel,
    ) -> Result<ChannelId, AppError> {
        if let Some(id) = id {
            keep_secrets(&mut new.target, self.channel(id).await?.target)?;
        }
        let fields = wrong_fields(&new);
        if !fields.is_empty() {
            return Err(AppError::Invalid { fields });
        }
        let cluster = match &new.cluster {
            Some(name) => Some(self.cluster(name).await?.id),
            None => None,
        };
        let stored = self.repo.set_channel(id, &new.name, &new.target, cluster, new.severity).await?;
        let taken = || {
            AppError::field("name", sentence!("a notification channel named {name} already exists", name = new.name))
        };
        let stored = stored.ok_or_else(taken)?;
        let action = if id.is_some() { "change-notifications" } else { "add-notifications" };
        self.audit(who, new.cluster.as_deref(), action, &new.name, "", "done").await?;
        self.watchers.touch(None);
        Ok(stored)
    }

    pub async fn remove_channel(&self, who: &Principal, id: ChannelId) -> Result<String, AppError> {
        let channel = self.channel(id).await?;
        self.repo.remove_channel(id).await?;
        self.audit(who, None, "remove-notifications", &channel.name, "", "done").await?;
        self.watchers.touch(None);
        Ok(channel.name)
    }

    /// Queues a test message; its result appears with the other messages.
    pub async fn test_channel(&self, who: &Principal, id: ChannelId) -> Result<(), AppError> {
        let channel = self.channel(id).await?;
        self.audit(who, None, "test-notifications", &channel.name, "", "requested").await?;
        let notice = NewNotice {
            cluster: String::new(),
            incident: None,
            kind: NoticeKind::Test,
            severity: Severity::Info,
            title: "Test message from luci".into(),
            text: sentence!("{who} requested this message. Notifications work.", who = who.name).text(),
            link: self.console.clone(),
            topics: Vec::new(),
        };
        self.write_notice(&[id], &notice).await
    }

    pub(crate) async fn write_notice(&self, channels: &[ChannelId], notice: &NewNotice) -> Result<(), AppError> {
        self.repo.add_notice(channels, notice).await?;
        self.outbox.notify_one();
        self.watchers.touch(None);
        Ok(())
    }

    /// Retries a message whose delivery was abandoned.
    pub async fn resend_notice(&self, who: &Principal, id: NoticeId) -> Result<(), AppError> {
        if !self.repo.resend_notice(id).await? {
            return Err(AppError::Conflict("this message was already sent, is being sent, or is outdated".into()));
        }
        self.audit(who, None, "resend-notification", &id.to_string(), "", "requested").await?;
        self.outbox.notify_one();
        self.watchers.touch(None);
        Ok(())
    }

    /// Starts planned work on a cluster; 0 hours ends it.
    pub async fn set_planned_work(&self, who: &Principal, cluster: &Cluster, hours: i64) -> Result<(), AppError> {
        if !(0..=WORK_HOURS_MAX).contains(&hours) {
            return Err(AppError::field(
                "hours",
                sentence!("hours must be a number from 0 to {max}", max = WORK_HOURS_MAX),
            ));
        }
        let now = clock::now_ms();
        let before = self.repo.planned_work(cluster.id).await?.filter(|work| work.until_at > now);
        let work = PlannedWork {
            from_at: before.map_or(now, |work| work.from_at),
            until_at: now + hours * 3_600_000,
            user_name: who.name.clone(),
        };
        self.repo.set_planned_work(cluster.id, &work).await?;
        let detail = if hours == 0 { "ended".to_owned() } else { format!("{hours} h") };
        self.audit(who, Some(&cluster.name), "planned-work", &cluster.name, &detail, "done").await?;
        self.touch(cluster.id);
        Ok(())
    }

    /// Queues the notifications for a cluster's incidents, each once. Returns the time until one that is held back is
    /// due: a service that stays down causes no further event.
    pub(crate) async fn notice_incidents(&self, cluster: &Cluster) -> Result<Option<Duration>, AppError> {
        let mut channels = self.repo.channels().await?;
        channels.retain(|channel| channel.covers(cluster.id));
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        // Without any response, nothing shows whether an incident lasts.
        let status = snapshot.status.as_deref().filter(|_| !matches!(snapshot.link, StreamState::Lost { .. }));
        let Some(status) = status.filter(|_| !channels.is_empty()) else { return Ok(None) };
        let now = clock::now_ms();
        let mut incidents = self.recent_incidents(cluster).await?;
        incidents.retain(|incident| incident.until.is_none_or(|until| now - until < NEWS_MS));
        // A failing client check is a problem, which has its own messages.
        incidents.retain(|incident| !incident.is_only_of_clients());
        let Some(first) = incidents.iter().map(Incident::id).min() else { return Ok(None) };
        let written: QueuedNotices = self.repo.noticed(&cluster.name, first).await?.into_iter().collect();
        let work = self.repo.planned_work(cluster.id).await?;
        for incident in &incidents {
            let due = channels.iter().filter(|channel| is_due(channel, incident, &written, work.as_ref(), now));
            let due: Vec<ChannelId> = due.map(|channel| channel.id).collect();
            if !due.is_empty() {
                let problems = snapshot.health().problems;
                let subject = ClusterLink { cluster: &cluster.name, console: &self.console };
                self.write_notice(&due, &subject.of_incident(incident, status, &problems, now)).await?;
            }
        }
        Ok(incidents.iter().filter_map(|incident| held_for(incident, now)).min())
    }
}

/// The URL of a proxy without its password; empty if it is invalid.
pub fn shown_proxy(proxy: &str) -> String {
    let Ok(mut url) = Url::parse(proxy) else { return String::new() };
    url.set_password(None).map(|()| url.into()).unwrap_or_default()
}

/// A target without its secrets, for display in lists.
pub fn address(target: &Target) -> String {
    match target {
        Target::Mail(Mail { to, server, .. }) => format!("{} ({server})", to.join(", ")),
        Target::Webhook(Webhook { url, .. }) => {
            Url::parse(url).ok().and_then(|url| url.host_str().map(str::to_owned)).unwrap_or_default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::incidents::{Timing, incidents};
    use crate::repo::history::events::{Event, EventData};

    const MINUTE: i64 = 60_000;

    fn incident(until: Option<i64>) -> Incident {
        let event = |id, at, subject: &str, kind: &str, text: &str| Event {
            id,
            at,
            subject_kind: if subject.contains(':') { "service" } else { "node" }.into(),
            subject: subject.into(),
            severity: "error".into(),
            kind: kind.into(),
            text: text.into(),
            reason: Some("httpd failed its check".into()),
            data: EventData::default(),
        };
        let mut events = vec![event(7, 10 * MINUTE, "service:web", "resource-failed", "monitor returned 7")];
        events.extend(until.map(|at| event(8, at, "service:web", "service-started", "web is now running on node1")));
        events.reverse();
        incidents(&events, Timing::default(), None, 60 * MINUTE).remove(0)
    }

    fn channel(severity: Severity, created_at: i64) -> Channel {
        let target = Target::Webhook(Webhook::default());
        Channel {
            id: ChannelId(1),
            name: "ops".into(),
            target,
            cluster: None,
            severity,
            created_at,
            failing_since: None,
            error: String::new(),
        }
    }

    #[test]
    fn incident_causes_one_message_when_it_is_known_to_last_and_one_when_it_is_over() {
        let ops = channel(Severity::Error, 0);
        let (lasting, over) = (incident(None), incident(Some(12 * MINUTE)));
        let due = |incident: &Incident, written: &[NoticeKind], now| {
            let written = written.iter().map(|kind| (ChannelId(1), 7, *kind)).collect();
            is_due(&ops, incident, &written, None, now)
        };
        use NoticeKind::{Begun, Over};
        assert!(!due(&lasting, &[], 10 * MINUTE + 5_000));
        assert_eq!(held_for(&lasting, 10 * MINUTE + 5_000), Some(Duration::from_secs(15)));
        assert_eq!((held_for(&lasting, 11 * MINUTE), held_for(&over, 13 * MINUTE)), (None, None));
        assert_eq!(held_for(&over, 12 * MINUTE + 1_000), Some(Duration::from_secs(9)));
        assert!(!due(&over, &[Begun], 12 * MINUTE + 1_000), "the service may fail again");
        assert!(due(&lasting, &[], 11 * MINUTE) && !due(&lasting, &[Begun], 11 * MINUTE));
        assert!(due(&over, &[], 13 * MINUTE) && due(&over, &[Begun], 13 * MINUTE));
        assert!(!due(&over, &[Over], 13 * MINUTE) && !due(&over, &[Begun, Over], 13 * MINUTE));
        assert!(!due(&over, &[], 12 * MINUTE + NEWS_MS), "no news");
        let written = QueuedNotices::new();
        assert!(!is_due(&channel(Severity::Error, 13 * MINUTE), &over, &written, None, 14 * MINUTE), "a new channel");
    }

    #[test]
    fn planned_work_causes_no_message_unless_something_is_down_after_it() {
        let ops = channel(Severity::Warning, 0);
        let work = PlannedWork { from_at: 9 * MINUTE, until_at: 20 * MINUTE, user_name: "anna".into() };
        let due = |incident: &Incident, written: &QueuedNotices, now| is_due(&ops, incident, written, Some(&work), now);
        let none = QueuedNotices::new();
        assert!(!due(&incident(None), &none, 15 * MINUTE) && !due(&incident(Some(12 * MINUTE)), &none, 21 * MINUTE));
        assert!(due(&incident(None), &none, 21 * MINUTE));
        // A channel that was notified of an outage is also notified of its end.
        let told = QueuedNotices::from([(ChannelId(1), 7, NoticeKind::Begun)]);
        assert!(due(&incident(Some(12 * MINUTE)), &told, 13 * MINUTE));
    }

    #[test]
    fn password_stays_only_for_the_same_server() {
        let mail = |server: &str, password: &str| {
            Target::Mail(Mail {
                server: server.into(),
                login: "luci".into(),
                password: password.into(),
                ..Mail::default()
            })
        };
        for (server, expected) in [("mail.example.org", "secret"), ("other.example.org", "")] {
            let mut new = mail(server, "");
            assert_eq!(keep_secrets(&mut new, mail("mail.example.org", "secret")).is_err(), expected.is_empty());
            assert!(new == mail(server, expected), "{server}");
        }
    }
}
