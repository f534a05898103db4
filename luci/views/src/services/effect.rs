//! The page that shows the effect of a request before it stops or moves a service.

use askama::Template;
use backend::language::filters;
use model::sentence;
use model::sentence::Text;
use model::status::{ClusterStatus, Command};

use crate::Shell;

/// What requests of one kind do.
#[derive(Debug)]
pub struct Effect {
    pub heading: Text,
    pub text: &'static str,
    /// The commands that do the same, one per line.
    commands: String,
}

impl Effect {
    /// `None` if the requests neither stop nor move a service, and need no confirmation.
    pub fn of(commands: &[Command]) -> Option<Self> {
        const MOVES: &str = "The service stops, then starts on the other node. Clients lose their connections.";
        let names: Vec<&str> = commands.iter().filter_map(|command| Some(command.service()?.bare())).collect();
        let services = names.join(", ");
        let (heading, text) = match commands.first()? {
            Command::Relocate { to: Some(node), .. } => {
                (sentence!("Relocate {services} to {node}", services, node), MOVES)
            }
            Command::Relocate { to: None, .. } => (sentence!("Relocate {services}", services), MOVES),
            Command::Migrate { to: node, .. } => {
                let text = "The virtual machine keeps running while it moves.";
                (sentence!("Migrate {services} to {node}", services, node), text)
            }
            Command::Restart { .. } => {
                let text = "The service stops, then starts on the same node. Clients lose their connections.";
                (sentence!("Restart {services}", services), text)
            }
            Command::Stop { .. } => {
                let text = "The service stops, but is not disabled. The cluster may start it again when a node \
                    joins or leaves.";
                (sentence!("Stop {services}", services), text)
            }
            Command::Disable { .. } => {
                let text = "The service stops and stays stopped until you start it.";
                (sentence!("Disable {name}", name = services), text)
            }
            Command::Unfreeze { .. } => {
                let text = "Status checks and failover resume. If the service has failed meanwhile, it restarts or \
                    moves at once.";
                (sentence!("Unfreeze {services}", services), text)
            }
            Command::Lock => {
                let text = "Until you unlock the services, none of them starts or moves, even after a failure.";
                (sentence!("Lock services"), text)
            }
            Command::Unlock => {
                let text = "Services can start and move again. Any start or move that the lock was blocking happens \
                     immediately.";
                (sentence!("Unlock services"), text)
            }
            _ => return None,
        };
        let line = management::formats::commands::of_request;
        Some(Self { heading: heading.into(), text, commands: commands.iter().map(line).collect::<Vec<_>>().join("\n") })
    }

    /// Corrects the text if all requests are moves to the present owner.
    #[must_use]
    pub fn given(self, commands: &[Command], status: Option<&ClusterStatus>) -> Self {
        let stays = |command: &Command| {
            let Command::Relocate { service, to: Some(node), .. } = command else { return false };
            status.and_then(|status| status.service(service)).is_some_and(|it| it.owner.as_ref() == Some(node))
        };
        let is_database = |name| status.and_then(|status| status.service(name)).is_some_and(|it| it.database.is_some());
        let heading = match commands {
            [Command::Relocate { service, to, .. }] if is_database(service) => match (service.bare(), to) {
                (name, Some(node)) => sentence!("Switch the primary of {name} to {node}", name, node).into(),
                (name, None) => sentence!("Switch the primary of {name}", name).into(),
            },
            _ => self.heading,
        };
        if commands.iter().all(stays) {
            Self { text: "The service already runs on this node.", heading, ..self }
        } else {
            Self { heading, ..self }
        }
    }
}

#[derive(Debug, Template)]
#[template(path = "services/confirm.html")]
pub struct EffectPage {
    pub shell: Shell,
    pub effect: Effect,
    /// What the cluster predicts for each affected service.
    pub changes: Vec<Text>,
    /// Where the form goes, and its fields.
    pub action: String,
    pub hidden: Vec<(&'static str, String)>,
    pub back: String,
    pub error: Option<Text>,
}
