//! Pages for notifications: channels, messages, and planned work that silences them.

use crate::http::layout::confirmation::{overwrites, unconfirmed};
use axum::extract::{Path, Query, State};
use backend::app::history::notifications::{NewChannel, address};
use backend::app::{App, AppError, Principal};
use backend::ids::{ChannelId, NoticeId};
use backend::repo::clusters::Cluster;
use backend::repo::history::notifications::{Format, Mail, Security, Severity, Target, Webhook};
use model::sentence;
use model::sentence::Text;
use serde::Deserialize;
use views::components::confirm::ConfirmPage;
use views::components::form_errors::FormErrors;
use views::history::notifications::{ChannelPage, NotificationsPage};

use super::notifications_panel::notifications_panel;
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, go, render, render_refused, shell};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

const PAGE: &str = "/notifications";

pub(in crate::http) async fn notifications(State(app): State<App>, who: Principal) -> Page {
    let panel = notifications_panel(&app, &who).await?;
    render(&NotificationsPage { panel, shell: shell(&app, who, "Notifications", "notifications").await? })
}

async fn page(
    app: &App,
    who: Principal,
    id: Option<ChannelId>,
    channel: NewChannel,
    errors: FormErrors,
) -> Result<ChannelPage, PageError> {
    let clusters = app.repo.clusters().await?.into_iter().map(|cluster| cluster.name).collect();
    let shell = shell(app, who, "Notifications", "notifications").await?;
    Ok(ChannelPage::new(shell, id, channel, clusters, errors))
}

#[derive(Debug, Deserialize)]
pub(in crate::http) struct ChannelKindQuery {
    #[serde(default)]
    kind: String,
}

pub(in crate::http) async fn add_form(
    State(app): State<App>,
    who: Principal,
    Query(asked): Query<ChannelKindQuery>,
) -> Page {
    let target = match asked.kind.as_str() {
        "webhook" => Target::Webhook(Webhook::default()),
        _ => Target::Mail(Mail { port: 587, ..Mail::default() }),
    };
    let channel = NewChannel { name: String::new(), target, cluster: None, severity: Severity::Error };
    render(&page(&app, who, None, channel, FormErrors::default()).await?)
}

async fn stored_page(app: &App, who: Principal, id: i64) -> Result<ChannelPage, PageError> {
    let channel = app.channel(ChannelId(id)).await?;
    let cluster = match channel.cluster {
        Some(cluster) => app.repo.cluster(cluster).await?.map(|cluster| cluster.name),
        None => None,
    };
    let sent = NewChannel { name: channel.name, target: channel.target, cluster, severity: channel.severity };
    page(app, who, Some(channel.id), sent, FormErrors::default()).await
}

pub(in crate::http) async fn channel(State(app): State<App>, who: Principal, Path(id): Path<i64>) -> Page {
    render(&stored_page(&app, who, id).await?)
}

/// The value of a select field.
fn chosen<T: serde::de::DeserializeOwned + Default>(word: &str) -> T {
    serde_json::from_value(word.into()).unwrap_or_default()
}

fn sent_channel(fields: &Fields) -> NewChannel {
    let authority = fields.text("authority").to_owned();
    let text = |name| fields.text(name).to_owned();
    let target = if fields.text("kind") == "webhook" {
        let format = chosen::<Format>(fields.text("format"));
        let token = text("token");
        Target::Webhook(Webhook {
            url: text("url"),
            format,
            token,
            authority,
            secret: text("secret"),
            proxy: text("proxy"),
        })
    } else {
        // A name in quotes may contain a comma.
        let mut is_quoted = false;
        let separates = |letter: char| {
            is_quoted ^= letter == '"';
            !is_quoted && matches!(letter, ',' | '\n' | ';')
        };
        let to = fields.text("to").split(separates).map(str::trim).filter(|to| !to.is_empty());
        Target::Mail(Mail {
            server: text("server"),
            port: fields.text("port").parse().unwrap_or_default(),
            security: chosen::<Security>(fields.text("security")),
            login: text("login"),
            password: fields.raw("password").to_owned(),
            from: text("from"),
            to: to.map(str::to_owned).collect(),
            authority,
        })
    };
    let severity = if fields.text("severity") == "warning" { Severity::Warning } else { Severity::Error };
    NewChannel { name: text("name"), target, cluster: fields.optional("cluster"), severity }
}

async fn store(app: &App, who: Principal, id: Option<ChannelId>, fields: &Fields) -> Page {
    let sent = sent_channel(fields);
    let stored = app.set_channel(&who, id, sent.clone()).await;
    let next = stored
        .map(|_| NextPage::message(PAGE, sentence!("{name} saved. Send a test message to check it", name = sent.name)));
    let shown = fields.text("shown").to_owned();
    let again = |who, errors| async move { Ok(ChannelPage { shown, ..page(app, who, id, sent, errors).await? }) };
    respond(app, who, next, again).await
}

pub(in crate::http) async fn add(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    store(&app, who, None, &fields).await
}

pub(in crate::http) async fn change(
    State(app): State<App>,
    Path(id): Path<i64>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let stored = stored_page(&app, who.clone(), id).await?;
    if let Some(errors) = overwrites(&stored.shown, &fields) {
        return render_refused(&ChannelPage { errors, ..stored });
    }
    store(&app, who, Some(ChannelId(id)), &fields).await
}

pub(in crate::http) async fn test(
    State(app): State<App>,
    Path(id): Path<i64>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    app.test_channel(&who, ChannelId(id)).await?;
    go(&app, &who, PAGE, "ok", "Sending a test message. Its result appears below").await
}

async fn removal_page(app: &App, who: Principal, id: i64) -> Result<ConfirmPage, PageError> {
    let channel = app.channel(ChannelId(id)).await?;
    let heading = Text::from(sentence!("Remove the notification channel {name}", name = channel.name));
    let text = sentence!("luci sends no more messages to {address}.", address = address(&channel.target));
    let shell = shell(app, who, &heading, "notifications").await?;
    Ok(ConfirmPage::new(shell, heading, vec![text.into()], format!("{PAGE}/{id}/remove"), PAGE.into()))
}

pub(in crate::http) async fn removal_form(State(app): State<App>, who: Principal, Path(id): Path<i64>) -> Page {
    render(&removal_page(&app, who, id).await?)
}

pub(in crate::http) async fn remove(
    State(app): State<App>,
    Path(id): Path<i64>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if let Some(question) = unconfirmed(removal_page(&app, who.clone(), id).await?, &fields) {
        return question;
    }
    let name = app.remove_channel(&who, ChannelId(id)).await?;
    go(&app, &who, PAGE, "ok", sentence!("{name} was removed", name)).await
}

pub(in crate::http) async fn resend(
    State(app): State<App>,
    Path(id): Path<i64>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    app.resend_notice(&who, NoticeId(id)).await?;
    go(&app, &who, PAGE, "ok", "Sending the message again").await
}

pub(in crate::http) async fn planned_work(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let hours = fields.number("hours", "the duration")?;
    let hours = hours.ok_or_else(|| AppError::field("hours", "a duration is required"))?;
    app.set_planned_work(&who, &cluster, hours).await?;
    let text = if hours == 0 { "Planned work ended" } else { "Planned work started. No notifications are sent" };
    go(&app, &who, &at(&cluster, "/availability"), "ok", text).await
}
