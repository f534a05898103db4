//! Placement rules, the capacity and attributes of nodes, and rebalancing.

use axum::extract::State;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::conf::edit::{AttributeChanges, Edit};
use model::conf::services::placement::{Condition, Dimension, PlacementRule, read_names};
use model::conf::types::{Conf, Node};
use model::ids::{NodeName, ServiceName};
use model::placement::why::Assumption;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{ClusterStatus, Command};
use views::components::form_errors::{FormErrors, explain};
use views::placement::rules::{CapacityLine, PlacementPage, RebalancePage, RuleLine, unmet};

use crate::http::configuration::conf::{WorkingConf, frame, known};
use crate::http::health::predictions_panel::assuming;
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, render, snapshot};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::services::request_verbs::request_each;
use crate::http::session::PostedForm;

fn attributes_text(node: &Node) -> String {
    node.attributes.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ")
}

fn capacity_line(conf: &Conf, node: &Node, status: Option<&ClusterStatus>, sent: &Fields) -> CapacityLine {
    let field = |stem: &str, stored: Option<String>| {
        let name = format!("{stem}-{}", node.name);
        if sent.checked(&name) { sent.text(&name).to_owned() } else { stored.unwrap_or_default() }
    };
    let services = status.map(|status| status.services.as_slice()).unwrap_or_default();
    let there = services.iter().filter(|service| service.owner.as_ref() == Some(&node.name));
    let demands: Vec<_> = there.filter_map(|service| Some(conf.service(&service.name)?.rules.demand)).collect();
    let [memory, cpus] = Dimension::ALL.map(|it| it.write(demands.iter().filter_map(|demand| demand.of(it)).sum()));
    CapacityLine {
        name: node.name.to_string(),
        memory: field("memory", node.capacity.text(Dimension::Memory)),
        cpus: field("cpus", node.capacity.text(Dimension::Cpus)),
        attributes: field("attributes", Some(attributes_text(node))),
        used: match status {
            Some(_) => sentence!("memory: {memory}, processors: {cpus}", memory, cpus).into(),
            None => "unknown".into(),
        },
    }
}

async fn page(
    app: &App,
    who: Principal,
    known: WorkingConf,
    sent: &Fields,
    errors: FormErrors,
) -> Result<PlacementPage, PageError> {
    let conf = &known.conf;
    let snapshot = snapshot(app, &known.cluster);
    let line = |rule: &PlacementRule| RuleLine {
        text: rule.sentence().into(),
        value: serde_json::to_string(rule).unwrap_or_default(),
        unmet: snapshot.live().and_then(|status| unmet(rule, conf, status)),
    };
    let findings = app.load_conf(&known.stored).findings;
    let warnings = findings.iter().filter(|it| matches!(it.rule.as_str(), "rules-contradict" | "rule-unmet"));
    let warnings = warnings.map(explain).collect();
    let rules = conf.placement_rules().iter().map(line).collect();
    let nodes = conf.nodes.iter().map(|node| capacity_line(conf, node, snapshot.live(), sent)).collect();
    let services = conf.services.iter().filter(|it| !it.copies).map(|it| it.name.to_string()).collect();
    let (shell, head) = frame(app, who, &known.cluster, "placement").await?;
    Ok(PlacementPage {
        shell,
        head,
        base: known.base(),
        rules,
        warnings,
        nodes,
        services,
        sent: sent.pairs().to_vec(),
        errors,
    })
}

pub(in crate::http) async fn show(State(app): State<App>, who: Principal, known: WorkingConf) -> Page {
    render(&page(&app, who, known, &Fields::default(), FormErrors::default()).await?)
}

/// The edits that a form asks for, and the message of the new version.
type FormParser = fn(&Fields, &Conf) -> Result<(Vec<Edit>, Sentence), AppError>;

async fn save(app: App, cluster: Cluster, PostedForm { who, fields }: PostedForm, read: FormParser) -> Page {
    let result = async {
        let base = fields.base()?;
        let (edits, message) = read(&fields, &known(&app, &who, &cluster.name).await?.conf)?;
        let done = app.change_placement(&who, &cluster, base, &message, |_| Ok(edits.clone())).await?;
        Ok(NextPage::placement(&cluster, at(&cluster, "/placement"), "Placement rules changed", (&fields, base), done))
    };
    let next = result.await;
    let form = async |who, errors| {
        let known = known(&app, &who, &cluster.name).await?;
        page(&app, who, known, &fields, errors).await
    };
    respond(&app, who, next, form).await
}

fn added(rule: PlacementRule) -> (Vec<Edit>, Sentence) {
    let message = sentence!("placement rule added: {rule}", rule = rule.sentence());
    (vec![Edit::AddRule { rule }], message)
}

fn read_relation(fields: &Fields, conf: &Conf) -> Result<(Vec<Edit>, Sentence), AppError> {
    let exists = |name: &ServiceName| conf.service(name).is_some();
    // Pages show virtual machines without `vm:`.
    let complete = |name: ServiceName| {
        let guest = ServiceName::from(format!("vm:{}", name.bare()));
        if !exists(&name) && exists(&guest) { guest } else { name }
    };
    let typed = fields.all("names").join(", ").replace(['\u{ff0c}', '\u{3001}'], ",");
    let mut services: Vec<ServiceName> = read_names(&typed, exists).into_iter().map(complete).collect();
    if let Some(first) = fields.optional("first").map(|name| ServiceName::parse(&name)) {
        let place = services.iter().position(|service| *service == first);
        let place =
            place.ok_or_else(|| AppError::field("first", sentence!("select {first}, too", first = first.bare())))?;
        services[..=place].rotate_right(1);
    }
    if services.len() < 2 {
        return Err(AppError::field("names", "select at least two services"));
    }
    Ok(added(match fields.text("relation") {
        "together" => PlacementRule::Together { services },
        relation => PlacementRule::Apart { services, always: relation == "always-apart" },
    }))
}

fn read_condition(fields: &Fields, _: &Conf) -> Result<(Vec<Edit>, Sentence), AppError> {
    let (Some(attribute), Some(value)) = (fields.optional("attribute"), fields.optional("value")) else {
        return Err(AppError::field("attribute", "enter a node attribute and a value"));
    };
    let condition = match fields.text("comparison") {
        "at_least" => Condition { attribute, equals: None, at_least: fields.number("value", sentence!("the value"))? },
        _ => Condition { attribute, equals: Some(value), at_least: None },
    };
    let service = ServiceName::parse(fields.text("service"));
    Ok(added(match fields.text("strength") {
        "require" => PlacementRule::Require { service, condition },
        _ => PlacementRule::Prefer { service, condition },
    }))
}

fn read_deletion(fields: &Fields, _: &Conf) -> Result<(Vec<Edit>, Sentence), AppError> {
    let rule: PlacementRule = serde_json::from_str(fields.text("rule"))
        .map_err(|_| AppError::Conflict("the form does not specify a rule; reload the page".into()))?;
    let message = sentence!("placement rule deleted: {rule}", rule = rule.sentence());
    Ok((vec![Edit::RemoveRule { rule }], message))
}

/// Only the fields that differ from the configuration become edits.
fn read_nodes(fields: &Fields, conf: &Conf) -> Result<(Vec<Edit>, Sentence), AppError> {
    let mut edits = Vec::new();
    for node in &conf.nodes {
        let changed = |stem: &str, stored: String| {
            let name = format!("{stem}-{}", node.name);
            (fields.checked(&name) && fields.text(&name) != stored).then(|| fields.text(&name).to_owned())
        };
        let amount = |it: Dimension| {
            Some((it.name().to_owned(), Some(changed(it.name(), node.capacity.text(it).unwrap_or_default())?)))
        };
        let attributes: AttributeChanges = Dimension::ALL.into_iter().filter_map(amount).collect();
        if !attributes.is_empty() {
            edits.push(Edit::SetNode { name: node.name.clone(), attributes, altname: None });
        }
        if let Some(text) = changed("attributes", attributes_text(node)) {
            edits.push(Edit::SetNodeAttributes { node: node.name.clone(), attributes: read_attributes(node, &text)? });
        }
    }
    if edits.is_empty() {
        return Err(AppError::Conflict("no field was changed".into()));
    }
    Ok((edits, sentence!("capacity or attributes of nodes changed")))
}

fn read_attributes(node: &Node, text: &str) -> Result<AttributeChanges, AppError> {
    let mut changes: AttributeChanges = node.attributes.keys().map(|name| (name.clone(), None)).collect();
    for pair in text.split([',', '\u{ff0c}']).map(str::trim).filter(|pair| !pair.is_empty()) {
        let Some((name, value)) = pair.split_once('=').filter(|(_, value)| !value.contains('=')) else {
            let text = sentence!("write the attributes of {node} as name=value, separated by commas", node = node.name);
            return Err(AppError::field("attributes", text));
        };
        changes.insert(name.trim().to_owned(), Some(value.trim().trim_matches('"').to_owned()));
    }
    Ok(changes)
}

pub(in crate::http) async fn add_relation(State(app): State<App>, cluster: Cluster, posted: PostedForm) -> Page {
    Box::pin(save(app, cluster, posted, read_relation)).await
}

pub(in crate::http) async fn add_condition(State(app): State<App>, cluster: Cluster, posted: PostedForm) -> Page {
    Box::pin(save(app, cluster, posted, read_condition)).await
}

pub(in crate::http) async fn delete(State(app): State<App>, cluster: Cluster, posted: PostedForm) -> Page {
    Box::pin(save(app, cluster, posted, read_deletion)).await
}

pub(in crate::http) async fn set_nodes(State(app): State<App>, cluster: Cluster, posted: PostedForm) -> Page {
    Box::pin(save(app, cluster, posted, read_nodes)).await
}

pub(in crate::http) async fn rebalance_form(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    let told = app.predict(&cluster, &Assumption::Rebalance).await;
    let requests = told.as_ref().map(|told| told.what.requests()).unwrap_or_default();
    let target = |request: &Command| match request {
        Command::Migrate { service, to } | Command::Relocate { service, to: Some(to) } => {
            Some((service.to_string(), to.to_string()))
        }
        _ => None,
    };
    let moves = requests.iter().filter_map(target).collect();
    let commands = requests.iter().map(management::formats::commands::of_request).collect();
    let what_if = assuming(Text::from("If you rebalance now"), told)?;
    let (shell, head) = frame(&app, who, &cluster, "placement").await?;
    render(&RebalancePage { shell, head, what_if, moves, commands })
}

/// Sends the moves that the page has shown. The cluster checks each of them again.
pub(in crate::http) async fn rebalance(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let names = app.select_services(&cluster, &fields.all("service"), "").await?;
    let nodes: Vec<(ServiceName, String)> =
        fields.all("service").iter().map(|name| ServiceName::parse(name)).zip(fields.all("node")).collect();
    let command = |name: &ServiceName| {
        let (_, node) = nodes.iter().find(|(service, _)| service == name)?;
        Some(Command::move_to(name.clone(), NodeName(node.clone())))
    };
    let commands: Option<Vec<Command>> = names.iter().map(command).collect();
    let commands = commands.ok_or_else(|| AppError::field("node", "choose a target node"))?;
    request_each(&app, &who, &cluster, "relocate", commands).await
}
