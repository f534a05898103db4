//! `hb_standby` and `hb_takeover` move services once: there is no lasting standby. Heartbeat had two nodes; here, the
//! words *local* and *foreign* refer to the first choice of each service's failover domain.

use std::process::ExitCode;

use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName};
use model::placement::{RatingContext, RatingLevel, level};
use model::rhel6_text::{ResultCode, ServiceState};
use model::status::{ClusterStatus, Command, ServiceStatus};

use super::{ask_conf, is_home};
use crate::VERSION;
use crate::cluster::client::Client;
use crate::cluster::request::{
    ConnectError, RequestError, RequestResult, ask_status, await_result, carry_out, connect, request,
};
use crate::command_line::definition::{CompletionSource, Definition, HELP, Operands, OptionDefinition, long, version};
use crate::command_line::getopt::{self, Getopt, Item};
use crate::terminal::clock::Zone;
use crate::terminal::console::{complain, print};

/// A service was not moved, or rgmanager does not respond.
const EXIT_NOT_MOVED: u8 = 2;

/// Options of both commands.
pub(super) const OPTIONS: &[OptionDefinition] =
    &[long("wait", "wait until the services have moved"), version('V'), HELP];

/// Operands of both commands.
pub(super) const OPERANDS: Operands =
    Operands::Words(&["all", "foreign", "local", "failback"], CompletionSource::Nothing);

/// Which services to move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    All,
    /// Services whose first choice is another node.
    Foreign,
    /// Services whose first choice is this node.
    Local,
    /// Back to the first choice.
    Failback,
}

impl Class {
    const ALL: [Self; 4] = [Self::All, Self::Foreign, Self::Local, Self::Failback];

    fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Foreign => "foreign",
            Self::Local => "local",
            Self::Failback => "failback",
        }
    }
}

/// The direction of the moves, as seen from this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Away,
    Here,
}

enum CliAction {
    Move { class: Class, wait: bool },
    Version,
    Help,
    Refused(String),
}

/// Runs one of the commands.
pub(super) fn main(definition: &Definition, usage: &str, direction: Direction) -> ExitCode {
    match parse(definition, getopt::process_arguments()) {
        CliAction::Move { class, wait } => match run(definition.program, direction, class, wait) {
            Ok(true) => ExitCode::SUCCESS,
            Ok(false) => ExitCode::from(EXIT_NOT_MOVED),
            Err(RequestError(sentence)) => {
                complain(&format!("{}: {sentence}", definition.program));
                ExitCode::from(EXIT_NOT_MOVED)
            }
        },
        CliAction::Version => {
            print(&format!("{} {VERSION}\n", definition.program));
            ExitCode::SUCCESS
        }
        CliAction::Help => {
            print(usage);
            ExitCode::SUCCESS
        }
        CliAction::Refused(sentence) => {
            complain(&format!("{}: {sentence}\n{usage}", definition.program));
            ExitCode::FAILURE
        }
    }
}

fn parse(definition: &Definition, arguments: Vec<String>) -> CliAction {
    let mut getopt = Getopt::new(definition, arguments);
    let mut wait = false;
    for item in getopt.by_ref() {
        match item {
            Item::Long("wait", _) => wait = true,
            Item::Long("help", _) | Item::Flag('h') => return CliAction::Help,
            Item::Unknown(sentence) => return CliAction::Refused(sentence),
            Item::Flag(_) | Item::Long(..) | Item::Value(..) => return CliAction::Version,
        }
    }
    let class = match &getopt.into_operands()[..] {
        [] => Some(Class::All),
        [word] => Class::ALL.into_iter().find(|class| class.name() == word),
        _ => None,
    };
    match class {
        Some(class) => CliAction::Move { class, wait },
        None => CliAction::Refused("specify all, foreign, local or failback".into()),
    }
}

/// Returns whether every service was accepted or, with `wait`, has moved.
fn run(program: &str, direction: Direction, class: Class, wait: bool) -> Result<bool, RequestError> {
    let mut client = reach()?;
    let status = ask_status(&mut client)?;
    let conf = ask_conf(&mut client)?;
    if direction == Direction::Away {
        // As in Heartbeat: `2026/11/05_10:00:00 Going standby [all].`
        let now = Zone::local().date_and_time(status.at).replace('-', "/").replace(' ', "_");
        print(&format!("{now} Going standby [{}].\n", class.name()));
    }
    let mut moving = Vec::new();
    let mut has_failed = false;
    for (service, to) in select(&status, &conf, direction, class) {
        let request = request(&status, Command::Relocate { service: service.clone(), to });
        let id = request.id.clone();
        match carry_out(program, reach()?, request, false)?.finished {
            None => moving.push((service, id)),
            Some(refused) => has_failed |= !report(&service, &refused),
        }
    }
    if wait {
        for (service, id) in moving {
            has_failed |= !report(&service, &await_result(reach()?, &id)?);
        }
    }
    Ok(!has_failed)
}

fn reach() -> Result<Client, RequestError> {
    connect().map_err(|error| match error {
        ConnectError::Forbidden => RequestError("permission denied; run this command as root".into()),
        ConnectError::Other(failed) => failed,
    })
}

/// Prints the result of a move. Returns whether it succeeded.
fn report(service: &ServiceName, finished: &RequestResult) -> bool {
    match (&finished.owner, finished.code) {
        (Some(owner), ResultCode::Success) => print(&format!("{service} is now running on {owner}\n")),
        (None, ResultCode::Success) => {}
        (_, code) => complain(&format!("{service}: {}. {}", code.text(), finished.explanation)),
    }
    finished.code == ResultCode::Success
}

/// The services to move, each with its target. `None`: the best other node.
fn select(
    status: &ClusterStatus,
    conf: &Conf,
    direction: Direction,
    class: Class,
) -> Vec<(ServiceName, Option<NodeName>)> {
    let Some(here) = status.nodes.iter().find(|node| node.local) else { return Vec::new() };
    let running = status.services.iter().filter_map(|service| {
        let owner = service.owner.as_ref().filter(|_| is_running(service))?;
        Some((conf.service(&service.name)?, owner))
    });
    let is_allowed = |service: &Service| {
        let situation = RatingContext { online: &[here.id], owner: None, running: false };
        level(conf, service, here.id, situation) != RatingLevel::Illegal
    };
    let selected = running.filter(|(service, owner)| {
        let is_here = *owner == &here.name;
        let is_ours = is_home(conf, service, &here.name);
        match direction {
            Direction::Away => is_here && matches(class, is_ours),
            Direction::Here => {
                let returns = is_ours && !is_home(conf, service, owner);
                // Heartbeat took over everything with `failback`, because of a bug in its script.
                let class = if class == Class::Failback { Class::Local } else { class };
                !is_here && matches(class, returns) && is_allowed(service)
            }
        }
    });
    let to = (direction == Direction::Here).then(|| here.name.clone());
    selected.map(|(service, _)| (service.name.clone(), to.clone())).collect()
}

fn matches(class: Class, is_local: bool) -> bool {
    match class {
        Class::All => true,
        Class::Local => is_local,
        Class::Foreign | Class::Failback => !is_local,
    }
}

fn is_running(service: &ServiceStatus) -> bool {
    matches!(service.state, ServiceState::Started | ServiceState::Starting)
}
