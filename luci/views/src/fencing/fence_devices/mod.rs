//! Fence devices: the choice of an agent, and the page of a device.

pub mod agents;
pub mod form;
pub mod setup;

use askama::Template;

use super::fence_key::FenceKeyView;
use crate::Shell;
use crate::components::fields::AttributeForm;
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;
use agents::FenceAgent;
use backend::app::resources::agents::AgentChoice;
use backend::language::filters;
use backend::url::part;

/// A node without a fence method, to be fenced by a new device.
#[derive(Debug)]
pub struct FencedNode {
    pub name: String,
    /// Outlet number or VM name.
    pub plug: String,
    pub chosen: bool,
}

#[derive(Debug, Template)]
#[template(path = "fencing/device.html")]
pub struct FenceDevicePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    /// `None` for a new device.
    pub existing: Option<String>,
    pub name: String,
    pub agent: String,
    pub agent_title: String,
    /// Description from the agent's metadata.
    pub about: String,
    /// For fence_xvm: the key on the nodes, and the setup of the virtual machine host.
    pub key: Option<FenceKeyView>,
    /// No node has reported the agent's parameters, so the form shows common fields only.
    pub by_hand: bool,
    pub form: AttributeForm,
    /// For a new device: the nodes without a fence method.
    pub fenced: Vec<FencedNode>,
    /// The device controls several outlets or VMs.
    pub has_plugs: bool,
    pub used_by: Vec<String>,
    pub base: String,
    pub errors: FormErrors,
}

impl FenceDevicePage {
    /// Whether the device can be tested when it is saved: not while it is only in a draft.
    pub fn can_test(&self) -> bool {
        self.shell.draft.is_none() && !(self.fenced.is_empty() && self.used_by.is_empty())
    }

    /// Path for deleting the existing device.
    pub fn delete_action(&self) -> String {
        let name = self.existing.as_deref().unwrap_or_default();
        format!("/clusters/{}/fence-devices/{}/delete", part(&self.cluster), part(name))
    }
}

#[derive(Debug, Template)]
#[template(path = "fencing/agents.html")]
pub struct FenceAgentsPage {
    pub shell: Shell,
    pub head: HeadPanel,
    /// Common agents with their product names.
    pub agents: &'static [FenceAgent],
    /// All agents installed on the nodes.
    pub installed: Vec<AgentChoice>,
}
