//! The page of a cluster's witness: the current one, and the form that sets it up.

use askama::Template;
use backend::language::filters;
use model::sentence::Text;

use crate::Shell;
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;

#[derive(Debug, Template)]
#[template(path = "configuration/witness.html")]
pub struct WitnessPage {
    pub shell: Shell,
    pub head: HeadPanel,
    /// Path of the cluster.
    pub root: String,
    /// What issues a certificate on another machine.
    pub certificate_command: String,
    /// The host of the quorum device.
    pub current: Option<String>,
    /// Why no witness can be set up.
    pub obstacle: Option<Text>,
    /// luci's machine is set up as a witness.
    pub is_available_here: bool,
    pub host: String,
    pub certificate: String,
    /// The commands that do the same.
    pub commands: Vec<String>,
    pub errors: FormErrors,
}
