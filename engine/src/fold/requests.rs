//! Accepts or refuses requests: by the state of the service (`model::admission`) and by the requested node. Every
//! member checks them at delivery, so all agree.

use model::admission::{Admission, AdmissionState};
use model::conf::types::Conf;
use model::ids::{NodeId, NodeName, ServiceName, Time};
use model::placement::is_allowed;
use model::placement::rules::Veto;
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::sentence::Sentence;
use model::status::{
    Answer, Command, DatabaseReason, FactDetail, FactKind, FactSeverity, Outcome, Reason, Refusal, Request, Subject,
};

use crate::fold::step::{FoldEffects, Step, done};
use crate::state::migration::can_migrate;
use crate::state::placement::{Load, eligible_nodes, unequipped};
use crate::state::record::{ActiveRequest, Pause, ServiceRecord};
use crate::state::replicated::{ReplicatedState, RequestRecord, node_name};
use crate::state::rivals;
use crate::types::AfterStop;

/// What to do with a request.
enum RequestDisposition {
    Refuse(Refusal),
    /// Nothing to do: the requested state is already reached.
    Already(ResultCode),
    /// The service carries out the request.
    Order,
    /// The request sets a flag and is complete.
    Mark,
    /// Like `Mark`, but sets the flag on this node.
    MarkNode(NodeId),
}

fn refuse(code: ResultCode, text: Sentence) -> RequestDisposition {
    RequestDisposition::Refuse(Refusal { code, text: text.into() })
}

impl ReplicatedState {
    /// A delivered request: accepted or refused. Simple ones are carried out immediately.
    pub(crate) fn fold_request(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        request: &Request,
        folded: &mut FoldEffects,
    ) {
        if let Some(known) = self.requests.iter().find(|record| record.id == request.id) {
            let answer = known.refused.clone().map_or(Answer::Accepted, Answer::Refused);
            folded.answers.push((request.id.clone(), answer));
            folded.finished.extend(known.outcome.clone().map(|outcome| (request.id.clone(), outcome)));
            return;
        }
        let handling = self.admit(conf, from, &request.command);
        let refused = match &handling {
            RequestDisposition::Refuse(refusal) => Some(refusal.clone()),
            _ => None,
        };
        let record = RequestRecord {
            id: request.id.clone(),
            command: request.command.clone(),
            refused: refused.clone(),
            outcome: None,
        };
        self.requests.push(record);
        let subject = request.command.service().map_or(Subject::Cluster, |name| Subject::Service(name.clone()));
        let verb = request.command.verb();
        if let Some(refusal) = refused {
            let text = sentence!(
                "Request {verb} by {origin} was refused: {code}. {why}",
                verb,
                origin = request.origin,
                code = refusal.code.text(),
                why = refusal.text
            );
            folded.fact(at, subject, FactSeverity::Warning, FactKind::RequestRefused, text, None);
            folded.answers.push((request.id.clone(), Answer::Refused(refusal)));
            return;
        }
        let text = sentence!("Request {verb} by {origin} was accepted", verb, origin = request.origin);
        folded.fact(at, subject, FactSeverity::Info, FactKind::RequestAccepted, text, None);
        folded.detail(FactDetail::Request { verb: verb.to_owned() });
        folded.answers.push((request.id.clone(), Answer::Accepted));
        match handling {
            RequestDisposition::Already(code) => {
                let owner = request.command.service().and_then(|name| self.owner_name(conf, name));
                folded.ended.push((request.id.clone(), Outcome { code, owner, text: String::new() }));
            }
            RequestDisposition::Order => self.place_order(at, conf, from, request, folded),
            RequestDisposition::Mark => self.carry_out_mark(at, conf, request, folded),
            RequestDisposition::MarkNode(node) => self.carry_out_node_mark(at, conf, node, request, folded),
            RequestDisposition::Refuse(_) => {}
        }
    }

    fn owner_name(&self, conf: &Conf, service: &ServiceName) -> Option<NodeName> {
        let record = self.services.get(service).filter(|record| !record.is_stuck())?;
        Some(node_name(conf, record.owner?))
    }

    fn admit(&self, conf: &Conf, from: NodeId, command: &Command) -> RequestDisposition {
        let Some(service) = command.service() else { return self.admit_cluster_command(conf, command) };
        // A service that failed to stop before it was removed from cluster.conf can still be disabled; otherwise it
        // would never be removed. A frozen one must be unfrozen first.
        let gone =
            conf.service(service).is_none() && !matches!(command, Command::Disable { .. } | Command::Unfreeze { .. });
        let Some(record) = self.services.get(service).filter(|_| !gone) else {
            return refuse(ResultCode::NoService, sentence!("{service} is not in cluster.conf", service));
        };
        if is_about_database(command) {
            let refusal = self.refuse_database_request(conf, command);
            return refusal.map_or(RequestDisposition::Mark, |text| refuse(ResultCode::InvalidOperation, text));
        }
        let holds = |to: &NodeName| conf.node(to).is_some_and(|node| record.owner == Some(node.id));
        let is_there =
            record.state == ServiceState::Started && matches!(command, Command::Migrate { to, .. } if holds(to));
        let has_copies = conf.services_with_copies().contains(service);
        // Copies may still be stopping after an earlier request, or may have failed to.
        let may_run = has_copies && (!record.copies.nodes.is_empty() || self.has_unknown_copy(conf, service));
        let standing = AdmissionState {
            state: record.state,
            is_frozen: record.frozen,
            is_partial: !record.stopped_parts.is_empty(),
            // A stop request cancels the next attempt.
            is_parked: record.pause.parked && record.next_attempt().is_none() && !may_run,
            has_copies,
            is_stuck: record.is_stuck() || may_run,
            is_held: record.owner.is_some(),
            can_migrate: conf.service(service).is_some_and(can_migrate),
            failure: record.failure.as_ref(),
            request: record.order.as_ref().map(|order| (&order.request.command, order.request.origin.as_str())),
            // A virtual machine that already runs on the target node need not migrate.
            is_locked: self.locked && !is_there,
        };
        let ends_down = record.state == ServiceState::Stopping
            && matches!(record.stop.after, AfterStop::Stopped | AfterStop::Disabled | AfterStop::Removed);
        match standing.admit(command) {
            Admission::Accepted => {}
            Admission::Already(ResultCode::AlreadyRunning) if ends_down => {
                let text = sentence!("the service is {state}; wait until it finishes", state = record.state.name());
                return refuse(ResultCode::TryAgain, text);
            }
            Admission::Already(ResultCode::AlreadyRunning)
                if let Some(owner) = self.silent_owner(record).filter(|_| conf.skips_fencing(service)) =>
            {
                let text = sentence!(
                    "the service has not been recovered since {node} stopped responding; clustat --why says what it \
                     waits for",
                    node = node_name(conf, owner)
                );
                return refuse(ResultCode::TryAgain, text);
            }
            Admission::Already(code) => return RequestDisposition::Already(code),
            Admission::Refused(obstacle) => return refuse(obstacle.code, obstacle.text),
        }
        let handling = match command {
            Command::Relocate { .. } | Command::Restart { .. }
                if let Some(why) = rivals::prevents_next_start(self, conf, service) =>
            {
                refuse(ResultCode::Exclusive, why.sentence())
            }
            Command::Enable { .. } if standing.has_copies => RequestDisposition::Order,
            // Without a node name, the service starts on the node where the command was entered (rhel6.md#requests).
            Command::Enable { on: None, by_domain: false, .. } => {
                self.admit_target(conf, service, &node_name(conf, from))
            }
            // If the command was entered on this node, the service starts on another one instead
            // (rhel6.md#service-attributes).
            Command::Enable { on: Some(name), .. } if conf.node(name).is_none_or(|node| node.id != from) => {
                let handling = self.admit_target(conf, service, name);
                self.admit_beside_others(conf, service, name, ResultCode::Exclusive, handling)
            }
            Command::Enable { on: Some(name), .. } => self.admit_target(conf, service, name),
            Command::Relocate { to: Some(name), .. } => {
                let handling = self.admit_target(conf, service, name);
                self.admit_beside_others(conf, service, name, ResultCode::Dependency, handling)
            }
            Command::Relocate { to: None, .. } if self.lacks_standby(conf, service) => {
                refuse(ResultCode::Failure, DatabaseReason::NoCurrentCopy { commits_wait: false }.sentence())
            }
            Command::Relocate { to: None, .. } if self.lacks_replica(conf, service) => refuse(
                ResultCode::Failure,
                sentence!("no instance of the service on another node can be promoted to primary; see clustat --why"),
            ),
            Command::Relocate { to: None, .. } => self
                .lack_of_successor(conf, service)
                .map_or(RequestDisposition::Order, |lack| refuse(ResultCode::Failure, lack)),
            Command::Migrate { .. } if is_there => RequestDisposition::Already(ResultCode::Success),
            Command::Migrate { to, .. } => self.admit_migrate(conf, service, to),
            Command::Freeze { .. } | Command::Unfreeze { .. } => RequestDisposition::Mark,
            _ => RequestDisposition::Order,
        };
        if !matches!(handling, RequestDisposition::Order) {
            return handling;
        }
        let lost: Vec<NodeName> = self.lost.keys().map(|&id| node_name(conf, id)).collect();
        // Services of a lost node are recovered.
        let runs = record.owner.is_some_and(|id| self.members.contains_key(&id));
        match standing.admit_unfenced(command, &lost).filter(|_| runs && !conf.skips_fencing(service)) {
            Some(obstacle) => refuse(obstacle.code, obstacle.text),
            None => handling,
        }
    }

    /// Whether the service has a running primary, and no standby that could take over.
    fn lacks_standby(&self, conf: &Conf, service: &ServiceName) -> bool {
        self.database(conf, service).is_some_and(|it| {
            let takes_over = |node: NodeId| it.record.owner != Some(node) && it.has_data(node);
            it.replication.vacancy.is_none() && !eligible_nodes(self).into_iter().any(takes_over)
        })
    }

    /// Like `lacks_standby`, for `<replicated>`.
    fn lacks_replica(&self, conf: &Conf, name: &ServiceName) -> bool {
        let Some(service) = conf.service(name).filter(|service| service.promotes()) else { return false };
        let owner = self.services.get(name).and_then(|record| record.owner);
        let load = Load::of(self, conf);
        let takes_over = |node: NodeId| owner != Some(node) && load.veto(node, service).is_none();
        owner.is_some() && !eligible_nodes(self).into_iter().any(takes_over)
    }

    /// Like `lacks_standby`, for folders and images.
    fn lack_of_successor(&self, conf: &Conf, name: &ServiceName) -> Option<Sentence> {
        let service = conf.service(name)?;
        let owner = self.services.get(name)?.owner?;
        unequipped(service, owner, &eligible_nodes(self), &Load::of(self, conf))
    }

    /// Checks the other services of the node before the service is stopped (rhel6.md#requests).
    fn admit_beside_others(
        &self,
        conf: &Conf,
        service: &ServiceName,
        name: &NodeName,
        code: ResultCode,
        handling: RequestDisposition,
    ) -> RequestDisposition {
        let (Some(node), Some(service)) = (conf.node(name), conf.service(service)) else { return handling };
        if !matches!(handling, RequestDisposition::Order) {
            return handling;
        }
        match Load::of(self, conf).veto(node.id, service) {
            Some(veto @ Veto::NoCopy(_)) => refuse(ResultCode::Dependency, veto.sentence(name)),
            // The copies start with the service.
            Some(Veto::Unpromotable(_)) if self.services.get(&service.name).is_some_and(|it| it.owner.is_none()) => {
                handling
            }
            Some(veto @ (Veto::NoData | Veto::Unpromotable(_) | Veto::Lacks(_) | Veto::Rule(_))) => {
                refuse(ResultCode::Failure, veto.sentence(name))
            }
            Some(veto) => refuse(code, veto.sentence(name)),
            None => handling,
        }
    }

    fn admit_target(&self, conf: &Conf, service: &ServiceName, name: &NodeName) -> RequestDisposition {
        let Some(node) = conf.node(name) else {
            return refuse(ResultCode::NodeDead, sentence!("node {name} is not in cluster.conf", name));
        };
        let eligible_nodes = eligible_nodes(self);
        if !eligible_nodes.contains(&node.id) {
            let text = if self.standby.contains(&node.id) {
                sentence!("{name} is in standby", name)
            } else {
                sentence!("{name} cannot run services now; check its status with clustat", name)
            };
            return refuse(ResultCode::NodeDead, text);
        }
        if conf.service(service).is_some_and(|service| is_allowed(conf, service, node.id)) {
            RequestDisposition::Order
        } else {
            refuse(
                ResultCode::Failure,
                sentence!("{name} is outside the restricted failover domain of the service", name),
            )
        }
    }

    /// The nodes to which a virtual machine can migrate.
    fn admit_migrate(&self, conf: &Conf, name: &ServiceName, to: &NodeName) -> RequestDisposition {
        let (Some(service), Some(node)) = (conf.service(name), conf.node(to)) else {
            return refuse(ResultCode::InvalidOperation, sentence!("node {name} is not in cluster.conf", name = to));
        };
        match self.refuse_migration(conf, service, node.id) {
            Some((code, text)) => refuse(code, text),
            None => RequestDisposition::Order,
        }
    }

    fn admit_cluster_command(&self, conf: &Conf, command: &Command) -> RequestDisposition {
        match command {
            Command::Fence { node } => match conf.node(node) {
                None => refuse(ResultCode::NodeDead, sentence!("node {name} is not in cluster.conf", name = node)),
                Some(known) if known.methods.is_empty() => refuse(
                    ResultCode::NotRunnable,
                    sentence!("{node} has no fence method in cluster.conf; add one, or use fence_ack_manual", node),
                ),
                Some(known) if self.members.len() == 1 && self.members.contains_key(&known.id) => refuse(
                    ResultCode::InvalidOperation,
                    sentence!("{node} is the only member and cannot fence itself", node),
                ),
                Some(known) => RequestDisposition::MarkNode(known.id),
            },
            Command::AcknowledgeFence { node, .. } => match conf.node(node).map(|node| node.id) {
                Some(id) if self.lost.contains_key(&id) => RequestDisposition::MarkNode(id),
                Some(_) => refuse(ResultCode::InvalidOperation, sentence!("{node} is not waiting to be fenced", node)),
                None => refuse(ResultCode::NodeDead, sentence!("node {name} is not in cluster.conf", name = node)),
            },
            Command::Standby { node } | Command::Unstandby { node } => match conf.node(node) {
                None => refuse(ResultCode::NodeDead, sentence!("node {name} is not in cluster.conf", name = node)),
                Some(node) => RequestDisposition::MarkNode(node.id),
            },
            _ => RequestDisposition::Mark,
        }
    }

    fn place_order(&mut self, at: Time, conf: &Conf, from: NodeId, request: &Request, folded: &mut FoldEffects) {
        let Some(service) = request.command.service() else { return };
        self.step(at, conf, service, folded, |record, step| {
            record.end_order(step.folded, ResultCode::Failure, None, "replaced by another request".into());
            record.take_order(at, from, request);
        });
    }

    fn carry_out_mark(&mut self, at: Time, conf: &Conf, request: &Request, folded: &mut FoldEffects) {
        let reason = requested(request);
        match &request.command {
            Command::Freeze { service } => {
                self.step(at, conf, service, folded, |record, step| record.freeze(step, true, reason));
            }
            Command::Unfreeze { service } => {
                self.step(at, conf, service, folded, |record, step| record.freeze(step, false, reason));
            }
            command if is_about_database(command) => self.fold_database_request(at, conf, command, folded),
            Command::Lock => self.lock(true),
            Command::Unlock => self.lock(false),
            _ => {}
        }
        folded.ended.push((request.id.clone(), done(None)));
    }

    fn lock(&mut self, locked: bool) {
        self.locked = locked;
        self.intents_changed += 1;
    }

    fn carry_out_node_mark(&mut self, at: Time, conf: &Conf, id: NodeId, request: &Request, folded: &mut FoldEffects) {
        match &request.command {
            // Complete when the node is fenced.
            Command::Fence { .. } => return self.order_fencing(conf, id, at),
            Command::AcknowledgeFence { .. } => self.acknowledge(at, conf, id, &request.origin, folded),
            Command::Standby { .. } => self.fold_standby(at, conf, id, true, requested(request), folded),
            Command::Unstandby { .. } => self.fold_standby(at, conf, id, false, requested(request), folded),
            _ => {}
        }
        folded.ended.push((request.id.clone(), done(None)));
    }
}

pub(crate) fn is_about_database(command: &Command) -> bool {
    matches!(
        command,
        Command::AcceptLoss { .. }
            | Command::StartEmpty { .. }
            | Command::RebuildCopy { .. }
            | Command::DiscardData { .. }
    )
}

pub(crate) fn requested(request: &Request) -> Reason {
    Reason::Requested { verb: request.command.verb().into(), origin: request.origin.clone() }
}

impl ServiceRecord {
    /// Invalidates all decisions and reports about the previous state.
    fn bump(&mut self) {
        self.epoch.0 += 1;
    }

    /// Makes this the service's current request.
    fn take_order(&mut self, at: Time, from: NodeId, request: &Request) {
        let owner_before = self.owner;
        self.order = Some(ActiveRequest {
            request: request.clone(),
            asked_on: from,
            since: at,
            owner_before,
            begun: false,
            failure: None,
        });
        self.pause = Pause::default();
        self.forget_early_failures();
        self.moves.searched.clear();
        self.round.tried.clear();
        self.round.prefer = None;
        self.round.avoid = None;
        // A request that sets the node or the state of the service cancels its return after standby; a convalesce
        // request does not.
        if !matches!(request.command, Command::Convalesce { .. }) {
            self.moves.home = None;
        }
        // An in-flight decision predates this request. The epoch is kept while the service has an owner, so that the
        // owner's reports stay valid.
        if self.owner.is_none() {
            self.bump();
        }
    }

    fn freeze(&mut self, step: &mut Step<'_>, frozen: bool, reason: Reason) {
        self.frozen = frozen;
        // Decisions from before the freeze must not be carried out. If the owner is busy, the epoch is kept and its
        // reports stay valid. Otherwise the owner reports again what has stopped meanwhile.
        if frozen || self.owner.is_none() || self.state == ServiceState::Started {
            self.bump();
        }
        step.folded.intents_changed += 1;
        let kind = if frozen { FactKind::ServiceFrozen } else { FactKind::ServiceUnfrozen };
        let service = step.service;
        let text = sentence!(
            "Service {service} is {state}",
            service,
            state = if frozen { "frozen" } else { "no longer frozen" }
        );
        step.fact(FactSeverity::Info, kind, text, Some(reason));
    }
}
