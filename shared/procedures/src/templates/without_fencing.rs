//! A template with `require_fencing=0`: its refusal, its warning, and the gateway as a connectivity target. Also offers
//! the option in a cluster without fence methods.

use std::net::IpAddr;

use management::formats::commands;
use management::setup::review::{error, warning};
use model::conf::cluster::gateway;
use model::conf::edit::{Edit, ServiceSpec};
use model::conf::types::Conf;
use model::conf::view;
use model::sentence;
use model::sentence::Sentence;

use super::findings::{RespondingNode, those};
use super::{Review, ServiceFromTemplate, ServiceTemplate};
use crate::runner::cluster::{edited, model};
use crate::runner::failure::{Failure, Result};

/// The value of `gateway` that declines the proposal.
const NO_GATEWAY: &str = "none";

/// The gateway that the administrator has entered.
pub(super) fn entered_gateway(wanted: &ServiceFromTemplate) -> Option<IpAddr> {
    wanted.gateway.as_deref()?.parse().ok()
}

pub(super) fn wants_gateway(wanted: &ServiceFromTemplate) -> bool {
    wanted.skips_fencing() && !wanted.gateway.as_deref().is_some_and(|text| text.eq_ignore_ascii_case(NO_GATEWAY))
}

/// Refuses entries that do not fit `require_fencing`, before the rules of cluster.conf report them by line.
pub(super) fn check(wanted: &ServiceFromTemplate, text: &str, service: &ServiceSpec) -> Result<()> {
    if !wanted.skips_fencing() {
        return match wanted.gateway {
            Some(_) => Err(Failure::field(
                "gateway",
                sentence!("a gateway can be specified only for a service that fails over without fencing"),
            )),
            None => Ok(()),
        };
    }
    let conf = view::read(&edited(text, &[Edit::AddService { service: service.clone() }])?).0;
    let Some(conf) = conf else { return Ok(()) };
    if let Some(why) = conf.service(&service.name).and_then(|own| conf.why_fencing_is_required(own)) {
        let text = sentence!("{service} needs fencing: {why}", service = wanted.name, why);
        return Err(Failure::field("require_fencing", text));
    }
    let Some(address) = wanted.gateway.as_ref().filter(|_| wants_gateway(wanted)) else { return Ok(()) };
    let fault = match entered_gateway(wanted) {
        None => sentence!("{address} is not an IP address", address),
        Some(_) if !gateway::is_missing(&conf) => {
            sentence!(
                "no gateway is needed, because the service uses the connectivity targets that the cluster already has"
            )
        }
        Some(_) => return Ok(()),
    };
    Err(Failure::field("gateway", fault))
}

/// Adds the warning and the gateway, or the offer. `conf` has the new service.
pub(super) fn add(wanted: &ServiceFromTemplate, conf: &Conf, hosts: &[RespondingNode<'_>], review: &mut Review) {
    if !wanted.skips_fencing() {
        review.offer = offer(wanted, conf, &review.creation.service).map(Into::into);
        return;
    }
    review.add(vec![warning(
        sentence!("Without fencing, the server can run on two nodes while they are cut off from each other"),
        sentence!(
            "Make sure that the server writes no data that clients need, and runs no job that must run only once."
        ),
    )]);
    let Some(gateway) = choose_gateway(wanted, conf, hosts) else { return };
    // A node that reaches no target takes nothing over.
    match those(hosts, |facts| facts.gateway != Some(gateway)) {
        Some(nodes) if wanted.gateway.is_some() => review.add(vec![error(
            sentence!("{gateway} does not answer pings from {nodes}", gateway, nodes),
            sentence!("As the gateway, enter a router or server that answers pings, or enter the word none."),
        )]),
        Some(_) => {}
        None => {
            review.add_correction(gateway_change(gateway));
            review.creation.gateway = Some(gateway);
        }
    }
}

pub(crate) fn gateway_change(gateway: IpAddr) -> Sentence {
    sentence!(
        "Add the gateway {gateway} as a connectivity target, so that services run on a node that reaches it",
        gateway
    )
}

fn choose_gateway(wanted: &ServiceFromTemplate, conf: &Conf, hosts: &[RespondingNode<'_>]) -> Option<IpAddr> {
    if !wants_gateway(wanted) || !gateway::is_missing(conf) {
        return None;
    }
    let found = hosts.first().and_then(|(_, facts)| facts.gateway);
    entered_gateway(wanted).or(found.filter(|_| gateway::is_proposed(conf)))
}

/// Databases and file servers qualify with local data, but their clients would lose what they wrote.
fn offer(wanted: &ServiceFromTemplate, conf: &Conf, service: &ServiceSpec) -> Option<Sentence> {
    use ServiceTemplate::{Apache, Nginx, Script, Systemd};
    let is_open = wanted.require_fencing.is_none() && conf.nodes.len() > 1 && !conf.has_fence_methods();
    let suits = matches!(wanted.template, Apache | Nginx | Script | Systemd)
        && conf.why_fencing_is_required(conf.service(&service.name)?).is_none();
    (is_open && suits).then(|| {
        let in_console = sentence!(
            "The cluster has no fencing, so {name} stays down when its node fails. Because the service has no \
                 shared data, you can choose “without fencing” in the Fail over field below.",
            name = wanted.name
        );
        let with_ccs = sentence!(
            "The cluster has no fencing, so {name} stays down when its node fails. It has no shared data and can fail over without fencing. To allow that later, run: {command}",
            name = wanted.name,
            command = commands::line(["ccs", "--setservice", wanted.name.as_str(), "require_fencing=0"])
        );
        wanted.remedy(in_console, with_ccs)
    })
}

/// The edits that add the gateway, unless the configuration `text` has got such a target since the review.
pub(super) fn target_edits(address: IpAddr, text: &str) -> Vec<Edit> {
    model(text).map(|conf| gateway::edits(&conf, address)).unwrap_or_default()
}
