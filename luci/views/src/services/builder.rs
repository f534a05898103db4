//! The page on which a service group is built: its name, its failover domain and its resources.

use askama::Template;
use backend::app::services::templates::ProgramPresence;
use backend::language::filters;
use model::sentence::Text;

use super::form::ServiceForm;
use super::tiles::KindTile;
use crate::Shell;
use crate::components::domain_node::DomainNode;
use crate::components::fields::Field;
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;
use crate::resources::catalogue::Catalogue;

/// The value of the field `domain` that creates one.
pub const NEW_DOMAIN: &str = "<new>";

#[derive(Debug, Template)]
#[template(path = "services/new.html")]
pub struct NewServicePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub form: ServiceForm,
    pub new_domain: NewDomain,
    /// In start order.
    pub rows: Vec<ResourceRow>,
    /// Some shared resources that no service uses: `kind:name` and label.
    pub unused: Vec<(String, String)>,
    pub catalogue: Catalogue,
    /// Nothing has been entered yet.
    pub is_blank: bool,
    pub databases: Vec<KindTile>,
    pub servers: Vec<KindTile>,
    pub base: String,
    pub errors: FormErrors,
}

/// The failover domain that is created with the service, if that is chosen.
#[derive(Debug)]
pub struct NewDomain {
    pub name: String,
    pub ordered: bool,
    pub restricted: bool,
    pub nofailback: bool,
    pub nodes: Vec<DomainNode>,
}

/// A resource that is not saved yet.
#[derive(Debug, Default)]
pub struct ResourceRow {
    /// The beginning of the names of its fields.
    pub id: String,
    pub depth: usize,
    pub title: String,
    pub name: String,
    /// The agent whose parameters are its fields, if the type does not determine it.
    pub agent: String,
    /// The settings of a shared resource that exists.
    pub detail: String,
    pub is_reference: bool,
    /// It becomes a shared resource.
    pub is_shared: bool,
    /// The fields that say what it is and where it stands.
    pub hidden: Vec<(String, String)>,
    pub fields: Vec<Field>,
    pub rare: Vec<Field>,
    /// The entries of its menu: step and label.
    pub moves: Vec<(String, Text)>,
    pub warnings: Vec<Text>,
    /// Of its unit or script.
    pub presence: Option<ProgramPresence>,
    /// The script that is to be saved although no node has it.
    pub accepted: String,
    /// The browser has sent the field of a password, whose value is never sent back.
    pub has_lost_secret: bool,
}

impl ResourceRow {
    pub fn has_rare_values(&self) -> bool {
        self.rare.iter().any(|field| !field.value.is_empty())
    }

    /// The number of nodes that have its program.
    pub fn found(&self) -> usize {
        self.presence.as_ref().map_or(0, |presence| presence.found)
    }

    /// The number of nodes that have responded.
    pub fn asked(&self) -> usize {
        self.presence.as_ref().map_or(0, |presence| presence.found + presence.missing_on.len())
    }

    /// The path of its script, if no node has that.
    pub fn absent_script(&self) -> Option<&str> {
        let presence = self.presence.as_ref()?;
        (presence.is_nowhere() && presence.program.starts_with('/')).then_some(presence.program.as_str())
    }

    pub fn is_accepted(&self) -> bool {
        self.absent_script() == Some(self.accepted.as_str())
    }
}
