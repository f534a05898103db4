//! Fence devices: list and form.

use axum::extract::{Path, Query, State};
use backend::app::configuration::conf::CurrentConf;
use backend::app::configuration::detach;
use backend::app::resources::agents::check_attributes;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::agents::metadata::{AgentClass, ParameterScope, in_language};
use model::conf::edit::{AttributeChanges, Attributes, Edit};
use model::conf::secrets::sealed;
use model::sentence;
use procedures::fence_tests::Depth;
use serde::Deserialize;
use views::components::form_errors::FormErrors;
use views::fencing::fence_devices::agents::{FENCE_AGENTS, agent_title, fence_agent};
use views::fencing::fence_devices::{FenceAgentsPage, FenceDevicePage, form};
use views::lists::fence_devices::{FenceDevicesPage, device_users};

use super::fence_key_panel::{AGENT, key_view};
use super::fence_tests_panel::standings_panel;
use super::fenced_nodes;
use crate::http::configuration::conf::{
    WorkingConf, attribute_changes, changed, frame, known, new_attributes, with_attribute_changes,
};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, render, snapshot};
use crate::http::layout::submit::respond;
use crate::http::lists::panels::{Filter, framed};
use crate::http::session::PostedForm;

pub(in crate::http) async fn list(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Query(filter): Query<Filter>,
) -> Page {
    let unprotected = known.conf.nodes.iter().filter(|node| node.methods.is_empty());
    let unprotected = unprotected.map(|node| node.name.to_string()).collect();
    let snapshot = snapshot(&app, &known.cluster);
    let reports = snapshot.nodes.iter().filter_map(|(name, seen)| Some((name, seen.report.as_ref()?)));
    let lacking = reports.filter(|(_, report)| !report.secrets_missing.is_empty());
    let lacking = lacking.map(|(name, report)| (name.to_string(), report.secrets_missing.join(", "))).collect();
    let (shell, head, list) = framed(&app, who, &known.cluster, ("fence-devices", "standings"), &filter).await?;
    let plain = sealed::plain(&known.document, |_, _, _| false).len();
    let standings = standings_panel(&app, &known.cluster, None).await?;
    render(&FenceDevicesPage {
        shell,
        head,
        list,
        unprotected,
        needs_fencing: known.conf.needs_fencing(),
        plain,
        lacking,
        standings,
    })
}

/// Moves plain-text passwords from cluster.conf to files on the nodes.
pub(in crate::http) async fn move_secrets(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields: _ }: PostedForm,
) -> Page {
    let done = app.move_secrets(&who, &cluster).await?;
    changed(&app, &who, &at(&cluster, "/fence-devices"), "Passwords moved out of cluster.conf", &done).await
}

#[derive(Debug, Deserialize)]
pub(in crate::http) struct Agent {
    #[serde(default)]
    agent: String,
}

/// What the form of a device shows.
struct DeviceForm<'a> {
    /// The name in cluster.conf; `None` for a new device.
    existing: Option<&'a str>,
    agent: &'a str,
    name: String,
    attributes: &'a Attributes,
    /// The fields of a refused form.
    sent: Option<&'a Fields>,
    errors: FormErrors,
}

impl<'a> DeviceForm<'a> {
    fn new(agent: &'a str, attributes: &'a Attributes) -> Self {
        Self { existing: None, agent, name: String::new(), attributes, sent: None, errors: FormErrors::default() }
    }
}

async fn device_page(
    app: &App,
    who: Principal,
    known: WorkingConf,
    shown: DeviceForm<'_>,
) -> Result<FenceDevicePage, PageError> {
    let DeviceForm { existing, agent, name, attributes, sent, errors } = shown;
    let used_by = existing.map(|device| device_users(&known.conf, device)).unwrap_or_default();
    let schema = app.agent_schema(&known.cluster, AgentClass::Fence, agent).await?;
    let key = match agent {
        AGENT => Some(key_view(app, &known, existing, attributes).await?),
        _ => None,
    };
    let (shell, head) = frame(app, who, &known.cluster, "fence-devices").await?;
    Ok(FenceDevicePage {
        key,
        fenced: if existing.is_none() { fenced_nodes::choices(&known.conf, sent) } else { Vec::new() },
        has_plugs: fence_agent(agent).is_none_or(|description| description.instance.contains(&"port")),
        shell,
        head,
        base: known.base(),
        cluster: known.cluster.name,
        existing: existing.map(str::to_owned),
        name,
        agent_title: agent_title(agent),
        agent: agent.to_owned(),
        form: form::device(agent, schema.as_ref(), attributes),
        about: schema.as_ref().map(|schema| in_language(&schema.long, "en").to_owned()).unwrap_or_default(),
        by_hand: schema.is_none(),
        used_by,
        errors,
    })
}

pub(in crate::http) async fn create_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Query(Agent { agent }): Query<Agent>,
) -> Page {
    if agent.is_empty() {
        let (shell, head) = frame(&app, who, &known.cluster, "fence-devices").await?;
        let installed = app.agent_choices(&known.cluster, AgentClass::Fence).await?;
        return render(&FenceAgentsPage { shell, head, agents: FENCE_AGENTS, installed });
    }
    let mut proposed = Attributes::new();
    management::setup::platforms::add_defaults(&agent, &mut proposed);
    render(&device_page(&app, who, known, DeviceForm::new(&agent, &proposed)).await?)
}

/// Whether the user clicked **Save and test**.
fn tests(fields: &Fields) -> bool {
    fields.text("save") == "test"
}

fn check_agent(agent: &str) -> Result<(), AppError> {
    let ok = !agent.is_empty() && agent.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'));
    if ok { Ok(()) } else { Err(AppError::field("agent", "enter a fence agent name, for example fence_ipmilan")) }
}

pub(in crate::http) async fn create(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = fields.text("name").to_owned();
    let agent = fields.text("agent").to_owned();
    let attributes = new_attributes(&fields);
    let result = async {
        check_agent(&agent)?;
        if name.is_empty() {
            return Err(AppError::field("name", "enter a name for the device"));
        }
        let schema = app.agent_schema(&cluster, AgentClass::Fence, &agent).await?;
        if let Some(schema) = &schema {
            check_attributes(schema, &attributes, |given| given == ParameterScope::Once)?;
        }
        let nodes = fields.all("fences");
        if tests(&fields) && nodes.is_empty() {
            return Err(AppError::field("fences", "to test this device, select the nodes that it fences"));
        }
        let message = sentence!("fence device {name} added", name);
        let make = |current: &CurrentConf| {
            let device = Edit::AddFenceDevice { name: name.clone(), agent: agent.clone(), attributes };
            let methods = fenced_nodes::methods(current, &name, schema.as_ref(), &fields)?;
            Ok([vec![device], methods].concat())
        };
        let done = app.change_conf(&who, &cluster, fields.base()?, &message, make).await?;
        let tested = (if tests(&fields) { &nodes[..] } else { &[] }, Depth::Checks);
        Ok(fenced_nodes::test(&app, &who, &cluster, tested, (sentence!("Fence device {name} added", name), done)).await)
    };
    let next = Box::pin(result).await;
    let form = async |who, errors| {
        let known = known(&app, &who, &cluster.name).await?;
        let attributes = new_attributes(&fields);
        let shown =
            DeviceForm { name: name.clone(), sent: Some(&fields), errors, ..DeviceForm::new(&agent, &attributes) };
        device_page(&app, who, known, shown).await
    };
    respond(&app, who, next, form).await
}

fn device<'k>(known: &'k WorkingConf, name: &str) -> Result<(&'k str, Attributes), AppError> {
    let found = known.conf.fence_devices.iter().find(|device| device.name == name);
    let found = found.ok_or_else(|| AppError::NoSuch { what: "fence device", name: name.to_owned() })?;
    Ok((&found.agent, found.attributes.iter().cloned().collect()))
}

pub(super) async fn device_form(
    app: &App,
    who: Principal,
    cluster: &str,
    name: &str,
    (sent, errors): (&Fields, FormErrors),
) -> Result<FenceDevicePage, PageError> {
    let known = known(app, &who, cluster).await?;
    let (agent, stored) = device(&known, name)?;
    let attributes = with_attribute_changes(stored, &attribute_changes(sent));
    let agent = agent.to_owned();
    let typed = sent.optional("name").unwrap_or_else(|| name.to_owned());
    let shown = DeviceForm { existing: Some(name), name: typed, errors, ..DeviceForm::new(&agent, &attributes) };
    device_page(app, who, known, shown).await
}

pub(in crate::http) async fn show_device(
    State(app): State<App>,
    who: Principal,
    Path((cluster, name)): Path<(String, String)>,
) -> Page {
    render(&device_form(&app, who, &cluster, &name, (&Fields::default(), FormErrors::default())).await?)
}

/// The resulting device, checked against its agent's metadata.
async fn check_device(app: &App, known: &WorkingConf, name: &str, changes: &AttributeChanges) -> Result<(), AppError> {
    let (agent, stored) = device(known, name)?;
    let Some(schema) = app.agent_schema(&known.cluster, AgentClass::Fence, agent).await? else { return Ok(()) };
    let attributes = with_attribute_changes(stored, changes);
    check_attributes(&schema, &attributes, |given| given == ParameterScope::Once)
}

pub(in crate::http) async fn edit(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, name)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let mut attributes = attribute_changes(&fields);
    let new_name = fields.text("name").to_owned();
    if !new_name.is_empty() && new_name != name {
        attributes.insert("name".into(), Some(new_name));
    }
    let result = async {
        let known = known(&app, &who, &cluster.name).await?;
        check_device(&app, &known, &name, &attributes).await?;
        let nodes = device_users(&known.conf, &name);
        let edit = Edit::SetFenceDevice { name: name.clone(), attributes };
        let message = sentence!("fence device {name} changed", name);
        let done = app.change_conf(&who, &cluster, fields.base()?, &message, |_| Ok(vec![edit])).await?;
        let tested = (if tests(&fields) { &nodes[..] } else { &[] }, Depth::Checks);
        Ok(fenced_nodes::test(&app, &who, &cluster, tested, (sentence!("Fence device {name} changed", name), done))
            .await)
    };
    let next = Box::pin(result).await;
    respond(&app, who, next, |who, errors| device_form(&app, who, &cluster.name, &name, (&fields, errors))).await
}

pub(in crate::http) async fn delete(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, name)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let everywhere = fields.checked("detach");
    let message = sentence!("fence device {name} deleted", name);
    let edits = |current: &CurrentConf| match everywhere {
        true => detach::fence_device(current, &name),
        false => Ok(vec![Edit::RemoveFenceDevice { name: name.clone() }]),
    };
    let done = app.change_conf(&who, &cluster, fields.base()?, &message, edits).await?;
    changed(&app, &who, &at(&cluster, "/fence-devices"), sentence!("Fence device {name} deleted", name), &done).await
}
