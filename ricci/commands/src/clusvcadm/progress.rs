//! Shows the current step on a terminal while a request is in progress, and removes it before the result is printed.
//! A separate thread follows the status stream. Its errors do not affect the result.

use std::io::{IsTerminal, Write};
use std::sync::{Arc, Mutex, PoisonError};

use model::control_socket::{Reply, SocketRequest};
use model::ids::ServiceName;
use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, Reason, ResourceState, ServiceStatus};

use crate::cluster::client::{Client, socket_path};
use crate::cluster::request::QUICK;
use crate::terminal::console::terminal_width;

/// The status stream sends at least a keep-alive within this time.
const SILENCE_LIMIT: std::time::Duration = std::time::Duration::from_secs(60);

/// Escape sequences: save the cursor position; return to it and clear the rest of the line.
const KEEP: &str = "\x1b7";
const WIPE: &str = "\x1b8\x1b[K";

/// The progress display. Draws nothing after it has ended.
pub(super) struct Progress {
    ended: Arc<Mutex<bool>>,
}

impl Progress {
    /// Starts the display after `opening`, which is already printed. `None` if stdout is not a terminal.
    pub(super) fn follow(service: &ServiceName, opening: &str) -> Option<Self> {
        let stdout = std::io::stdout();
        if !stdout.is_terminal() {
            return None;
        }
        // Text that wraps to the next line could not be cleared.
        let room = terminal_width().saturating_sub(opening.chars().count() + 2);
        let _ = write!(stdout.lock(), "{KEEP}").and_then(|()| stdout.lock().flush());
        let ended = Arc::new(Mutex::new(false));
        let drawn = Arc::clone(&ended);
        let service = service.clone();
        std::thread::spawn(move || {
            watch(&service, |text| {
                let ended = drawn.lock().unwrap_or_else(PoisonError::into_inner);
                let shown: String = text.chars().take(room).collect();
                let mut out = std::io::stdout().lock();
                !*ended && write!(out, "{WIPE} {shown}").and_then(|()| out.flush()).is_ok()
            });
        });
        Some(Self { ended })
    }

    /// Clears the step.
    pub(super) fn end(self) {
        *self.ended.lock().unwrap_or_else(PoisonError::into_inner) = true;
        let mut out = std::io::stdout().lock();
        let _ = write!(out, "{WIPE}").and_then(|()| out.flush());
    }
}

/// Calls `draw` for each new step until it returns false.
fn watch(service: &ServiceName, draw: impl Fn(&str) -> bool) {
    let Ok(mut client) = Client::connect(&socket_path(), QUICK) else { return };
    let mut reply = client.ask(&SocketRequest::Watch { since: None }, QUICK);
    let mut status: Option<ClusterStatus> = None;
    let mut shown = String::new();
    while let Ok(Reply::Stream { stream }) = reply {
        match (&mut status, stream) {
            (_, model::status::StreamItem::Whole { status: whole, .. }) => status = Some(*whole),
            (Some(status), item) => status.apply(&item),
            (None, _) => return,
        }
        let step = status.as_ref().and_then(|status| status.service(service)).map(step_text).unwrap_or_default();
        if step != shown && !draw(&step) {
            return;
        }
        shown = step;
        reply = client.next_reply(SILENCE_LIMIT);
    }
}

/// Current step: state, node and the resource that is starting or stopping, or what the service is waiting for.
pub(super) fn step_text(service: &ServiceStatus) -> String {
    if let Some(reason) = service.waits_for.as_ref().filter(|reason| !matches!(reason, Reason::Requested { .. })) {
        return format!("{}, waiting: {}", service.state.name(), reason.text());
    }
    let owner = service.owner.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
    let moving = match service.state {
        ServiceState::Starting => Some(ResourceState::Starting),
        ServiceState::Stopping => Some(ResourceState::Stopping),
        _ => None,
    };
    let resource = service.resources.iter().find(|resource| Some(resource.state) == moving);
    let resource = resource.map(|resource| format!(": {}", resource.name)).unwrap_or_default();
    format!("{}{owner}{resource}", service.state.name())
}

#[cfg(test)]
mod tests {
    use model::ids::{NodeName, ResourceName, Time};
    use model::status::ResourceStatus;

    use super::*;

    fn service(state: ServiceState) -> ServiceStatus {
        let resource =
            |name: &str, state| ResourceStatus { name: ResourceName(name.into()), depth: 0, state, at: Time(0) };
        ServiceStatus {
            name: ServiceName::from("service:web"),
            state,
            frozen: false,
            partial: false,
            owner: Some(NodeName::from("node1")),
            last_owner: None,
            unstopped_on: None,
            lingers_on: None,
            address_fault: None,
            restarts: 0,
            last_transition: None,
            reason: Reason::Autostart,
            waits_for: None,
            request: None,
            failure: None,
            ready: Vec::new(),
            next_attempt: None,
            keeps_failing: false,
            database: None,
            folders: Vec::new(),
            applications: Vec::new(),
            evidence: None,
            checks: Vec::new(),
            copies: false,
            resources: vec![
                resource("ip:10.0.0.1", ResourceState::Started),
                resource("apache:site", ResourceState::Stopping),
            ],
        }
    }

    #[test]
    fn step_text_shows_node_and_resource_or_reason_for_waiting() {
        assert_eq!(step_text(&service(ServiceState::Stopping)), "stopping on node1: apache:site");
        assert_eq!(step_text(&service(ServiceState::Started)), "started on node1");
        let waiting = ServiceStatus {
            owner: None,
            waits_for: Some(Reason::FencingPending { nodes: vec![NodeName::from("node2")] }),
            ..service(ServiceState::Recovering)
        };
        assert_eq!(step_text(&waiting), "recovering, waiting: node2 must be fenced first");
    }
}
