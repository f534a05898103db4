//! Warnings and errors of `ccs`. An error is a message for stderr and the exit code of RHEL 6 (1, or 2 for an
//! invalid command line).

use std::fmt::Display;

use model::conf::EditError;

use crate::terminal::console::complain;

const USAGE: u8 = 2;

/// The command continues, but something needs attention.
pub(super) fn warn(text: impl Display) {
    complain(&format!("ccs: warning: {text}"));
}

/// An error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CcsError {
    pub(super) text: String,
    pub(super) code: u8,
    /// A node did not respond, so a later attempt may succeed.
    pub(super) is_silent: bool,
    /// A firewall may have blocked the connection.
    pub(super) may_be_filtered: bool,
    /// The user has stopped a task, so no further one may begin.
    pub(super) is_interruption: bool,
    /// ricci has refused the password.
    pub(super) is_wrong_password: bool,
}

impl CcsError {
    pub(super) fn new(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            code: 1,
            is_silent: false,
            may_be_filtered: false,
            is_interruption: false,
            is_wrong_password: false,
        }
    }

    /// An invalid command line.
    pub(super) fn usage(text: impl Into<String>) -> Self {
        Self { code: USAGE, ..Self::new(text) }
    }

    /// The line for stderr. An invalid command line names the help of its command.
    pub(super) fn message(&self, command: Option<&str>) -> String {
        match command {
            _ if self.code != USAGE => format!("ccs: {}", self.text),
            Some(command) => format!("ccs: {}\nTry 'ccs --{command} --help'.", self.text),
            None => format!("ccs: {}\nTry 'ccs --help'.", self.text),
        }
    }
}

impl From<EditError> for CcsError {
    fn from(error: EditError) -> Self {
        Self::new(error.to_string())
    }
}
