//! Notifications: composes and delivers messages about incidents. `app` queues them in the database, and
//! `tasks::deliver` sends them.

mod checks;
mod formats;
mod incident;
mod mail;
mod problems;
pub(crate) mod topics;
mod webhook;

use std::time::Duration;

use management::health::Problem;

use crate::remedies::destination;
use crate::repo::history::notifications::{Notice, Target};

pub use incident::severity;
pub use problems::{of_failing_channel, severity_of};
pub(crate) use webhook::{call_heartbeat, without_reply};

/// Time limit of one request to a web server, and of the conversation with a mail server about one recipient.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Why a message has not reached all of its recipients.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SendError {
    /// What the server or the network reported.
    pub(crate) text: String,
    /// The server takes no messages at the moment. Otherwise, it has refused this message or some of its recipients.
    pub(crate) is_of_server: bool,
    /// The recipients of an e-mail for which the server asks to try again later.
    pub(crate) deferred: Vec<String>,
    /// The pause that the server asks for.
    pub(crate) retry_after: Option<Duration>,
}

impl SendError {
    fn of_server(text: String) -> Self {
        Self { text, is_of_server: true, ..Self::default() }
    }
}

/// Sends one message. `delivered`: the recipients that an e-mail has reached, before and after this attempt. It leaves
/// out those in `waiting`, who lack an earlier message.
pub(crate) async fn send(
    target: &Target,
    notice: &Notice,
    delivered: &mut Vec<String>,
    waiting: &[String],
) -> Result<(), SendError> {
    match target {
        Target::Mail(mail) => mail::send(mail, notice, (delivered, waiting), TIMEOUT).await,
        Target::Webhook(webhook) => webhook::send(webhook, notice).await,
    }
}

/// A cluster, and where to find it in luci.
#[derive(Debug, Clone, Copy)]
pub struct ClusterLink<'a> {
    pub cluster: &'a str,
    /// Address of luci; empty if unknown.
    pub console: &'a str,
}

impl ClusterLink<'_> {
    fn link(self, path: &str) -> String {
        if self.console.is_empty() { String::new() } else { format!("{}{path}", self.console) }
    }

    /// A problem as an item of a list, with its cause, what to do, and links to the pages that help.
    fn problem_lines(self, problem: &Problem) -> Vec<String> {
        let mut lines = vec![format!("- {}", problem.title())];
        lines.extend(problem.reason(problem.cause.as_ref()).map(|cause| format!("  Cause: {cause}")));
        lines.extend([&problem.next, &problem.advice].into_iter().flatten().map(|text| format!("  {text}")));
        for remedy in &problem.remedies {
            // A message cannot submit a form; those buttons are on the overview.
            let to = destination(self.cluster, remedy);
            if to.form.is_none() && !self.console.is_empty() {
                lines.push(format!("  {}: {}", remedy.label(), self.link(&to.path)));
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests;
