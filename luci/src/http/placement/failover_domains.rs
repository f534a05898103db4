//! Failover domains: list, form and preview.

use std::collections::BTreeMap;

use axum::extract::{Path, Query, State};
use backend::app::configuration::conf::CurrentConf;
use backend::app::configuration::detach;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::conf::Document;
use model::conf::edit::{DomainNodeSpec, DomainSpec, Edit};
use model::conf::types::{Conf, Domain};
use model::ids::{DomainName, NodeName, ServiceName};
use model::placement::course::course;
use model::placement::losses::losses;
use model::sentence;
use views::components::domain_node::DomainNode;
use views::components::form_errors::FormErrors;
use views::lists::domains::{DomainsPage, OrderPanel, services_of, users};
use views::placement::failover_domains::{DomainPage, DomainPreview, DomainStatus, LossLine, domain_notes};

use super::domain_fields::{sent_domain, typed_domain};
use crate::http::configuration::conf::{WorkingConf, changed, frame, known};
use crate::http::health::predictions_panel::{AssumptionQuery, predict, predict_edit};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, form_errors, render, snapshot};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::lists::panels::{Filter, framed, moves_panel, sources};
use crate::http::session::PostedForm;

pub(in crate::http) async fn domains(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Query(filter): Query<Filter>,
) -> Page {
    let (shell, head, list) = framed(&app, who, &known.cluster, ("failover-domains", ""), &filter).await?;
    render(&DomainsPage { shell, head, list })
}

/// `None` if the domain has been deleted meanwhile.
async fn status(app: &App, who: &Principal, cluster: &Cluster, name: &str) -> Result<Option<DomainStatus>, PageError> {
    let snapshot = snapshot(app, cluster);
    let moves = moves_panel(app, who, cluster, name).await?;
    let sources = sources(app, who, cluster, &snapshot).await?;
    let services = services_of(&sources, name);
    Ok(OrderPanel::new(&sources, name).map(|order| DomainStatus { moves, order, services, if_lost: None }))
}

/// The form as it was sent, with the priorities of nodes that are not selected.
async fn sent_form(
    app: &App,
    who: Principal,
    cluster: &str,
    existing: Option<&str>,
    (fields, errors): (&Fields, FormErrors),
) -> Result<DomainPage, PageError> {
    let known = known(app, &who, cluster).await?;
    let mut page = domain_page(app, who, known, existing, &typed_domain(fields), errors).await?;
    for node in &mut page.nodes {
        let field = format!("priority-{}", node.name);
        if fields.checked(&field) {
            node.priority = fields.text(&field).to_owned();
        }
    }
    Ok(page)
}

/// A new domain starts with all nodes as members.
fn new_domain(conf: &Conf) -> DomainSpec {
    let nodes = conf.nodes.iter().map(|node| DomainNodeSpec { name: node.name.clone(), priority: None }).collect();
    DomainSpec { name: DomainName::default(), ordered: false, restricted: false, nofailback: false, nodes }
}

async fn domain_page(
    app: &App,
    who: Principal,
    known: WorkingConf,
    existing: Option<&str>,
    domain: &DomainSpec,
    errors: FormErrors,
) -> Result<DomainPage, PageError> {
    let mut names: Vec<NodeName> = known.conf.nodes.iter().map(|node| node.name.clone()).collect();
    // Includes listed nodes that have left the cluster, so that they can be removed.
    let listed = domain.nodes.iter().map(|node| node.name.clone());
    names.extend(listed.filter(|name| known.conf.node(name).is_none()).collect::<Vec<_>>());
    names.sort_by_key(|name| {
        let listed = domain.nodes.iter().find(|node| node.name == *name);
        (listed.is_none(), listed.and_then(|node| node.priority))
    });
    let nodes = names.into_iter().map(|name| {
        let listed = domain.nodes.iter().find(|node| node.name == name);
        let priority = listed.and_then(|node| node.priority).map_or_else(|| "1".into(), |p| p.to_string());
        DomainNode { member: listed.is_some(), gone: known.conf.node(&name).is_none(), priority, name: name.0 }
    });
    let nodes = nodes.collect();
    let used_by =
        Vec::from_iter(existing.into_iter().flat_map(|name| users(&known.conf, &name.into())).map(ToString::to_string));
    let model = model_of(domain);
    let preview = DomainPreview::new(&course(&known.conf, &model));
    let used = !used_by.is_empty();
    let owners = owners(app, &known.cluster);
    let has_running_service = owners.keys().any(|name| used_by.iter().any(|user| user == name.as_str()));
    let losses = losses(&known.conf, &model, &owners);
    let losses = losses.iter().map(|loss| LossLine::new(loss, used)).collect();
    let notes = domain_notes(&known.conf, &model, used || existing.is_none());
    let (mut shell, head) = frame(app, who, &known.cluster, "failover-domains").await?;
    let status = match existing {
        Some(name) => {
            shell = shell.about(name);
            shell.live = shell.live.map(|live| format!("{live},list,moves&domain={}", backend::url::part(name)));
            Box::pin(status(app, &shell.who, &known.cluster, name)).await?
        }
        None => None,
    };
    Ok(DomainPage {
        shell,
        head,
        base: known.base(),
        cluster: known.cluster.name,
        existing: existing.map(str::to_owned),
        name: domain.name.to_string(),
        ordered: domain.ordered,
        restricted: domain.restricted,
        nofailback: domain.nofailback,
        nodes,
        used_by,
        has_running_service,
        preview,
        losses,
        notes,
        status,
        what_if: None,
        errors,
    })
}

/// Where services are running now.
fn owners(app: &App, cluster: &Cluster) -> BTreeMap<ServiceName, NodeName> {
    let snapshot = snapshot(app, cluster);
    let services = snapshot.live().map(|status| status.services.as_slice()).unwrap_or_default();
    services.iter().filter_map(|service| Some((service.name.clone(), service.owner.clone()?))).collect()
}

/// The domain as the engine reads it from cluster.conf.
fn model_of(spec: &DomainSpec) -> Domain {
    let priority = |node: &DomainNodeSpec| match node.priority {
        Some(priority) if spec.ordered && (1..=100).contains(&priority) => priority,
        _ => 0,
    };
    Domain {
        name: spec.name.clone(),
        ordered: spec.ordered,
        restricted: spec.restricted,
        nofailback: spec.nofailback,
        nodes: spec.nodes.iter().map(|node| (node.name.clone(), priority(node))).collect(),
    }
}

/// Shows the form again with the predicted effect; nothing is saved.
async fn preview_domain(app: &App, who: Principal, cluster: &str, existing: Option<&str>, fields: &Fields) -> Page {
    // The script sends the form after every change, so the form can be incomplete, and no node is queried.
    if fields.text("preview") == "live" {
        return render(&sent_form(app, who, cluster, existing, (fields, FormErrors::default())).await?);
    }
    let domain = match sent_domain(fields) {
        Ok(domain) => domain,
        Err(error) => {
            let errors = form_errors(error)?;
            return render(&sent_form(app, who, cluster, existing, (fields, errors)).await?);
        }
    };
    let known = known(app, &who, cluster).await?;
    let sent = domain.clone();
    let edit = match existing {
        Some(name) => Edit::SetDomain { name: name.into(), domain: sent },
        None => Edit::AddDomain { domain: sent },
    };
    let what_if = Some(predict_edit(app, &who, &known.cluster, edit).await?);
    let page = domain_page(app, who, known, existing, &domain, FormErrors::default()).await?;
    render(&DomainPage { what_if, ..page })
}

pub(in crate::http) async fn new_domain_form(State(app): State<App>, who: Principal, known: WorkingConf) -> Page {
    let domain = new_domain(&known.conf);
    render(&domain_page(&app, who, known, None, &domain, FormErrors::default()).await?)
}

pub(in crate::http) async fn create_domain(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if fields.checked("preview") {
        return preview_domain(&app, who, &cluster.name, None, &fields).await;
    }
    let result = async {
        let domain = sent_domain(&fields)?;
        let message = sentence!("failover domain {domain} added", domain = domain.name);
        app.change_conf(&who, &cluster, fields.base()?, &message, |_| Ok(vec![Edit::AddDomain { domain }])).await
    };
    let next =
        result.await.map(|done| NextPage::version(at(&cluster, "/failover-domains"), "Failover domain added", done));
    respond(&app, who, next, |who, errors| sent_form(&app, who, &cluster.name, None, (&fields, errors))).await
}

fn stored_domain(known: &WorkingConf, name: &str) -> Result<DomainSpec, AppError> {
    let domain = known.conf.domain(&name.into());
    let domain = domain.ok_or_else(|| AppError::NoSuch { what: "failover domain", name: name.to_owned() })?;
    let nodes = domain.nodes.iter();
    Ok(DomainSpec {
        name: domain.name.clone(),
        ordered: domain.ordered,
        restricted: domain.restricted,
        nofailback: domain.nofailback,
        nodes: nodes
            .map(|(name, priority)| DomainNodeSpec {
                name: name.clone(),
                priority: domain.ordered.then_some(*priority),
            })
            .collect(),
    })
}

pub(in crate::http) async fn domain(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, name)): Path<(String, String)>,
    (Query(asked), Query(filter)): (Query<AssumptionQuery>, Query<Filter>),
) -> Page {
    let domain = stored_domain(&known, &name)?;
    let if_lost = predict(&app, &known.cluster, &asked).await?;
    let page = domain_page(&app, who, known, Some(&name), &domain, FormErrors::default()).await?;
    let status = page.status.map(|now| DomainStatus { services: now.services.filtered(&filter.q), if_lost, ..now });
    render(&DomainPage { status, ..page })
}

/// Keeps what the form cannot show: the priorities of an unordered domain, and missing or invalid ones, shown as 0.
fn with_written_priorities(document: &Document, name: &str, mut domain: DomainSpec) -> DomainSpec {
    let all = document.select("/cluster/rm/failoverdomains/failoverdomain");
    let stored =
        all.into_iter().find(|id| document.attribute(*id, "name").is_some_and(|it| it.eq_ignore_ascii_case(name)));
    let Some(stored) = stored else { return domain };
    for element in document.children_named(stored, "failoverdomainnode") {
        let written = document.attribute(element, "priority").and_then(|text| text.trim().parse::<u32>().ok());
        let is_valid = written.is_some_and(|priority| (1..=100).contains(&priority));
        let member = document.attribute(element, "name");
        if let Some(node) = domain.nodes.iter_mut().find(|node| Some(node.name.as_str()) == member)
            && (!domain.ordered || (node.priority == Some(0) && !is_valid))
        {
            node.priority = written;
        }
    }
    domain
}

pub(in crate::http) async fn edit_domain(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, name)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if fields.checked("preview") {
        return preview_domain(&app, who, &cluster.name, Some(&name), &fields).await;
    }
    let result = async {
        let base = fields.base()?;
        let domain = sent_domain(&fields)?;
        let make = |current: &CurrentConf| {
            let domain = with_written_priorities(&current.loaded.document, &name, domain.clone());
            Ok(vec![Edit::SetDomain { name: name.as_str().into(), domain }])
        };
        let message = sentence!("failover domain {name} changed", name);
        let done = app.change_placement(&who, &cluster, base, &message, make).await?;
        let what = sentence!("Failover domain {name} changed", name);
        let to = at(&cluster, &format!("/failover-domains/{}", backend::url::part(domain.name.as_str())));
        Ok(NextPage::placement(&cluster, to, what, (&fields, base), done))
    };
    let next = result.await;
    respond(&app, who, next, |who, errors| sent_form(&app, who, &cluster.name, Some(&name), (&fields, errors))).await
}

pub(in crate::http) async fn delete_domain(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, name)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let everywhere = fields.checked("detach");
    let domain = DomainName(name.clone());
    let message = sentence!("failover domain {name} deleted", name);
    let edits = |current: &CurrentConf| match everywhere {
        true => detach::domain(current, &domain),
        false => Ok(vec![Edit::RemoveDomain { name: domain.clone() }]),
    };
    let done = app.change_conf(&who, &cluster, fields.base()?, &message, edits).await?;
    changed(&app, &who, &at(&cluster, "/failover-domains"), sentence!("Failover domain {name} deleted", name), &done)
        .await
}
