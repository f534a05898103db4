//! Checks of a fence device that is not saved yet. No cluster needs to run.

use imports::take_over::silent_device;
use management::health::{telling_line, with_login_advice};
use management::setup::guests::GuestList;
use management::wire::api::{FenceTest, FenceTestAction, FenceTestResponse};
use model::conf::types::FenceInstance;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::LoginFailure;

use crate::runner::cluster::Cluster;
use crate::runner::failure::Result;

/// The exit code of `status` for a node that is off.
pub const STATUS_OFF: i32 = 2;

/// Runs `status` on the node `from`.
pub async fn query_power(cluster: &dyn Cluster, from: &NodeName, device: &FenceInstance) -> Result<FenceTestResponse> {
    let agent = device.agent.clone();
    let arguments = device.query_arguments();
    cluster.call(from, calls::TEST_FENCE, &FenceTest { agent, arguments, action: FenceTestAction::Status }).await
}

/// What is wrong with the answer about a running node.
pub fn power_problem(instance: &FenceInstance, node: &NodeName, tested: &FenceTestResponse) -> Option<Text> {
    let device = &instance.device;
    let said = telling_line(&tested.output);
    let may_be_login = LoginFailure::of(&instance.agent, said) == Some(LoginFailure::RejectedOrSilent);
    Some(match instance.argument("username").zip(instance.argument("ip")) {
        _ if tested.succeeded => return None,
        _ if tested.code == Some(STATUS_OFF) => sentence!(
            "the fence device {device} reports that {node} is off although it is running; the configured \
                 address or plug belongs to another machine",
            device,
            node
        )
        .into(),
        Some((user, address)) if may_be_login => sentence!(
            "the fence device {device} of {node} does not answer, or rejects the login of {user}; check the password \
             first, then the address {address}",
            device,
            node,
            user,
            address
        )
        .into(),
        _ => silent_device(instance, node, with_login_advice(said.into())),
    })
}

/// Swapped guests pass every query, because both are on.
pub fn swapped_guest(list: &GuestList, nodes: &[NodeName], node: &NodeName, plug: &str) -> Option<Sentence> {
    let has_name = |name: &&NodeName| list.named(name).is_some_and(|guest| guest.plug == plug);
    let other = nodes.iter().find(has_name).filter(|_| !has_name(&node))?;
    Some(sentence!(
        "the virtual machine {plug} is named after the node {other}, so fencing {node} would stop the wrong \
             virtual machine",
        plug,
        other,
        node
    ))
}
