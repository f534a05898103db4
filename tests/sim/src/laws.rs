//! The law with one rule disabled, to test that the simulator detects the violation.

use engine::ReplicatedState;
use engine::law::{LawCheck, LawViolation, Proposal, RULES};
use model::conf::types::Conf;

fn without<const RULE: usize>(
    state: &ReplicatedState,
    conf: &Conf,
    proposal: Proposal<'_>,
) -> Result<(), LawViolation> {
    RULES
        .iter()
        .enumerate()
        .filter(|(index, _)| index + 1 != RULE)
        .try_for_each(|(_, rule)| rule(state, conf, proposal))
}

/// The law without rule `rule` (1 to 7).
pub fn broken(rule: usize) -> Option<LawCheck> {
    let laws: [LawCheck; 7] =
        [without::<1>, without::<2>, without::<3>, without::<4>, without::<5>, without::<6>, without::<7>];
    rule.checked_sub(1).and_then(|index| laws.get(index)).copied()
}
