//! `<logging>` and `<logging_daemon>` (rhel6.md#configuration-defaults): global, per-daemon and per-subsystem log
//! settings. corosync gets them through the generated corosync.conf. rgmanager uses only the log level, and writes to
//! the journal or the file set by its init system.

use serde::{Deserialize, Serialize};

use crate::agents::mapping::is_true;
use crate::conf::document::ElementId;
use crate::conf::types::Conf;
use crate::conf::view::Reader;

/// Values of `syslog_priority` and `logfile_priority`, most severe first (corosync.conf(5)).
pub const PRIORITIES: &[&str] = &["emerg", "alert", "crit", "err", "warning", "notice", "info", "debug"];

/// Values of `syslog_facility` (corosync.conf(5)).
pub const FACILITIES: &[&str] =
    &["daemon", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"];

/// Settings of one element. `None` is inherited: a subsystem from its daemon, a daemon from the global settings.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LogSettings {
    pub to_syslog: Option<bool>,
    pub to_logfile: Option<bool>,
    pub syslog_facility: Option<String>,
    pub syslog_priority: Option<String>,
    /// An absolute path.
    pub logfile: Option<String>,
    pub logfile_priority: Option<String>,
    pub debug: Option<bool>,
}

impl LogSettings {
    /// These settings, with unset values taken from `other`.
    #[must_use]
    pub fn or(&self, other: &Self) -> Self {
        Self {
            to_syslog: self.to_syslog.or(other.to_syslog),
            to_logfile: self.to_logfile.or(other.to_logfile),
            syslog_facility: self.syslog_facility.clone().or_else(|| other.syslog_facility.clone()),
            syslog_priority: self.syslog_priority.clone().or_else(|| other.syslog_priority.clone()),
            logfile: self.logfile.clone().or_else(|| other.logfile.clone()),
            logfile_priority: self.logfile_priority.clone().or_else(|| other.logfile_priority.clone()),
            debug: self.debug.or(other.debug),
        }
    }
}

/// All logging settings.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Logging {
    /// `<logging>` itself.
    pub all: LogSettings,
    /// `<logging_daemon name="corosync">` without a subsystem.
    pub corosync: LogSettings,
    /// `<logging_daemon name="corosync" subsys=>`: subsystem and settings, in document order.
    pub subsystems: Vec<(String, LogSettings)>,
    /// `<logging_daemon name="rgmanager">`.
    pub rgmanager: LogSettings,
}

impl Logging {
    /// The settings that reach corosync.conf.
    pub fn of_corosync_mut(&mut self) -> impl Iterator<Item = &mut LogSettings> {
        let subsystems = self.subsystems.iter_mut().map(|(_, settings)| settings);
        [&mut self.all, &mut self.corosync].into_iter().chain(subsystems)
    }
}

impl Conf {
    /// rgmanager's log level, as an index into [`PRIORITIES`]; `None` keeps the startup level. Its own element takes
    /// precedence over `<rm log_level=>`, which takes precedence over `<logging>`.
    pub fn log_level(&self) -> Option<usize> {
        let of = |settings: &LogSettings| match settings.debug {
            Some(true) => Some(PRIORITIES.len() - 1),
            _ => settings.syslog_priority.as_deref().and_then(priority_level),
        };
        of(&self.logging.rgmanager).or(self.rm.log_level).or_else(|| of(&self.logging.all))
    }
}

/// The number of a priority; 0 is the most severe.
pub fn priority_level(word: &str) -> Option<usize> {
    PRIORITIES.iter().position(|known| *known == word)
}

impl Reader<'_> {
    pub(in crate::conf) fn read_logging(&mut self) -> Logging {
        let mut logging = Logging::default();
        let Some(element) = self.document.select("/cluster/logging").first().copied() else { return logging };
        logging.all = self.read_log_settings(element);
        let daemons: Vec<ElementId> = self.document.children_named(element, "logging_daemon").collect();
        for daemon in daemons {
            let settings = self.read_log_settings(daemon);
            match (self.text(daemon, "name"), self.text(daemon, "subsys")) {
                (Some("corosync"), Some(subsys)) => logging.subsystems.push((subsys.to_owned(), settings)),
                (Some("corosync"), None) => logging.corosync = settings,
                (Some("rgmanager"), _) => logging.rgmanager = settings,
                _ => {}
            }
        }
        logging
    }

    fn read_log_settings(&self, element: ElementId) -> LogSettings {
        let text = |name: &str| self.text(element, name).map(str::to_owned);
        let flag = |name: &str| self.text(element, name).map(is_true);
        LogSettings {
            to_syslog: flag("to_syslog"),
            to_logfile: flag("to_logfile"),
            syslog_facility: text("syslog_facility"),
            syslog_priority: text("syslog_priority"),
            logfile: text("logfile"),
            logfile_priority: text("logfile_priority"),
            debug: flag("debug"),
        }
    }
}
