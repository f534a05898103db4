//! The fence methods of a node. Each fence instance has its own form, because its fields depend on the device's agent.

use crate::http::layout::confirmation::CONFIRMED;
use axum::extract::{Path, Query, State};
use backend::app::resources::agents::check_attributes;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::agents::metadata::{AgentClass, ParameterScope};
use model::conf::Document;
use model::conf::cluster::watchdog;
use model::conf::edit::{Attributes, Edit, InstanceSpec, MethodSpec};
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::Deserialize;
use views::components::confirm::ConfirmPage;
use views::components::form_errors::FormErrors;
use views::fencing::fence_devices::form;
use views::fencing::fence_methods::FenceInstancePage;

use super::agent_parameters::todays_name;
use crate::http::configuration::conf::{
    WorkingConf, attribute_changes, frame, known, new_attributes, with_attribute_changes,
};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, cluster_shell, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::nodes::panels::{node_address, node_page};
use crate::http::session::PostedForm;

/// The fence instance from a form, with the parameter names of the device's agent; `None` if the form adds none.
async fn sent_instance(
    app: &App,
    cluster: &Cluster,
    conf: Option<&Conf>,
    fields: &Fields,
) -> Result<Option<InstanceSpec>, AppError> {
    if !matches!(fields.text("op"), "add-method" | "add-instance") {
        return Ok(None);
    }
    let device = fields.text("device").to_owned();
    if device.is_empty() {
        return Err(AppError::field("device", "choose a fence device"));
    }
    let mut attributes = new_attributes(fields);
    let defined = conf.and_then(|conf| conf.fence_devices.iter().find(|one| one.name == device));
    let schema = match defined {
        Some(defined) => app.agent_schema(cluster, AgentClass::Fence, &defined.agent).await?,
        None => None,
    };
    if let Some(schema) = schema {
        check_attributes(&schema, &attributes, |_| false)?;
        attributes = attributes.into_iter().map(|(name, value)| (todays_name(&schema, name), value)).collect();
    }
    Ok(Some(InstanceSpec { device, attributes }))
}

/// Such a method must be the last one.
fn uses_watchdog(document: &Document, method: &MethodSpec) -> bool {
    let devices = document.select("/cluster/fencedevices/fencedevice").into_iter();
    let mut watchdogs = devices.filter(|one| document.attribute(*one, "agent") == Some(watchdog::AGENT));
    watchdogs.any(|one| method.devices.iter().any(|used| document.attribute(one, "name") == Some(used.device.as_str())))
}

/// The fence methods of a node after the changes from a form. `instance`: the added instance.
fn edited_methods(
    document: &Document,
    node: &NodeName,
    fields: &Fields,
    instance: Option<&InstanceSpec>,
) -> Result<(Vec<MethodSpec>, Sentence), AppError> {
    let found = MethodSpec::read(document, node);
    let mut methods =
        found.ok_or_else(|| AppError::NoSuch { what: "node in the configuration", name: node.to_string() })?;
    let place: usize = fields.number("method", "the method")?.unwrap_or(0);
    let gone = || AppError::Conflict("this fence method no longer exists; reload the page".into());
    let message = match fields.text("op") {
        "add-method" => {
            let name = fields.text("name");
            if name.is_empty() || methods.iter().any(|method| method.name == name) {
                return Err(AppError::field("method-name", "enter a method name that this node does not use yet"));
            }
            methods.push(MethodSpec { name: name.to_owned(), devices: vec![instance.cloned().ok_or_else(gone)?] });
            methods.sort_by_key(|method| uses_watchdog(document, method));
            sentence!("fence method {name} added to {node}", name, node)
        }
        "remove-method" if place < methods.len() => {
            let removed = methods.remove(place);
            sentence!("fence method {removed} removed from {node}", removed = removed.name, node)
        }
        "up" if place > 0 && place < methods.len() => {
            methods.swap(place - 1, place);
            sentence!("fence methods of {node} reordered", node)
        }
        "down" if place + 1 < methods.len() => {
            methods.swap(place, place + 1);
            sentence!("fence methods of {node} reordered", node)
        }
        "add-instance" => {
            let method = methods.get_mut(place).ok_or_else(gone)?;
            let instance = instance.cloned().ok_or_else(gone)?;
            let message = sentence!(
                "fence device {device} added to method {method} of {node}",
                device = instance.device,
                method = method.name,
                node
            );
            method.devices.push(instance);
            message
        }
        "remove-instance" => {
            let instance: usize = fields.number("instance", "the instance")?.unwrap_or(0);
            let method = methods.get_mut(place).ok_or_else(gone)?;
            if instance >= method.devices.len() {
                return Err(gone());
            }
            let removed = method.devices.remove(instance);
            sentence!(
                "fence device {device} removed from method {method} of {node}",
                device = removed.device,
                method = method.name,
                node
            )
        }
        _ => return Err(gone()),
    };
    Ok((methods, message))
}

async fn last_method_page(
    app: &App,
    who: Principal,
    known: &WorkingConf,
    node: &str,
) -> Result<ConfirmPage, PageError> {
    let heading = Text::from(sentence!("Remove the only fence method of {node}", node));
    let text = sentence!("If {node} fails after that, its services stay down until you confirm that it is off.", node);
    let back = node_address(&known.cluster, node);
    let shell = cluster_shell(app, who, &known.cluster, "nodes", "").await?;
    Ok(ConfirmPage {
        base: Some(known.base()),
        hidden: vec![("op".into(), "remove-method".into())],
        ..ConfirmPage::new(shell, heading, vec![text.into()], format!("{back}/fence-methods"), back)
    })
}

pub(in crate::http) async fn edit_methods(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = NodeName(node.clone());
    if fields.text("op") == "remove-method" && !fields.checked(CONFIRMED) {
        let known = known(&app, &who, &cluster.name).await?;
        if known.conf.needs_fencing() && known.conf.node(&name).is_some_and(|own| own.methods.len() == 1) {
            return render(&last_method_page(&app, who, &known, &node).await?);
        }
    }
    let result = async {
        let base = fields.base()?;
        let stored = app.page_conf(&who, &cluster).await?;
        let text = stored.map_or_else(String::new, |stored| stored.text);
        let loaded = model::conf::load(&text);
        let instance = sent_instance(&app, &cluster, loaded.conf.as_ref(), &fields).await?;
        let (_, message) = edited_methods(&loaded.document, &name, &fields, instance.as_ref())?;
        app.change_conf(&who, &cluster, base, &message, |current| {
            let (methods, _) = edited_methods(&current.loaded.document, &name, &fields, instance.as_ref())?;
            Ok(vec![Edit::SetFenceMethods { node: name.clone(), methods }])
        })
        .await
    };
    let next = result.await.map(|done| NextPage::version(node_address(&cluster, &node), "Fence methods changed", done));
    respond(&app, who, next, |who, errors| node_page(&app, who, &cluster.name, &node, errors)).await
}

/// Identifies the instance: index of its method, and index within the method.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(in crate::http) struct InstancePosition {
    method: usize,
    instance: usize,
}

/// The device, its agent, and the attributes of the instance.
fn stored(
    known: &WorkingConf,
    node: &NodeName,
    at: InstancePosition,
) -> Result<(String, String, Attributes), AppError> {
    let gone = || AppError::NoSuch { what: "fence instance", name: format!("{}.{} of {node}", at.method, at.instance) };
    let methods = MethodSpec::read(&known.document, node).ok_or_else(gone)?;
    let instance = methods.get(at.method).and_then(|method| method.devices.get(at.instance)).ok_or_else(gone)?;
    let device = known.conf.fence_devices.iter().find(|device| device.name == instance.device);
    let agent = device.map_or_else(String::new, |device| device.agent.clone());
    Ok((instance.device.clone(), agent, instance.attributes.clone()))
}

async fn page(
    app: &App,
    who: Principal,
    (cluster, node): (&str, &str),
    place: InstancePosition,
    sent: Option<Attributes>,
    errors: FormErrors,
) -> Result<FenceInstancePage, PageError> {
    let known = known(app, &who, cluster).await?;
    let (device, agent, stored) = stored(&known, &node.into(), place)?;
    let schema = app.agent_schema(&known.cluster, AgentClass::Fence, &agent).await?;
    let (shell, head) = frame(app, who, &known.cluster, "nodes").await?;
    let back = node_address(&known.cluster, node);
    Ok(FenceInstancePage {
        shell,
        head,
        base: known.base(),
        heading: sentence!("{device} for {node}", device, node).into(),
        form: form::instance(&agent, schema.as_ref(), sent.as_ref().unwrap_or(&stored)),
        agent,
        method: place.method,
        instance: place.instance,
        back,
        errors,
    })
}

pub(in crate::http) async fn fence_instance(
    State(app): State<App>,
    who: Principal,
    Path((cluster, node)): Path<(String, String)>,
    Query(place): Query<InstancePosition>,
) -> Page {
    render(&page(&app, who, (&cluster, &node), place, None, FormErrors::default()).await?)
}

pub(in crate::http) async fn edit_fence_instance(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let number = |name: &str| fields.number::<usize>(name, "the position").map(Option::unwrap_or_default);
    let place = InstancePosition { method: number("method")?, instance: number("instance")? };
    let changes = attribute_changes(&fields);
    let name = NodeName(node.clone());
    let result = async {
        let known = known(&app, &who, &cluster.name).await?;
        let (device, agent, before) = stored(&known, &name, place)?;
        if let Some(schema) = app.agent_schema(&cluster, AgentClass::Fence, &agent).await? {
            let shared = known.conf.fence_devices.iter().find(|one| one.name == device);
            let mut whole: Attributes = shared.map(|one| one.attributes.iter().cloned().collect()).unwrap_or_default();
            whole.extend(with_attribute_changes(before, &changes));
            check_attributes(&schema, &whole, |given| given == ParameterScope::PerNode)?;
        }
        let message = sentence!("settings of fence device {device} for {node} changed", device, node);
        app.change_conf(&who, &cluster, fields.base()?, &message, |current| {
            let gone = || AppError::Conflict("this fence method no longer exists; reload the page".into());
            let mut methods = MethodSpec::read(&current.loaded.document, &name).ok_or_else(gone)?;
            let method = methods.get_mut(place.method).ok_or_else(gone)?;
            let instance =
                method.devices.get_mut(place.instance).filter(|one| one.device == device).ok_or_else(gone)?;
            instance.attributes = with_attribute_changes(std::mem::take(&mut instance.attributes), &changes);
            Ok(vec![Edit::SetFenceMethods { node: name.clone(), methods }])
        })
        .await
    };
    let next = result.await.map(|done| NextPage::version(node_address(&cluster, &node), "Fence instance saved", done));
    let sent = changes.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    respond(&app, who, next, |who, errors| page(&app, who, (&cluster.name, &node), place, Some(sent), errors)).await
}
