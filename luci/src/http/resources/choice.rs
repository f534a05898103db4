//! The choice of a resource, and what its form needs from the nodes.

use backend::app::{App, AppError, Principal};
use backend::language::plain_told;
use backend::repo::clusters::Cluster;
use model::agents::metadata::AgentClass;
use model::conf::edit::{Attributes, ResourceSpec};
use model::conf::types::Conf;
use views::resources::catalogue::Catalogue;
use views::resources::kinds::{KindsPage, kind_title};
use views::resources::proposals::{FROM_INVENTORY, FROM_STORAGE, Proposals};

use crate::http::configuration::conf::{WorkingConf, frame};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::at;

/// Shared resources for a select field: `kind:name` and label.
pub(in crate::http) fn choices(conf: &Conf) -> Vec<(String, String)> {
    conf.resources
        .iter()
        .map(|one| {
            (format!("{}:{}", one.kind, one.name), format!("{} ({})", one.name, plain_told(&kind_title(&one.kind))))
        })
        .collect()
}

/// Resource types that match the search.
pub(in crate::http) async fn choice_page(
    app: &App,
    who: Principal,
    known: &WorkingConf,
    tab: &'static str,
    query: String,
) -> Result<KindsPage, PageError> {
    let agents = app.agent_choices(&known.cluster, AgentClass::Resource).await?;
    let (shell, head) = frame(app, who, &known.cluster, tab).await?;
    let root = at(&known.cluster, "");
    Ok(KindsPage {
        shell,
        head,
        heading: "Add resource".into(),
        catalogue: Catalogue::new(&query, agents, Vec::new()),
        to: format!("{root}/add-resource"),
        back: format!("{root}/resources"),
        shared: Vec::new(),
        parent: None,
        at: None,
        expected: String::new(),
        base: known.base(),
    })
}

/// What the nodes have for resources of these types.
pub(in crate::http) async fn proposals(app: &App, cluster: &Cluster, kinds: &[&str]) -> Result<Proposals, AppError> {
    let mut found = Proposals::default();
    if kinds.iter().any(|kind| FROM_INVENTORY.contains(kind)) {
        found.inventories = app.inventories(cluster).await?;
    }
    if kinds.iter().any(|kind| FROM_STORAGE.contains(kind)) {
        app.refresh_storage(cluster).await?;
        found.storage = app.seen_storage(cluster).await?;
    }
    Ok(found)
}

/// The path that a resource of the type `script` runs.
pub(in crate::http) fn script_of<'a>(kind: &str, attributes: &'a Attributes) -> Option<&'a str> {
    attributes.get("file").map(String::as_str).filter(|file| kind == "script" && file.starts_with('/'))
}

/// Refuses a script that no node has, until the form accepts its path: it may be on a disk that is not mounted.
pub(in crate::http) async fn check_script(
    app: &App,
    cluster: &Cluster,
    script: Option<&str>,
    fields: &Fields,
) -> Result<(), AppError> {
    match script {
        Some(path) if path != fields.text("absent") => Box::pin(app.check_program(cluster, "a-file", path)).await,
        _ => Ok(()),
    }
}

/// A reference to a shared resource, from `kind:name`.
pub(crate) fn reference(text: &str) -> Result<ResourceSpec, AppError> {
    let (kind, name) = text.split_once(':').ok_or_else(|| AppError::field("shared", "choose a resource"))?;
    Ok(ResourceSpec {
        kind: kind.to_owned(),
        reference: Some(name.to_owned()),
        attributes: Attributes::new(),
        actions: Vec::new(),
        children: Vec::new(),
    })
}
