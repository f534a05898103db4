//! The choice of a resource.

use backend::app::{App, AppError, Who};
use shared::agents::metadata::AgentClass;
use shared::conf::edit::{Attributes, ResourceSpec};
use shared::conf::model::Conf;
use views::resources::kinds::{KindsPage, agent_matches, kind_choices, kind_matches, kind_title};

use crate::http::conf::{WorkingConf, frame};
use crate::http::error::PageError;
use crate::http::pages::at;

/// Shared resources for a select field: `kind:name` and label.
pub(in crate::http) fn choices(conf: &Conf) -> Vec<(String, String)> {
    conf.resources
        .iter()
        .map(|one| (format!("{}:{}", one.kind, one.name), format!("{} ({})", one.name, kind_title(&one.kind))))
        .collect()
}

/// Resource types that match the search.
pub(in crate::http) async fn choice_page(
    app: &App,
    who: Who,
    known: &WorkingConf,
    tab: &'static str,
    query: String,
) -> Result<KindsPage, PageError> {
    let mut agents = app.agent_choices(&known.cluster, AgentClass::Resource).await?;
    let agents_all = agents.len();
    agents.retain(|agent| agent_matches(agent, &query));
    let mut kinds = kind_choices();
    kinds.retain(|kind| kind_matches(kind, &query));
    let (shell, head) = frame(app, who, &known.cluster, tab).await?;
    let root = at(&known.cluster, "");
    Ok(KindsPage {
        shell,
        head,
        heading: "Add resource".into(),
        query,
        kinds,
        agents,
        agents_all,
        to: format!("{root}/add-resource"),
        back: format!("{root}/resources"),
        shared: Vec::new(),
        parent: None,
        at: None,
        expected: String::new(),
        base: known.base(),
    })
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
