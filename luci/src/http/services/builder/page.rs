//! Fills the page of a new service from its form, and from what the nodes have.

use backend::app::resources::agents::AgentChoice;
use backend::app::resources::{agent_of, tree};
use backend::app::{App, AppError, Principal};
use backend::language::plain_told;
use futures_util::future::try_join_all;
use model::agents::mapping;
use model::agents::metadata::AgentClass;
use model::conf::edit::ResourceSpec;
use model::conf::types::Conf;
use model::sentence;
use model::sentence::Text;
use views::components::domain_node::DomainNode;
use views::components::fields::{AttributeForm, Field};
use views::components::form_errors::FormErrors;
use views::resources::catalogue::Catalogue;
use views::resources::fields::isolation_fields;
use views::resources::form::resource;
use views::resources::kinds::kind_title;
use views::resources::proposals::Proposals;
use views::resources::tree::detail;
use views::services::builder::{NewDomain, NewServicePage, ResourceRow};
use views::services::form::ServiceForm;
use views::services::tiles::tiles;

use super::outline::{Outline, Row, configured};
use crate::http::configuration::conf::{WorkingConf, frame};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::resources::choice::{choices, proposals, script_of};

/// So many unused shared resources have a button outside of the catalogue.
const UNUSED_MAX: usize = 6;

/// The form as it was sent.
pub(in crate::http::services) struct SubmittedForm<'a> {
    pub(in crate::http::services) form: ServiceForm,
    pub(in crate::http::services) fields: &'a Fields,
    pub(in crate::http::services) outline: &'a Outline,
}

pub(in crate::http::services) async fn page(
    app: &App,
    who: Principal,
    known: &WorkingConf,
    SubmittedForm { form, fields, outline }: SubmittedForm<'_>,
    errors: FormErrors,
) -> Result<NewServicePage, PageError> {
    let agents = app.agent_choices(&known.cluster, AgentClass::Resource).await?;
    let kinds = Vec::from_iter(outline.rows.iter().map(|row| row.spec.kind.as_str()));
    let found = Box::pin(proposals(app, &known.cluster, &kinds)).await?;
    let drawing = RenderContext { app, known, outline, agents: &agents, proposals: &found, errors: &errors };
    let mut pending = Vec::new();
    for row in &outline.rows {
        pending.push(drawing.row(row));
    }
    let rows = try_join_all(pending).await?;
    let [unused, used] = usable(known, outline);
    let query = if fields.text("step").contains(':') { "" } else { fields.text("q") };
    let (shell, head) = frame(app, who, &known.cluster, "services").await?;
    let [databases, servers] = tiles();
    Ok(NewServicePage {
        shell,
        head,
        form,
        new_domain: new_domain(&known.conf, fields),
        rows,
        unused: unused.iter().take(UNUSED_MAX).cloned().collect(),
        catalogue: Catalogue::new(query, agents, [unused, used].concat()),
        is_blank: fields.pairs().is_empty(),
        databases,
        servers,
        base: known.base(),
        errors,
    })
}

/// The shared resources that the service can still get: the unused ones, and those that several services can have.
fn usable(known: &WorkingConf, outline: &Outline) -> [Vec<(String, String)>; 2] {
    let references = configured(known, "ref");
    let mut unused = Vec::new();
    let mut used = Vec::new();
    for (one, choice) in known.conf.resources.iter().zip(choices(&known.conf)) {
        let is_here = |row: &Row| row.spec.kind == one.kind && row.spec.reference.as_ref() == Some(&one.name);
        if !outline.rows.iter().any(is_here) && !references.contains(&(one.kind.as_str(), one.name.as_str())) {
            unused.push(choice);
        } else if mapping::kind(&one.kind).is_none_or(|kind| kind.max_instances != 1) {
            used.push(choice);
        }
    }
    [unused, used]
}

/// It begins with all nodes, preferred in their order.
fn new_domain(conf: &Conf, fields: &Fields) -> NewDomain {
    let is_new = !fields.checked("domain-name");
    let members = fields.all("node");
    let mut nodes = Vec::new();
    for (place, node) in (1_u32..).zip(&conf.nodes) {
        let name = node.name.to_string();
        let priority = fields.optional(&format!("priority-{name}")).unwrap_or_else(|| place.to_string());
        nodes.push(DomainNode { member: is_new || members.contains(&name), gone: false, priority, name });
    }
    nodes.sort_by_key(|node| node.priority.parse::<u32>().ok());
    NewDomain {
        name: fields.text("domain-name").to_owned(),
        ordered: is_new || fields.checked("ordered"),
        restricted: fields.checked("restricted"),
        nofailback: fields.checked("nofailback"),
        nodes,
    }
}

struct RenderContext<'a> {
    app: &'a App,
    known: &'a WorkingConf,
    outline: &'a Outline,
    agents: &'a [AgentChoice],
    proposals: &'a Proposals,
    errors: &'a FormErrors,
}

impl RenderContext<'_> {
    async fn row(&self, row: &Row) -> Result<ResourceRow, AppError> {
        let cluster = &self.known.cluster;
        let defined = row.defined(self.known);
        let ResourceSpec { kind, attributes, .. } = &defined;
        let hidden = [("kind", Some(kind)), ("parent", Some(&row.parent)), ("ref", row.spec.reference.as_ref())];
        let hidden = hidden.map(|(name, value)| (name.to_owned(), value.cloned().unwrap_or_default()));
        let mut drawn = ResourceRow {
            id: row.id.clone(),
            depth: self.outline.ancestors(row).len(),
            title: kind_title(kind),
            name: tree::name(&row.spec).unwrap_or_default().to_owned(),
            is_reference: row.spec.reference.is_some(),
            is_shared: row.fields.checked("share"),
            hidden: hidden.into(),
            moves: self.moves(row),
            accepted: row.fields.text("absent").to_owned(),
            has_lost_secret: !row.fields.prefixed("keep-").is_empty(),
            ..ResourceRow::default()
        };
        let agent = agent_of(kind, attributes).unwrap_or_default();
        if let Some(choice) = self.agents.iter().find(|it| it.name == agent && !it.missing_on.is_empty()) {
            let program = &agent;
            let nodes = choice.missing_on.join(", ");
            drawn.warnings.push(sentence!("{program} is not installed on {nodes}", program, nodes).into());
        }
        if drawn.is_reference {
            drawn.detail = detail(&defined);
        } else {
            let schema = self.app.resource_schema(cluster, kind, attributes).await?;
            if schema.is_some() && mapping::kind(kind).is_some_and(|it| it.free_attributes) {
                drawn.agent = agent;
            }
            let mut form = resource(kind, schema.as_ref(), attributes);
            self.proposals.fill(kind, &mut form);
            add_fields(&mut drawn, row, form);
        }
        let unit = attributes.get("unit").map(String::as_str).filter(|_| kind == "systemd");
        if let Some(program) = script_of(kind, attributes).or(unit) {
            let presence = self.app.presence(cluster, program, None).await?;
            let is_told = presence.is_nowhere() && self.errors.in_fields(&drawn.fields);
            drawn.warnings.extend(presence.warning().filter(|_| !is_told));
            drawn.presence = Some(presence);
        }
        Ok(drawn)
    }

    /// Only the moves that change the start order or the tree.
    fn moves(&self, row: &Row) -> Vec<(String, Text)> {
        let called = |it: &Row| {
            let title = plain_told(&kind_title(&it.spec.kind));
            [title.as_str(), tree::name(&it.spec).unwrap_or_default()].join(" ")
        };
        let id = &row.id;
        let mut moves = Vec::<(String, Text)>::new();
        if let Some(other) = self.outline.passable(row) {
            moves.push((format!("up:{id}"), sentence!("Start before {name}", name = called(other)).into()));
        }
        for parent in self.outline.rows.iter().filter(|parent| self.outline.can_nest(row, parent)) {
            let text = sentence!("Make a child of {name}", name = called(parent));
            moves.push((format!("nest:{id}:{}", parent.id), text.into()));
        }
        if !row.parent.is_empty() {
            moves.push((format!("nest:{id}:"), "Move to the top level".into()));
        }
        moves
    }
}

/// The required fields are shown, and the others folded.
fn add_fields(drawn: &mut ResourceRow, row: &Row, form: AttributeForm) {
    let ResourceSpec { kind, attributes, .. } = &row.spec;
    for name in views::resources::form::AGENT.iter().filter(|_| kind == "ocf" && !drawn.agent.is_empty()) {
        drawn.hidden.push((format!("a-{name}"), attributes.get(*name).cloned().unwrap_or_default()));
    }
    for field in form.fields.into_iter().chain(form.advanced).chain(isolation_fields(kind, attributes)) {
        let scope = format!("{}-", row.id);
        let value = field.shown().to_owned();
        let list = if field.required { &mut drawn.fields } else { &mut drawn.rare };
        list.push(Field { scope, value, hides_name: field.required, ..field });
    }
    let first_empty = drawn.fields.iter().position(|field| field.value.is_empty());
    if let Some(field) = drawn.fields.get_mut(first_empty.unwrap_or_default()) {
        field.has_focus = row.fields.pairs().is_empty();
    }
}
