//! `clusvcadm --rebalance`: shows the moves that would bring services to better nodes. With `--apply` it then sends
//! them as ordinary requests, one after the other.

use model::control_socket::{Reply, SocketRequest};
use model::placement::why::{Assumption, PredictedChange, Prediction};

use super::DEFINITION;
use super::options::Output;
use crate::cluster::client::Client;
use crate::cluster::request::{
    ConnectError, QUICK, RequestError, ask_status, carry_out, connect, no_reply, request, warn_of_trials,
};
use crate::terminal::console::{complain, print};

fn open() -> Result<Client, RequestError> {
    connect().map_err(|error| match error {
        ConnectError::Forbidden => RequestError("Permission denied: --rebalance requires root".into()),
        ConnectError::Other(failed) => failed,
    })
}

/// Returns the exit code: 0, or that of the first move that fails.
pub(super) fn run(apply: bool, output: Output) -> Result<u8, RequestError> {
    let mut client = open()?;
    let status = ask_status(&mut client)?;
    let reply = client
        .ask(&SocketRequest::Predict { assumption: Assumption::Rebalance }, QUICK)
        .map_err(|error| no_reply(&error))?;
    let Reply::Prediction { prediction } = reply else {
        return Err(RequestError("Cannot rebalance: rgmanager is too old. Run: systemctl reload rgmanager".into()));
    };
    if let Some(refusal) = &prediction.refused {
        return Err(RequestError(format!("Cannot rebalance: {}", refusal.text)));
    }
    let requests = prediction.requests();
    warn_of_trials(&status, &requests);
    let say = |text: &str| {
        if output == Output::Text {
            print(text);
        }
    };
    if output == Output::Json {
        print(&format!("{:#}\n", serde_json::json!({ "requests": requests, "changes": prediction.changes })));
    }
    if requests.is_empty() {
        say("No service has a better node.\n");
        return Ok(0);
    }
    say(&render(&prediction));
    if !apply {
        say("Nothing was changed. To make these moves, run: clusvcadm --rebalance --apply\n");
        return Ok(0);
    }
    for command in requests {
        let service = command.service().map(ToString::to_string).unwrap_or_default();
        say(&format!("Trying to {} {service}...", command.verb()));
        let answer = carry_out(DEFINITION.program, open()?, request(&status, command), true)?;
        let Some(finished) = answer.finished else { continue };
        say(&format!("{}\n", finished.code.text()));
        if finished.code.exit_status() != 0 {
            complain(format!("{} The remaining moves were not made.", finished.explanation).trim_start());
            return Ok(finished.code.exit_status());
        }
    }
    Ok(0)
}

fn render(prediction: &Prediction) -> String {
    let line = |change: &PredictedChange| {
        let [from, to] = [&change.from, &change.to]
            .map(|(state, node)| node.as_ref().map_or_else(|| state.name().to_owned(), ToString::to_string));
        format!("{}: {from} -> {to}\n", change.service)
    };
    prediction.changes.iter().map(line).collect()
}
