//! The order of steps from keepalived to rgmanager. The cluster and its fencing run first, beside keepalived. Then
//! keepalived is killed, so that its addresses stay, and each service starts on the node that has them.

use std::collections::BTreeMap;

use imports::take_over::TakeOverStep;
use management::api::{HostOperationKind, path};
use reqwest::Method;
use shared::agents::footprint::{Thing, things};
use shared::conf::model::Service;
use shared::conf::{Document, Edit, ElementId, apply, declared};
use shared::ids::{NodeName, RequestId, ResourceName, ServiceName};
use shared::status::{Answer, ClusterStatus, Command, Request};
use shared::text::ServiceState;

use super::{Nodes, refuse, status, with_advice};
use crate::ccs::declared::{change, read};
use crate::ccs::fault::Fault;
use crate::ccs::home::Home;
use crate::ccs::options::Options;
use crate::ccs::remote::{QUICK, Remote};
use crate::ccs::target::Target;
use crate::ccs::{credentials, hosts, open_host};
use crate::console::print;

type Holders = BTreeMap<ServiceName, NodeName>;

pub(super) fn take_over(options: &Options, host: Remote) -> Result<String, Fault> {
    let missing = || Fault::usage("--take-over keepalived requires -f FILE, the result of --import-keepalived");
    let wanted = read(options.file.as_ref().ok_or_else(missing)?)?;
    let rm = wanted.select("/cluster/rm").into_iter().next().ok_or_else(missing)?;
    let of_file = Nodes::open(options, &host.address, wanted.print())?;
    holders(&of_file)?;
    if status(&host).is_none() {
        refuse("nothing was changed", &of_file.fencing_problems())?;
        start_cluster(options, &host, &wanted, rm)?;
    }
    let mut target = Target::Host(open_host(options, &host.host)?);
    let with_services = |present: &Document| {
        let mut next = present.clone();
        declared::merge(&mut next, &wanted, rm)?;
        Ok::<_, Fault>(next)
    };
    let present = Document::parse(&target.read_without_draft()?.text).0;
    let nodes = Nodes::open(options, &host.address, with_services(&present)?.print())?;
    let has_fencing = |status: &ClusterStatus| {
        let mut with_watchdog = nodes.conf.nodes.iter().filter(|node| node.watchdog_method().is_some());
        with_watchdog.all(|node| status.node(&node.name).is_some_and(|it| it.watchdog.is_some()))
    };
    nodes.wait(&host, "all nodes and their watchdogs", has_fencing)?;
    refuse("keepalived keeps running", &nodes.fencing_problems())?;
    let services = holders(&of_file)?;
    change(&mut target, options, |present| without_autostart(with_services(present)?, &services))?;

    let paused = of_file.on_all(&TakeOverStep::PauseKeepalived).and_then(|()| holders(&of_file));
    // The first error is the one to report.
    let services = paused.inspect_err(|_| drop(of_file.on_all(&TakeOverStep::ContinueKeepalived)))?;
    let mut finish = || {
        of_file.on_all(&TakeOverStep::EndKeepalived)?;
        enable(&nodes, &host, &services)?;
        change(&mut target, options, with_services)
    };
    finish().map_err(with_advice("The addresses stay, but nothing may be watching them. Run the command again."))?;
    let lines = services.iter().map(|(service, node)| format!("{service}: started {node}\n"));
    Ok(format!("{}rgmanager manages the addresses.\n", String::from_iter(lines)))
}

/// Starts the cluster of the file, without its services.
fn start_cluster(options: &Options, host: &Remote, wanted: &Document, rm: ElementId) -> Result<(), Fault> {
    let mut empty = wanted.clone();
    empty.remove(rm);
    let (home, credentials, text) = (Home::open()?, credentials(options), empty.print());
    let hosts = hosts(options, &home, &credentials);
    hosts.sync_text(&text)?;
    print(&hosts.operate_all(&text, &host.address, HostOperationKind::Start, false)?);
    Ok(())
}

/// The node that has the addresses of each service.
fn holders(nodes: &Nodes) -> Result<Holders, Fault> {
    let facts = nodes.inspect()?;
    let (mut holders, mut problems) = (Holders::new(), Vec::new());
    for service in nodes.conf.services.iter().filter(|service| !service.copies) {
        let (name, addresses) = (service.name.bare(), addresses(service));
        let holding = facts.iter().filter(|(_, facts)| addresses.iter().any(|it| facts.running.contains(*it)));
        match Vec::from_iter(holding.map(|(node, _)| node))[..] {
            _ if !service.autostart => {
                problems.push(format!("{name} is not completely translated; complete it, and set autostart=1"));
            }
            [node] => holders.extend([(service.name.clone(), node.clone())]),
            [] => problems.push(format!("no node has the addresses of {name}")),
            _ => problems.push(format!("several nodes have addresses of {name}")),
        }
    }
    refuse("the addresses cannot be taken over", &problems).map(|()| holders)
}

fn addresses(service: &Service) -> Vec<&ResourceName> {
    let resources = shared::tree::start_order(service).into_iter();
    let addresses = resources.filter(|it| things(it).iter().any(|thing| matches!(thing, Thing::Address(_))));
    addresses.map(|resource| &resource.name).collect()
}

fn without_autostart(mut conf: Document, services: &Holders) -> Result<Document, Fault> {
    for name in services.keys() {
        let attributes = [("autostart".to_owned(), Some("0".to_owned()))].into();
        apply(&mut conf, &Edit::SetService { name: name.clone(), attributes, resources: None })?;
    }
    Ok(conf)
}

fn enable(nodes: &Nodes, host: &Remote, services: &Holders) -> Result<(), Fault> {
    let runs = |status: &ClusterStatus, name| status.service(name).is_some_and(|it| it.state == ServiceState::Started);
    let has_copies = |status: &ClusterStatus| {
        let copy_runs = |needed, node| status.service(needed).is_some_and(|it| it.running_on().contains(&node));
        let needs = |name| nodes.conf.service(name).into_iter().flat_map(|service| &service.needs);
        services.iter().all(|(name, node)| needs(name).all(|needed| copy_runs(needed, node)))
    };
    let before = nodes.wait(host, "the servers that keepalived tracked", has_copies)?;
    for (service, node) in services.iter().filter(|(name, _)| !runs(&before, name)) {
        let command = Command::Enable { service: service.clone(), on: Some(node.clone()), by_domain: false };
        let origin = format!("{} with ccs --take-over", crate::operator());
        let request = Request { id: RequestId(uuid::Uuid::new_v4().to_string()), command, origin };
        let _: Answer = host.fetch(Method::POST, path::REQUESTS, Some(&request), QUICK)?;
    }
    nodes.wait(host, "the services to start", |status| services.keys().all(|name| runs(status, name))).map(drop)
}
