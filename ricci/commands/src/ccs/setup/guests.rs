//! What the hypervisors of `ccs --setup` report about their guests.

use management::setup::fencing::PowerDevice;
use management::setup::guests::{Guest, GuestList, GuestQuery};
use model::agents::fence_arguments::{PIN, takes_pin};
use model::agents::fence_targets::switches_guests;
use model::conf::types::Conf;
use model::ids::NodeName;
use procedures::fence_tests::unsaved::swapped_guest;

use crate::ccs::command_line::options::Options;
use crate::ccs::connection::remote::{NodeConnection, confirm_certificate, is_interactive};
use crate::ccs::fault::CcsError;
use crate::terminal::console::complain;

/// Pins the certificate of each hypervisor that the nodes do not trust, unless the options decide that. A device of
/// `present` keeps its pin.
pub(super) fn pin_certificates(
    options: &Options,
    host: &NodeConnection,
    devices: &mut [PowerDevice],
    present: &Conf,
) -> Result<(), CcsError> {
    let is_decided =
        |device: &PowerDevice| [PIN, "ssl_insecure", "ssl_secure"].iter().any(|it| device.attributes.contains_key(*it));
    for device in devices.iter_mut().filter(|device| takes_pin(&device.agent) && !is_decided(device)) {
        let address = device.attributes.get("ip").cloned().unwrap_or_default();
        let mut known = present.nodes.iter().flat_map(|node| &node.methods).flat_map(|method| &method.devices);
        let known = known.find(|it| it.device == device.name && it.argument("ip") == Some(&address));
        let pin = if let Some(pin) = known.and_then(|known| known.pin()) {
            pin.to_owned()
        } else {
            let query = GuestQuery { agent: device.agent.clone(), attributes: device.attributes.clone() };
            let Some(certificate) = host.call(calls::FENCE_GUESTS, &query).ok().and_then(|it| it.certificate) else {
                continue;
            };
            let details = format!("Its certificate has the SHA-256 fingerprint\n{}", certificate.fingerprint);
            if is_interactive(&options.credentials()) {
                confirm_certificate(&address, &details)?;
            } else {
                complain(&format!("ccs: note: the cluster will accept only the present key of {address}. {details}"));
            }
            certificate.pin
        };
        device.attributes.insert(PIN.to_owned(), pin);
    }
    Ok(())
}

pub(super) struct Guests<'a>(Vec<(&'a PowerDevice, GuestList)>);

impl<'a> Guests<'a> {
    /// The ricci of earlier releases has no list.
    pub(super) fn list(host: &NodeConnection, devices: &'a [PowerDevice]) -> Self {
        let lists = devices.iter().filter(|device| switches_guests(&device.agent)).map(|device| {
            let query = GuestQuery { agent: device.agent.clone(), attributes: device.attributes.clone() };
            (device, host.call(calls::FENCE_GUESTS, &query).unwrap_or_default())
        });
        Self(lists.collect())
    }

    /// Without `plug=`, lists the guests to choose from.
    pub(super) fn require_plugs(&self) -> Result<(), CcsError> {
        let nodes = || self.0.iter().flat_map(|(device, list)| device.nodes.iter().map(move |node| (node, list)));
        if nodes().all(|((_, own), _)| own.contains_key("plug")) {
            return Ok(());
        }
        let named: Option<Vec<&str>> = nodes().map(|((node, _), list)| Some(list.named(node)?.plug.as_str())).collect();
        let proposal = named.map(|plugs| format!("; by their names: plug={}", plugs.join(","))).unwrap_or_default();
        let first = format!("plug= needs the guest of each node, in their order{proposal}");
        Err(CcsError::usage(self.explain(vec![first]).join("\n")))
    }

    /// The guests that have the name of another node.
    pub(super) fn swapped(&self, all: &[NodeName]) -> Vec<String> {
        let nodes = self.0.iter().flat_map(|(device, list)| device.nodes.iter().map(move |node| (node, list)));
        let found = nodes.filter_map(|((node, own), list)| swapped_guest(list, all, node, own.get("plug")?));
        found.map(|text| format!("{text}; give plug= the order of nodes=, or add -i if it is right")).collect()
    }

    /// Adds the causes of failed queries, and the obstacles that no query reveals.
    pub(super) fn explain(&self, mut problems: Vec<String>) -> Vec<String> {
        let has_failed = !problems.is_empty();
        for (device, list) in &self.0 {
            let cause = list.problem.as_ref().filter(|_| has_failed).map(ToString::to_string);
            problems.extend(cause.filter(|cause| !problems.iter().any(|known| known.contains(cause))));
            if has_failed && !list.guests.is_empty() {
                let labels = Vec::from_iter(list.guests.iter().map(Guest::label)).join(", ");
                problems.push(format!("the login of {} sees these guests: {labels}", device.name));
            }
            let plugs = device.nodes.iter().filter_map(|(_, own)| own.get("plug"));
            problems.extend(plugs.filter_map(|plug| list.obstacle(plug)).map(|it| it.text()));
        }
        problems
    }
}
