//! The watchdog as a fence method: its page, and the form that gives it to all nodes.

use axum::extract::State;
use backend::app::configuration::conf::CurrentConf;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use management::setup::fencing;
use model::conf::cluster::watchdog::{self, AGENT, DEVICE, SOFTDOG_IN_VM, TIMEOUT, TIMEOUT_S_MAX, TIMEOUT_S_MIN};
use model::conf::edit::Attributes;
use model::conf::types::{Conf, FenceDevice};
use model::sentence;
use views::components::form_errors::FormErrors;
use views::fencing::watchdog::WatchdogPage;
use views::layout::header::HeadPanel;

use super::watchdog_panel::panel;
use crate::http::configuration::conf::known;
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, cluster_shell, render, snapshot};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

fn device(conf: &Conf) -> Option<&FenceDevice> {
    conf.fence_devices.iter().find(|device| device.agent == AGENT)
}

async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    sent: Option<&Fields>,
    errors: FormErrors,
) -> Result<WatchdogPage, PageError> {
    let known = known(app, &who, &cluster.name).await?;
    let existing = device(&known.conf);
    let value = |name: &str| match sent {
        Some(fields) => fields.text(name).to_owned(),
        None => {
            let found = existing.into_iter().flat_map(|device| &device.attributes).find(|(key, _)| key == name);
            found.map(|(_, value)| value.trim().to_owned()).unwrap_or_default()
        }
    };
    Ok(WatchdogPage {
        head: HeadPanel::new(&cluster.name, &snapshot(app, cluster), &who),
        shell: cluster_shell(app, who, cluster, "fence-devices", "head,watchdog").await?,
        panel: panel(app, cluster).await?,
        base: known.base(),
        existing: existing.map(|device| device.name.clone()),
        needs_witness: watchdog::allows_two_quorums(&known.conf),
        timeout: value(TIMEOUT),
        device: value(DEVICE),
        softdog_in_vm: watchdog::parse_switch(&value(SOFTDOG_IN_VM)) == Some(true),
        errors,
    })
}

pub(in crate::http) async fn show(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&page(&app, who, &cluster, None, FormErrors::default()).await?)
}

/// Empty values stand for the defaults.
fn settings(fields: &Fields) -> Result<Attributes, AppError> {
    let timeout = fields.text(TIMEOUT);
    let path = fields.text(DEVICE);
    if !timeout.is_empty() && watchdog::parse_timeout_s(timeout).is_none() {
        let text = sentence!("enter {min} to {max} seconds", min = TIMEOUT_S_MIN, max = TIMEOUT_S_MAX);
        return Err(AppError::field(TIMEOUT, text));
    }
    if !path.is_empty() && !path.starts_with('/') {
        return Err(AppError::field(DEVICE, sentence!("enter a path such as /dev/watchdog1")));
    }
    let softdog = if fields.checked(SOFTDOG_IN_VM) { "1" } else { "" };
    let all = [(TIMEOUT, timeout), (DEVICE, path), (SOFTDOG_IN_VM, softdog)];
    Ok(all.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

pub(in crate::http) async fn save(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let result = async {
        let attributes = settings(&fields)?;
        let message = sentence!("watchdog set as a fence method of all nodes");
        let edits = |current: &CurrentConf| Ok(fencing::edits(&current.loaded.document, &[], Some(&attributes)));
        let done = app.change_conf(&who, &cluster, fields.base()?, &message, edits).await?;
        Ok(NextPage::version(at(&cluster, "/watchdog"), sentence!("Watchdog saved"), done))
    };
    let next = result.await;
    respond(&app, who, next, |who, errors| page(&app, who, &cluster, Some(&fields), errors)).await
}
