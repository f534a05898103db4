//! `clustat --what-if-lost`: predicts the result of a node failure. Changes nothing.

use model::control_socket::{Reply, SocketRequest};
use model::ids::NodeName;
use model::placement::why::{Assumption, PredictedChange, Prediction};
use model::rhel6_text::ServiceState;

use super::LIMIT;
use crate::cluster::client::{Client, socket_path};
use crate::command_line::similar_names::{ClosestMatch, closest};
use crate::terminal::console::{complain, print};
use crate::terminal::prediction::render_course;

/// No response, or unknown member.
const EXIT_UNKNOWN: u8 = 255;

/// Prints the prediction and returns the exit code: 0 if all running services recover, 1 if not, 255 if no prediction
/// is available.
pub(super) fn show(node: &str, json: bool) -> u8 {
    match predict(node) {
        Ok(prediction) if json => match serde_json::to_string_pretty(&prediction) {
            Ok(text) => {
                print(&format!("{text}\n"));
                exit_code(&prediction)
            }
            Err(error) => refuse(&format!("cannot create JSON output: {error}")),
        },
        Ok(prediction) => {
            print(&render_course(&prediction));
            exit_code(&prediction)
        }
        Err(sentence) => refuse(&sentence),
    }
}

fn predict(node: &str) -> Result<Prediction, String> {
    let mut client = Client::connect(&socket_path(), LIMIT).map_err(|error| model::chain(&error))?;
    let assumption = Assumption::NodeLost { node: NodeName::from(node) };
    let prediction = match client.ask(&SocketRequest::Predict { assumption }, LIMIT) {
        Ok(Reply::Prediction { prediction }) => *prediction,
        Ok(Reply::PermissionDenied) => return Err("Permission denied; run this command as root".into()),
        Ok(Reply::Error { text }) => return Err(text),
        Ok(_) => {
            return Err(
                "unexpected response from rgmanager; check that rgmanager and this command have the same version"
                    .into(),
            );
        }
        Err(error) => return Err(model::chain(&error)),
    };
    match &prediction.refused {
        Some(refusal) => {
            Err(crate::cluster::wait_reasons::after(format!("{}{}", refusal.text, meant(&mut client, node))))
        }
        None => Ok(prediction),
    }
}

/// Suggests a similar name if there is no member of this name.
fn meant(client: &mut Client, node: &str) -> String {
    let Ok(Reply::Status { status }) = client.ask(&SocketRequest::Status, LIMIT) else { return String::new() };
    if status.node(&NodeName::from(node)).is_some() {
        return String::new();
    }
    match closest(node, status.nodes.iter().map(|node| node.name.as_str())) {
        ClosestMatch::One(one) => format!("; did you mean '{one}'?"),
        ClosestMatch::None | ClosestMatch::Several => String::new(),
    }
}

fn exit_code(prediction: &Prediction) -> u8 {
    let runs = |state| matches!(state, ServiceState::Starting | ServiceState::Started | ServiceState::Migrating);
    let ends = |change: &PredictedChange| runs(change.from.0) && !runs(change.to.0);
    u8::from(prediction.changes.iter().any(ends))
}

fn refuse(sentence: &str) -> u8 {
    complain(&format!("clustat: {sentence}"));
    EXIT_UNKNOWN
}
