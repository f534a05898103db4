//! The form that sets up the fencing of all nodes.

use askama::Template;
use backend::language::filters;
use shared::conf::edit::Attributes;

use super::agents::{FENCE_FIELDS, fence_agent};
use crate::Shell;
use crate::fields::{Field, field};
use crate::form_errors::FormErrors;
use crate::head::HeadPanel;

pub const IPMI: &str = "fence_ipmilan";
const REDFISH: &str = "fence_redfish";
/// The agents of management boards that need only an address and a login.
pub const AGENTS: [&str; 6] = [IPMI, "fence_idrac", "fence_ilo4", "fence_ilo5", "fence_imm", REDFISH];

const IPMI_OPTIONS: &[&str] = &["cipher", "privlvl"];
const REDFISH_OPTIONS: &[&str] = &["ssl_insecure"];

/// What the form can set for an agent beside the address and the login.
pub fn options_of(agent: &str) -> &'static [&'static str] {
    if agent == REDFISH { REDFISH_OPTIONS } else { IPMI_OPTIONS }
}

/// The fields of the login, and the advanced ones. `value` reads a field of the submitted form.
pub fn login_fields(value: impl Fn(&str) -> String) -> [Vec<Field>; 2] {
    let named = |label: &str, name: &str| {
        let labelled = field(FENCE_FIELDS, label, &Attributes::new(), false);
        let value = if labelled.is_secret() { String::new() } else { value(&format!("a-{name}")) };
        Field { name: name.to_owned(), value, hides_name: label != name, required: label != name, ..labelled }
    };
    let options = IPMI_OPTIONS.iter().chain(REDFISH_OPTIONS).map(|name| named(name, name));
    [vec![named("login", "username"), named("passwd", "password")], options.collect()]
}

/// A node without a fence device.
#[derive(Debug)]
pub struct BoardRow {
    pub node: String,
    pub field: String,
    pub address: String,
    /// The node has read this address from its board.
    pub is_own: bool,
}

#[derive(Debug, Template)]
#[template(path = "fencing/setup.html")]
pub struct FenceSetupPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub root: String,
    pub base: String,
    pub agent: String,
    pub login: Vec<Field>,
    pub options: Vec<Field>,
    pub boards: Vec<BoardRow>,
    /// Whether it is selected; `None` if the watchdog is already in use.
    pub watchdog: Option<bool>,
    pub needs_witness: bool,
    /// The nodes that report no usable watchdog.
    pub without_watchdog: String,
    /// Whether it is selected; `None` if it is not offered.
    pub power_cycle: Option<bool>,
    pub errors: FormErrors,
}

impl FenceSetupPage {
    fn agents(&self) -> Vec<(&'static str, &'static str, bool)> {
        AGENTS.into_iter().filter_map(fence_agent).map(|it| (it.agent, it.title, it.agent == self.agent)).collect()
    }

    /// The errors that no field of the form shows.
    fn other_errors(&self) -> FormErrors {
        let has_field = |name: &str| {
            self.boards.iter().any(|board| board.field == name)
                || self.login.iter().chain(&self.options).any(|field| field.id() == name)
        };
        FormErrors(self.errors.0.iter().filter(|(name, _)| !has_field(name)).cloned().collect())
    }
}
