//! Accepted risks: the problems that do not count for a time, and the form that accepts one.

use askama::Template;
use backend::clock;
use backend::language::filters;
use management::health::{Acceptance, Health, Problem};

use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;
use crate::{Shell, time};

/// The form as it was entered.
#[derive(Debug)]
pub struct RiskForm {
    /// The key of the problem.
    pub key: String,
    pub reason: String,
    pub until: String,
}

#[derive(Debug, Template)]
#[template(path = "history/risks.html")]
pub struct RisksPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub action: String,
    pub health: Health,
    pub form: RiskForm,
    pub errors: FormErrors,
}

impl RisksPage {
    /// The problems that can be accepted.
    fn open(&self) -> Vec<&Problem> {
        self.health.problems.iter().filter(|problem| problem.kind.can_be_accepted()).collect()
    }

    /// The accepted problems, each with the end of its acceptance.
    fn accepted(&self) -> Vec<(&Problem, &Acceptance, String)> {
        let accepted = self.health.accepted.iter().filter_map(|problem| Some((problem, problem.accepted.as_ref()?)));
        accepted.map(|(problem, acceptance)| (problem, acceptance, time(clock::ms(acceptance.until)))).collect()
    }
}
