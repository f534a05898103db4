//! The page of planned work on the network.

use askama::Template;
use backend::language::filters;
use model::sentence::Text;

use crate::Shell;
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;

#[derive(Debug, Template)]
#[template(path = "nodes/network_work.html")]
pub struct NetworkWorkPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub action: String,
    /// What the cluster rides out now, and how long a failover takes.
    pub effect: Text,
    pub has_begun: bool,
    pub interruption: String,
    pub duration: String,
    pub errors: FormErrors,
}
