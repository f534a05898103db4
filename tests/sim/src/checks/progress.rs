//! Checks that nothing waits forever: no wait is circular, no request is left alone, and no report is lost.

use engine::{Action, Engine, Event, Message};
use model::ids::{NodeId, ServiceName, Time};

use crate::sim::{Sim, summary};

/// What is wrong with the waits of the policy, at any time.
pub(crate) fn wrong_wait(engine: &Engine, now: Time) -> Option<String> {
    let (state, steps) = (engine.replicated()?, engine.next_steps(now));
    let awaited = |name: &&ServiceName| steps.get(*name)?.awaited();
    steps.iter().find_map(|(name, next)| {
        if next.is_rest() && state.services.get(name)?.order.is_some() {
            return Some(format!("{name} has a request, but the policy neither acts nor waits"));
        }
        let mut chain = std::iter::successors(next.awaited(), awaited).take(steps.len());
        chain.any(|other| other == name).then(|| format!("{name} waits for itself: {steps:?}"))
    })
}

impl Sim {
    /// What shows that a member is not at rest.
    pub(crate) fn unrest(&self, id: NodeId) -> Option<String> {
        let (engine, now) = (&self.daemon(id)?.engine, self.time_on(id));
        let repeated = engine.forgetful().handle(now, Event::TimePassed).into_iter().find_map(|action| match action {
            Action::Multicast(message) if !matches!(*message, Message::Beat { .. }) => Some(summary(&message)),
            _ => None,
        });
        if let Some(message) = repeated {
            return Some(format!("if n{id} forgets what it has sent, it sends {message}"));
        }
        engine.replicated().filter(|state| state.coordinator() == Some(id))?;
        let brief = engine.next_steps(now).into_iter().find(|(_, next)| next.is_brief_wait());
        wrong_wait(engine, now).or(brief.map(|(name, next)| format!("{name} still has {next:?}")))
    }
}
