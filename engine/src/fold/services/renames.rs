//! Services that a new configuration renames: the state keeps everything about them under the new name.

use model::conf::changes::renames::{self, Renames};
use model::conf::types::Conf;
use model::ids::Time;
use model::sentence;
use model::status::{FactKind, FactSeverity, Subject};

use crate::fold::step::FoldEffects;
use crate::state::replicated::ReplicatedState;

impl ReplicatedState {
    /// `blocked_rename` has made sure that the new names are free.
    pub(crate) fn fold_renames(&mut self, at: Time, renames: Renames, folded: &mut FoldEffects) {
        for (old, new) in &renames {
            if let Some(mut record) = self.services.get(old).cloned() {
                if let Some(service) = record.order.as_mut().and_then(|order| order.request.command.service_mut()) {
                    service.clone_from(new);
                }
                self.services.remove(old);
                self.services.add(new, record);
            }
            if let Some(left) = self.leftovers.remove(old) {
                self.leftovers.insert(new.clone(), left);
            }
            for member in self.members.values_mut() {
                if let Some(claim) = member.claims.remove(old) {
                    member.claims.insert(new.clone(), claim);
                }
            }
            let text = sentence!("Service {old} was renamed to {new}", old, new);
            folded.fact(at, Subject::Service(new.clone()), FactSeverity::Info, FactKind::ConfInForce, text, None);
        }
        for name in self.services.select(|_, record| record.reason.service().is_some_and(|it| renames.contains_key(it)))
        {
            let Some(mut record) = self.services.get_mut(&name) else { continue };
            if let Some(other) = record.reason.service_mut() {
                renames::follow(&renames, other);
            }
        }
        self.renamed = renames;
    }

    /// Intents are saved by instance, so they must be saved again if an administrator has changed one.
    pub(crate) fn note_instances(&mut self, before: &Conf, conf: &Conf) {
        let mut kept = before.services.iter().filter_map(|old| Some((old, conf.service(&old.name)?)));
        if kept.any(|(old, new)| old.instance() != new.instance()) {
            self.intents_changed += 1;
        }
    }
}
