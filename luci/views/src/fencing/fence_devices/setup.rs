//! The form that sets up the fencing of all nodes.

use askama::Template;
use backend::language::filters;
use management::setup::platforms::{NodePlatform, PLATFORMS, PlatformRow};
use model::agents::metadata::{AgentSchema, Parameter, ParameterScope};
use model::conf::edit::Attributes;
use model::sentence::Text;

use super::agents::{FENCE_FIELDS, fence_agent};
use crate::Shell;
use crate::components::fields::{Field, field};
use crate::components::form_errors::FormErrors;
use crate::components::schema_form::{SchemaFormInput, language_of_agents};
use crate::layout::header::HeadPanel;

/// The field of the errors despite which the form can be saved.
pub const TEST: &str = "test";

const REDFISH: &str = "fence_redfish";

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

/// The same for a hypervisor, without values.
pub fn hypervisor_fields(platform: NodePlatform) -> [Vec<Field>; 2] {
    let named = |(label, name, required): (&str, &str, bool)| Field {
        name: name.to_owned(),
        hides_name: label != name,
        ..field(FENCE_FIELDS, label, &Attributes::new(), required)
    };
    let user = ("login", "username", true);
    let login = match platform {
        NodePlatform::Libvirt => vec![user, ("passwd", "password", false), ("identity_file", "identity_file", false)],
        _ => vec![("ipaddr", "ip", true), user, ("passwd", "password", true), ("ssl_pin", "ssl_pin", false)],
    };
    let of_tls = (platform != NodePlatform::Libvirt).then_some("ssl_insecure");
    let options = ["ipport", "login_timeout", "shell_timeout", "power_timeout"].into_iter().chain(of_tls);
    [login.into_iter().map(named).collect(), options.map(|name| named((name, name, false))).collect()]
}

/// The same for any agent, from its metadata. Each node has its own fields for the address and the plug.
pub fn agent_fields(schema: &AgentSchema) -> [Vec<Field>; 2] {
    let attributes = &Attributes::new();
    let drawing = SchemaFormInput { schema, attributes, elsewhere: &[], language: language_of_agents(), kind: None };
    let shared = schema.parameters.iter().filter(|it| {
        it.given == ParameterScope::Once && !it.deprecated && !matches!(it.name.as_str(), "ip" | "ipaddr")
    });
    let (login, options): (Vec<&Parameter>, _) =
        shared.partition(|it| it.required || it.secret || it.name == "username");
    [login, options].map(|list| list.into_iter().map(|it| drawing.field(it, &it.name)).collect())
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
    /// No node has a fence method, so the page presents the three ways to fail over.
    pub lacks_fencing: bool,
    /// The page shows the set-up without fencing.
    pub without_fencing: bool,
    /// The services that would stay down without fencing.
    pub waiting_services: String,
    /// For virtual machines: what their longer token timeout costs.
    pub guest_token_cost: Option<Text>,
    pub platform: &'static PlatformRow,
    /// The key of the platform that the nodes detect.
    pub proposed: &'static str,
    /// The installed agents that switch power, if the platform has none of its own.
    pub installed: Vec<String>,
    /// The address and the plug of each node, unless it has a board.
    pub places: Vec<(String, Vec<Field>)>,
    /// The next step lists the guests.
    pub lists_guests: bool,
    /// Cause and remedy for each node without a watchdog.
    pub watchdog_problems: Vec<(Text, Text)>,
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
    fn platforms(&self) -> &'static [PlatformRow] {
        &PLATFORMS
    }

    /// The three ways: marker, title, query, and whether the page shows it.
    fn ways(&self) -> [(&'static str, &'static str, &'static str, bool); 3] {
        let is_plain = self.platform.platform == NodePlatform::Plain;
        let watchdog = if self.needs_witness { "Watchdog with a witness" } else { "Watchdog" };
        let device = if matches!(self.proposed, "" | "plain") { "?nodes=boards" } else { "" };
        [
            ("device", "Fence device", device, !self.without_fencing && !is_plain),
            ("watchdog", watchdog, "?nodes=plain", !self.without_fencing && is_plain),
            ("none", "No fencing", "?fencing=none", self.without_fencing),
        ]
    }

    fn has_failed_test(&self) -> bool {
        self.errors.0.iter().any(|(name, _)| name == TEST)
    }

    fn has_guests(&self) -> bool {
        matches!(self.platform.platform, NodePlatform::Proxmox | NodePlatform::Vmware | NodePlatform::Libvirt)
    }

    fn agents(&self) -> Vec<(&'static str, &'static str, bool)> {
        self.platform
            .agents
            .iter()
            .copied()
            .filter_map(fence_agent)
            .map(|it| (it.agent, it.title, it.agent == self.agent))
            .collect()
    }

    /// The errors that no field of the form shows.
    fn other_errors(&self) -> FormErrors {
        let has_field = |name: &str| {
            self.boards.iter().any(|board| board.field == name)
                || self
                    .login
                    .iter()
                    .chain(&self.options)
                    .chain(self.places.iter().flat_map(|(_, fields)| fields))
                    .any(|field| field.id() == name)
        };
        FormErrors(self.errors.0.iter().filter(|(name, _)| !has_field(name)).cloned().collect())
    }
}
