//! Rules for planned work on the network.

use super::{Context, Rule};
use crate::agents::sbd;
use crate::conf::cluster::network_work::{INTERRUPTION, INTERRUPTION_S_MAX};
use crate::conf::types::Resource;
use crate::sentence;

pub(super) const RULES: &[Rule] = &[check_network_work];

/// DRBD and sbd have their own timeouts, after which a node is fenced or reset.
fn check_network_work(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let (Some(conf), Some(totem)) = (&reading.conf, ctx.document.select("/cluster/totem").first().copied()) else {
        return;
    };
    let Some(work) = conf.totem.work else { return };
    let place = ctx.document.attribute_place(totem, INTERRUPTION);
    if !(1..=INTERRUPTION_S_MAX).contains(&work.interruption_s) {
        let text = sentence!("a planned network interruption must last between 1 s and 30 minutes");
        ctx.error("network-work", place.clone(), text, "stop the cluster for this work: ccs -h NODE --stopall");
    }
    let is_drbd = |resource: &Resource| {
        let agent = ["type", "agent"].iter().find_map(|name| resource.attributes.get(*name));
        resource.kind == "drbd" || agent.is_some_and(|agent| agent.ends_with("drbd"))
    };
    let has_drbd = reading.resources.iter().any(|located| is_drbd(&located.resource));
    let has_sbd = conf.fence_devices.iter().any(|device| device.agent == sbd::AGENT);
    if let Some(program) = has_drbd.then_some("DRBD").or(has_sbd.then_some("SBD")) {
        let text = sentence!("{program} would fence a node during planned work on the network", program);
        ctx.error("network-work", place, text, "stop the cluster for this work: ccs -h NODE --stopall");
    }
}
