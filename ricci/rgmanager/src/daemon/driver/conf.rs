//! How the driver validates, saves and activates configurations.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use engine::{ConfText, Event};
use futures_util::future::OptionFuture;
use model::conf::changes::handover;
use model::conf::cluster::fence_token::{self, VersionSource};
use model::conf::cluster::links;
use model::conf::services::start_guards;
use model::conf::types::Conf;
use model::conf::{Finding, Severity, agent_validation};
use model::control_socket::PutConfResult;
use model::ids::{ConfVersion, ServiceName};
use node::conf::validation;
use tokio::sync::oneshot;

use super::connection::count_votes;
use super::{BackgroundResult, Driver};
use crate::conf::corosync_reload;
use crate::conf::writer::DiskResult;
use crate::control::waiting_clients::ActivatedConf;
use crate::daemon::log;
use crate::fencing::unsafe_methods::FencingReview;
use crate::membership::qdevice;
use crate::resources::address::probe;

/// The pause before a version of `complete_conf` is offered again.
const RECORD_RETRY: Duration = Duration::from_secs(30);

/// The active configuration; empty before the engine has booted.
#[derive(Default)]
pub(super) struct ActiveConf {
    pub(super) text: Option<ConfText>,
    pub(super) model: Option<Arc<Conf>>,
    /// Read by the thread that records pauses.
    pub(super) has_network_work: Arc<AtomicBool>,
    /// corosync-qdevice must end after the next reload of corosync.
    pub(super) qdevice_outdated: bool,
    /// It still runs with old settings, because quorum depended on its vote.
    qdevice_postponed: Arc<AtomicBool>,
    /// Until then, this node does not repeat its offer of a version with data IDs or start guards.
    pub(super) record_due: Option<Instant>,
    /// An earlier text, until the services that were added since then are known to have their start guards.
    pub(super) before_guards: Option<String>,
    /// The engine has had the shared state.
    has_joined: bool,
}

impl ActiveConf {
    /// Whether corosync-qdevice may still run with earlier settings. Each task that replaces it holds the flag.
    pub(super) fn may_have_old_qdevice(&self) -> bool {
        self.qdevice_outdated
            || Arc::strong_count(&self.qdevice_postponed) > 1
            || self.qdevice_postponed.load(Ordering::Relaxed)
    }
}

/// The result of validating a new configuration with the agents.
pub(super) struct ValidatedConf {
    text: String,
    origin: String,
    despite_agents: bool,
    findings: Vec<Finding>,
    reply: oneshot::Sender<PutConfResult>,
}

impl Driver {
    /// Applies a configuration to the adapters.
    pub(super) fn use_conf(&mut self, text: &ConfText) {
        let before = self.conf.text.replace(text.clone());
        self.conf.before_guards = self.conf.before_guards.take().or(before.map(|conf| conf.text));
        self.conf.record_due = None;
        let Some(conf) = model::conf::load_view(&text.text) else { return };
        let conf = Arc::new(conf);
        // The voter shows what the members have found, too.
        self.evidence.follow(&conf);
        let conf =
            if self.reported.node.is_some_and(|me| conf.is_voter(me)) { Arc::new(conf.for_voter()) } else { conf };
        self.watched.watch(&conf);
        self.alarms.follow(&conf);
        self.files.follow(&conf);
        self.client_checks.follow(&conf);
        self.addresses.follow(&conf);
        self.lost_addresses.follow(&conf);
        self.connections.follow(&conf);
        let mut connectivity = conf.connectivity.clone();
        connectivity.lost_after_ms = connectivity.lost_after_ms.saturating_add(conf.totem.work_ms());
        self.targets.follow(&connectivity);
        let has_work = conf.totem.work.is_some();
        if self.conf.has_network_work.swap(has_work, Ordering::Relaxed) && !has_work {
            // Queries of fence devices may have failed during an interruption.
            self.fence_checks.query_failed_again();
        }
        if let Ok(cgroups) = &self.options.cgroups {
            cgroups.tidy(conf.services.iter().map(|service| service.instance()));
        }
        log::follow(conf.log_level());
        self.conf.qdevice_outdated |= self.conf.model.as_ref().is_some_and(|old| qdevice::is_outdated(old, &conf));
        self.conf.model = Some(Arc::clone(&conf));
        let done = self.beside.clone();
        let mut answers = self.agents.times.ask(&conf, &self.options.places);
        self.tasks.spawn(async move {
            while let Some(answer) = answers.join_next().await {
                // The final `None` also releases runs whose query failed.
                if let Ok(answer) = answer {
                    let _ = done.send(BackgroundResult::Times(Some(answer))).await;
                }
            }
            let _ = done.send(BackgroundResult::Times(None)).await;
        });
        self.follow_servers(&conf);
    }

    pub(super) fn switch_conf(&mut self, conf: ConfText, reload_corosync: bool) {
        self.use_conf(&conf);
        self.rearm_watchdog();
        let Some(model) = self.conf.model.clone() else { return };
        let version = conf.version;
        if let Err(why) = self.disk.switch(conf, model, reload_corosync) {
            self.not_switched(version, &why);
        }
    }

    fn not_switched(&mut self, version: ConfVersion, why: &str) {
        let text = format!("configuration {version} is active but not saved on this node: {why}");
        tracing::error!("{text}");
        self.clients.waiting.take_accepted(version).into_iter().for_each(|accepted| accepted.answer(Some(&text)));
    }

    pub(super) fn take_disk(&mut self, done: DiskResult) {
        match done {
            DiskResult::Stored { version, digest, stored } => {
                if let Err(why) = &stored {
                    tracing::error!("cannot save configuration {version}: {why}");
                }
                self.happen(Event::ConfStored { version, digest, stored });
            }
            DiskResult::Switched { version, reload_corosync } => {
                let accepted = self.clients.waiting.take_accepted(version);
                self.reload_corosync(reload_corosync, accepted);
            }
            DiskResult::NotSwitched { version, why } => self.not_switched(version, &why),
        }
    }

    /// `accepted`: the clients to answer once corosync has reloaded.
    pub(super) fn reload_corosync(&mut self, asks: bool, accepted: Vec<ActivatedConf>) {
        let corosync_conf = self.options.paths.corosync_conf.clone();
        let has_device = self.conf.model.as_ref().is_some_and(|conf| conf.qdevice.is_some());
        let is_outdated = std::mem::take(&mut self.conf.qdevice_outdated);
        let postponed = Arc::clone(&self.conf.qdevice_postponed);
        let ring_seq = self.connection.ring_seq();
        let beside = self.beside.clone();
        self.tasks.spawn(async move {
            let followed = corosync_reload::follow(corosync_conf, asks).await;
            let why = followed.as_ref().err().map(ToString::to_string);
            if let Some(why) = &why {
                tracing::error!("{why}");
            }
            accepted.into_iter().for_each(|accepted| accepted.answer(why.as_deref()));
            if matches!(followed, Err(corosync_reload::Failure::Busy(_))) {
                tokio::time::sleep(corosync_reload::RETRY).await;
                let _ = beside.send(BackgroundResult::RetryReload { asks, qdevice_outdated: is_outdated }).await;
                return;
            }
            if is_outdated && followed.is_ok() {
                postponed.store(!qdevice::replace(has_device).await, Ordering::Relaxed);
            }
            qdevice::follow(has_device).await;
            // The votes may differ although the members are the same.
            if let Some(ring_seq) = ring_seq {
                count_votes(ring_seq, beside).await;
            }
        });
    }

    /// Called when the members change: corosync-qnetd rejects a returning node whose settings differ from this one's.
    pub(super) fn retry_qdevice(&mut self) {
        let has_device = self.conf.model.as_ref().is_some_and(|conf| conf.qdevice.is_some());
        let postponed = Arc::clone(&self.conf.qdevice_postponed);
        if postponed.swap(false, Ordering::Relaxed) {
            self.tasks.spawn(async move {
                postponed.fetch_or(!qdevice::replace(has_device).await, Ordering::Relaxed);
                qdevice::follow(has_device).await;
            });
        }
    }

    /// Saves the IDs of new data in cluster.conf, and the start guards of services that have arrived without them. No
    /// resource changes, so no agent is asked.
    pub(super) fn complete_conf(&mut self) {
        self.conf.record_due.take_if(|due| *due <= Instant::now());
        if self.conf.record_due.is_some() {
            return;
        }
        let with_guards = self.conf_with_guards().map(|text| (text, "start guards of new services"));
        let next = with_guards.or_else(|| Some((self.engine.conf_with_data_ids()?, "new data of a database")));
        let Some((text, origin)) = next else { return };
        self.conf.record_due = Some(Instant::now() + RECORD_RETRY);
        let (reply, answer) = oneshot::channel();
        self.tasks.spawn(async move {
            if let Ok(PutConfResult::Refused { findings }) = answer.await {
                let causes = Vec::from_iter(findings.iter().map(|finding| finding.text.to_string()));
                tracing::warn!("cannot record {origin} in cluster.conf: {}", causes.join("; "));
            }
        });
        let offer = self.clients.waiting.for_offer(reply, Vec::new());
        self.happen(Event::ConfOffered { offer, text, origin: origin.to_owned() });
    }

    /// For a file that was put on the disks, or that a member with an earlier release has accepted.
    fn conf_with_guards(&mut self) -> Option<String> {
        let state = self.engine.replicated().filter(|state| !state.is_alone)?;
        // Services that were placed before this node came are not new to the cluster.
        if !std::mem::replace(&mut self.conf.has_joined, true) && state.decided > 0 {
            self.conf.before_guards = None;
        }
        let before = self.conf.before_guards.as_ref()?;
        if state.coordinator() != Some(self.replication.me) || !machine::systemd::is_running() {
            self.conf.before_guards = None;
            return None;
        }
        if !self.engine.may_offer_conf() {
            return None;
        }
        let text = start_guards::successor(before, &state.conf.text, state.conf.version);
        self.conf.before_guards.take_if(|_| text.is_none());
        text
    }

    fn with_guards(&self, text: &str) -> String {
        start_guards::add(self.conf.text.as_ref().map_or("", |present| &present.text), text)
    }

    /// What the agents and the network say about a new configuration.
    fn ask_outside(&self, text: String) -> impl Future<Output = Vec<Finding>> + use<> {
        let present = self.conf.text.clone();
        let places = self.options.places.clone();
        let review = self.conf.model.clone().map(|present| FencingReview {
            present,
            machines: self.evidence.ledger.machines(),
            local: (self.options.root == std::path::Path::new("/")).then(|| self.own_name()),
            agents: self.options.fence_agents.clone(),
        });
        async move {
            let present = present.as_ref().map(|conf| conf.text.as_str());
            let taken = async {
                match &places.ping {
                    Some(ping) => probe::taken_addresses(ping, &text, present).await,
                    None => Vec::new(),
                }
            };
            let validated = validation::validate(&places.ocf_root, &places.secrets, &text, present);
            let of_fencing = OptionFuture::from(review.map(|review| Box::pin(review.refusals(&text))));
            let (findings, taken, of_fencing) = tokio::join!(validated, taken, of_fencing);
            [findings, taken, of_fencing.unwrap_or_default()].concat()
        }
    }

    fn refused_while_running(&self, text: &str) -> Vec<Finding> {
        let Some(present) = &self.conf.text else { return Vec::new() };
        let services = self.engine.replicated().map(|state| &state.services);
        let is_held = |name: &ServiceName| {
            services.and_then(|services| services.get(name)).is_some_and(|record| record.owner.is_some())
        };
        let links = links::changes_refused(&present.text, text);
        links.into_iter().chain(handover::refused(&present.text, text, is_held)).collect()
    }

    /// The findings of `validate`, without a change.
    pub(super) fn check(&mut self, text: &str, reply: oneshot::Sender<Vec<Finding>>) {
        let text = self.with_guards(text);
        let mut refused = self.refused_while_running(&text);
        refused.extend(model::conf::load_view(&text).and_then(|next| self.engine.refuse_loss_of_copy(&next)));
        let asked = self.ask_outside(text);
        self.tasks.spawn(async move { drop(reply.send([asked.await, refused].concat())) });
    }

    /// Has the agents validate a new configuration before it is sent to the other members.
    pub(super) fn validate(
        &mut self,
        text: &str,
        origin: String,
        despite_agents: bool,
        reply: oneshot::Sender<PutConfResult>,
    ) {
        let text = self.with_guards(text);
        let done = self.beside.clone();
        let ring_seq = self.connection.ring_seq();
        let text = self.with_safe_token(text, &origin);
        let asked = self.ask_outside(text.clone());
        self.tasks.spawn(async move {
            let findings = asked.await;
            // The engine refuses a change that costs quorum, and a quorum device can lose its vote without an event.
            if let Some(ring_seq) = ring_seq {
                count_votes(ring_seq, done.clone()).await;
            }
            let _ = done
                .send(BackgroundResult::Validated(ValidatedConf { text, origin, despite_agents, findings, reply }))
                .await;
        });
    }

    /// For the versions that neither `ccs` nor luci of this release has made.
    fn with_safe_token(&self, text: String, origin: &str) -> String {
        let raise = |present: &ConfText| fence_token::raise(&present.text, &text, VersionSource::Edit);
        let Some(raised) = self.conf.text.as_ref().and_then(raise) else { return text };
        tracing::warn!("the configuration of {origin}: {}", raised.note);
        raised.text
    }

    pub(super) fn take_validated(&mut self, validated: ValidatedConf) {
        let ValidatedConf { text, origin, despite_agents, mut findings, reply } = validated;
        if despite_agents {
            agent_validation::overrule(&mut findings);
        }
        findings.extend(self.refused_while_running(&text));
        for finding in &findings {
            tracing::warn!("the configuration of {origin}, line {}: {}", finding.place.line, finding.text);
        }
        if findings.iter().any(|finding| finding.severity == Severity::Error) {
            // The client may have disconnected.
            drop(reply.send(PutConfResult::Refused { findings }));
            return;
        }
        let offer = self.clients.waiting.for_offer(reply, findings);
        self.happen(Event::ConfOffered { offer, text, origin });
    }
}
