//! The resource tree of a service: add, edit, move and remove resources. Every change is added to the user's draft.

use axum::extract::{Path, Query, State};
use backend::app::configuration::conf::ChangeOutcome;
use backend::app::resources::tree::{self, Direction, TreeChange, TreePosition};
use backend::app::services::client_checks;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::conf::edit::{AttributeChanges, ResourceSpec};
use model::ids::ServiceName;
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::Deserialize;
use views::components::form_errors::FormErrors;
use views::resources::ResourcePage;
use views::resources::kinds::{KindsPage, kind_title};
use views::resources::tree::{RemovePage, spec_name};

use super::form::{
    self, EditedResource, at_fields, check_kind, checked, chosen_agent, may_be_sent, merged_actions, sent_actions,
    with_changes,
};
use super::{balancer, servers};
use crate::http::configuration::conf::{WorkingConf, attribute_changes, changed, frame, known, new_attributes};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::resources::choice::{check_script, choice_page, choices, reference};
use crate::http::services::panels::service_address;
use crate::http::session::PostedForm;

fn gone() -> AppError {
    AppError::Conflict("this resource no longer exists; reload the page".into())
}

/// Changes the resource tree. Fails if the resource at `place` is not the one on the page.
async fn change(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    (service, place): (&ServiceName, &TreePosition),
    fields: &Fields,
    message: &Sentence,
    change: TreeChange,
) -> Result<ChangeOutcome, AppError> {
    let expected = fields.text("expected");
    app.change_placement(who, cluster, fields.base_of_tree()?, message, |current| {
        let edit = tree::edit(current, service, |resources| {
            tree::expect(resources, place, expected)?;
            tree::apply(resources, &change)
        })?;
        Ok(vec![edit])
    })
    .await
}

fn resources(known: &WorkingConf, service: &ServiceName) -> Result<Vec<ResourceSpec>, AppError> {
    Ok(client_checks::split(&known.document, service)?.0)
}

#[derive(Debug, Deserialize)]
pub(crate) struct NewResource {
    #[serde(default)]
    parent: String,
    #[serde(default)]
    kind: String,
    #[serde(default)]
    agent: String,
    #[serde(default)]
    q: String,
    /// Index among the parent's children.
    at: Option<usize>,
}

/// Position of a new resource.
#[derive(Debug, Clone)]
struct InsertPosition {
    parent: String,
    /// Index among the parent's children; `None` for the end.
    at: Option<usize>,
    /// Fingerprint of the parent.
    expected: String,
}

pub(crate) async fn add_resource_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service)): Path<(String, String)>,
    Query(new): Query<NewResource>,
) -> Page {
    let name = ServiceName::parse(&service);
    let resources = resources(&known, &name)?;
    let parent: TreePosition = new.parent.parse()?;
    let above = tree::find(&resources, &parent);
    if above.is_none() && !new.parent.is_empty() {
        return Err(gone().into());
    }
    if new.kind.is_empty() {
        let root = service_address(&known.cluster, name.as_str());
        let above_name = above.map_or(name.as_str().into(), |spec| {
            sentence!("{what} {name}", what = kind_title(&spec.kind), name = spec_name(spec)).into()
        });
        let shared = choices(&known.conf);
        let expected = above.map(tree::identity).unwrap_or_default();
        let page = choice_page(&app, who, &known, "services", new.q).await?;
        let page = KindsPage {
            heading: add_heading(above_name),
            to: format!("{root}/add-resource"),
            back: root,
            shared,
            parent: Some(new.parent),
            at: new.at,
            expected,
            ..page
        };
        return render(&page.linked());
    }
    check_kind(&new.kind)?;
    let spot =
        InsertPosition { expected: above.map(tree::identity).unwrap_or_default(), parent: new.parent, at: new.at };
    let subject = EditedResource {
        kind: new.kind,
        attributes: chosen_agent(&new.agent)?,
        in_tree: true,
        ..EditedResource::default()
    };
    render(&new_page(&app, who, known, (&name, spot), &subject, FormErrors::default()).await?)
}

fn add_heading(above: Text) -> Text {
    sentence!("Add resource to {above}", above).into()
}

async fn new_page(
    app: &App,
    who: Principal,
    known: WorkingConf,
    (service, spot): (&ServiceName, InsertPosition),
    subject: &EditedResource,
    errors: FormErrors,
) -> Result<ResourcePage, PageError> {
    let root = service_address(&known.cluster, service.as_str());
    let joins_running_service = form::any_runs(app, &known.cluster, std::slice::from_ref(service));
    let mut page = form::page(app, who, known, "services", subject, errors).await?;
    page.hidden.extend(spot.at.map(|at| ("at".to_owned(), at.to_string())));
    let title = page.title.clone();
    let name = service;
    Ok(ResourcePage {
        heading: sentence!("Add to {name}: {title}", name, title).into(),
        action: format!("{root}/add-resource"),
        back: root,
        parent: Some(spot.parent),
        joins_running_service,
        expected: spot.expected,
        ..page
    })
}

/// The new resource from its form.
fn sent(fields: &Fields) -> EditedResource {
    EditedResource {
        kind: fields.text("kind").to_owned(),
        attributes: new_attributes(fields),
        actions: sent_actions(fields).unwrap_or_default(),
        in_tree: true,
        ..EditedResource::default()
    }
    .with_entered(fields)
}

pub(crate) async fn add_resource(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let subject = sent(&fields);
    let spot = InsertPosition {
        parent: fields.text("parent").to_owned(),
        at: fields.number("at", "the position")?,
        expected: fields.text("expected").to_owned(),
    };
    let about = (&name, spot.clone());
    if fields.checked("check") {
        check_kind(&subject.kind)?;
        let known = known(&app, &who, &cluster.name).await?;
        let (errors, panel) = checked(&app, &known, &subject, std::slice::from_ref(&name)).await?;
        let page = new_page(&app, who, known, about, &subject, errors).await?;
        return render(&ResourcePage { checked: panel, ..page });
    }
    let done = match add(&app, &who, &cluster, (&name, &spot), &subject, &fields).await {
        // The list of shared resources has no fields.
        Err(error) if subject.kind.is_empty() => return Err(error.into()),
        done => done,
    };
    let to = service_address(&cluster, name.as_str());
    let next = done.and_then(|done| {
        Ok(NextPage::placement(&cluster, to, "Resource added", (&fields, fields.base_of_tree()?), done))
    });
    let form = async |who, errors| {
        let known = known(&app, &who, &cluster.name).await?;
        new_page(&app, who, known, about, &subject, at_fields(errors)).await
    };
    respond(&app, who, next, form).await
}

async fn add(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    (service, spot): (&ServiceName, &InsertPosition),
    subject: &EditedResource,
    fields: &Fields,
) -> Result<ChangeOutcome, AppError> {
    let parent: TreePosition = spot.parent.parse()?;
    let resource = match fields.optional("shared") {
        Some(shared) => reference(&shared)?,
        None => {
            check_kind(&subject.kind)?;
            let subject = subject.composed()?;
            app.check_resource(cluster, subject.sketch()).await?;
            check_script(app, cluster, subject.script(), fields).await?;
            ResourceSpec {
                kind: subject.kind.clone(),
                reference: None,
                attributes: subject.attributes.clone(),
                actions: merged_actions(&[], &subject.actions),
                children: Vec::new(),
            }
        }
    };
    let name = service;
    let message =
        sentence!("{kind} {resource} added to {name}", kind = resource.kind, resource = spec_name(&resource), name);
    let added = TreeChange::Add { parent: parent.clone(), at: spot.at, resource };
    change(app, who, cluster, (service, &parent), fields, &message, added).await
}

/// The resource at a position, for its form.
fn stored(
    known: &WorkingConf,
    service: &ServiceName,
    place: &TreePosition,
) -> Result<(ResourceSpec, EditedResource), AppError> {
    let spec = tree::find(&resources(known, service)?, place).cloned().ok_or_else(gone)?;
    let subject = EditedResource {
        kind: spec.kind.clone(),
        attributes: spec.attributes.clone(),
        actions: spec.actions.clone(),
        reference: spec.reference.clone(),
        exists: true,
        in_tree: true,
        ..EditedResource::default()
    };
    Ok((spec, subject))
}

async fn place_page(
    app: &App,
    who: Principal,
    known: WorkingConf,
    (service, place, expected): (&ServiceName, &TreePosition, String),
    subject: &EditedResource,
    errors: FormErrors,
) -> Result<ResourcePage, PageError> {
    let root = service_address(&known.cluster, service.as_str());
    let cluster = known.cluster.clone();
    let page = form::page(app, who, known, "services", subject, errors).await?;
    let own = subject.attributes.get("name").map_or("", String::as_str);
    let page = balancer::with_state(app, &cluster, Some(service), own, page).await?;
    let title = page.title.clone();
    let name = service;
    Ok(ResourcePage {
        heading: sentence!("{title} in {name}", title, name).into(),
        action: format!("{root}/resources/{place}"),
        is_running: form::any_runs(app, &cluster, std::slice::from_ref(service)),
        back: root,
        expected,
        ..page
    })
}

pub(crate) async fn resource_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service, place)): Path<(String, String, String)>,
) -> Page {
    let name = ServiceName::parse(&service);
    let place: TreePosition = place.parse()?;
    let (spec, subject) = stored(&known, &name, &place)?;
    let about = (&name, &place, tree::identity(&spec));
    render(&place_page(&app, who, known, about, &subject, FormErrors::default()).await?)
}

/// Attributes changed by the form; an empty secret leaves the stored secret unchanged.
fn sent_changes(fields: &Fields, reference: bool) -> AttributeChanges {
    attribute_changes(fields).into_iter().filter(|(name, _)| may_be_sent(reference, name)).collect()
}

pub(crate) async fn edit_resource(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service, place)): Path<(String, String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let place: TreePosition = place.parse()?;
    let known = known(&app, &who, &cluster.name).await?;
    let (spec, before) = stored(&known, &name, &place)?;
    let changes = servers::changes(&fields, &before)?;
    let changes = changes.unwrap_or_else(|| sent_changes(&fields, before.reference.is_some()));
    let actions = sent_actions(&fields);
    let after = with_changes(&before, &changes, actions.as_ref()).with_entered(&fields);
    let about = (&name, &place, tree::identity(&spec));
    if fields.checked("test") {
        let tests = balancer::tested(&app, &known, &after, std::slice::from_ref(&name)).await?;
        let page = place_page(&app, who, known, about, &after, FormErrors::default()).await?;
        return render(&ResourcePage { tests, ..page });
    }
    if fields.checked("check") {
        let (errors, panel) = checked(&app, &known, &after, std::slice::from_ref(&name)).await?;
        let page = place_page(&app, who, known, about, &after, errors).await?;
        return render(&ResourcePage { checked: panel, ..page });
    }
    let result = async {
        let composed = after.composed()?;
        app.check_resource(&cluster, composed.sketch()).await?;
        check_script(&app, &cluster, composed.new_script(&before), &fields).await?;
        let actions = actions.as_ref().map(|sent| merged_actions(&before.actions, sent));
        let message = sentence!("resource of {name} changed", name);
        let set = TreeChange::Set { place: place.clone(), attributes: composed.with_config(changes), actions };
        change(&app, &who, &cluster, (&name, &place), &fields, &message, set).await
    };
    let to = service_address(&cluster, name.as_str());
    let next = result.await.and_then(|done| {
        Ok(NextPage::placement(&cluster, to, "Resource changed", (&fields, fields.base_of_tree()?), done))
    });
    respond(&app, who, next, |who, errors| place_page(&app, who, known, about, &after, at_fields(errors))).await
}

pub(crate) async fn move_resource(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service, place)): Path<(String, String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let place: TreePosition = place.parse()?;
    let to = match fields.text("to") {
        "up" => Direction::Up,
        "down" => Direction::Down,
        "in" => Direction::In,
        "out" => Direction::Out,
        other => return Err(AppError::NoSuch { what: "direction", name: other.to_owned() }.into()),
    };
    let message = sentence!("resources of {name} reordered", name);
    let moved = TreeChange::Move { place: place.clone(), to };
    let done = change(&app, &who, &cluster, (&name, &place), &fields, &message, moved).await?;
    changed(&app, &who, &service_address(&cluster, name.as_str()), "Resources reordered", &done).await
}

pub(crate) async fn remove_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service, place)): Path<(String, String, String)>,
) -> Page {
    let name = ServiceName::parse(&service);
    let place: TreePosition = place.parse()?;
    let (spec, _) = stored(&known, &name, &place)?;
    let root = service_address(&known.cluster, name.as_str());
    let (shell, head) = frame(&app, who, &known.cluster, "services").await?;
    let (mut rest, checks) = client_checks::split(&known.document, &name)?;
    tree::apply(&mut rest, &TreeChange::Remove { place: place.clone(), keep_children: false })?;
    rest.extend(checks);
    let edit = model::conf::Edit::SetService { name: name.clone(), attributes: [].into(), resources: Some(rest) };
    render(&RemovePage {
        commands: known.commands_of(&[edit]),
        shell,
        head,
        heading: sentence!("Remove {resource} from {name}", resource = spec_name(&spec), name).into(),
        name: spec_name(&spec),
        shared: spec.reference.is_some(),
        children: below(&spec.children),
        action: format!("{root}/resources/{place}/remove"),
        back: root,
        expected: tree::identity(&spec),
        base: known.base(),
    })
}

/// Names of all descendants.
fn below(specs: &[ResourceSpec]) -> Vec<String> {
    specs
        .iter()
        .flat_map(|spec| std::iter::once(format!("{} {}", spec.kind, spec_name(spec))).chain(below(&spec.children)))
        .collect()
}

pub(crate) async fn remove_resource(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service, place)): Path<(String, String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let place: TreePosition = place.parse()?;
    let message = sentence!("resource removed from {name}", name);
    let keep_children = fields.text("children") == "keep";
    let removed = TreeChange::Remove { place: place.clone(), keep_children };
    let done = change(&app, &who, &cluster, (&name, &place), &fields, &message, removed).await?;
    changed(&app, &who, &service_address(&cluster, name.as_str()), "Resource removed", &done).await
}
