//! The administrator's answers to the questions of an import. Independent of the format.

use std::collections::BTreeMap;

use model::sentence;

use crate::Report;
use crate::report::{SourceLocation, short};

/// The key of the answer that fences nodes by their watchdogs.
pub(crate) const WATCHDOG: &str = "watchdog";
/// The key of the answer that names the host of a quorum device.
pub(crate) const QUORUM_DEVICE: &str = "quorum-device";
/// The key of the answer that lists the disks of SBD.
pub(crate) const SBD_DISKS: &str = "sbd-disks";
/// The key of the answer that lists the ping hosts which the CIB lacks.
pub(crate) const PING_HOSTS: &str = "ping-hosts";
/// The prefix of the answers that give the address of a host name.
pub(crate) const ADDRESS_OF: &str = "address-of-";
/// The key of the answer that gives all suitable services `require_fencing="0"`. With `-SERVICE`, it concerns one.
pub(crate) const WITHOUT_FENCING: &str = "without-fencing";

/// The key of the answer that gives the gateway of the services without fencing, or `none`.
pub const GATEWAY: &str = "gateway";
pub(crate) const NO_GATEWAY: &str = "none";

/// Answers by the key of their control: `yes` or `no` for a switch, otherwise a text. An empty one keeps the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Answers(pub BTreeMap<String, String>);

impl Answers {
    /// Whether a word on the command line is the key of an answer, not the name of a node.
    pub fn is_key(word: &str) -> bool {
        [WATCHDOG, QUORUM_DEVICE, SBD_DISKS, PING_HOSTS].contains(&word)
            || word.starts_with(ADDRESS_OF)
            || Self::is_about_fencing(word)
    }

    /// Whether `KEY=VALUE` gives the file or the new name of a node that is called like the key.
    pub fn names_node(key: &str, value: &str) -> bool {
        key == GATEWAY && value != NO_GATEWAY && value.parse::<std::net::IpAddr>().is_err()
    }

    /// Whether the key belongs to the services without fencing. Every format has these keys.
    pub fn is_about_fencing(key: &str) -> bool {
        key == GATEWAY || Self::waives_fencing(key)
    }

    /// Whether the key is `without-fencing`, for all services or for one.
    pub(crate) fn waives_fencing(key: &str) -> bool {
        key.strip_prefix(WITHOUT_FENCING).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    }

    /// The answer without the blanks and quotes around it.
    pub fn text(&self, key: &str) -> Option<&str> {
        Some(self.0.get(key)?.trim().trim_matches(['"', '\''])).filter(|text| !text.is_empty())
    }

    /// `None` for an answer that is neither yes nor no.
    fn switch(&self, key: &str) -> Option<bool> {
        match self.text(key).unwrap_or("no").to_ascii_lowercase().as_str() {
            "yes" | "on" | "true" | "1" => Some(true),
            "no" | "off" | "false" | "0" => Some(false),
            _ => None,
        }
    }

    pub fn is_yes(&self, key: &str) -> bool {
        self.switch(key) == Some(true)
    }

    /// Warns about the answers that fit no control of the report's questions.
    pub(crate) fn report_unused(&self, place: SourceLocation, report: &mut Report) {
        for key in self.0.keys().filter(|key| self.text(key).is_some()) {
            let mut controls = report.questions.iter().flat_map(|question| &question.controls);
            let text = match controls.find(|control| control.key == *key).map(|control| control.is_switch) {
                None => sentence!("the answer {key} does not match any question of this import", key = short(key)),
                Some(true) if self.switch(key).is_none() => sentence!("the answer to {key} must be yes or no", key),
                Some(_) => continue,
            };
            report.warning(place, "answer-unused", text, "the default applies");
        }
    }
}
