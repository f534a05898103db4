//! The fence methods of a node, and the form for a fence instance.

use askama::Template;
use backend::language::filters;
use model::conf::types::{Conf, Node as ConfNode};
use model::sentence::Text;

use crate::Shell;
use crate::components::fields::AttributeForm;
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;

/// A fence method in the form.
#[derive(Debug, Clone)]
pub struct MethodForm {
    pub name: String,
    pub first: bool,
    pub last: bool,
    pub devices: Vec<InstanceForm>,
}

/// A device of a fence method.
#[derive(Debug, Clone)]
pub struct InstanceForm {
    pub device: String,
    pub agent: String,
    /// Arguments of this instance, with secrets masked.
    pub arguments: Vec<(String, String)>,
}

/// The fence methods of a node, in order.
pub fn methods(node: Option<&ConfNode>, conf: Option<&Conf>) -> Vec<MethodForm> {
    let Some(node) = node else { return Vec::new() };
    let count = node.methods.len();
    node.methods
        .iter()
        .enumerate()
        .map(|(place, method)| MethodForm {
            name: method.name.clone(),
            first: place == 0,
            last: place + 1 == count,
            devices: method
                .devices
                .iter()
                .map(|device| InstanceForm {
                    device: device.device.clone(),
                    agent: device.agent.clone(),
                    arguments: own_arguments(device, conf),
                })
                .collect(),
        })
        .collect()
}

/// Arguments that are set for the instance, not for the device.
fn own_arguments(device: &model::conf::types::FenceInstance, conf: Option<&Conf>) -> Vec<(String, String)> {
    let shared = conf
        .and_then(|conf| conf.fence_devices.iter().find(|shared| shared.name == device.device))
        .map(|shared| shared.attributes.clone())
        .unwrap_or_default();
    device
        .arguments
        .iter()
        .filter(|argument| argument.0 != "nodename" && !shared.contains(argument))
        .map(|(name, value)| {
            let value = if management::formats::secret_marks::is_secret(name) {
                management::formats::secret_marks::MASK.to_owned()
            } else {
                value.clone()
            };
            (name.clone(), value)
        })
        .collect()
}

/// A fence device that can be added to a method.
#[derive(Debug, Clone)]
pub struct DeviceChoice {
    pub name: String,
    pub agent: String,
}

/// The page for a node's fence instance.
#[derive(Debug, Template)]
#[template(path = "fencing/method_instance.html")]
pub struct FenceInstancePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub heading: Text,
    pub agent: String,
    pub form: AttributeForm,
    /// Index of the method, and index of the instance in it.
    pub method: usize,
    pub instance: usize,
    pub base: String,
    pub back: String,
    pub errors: FormErrors,
}
