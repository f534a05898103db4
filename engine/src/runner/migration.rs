//! How this node moves a virtual machine away (`migrate_to`) or receives one (`migrate_from`).

use model::ids::{Epoch, Time};

use crate::event::Operation;
use crate::message::ReportOutcome;
use crate::runner::assignment::{Assignment, AssignmentContext, LocalQuorum, LocalReport, StopPurpose};
use crate::runner::sequence::{Agents, Sequence};
use crate::runner::service::{LocalService, ServiceActivity};
use crate::state::replicated::node_name;

impl LocalService {
    /// The state requests a migration from or to this node.
    pub(crate) fn follow_migration(
        &mut self,
        now: Time,
        epoch: Epoch,
        ask: AssignmentContext<'_>,
        agents: &mut Agents<'_>,
        reports: &mut Vec<LocalReport>,
    ) {
        let Self { local, work } = self;
        let peer = ask.record.and_then(|record| match ask.assignment {
            Assignment::MigrateTo(_) => record.migration.arriving,
            _ => record.last_owner,
        });
        let peer = peer.zip(ask.conf).map(|(peer, conf)| node_name(conf, peer)).unwrap_or_default();
        match (ask.assignment, &mut *work) {
            // In progress, or reported and waiting for the state.
            (_, ServiceActivity::Moving { .. } | ServiceActivity::Stopping { .. }) => {}
            (Assignment::MigrateTo(_), ServiceActivity::Stopped { purpose }) if purpose.epoch() == Some(epoch) => {}
            // The service was being stopped for lack of quorum when the decision was made: its report came too late.
            (Assignment::MigrateTo(_), ServiceActivity::Stopped { purpose }) => {
                *purpose = StopPurpose::Inquorate(epoch);
                reports.push(local.report(epoch, ReportOutcome::StoppedInquorate));
            }
            (Assignment::MigrateTo(_), ServiceActivity::Running(running)) => {
                let is_unconfirmed = ask.record.is_some_and(|record| record.migration.is_unconfirmed);
                if running.change.is_some() || is_unconfirmed {
                    return;
                }
                agents.abort_checks(&running.checks);
                local.list_found_resources(now);
                let sequence = Sequence::migrate(&local.service, Operation::MigrateTo, peer);
                *work = ServiceActivity::Moving { epoch, sequence };
            }
            // It was found stopped while the decision was being delivered.
            (
                Assignment::MigrateTo(_),
                ServiceActivity::StopFailed { epoch: reported_in, .. }
                | ServiceActivity::StartFailed { epoch: reported_in },
            ) if *reported_in != epoch => {
                *reported_in = epoch;
                reports.push(local.report(epoch, ReportOutcome::MigrationFailed { failure: local.not_whole(now) }));
            }
            (Assignment::MigrateFrom(_), _) if ask.quorum == LocalQuorum::Yes => {
                local.list_found_resources(now);
                let sequence = Sequence::migrate(&local.service, Operation::MigrateFrom, peer);
                *work = ServiceActivity::Moving { epoch, sequence };
            }
            _ => {}
        }
    }
}
