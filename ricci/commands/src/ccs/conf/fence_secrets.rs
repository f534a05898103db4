//! The secrets of a configuration, including those that only the installed fence agent knows as such.

use std::collections::BTreeSet;

use model::agents::fence_names::is_known_argument;
use model::agents::metadata::{self, AgentClass, AgentSchema};
use model::conf::Document;
use model::conf::secrets::masking;
use model::conf::secrets::sealed::{self, SecretLocation};
use node::agents::catalogue::without_ricci;

use crate::ccs::command_line::options;
use crate::ccs::connection::home::StateFolder;
use crate::ccs::connection::remote::NodeConnection;

/// The metadata of an agent on a host, or else on this machine.
pub(in crate::ccs) fn schema(host: Option<&NodeConnection>, agent: &str) -> Option<AgentSchema> {
    let agent = Some(agent).filter(|agent| options::is_name(agent))?;
    let xml = match host {
        Some(host) => host.call(calls::FENCE_AGENT_METADATA.of(agent), &()).ok()?.xml,
        None => {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
            runtime.block_on(without_ricci::fence_agent(StateFolder::open().ok()?.fence_agents_path(), agent)).ok()?
        }
    };
    metadata::parse(AgentClass::Fence, &xml).ok()
}

/// An agent is queried only for a device with an unknown option, and need not be installed.
pub(in crate::ccs) fn plain(host: Option<&NodeConnection>, document: &Document) -> Vec<SecretLocation> {
    let is_unknown =
        |(name, _): &(String, String)| !matches!(name.as_str(), "name" | "agent") && !is_known_argument(name);
    let instances = document.select("/cluster/clusternodes/clusternode/fence/method/device");
    let is_unusual = |id: &_| document.attributes(*id).iter().any(is_unknown);
    let asks_all = instances.iter().any(is_unusual);
    let devices =
        document.select("/cluster/fencedevices/fencedevice").into_iter().filter(|id| asks_all || is_unusual(id));
    let agents = BTreeSet::from_iter(devices.filter_map(|device| document.attribute(device, "agent")));
    let parameters = agents.into_iter().filter_map(|agent| schema(host, agent)).flat_map(|schema| schema.parameters);
    let names = BTreeSet::from_iter(parameters.filter(|it| it.secret).map(|it| it.name));
    sealed::plain(document, |document, id, name| {
        matches!(document.name(id), "fencedevice" | "device") && names.contains(name)
    })
}

/// A copy for display.
pub(in crate::ccs) fn masked(host: Option<&NodeConnection>, document: &Document) -> Document {
    let mut masked = document.clone();
    // Every output masks those that their names reveal.
    plain(host, document)
        .iter()
        .filter(|found| !masking::is_secret(&found.attribute))
        .for_each(|found| sealed::mask(&mut masked, found));
    masked
}
