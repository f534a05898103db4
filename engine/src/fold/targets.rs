//! A member reached or lost connectivity targets.

use model::conf::types::Conf;
use model::ids::{NodeId, Time};
use model::sentence;
use model::status::{FactKind, FactSeverity, Subject, TargetStatus};

use crate::fold::step::FoldEffects;
use crate::state::replicated::{ReplicatedState, node_name};

impl ReplicatedState {
    /// Publishes the change. Services whose failover domain prefers a node that has regained a target may move there,
    /// as if it had just joined.
    pub(crate) fn fold_sees(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        changed: &[&TargetStatus],
        folded: &mut FoldEffects,
    ) {
        let name = node_name(conf, from);
        for target in changed {
            let node = &name;
            let check = &target.name;
            let (severity, text) = match (target.reached, target.weight) {
                (true, None) => (
                    FactSeverity::Info,
                    sentence!("{node} can reach the connectivity target {target} again", node, target = check),
                ),
                (false, None) => (
                    FactSeverity::Warning,
                    sentence!("{node} cannot reach the connectivity target {target}", node, target = check),
                ),
                (true, Some(_)) => (FactSeverity::Info, sentence!("{check} passes on {node}", check, node)),
                (false, Some(_)) => (FactSeverity::Info, sentence!("{check} fails on {node}", check, node)),
            };
            folded.fact(at, Subject::Node(name.clone()), severity, FactKind::ResourceFailed, text, None);
        }
        if changed.iter().any(|target| target.reached)
            && let Some(member) = self.members.get_mut(&from).filter(|member| member.clean)
        {
            // This also covers starts that were decided but not delivered yet.
            self.joins += 1;
            member.joined = self.joins;
            self.note_newcomer(conf, from);
            self.retry_now(at);
        }
    }
}
