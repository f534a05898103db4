//! Selecting the nodes that a new fence device will fence, as part of the device form.

use backend::app::configuration::conf::{ChangeOutcome, CurrentConf};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use management::setup::fencing::METHOD;
use model::agents::metadata::AgentSchema;
use model::conf::edit::{Attributes, Edit, InstanceSpec, MethodSpec};
use model::conf::types::{Conf, FenceMethod, Node};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use procedures::fence_tests::Depth;
use views::fencing::fence_devices::FencedNode;

use super::agent_parameters::todays_name;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::at;
use crate::http::layout::submit::NextPage;

/// The nodes without a fence method other than the watchdog. If there is only one, a new form preselects it.
pub(in crate::http) fn choices(conf: &Conf, sent: Option<&Fields>) -> Vec<FencedNode> {
    let unprotected: Vec<_> = conf.nodes.iter().filter(|node| has_no_device(node)).collect();
    let is_only = unprotected.len() == 1;
    let chosen = sent.map(|fields| fields.all("fences"));
    let choice = |node: &&Node| {
        let name = node.name.to_string();
        FencedNode {
            plug: sent.map_or_else(String::new, |fields| fields.text(&format!("plug-{name}")).to_owned()),
            chosen: chosen.as_ref().map_or(is_only, |chosen| chosen.contains(&name)),
            name,
        }
    };
    unprotected.iter().map(choice).collect()
}

pub(super) fn has_no_device(node: &Node) -> bool {
    node.methods.iter().all(FenceMethod::is_watchdog)
}

/// A fence method with the new device for each selected node.
pub(in crate::http) fn methods(
    current: &CurrentConf,
    device: &str,
    schema: Option<&AgentSchema>,
    fields: &Fields,
) -> Result<Vec<Edit>, AppError> {
    let method = |node: String| {
        let plug = fields.optional(&format!("plug-{node}")).map(|plug| {
            let name = schema.map_or_else(|| "port".to_owned(), |schema| todays_name(schema, "port".to_owned()));
            (name, plug)
        });
        let node = NodeName(node);
        let gone = || AppError::NoSuch { what: "node in the configuration", name: node.to_string() };
        let mut methods = MethodSpec::read(&current.loaded.document, &node).ok_or_else(gone)?;
        let configured = current.loaded.conf.as_ref().and_then(|conf| conf.node(&node));
        if !configured.map_or(methods.is_empty(), has_no_device) {
            return Err(AppError::Conflict(sentence!("{node} now has a fence method; reload the page", node).into()));
        }
        let attributes: Attributes = plug.into_iter().collect();
        let devices = vec![InstanceSpec { device: device.to_owned(), attributes }];
        methods.insert(0, MethodSpec { name: METHOD.to_owned(), devices });
        Ok(Edit::SetFenceMethods { node, methods })
    };
    fields.all("fences").into_iter().map(method).collect()
}

/// The page after fence devices were saved: their test, if they are in the active configuration.
pub(in crate::http) async fn test(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    (nodes, depth): (&[String], Depth),
    (what, done): (Sentence, ChangeOutcome),
) -> NextPage {
    let list = at(cluster, "/fence-devices");
    if done.draft.is_some() || nodes.is_empty() {
        return NextPage::version(list, what, done);
    }
    // The devices are already saved, so a test that cannot start is a message, not a form error.
    match app.prove_fencing(who, cluster, &Vec::from_iter(nodes.iter().map(String::as_str)), depth).await {
        Ok(task) => NextPage::task(&task),
        Err(error) => {
            NextPage::message(list, sentence!("{what}. The test was not started: {error}", what, error = error.text()))
        }
    }
}
