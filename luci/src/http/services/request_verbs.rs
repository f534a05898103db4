//! Requests for services from the verbs of forms and the API.

use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::requests::RequestState;
use futures_util::future::join_all;
use model::ids::{NodeName, ServiceName};
use model::status::Command;

use crate::http::layout::page::{Page, at, go};
use crate::http::lists::bulk::Tally;

/// The command for a verb; without a node, the failover domain decides.
pub(crate) fn command_of(verb: &str, node: Option<NodeName>, service: ServiceName) -> Result<Command, AppError> {
    Ok(match verb {
        "enable" => Command::Enable { service, by_domain: node.is_none(), on: node },
        "disable" => Command::Disable { service },
        "stop" => Command::Stop { service },
        "restart" => Command::Restart { service },
        "relocate" => Command::Relocate { service, to: node },
        "migrate" => match node {
            Some(to) => Command::Migrate { service, to },
            None => return Err(AppError::field("node", "choose a target node")),
        },
        "freeze" => Command::Freeze { service },
        "unfreeze" => Command::Unfreeze { service },
        "convalesce" => Command::Convalesce { service },
        other => return Err(AppError::NoSuch { what: "request", name: other.to_owned() }),
    })
}

/// Sends one request per service, and shows the list of services with the results.
pub(crate) async fn request_each(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    verb: &str,
    commands: Vec<Command>,
) -> Page {
    let names: Vec<ServiceName> = commands.iter().filter_map(Command::service).cloned().collect();
    let results = join_all(commands.into_iter().map(|command| app.request(who, cluster, command))).await;
    let mut tally = Tally::default();
    for (name, result) in names.into_iter().zip(results) {
        let result = match result {
            Ok(request) if request.state == RequestState::Refused => Err(request.text.unwrap_or_default()),
            Ok(_) => Ok(()),
            Err(error) => Err(error.text()),
        };
        tally.add(name.into(), result);
    }
    let (kind, text) = tally.told(verb);
    go(app, who, &at(cluster, "/services"), kind, text).await
}
