//! Shows the servers whose drop-ins cannot be written. systemd may start or restart them on its own.

use model::sentence;
use model::status::{Alarm, AlarmKind};
use tokio::sync::watch;

use super::{AlarmReport, AlarmSource, Context};
use crate::resources::units::drop_ins::Faults;

/// A systemd that hangs is a fault of every server. Other alarms of the node must find room.
const ALARMS_MAX: usize = 5;

pub(super) async fn run(Context { node, clock, reports }: Context, mut faults: watch::Receiver<Faults>) {
    faults.mark_changed();
    while faults.changed().await.is_ok() {
        let alarm = |(unit, why): (&String, &String)| {
            let cause = sentence!("{node} cannot write the systemd drop-in files for {unit}: {why}", node, unit, why);
            let remedy = sentence!(
                "Fix the cause. Until you do, systemd may start or restart the unit outside the control of \
                     the cluster"
            );
            Alarm::new(AlarmKind::Other, cause, remedy, clock.now())
        };
        let alarms = faults.borrow().iter().take(ALARMS_MAX).map(alarm).collect();
        if reports.send(AlarmReport::Found(AlarmSource::DropIns, alarms)).await.is_err() {
            return;
        }
    }
}
