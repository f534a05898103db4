//! Failures and restarts of individual resources of a started service (rhel6.md#fault-isolation): the service stays
//! started and keeps its epoch. Only the list of stopped resources changes.

use std::collections::BTreeSet;

use model::ids::{NodeId, RequestId, ResourceName};
use model::rhel6_text::ResultCode;
use model::sentence;
use model::status::{FactKind, FactSeverity, Reason};

use crate::fold::step::Step;
use crate::message::{PartRemedy, ReportOutcome};
use crate::state::record::ServiceRecord;

impl ServiceRecord {
    /// The owner's report about a resource, for the current epoch of the service.
    pub(crate) fn part_reported(&mut self, step: &mut Step<'_>, from: NodeId, outcome: &ReportOutcome) {
        let service = step.service;
        let node = step.name_of(from);
        match outcome {
            ReportOutcome::Tolerated { failure, count, max } => {
                let text = sentence!(
                    "{service}: {failure}; this is failure {count} of {max} allowed before the cluster starts \
                         recovery",
                    service,
                    failure = failure.sentence(),
                    count,
                    max
                );
                step.fact(FactSeverity::Warning, FactKind::ResourceFailed, text, None);
            }
            ReportOutcome::PartFailed { part, failure, remedy } => {
                let next = match remedy {
                    PartRemedy::Restart => sentence!("only {part} is restarted", part),
                    PartRemedy::Stop => sentence!("{part} is not critical and stays stopped", part),
                    PartRemedy::Check => sentence!("{part} is checked again", part),
                };
                let text = sentence!("{service}: {failure}; {next}", service, failure = failure.sentence(), next);
                let resource = failure.resource.clone();
                let reason = match failure.operation.as_str() {
                    "monitor" => Some(Reason::CheckFailed { node, resource }),
                    "start" => Some(Reason::StartFailed { node, resource }),
                    _ => None,
                };
                if *remedy == PartRemedy::Stop {
                    self.failure = Some(failure.clone());
                }
                step.fact(FactSeverity::Warning, FactKind::ResourceFailed, text, reason);
            }
            ReportOutcome::PartPaused { part, failure, pause_ms } => {
                self.failure = Some(failure.clone());
                let text = sentence!(
                    "{service}: {failure}; {part} keeps failing right after it starts, and is tried again in {seconds} s",
                    service,
                    failure = failure.sentence(),
                    part,
                    seconds = pause_ms / 1000
                );
                step.fact(FactSeverity::Warning, FactKind::ResourceFailed, text, None);
            }
            ReportOutcome::PartRestarted { part } => {
                let text = sentence!(
                    "{service}: {part} was restarted on {node}; other resources were not affected",
                    service,
                    part,
                    node
                );
                step.fact(FactSeverity::Info, FactKind::PartRestarted, text, None);
            }
            ReportOutcome::PartsStopped { parts } => {
                let (severity, text) = if parts.is_empty() {
                    self.failure = None;
                    (FactSeverity::Info, sentence!("Service {service} is fully running again on {node}", service, node))
                } else {
                    let parts = join(parts);
                    (
                        FactSeverity::Warning,
                        sentence!(
                            "Service {service} is only partially running on {node}; to start the stopped \
                                 resources ({parts}), run: clusvcadm -c {service}",
                            service,
                            node,
                            parts
                        ),
                    )
                };
                self.stopped_parts.clone_from(parts);
                step.fact(severity, FactKind::ServicePartial, text, None);
            }
            ReportOutcome::Convalesced { request, stopped } => self.convalesced(step, from, request, stopped),
            _ => {}
        }
    }

    /// The stopped resources were started again. If one failed, the service is not affected. Another request may have
    /// replaced the one that started them.
    pub(crate) fn convalesced(
        &mut self,
        step: &mut Step<'_>,
        from: NodeId,
        request: &RequestId,
        stopped: &BTreeSet<ResourceName>,
    ) {
        if self.order.as_ref().is_none_or(|order| order.request.id != *request) {
            return;
        }
        let (code, text) = if stopped.is_empty() {
            (ResultCode::Success, String::new())
        } else {
            (ResultCode::Failure, format!("{} did not start; the service goes on without", join(stopped)))
        };
        self.end_order(step.folded, code, Some(step.name_of(from)), text);
    }
}

pub(crate) fn join(parts: &BTreeSet<ResourceName>) -> String {
    parts.iter().map(|part| part.0.as_str()).collect::<Vec<_>>().join(", ")
}
