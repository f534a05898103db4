//! Actions on nodes with their confirmation: start, stop, reboot, standby, fence and delete.

use crate::http::layout::confirmation::unconfirmed;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Redirect};
use backend::app::nodes::actions::NodeOrder;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::history::events::Event;
use backend::repo::requests::RequestState;
use backend::url::part;
use management::formats::commands;
use model::conf::cluster::watchdog;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::Command;
use views::components::confirm::ConfirmPage;

use crate::http::health::consequences::{consequences, of_joining, quorum_warning};
use crate::http::health::predictions_panel::spoken;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, follow, form_shell, go, render, render_refused, snapshot};
use crate::http::lists::bulk::{Tally, chosen};
use crate::http::nodes::panels::node_address;
use crate::http::session::PostedForm;

/// Offered only after the cluster has refused a confirmation, because the node still answers.
const FORCE_ACKNOWLEDGE: &str = "force-acknowledge-fence";

pub(in crate::http) const STOPS_CLUSTER: &str =
    "This stops all services and the cluster software on every node, and disables the cluster software at boot.";

/// Explains the effect of each action, for its confirmation.
fn order_words(order: &str, node: &str) -> Option<(Text, Vec<Text>, Text)> {
    let say = |heading: Sentence, paragraphs: &[&str], button: Sentence| {
        Some((heading.into(), paragraphs.iter().copied().map(Text::from).collect(), button.into()))
    };
    match order {
        "leave" => say(
            sentence!("Remove {node} from the running cluster", node),
            &[
                "Services move to other nodes first. The cluster software then stops on this node and no longer \
                    starts at boot.",
                "The node stays in the configuration and can join again later.",
            ],
            sentence!("Leave cluster on {node}", node),
        ),
        "standby" => say(
            sentence!("Put {node} in standby", node),
            &[
                "The node stays in the cluster and keeps its vote, but its services move to other nodes. They \
                    return when standby ends.",
                "Services that cannot run on another node are stopped.",
            ],
            sentence!("Put {node} in standby", node),
        ),
        "unstandby" => say(
            sentence!("End standby of {node}", node),
            &["The node can run services again. Services that moved away for standby return."],
            sentence!("End standby of {node}", node),
        ),
        "join" => say(
            sentence!("Join {name}", name = node),
            &[question(NodeOrder::Join)],
            sentence!("Join {name}", name = node),
        ),
        "reboot" => say(
            sentence!("Reboot {node}", node),
            &["Services move to other nodes first, then the node reboots."],
            sentence!("Reboot {node}", node),
        ),
        "fence" => say(
            sentence!("Fence {node}", node),
            &["Fencing cuts the power of the node immediately. Its services are interrupted and start on other \
                    nodes after fencing succeeds."],
            sentence!("Fence {node}", node),
        ),
        "acknowledge-fence" => say(
            sentence!("Confirm that {node} is off", node),
            &[
                "Continue only after you have verified that the node is powered off or disconnected from all shared \
                    storage and networks.",
                "If the node is still running, its services will run twice and data will be corrupted.",
            ],
            sentence!("{node} is powered off", node),
        ),
        FORCE_ACKNOWLEDGE => say(
            sentence!("Confirm that {node} runs no services", node),
            &["If the node is still running, its services will run twice and data will be corrupted."],
            sentence!("Confirm anyway"),
        ),
        "delete" => say(
            sentence!("Delete {node} from the cluster", node),
            &[
                "Services move to other nodes, the cluster software stops on this node, and the node is removed \
                    from the configuration. Its copy of the cluster key is deleted.",
                "If the node is unreachable, luci only removes it from the configuration. The node stops and \
                     deletes its key as soon as it reaches the cluster again.",
            ],
            sentence!("Delete {node}", node),
        ),
        _ => None,
    }
}

fn waits_for_fencing(app: &App, cluster: &Cluster, node: &str) -> bool {
    snapshot(app, cluster).live().is_some_and(|status| status.waits_for_fencing_of.contains(&node.into()))
}

/// The request for an action, unless the node's ricci carries it out.
fn request_of(order: &str, node: &str) -> Option<Command> {
    let node = NodeName::from(node);
    Some(match order {
        "fence" => Command::Fence { node },
        "acknowledge-fence" => Command::AcknowledgeFence { node, force: false },
        FORCE_ACKNOWLEDGE => Command::AcknowledgeFence { node, force: true },
        "standby" => Command::Standby { node },
        "unstandby" => Command::Unstandby { node },
        _ => return None,
    })
}

/// The commands that do the same as an action.
fn commands_of(order: &str, node: &str) -> Vec<String> {
    let on_node = |option: &str| commands::line(["ccs", "-h", node, option]);
    match order {
        "join" => vec![on_node("--start")],
        "leave" => vec![on_node("--stop")],
        "reboot" => vec![commands::line(["ssh", node, "systemctl", "reboot"])],
        "delete" => vec![commands::line(["ccs", "--rmnode", node])],
        _ => request_of(order, node).iter().map(commands::of_request).collect(),
    }
}

async fn order_page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    node: &str,
    order: &str,
    error: Option<Text>,
) -> Result<ConfirmPage, PageError> {
    let Some((heading, mut paragraphs, button)) = order_words(order, node) else { return Err(PageError::NoSuchPage) };
    app.node(cluster, node).await?;
    let warning = quorum_warning(app, cluster, &[node.to_owned()], order).await;
    let stops_all = warning.is_some();
    paragraphs = warning.map_or(paragraphs, |warning| vec![warning]);
    paragraphs.extend(consequences(app, cluster, node, order).await?);
    let back = node_address(cluster, node);
    // A confirmation, above all that a node is off, must not apply after the node has been back.
    let events = app.latest_events(cluster).await?;
    let is_return = |it: &&Event| it.kind == "cluster-formed" || (it.kind == "node-joined" && it.subject == node);
    let joined = events.iter().find(is_return).map(|event| ("joined".to_owned(), event.id.to_string()));
    let page = ConfirmPage {
        shell: form_shell(app, who, cluster, &heading, "nodes").await?,
        heading,
        paragraphs,
        action: format!("{back}/{order}"),
        button,
        danger: !matches!(order, "join" | "unstandby"),
        way_on: None,
        type_name: (stops_all || matches!(order, "acknowledge-fence" | FORCE_ACKNOWLEDGE | "delete"))
            .then(|| node.to_owned()),
        base: None,
        hidden: Vec::from_iter(joined),
        commands: commands_of(order, node),
        back,
        error,
    };
    let conf = app.known_conf(cluster.id).await?;
    if order == "fence" && conf.is_some_and(|conf| conf.node(&node.into()).is_some_and(|it| it.methods.is_empty())) {
        let why = sentence!("{node} has no fence method, so the cluster cannot power it off.", node);
        let way_on = Some(("Set up fencing".into(), at(cluster, "/set-up-fencing")));
        return Ok(ConfirmPage { way_on, ..page.refused(why.into()) });
    }
    Ok(page)
}

pub(crate) async fn order_form(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, node, order)): Path<(String, String, String)>,
) -> Page {
    render(&order_page(&app, who, &cluster, &node, &order, None).await?)
}

pub(crate) async fn order(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, node, order)): Path<(String, String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let back = node_address(&cluster, &node);
    let is_harmless = order == "join" && of_joining(&app, &cluster, std::slice::from_ref(&node)).await?.is_empty();
    if !is_harmless
        && let Some(question) =
            unconfirmed(order_page(&app, who.clone(), &cluster, &node, &order, None).await?, &fields)
    {
        return question;
    }
    let Some(command) = request_of(&order, &node) else {
        let order = NodeOrder::parse(&order).ok_or(PageError::NoSuchPage)?;
        app.order_node(&who, &cluster, &node, order).await?;
        return go(&app, &who, &back, "ok", progress(order, &node)).await;
    };
    let request = app.request(&who, &cluster, command).await?;
    if order == "acknowledge-fence"
        && request.state == RequestState::Refused
        && waits_for_fencing(&app, &cluster, &node)
    {
        return render_refused(&order_page(&app, who, &cluster, &node, FORCE_ACKNOWLEDGE, request.text).await?);
    }
    follow(&app, &who, &back, &request).await
}

/// A deletion that would be refused shows the reason instead of its button.
async fn delete_page(app: &App, who: Principal, cluster: &Cluster, node: &str) -> Result<ConfirmPage, PageError> {
    let mut page = Box::pin(order_page(app, who, cluster, node, "delete", None)).await?;
    match spoken(Box::pin(app.review_node_deletion(cluster, node)).await)? {
        Ok(lost_copies) => page.paragraphs.extend(lost_copies),
        Err(why) => {
            // Two nodes cannot rely on watchdogs alone.
            let conf = app.known_conf(cluster.id).await?.filter(|conf| conf.nodes.len() == 3);
            let device = conf.iter().flat_map(|conf| &conf.fence_devices).find(|it| it.agent == watchdog::AGENT);
            let to = device.map(|device| at(cluster, &format!("/fence-devices/{}/delete", part(&device.name))));
            return Ok(ConfirmPage {
                way_on: to.map(|to| ("Remove watchdog fencing…".into(), to)),
                ..page.refused(why)
            });
        }
    }
    Ok(page)
}

pub(crate) async fn delete_form(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
) -> Page {
    render(&delete_page(&app, who, &cluster, &node).await?)
}

pub(crate) async fn delete(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if let Some(question) = unconfirmed(delete_page(&app, who.clone(), &cluster, &node).await?, &fields) {
        return question;
    }
    let task = app.delete_node(&who, &cluster, &node).await?;
    Ok(Redirect::to(&format!("/tasks/{task}")).into_response())
}

/// The message after nodes have accepted an action.
pub(in crate::http) fn progress(order: NodeOrder, names: &str) -> Sentence {
    match order {
        NodeOrder::Join => sentence!("Starting the cluster software on {names}…", names),
        NodeOrder::Leave => sentence!("Stopping the cluster software on {names}…", names),
        NodeOrder::Reboot => sentence!("Rebooting {names}…", names),
    }
}

/// Text before the names in the confirmation.
fn question(order: NodeOrder) -> &'static str {
    match order {
        NodeOrder::Join => "Starts the cluster software now and at boot.",
        NodeOrder::Leave => {
            "Services move to the remaining nodes. The cluster software then stops and no longer starts at boot."
        }
        NodeOrder::Reboot => {
            "All selected nodes reboot at the same time. Their services move to the remaining \
            nodes, or stop if none can run them."
        }
    }
}

async fn ask(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    order: NodeOrder,
    nodes: &[String],
) -> Result<ConfirmPage, PageError> {
    if let [node] = nodes {
        return order_page(app, who, cluster, node, order.word(), None).await;
    }
    let is_all = app.repo.nodes_of(cluster.id).await?.iter().all(|node| nodes.contains(&node.name.0));
    let stops_cluster = is_all && order == NodeOrder::Leave;
    let heading = Text::from(match stops_cluster {
        true => sentence!("Stop {clusters}", clusters = cluster.name),
        false => sentence!("{what} {name}", what = order.title(), name = nodes.join(", ")),
    });
    let warning = if stops_cluster { None } else { quorum_warning(app, cluster, nodes, order.word()).await };
    let type_name = warning.is_some().then(|| cluster.name.clone());
    let usual = if stops_cluster { STOPS_CLUSTER } else { question(order) };
    let mut paragraphs = vec![warning.unwrap_or_else(|| usual.into())];
    if order == NodeOrder::Join {
        paragraphs.extend(of_joining(app, cluster, nodes).await?);
    }
    Ok(ConfirmPage {
        shell: form_shell(app, who, cluster, &heading, "nodes").await?,
        paragraphs,
        action: at(cluster, "/nodes-order"),
        button: heading.clone(),
        heading,
        danger: true,
        way_on: None,
        type_name,
        base: None,
        hidden: std::iter::once(("order".to_owned(), order.word().to_owned()))
            .chain(nodes.iter().map(|node| ("node".to_owned(), node.clone())))
            .collect(),
        commands: match stops_cluster {
            true => vec![commands::line(["ccs", "-h", &nodes[0], "--stopall"])],
            false => nodes.iter().flat_map(|node| commands_of(order.word(), node)).collect(),
        },
        back: at(cluster, "/nodes"),
        error: None,
    })
}

pub(crate) async fn order_nodes(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let nodes = chosen(&fields, "node")?;
    let order = NodeOrder::parse(fields.text("order")).ok_or(PageError::NoSuchPage)?;
    let is_harmless = order == NodeOrder::Join && of_joining(&app, &cluster, &nodes).await?.is_empty();
    if !is_harmless && let Some(question) = unconfirmed(ask(&app, who.clone(), &cluster, order, &nodes).await?, &fields)
    {
        return question;
    }
    let results = app.order_nodes(&who, &cluster, &nodes, order).await?;
    let mut tally = Tally::default();
    for (node, result) in nodes.iter().zip(results) {
        tally.add(node.clone(), result.map_err(|error| error.text()));
    }
    let (kind, text) = tally.report(|names| progress(order, names));
    go(&app, &who, &at(&cluster, "/nodes"), kind, text).await
}
