//! The module `cluster`: configuration, services, start and stop of the node, fencing (rhel6.md#ricci-modules). A new
//! configuration of a running cluster is only stored until the client activates it.

use std::sync::Arc;
use std::time::Duration;

use management::wire::api::{HostOperationKind, PutConf};
use model::control_socket::{FenceOperation, PutConfResult, Reply, SocketRequest};
use model::ids::{ConfVersion, NodeName, RequestId, ServiceName};
use model::rhel6_text::{ResultCode, ServiceState};
use model::status::{Answer, ClusterStatus, Command, Membership, Outcome, Request};

use super::call::{Arguments, FunctionError, FunctionResult, holder, operate, unknown, var};
use super::xml::Element;
use super::{document, draft, key, layout, schema};
use crate::app::App;
use crate::cluster::conf;
use crate::control_socket::{LISTEN_POLL, SocketError, unexpected};
use crate::leave;

const ASK_WAIT: Duration = Duration::from_secs(3);
/// A request is multicast before it is answered.
const REQUEST_WAIT: Duration = Duration::from_secs(30);
/// The timeout of the RHEL 6 client.
const OUTCOME_WAIT: Duration = Duration::from_secs(600);
/// Eight methods of eight devices may all hang.
const FENCE_WAIT: Duration = Duration::from_secs(3 * 3600);
/// Activating a stored version takes one message.
const SWITCH_TRIES: u32 = 100;
const SWITCH_POLL: Duration = Duration::from_millis(100);

pub(super) async fn call(app: &Arc<App>, origin: &str, function: &str, with: &Arguments<'_>) -> FunctionResult {
    match function {
        "get_cluster.conf" => {
            let text = key::with_invitation(app, newest_text(app).await?).await?;
            let conf =
                Element { inner: without_declaration(&text).to_owned(), ..holder("cluster.conf", "xml", vec![]) };
            Ok(vec![conf])
        }
        "set_cluster.conf" => set_conf(app, origin, with).await,
        "set_cluster_version" => set_version(app, origin, with.needed("version")?).await,
        "get_cluster_schema" => Ok(vec![holder("cluster_schema", "xml", vec![schema::grammar()])]),
        "status" => {
            let text = text_in_force(app).await.unwrap_or_default();
            let status = status(app).await.ok();
            Ok(vec![holder("status", "xml", vec![document::render(&text, status.as_ref())])])
        }
        "start_service" => start_service(app, origin, with).await,
        "stop_service" => {
            let service = service(with)?;
            check_group_member(&status(app).await?)?;
            request(app, origin, Command::Disable { service }).await
        }
        "restart_service" => {
            let service = service(with)?;
            check_group_member(&status(app).await?)?;
            request(app, origin, Command::Restart { service }).await
        }
        "migrate_service" => {
            let service = service(with)?;
            let to = NodeName::from(with.needed("nodename")?);
            check_group_member(&status(app).await?)?;
            request(app, origin, Command::Migrate { service, to }).await
        }
        "start_node" => {
            key::install(app, origin).await?;
            draft::install(app, origin).await?;
            operate(app, HostOperationKind::Start, with.is_set("enable_services", true), origin).await?;
            Ok(Vec::new())
        }
        "stop_node" => {
            operate(app, HostOperationKind::Stop, with.is_set("disable_services", true), origin).await?;
            if with.is_set("purge_conf", false) {
                leave::leave(app, origin).await?;
            }
            Ok(Vec::new())
        }
        "fence_node" => fence(app, with.needed("nodename")?).await,
        "virt_guest" => Ok(vec![var("virt_guest", "boolean", "false")]),
        _ => Err(unknown("cluster", function)),
    }
}

fn service(with: &Arguments<'_>) -> Result<ServiceName, FunctionError> {
    with.needed("servicename").map(ServiceName::parse)
}

async fn status(app: &App) -> Result<ClusterStatus, FunctionError> {
    match app.rgmanager.ask(&SocketRequest::Status, ASK_WAIT).await? {
        Reply::Status { status } => Ok(*status),
        other => Err(unexpected(&other).into()),
    }
}

/// The active configuration, or the file on disk if the cluster is not running here.
async fn text_in_force(app: &App) -> Result<String, FunctionError> {
    match app.rgmanager.ask(&SocketRequest::Conf, ASK_WAIT).await {
        Ok(Reply::Conf { text, .. }) => Ok(text),
        Ok(other) => Err(unexpected(&other).into()),
        Err(SocketError::NotRunning { .. }) => Ok(conf::document(app).await?.text),
        Err(error) => Err(error.into()),
    }
}

/// The configuration that a client edits: the draft, if there is one.
async fn newest_text(app: &App) -> Result<String, FunctionError> {
    let present = text_in_force(app).await;
    match draft::after(app, present.as_deref().ok()).await {
        Some(draft) => Ok(draft),
        None => present,
    }
}

/// An element cannot contain an XML declaration.
fn without_declaration(text: &str) -> &str {
    let text = text.trim_start_matches('\u{feff}').trim_start();
    match text.strip_prefix("<?xml") {
        Some(rest) => rest.split_once("?>").map_or(text, |(_, rest)| rest.trim_start()),
        None => text,
    }
}

async fn set_conf(app: &Arc<App>, origin: &str, with: &Arguments<'_>) -> FunctionResult {
    let sent = with.var("cluster.conf").map(|var| var.inner.trim()).filter(|text| !text.is_empty());
    let sent = sent.ok_or_else(|| FunctionError::new("the variable 'cluster.conf' holds no configuration"))?;
    let (sent, invitation) = key::split(&layout::without_padding(sent));
    let text = format!("<?xml version=\"1.0\"?>\n{sent}\n");
    conf::check_length(&text)?;
    replace_cluster(app, origin, &text).await?;
    if let Some(invitation) = invitation {
        key::take(app, origin, &text, invitation).await?;
    }
    let present = text_in_force(app).await.ok();
    if let Some(active) = &present
        && !with.is_set("propagate", false)
        && app.rgmanager.listens(LISTEN_POLL).await
    {
        return store(app, origin, &text, active).await;
    }
    if let Some(missing) = draft::missing(&text) {
        tracing::info!(origin, missing, "incomplete configuration from a legacy client saved");
        return draft::keep(app, &text, present.as_deref()).await.map(|()| Vec::new());
    }
    if !key::has_run(app).await
        && let Some(wrong) = draft::wrong(&text, present.as_deref())
    {
        // RHEL 6 clients do not display this error. The next step may correct it, and otherwise the start reports it.
        draft::keep(app, &text, present.as_deref()).await?;
        return Err(FunctionError::new(format!(
            "the configuration is kept, but the cluster cannot start with it: {wrong}"
        )));
    }
    bring_into_force(app, origin, text).await?;
    draft::forget(app).await;
    Ok(Vec::new())
}

/// Stores a step for a running cluster. Errors are accepted, because a later step may correct them.
async fn store(app: &App, origin: &str, text: &str, active: &str) -> FunctionResult {
    if layout::is_same_content(text, active) {
        draft::forget(app).await;
        return Ok(Vec::new());
    }
    let (Some(next), Some(now)) = (model::conf::load_view(text), model::conf::load_view(active)) else {
        return Err(FunctionError::new("the variable 'cluster.conf' holds no configuration"));
    };
    if next.name != now.name {
        return Err(FunctionError::new(format!("this node belongs to the cluster {}; nothing was stored", now.name)));
    }
    if next.version <= now.version {
        return Err(FunctionError::new(format!(
            "version {} is not higher than the active version {}; nothing was stored",
            next.version, now.version
        )));
    }
    draft::keep(app, text, Some(active)).await?;
    let errors = draft::wrong(text, Some(active));
    tracing::info!(origin, version = %next.version, errors, "configuration stored; it is not active yet");
    Ok(Vec::new())
}

/// Leaves the current cluster if the configuration `next` is for another one. Any cluster can replace one that has
/// never run. A cluster that has run can be replaced only by one without nodes, which is what `ccs --createcluster`
/// sends.
async fn replace_cluster(app: &App, origin: &str, next: &str) -> Result<(), FunctionError> {
    let Some(new) = model::conf::load_view(next) else { return Ok(()) };
    if (!new.nodes.is_empty() && key::has_run(app).await) || conf::may_follow(app, next).await? {
        return Ok(());
    }
    Ok(leave::leave(app, origin).await?)
}

async fn bring_into_force(app: &App, origin: &str, text: String) -> FunctionResult {
    match app.rgmanager.ask(&SocketRequest::Conf, ASK_WAIT).await {
        // Tools send the same text to each node in turn. The first node has already activated it everywhere.
        Ok(Reply::Conf { text: present, .. }) if present == text || layout::is_same_content(&present, &text) => {
            return Ok(Vec::new());
        }
        Ok(_) => {}
        Err(SocketError::NotRunning { .. }) => {
            let put = PutConf { text, origin: origin.to_owned(), offline: true, despite_agents: false };
            conf::put_offline(app, origin, &put).await?;
            return Ok(Vec::new());
        }
        Err(error) => return Err(error.into()),
    }
    let ask = SocketRequest::PutConf { text, origin: origin.to_owned(), despite_agents: false };
    match conf::offer(app, &ask).await? {
        PutConfResult::Accepted { version, .. } => wait_in_force(app, version).await,
        PutConfResult::Refused { findings } => {
            let told: Vec<String> =
                findings.iter().map(|finding| format!("line {}: {}", finding.place.line, finding.text)).collect();
            Err(FunctionError::new(format!("the cluster refused the configuration: {}", told.join("; "))))
        }
    }
}

/// Activates the stored version, unless another node already has.
async fn set_version(app: &App, origin: &str, version: &str) -> FunctionResult {
    let version = version.parse().map_err(|_| FunctionError::new(format!("'{version}' is not a valid version")))?;
    if let Some(missing) = newest_text(app).await.ok().and_then(|text| draft::missing(&text)) {
        return Err(FunctionError::new(format!("version {version} is not complete yet: {missing}")));
    }
    let stored = draft::after(app, text_in_force(app).await.ok().as_deref()).await;
    let is_wanted = |text: &String| model::conf::load_view(text).is_some_and(|conf| conf.version.0 == version);
    if let Some(text) = stored.filter(is_wanted) {
        bring_into_force(app, origin, text).await?;
        draft::forget(app).await;
    }
    wait_in_force(app, ConfVersion(version)).await
}

async fn wait_in_force(app: &App, wanted: ConfVersion) -> FunctionResult {
    let mut seen = None;
    for _ in 0..SWITCH_TRIES {
        seen = status(app).await?.conf.map(|conf| conf.version);
        if seen.is_some_and(|version| version >= wanted) {
            return Ok(Vec::new());
        }
        tokio::time::sleep(SWITCH_POLL).await;
    }
    let seen = seen.map_or_else(|| "none".to_owned(), |version| version.to_string());
    Err(FunctionError::new(format!("the current version is {seen}, not {wanted}; send it with set_cluster.conf first")))
}

/// Checks, as `clustat -x` does, that this node has quorum and its rgmanager can run services.
fn check_group_member(status: &ClusterStatus) -> Result<(), FunctionError> {
    let is_member = status.nodes.iter().any(|node| node.local && node.member == Membership::Member);
    if status.quorum.quorate && is_member {
        return Ok(());
    }
    Err(FunctionError::new("this node is not a member of a quorate cluster"))
}

async fn start_service(app: &App, origin: &str, with: &Arguments<'_>) -> FunctionResult {
    let service = service(with)?;
    let on = with.text("nodename").map(NodeName::from);
    let status = status(app).await?;
    check_group_member(&status)?;
    let known = status.service(&service).ok_or_else(|| failed(ResultCode::NoService, &service.to_string()))?;
    match known.state {
        ServiceState::Starting | ServiceState::Started => {
            return request(app, origin, Command::Relocate { service, to: on }).await;
        }
        ServiceState::Failed => {
            request(app, origin, Command::Disable { service: service.clone() }).await?;
        }
        _ => {}
    }
    request(app, origin, Command::Enable { service, on, by_domain: false }).await
}

fn failed(code: ResultCode, why: &str) -> FunctionError {
    let text = if why.is_empty() { code.text().to_owned() } else { format!("{}: {why}", code.text()) };
    FunctionError { code: code.number(), text }
}

/// Sends a request and waits for its result.
async fn request(app: &App, origin: &str, command: Command) -> FunctionResult {
    let id = RequestId(uuid::Uuid::new_v4().to_string());
    let request = Request { id: id.clone(), command, origin: origin.to_owned() };
    tracing::info!(origin, verb = request.command.verb(), %id, "legacy protocol request");
    match app.rgmanager.ask(&SocketRequest::Request { request }, REQUEST_WAIT).await? {
        Reply::Answer { answer: Answer::Accepted } => {}
        Reply::Answer { answer: Answer::Refused(refusal) } => return Err(failed(refusal.code, &refusal.text)),
        other => return Err(unexpected(&other).into()),
    }
    match app.rgmanager.ask(&SocketRequest::Await { id }, OUTCOME_WAIT).await? {
        Reply::Outcome { outcome: Outcome { code, .. } } if code.exit_status() == 0 => Ok(Vec::new()),
        Reply::Outcome { outcome: Outcome { code, text, .. } } => Err(failed(code, &text)),
        other => Err(unexpected(&other).into()),
    }
}

async fn fence(app: &App, node: &str) -> FunctionResult {
    let ask = SocketRequest::FenceNode { node: NodeName::from(node), operation: FenceOperation::Fence };
    match app.rgmanager.ask(&ask, FENCE_WAIT).await? {
        Reply::Fence { attempts } if attempts.last().is_some_and(|attempt| attempt.succeeded) => Ok(Vec::new()),
        Reply::Fence { attempts } if attempts.is_empty() => {
            Err(FunctionError::new(format!("cluster.conf names no way to fence {node}")))
        }
        Reply::Fence { .. } => Err(FunctionError::new(format!("fencing of {node} failed"))),
        other => Err(unexpected(&other).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_xml_declaration_is_removed() {
        assert_eq!(without_declaration("\u{feff}<?xml version=\"1.0\"?>\n<cluster/>\n"), "<cluster/>\n");
        assert_eq!(without_declaration("<!-- a --><cluster/>"), "<!-- a --><cluster/>");
    }
}
