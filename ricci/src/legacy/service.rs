//! The module `service`: the RHEL 6 init scripts that still have an equivalent. `cman` maps to corosync and `rgmanager`
//! to rgmanager. The names of the service sets that contain them are accepted too.

use std::sync::Arc;

use super::call::{Arguments, FunctionError, FunctionResult, holder, unknown};
use super::xml::Element;
use super::{draft, key};
use crate::app::App;
use crate::cluster::conf;
use crate::host::Daemon;

/// Script name, equivalent daemon, service set.
const SERVICES: &[(&str, Daemon, &str)] =
    &[("cman", Daemon::Corosync, "Cluster Base"), ("rgmanager", Daemon::Rgmanager, "Cluster Service Manager")];

pub(super) async fn call(app: &Arc<App>, origin: &str, function: &str, with: &Arguments<'_>) -> FunctionResult {
    match function {
        "list" => {
            let all: Vec<_> = SERVICES.iter().collect();
            Ok(vec![holder("services", "list_xml", describe(app, &all).await?)])
        }
        "query" => {
            let wanted = wanted(with, "search")?;
            Ok(vec![holder("result", "list_xml", describe(app, &wanted).await?)])
        }
        "start" | "stop" | "restart" | "enable" | "disable" => {
            let wanted = wanted(with, "services")?;
            tracing::info!(origin, function, "services of this node");
            change(app, function, &wanted).await?;
            Ok(Vec::new())
        }
        _ => Err(unknown("service", function)),
    }
}

type InitScript = &'static (&'static str, Daemon, &'static str);

/// The services named, in start order.
fn wanted(with: &Arguments<'_>, list: &str) -> Result<Vec<InitScript>, FunctionError> {
    let list = with.var(list).ok_or_else(|| FunctionError::new(format!("the variable '{list}' is missing")))?;
    let mut found = Vec::new();
    for entry in &list.children {
        let name = entry.attribute("name").unwrap_or_default();
        let matches = |known: &&InitScript| match entry.name.as_str() {
            "service" => known.0 == name || known.1.name() == name,
            "set" => known.2 == name,
            _ => false,
        };
        let all: Vec<InitScript> = SERVICES.iter().collect();
        match all.iter().find(matches) {
            Some(known) => found.push(*known),
            None => return Err(FunctionError::new(format!("there is no {} '{name}' on this node", entry.name))),
        }
    }
    found.sort_by_key(|known| known.1 == Daemon::Rgmanager);
    Ok(found)
}

async fn describe(app: &App, services: &[InitScript]) -> Result<Vec<Element>, FunctionError> {
    let mut described = Vec::new();
    for (name, daemon, _) in services {
        let state = app.host.state(*daemon).await.map_err(|error| FunctionError::new(model::chain(&error)))?;
        described.push(
            Element::new("service")
                .with("name", *name)
                .with("enabled", state.enabled_at_boot.to_string())
                .with("running", state.running.to_string()),
        );
    }
    Ok(described)
}

async fn change(app: &Arc<App>, function: &str, services: &[InitScript]) -> Result<(), FunctionError> {
    let told = |error: crate::host::HostError| FunctionError::new(model::chain(&error));
    if let "enable" | "disable" = function {
        // Enable both at boot or neither, since each is useless alone.
        return app.host.set_enabled(function == "enable").await.map_err(told);
    }
    if function != "start" {
        for (_, daemon, _) in services.iter().rev() {
            check_may_stop(app, *daemon).await?;
            app.host.stop(*daemon).await.map_err(told)?;
        }
    }
    if function != "stop" {
        key::install(app, "start of the cluster").await?;
        draft::install(app, "start of the cluster").await?;
        let prepared = conf::prepare_start(app).await.map_err(FunctionError::new)?;
        for (_, daemon, _) in services {
            app.host.start(*daemon).await.map_err(told)?;
            if *daemon == Daemon::Corosync && prepared.has_qdevice {
                app.host.start_qdevice().await.map_err(told)?;
            }
        }
    }
    Ok(())
}

/// If corosync stops while rgmanager runs, the other nodes see a crash and fence this node.
async fn check_may_stop(app: &App, daemon: Daemon) -> Result<(), FunctionError> {
    if daemon != Daemon::Corosync {
        return Ok(());
    }
    let rgmanager =
        app.host.state(Daemon::Rgmanager).await.map_err(|error| FunctionError::new(model::chain(&error)))?;
    if rgmanager.running {
        return Err(FunctionError::new(
            "rgmanager runs on this node; stop it first, so that it gives its services away",
        ));
    }
    Ok(())
}
