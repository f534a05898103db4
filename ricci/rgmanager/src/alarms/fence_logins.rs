//! Shows the fence devices that expose the password of a hypervisor: they use no TLS, or accept every certificate. They
//! keep working. Each device is reported by the first node that it fences.

use std::sync::Arc;
use std::time::Duration;

use management::formats::commands::line;
use model::agents::fence_arguments::{PIN, takes_pin};
use model::conf::types::{Conf, FenceInstance, Node};
use model::ids::{NodeId, Time};
use model::sentence;
use model::status::{Alarm, AlarmKind};
use node::fencing::hypervisor::{certificate, is_on};
use tokio::sync::watch;

use super::{AlarmReport, AlarmSource, Context};

/// The command has the present key of the device, which may not respond yet.
const REPEAT_EVERY: Duration = Duration::from_mins(5);

pub(super) async fn run(context: Context, local: NodeId, mut confs: watch::Receiver<Option<Arc<Conf>>>) {
    loop {
        let conf = confs.borrow_and_update().clone();
        let devices = conf.map(|conf| exposed_devices(&conf, local)).unwrap_or_default();
        let mut alarms = Vec::new();
        for device in &devices {
            alarms.extend(Box::pin(alarm(device, context.clock.now())).await);
        }
        if context.reports.send(AlarmReport::Found(AlarmSource::FenceLogins, alarms)).await.is_err() {
            return;
        }
        tokio::select! {
            changed = confs.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(REPEAT_EVERY), if !devices.is_empty() => {}
        }
    }
}

fn exposed_devices(conf: &Conf, local: NodeId) -> Vec<FenceInstance> {
    let is_unverified = |it: &FenceInstance| takes_pin(&it.agent) && it.pin().is_none() && is_on(it, "ssl_insecure");
    let of_node = |node: &Node| Vec::from_iter(node.methods.iter().flat_map(|method| method.devices.clone()));
    let mut all = Vec::from_iter(conf.nodes.iter().flat_map(|node| of_node(node).into_iter().map(|it| (node.id, it))));
    all.retain(|(_, device)| device.lacks_tls() || is_unverified(device));
    all.sort_by_key(|(node, device)| (device.device.clone(), *node));
    all.dedup_by_key(|(_, device)| device.device.clone());
    all.into_iter().filter(|(node, _)| *node == local).map(|(_, device)| device).collect()
}

async fn alarm(instance: &FenceInstance, now: Time) -> Option<Alarm> {
    let device = &instance.device;
    let mut with_tls = instance.clone();
    with_tls.arguments.insert(0, ("ssl".to_owned(), "1".to_owned()));
    let presented = certificate(&with_tls).await;
    let command = |option: &str| line(["ccs", "--setfencedev", device, option]);
    let cause = if instance.lacks_tls() {
        sentence!("Fence device {device} sends its password without TLS", device)
    } else {
        sentence!("Fence device {device} sends its password without verifying the certificate", device)
    };
    let remedy = match presented {
        Some(it) => sentence!(
            "Check that its certificate has the SHA-256 fingerprint {fingerprint}.",
            fingerprint = it.fingerprint
        )
        .with_command(sentence!("Then run:"), command(&format!("{PIN}={}", it.pin))),
        None if instance.lacks_tls() => sentence!("Check that the device serves TLS on its port.")
            .with_command(sentence!("Then run:"), command("ssl=1")),
        // A device that does not respond is a problem of its own.
        None => return None,
    };
    Some(Alarm::new(AlarmKind::Certificate, cause, remedy, now))
}
