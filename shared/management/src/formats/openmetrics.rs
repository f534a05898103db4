//! The OpenMetrics text format, and the names of states in it, for the metrics of luci and of ricci.
//!
//! Unknown values are `NaN` and unknown states are `unknown`, so families and objects never disappear from the output.

use std::fmt::Write as _;

use model::rhel6_text::ServiceState;
use model::status::Membership;

/// Content type of the text.
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

pub const UNKNOWN: &str = "unknown";
pub const NODE_STATES: [(&str, Option<Membership>); 7] = [
    ("member", Some(Membership::Member)),
    ("joining", Some(Membership::Joining)),
    ("grace", Some(Membership::Grace)),
    ("lost", Some(Membership::Lost)),
    ("victim", Some(Membership::Victim)),
    ("absent", Some(Membership::Absent)),
    (UNKNOWN, None),
];
pub const SERVICE_STATES: [ServiceState; 11] = [
    ServiceState::Started,
    ServiceState::Starting,
    ServiceState::Stopping,
    ServiceState::Stopped,
    ServiceState::Recovering,
    ServiceState::Recoverable,
    ServiceState::Failed,
    ServiceState::Disabled,
    ServiceState::Checking,
    ServiceState::Migrating,
    ServiceState::Uninitialized,
];

/// Names and values.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

/// The output, written one family at a time.
#[derive(Debug, Default)]
pub struct Metrics {
    text: String,
    family: &'static str,
}

impl Metrics {
    /// Starts a family. The unit is taken from the name's suffix.
    pub fn family(&mut self, name: &'static str, help: &str) {
        self.family = name;
        let _ = writeln!(self.text, "# TYPE {name} gauge");
        if let Some(unit) = ["seconds", "bytes"].into_iter().find(|unit| name.ends_with(&format!("_{unit}"))) {
            let _ = writeln!(self.text, "# UNIT {name} {unit}");
        }
        let _ = writeln!(self.text, "# HELP {name} {help}");
    }

    /// Adds a sample to the current family.
    pub fn sample(&mut self, labels: Labels<'_>, value: f64) {
        self.text.push_str(self.family);
        for (place, (name, value)) in labels.iter().enumerate() {
            self.text.extend([if place == 0 { "{" } else { "," }, name, "=\""]);
            if value.contains(['\\', '"', '\n']) {
                self.text.push_str(&value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"));
            } else {
                self.text.push_str(value);
            }
            self.text.push('"');
        }
        let end = if labels.is_empty() { "" } else { "}" };
        let _ = writeln!(self.text, "{end} {value}");
    }

    /// A family with one value.
    pub fn single(&mut self, name: &'static str, help: &str, value: f64) {
        self.family(name, help);
        self.sample(&[], value);
    }

    /// The whole text.
    pub fn finish(mut self) -> String {
        self.text.push_str("# EOF\n");
        self.text
    }
}

/// 1 or 0.
pub fn flag(value: Option<bool>) -> f64 {
    value.map_or(f64::NAN, |value| f64::from(u8::from(value)))
}

/// Milliseconds as seconds.
pub fn seconds(ms: i64) -> f64 {
    // Exact up to 285,000 years.
    ms as f64 / 1000.0
}
