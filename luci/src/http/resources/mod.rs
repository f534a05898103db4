//! Shared resources, which any number of services can use.

pub(super) mod balancer;
pub(super) mod choice;
pub(super) mod form;
mod servers;
pub(super) mod tree;
pub mod virtuals;

use axum::extract::{Path, Query, State};
use backend::app::configuration::conf::{ChangeOutcome, CurrentConf};
use backend::app::configuration::detach;
use backend::app::resources::users_of;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use backend::url::part;
use model::agents::mapping;
use model::conf::edit::{Edit, ResourceSpec};
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Sentence;
use serde::Deserialize;
use views::components::form_errors::FormErrors;
use views::lists::resources::ResourcesPage;
use views::resources::ResourcePage;

use self::choice::{check_script, choice_page};
use self::form::{
    EditedResource, at_fields, check_kind, checked, chosen_agent, merged_actions, sent_actions, with_changes,
};
use super::configuration::conf::{WorkingConf, attribute_changes, changed, known, new_attributes};
use super::layout::error::PageError;
use super::layout::forms::Fields;
use super::layout::page::{Page, at, render};
use super::layout::submit::{NextPage, respond};
use super::lists::panels::{Filter, framed};
use super::session::PostedForm;

/// Services that refer to a shared resource.
fn users(known: &WorkingConf, kind: &str, name: &str) -> Vec<String> {
    users_of(&known.document, &known.conf, kind, name)
}

pub(super) async fn list(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Query(filter): Query<Filter>,
) -> Page {
    let (shell, head, list) = framed(&app, who, &known.cluster, ("resources", ""), &filter).await?;
    render(&ResourcesPage { shell, head, list })
}

#[derive(Debug, Deserialize)]
pub(super) struct ResourceKindQuery {
    #[serde(default)]
    kind: String,
    #[serde(default)]
    agent: String,
    #[serde(default)]
    q: String,
}

async fn page(
    app: &App,
    who: Principal,
    known: WorkingConf,
    existing: Option<&str>,
    subject: &EditedResource,
    errors: FormErrors,
) -> Result<ResourcePage, PageError> {
    let root = at(&known.cluster, "");
    let own = existing.map(|name| format!("{root}/resources/{}/{}", part(&subject.kind), part(name)));
    let used_by = existing.map(|name| users(&known, &subject.kind, name)).unwrap_or_default();
    let cluster = known.cluster.clone();
    let page = form::page(app, who, known, "resources", subject, errors).await?;
    let user = used_by.first().map(|user| ServiceName::parse(user));
    let page = balancer::with_state(app, &cluster, user.as_ref(), existing.unwrap_or_default(), page).await?;
    let title = page.title.clone();
    Ok(ResourcePage {
        heading: match existing {
            Some(name) => sentence!("{title}: {name}", title, name).into(),
            None => sentence!("Add resource: {title}", title).into(),
        },
        action: own.clone().unwrap_or_else(|| format!("{root}/add-resource")),
        back: format!("{root}/resources"),
        delete: own.map(|own| format!("{own}/delete")),
        is_running: form::any_runs(app, &cluster, &Vec::from_iter(used_by.iter().map(|it| ServiceName::parse(it)))),
        used_by,
        ..page
    })
}

pub(super) async fn create_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Query(ResourceKindQuery { kind, agent, q }): Query<ResourceKindQuery>,
) -> Page {
    if kind.is_empty() {
        return render(&choice_page(&app, who, &known, "resources", q).await?.linked());
    }
    check_kind(&kind)?;
    let subject = EditedResource { kind, attributes: chosen_agent(&agent)?, ..EditedResource::default() };
    render(&page(&app, who, known, None, &subject, FormErrors::default()).await?)
}

pub(super) async fn create(State(app): State<App>, cluster: Cluster, PostedForm { who, fields }: PostedForm) -> Page {
    let kind = fields.text("kind").to_owned();
    check_kind(&kind)?;
    let actions = sent_actions(&fields).unwrap_or_default();
    let subject = EditedResource { kind, attributes: new_attributes(&fields), actions, ..EditedResource::default() }
        .with_entered(&fields);
    if fields.checked("check") {
        let known = known(&app, &who, &cluster.name).await?;
        let (errors, panel) = checked(&app, &known, &subject, &[]).await?;
        let page = page(&app, who, known, None, &subject, errors).await?;
        return render(&ResourcePage { checked: panel, ..page });
    }
    let result = async {
        let composed = subject.composed()?;
        app.check_resource(&cluster, composed.sketch()).await?;
        check_script(&app, &cluster, composed.script(), &fields).await?;
        let EditedResource { kind, attributes, actions, .. } = composed;
        let name = mapping::primary_value(&kind, |name| attributes.get(name).map(String::as_str)).unwrap_or_default();
        let message = sentence!("resource {kind}:{name} added", kind, name);
        let edit = Edit::AddResource { kind, attributes, actions: merged_actions(&[], &actions) };
        // The resource is unused, so the change does not affect running services.
        app.change_conf(&who, &cluster, fields.base()?, &message, |_| Ok(vec![edit])).await
    };
    let next = result.await.map(|done| NextPage::version(at(&cluster, "/resources"), "Resource added", done));
    let form = async |who, errors| {
        let known = known(&app, &who, &cluster.name).await?;
        page(&app, who, known, None, &subject, at_fields(errors)).await
    };
    respond(&app, who, next, form).await
}

fn stored(known: &WorkingConf, kind: &str, name: &str) -> Result<EditedResource, AppError> {
    let found = ResourceSpec::read_shared(&known.document, kind, name);
    let found = found.ok_or_else(|| AppError::NoSuch { what: "resource", name: format!("{kind}:{name}") })?;
    let ResourceSpec { kind, attributes, actions, .. } = found;
    Ok(EditedResource { kind, attributes, actions, exists: true, ..EditedResource::default() })
}

pub(super) async fn resource(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, kind, name)): Path<(String, String, String)>,
) -> Page {
    let subject = stored(&known, &kind, &name)?;
    render(&page(&app, who, known, Some(&name), &subject, FormErrors::default()).await?)
}

pub(super) async fn edit(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, kind, name)): Path<(String, String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let known = known(&app, &who, &cluster.name).await?;
    let before = stored(&known, &kind, &name)?;
    let changes = servers::changes(&fields, &before)?.unwrap_or_else(|| attribute_changes(&fields));
    let sent = sent_actions(&fields);
    let after = with_changes(&before, &changes, sent.as_ref()).with_entered(&fields);
    let services: Vec<ServiceName> = users(&known, &kind, &name).iter().map(|user| ServiceName::parse(user)).collect();
    if fields.checked("test") {
        let tests = balancer::tested(&app, &known, &after, &services).await?;
        let page = page(&app, who, known, Some(&name), &after, FormErrors::default()).await?;
        return render(&ResourcePage { tests, ..page });
    }
    if fields.checked("check") {
        let (errors, panel) = checked(&app, &known, &after, &services).await?;
        let page = page(&app, who, known, Some(&name), &after, errors).await?;
        return render(&ResourcePage { checked: panel, ..page });
    }
    let result = async {
        let composed = after.composed()?;
        app.check_resource(&cluster, composed.sketch()).await?;
        check_script(&app, &cluster, composed.new_script(&before), &fields).await?;
        let actions = sent.as_ref().map(|sent| merged_actions(&before.actions, sent));
        let edit = Edit::SetResource {
            kind: kind.clone(),
            name: name.clone(),
            attributes: composed.with_config(changes),
            actions,
        };
        let message = sentence!("resource {kind}:{name} changed", kind, name);
        change_used(&app, &who, &cluster, !users(&known, &kind, &name).is_empty(), &fields, &message, |_| {
            Ok(vec![edit.clone()])
        })
        .await
    };
    let what = sentence!("Resource {name} changed", name);
    let next = result.await.and_then(|done| {
        Ok(NextPage::placement(&cluster, at(&cluster, "/resources"), what, (&fields, fields.base_of_tree()?), done))
    });
    respond(&app, who, next, |who, errors| page(&app, who, known, Some(&name), &after, at_fields(errors))).await
}

/// A change to a resource in use is saved like a change to a service's tree. A change to an unused resource is handled
/// like any other.
async fn change_used(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    used: bool,
    fields: &Fields,
    message: &Sentence,
    make: impl Fn(&CurrentConf) -> Result<Vec<Edit>, AppError> + Send + Sync,
) -> Result<ChangeOutcome, AppError> {
    match used {
        true => app.change_placement(who, cluster, fields.base_of_tree()?, message, make).await,
        false => app.change_conf(who, cluster, fields.base()?, message, make).await,
    }
}

pub(super) async fn delete(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, kind, name)): Path<(String, String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let everywhere = fields.checked("detach");
    let message = sentence!("resource {kind}:{name} deleted", kind, name);
    let edits = |current: &CurrentConf| match everywhere {
        true => detach::resource(current, &kind, &name),
        false => Ok(vec![Edit::RemoveResource { kind: kind.clone(), name: name.clone() }]),
    };
    // Deleting a used resource without `detach` is rejected, and no draft is created.
    let done = change_used(&app, &who, &cluster, everywhere, &fields, &message, edits).await?;
    changed(&app, &who, &at(&cluster, "/resources"), sentence!("Resource {name} deleted", name), &done).await
}
