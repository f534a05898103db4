//! The results of a trial as members exchange them, and their comparison with those of the owner.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::ids::{NodeName, ResourceName};
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{CheckCode, CheckResult, CheckSeverity, CheckState};
use serde::{Deserialize, Serialize};

use super::inputs::Inputs;
use crate::databases::OptionFiles;
use crate::resources::output::ports::Socket;

/// Of one trial, for each state.
const RESULTS_MAX: usize = 12;

/// The result of one check, before the comparison. It does not name the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TrialCheck {
    code: CheckCode,
    state: CheckState,
    text: Text,
    pub(super) is_certain: bool,
}

/// What the service uses on its owner.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ServiceNeeds {
    pub(super) tcp: Vec<Socket>,
    pub(super) udp: Vec<Socket>,
    pub(super) inputs: BTreeMap<ResourceName, Inputs>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) options: Option<OptionFiles>,
    /// The ports that the owner cannot reach on this standby, and the owner's own address.
    #[serde(skip)]
    pub(super) blocked: Option<(NodeName, Vec<u16>, Option<IpAddr>)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TrialOutcome {
    checks: Vec<TrialCheck>,
    /// The node's own address in the network of the service.
    pub(crate) address: Option<IpAddr>,
    /// From the owner.
    pub(super) needs: ServiceNeeds,
    /// From the owner: the standbys that block connections to a port of the service.
    pub(super) filtered: Vec<(NodeName, u16)>,
}

impl TrialCheck {
    pub(crate) fn new(code: CheckCode, text: impl Into<Text>) -> Self {
        Self { is_certain: code.row().severity == CheckSeverity::Certain, ..Self::with(code.found(), code, text) }
    }

    pub(super) fn with(state: CheckState, code: CheckCode, text: impl Into<Text>) -> Self {
        Self { code, state, text: text.into(), is_certain: false }
    }

    pub(crate) fn skipped(code: CheckCode, text: Sentence) -> Self {
        Self::with(CheckState::NotChecked, code, text)
    }

    pub(super) fn is_problem(&self) -> bool {
        self.state.is_problem()
    }

    /// It means nothing if the service works with it on the owner.
    fn is_compared(&self) -> bool {
        self.state.is_problem()
            && matches!(self.code.row().severity, CheckSeverity::FailedUnlikeOwner | CheckSeverity::Differs)
    }
}

pub(super) fn blocked(node: &NodeName, port: u16) -> TrialCheck {
    TrialCheck::new(
        CheckCode::Firewall,
        sentence!("connections to port {port} of {node} are blocked; check its firewall", port, node),
    )
}

impl TrialOutcome {
    pub(crate) fn add(&mut self, found: impl IntoIterator<Item = TrialCheck>) {
        let mut all: Vec<TrialCheck> = std::mem::take(&mut self.checks).into_iter().chain(found).collect();
        all.sort_by_key(|it| (it.state, !it.is_certain, it.is_compared(), it.code != CheckCode::Whole));
        let mut kept: Vec<TrialCheck> = Vec::new();
        let mut has_more: bool = false;
        for found in all {
            let is_new = kept.iter().all(|known| known.text != found.text);
            let has_room = kept.iter().filter(|known| known.state == found.state).count() < RESULTS_MAX;
            has_more |= is_new && !has_room;
            kept.extend((is_new && has_room).then_some(found));
        }
        let rest = TrialCheck::skipped(CheckCode::Other, sentence!("the rest, because there are too many results"));
        kept.extend((has_more && !kept.contains(&rest)).then_some(rest));
        self.checks = kept;
    }

    /// What has failed, whatever other nodes have found.
    pub(crate) fn failures(&self) -> Vec<Text> {
        self.checks
            .iter()
            .filter(|it| it.state == CheckState::Failed && !it.is_compared())
            .map(|it| it.text.clone())
            .collect()
    }

    pub(super) fn excuses(&self, text: &Text) -> bool {
        self.checks.iter().any(|found| found.is_compared() && found.text == *text)
    }

    pub(crate) fn may_have_problems(&self) -> bool {
        self.checks.iter().any(TrialCheck::is_problem)
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.omission().is_none()
    }

    /// What an incomplete trial has not checked, and why.
    pub(crate) fn omission(&self) -> Option<&Text> {
        self.checks.iter().find(|found| found.code == CheckCode::Whole).map(|found| &found.text)
    }

    /// For the owner's outcome: what a standby must check.
    pub(crate) fn needs_of(&self, standby: &NodeName) -> ServiceNeeds {
        let ports = Some(self.blocked_ports(standby)).filter(|ports| !ports.is_empty());
        ServiceNeeds { blocked: ports.map(|ports| (standby.clone(), ports, self.address)), ..self.needs.clone() }
    }

    fn blocked_ports(&self, standby: &NodeName) -> Vec<u16> {
        self.filtered.iter().filter(|(node, _)| node == standby).map(|(_, port)| *port).collect()
    }

    /// The results of this node, the most serious first. `owner`: the outcome there, which may be this one.
    pub(crate) fn results(&self, node: &NodeName, owner: Option<&Self>) -> Vec<CheckResult> {
        let mut all = self.checks.clone();
        let owner = owner.filter(|owner| owner.is_complete());
        if owner.is_none() {
            let text = sentence!(
                "the ports and files that the service uses on the node where it runs, because that node has \
                     not reported the results of its readiness checks"
            );
            all.push(TrialCheck::skipped(CheckCode::Input, text));
        }
        let of_owner = owner.map(|owner| &owner.checks);
        let compare = |found: TrialCheck| {
            let is_same = |other: &TrialCheck| other.is_compared() && other.text == found.text;
            let doubt = match (found.state, &of_owner) {
                _ if !found.is_compared() => return Some(found),
                (_, Some(others)) if !others.iter().any(is_same) => return Some(found),
                (CheckState::Differs, _) => return None,
                _ => sentence!("whether this prevents a start: {text}", text = found.text),
            };
            Some(TrialCheck::skipped(found.code, doubt))
        };
        let result = |TrialCheck { code, state, text, is_certain }| CheckResult {
            state,
            is_certain,
            ..CheckResult::new(code, node, text)
        };
        let mut results: Vec<CheckResult> = all.into_iter().filter_map(compare).map(result).collect();
        results.sort_by_key(|result| result.state);
        results
    }
}

#[cfg(test)]
mod tests {
    use CheckCode::{Condition, Configuration, Input, Requirement, Whole};
    use CheckState::{Differs, Failed, NotChecked};

    use super::*;

    fn outcome(code: Option<CheckCode>) -> TrialOutcome {
        let mut outcome = TrialOutcome::default();
        outcome.add(code.map(|code| TrialCheck::new(code, "broken")));
        outcome
    }

    fn states(standby: &TrialOutcome, owner: &TrialOutcome) -> Vec<CheckState> {
        standby.results(&"node2".into(), Some(owner)).iter().map(|result| result.state).collect()
    }

    #[test]
    fn same_result_on_the_owner_excuses_only_guesses() {
        for (standby, owner, expected) in [
            (Some(Configuration), Some(Configuration), &[Failed][..]),
            (Some(Condition), None, &[Failed]),
            (Some(Condition), Some(Requirement), &[Failed]),
            (Some(Condition), Some(Condition), &[NotChecked]),
            (Some(Input), None, &[Differs]),
            (Some(Input), Some(Input), &[]),
            (None, Some(Whole), &[NotChecked]),
        ] {
            assert_eq!(states(&outcome(standby), &outcome(owner)), expected, "{standby:?} {owner:?}");
        }
    }
}
