//! Sends a request to rgmanager and waits for its result, for the commands that change the state of services.
//!
//! rgmanager decides whether to accept a request. Interrupting the command does not cancel it.

use std::time::{Duration, Instant};

use model::control_socket::{Reply, SocketRequest};
use model::ids::{NodeName, RequestId};
use model::rhel6_text::{ResultCode, ServiceState};
use model::status::{Answer, ClusterStatus, Command, Outcome, Phase, Refusal, Request};

use super::client::{ACCEPT_LIMIT, AskError, Client, socket_path};
use super::{conf_file, members, wait_reasons};
use crate::terminal::{console, interruption};

/// Time limit for queries.
pub(crate) const QUICK: Duration = Duration::from_secs(2);

/// Time limit for completion, as in RHEL 6.
const OUTCOME_LIMIT: Duration = Duration::from_secs(600);

/// Time limit for reconnecting if rgmanager restarts in the meantime.
const RETURN_LIMIT: Duration = Duration::from_secs(20);

/// Time limit for each query after reconnecting.
const AGAIN_LIMIT: Duration = Duration::from_secs(2);

/// After so many of these queries in a row to an idle cluster, no member has the request: all daemons have restarted.
const IDLE_QUERIES_MAX: u32 = 5;

const MAYBE_ACCEPTED: &str = "The request may have been accepted. Check with clustat before you retry.";
const CONTINUES: &str = "The request continues in the cluster. To follow it, run: clustat -i 2";
const RESULT_UNKNOWN: &str =
    "rgmanager restarted and has no result for the request. Check with clustat before you retry.";

/// Delay between connection attempts.
const RETURN_PAUSE: Duration = Duration::from_millis(250);

/// Result of a request.
pub(crate) struct RequestResult {
    pub(crate) code: ResultCode,
    pub(crate) owner: Option<NodeName>,
    /// Explanation for stderr. Can be empty.
    pub(crate) explanation: String,
}

/// Response of the cluster to a request.
pub(crate) struct RequestResponse {
    pub(crate) accepted: bool,
    /// `None` if the command does not wait.
    pub(crate) finished: Option<RequestResult>,
}

/// Error message if there is no result.
pub(crate) struct RequestError(pub(crate) String);

/// Why the connection to rgmanager failed.
pub(crate) enum ConnectError {
    Forbidden,
    Other(RequestError),
}

pub(crate) fn connect() -> Result<Client, ConnectError> {
    Client::connect(&socket_path(), QUICK).map_err(|error| match error {
        AskError::NoPermission { .. } => ConnectError::Forbidden,
        AskError::NotRunning { .. } if conf_file::is_missing() || !members::corosync_runs(QUICK) => {
            ConnectError::Other(RequestError(format!(
                "Could not connect to cluster service\n{}",
                conf_file::not_running()
            )))
        }
        error => ConnectError::Other(RequestError(format!(
            "Could not connect to resource group manager\n{}",
            model::chain(&error)
        ))),
    })
}

pub(crate) fn ask_status(client: &mut Client) -> Result<ClusterStatus, RequestError> {
    match client.ask(&SocketRequest::Status, QUICK) {
        Ok(Reply::Status { status }) => Ok(*status),
        Ok(other) => Err(unexpected(other)),
        Err(error) => Err(no_reply(&error)),
    }
}

pub(crate) fn request(status: &ClusterStatus, command: Command) -> Request {
    let local = status.nodes.iter().find(|node| node.local).map_or("this node", |node| node.name.as_str());
    Request {
        id: RequestId(uuid::Uuid::new_v4().to_string()),
        command,
        origin: format!("{}@{local}", crate::operator()),
    }
}

/// Sends the request of `program` and, if `wait` is set, waits for the result.
pub(crate) fn carry_out(
    program: &str,
    mut client: Client,
    request: Request,
    wait: bool,
) -> Result<RequestResponse, RequestError> {
    let id = request.id.clone();
    let refused = |code, explanation| RequestResponse {
        accepted: false,
        finished: Some(RequestResult { code, owner: None, explanation }),
    };
    match interruption::explained(MAYBE_ACCEPTED, || client.ask(&SocketRequest::Request { request }, ACCEPT_LIMIT)) {
        Ok(Reply::Answer { answer: Answer::Accepted }) if !wait => {
            return Ok(RequestResponse { accepted: true, finished: None });
        }
        Ok(Reply::Answer { answer: Answer::Accepted }) => {}
        Ok(Reply::Answer { answer: Answer::Refused(Refusal { code, text }) }) => {
            let lacks_nodes = matches!(code, ResultCode::TryAgain | ResultCode::NeedsQuorum);
            return Ok(refused(
                code,
                if lacks_nodes { wait_reasons::after(text.to_string()) } else { text.to_string() },
            ));
        }
        Ok(Reply::PermissionDenied) => {
            let explanation = format!("Run {program} as root.");
            return Ok(refused(ResultCode::PermissionDenied, explanation));
        }
        Ok(other) => return Err(unexpected(other)),
        Err(error) => {
            let RequestError(text) = no_reply(&error);
            return Err(RequestError(format!("{text}\n{MAYBE_ACCEPTED}")));
        }
    }
    let finished = await_result(client, &id)?;
    Ok(RequestResponse { accepted: true, finished: Some(finished) })
}

/// Waits for the result of an accepted request.
pub(crate) fn await_result(client: Client, id: &RequestId) -> Result<RequestResult, RequestError> {
    match interruption::explained(CONTINUES, || await_outcome(client, id)) {
        Ok(Reply::Outcome { outcome: Outcome { code, owner, text } }) => {
            Ok(RequestResult { code, owner, explanation: text })
        }
        Ok(other) => Err(unexpected(other)),
        Err(error) => Err(RequestError(format!(
            "Error receiving reply!\nThe request was accepted and is still in progress. Check it with clustat ({}).",
            model::chain(&error)
        ))),
    }
}

/// Waits for the result, even if rgmanager restarts. The new daemon receives the result from the other members after
/// some time, so the query is repeated.
fn await_outcome(mut client: Client, id: &RequestId) -> Result<Reply, AskError> {
    let ask = SocketRequest::Await { id: id.clone() };
    let begun = Instant::now();
    match client.ask(&ask, OUTCOME_LIMIT) {
        // The daemon is stopping.
        Err(AskError::Broken { .. }) | Ok(Reply::Error { .. }) => {}
        answer => return answer,
    }
    let mut idle_queries = 0;
    while idle_queries < IDLE_QUERIES_MAX {
        let last = begun.elapsed() >= OUTCOME_LIMIT;
        match connect_again()?.ask(&ask, AGAIN_LIMIT) {
            Err(AskError::Broken { .. }) if !last => {}
            Err(AskError::Late { .. }) if !last => idle_queries = if is_idle() { idle_queries + 1 } else { 0 },
            Ok(Reply::Error { .. }) if !last => std::thread::sleep(RETURN_PAUSE),
            answer => return answer,
        }
    }
    Ok(Reply::Error { text: RESULT_UNKNOWN.into() })
}

/// Whether this node is a member, and no service has a request or is changing its state.
fn is_idle() -> bool {
    use ServiceState::{Disabled, Failed, Started, Stopped};
    let status = Client::connect(&socket_path(), QUICK).ok().and_then(|mut client| ask_status(&mut client).ok());
    status.is_some_and(|status| {
        let mut services = status.services.iter();
        matches!(status.phase, Phase::Member)
            && services.all(|it| it.request.is_none() && matches!(it.state, Started | Stopped | Disabled | Failed))
    })
}

fn connect_again() -> Result<Client, AskError> {
    let begun = Instant::now();
    loop {
        match Client::connect(&socket_path(), QUICK) {
            Err(AskError::NotRunning { .. }) if begun.elapsed() < RETURN_LIMIT => std::thread::sleep(RETURN_PAUSE),
            result => return result,
        }
    }
}

pub(crate) fn unexpected(reply: Reply) -> RequestError {
    RequestError(match reply {
        Reply::Error { text } => format!("Error receiving reply!\n{}", wait_reasons::after(text)),
        Reply::PermissionDenied => "Permission denied".to_owned(),
        _ => "Error receiving reply!\nunexpected response from rgmanager; check that rgmanager and this command have the same version".to_owned(),
    })
}

pub(crate) fn no_reply(error: &AskError) -> RequestError {
    RequestError(format!("Error receiving reply!\n{}", model::chain(error)))
}

/// Prints the failed trials on the nodes to which these requests can move services.
pub(crate) fn warn_of_trials(status: &ClusterStatus, requests: &[Command]) {
    for trial in management::health::failed_trials(status, requests) {
        console::complain(&format!("Warning: {trial}"));
    }
}
