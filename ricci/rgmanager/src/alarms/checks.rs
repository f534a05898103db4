//! Repeats the checks of `admission` while the node is a member. A difference stops nothing.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use machine::atomic_files::off_loop;
use machine::ticks;
use model::agents::sbd::SbdUse;
use model::conf::cluster::network_work;
use model::conf::types::Conf;
use model::ids::{NodeId, Time};
use model::sentence;
use model::status::{Alarm, AlarmKind};
use node::conf::store::Paths;
use node::corosync::{identity, monitor};
use node::fencing::sbd;
use node::other_managers::{self, Manager};
use tokio::sync::watch;

use super::{AlarmReport, AlarmSource, Context};

const EVERY: Duration = Duration::from_secs(3);
/// A difference counts after this many checks in a row. corosync loads a new configuration within 7 s
/// (`corosync_reload`).
const DIFFERENT_CHECKS: u32 = 4;

/// The alarm for another cluster manager.
pub(crate) fn other_manager(node: &str, Manager { name, unit, .. }: Manager, at: Time) -> Alarm {
    let cause = sentence!("{name} is running on {node}, and can start the same resources as rgmanager", name, node);
    let remedy = sentence!("Do not run another cluster manager alongside rgmanager.")
        .with_command(sentence!("Run on {host}:", host = node), format!("systemctl disable --now {unit}"));
    Alarm::new(AlarmKind::OtherManager, cause, remedy, at)
}

/// Runs until the driver ends.
pub(super) async fn run(context: Context, local: NodeId, paths: Paths, conf: watch::Receiver<Option<Arc<Conf>>>) {
    let node = context.node.as_str();
    let key = paths.corosync_key();
    let first_key = read(&key).await;
    let mut different_checks = 0;
    let mut of_corosync = Vec::new();
    loop {
        let now = context.clock.now();
        let active = conf.borrow().clone();
        let of_sbd = check_sbd(node, active.as_deref(), now).await;
        // While corosync does not respond, the last result counts.
        if let (Some(conf), Ok(running)) = (active, monitor::runtime_conf(identity::DEADLINE).await) {
            let difference = identity::difference(&conf, &running, local)
                .map(|it| it.alarm(node, (&conf, &running), &paths.corosync_conf, now))
                .or_else(|| identity::other_times(node, &conf, &running, now));
            different_checks = if difference.is_some() { DIFFERENT_CHECKS.min(different_checks + 1) } else { 0 };
            of_corosync = Vec::from_iter(difference.filter(|_| different_checks == DIFFERENT_CHECKS));
            let first = conf.nodes.iter().map(|node| node.id).find(|id| running.has_member(*id));
            of_corosync.extend(overdue_work(node, &conf, now).filter(|_| first == Some(local)));
            of_corosync.extend(match read(&key).await {
                _ if !identity::uses_key_file(&running) => None,
                None => Some(identity::missing_key(node, &key, now)),
                present => {
                    (first_key.is_some() && present != first_key).then(|| identity::replaced_key(node, &key, now))
                }
            });
        }
        let manager = off_loop(other_managers::running).await.map(|manager| other_manager(node, manager, now));
        let alarms = manager.into_iter().chain(of_corosync.iter().cloned()).chain(of_sbd).collect();
        if context.reports.send(AlarmReport::Found(AlarmSource::Checks, alarms)).await.is_err() {
            return;
        }
        ticks::sleep(EVERY).await;
    }
}

/// Planned work on the network does not end by itself, because the network may still be down.
fn overdue_work(node: &str, conf: &Conf, now: Time) -> Option<Alarm> {
    let until = conf.totem.work.map(|work| work.until).filter(|until| *until < now)?;
    let failover = network_work::slowest_failover_ms(conf).div_ceil(1000);
    let cause =
        sentence!("The time for the work on the network is over, and a failover can still take {failover} s", failover);
    let advice = sentence!("If the work is done, run on {host}:", host = node);
    let command = format!("ccs -h {} --networkwork end", model::rhel6_text::shell_word(node));
    Some(Alarm::new(AlarmKind::Other, cause, Alarm::remedy_with(advice, command), until))
}

/// `fence_sbd` reports success even if no daemon reads the message.
pub(crate) async fn check_sbd(node: &str, conf: Option<&Conf>, at: Time) -> Option<Alarm> {
    SbdUse::of_node(conf?.nodes.iter().find(|one| one.name.as_str() == node)?)?;
    let daemon = off_loop(sbd::daemon).await;
    if daemon.is_running && daemon.is_armed {
        return None;
    }
    let cause = unarmed_sbd(node, daemon.is_running);
    let remedy = sentence!("Check SBD on the Storage page.")
        .with_command(sentence!("Or use:"), format!("ccs -h {node} --lsstorage"));
    Some(Alarm::new(AlarmKind::Other, cause, remedy, at))
}

fn unarmed_sbd(node: &str, is_running: bool) -> sentence::Sentence {
    match is_running {
        true => sentence!("sbd on {node} has no watchdog: fencing would not reset a hung node", node),
        false => sentence!("sbd is not running on {node}: fencing would not reset the node", node),
    }
}

/// Whether `check_sbd` has raised it. Its released kind is `other`.
pub(crate) fn is_of_sbd(alarm: &Alarm) -> bool {
    [true, false].into_iter().any(|is_running| alarm.cause.has_form_of(&unarmed_sbd("", is_running)))
}

async fn read(key: &Path) -> Option<Vec<u8>> {
    tokio::fs::read(key).await.ok()
}
