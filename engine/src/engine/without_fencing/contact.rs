//! How well the neighbors answer this node. Of two nodes that miss each other, this tells which one is cut off.

use model::ids::Time;

use crate::addresses::{NeighborAnswer, ProbeResult};

/// Older answers say nothing about the present. A holder asks more often than this.
const FRESH_MS: u64 = 2_000;
/// A link is steady if it has lost nothing for this long. After a repair, the claims settle sooner, so the node that
/// was cut off has the lower score.
const STEADY_MS: u64 = 3_000;

/// What the link of one address adds to the score.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Grade {
    Unanswered = 0,
    Answered = 1,
    Steady = 2,
}

#[derive(Debug, Clone, Copy)]
struct LinkContact {
    answer: NeighborAnswer,
    missed_at: Option<Time>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ContactState {
    asked_at: Time,
    /// For each address in order.
    links: Vec<LinkContact>,
}

impl ContactState {
    pub(super) fn note(&mut self, now: Time, result: &ProbeResult) {
        let without_carrier = vec![NeighborAnswer::Silent; result.answers.len()];
        let answers = if result.has_carrier { &result.neighbor_answers } else { &without_carrier };
        if answers.is_empty() {
            return;
        }
        let contact = |(at, &answer): (usize, &NeighborAnswer)| {
            let is_missed = matches!(answer, NeighborAnswer::Silent | NeighborAnswer::Lossy);
            LinkContact { answer, missed_at: is_missed.then_some(now).or_else(|| self.links.get(at)?.missed_at) }
        };
        *self = Self { asked_at: now, links: answers.iter().enumerate().map(contact).collect() };
    }

    fn fresh(&self, now: Time) -> &[LinkContact] {
        if now.since_ms(self.asked_at) < FRESH_MS { &self.links } else { &[] }
    }

    fn grades(&self, now: Time) -> impl Iterator<Item = Grade> {
        self.fresh(now).iter().map(|link| match link.answer {
            NeighborAnswer::NoneKnown | NeighborAnswer::Silent => Grade::Unanswered,
            _ if link.missed_at.is_some_and(|at| self.asked_at.since_ms(at) < STEADY_MS) => Grade::Answered,
            _ => Grade::Steady,
        })
    }

    /// Higher is better. `None`: the neighbors have not been asked lately.
    pub(super) fn score(&self, now: Time) -> Option<u32> {
        self.grades(now).map(|grade| grade as u32).reduce(u32::saturating_add)
    }

    /// Whether neighbors answer, and do so steadily on each link on which they answer at all.
    pub(super) fn is_steady(&self, now: Time) -> bool {
        self.is_answered(now) && self.grades(now).all(|grade| grade != Grade::Answered)
    }

    pub(super) fn is_answered(&self, now: Time) -> bool {
        self.grades(now).any(|grade| grade != Grade::Unanswered)
    }

    /// Whether it has asked, and nobody has answered on any link.
    pub(super) fn is_unanswered(&self, now: Time) -> bool {
        !self.is_answered(now) && self.fresh(now).iter().any(|link| link.answer == NeighborAnswer::Silent)
    }
}
