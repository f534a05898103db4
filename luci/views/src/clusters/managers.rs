//! The page of the managers that are paired with the nodes.

use askama::Template;
use backend::clock;
use backend::language::filters;
use procedures::clusters::managers::{Pairing, Pairings, RevocationResult};

use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;
use crate::{Shell, time};

#[derive(Debug, Template)]
#[template(path = "nodes/managers.html")]
pub struct ManagersPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub action: String,
    pub pairings: Pairings,
    /// By the request that this page answers.
    pub revoked: Option<RevocationResult>,
    pub errors: FormErrors,
}

impl ManagersPage {
    /// Each with the time of its pairing.
    fn rows(&self) -> Vec<(&Pairing, String)> {
        self.pairings.managers.iter().map(|it| (it, time(clock::ms(it.manager.paired_at)))).collect()
    }
}
