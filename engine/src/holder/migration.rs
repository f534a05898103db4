//! How this node moves a virtual machine away (`migrate_to`) or receives one (`migrate_from`).

use shared::ids::{Epoch, Time};

use crate::event::Operation;
use crate::holder::duty::{Ask, Duty, QuorumHere, Said, StopFor};
use crate::holder::held::{Held, Work};
use crate::holder::walk::{Agents, Walk};
use crate::message::ReportOutcome;
use crate::state::replicated::node_name;

impl Held {
    /// The state requests a migration from or to this node.
    pub(crate) fn follow_migration(
        &mut self,
        now: Time,
        epoch: Epoch,
        ask: Ask<'_>,
        agents: &mut Agents<'_>,
        said: &mut Vec<Said>,
    ) {
        let Self { local, work } = self;
        let peer = ask.record.and_then(|record| match ask.duty {
            Duty::MigrateTo(_) => record.arriving,
            _ => record.last_owner,
        });
        let peer = peer.zip(ask.conf).map(|(peer, conf)| node_name(conf, peer)).unwrap_or_default();
        match (ask.duty, &mut *work) {
            // In progress, or reported and waiting for the state.
            (_, Work::Moving { .. } | Work::Stopping { .. }) => {}
            (Duty::MigrateTo(_), Work::Stopped { purpose }) if purpose.epoch() == Some(epoch) => {}
            // The service was being stopped for lack of quorum when the decision was made: its report came too late.
            (Duty::MigrateTo(_), Work::Stopped { purpose }) => {
                *purpose = StopFor::Inquorate(epoch);
                said.push(local.report(epoch, ReportOutcome::StoppedInquorate));
            }
            (Duty::MigrateTo(_), Work::Running(running)) => {
                if running.change.is_some() {
                    return;
                }
                agents.abort_checks(&running.checks);
                let walk = Walk::migrate(&local.service, Operation::MigrateTo, peer);
                *work = Work::Moving { epoch, walk };
            }
            // It was found stopped while the decision was being delivered.
            (
                Duty::MigrateTo(_),
                Work::StopFailed { epoch: said_under, .. } | Work::StartFailed { epoch: said_under },
            ) if *said_under != epoch => {
                *said_under = epoch;
                said.push(local.report(epoch, ReportOutcome::MigrationFailed { failure: local.not_whole(now) }));
            }
            (Duty::MigrateFrom(_), _) if ask.quorum == QuorumHere::Yes => {
                let walk = Walk::migrate(&local.service, Operation::MigrateFrom, peer);
                *work = Work::Moving { epoch, walk };
            }
            _ => {}
        }
    }
}
