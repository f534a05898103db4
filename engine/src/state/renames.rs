//! Names of renamed services (`model::conf::changes::renames`): which renames are possible, and what an old name means.

use model::conf::changes::renames;
use model::conf::types::Conf;
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Sentence;

use crate::state::replicated::ReplicatedState;

impl ReplicatedState {
    /// A name must not pass from one service to another in one version: a report that is on its way could mean either
    /// of them. Returns the reason and what to do.
    pub(crate) fn blocked_rename(&self, next: &Conf, now: &Conf) -> Option<(Sentence, Sentence)> {
        let renames = renames::between(now, next);
        renames.iter().find_map(|(old, new)| {
            let why = |name: &ServiceName| {
                sentence!("cannot rename {old} to {new}: another service has the name {name}", old, new, name)
            };
            if next.service(old).is_some() {
                return Some((
                    why(old),
                    sentence!("apply the rename first, then reuse the old name in a separate change"),
                ));
            }
            let hint = sentence!("remove or rename that service first, and wait until it has stopped");
            self.services.contains_key(new).then(|| (why(new), hint))
        })
    }
}
