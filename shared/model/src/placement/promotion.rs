//! Which copies of a `<replicated>` can be promoted. Only its agent knows the data, and it answers with a score for
//! each node. `rules::veto` includes this rule.

use super::usage::Usage;
use crate::attributes::{ban_name, parse_score, score_name};
use crate::conf::types::Service;
use crate::ids::{NodeId, NodeName};
use crate::placement::why::{RuleKind, Test, TestOutcome};
use crate::sentence;
use crate::sentence::Sentence;

/// Why a copy cannot be promoted. The text is the instance of the resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PromotionObstacle<'a> {
    Banned(&'a str),
    NotRunning,
    NoScore(&'a str),
    Negative(&'a str),
}

/// The lowest score of the service's resources on the node. It is 0 for a service without `<replicated>`.
pub fn score<'a>(service: &'a Service, node: NodeId, usage: &dyn Usage) -> Result<i64, PromotionObstacle<'a>> {
    let mut lowest = None;
    for instance in &service.promoted {
        if usage.attribute(node, &ban_name(instance)).is_some() {
            return Err(PromotionObstacle::Banned(instance));
        }
        if !usage.has_replica(node, &service.name) {
            return Err(PromotionObstacle::NotRunning);
        }
        match usage.attribute(node, &score_name(instance)).and_then(parse_score) {
            None => return Err(PromotionObstacle::NoScore(instance)),
            Some(..0) => return Err(PromotionObstacle::Negative(instance)),
            Some(score) => lowest = Some(lowest.map_or(score, |lowest: i64| lowest.min(score))),
        }
    }
    Ok(lowest.unwrap_or(0))
}

/// The line of `clustat --why` for one node.
pub fn test(service: &Service, (node, name): (NodeId, &NodeName), usage: &dyn Usage) -> Option<Test> {
    service.promoted.first()?;
    let (outcome, why) = match score(service, node, usage) {
        Ok(score) => (
            TestOutcome::Passes,
            sentence!(
                "the resource agent rates {name} as a candidate for primary with a promotion score of {score}",
                name,
                score
            ),
        ),
        // A primary that was taken over stays without a score.
        Err(it @ PromotionObstacle::NoScore(_)) if usage.runs(node, &service.name) => {
            (TestOutcome::Told, it.sentence(name))
        }
        Err(hindrance) => (TestOutcome::Blocks, hindrance.sentence(name)),
    };
    Some(Test::Rule { rule: RuleKind::Promotion, outcome, why })
}

impl PromotionObstacle<'_> {
    pub fn sentence(self, name: &NodeName) -> Sentence {
        match self {
            Self::Banned(instance) => sentence!(
                "{instance} is banned from running on {name}; after you have fixed the cause, lift the ban \
                     with: crm_resource --clear -r {instance} -N {name}",
                instance,
                name
            ),
            Self::NotRunning => {
                sentence!("{name} has no running instance of the service that could be promoted to primary", name)
            }
            Self::NoScore(instance) => {
                sentence!(
                    "the resource agent of {instance} has not set a promotion score for {name}, so that node \
                     cannot become the primary",
                    instance,
                    name
                )
            }
            Self::Negative(instance) => {
                sentence!(
                    "the resource agent of {instance} does not allow {name} to become the primary",
                    instance,
                    name
                )
            }
        }
    }
}
