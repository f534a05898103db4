//! Defects that a scenario plants with the command `defect`, to show that a check finds them.

use std::sync::Arc;

use anyhow::{Result, bail};
use engine::{Action, ConfText, DatabaseMessage, Message, ReportOutcome};
use model::ids::{ConfVersion, NodeId};
use model::status::Answer;

use crate::scenario::parse_node;
use crate::sim::Sim;

/// What a daemon does instead of an action of its engine, or how the members misread its messages.
#[derive(Debug, Clone, Copy)]
pub(crate) enum DaemonDefect {
    /// It accepts requests, but does not send them to the members.
    ForgetsRequests,
    /// It does not respond to new configurations.
    DropsResponses,
    /// It activates each configuration under this version.
    Activates(ConfVersion),
    /// It dates failed checks a minute late, so that no failure seems to follow a start closely.
    PostdatesFailures,
    /// The members ignore its reports about databases, beginning with that of the roster on its disk.
    RosterIgnored,
    /// The members overlook that its roster is that of an accepted loss.
    AcceptedLossIgnored,
}

impl Sim {
    pub(crate) fn plant(&mut self, words: &[&str]) -> Result<()> {
        let (node, defect) = match *words {
            [node, "forgets", "requests"] => (node, DaemonDefect::ForgetsRequests),
            [node, "drops", "responses"] => (node, DaemonDefect::DropsResponses),
            [node, "activates", "version", number] => (node, DaemonDefect::Activates(ConfVersion(number.parse()?))),
            [node, "postdates", "failures"] => (node, DaemonDefect::PostdatesFailures),
            ["roster", "of", node, "is", "ignored"] => (node, DaemonDefect::RosterIgnored),
            ["accepted", "loss", "of", node, "is", "ignored"] => (node, DaemonDefect::AcceptedLossIgnored),
            ["database", "logs", "end", "at", length] => {
                self.databases.truncate_logs(length.parse()?);
                return Ok(());
            }
            ["database", "looks", "incomplete"] => {
                self.databases.habits.looks_incomplete = true;
                return Ok(());
            }
            _ => bail!("unknown defect"),
        };
        self.daemon_defect = Some((parse_node(node)?, defect));
        Ok(())
    }

    /// The engines read the configuration `read`, while the checks expect them to follow `meant`.
    pub(crate) fn misread(&mut self, read: &ConfText, meant: &ConfText) {
        if let Some(meant) = self.conf(meant) {
            self.confs.insert(read.digest.clone(), meant);
        }
    }

    /// The action that the daemon of a node really carries out.
    pub(crate) fn distort(&self, id: NodeId, action: Action) -> Option<Action> {
        let Some((_, defect)) = self.daemon_defect.filter(|(node, _)| *node == id) else { return Some(action) };
        match (defect, action) {
            (DaemonDefect::ForgetsRequests, Action::Multicast(message)) => Some(match *message {
                Message::Request { request, .. } => Action::Answer { id: request.id, answer: Answer::Accepted },
                other => Action::Multicast(Box::new(other)),
            }),
            (DaemonDefect::DropsResponses, Action::AnswerConf { .. }) => None,
            (DaemonDefect::Activates(version), Action::SwitchConf { conf, reload_corosync }) => {
                Some(Action::SwitchConf { conf: ConfText { version, ..conf }, reload_corosync })
            }
            (_, action) => Some(action),
        }
    }

    /// The message that the engines receive.
    pub(crate) fn distort_message(&self, from: NodeId, mut message: Arc<Message>) -> Arc<Message> {
        let Some((_, defect)) = self.daemon_defect.filter(|(node, _)| *node == from) else { return message };
        match (defect, Arc::make_mut(&mut message)) {
            (DaemonDefect::PostdatesFailures, Message::Report(report))
                if matches!(report.outcome, ReportOutcome::CheckFailed { .. }) =>
            {
                report.at = report.at.plus_ms(60_000);
            }
            (DaemonDefect::RosterIgnored, Message::Database { database, .. }) => database.clear(),
            (DaemonDefect::AcceptedLossIgnored, Message::Database { news, .. }) => {
                if let DatabaseMessage::Disk(Some(saved)) = &mut **news {
                    saved.roster.version.forced = 0;
                }
            }
            _ => {}
        }
        message
    }
}
