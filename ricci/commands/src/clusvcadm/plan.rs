//! `clusvcadm --plan`: predicts the result of a request. Changes nothing.

use model::control_socket::{Reply, SocketRequest};
use model::placement::why::{Assumption, Prediction};
use model::status::Command;

use super::options::Output;
use crate::cluster::client::Client;
use crate::cluster::request::{QUICK, RequestError, no_reply, unexpected};
use crate::terminal::console::print;
use crate::terminal::prediction::render_course;

/// Prints the prediction and returns the exit code: 0, or 1 if the request would be refused.
pub(super) fn show(client: &mut Client, command: Command, output: Output) -> Result<u8, RequestError> {
    let ask = SocketRequest::Predict { assumption: Assumption::Request { command } };
    let prediction = match client.ask(&ask, QUICK) {
        Ok(Reply::Prediction { prediction }) => *prediction,
        Ok(reply) => return Err(unexpected(reply)),
        Err(error) => return Err(no_reply(&error)),
    };
    match output {
        Output::Text => print(&render(&prediction)),
        Output::Json => match serde_json::to_string_pretty(&prediction) {
            Ok(text) => print(&format!("{text}\n")),
            Err(error) => return Err(RequestError(format!("clusvcadm: cannot create JSON output: {error}"))),
        },
        Output::Nothing => {}
    }
    Ok(u8::from(prediction.refused.is_some()))
}

fn render(prediction: &Prediction) -> String {
    match &prediction.refused {
        Some(refusal) => format!("The request would be refused: {}. {}\n", refusal.code.text(), refusal.text),
        None => render_course(prediction),
    }
}
