//! A new configuration: sent to all members, saved by all, then activated.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use model::agents::footprint::FootprintItem;
use model::conf::changes::renames;
use model::conf::services::start_order::start_order;
use model::conf::types::Conf;
use model::feature::Feature;
use model::ids::{ConfVersion, NodeId, ServiceName, Time};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::status::{FactKind, FactSeverity, Reason, Subject};

use crate::fold::step::FoldEffects;
use crate::state::fencing::watchdogs::watchdog_method;
use crate::state::record::ServiceRecord;
use crate::state::removed_resources::{Leftover, held, left, shared_things};
use crate::state::replicated::{Offer, ReplicatedState};
use crate::types::{AfterStop, ConfText};

impl ReplicatedState {
    /// A new configuration was sent. Law 7 is checked when it is activated; only obvious errors are refused here.
    pub(crate) fn fold_offer(&mut self, at: Time, conf: ConfText, origin: String, folded: &mut FoldEffects) -> bool {
        let newest = self.offer.as_ref().map_or(self.conf.version, |offer| offer.conf.version);
        if conf.version <= newest {
            folded.offer_dropped = Some((conf, format!("version {newest} was sent first")));
            return false;
        }
        if let Some(older) = self.offer.take() {
            folded.offer_dropped = Some((older.conf, format!("version {} replaced it", conf.version)));
        }
        let text = sentence!(
            "Distributing configuration version {version} to all members ({origin})",
            version = conf.version,
            origin
        );
        folded.fact(at, Subject::Cluster, FactSeverity::Info, FactKind::ConfStored, text, None);
        self.offer = Some(Offer { conf, origin, stored_by: BTreeSet::new() });
        true
    }

    /// A member has saved the new configuration, or failed to: then it is not activated on any member.
    pub(crate) fn fold_stored(
        &mut self,
        from: NodeId,
        version: ConfVersion,
        failed: Option<&String>,
        folded: &mut FoldEffects,
    ) {
        let Some(offer) = &mut self.offer else { return };
        if offer.conf.version != version {
            return;
        }
        match failed {
            None => {
                offer.stored_by.insert(from);
            }
            Some(why) => {
                let why = format!("node ID {from} cannot save it: {why}");
                folded.offer_dropped = self.offer.take().map(|offer| (offer.conf, why));
            }
        }
    }

    /// A node may have left or been lost since the offer was accepted. If it has not saved the new version, it
    /// continues to take over services without fencing by the present one, so these must not change. A version that
    /// removes it would leave no way to fence it.
    pub(crate) fn drop_offer_beside_unfenced_node(&mut self, conf: &Conf, folded: &mut FoldEffects) {
        let Some(offer) = &self.offer else { return };
        let is_saved_by_lost = self.lost.keys().all(|node| offer.stored_by.contains(node));
        let may_start_unfenced = conf.services_without_fencing().next().is_some()
            || self.conf_history.outdated.values().any(|things| !things.is_empty());
        if is_saved_by_lost && !may_start_unfenced {
            return;
        }
        let Some(next) = model::conf::load_view(&offer.conf.text) else { return };
        let refusal = self
            .requires_fencing_beside_absent_node(conf, &next, &offer.stored_by)
            .or_else(|| self.changes_unfenced_service(conf, &next).filter(|_| !is_saved_by_lost))
            .or_else(|| self.reuses_resource_of_absent_node(conf, &next))
            .or_else(|| self.still_needed(&next, conf).filter(|_| self.supports(Feature::LateLosses)));
        if let Some((why, remedy)) = refusal {
            folded.offer_dropped = self.offer.take().map(|offer| (offer.conf, format!("{why}; {remedy}")));
        }
    }

    /// Updates the services after a configuration was activated.
    pub(crate) fn fold_conf_in_force(&mut self, at: Time, before: &Conf, conf: &Conf, folded: &mut FoldEffects) {
        let renames = renames::between(before, conf);
        let renamed = (!renames.is_empty()).then(|| before.renamed(&renames));
        let before = renamed.as_ref().unwrap_or(before);
        self.fold_renames(at, renames, folded);
        self.note_instances(before, conf);
        self.note_leftovers(before, conf);
        self.note_outdated_nodes(before, conf);
        self.end_copies(before, conf);
        self.cut_lingering_of_changed(before, conf);
        self.forget_failures_outside_domains(conf);
        self.resume_returned(conf);
        for service in &conf.services {
            self.services.add(&service.name, ServiceRecord::default());
        }
        self.match_databases(conf);
        for name in self.services.select(|name, _| conf.service(name).is_none()) {
            let Some(mut record) = self.services.get_mut(&name) else { continue };
            let text = "it was removed from the configuration".to_owned();
            record.end_order(folded, ResultCode::NoService, None, text);
        }
        self.note_steps(conf, folded);
        // A removed service that still has an owner is kept until it is stopped.
        for name in self.services.select(|name, record| record.owner.is_none() && conf.service(name).is_none()) {
            self.services.remove(&name);
        }
        for member in self.members.values_mut() {
            member.conf_version = self.conf.version;
        }
        self.voter.take_if(|voter| !conf.is_voter(voter.id));
        self.watchdogs.retain(|id, _| watchdog_method(conf, *id).is_some());
        self.forget_changed_methods(before, conf);
        self.forget_unused_addresses(conf);
        self.standby.retain(|id| conf.node_by_id(*id).is_some());
        self.forget_deleted_homes(before, conf);
        self.attributes.retain_nodes(|name| conf.node(name).is_some());
        self.note_narrowed_domains(before, conf);
        self.unpark();
    }

    /// Records the resources that the new configuration removes from services with an owner.
    fn note_leftovers(&mut self, before: &Conf, conf: &Conf) {
        self.forget_left_servers(|name, server| {
            conf.service(name).into_iter().flat_map(start_order).flat_map(held).any(|thing| thing == *server)
        });
        let shared = LazyCell::new(|| shared_things(before));
        for service in &before.services {
            let now = conf.service(&service.name);
            let has_owner = self.services.get(&service.name).is_some_and(|record| record.owner.is_some());
            if !has_owner || now == Some(service) {
                continue;
            }
            let mut left = left(service, now, self.conf.version);
            left.retain(|left| left.thing.is_for_one_node() || !shared.contains(&left.thing));
            if !left.is_empty() {
                let known = self.leftovers.entry(service.name.clone()).or_default();
                known.retain(|known| left.iter().all(|left| left.thing != known.thing));
                known.extend(left);
            }
        }
    }

    /// For servers that their service has again.
    fn forget_left_servers(&mut self, concerns: impl Fn(&ServiceName, &FootprintItem) -> bool) {
        self.leftovers.retain(|service, known| {
            known.retain(|left| left.thing.is_for_one_node() || !concerns(service, &left.thing));
            !known.is_empty()
        });
    }

    /// A service that is added again during the stop for its removal starts like a new one.
    fn resume_returned(&mut self, conf: &Conf) {
        let has_returned = |name: &ServiceName, record: &ServiceRecord| {
            (record.state, record.stop.after) == (ServiceState::Stopping, AfterStop::Removed)
                && conf.service(name).is_some_and(|service| service.autostart)
        };
        for name in self.services.select(has_returned) {
            let Some(mut record) = self.services.get_mut(&name) else { continue };
            record.stop.after = AfterStop::Wait;
            record.reason = Reason::ConfChanged { version: conf.version };
        }
    }

    /// The owner of a service no longer has these resources.
    pub(crate) fn fold_cleared(&mut self, from: NodeId, service: &ServiceName, cleared: &[Leftover]) {
        if self.services.get(service).is_some_and(|record| record.owner == Some(from))
            && let Some(known) = self.leftovers.get_mut(service)
        {
            known.retain(|left| !cleared.contains(left));
            if known.is_empty() {
                self.leftovers.remove(service);
            }
        }
    }
}
