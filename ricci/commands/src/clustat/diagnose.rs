//! `clustat --diagnose`: prints the first cause why a node has not joined or a service does not run, with its remedy.

use std::fmt::Write as _;

use management::health::diagnosis::facts::NodeFacts;
use management::health::diagnosis::{Diagnosis, Facts, diagnose};
use model::ids::ServiceName;
use model::rhel6_text::ServiceState;
use model::status::ServiceStatus;

use super::diagnosis::{NodePaths, gather};
use super::{EXIT_UNKNOWN_NAME, LIMIT};
use crate::cluster::rgmanager_status;
use crate::command_line::similar_names::closest_service;
use crate::terminal::console::{complain, print};

/// Maximum number of further causes in the text.
const FURTHER_MAX: usize = 8;

/// Prints the diagnosis and returns the exit code: 0 if nothing is wrong, 1 if there is a cause, 255 if there is no
/// diagnosis.
pub(super) fn show(service: Option<&str>, json: bool) -> u8 {
    let service = service.map(ServiceName::parse);
    let shown = facts(service.as_ref()).and_then(|facts| {
        let diagnosis = diagnose(&facts, service.as_ref());
        let text = match json {
            true => serde_json::to_string_pretty(&diagnosis).map_err(|error| error.to_string())? + "\n",
            false => render(&diagnosis, service.as_ref().and_then(|name| facts.local.joined()?.service(name))),
        };
        print(&text);
        Ok(u8::from(!diagnosis.causes.is_empty()))
    });
    shown.unwrap_or_else(|why| {
        complain(&format!("clustat: {why}"));
        EXIT_UNKNOWN_NAME
    })
}

fn facts(service: Option<&ServiceName>) -> Result<Facts, String> {
    if let Some(name) = service
        && let Ok(status) = rgmanager_status::ask(LIMIT)
    {
        let hostname = status.nodes.iter().find(|node| node.local).map(|node| node.name.0.clone()).unwrap_or_default();
        let facts =
            Facts { local: NodeFacts { hostname, status: Some(status), ..NodeFacts::default() }, ..Facts::default() };
        if let Some(status) = facts.local.joined().filter(|_| facts.lacks(name)) {
            let meant = closest_service(name, status.services.iter().map(|service| &service.name));
            let hint = meant.map(|one| format!("; did you mean '{one}'?")).unwrap_or_default();
            return Err(format!("unknown service '{name}'{hint}"));
        }
        // The status says all there is to say about a service that runs.
        let found = facts.local.working().and_then(|status| status.service(name));
        if found.is_some_and(|service| service.state == ServiceState::Started) {
            return Ok(facts);
        }
    }
    if !rustix::process::geteuid().is_root() {
        return Err("Permission denied; run this command as root".into());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot run programs: {error}"))?;
    Ok(runtime.block_on(Box::pin(gather(&NodePaths::default(), service))))
}

fn render(diagnosis: &Diagnosis, service: Option<&ServiceStatus>) -> String {
    let Some((first, further)) = diagnosis.causes.split_first() else {
        return match service.map(|service| (&service.name, &service.owner)) {
            Some((name, None)) => format!("No problem found: {name} is running.\n"),
            Some((name, Some(owner))) => format!("No problem found: {name} is running on {owner}.\n"),
            None => "No problem found: all nodes have joined and all services are running.\n".to_owned(),
        };
    };
    // Writing to a String cannot fail.
    let mut text = format!("{}\n{}\n", first.problem, first.advice);
    if let Some(command) = &first.command {
        let _ = write!(text, "\n    {command}\n");
    }
    if !further.is_empty() {
        text.push_str("\nOther problems:\n");
    }
    for cause in further.iter().take(FURTHER_MAX) {
        let _ = writeln!(text, "  {}", cause.problem);
    }
    if further.len() > FURTHER_MAX {
        let _ = writeln!(text, "  and {} more; to list all, add -o json", further.len() - FURTHER_MAX);
    }
    text
}
