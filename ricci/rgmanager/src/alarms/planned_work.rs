//! Shows the servers that are down for planned work. Their services stay started meanwhile.

use std::collections::BTreeMap;

use model::ids::ServiceName;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind};
use tokio::sync::watch;

use super::{AlarmReport, AlarmSource, Context};

pub(crate) type DownServers = watch::Receiver<BTreeMap<String, (ServiceName, Sentence)>>;

pub(super) async fn run(Context { node, clock, reports }: Context, mut down: DownServers) {
    while down.changed().await.is_ok() {
        let alarm = |(service, work): &(ServiceName, Sentence)| {
            let name = service.bare();
            let cause = sentence!("{name} is interrupted on {node}, because {work}", name, node, work);
            let remedy = sentence!(
                "Wait for the operation that interrupts the service to finish, or relocate the service to another \
                 node"
            );
            Alarm { service: Some(service.clone()), ..Alarm::new(AlarmKind::Other, cause, remedy, clock.now()) }
        };
        let alarms = down.borrow().values().map(alarm).collect();
        if reports.send(AlarmReport::Found(AlarmSource::PlannedWork, alarms)).await.is_err() {
            return;
        }
    }
}
