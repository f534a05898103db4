//! How a step is described: what it needs, what it runs where, what it may harm, and how it is repaired.

use std::time::SystemTime;

use anyhow::Result;

use super::clients::Service;
use super::script::Part;
use crate::Lab;

pub(super) type Fault = fn(&Lab, usize) -> Result<SystemTime>;

#[derive(Debug, Clone, Copy)]
pub(super) enum StepAction {
    /// A shell line on the administrator's machine, with a command that may be refused or interrupted.
    Command(&'static str),
    /// A shell line on the node.
    OnNode(&'static str),
    Fault(Fault),
    /// Continues the oldest task that has failed.
    Retry,
    /// Repairs what all earlier steps have left.
    Repair,
    /// Replaces all hosts of a repaired cluster, and rebuilds it from an archive.
    Rebuild,
}

/// How to see that a step has done what it is for.
#[derive(Debug, Clone, Copy)]
pub(super) enum Effect {
    /// The shell line succeeds on the node.
    Holds(&'static str),
    /// The shell line prints something else on the node than before the step.
    Changes(&'static str),
    /// The same on the administrator's machine.
    ChangesAtConsole(&'static str),
    /// The shell line prints the same on all nodes that run.
    Agrees(&'static str),
    /// Of a fault: the state of the host.
    Struck(fn(&Lab, usize) -> bool),
    /// The audits of all steps show it: clients are served, and have the right data.
    Audited,
}

/// What a step may do to clients until the next repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ClientImpact {
    /// They are served again without a command.
    Nothing,
    /// They are still served, but a later step may fail.
    Latent,
    /// The administrator has stopped or frozen the service, so its outage is no problem.
    Intended,
    /// Any service may be down, if that is shown as a problem.
    Outage,
}

/// A node, by its part in the service of the step at the time of the step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Role {
    Owner,
    Standby,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Step {
    pub name: &'static str,
    pub act: StepAction,
    pub needs: Option<Part>,
    /// `None`: drawn.
    pub service: Option<Service>,
    /// `None`: drawn.
    pub role: Option<Role>,
    pub harm: ClientImpact,
    /// Checked after the step has reported success. A test demands it.
    pub effect: Option<Effect>,
    /// A shell line for the same machine as the step.
    pub repair: Option<&'static str>,
    /// The failure, as `clustat --survival` calls it.
    pub failure: Option<&'static str>,
    /// The step returns the database to `$time`, a moment that is shown as restorable.
    pub restores: bool,
    /// The name of the step that always follows, because it tests what this one has claimed.
    pub sequel: Option<&'static str>,
    /// The node may go on serving while the others cannot reach it.
    pub separates: bool,
    /// How often it is drawn. 0: it has a fixed place in a script, like the creation of a part.
    pub weight: usize,
}

pub(super) const fn step(name: &'static str, act: StepAction) -> Step {
    Step {
        name,
        act,
        needs: None,
        service: None,
        role: None,
        harm: ClientImpact::Nothing,
        effect: None,
        repair: None,
        failure: None,
        restores: false,
        sequel: None,
        separates: false,
        weight: 1,
    }
}

pub(super) const fn command(name: &'static str, line: &'static str) -> Step {
    step(name, StepAction::Command(line))
}

pub(super) const fn on_node(name: &'static str, line: &'static str) -> Step {
    step(name, StepAction::OnNode(line))
}

pub(super) const fn on_owner(name: &'static str, line: &'static str) -> Step {
    on_node(name, line).at(Role::Owner)
}

pub(super) const fn fault(name: &'static str, strike: Fault, has_struck: fn(&Lab, usize) -> bool) -> Step {
    step(name, StepAction::Fault(strike)).harms(ClientImpact::Outage).shows(Effect::Struck(has_struck))
}

impl Step {
    pub(super) fn is_creation(&self) -> bool {
        self.weight == 0 && matches!(self.act, StepAction::Command(_))
    }

    pub(super) const fn needs(self, part: Part) -> Self {
        Self { needs: Some(part), service: part.service(), ..self }
    }

    pub(super) const fn creates(self, part: Part) -> Self {
        self.needs(part).at(Role::Owner).weight(0).shows(Effect::Audited)
    }

    pub(super) const fn at(self, role: Role) -> Self {
        Self { role: Some(role), ..self }
    }

    pub(super) const fn harms(self, harm: ClientImpact) -> Self {
        Self { harm, ..self }
    }

    pub(super) const fn until(self, harm: ClientImpact, repair: &'static str) -> Self {
        Self { harm, repair: Some(repair), ..self }
    }

    pub(super) const fn effect(self, line: &'static str) -> Self {
        self.shows(Effect::Holds(line))
    }

    pub(super) const fn changes(self, line: &'static str) -> Self {
        self.shows(Effect::Changes(line))
    }

    pub(super) const fn shows(self, effect: Effect) -> Self {
        Self { effect: Some(effect), ..self }
    }

    pub(super) const fn predicted_as(self, failure: &'static str) -> Self {
        Self { failure: Some(failure), ..self }
    }

    pub(super) const fn restores(self) -> Self {
        Self { restores: true, ..self }.shows(Effect::Audited)
    }

    pub(super) const fn followed_by(self, step: &'static str) -> Self {
        Self { sequel: Some(step), ..self }
    }

    pub(super) const fn separates(self) -> Self {
        Self { separates: true, ..self }
    }

    pub(super) const fn weight(self, weight: usize) -> Self {
        Self { weight, ..self }
    }
}
