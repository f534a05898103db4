//! What the failure of a fence agent means, in plain words. The agents of ClusterLabs share a few messages.

use model::sentence;
use model::sentence::Text;
use model::status::{FenceDeviceRun, LoginFailure};

use super::nodes::telling_line;
use super::problem::AgentFailure;

const SILENT: [&str; 5] = ["timed out", "no route to host", "connection refused", "unreachable", "connection lost"];

/// `address`: that of the device, if it has one.
pub(super) fn explain(run: &FenceDeviceRun, address: Option<&String>) -> AgentFailure {
    let line = telling_line(&run.output);
    let has = |words: &[&str]| words.iter().any(|word| line.to_lowercase().contains(word));
    let device: Text = match address {
        Some(address) => sentence!("{device} at {address}", device = run.device, address).into(),
        None => run.device.as_str().into(),
    };
    let login = LoginFailure::of(&run.agent, line);
    let meaning = if run.duration_ms == 0 && !line.is_empty() {
        // rgmanager has refused to run the agent, and gives its own reason.
        sentence!("{device} was not used: {line}.", device, line)
    } else if login == Some(LoginFailure::RejectedOrSilent) {
        sentence!("{device} does not answer, or rejects the login.", device)
    } else if run.left_guest_on() {
        sentence!(
            "{device} did not stop the virtual machine. The machine may be locked, or the account that the \
                 fence device uses may not have permission to stop it.",
            device
        )
    } else if has(&["waiting to power"]) {
        sentence!("{device} did not switch the power of the node before the timeout.", device)
    } else if has(&SILENT) {
        sentence!("{device} does not answer.", device)
    } else if login == Some(LoginFailure::Rejected) {
        sentence!("{device} rejects the login.", device)
    } else if has(&["plug status"]) {
        sentence!("{device} does not report the state of the node's power outlet.", device)
    } else {
        sentence!("The fence agent of {device} failed.", device)
    };
    AgentFailure { meaning: meaning.into(), output: run.output.trim().to_owned() }
}

/// Adds advice to a text that quotes the message with which agents of management boards report a wrong password.
pub fn with_login_advice(text: Text) -> Text {
    if !text.contains("correct plug status") {
        return text;
    }
    Text::clauses([
        text,
        sentence!(
            "check the user name and the password first, then the address and the plug (outlet) number of the fence \
         device"
        )
        .into(),
    ])
}
