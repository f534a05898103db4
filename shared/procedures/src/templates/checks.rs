//! The further client checks of a new service: one for a page that needs its back end, and one for each other port on
//! which its server answers. They report, and judge planned work. They cause no recovery.

use std::net::IpAddr;

use management::formats::page::Page;
use management::wire::servers::{InspectServer, Port, PortAnswer, Profile};
use model::agents::servers::unit_of;
use model::conf::Document;
use model::conf::edit::{AttributeChanges, Edit, ResourceSpec, ServiceSpec};
use model::conf::services::client_checks::{CHECKS_MAX, CheckKind, ClientCheck, ELEMENT};
use model::conf::services::start_order;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::{Sentence, Text};

use super::input::{ServiceFromTemplate, ServiceTemplate, resource};
use crate::runner::cluster::{Cluster, model};
use crate::runner::context::Context;
use crate::runner::entries::FieldError;
use crate::runner::failure::{Failure, Result};

fn is_web(wanted: &ServiceFromTemplate) -> bool {
    matches!(wanted.template, ServiceTemplate::Apache | ServiceTemplate::Nginx)
}

/// The other servers have one protocol, which their first check speaks.
fn has_further_checks(wanted: &ServiceFromTemplate) -> bool {
    is_web(wanted) || matches!(wanted.template, ServiceTemplate::Systemd | ServiceTemplate::Script)
}

/// For the review.
pub fn announcement(wanted: &ServiceFromTemplate) -> Option<Sentence> {
    (has_further_checks(wanted) && wanted.ip().is_some()).then(|| {
        sentence!(
            "After the service starts, a client check is added for each of its other open ports. These checks \
             only report failures and do not trigger a recovery."
        )
    })
}

pub(super) fn fault(wanted: &ServiceFromTemplate) -> Option<FieldError> {
    let text = match Page::parse(wanted.page.as_deref()?) {
        _ if !has_further_checks(wanted) => sentence!("this template does not support a client check of a web page"),
        _ if wanted.listen().is_none() => sentence!("{parameter} is required", parameter = "address"),
        parsed => parsed.err()?,
    };
    Some(FieldError::new("page", text))
}

fn reporting(wanted: &ServiceFromTemplate, (kind, port): (CheckKind, u16), more: &[(&str, &str)]) -> ResourceSpec {
    let address = wanted.checked_address();
    let port = port.to_string();
    let common = [("type", kind.name()), ("address", &address), ("port", &port), ("on_failure", "report")];
    resource(ELEMENT, &[&common, more].concat(), Vec::new())
}

/// `first`: the type and the port of the service's first check, which a mere path shares.
pub(super) fn of_page(wanted: &ServiceFromTemplate, first: Option<(CheckKind, u16)>) -> Option<ResourceSpec> {
    let Page { has_tls, host, port, path } = Page::parse(wanted.page.as_deref()?).ok()?;
    let first = first.filter(|_| has_tls.is_none());
    let has_tls = has_tls.unwrap_or(matches!(first, Some((CheckKind::Https, _) | (_, 443))));
    let kind = if has_tls { CheckKind::Https } else { CheckKind::Http };
    let port = port.or(first.map(|(_, port)| port)).or(kind.port())?;
    // A redirection to HTTPS or to a login has not reached the back end.
    let own = [("name", "page"), ("path", &path), ("host", &host.unwrap_or_default()), ("status", "200-299")];
    Some(reporting(wanted, (kind, port), &own))
}

/// Finds out what the ports of running servers answer at the address of their service.
pub(crate) struct PortTest<'a> {
    pub(crate) units: &'a [String],
    pub(crate) address: Option<IpAddr>,
    pub(crate) is_web: bool,
    pub(crate) owner: &'a NodeName,
    /// Sends the requests. If that is another node, a port behind a firewall gets no check.
    pub(crate) client: &'a NodeName,
}

impl PortTest<'_> {
    pub(crate) async fn run(&self, cluster: &dyn Cluster) -> Result<(Vec<Port>, Vec<PortAnswer>)> {
        let Self { units, address, is_web, owner, client } = *self;
        let listing = InspectServer { running: true, ..InspectServer::default() };
        let running = cluster.call(owner, calls::INSPECT_SERVER, &listing).await?.running.unwrap_or_default();
        let is_own = |server: &Profile| units.iter().any(|unit| *unit == server.unit || server.parts.contains(unit));
        let ports: Vec<_> = running.into_iter().filter(is_own).flat_map(|server| server.ports).collect();
        if ports.is_empty() {
            return Ok((ports, Vec::new()));
        }
        let requests = InspectServer { address, ports, is_web, ..InspectServer::default() };
        let answers = cluster.call(client, calls::INSPECT_SERVER, &requests).await?.answers;
        Ok((requests.ports, answers))
    }
}

fn name_of(answer: &PortAnswer) -> String {
    format!("{}-{}", answer.kind.name(), answer.port)
}

/// The answers that prove more than these checks; those of a protocol first.
pub(crate) fn beyond<'a>(answers: &'a [PortAnswer], checks: &[ClientCheck]) -> Vec<&'a PortAnswer> {
    let covers = |check: &ClientCheck, answer: &PortAnswer| {
        check.port == Some(answer.port) && (check.kind != CheckKind::Tcp || answer.kind == CheckKind::Tcp)
    };
    let mut new: Vec<_> = answers.iter().filter(|answer| !checks.iter().any(|check| covers(check, answer))).collect();
    new.sort_by_key(|answer| (answer.kind == CheckKind::Tcp, answer.port));
    new.dedup();
    new
}

/// Adds the checks to the running service. Returns what an administrator should know of them.
pub(super) async fn add_for_ports(
    ctx: &Context<'_>,
    wanted: &ServiceFromTemplate,
    name: &ServiceName,
) -> Result<Vec<Text>> {
    if announcement(wanted).is_none() {
        return Ok(Vec::new());
    }
    let conf = model(&ctx.cluster.conf().await?)?;
    let view = ctx.cluster.view().await;
    let owner = view.live().and_then(|status| status.service(name)?.owner.as_ref());
    let Some((service, owner)) = conf.service(name).zip(owner) else { return Ok(Vec::new()) };
    let units: Vec<String> = start_order::start_order(service).into_iter().filter_map(unit_of).collect();
    let nodes = ctx.cluster.nodes().await?;
    let client = nodes.iter().find(|node| *node != owner && view.is_member(node)).unwrap_or(owner);
    let test = PortTest { units: &units, address: wanted.ip(), is_web: is_web(wanted), owner, client };
    let (ports, answers) = match test.run(ctx.cluster).await {
        Err(error @ Failure::Ricci(_)) => {
            return Ok(vec![
                sentence!("the other ports of the service were not tested: {why}", why = error.text()).into(),
            ]);
        }
        other => other?,
    };
    let new = beyond(&answers, &service.checks);
    let added = &new[..new.len().min(CHECKS_MAX.saturating_sub(service.checks.len()))];
    let checked: Vec<u16> =
        service.checks.iter().filter_map(|it| it.port).chain(added.iter().map(|it| it.port)).collect();
    let left: Vec<Port> = ports.into_iter().filter(|port| !checked.contains(&port.number)).collect();
    let list = |answers: &[&PortAnswer]| answers.iter().map(|it| name_of(it)).collect::<Vec<_>>().join(", ");
    let mut said = Vec::new();
    if !added.is_empty() {
        let message = sentence!("added report-only client checks: {names}", names = list(added));
        ctx.change_conf(message.clone(), &|text| Ok(Vec::from_iter(edit(text, wanted, name, added)))).await?;
        said.push(message);
    }
    if !left.is_empty() {
        let ports = Profile { ports: left, ..Profile::default() }.ports_text();
        said.push(sentence!("these ports have no client check: {ports}", ports));
    }
    if wanted.page.is_none() && answers.iter().any(|answer| answer.kind.has("path")) {
        said.push(sentence!(
            "to also monitor the back end of the web server, add a client check for a page that works only \
                 when the back end does"
        ));
    }
    Ok(said.into_iter().map(Text::from).collect())
}

fn edit(text: &str, wanted: &ServiceFromTemplate, name: &ServiceName, added: &[&PortAnswer]) -> Option<Edit> {
    let mut resources = ServiceSpec::read(&Document::parse(text).0, name)?.resources;
    for answer in added {
        // A site that is installed later turns a 404 into a page.
        let status = answer.status.map(|status| format!("200-399,{status}")).unwrap_or_default();
        let check = reporting(wanted, (answer.kind, answer.port), &[("name", &name_of(answer)), ("status", &status)]);
        resources.extend((!resources.contains(&check)).then_some(check));
    }
    Some(Edit::SetService { name: name.clone(), attributes: AttributeChanges::new(), resources: Some(resources) })
}
