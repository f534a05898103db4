//! Tells a dead hypervisor from one that gives no answer. Fence agents report both with the same message.

use std::io::ErrorKind;
use std::time::Duration;

use engine::GuestPower;
use model::agents::fence_arguments::PROXMOX;
use model::conf::types::FenceInstance;
use node::fencing::fence_agents::{FenceAction, FenceAgents};
use node::fencing::hypervisor::{REFUSAL, endpoint, may_have_live_host};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::with_secrets;

const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// How agents without an address report that nothing responds.
const SILENCE: [&str; 3] = ["timed out", "no route to host", "unreachable"];

/// The result of a connection to the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Port {
    Open,
    /// The host refuses the connection, so it runs, and so may its guests.
    Closed,
    Silent,
}

/// The answer of the hypervisors of one guest.
pub(crate) async fn guest_power(agents: &FenceAgents, devices: &[FenceInstance]) -> GuestPower {
    let answers = futures_util::future::join_all(devices.iter().map(|device| query(agents, device))).await;
    answers.into_iter().max().unwrap_or(GuestPower::Refused)
}

async fn query(agents: &FenceAgents, device: &FenceInstance) -> GuestPower {
    let (code, output) = run(agents, device, FenceAction::Status).await;
    let is_gone = match code {
        Some(0) => return GuestPower::On,
        Some(2) => true,
        // The login has worked. The agent has no list exactly if a host of the Proxmox cluster does not respond;
        // otherwise a right is missing, or the guest is not where cluster.conf says. The dead host may be another one.
        Some(_) if device.agent == PROXMOX && output.contains("plug status") => {
            run(agents, device, FenceAction::List).await.1.contains("list option is not working")
                && !Box::pin(may_have_live_host(&with_secrets(agents, device).await)).await
        }
        _ if endpoint(device).is_none() => {
            !output.contains(REFUSAL) && SILENCE.iter().any(|words| output.contains(words))
        }
        _ => port(agents, device).await == Some(Port::Silent),
    };
    if is_gone { GuestPower::Gone } else { GuestPower::Refused }
}

async fn run(agents: &FenceAgents, device: &FenceInstance, action: FenceAction) -> (Option<i32>, String) {
    let mut device = device.clone();
    device.arguments.retain(|(name, _)| !matches!(name.as_str(), "quiet" | "verbose" | "verbose_level"));
    let run = agents.run(&[device], action, CancellationToken::new()).await.pop();
    run.map(|run| (run.code, run.output.to_lowercase())).unwrap_or_default()
}

/// `None` if the address of the device is unknown.
pub(super) async fn port(agents: &FenceAgents, device: &FenceInstance) -> Option<Port> {
    let device = with_secrets(agents, device).await;
    let addresses: Vec<_> = timeout(CONNECT_LIMIT, lookup_host(endpoint(&device)?)).await.ok()?.ok()?.collect();
    let mut port = Port::Silent;
    for address in addresses {
        match timeout(CONNECT_LIMIT, TcpStream::connect(address)).await.map(|it| it.map_err(|error| error.kind())) {
            Ok(Ok(_)) => return Some(Port::Open),
            Ok(Err(ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset)) => port = Port::Closed,
            _ => {}
        }
    }
    Some(port)
}
