//! The address of a template in a cloud, which ignores ARP: an agent tells the cloud where the address is.

use model::conf::edit::ResourceSpec;
use model::conf::services::probe_port;
use model::sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::input::{ServiceFromTemplate, ServiceTemplate, resource};
use crate::runner::entries::FieldError;

/// How a cloud finds the node that has an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Cloud {
    /// A route to an overlay address. The nodes log in with the profile `default` of `aws`.
    Aws,
    /// The same with the instance role of the nodes.
    AwsRole,
    /// The health probe of a load balancer.
    Azure,
    /// The health probe of an internal load balancer.
    Google,
}

impl Cloud {
    pub fn parse(id: &str) -> Option<Self> {
        let all = [("aws", Self::Aws), ("aws-role", Self::AwsRole), ("azure", Self::Azure), ("google", Self::Google)];
        all.into_iter().find(|(own, _)| *own == id).map(|(_, cloud)| cloud)
    }

    pub(super) fn is_aws(self) -> bool {
        matches!(self, Self::Aws | Self::AwsRole)
    }
}

/// The entries that are missing for the cloud, or that it would ignore.
pub(super) fn faults(wanted: &ServiceFromTemplate) -> Vec<FieldError> {
    let is_cloud = wanted.cloud.is_some();
    let is_aws = wanted.cloud.is_some_and(Cloud::is_aws);
    let entries = [
        ("address", wanted.address.is_some(), is_cloud || wanted.interface.is_some(), true),
        ("interface", wanted.interface.is_some(), is_aws || wanted.cloud == Some(Cloud::Google), true),
        ("route_table", wanted.route_table.is_some(), is_aws, is_aws),
        (
            "probe_port",
            wanted.probe_port.is_some(),
            is_cloud && !is_aws,
            !is_aws && wanted.template != ServiceTemplate::Vm,
        ),
    ];
    let fault = |(parameter, is_given, is_required, is_used): (&str, bool, bool, bool)| match is_given {
        false if is_required => Some(FieldError::new(parameter, sentence!("{parameter} is required", parameter))),
        true if !is_used => {
            Some(FieldError::new(parameter, sentence!("{parameter} does not apply to the selected cloud", parameter)))
        }
        _ => None,
    };
    let mut faults: Vec<FieldError> = entries.into_iter().filter_map(fault).collect();
    if is_aws && wanted.address.is_some() && !wanted.ip().is_some_and(|address| address.is_ipv4()) {
        faults.push(FieldError::new("address", sentence!("an AWS overlay IP address must be an IPv4 address")));
    }
    faults
}

/// The resources for the address, with the programs that start after it.
pub(super) fn with_address(wanted: &ServiceFromTemplate, programs: Vec<ResourceSpec>) -> Vec<ResourceSpec> {
    let name = ("name", wanted.name.as_str());
    let interface = wanted.interface.as_deref().unwrap_or_default();
    if wanted.cloud.is_some_and(Cloud::is_aws) {
        // This agent also adds the address to the interface.
        let ip = wanted.ip().map(|ip| ip.to_string());
        let table = wanted.route_table.as_deref().unwrap_or_default();
        let route = [("ip", ip.as_deref().unwrap_or_default()), ("routing_table", table), ("interface", interface)];
        let login = (wanted.cloud == Some(Cloud::AwsRole)).then_some(("auth_type", "role"));
        return vec![resource(
            "ocf",
            &[&[name, ("type", "aws-vpc-move-ip")], &route[..], login.as_slice()].concat(),
            programs,
        )];
    }
    let address = |address| resource("ip", &[("address", address), ("prefer_interface", interface)], Vec::new());
    // It starts last, so that the load balancer sends no clients before the server runs.
    let probe = wanted.probe_port.map(|port| {
        if wanted.cloud.is_none() {
            return probe_port::resource(port);
        }
        let agent = if wanted.cloud == Some(Cloud::Azure) { "azure-lb" } else { "gcp-ilb" };
        resource("ocf", &[name, ("type", agent), ("port", &port.to_string())], Vec::new())
    });
    wanted.address.as_deref().map(address).into_iter().chain(programs).chain(probe).collect()
}
