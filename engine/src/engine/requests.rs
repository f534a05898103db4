//! Handles the operator requests and new configurations that this node receives.

use std::sync::Arc;

use model::conf::check::services::data::{OLDER_DATA, check_data};
use model::conf::finding::{ConfLocation, Finding, Severity};
use model::conf::services::data_id;
use model::conf::types::Conf;
use model::control_socket::PutConfResult;
use model::ids::{ConfDigest, ConfVersion, NodeId, Time};
use model::rhel6_text::ResultCode;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Answer, Command, FactKind, Refusal, Request, Subject};

use crate::engine::membership::progress::LeaveProgress;
use crate::engine::{Engine, EngineOutput};
use crate::event::{Action, OfferId};
use crate::fold::requests::is_about_database;
use crate::message::Message;
use crate::runner::assignment::LocalQuorum;
use crate::types::ConfText;

/// A longer cluster.conf is refused: with its quotes escaped, it must fit into one message.
const CONF_MAX_BYTES: usize = 600_000;

impl Engine {
    pub(crate) fn handle_request(&mut self, now: Time, request: Request, out: &mut EngineOutput) {
        let here = self.quorum_here();
        let id = request.id.clone();
        let no = |code, text| Action::Answer { id: id.clone(), answer: refused(code, text) };
        if let Some(text) = self.refusal_of_voter() {
            out.actions.push(no(ResultCode::InvalidOperation, text));
        } else if self.joined.is_none() {
            out.actions.push(no(
                ResultCode::TryAgain,
                sentence!("this node has not joined the cluster yet; try again, or use another node"),
            ));
        } else if self.is_alone()
            || (here == LocalQuorum::No && !matches!(request.command, Command::AcknowledgeFence { .. }))
        {
            out.actions.push(no(ResultCode::NeedsQuorum, sentence!("this partition has no quorum; see clustat")));
        } else if let Some(service) = request.command.service().filter(|_| is_about_database(&request.command))
            && self.conf().is_some_and(|conf| conf.services_with_database().is_empty())
        {
            out.actions
                .push(no(ResultCode::InvalidOperation, sentence!("{service} has no replicated database", service)));
        } else if matches!(self.departure, LeaveProgress::Restarting { .. }) && !self.defers_restart() {
            out.actions
                .push(no(ResultCode::TryAgain, sentence!("rgmanager of this node is being restarted; try again")));
        } else if self.departure.is_leaving()
            && !matches!(request.command, Command::Disable { .. } | Command::Stop { .. } | Command::Unfreeze { .. })
        {
            // A service that prevents the node from leaving can be stopped or unfrozen even if all members are leaving.
            out.actions.push(no(ResultCode::TryAgain, sentence!("this node is leaving the cluster; use another node")));
        } else {
            self.unanswered.insert(request.id.clone(), request.clone());
            out.multicast(Message::Request { at: now, request });
        }
    }

    pub(crate) fn handle_offer(
        &mut self,
        now: Time,
        offer: OfferId,
        text: String,
        origin: String,
        out: &mut EngineOutput,
    ) {
        let answer = |result| Action::AnswerConf { offer, result };
        if let Some(text) = self.refusal_of_voter() {
            return out.actions.push(answer(refused_conf("on-voter", text.text())));
        }
        let Some(joined) = &self.joined else {
            out.actions.push(answer(refused_conf("not-joined", "this node has not joined the cluster yet".into())));
            return;
        };
        if self.quorum_here() != LocalQuorum::Yes {
            out.actions.push(answer(refused_conf("no-quorum", "changing the configuration requires quorum".into())));
            return;
        }
        let text = data_id::keep(&joined.state.conf.text, &text);
        if text.len() > CONF_MAX_BYTES {
            let text = format!("cluster.conf has {} bytes; the limit is {CONF_MAX_BYTES}", text.len());
            out.actions.push(answer(refused_conf("conf-too-long", text)));
            return;
        }
        let loaded = model::conf::load(&text);
        let mut findings = model::conf::check::check_successor(&joined.conf, &loaded);
        let present = model::conf::load(&joined.state.conf.text);
        findings.extend(check_data(&present, &loaded).into_iter().filter(|finding| finding.rule == OLDER_DATA));
        findings.extend(loaded.findings);
        model::conf::drop_known_errors(&present.findings, &mut findings);
        let needed = loaded.conf.as_ref().and_then(|conf| joined.state.still_needed(conf, &joined.conf));
        findings.extend(needed.map(|refusal| about_nodes("node-taken-out-too-early", refusal)));
        if let Some(next) = &loaded.conf {
            let without_fencing = joined
                .state
                .refuse_change_without_fencing(&joined.conf, next)
                .or_else(|| joined.state.reuses_resource_of_absent_node(&joined.conf, next));
            let refusals = [
                ("release-too-old", joined.state.too_old_member(next)),
                ("fencing-pending", self.outlasts_wait(next)),
                ("fencing-pending", without_fencing),
                ("quorum-lost", self.costs_quorum(next)),
                ("name-in-use", joined.state.blocked_rename(next, &joined.conf)),
            ];
            findings.extend(refusals.into_iter().filter_map(|(rule, refusal)| Some(about_nodes(rule, refusal?))));
        }
        findings.extend(loaded.conf.as_ref().and_then(|next| self.refuse_loss_of_copy(next)));
        findings.retain(|finding| finding.severity == Severity::Error);
        let (Some(conf), true) = (loaded.conf, findings.is_empty()) else {
            out.actions.push(answer(PutConfResult::Refused { findings }));
            return;
        };
        let conf = ConfText { version: conf.version, digest: model::conf::digest(&text), text };
        self.offers.insert(offer, conf.clone());
        out.multicast(Message::ConfOffer { at: now, conf, origin });
    }

    /// The refusal of a configuration that deletes the only copy of a database with its node.
    pub fn refuse_loss_of_copy(&self, next: &Conf) -> Option<Finding> {
        let joined = self.joined.as_ref()?;
        joined.state.loses_only_copy(&joined.conf, next).map(|refusal| about_nodes("only-copy", refusal))
    }

    /// Whether this node is the one that makes the cluster's own changes to cluster.conf, and can make one now.
    pub fn may_offer_conf(&self) -> bool {
        let Some(state) = self.replicated().filter(|state| state.coordinator() == Some(self.me)) else { return false };
        // A further version ends a conflict, so only an operator may make it.
        state.conf_conflict.is_none()
            && self.quorum_here() == LocalQuorum::Yes
            && self.offers.is_empty()
            && self.newer.is_none()
    }

    /// The version of cluster.conf that this node must offer, to record the data of databases.
    pub fn conf_with_data_ids(&self) -> Option<String> {
        let joined = self.joined.as_ref().filter(|_| self.may_offer_conf())?;
        joined.state.conf_with_data_ids(&joined.conf)
    }

    pub(crate) fn handle_stored(
        &mut self,
        version: ConfVersion,
        digest: ConfDigest,
        stored: Result<(), String>,
        out: &mut EngineOutput,
    ) {
        if self.storing.as_ref().is_none_or(|conf| conf.version != version || conf.digest != digest) {
            return;
        }
        out.multicast(Message::ConfStored { version, digest, failed: stored.err() });
    }

    pub(crate) fn handle_conf_offer(
        &mut self,
        at: Time,
        from: NodeId,
        conf: ConfText,
        origin: String,
        out: &mut EngineOutput,
    ) {
        let mut taken = false;
        let mut lacking = None;
        let compiled = model::conf::load_view(&conf.text).filter(|_| model::conf::digest(&conf.text) == conf.digest);
        // A node may have been cut off since the request.
        let too_long = compiled.as_ref().filter(|_| from == self.me).and_then(|next| self.outlasts_wait(next));
        self.fold(out, |state, now, folded| {
            let Some(compiled) = compiled.filter(|_| state.members.contains_key(&from)) else { return };
            lacking = state.too_old_member(&compiled);
            // A node may have joined or failed before the offer was delivered.
            match state.still_needed(&compiled, now).or_else(|| state.blocked_rename(&compiled, now)) {
                Some((why, hint)) => folded.offer_dropped = Some((conf.clone(), format!("{why}; {hint}"))),
                None => taken = state.fold_offer(at, conf.clone(), origin, folded),
            }
        });
        if taken {
            self.store_offer(lacking.or(too_long), conf, out);
        }
    }

    /// Sends the newer configuration of this node to all members.
    pub(crate) fn offer_newer(&mut self, now: Time, out: &mut EngineOutput) {
        self.is_newer_deferred = self.is_newer_deferred && self.cut_off().next().is_some();
        let (Some(joined), Some(newer), false) = (&self.joined, &self.newer, self.is_newer_deferred) else { return };
        let newest = joined.state.offer.as_ref().map_or(joined.state.conf.version, |offer| offer.conf.version);
        if newer.version <= newest {
            self.newer = None;
        } else if joined.state.members.get(&self.me).is_some_and(|member| member.has_state) && self.is_quorate() {
            let origin = format!("{} has a newer cluster.conf", self.name_of(self.me));
            let next = joined.state.accept(&joined.conf, &newer.text);
            let conf = newer.clone();
            let name = self.name_of(self.me);
            if let Some((why, _)) = next.as_ref().ok().and_then(|next| self.outlasts_wait(next)) {
                self.is_newer_deferred = true;
                let version = conf.version;
                let node = &name;
                let text = sentence!(
                    "cluster.conf version {version} from {node} cannot be activated yet: {why}",
                    version,
                    node,
                    why
                );
                return self.publish(now, out, Subject::Node(name), FactKind::ConfRefused, text);
            }
            let why = match next {
                Ok(next) => self.costs_quorum(&next).map(|(why, hint)| format!("{why}; {hint}")),
                Err(why) => Some(why),
            };
            self.newer = None;
            match why {
                None => out.multicast(Message::ConfOffer { at: now, conf, origin }),
                Some(why) => {
                    let text = sentence!(
                        "rejected cluster.conf version {version} from {node}: {why}",
                        version = conf.version,
                        node = name,
                        why
                    );
                    self.publish(now, out, Subject::Node(name), FactKind::ConfRefused, text);
                }
            }
        }
    }

    pub(crate) fn answer_offer(&mut self, conf: &ConfText, dropped: Option<String>, out: &mut EngineOutput) {
        let waiting: Vec<OfferId> =
            self.offers.iter().filter(|(_, offered)| offered.digest == conf.digest).map(|(id, _)| *id).collect();
        for offer in waiting {
            self.offers.remove(&offer);
            let result = match &dropped {
                None => {
                    PutConfResult::Accepted { version: conf.version, digest: conf.digest.clone(), findings: Vec::new() }
                }
                Some(why) => refused_conf("not-stored", format!("version {} was rejected: {why}", conf.version)),
            };
            out.actions.push(Action::AnswerConf { offer, result });
        }
    }

    /// The configuration in the state has changed: saves it on this node and responds to the client that sent it.
    pub(crate) fn bring_conf_into_force(
        &mut self,
        conf: ConfText,
        compiled: Arc<Conf>,
        reload_corosync: bool,
        out: &mut EngineOutput,
    ) {
        self.disk = Some(conf.clone());
        self.disk_digest = Some(conf.digest.clone());
        self.disk_conf = Some(compiled);
        self.storing = None;
        self.answer_offer(&conf, None, out);
        out.actions.push(Action::SwitchConf { conf, reload_corosync });
    }
}

pub(crate) fn refused(code: ResultCode, text: Sentence) -> Answer {
    Answer::Refused(Refusal { code, text: text.into() })
}

fn about_nodes(rule: &str, (text, hint): (Sentence, Sentence)) -> Finding {
    let place = ConfLocation { line: 1, column: 1, path: "/cluster/clusternodes".into() };
    Finding::new(rule, Severity::Error, place, text, hint)
}

pub(crate) fn refused_conf(rule: &str, text: String) -> PutConfResult {
    let place = ConfLocation { line: 1, column: 1, path: "/cluster".into() };
    let hint = match rule {
        "not-joined" => "wait until clustat shows rgmanager on this node, or use another node",
        "on-voter" => "repeat the change on a node",
        "no-quorum" => "start more nodes, then try again; clustat shows which nodes are offline",
        _ => "check the active configuration and try again",
    };
    PutConfResult::Refused { findings: vec![Finding::new(rule, Severity::Error, place, text, hint)] }
}
