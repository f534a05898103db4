//! The page of one resource.

pub mod balancer;
pub mod catalogue;
pub mod fields;
pub mod form;
pub mod kinds;
pub mod proposals;
pub mod service_type;
pub mod state;
pub mod tree;

use askama::Template;
use model::conf::services::ldirectord::VirtualService;
use model::rhel6_text::ocf_meaning;
use model::sentence::Text;

use super::Shell;
use super::components::badge::{Badge, Kind};
use super::components::fields::{AgentText, AttributeForm, Field};
use super::components::form_errors::FormErrors;
use super::layout::header::HeadPanel;
use backend::app::resources::{AgentValidation, ValidationStatus};
use backend::language::filters;
use balancer::{BalancerForm, BalancerView, TestPanel};
use form::ActionRow;

/// Result of a validation by an agent: the worst of all nodes that can run the resource.
#[derive(Debug)]
pub struct CheckedPanel {
    pub badge: Badge,
    pub agent: String,
    /// Nodes with this result.
    pub nodes: String,
    /// Meaning of the result.
    pub meaning: Text,
    pub output: String,
    pub duration_ms: Option<u64>,
    /// Nodes that did not respond, unless that is the result.
    pub silent: String,
}

impl CheckedPanel {
    /// `None` if no node was asked.
    pub fn new(words: &AgentValidation) -> Option<Self> {
        let worst = words.words.first()?;
        let code = worst.said.as_ref().and_then(|said| said.code).unwrap_or_default();
        let (kind, word, meaning): (_, _, Text) = match worst.verdict {
            ValidationStatus::Fine => (Kind::Ok, "valid", "The agent found no problems.".into()),
            ValidationStatus::NotOffered => {
                (Kind::Off, "not checked", "This agent does not support validation.".into())
            }
            ValidationStatus::Silent => (
                Kind::Unknown,
                "not responding",
                "These nodes did not respond, so the settings could not be validated on them.".into(),
            ),
            ValidationStatus::Doubtful => {
                (Kind::Warn, "warning", "The agent accepts these settings but reports a problem.".into())
            }
            ValidationStatus::NotInstalled => {
                (Kind::Bad, "not installed", "The agent is not installed on these nodes.".into())
            }
            ValidationStatus::Refused => (
                Kind::Bad,
                "refused",
                model::sentence!("The agent rejects these settings: {meaning}.", meaning = ocf_meaning(code)).into(),
            ),
        };
        let silent = words.nodes(ValidationStatus::Silent).join(", ");
        Some(Self {
            badge: Badge { kind, word },
            agent: words.agent.clone(),
            nodes: words.nodes(worst.verdict).join(", "),
            meaning,
            output: worst.said.as_ref().map(|said| said.output.trim().to_owned()).unwrap_or_default(),
            duration_ms: worst.said.as_ref().map(|said| said.duration_ms),
            silent: if worst.verdict == ValidationStatus::Silent { String::new() } else { silent },
        })
    }
}

#[derive(Debug, Template)]
#[template(path = "resources/resource.html")]
pub struct ResourcePage {
    /// The resource is part of a running service, or is being added to one.
    pub is_running: bool,
    pub joins_running_service: bool,
    pub shell: Shell,
    pub head: HeadPanel,
    pub heading: Text,
    pub action: String,
    pub back: String,
    pub kind: String,
    pub title: String,
    /// The agent that runs the resource.
    pub agent: Option<String>,
    /// Description from the agent's metadata.
    pub about: AgentText,
    /// No node has reported the metadata of the agent.
    pub by_hand: bool,
    /// Nodes without the agent.
    pub missing_on: Vec<String>,
    pub form: AttributeForm,
    /// Hidden form fields.
    pub hidden: Vec<(String, String)>,
    /// The shared resource that has the settings: name and path.
    pub reference: Option<(String, String)>,
    /// Failure handling; only for resources in a service's tree.
    pub isolation: Vec<Field>,
    pub actions: Vec<ActionRow>,
    /// Position of the parent of a new resource.
    pub parent: Option<String>,
    /// Fingerprint of the resource at the form's position, or of its parent.
    pub expected: String,
    /// Path for deleting the resource.
    pub delete: Option<String>,
    pub used_by: Vec<String>,
    /// Virtual services of a load balancer.
    pub services: Vec<VirtualService>,
    pub balancer_form: BalancerForm,
    /// The kernel's state of the balancer's servers; `None` if no service uses it.
    pub balancer: Option<BalancerView>,
    /// Checks of its servers, if requested.
    pub tests: Option<TestPanel>,
    pub note: Option<&'static str>,
    /// Result of the validation, if requested.
    pub checked: Option<CheckedPanel>,
    pub base: String,
    pub errors: FormErrors,
}

impl ResourcePage {
    /// Whether the agent supports validation.
    pub fn can_check(&self) -> bool {
        self.agent.is_some() && self.reference.is_none()
    }

    /// The path of a script that was refused because no node has it.
    pub fn absent_script(&self) -> Option<&str> {
        let file = self.form.all().find(|field| self.kind == "script" && field.name == "file")?;
        (self.errors.of("a-file").is_some() && file.value.starts_with('/')).then_some(file.value.as_str())
    }

    /// Whether any failure handling attribute is set.
    pub fn isolates(&self) -> bool {
        self.isolation.iter().any(|field| !field.value.is_empty())
    }

    /// Whether there are attributes without their own field.
    pub fn has_extras(&self) -> bool {
        self.form.extras.iter().any(|extra| extra.fixed)
    }

    /// Whether a submitted field contains a secret, which is not sent back to the browser.
    pub fn asks_secrets_again(&self) -> bool {
        self.checked.is_some() && self.form.all().any(Field::is_secret)
    }
}
