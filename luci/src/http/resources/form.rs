//! The form of a resource: the same for shared resources and for resources in a service's tree.

use backend::app::resources::{AgentValidation, ResourceInput, ValidationStatus, agent_of, nodes_of};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::agents::mapping;
use model::agents::metadata::{AgentClass, in_language};
use model::conf::edit::{AttributeChanges, Attributes};
use model::conf::secrets::masking::without_passwords;
use model::conf::services::ldirectord::{self, VirtualService};
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Text;
use views::components::fields::AgentText;
use views::components::form_errors::FormErrors;
use views::components::schema_form::{folded, language_of_agents};
use views::resources::balancer::BalancerForm;
use views::resources::fields::{ISOLATION, isolation_fields};
use views::resources::form::{self, AGENT};
use views::resources::kinds::kind_title;
use views::resources::{CheckedPanel, ResourcePage};

use super::virtuals::{self, BalancerFields};
use crate::http::configuration::conf::{WorkingConf, frame};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{at, form_errors};
use crate::http::resources::choice::{proposals, script_of};

/// The subject of the form.
#[derive(Debug, Clone, Default)]
pub(super) struct EditedResource {
    pub(super) kind: String,
    pub(super) attributes: Attributes,
    pub(super) actions: Vec<Attributes>,
    /// In a tree: the referenced shared resource.
    pub(super) reference: Option<String>,
    /// The resource exists in the configuration.
    pub(super) exists: bool,
    pub(super) in_tree: bool,
    /// Of a load balancer: the fields that add or remove lines of its file.
    pub(super) entered: BalancerFields,
}

impl EditedResource {
    /// Virtual services of an existing load balancer.
    fn virtual_services(&self) -> Vec<VirtualService> {
        let config = self.attributes.get("config").filter(|_| self.kind == "lvs" && self.exists);
        config.map(|config| ldirectord::parse(config).services).unwrap_or_default()
    }

    /// With the fields of a load balancer as they were sent.
    pub(super) fn with_entered(self, fields: &Fields) -> Self {
        Self { entered: fields.prefixed("lb-").into_iter().collect(), ..self }
    }

    /// A reference has no file of its own.
    fn has_entered(&self) -> bool {
        self.kind == "lvs" && self.reference.is_none() && !self.entered.is_empty()
    }

    /// The resource to check or save. A form that is shown again gets the original: its fields refer to lines of the
    /// file as it was.
    pub(super) fn composed(&self) -> Result<Self, AppError> {
        let mut composed = self.clone();
        if self.has_entered() {
            let config = composed.attributes.entry("config".to_owned()).or_default();
            *config = virtuals::changed(config, &self.entered)?;
        }
        Ok(composed)
    }

    /// The changes of a form, with the file of a load balancer as it is in this resource.
    pub(super) fn with_config(&self, mut changes: AttributeChanges) -> AttributeChanges {
        if self.has_entered() {
            changes.insert("config".to_owned(), self.attributes.get("config").cloned());
        }
        changes
    }

    pub(super) fn script(&self) -> Option<&str> {
        script_of(&self.kind, &self.attributes)
    }

    /// Its script, if a form has changed that.
    pub(super) fn new_script(&self, before: &Self) -> Option<&str> {
        self.script().filter(|path| before.script() != Some(*path))
    }

    pub(super) fn sketch(&self) -> ResourceInput<'_> {
        ResourceInput {
            kind: &self.kind,
            attributes: &self.attributes,
            actions: &self.actions,
            is_reference: self.reference.is_some(),
        }
    }
}

/// Whether one of these services has an owner.
pub(super) fn any_runs(app: &App, cluster: &Cluster, services: &[ServiceName]) -> bool {
    let snapshot = app.watchers.snapshot_or_unknown(cluster);
    let running = snapshot.live().into_iter().flat_map(|status| &status.services).filter(|it| it.owner.is_some());
    running.map(|service| &service.name).any(|name| services.contains(name))
}

/// The form page without the parts that differ between shared and private resources: paths, heading and users.
pub(super) async fn page(
    app: &App,
    who: Principal,
    known: WorkingConf,
    tab: &'static str,
    subject: &EditedResource,
    errors: FormErrors,
) -> Result<ResourcePage, PageError> {
    let EditedResource { kind, attributes, .. } = subject;
    let agent = agent_of(kind, attributes);
    let schema = app.resource_schema(&known.cluster, kind, attributes).await?;
    let (shell, head) = frame(app, who, &known.cluster, tab).await?;
    let language = language_of_agents();
    let about = schema.as_ref().map_or_else(AgentText::default, |schema| {
        let texts = if schema.long.is_empty() { &schema.short } else { &schema.long };
        folded("en", in_language(texts, language))
    });
    let mut form = form::resource(kind, schema.as_ref(), attributes);
    if subject.reference.is_some() {
        form.fields.clear();
        form.advanced.clear();
        form.older.clear();
        form.extras.clear();
    } else if shell.administrator() {
        Box::pin(proposals(app, &known.cluster, &[kind.as_str()])).await?.fill(kind, &mut form);
    }
    let mut file: Vec<_> = form.fields.extract_if(.., |field| kind == "lvs" && field.name == "config").collect();
    // An administrator edits the text, and can become root on the nodes anyway.
    for field in file.iter_mut().filter(|_| !shell.administrator()) {
        field.value = without_passwords(&field.name, &field.value).into_owned();
    }
    let missing_on = match &agent {
        Some(agent) => {
            app.agent_choices(&known.cluster, AgentClass::Resource).await?.into_iter().find(|one| one.name == *agent)
        }
        None => None,
    };
    let chosen = schema.is_some() && kind == "ocf" && !subject.exists;
    let hidden = AGENT.iter().filter(|_| chosen);
    let hidden = hidden.filter_map(|name| Some((format!("a-{name}"), attributes.get(*name)?.clone()))).collect();
    Ok(ResourcePage {
        is_running: false,
        joins_running_service: false,
        shell,
        head,
        heading: Text::default(),
        action: String::new(),
        back: String::new(),
        kind: kind.clone(),
        title: kind_title(kind),
        by_hand: agent.is_some() && schema.is_none(),
        missing_on: missing_on.map(|choice| choice.missing_on).unwrap_or_default(),
        agent,
        about,
        form,
        hidden,
        reference: subject.reference.clone().map(|name| {
            let address = format!("/resources/{}/{}", backend::url::part(kind), backend::url::part(&name));
            (name, at(&known.cluster, &address))
        }),
        isolation: if subject.in_tree { isolation_fields(kind, attributes) } else { Vec::new() },
        actions: form::actions(schema.as_ref(), &subject.actions),
        parent: None,
        expected: String::new(),
        delete: None,
        used_by: Vec::new(),
        services: subject.virtual_services(),
        balancer_form: BalancerForm::new(file, subject.entered.clone()),
        balancer: None,
        tests: None,
        note: mapping::kind(kind).and_then(|row| row.note),
        checked: None,
        base: known.base(),
        errors,
    })
}

/// The submitted action rows; `None` if the form had none, so that the stored ones are kept.
pub(super) fn sent_actions(fields: &Fields) -> Option<Vec<Attributes>> {
    let rows = fields.rows("action");
    let row = |row: usize| -> Attributes {
        let value = |name: &str| Some((name.to_owned(), fields.text(&format!("action-{row}-{name}")).to_owned()));
        ["name", "depth", "interval", "timeout"].iter().filter_map(|name| value(name)).collect()
    };
    (rows > 0).then(|| (0..rows).map(row).filter(|row| row.values().any(|value| !value.is_empty())).collect())
}

/// Merges non-empty rows into the stored actions: an `<action>` can have more attributes than the form shows.
pub(super) fn merged_actions(stored: &[Attributes], sent: &[Attributes]) -> Vec<Attributes> {
    let text = |action: &Attributes, name: &str| action.get(name).cloned().unwrap_or_default();
    let same = |one: &Attributes, other: &Attributes| {
        text(one, "name") == text(other, "name") && text(one, "depth") == text(other, "depth")
    };
    let says = |action: &&Attributes| ["interval", "timeout"].iter().any(|name| !text(action, name).is_empty());
    // A row that was shown without times has not been cleared.
    let had_no_times = |action: &&Attributes| stored.iter().any(|known| same(known, action) && !says(&known));
    let merged = sent.iter().filter(|action| says(action) || had_no_times(action)).map(|action| {
        let mut merged = stored.iter().find(|known| same(known, action)).cloned().unwrap_or_default();
        merged.extend(action.iter().map(|(name, value)| (name.clone(), value.clone())));
        merged.retain(|_, value| !value.is_empty());
        merged
    });
    merged.collect()
}

/// The only attributes that can be changed where a shared resource is used.
pub(super) fn may_be_sent(reference: bool, name: &str) -> bool {
    !reference || ISOLATION.contains(&name)
}

/// A stored resource with the changes from a form.
pub(super) fn with_changes(
    subject: &EditedResource,
    changes: &AttributeChanges,
    actions: Option<&Vec<Attributes>>,
) -> EditedResource {
    let mut changed = subject.clone();
    for (name, value) in changes {
        match value {
            Some(value) => changed.attributes.insert(name.clone(), value.clone()),
            None => changed.attributes.remove(name),
        };
    }
    if let Some(actions) = actions {
        changed.actions.clone_from(actions);
    }
    changed
}

/// Whether a name is a valid element name in cluster.conf.
pub(in crate::http) fn check_kind(kind: &str) -> Result<(), AppError> {
    let ok = !kind.is_empty() && kind.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.'));
    if ok { Ok(()) } else { Err(AppError::NoSuch { what: "resource type", name: kind.to_owned() }) }
}

/// The selected agent as attributes of `<ocf>`: `ocf:heartbeat:nginx`.
pub(in crate::http) fn chosen_agent(agent: &str) -> Result<Attributes, AppError> {
    if agent.is_empty() {
        return Ok(Attributes::new());
    }
    let parts: Vec<&str> = agent.split(':').collect();
    let ["ocf", provider, name] = parts.as_slice() else {
        return Err(AppError::NoSuch { what: "agent", name: agent.to_owned() });
    };
    Ok([("provider", *provider), ("type", *name)].map(|(key, value)| (key.to_owned(), value.to_owned())).into())
}

/// Adds the prefix `a-` of the form's fields to errors about attributes.
pub(in crate::http) fn at_fields(mut errors: FormErrors) -> FormErrors {
    for (field, _) in &mut errors.0 {
        if field != "form" && !["a-", "action-", "lb-"].iter().any(|prefix| field.starts_with(prefix)) {
            *field = format!("a-{field}");
        }
    }
    errors
}

/// Validates a form without saving it: first its own errors, then the agent's results on all nodes that can run one of
/// these services.
pub(super) async fn checked(
    app: &App,
    known: &WorkingConf,
    subject: &EditedResource,
    services: &[ServiceName],
) -> Result<(FormErrors, Option<CheckedPanel>), PageError> {
    let subject = match subject.composed() {
        Ok(subject) => subject,
        Err(error) => return Ok((form_errors(error)?, None)),
    };
    let schema = app.resource_schema(&known.cluster, &subject.kind, &subject.attributes).await?;
    let faults = subject.sketch().faults(schema.as_ref());
    let errors = FormErrors(faults.into_iter().map(|fault| (fault.field, fault.text)).collect());
    if errors.any() {
        return Ok((errors, None));
    }
    let nodes = nodes_of(&known.conf, services);
    match app.ask_agent(&known.cluster, subject.sketch(), &nodes).await {
        Ok(words) => {
            let refused = refusal(&words).map(|text| ("form".to_owned(), text));
            Ok((FormErrors(refused.into_iter().collect()), CheckedPanel::new(&words)))
        }
        Err(error @ (AppError::Unreachable(_) | AppError::Ricci(_))) => {
            Ok((FormErrors(vec![("form".to_owned(), error.text())]), None))
        }
        Err(error) => Ok((at_fields(form_errors(error)?), None)),
    }
}

fn refusal(words: &AgentValidation) -> Option<Text> {
    let worst = words.words.first().filter(|word| word.verdict == ValidationStatus::Refused)?;
    let code = worst.said.as_ref()?.code?;
    Some(
        sentence!(
            "{agent} on {node} rejected these settings: {meaning}",
            agent = words.agent,
            node = worst.node,
            meaning = model::rhel6_text::ocf_meaning(code)
        )
        .into(),
    )
}
