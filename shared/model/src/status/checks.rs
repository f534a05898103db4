//! One record for what a node has checked, and the table of the checks. Trials, hazards and the queries of fence devices
//! reach health in this form.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{NodeName, ServiceName};
use crate::sentence::Text;

/// The result of one check of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NodeCheck")]
pub struct CheckResult {
    pub code: CheckCode,
    pub node: NodeName,
    /// Distinguishes it from other results. It ends the key of its risk.
    pub subject: String,
    pub state: CheckState,
    /// What was found, or what was not checked and why.
    pub text: Text,
    /// The real start would fail for certain.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_certain: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<Text>,
}

/// The most serious first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum CheckState {
    Failed,
    /// From the owner. That may be harmless.
    Differs,
    Passed,
    /// Also the states of later releases.
    #[serde(other)]
    NotChecked,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum CheckCode {
    /// All checks of a resource or service. Without them, the answer is unknown.
    Whole,
    /// The unit, agent, program, user and environment files exist.
    Installation,
    /// A server's own test of its configuration.
    Configuration,
    /// Libraries, devices, and the other files that a start opens.
    Requirement,
    /// An agent's `validate-all`.
    Agent,
    /// Something that most starts need, and some do not.
    Condition,
    Port,
    Firewall,
    /// The last real start on the node.
    LastStart,
    /// The files and hosts that the settings name.
    Input,
    /// The contents of the settings.
    Files,
    /// A fault of synchronized files that is too young for an alarm.
    FilesPending,
    /// What clients get.
    Clients,
    FenceDevice,
    UnitEnabled,
    /// A service has no start guard, and nobody has chosen that.
    NoStartGuard,
    /// A unit starts others that do not stop with it.
    LeavesUnits,
    MountedAtBoot,
    /// A database or file server fails over without its data.
    LocalData,
    NotEnabled,
    MtuDiffers,
    LargePacketsLost,
    NoHeartbeats,
    SlowFenceDevice,
    /// The token timeout is too short for fencing.
    ShortToken,
    /// A fence method can succeed while its node keeps running.
    UnsafeFencing,
    /// A network manager will remove floating IP addresses.
    RemovesAddresses,
    /// Those of other releases.
    #[serde(other)]
    Other,
}

/// What it means if a check finds something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckSeverity {
    /// It has failed, and a planned move there is refused.
    Certain,
    Failed,
    /// It has failed, unless the service runs on an owner that has the same result.
    FailedUnlikeOwner,
    Differs,
}

/// What runs a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Prober {
    Trial,
    Hazards,
    FenceQuery,
}

impl Prober {
    /// That of trials grows with the number of services.
    pub const fn period(self) -> Duration {
        Duration::from_mins(match self {
            Self::Trial => 1,
            Self::Hazards => 2,
            Self::FenceQuery => 15,
        })
    }
}

#[derive(Debug, Clone, Copy)]
pub struct CheckRow {
    pub code: CheckCode,
    /// In the API, the keys of risks, and the diagnosis.
    pub name: &'static str,
    pub prober: Prober,
    pub severity: CheckSeverity,
    /// Its problem has the kind `failover` instead of `weak-point`.
    pub notifies: bool,
}

/// In the order of the codes.
const TABLE: [CheckRow; CheckCode::Other as usize + 1] = {
    use CheckSeverity::{Certain, Differs, Failed, FailedUnlikeOwner};
    use Prober::{FenceQuery, Hazards, Trial};
    const fn row(code: CheckCode, name: &'static str, prober: Prober, severity: CheckSeverity) -> CheckRow {
        CheckRow { code, name, prober, severity, notifies: true }
    }
    const fn quiet(row: CheckRow) -> CheckRow {
        CheckRow { notifies: false, ..row }
    }
    [
        row(CheckCode::Whole, "whole", Trial, Failed),
        row(CheckCode::Installation, "installation", Trial, Certain),
        row(CheckCode::Configuration, "configuration", Trial, Certain),
        row(CheckCode::Requirement, "requirement", Trial, Failed),
        row(CheckCode::Agent, "agent", Trial, Failed),
        row(CheckCode::Condition, "condition", Trial, FailedUnlikeOwner),
        row(CheckCode::Port, "port", Trial, Failed),
        row(CheckCode::Firewall, "firewall", Trial, Failed),
        row(CheckCode::LastStart, "last-start", Trial, Failed),
        row(CheckCode::Input, "input", Trial, Differs),
        row(CheckCode::Files, "files", Trial, Differs),
        row(CheckCode::FilesPending, "files-pending", Trial, Differs),
        row(CheckCode::Clients, "clients", Trial, Failed),
        row(CheckCode::FenceDevice, "fence-device", FenceQuery, Failed),
        // A second owner after a boot can destroy data.
        row(CheckCode::UnitEnabled, "unit-enabled", Hazards, Failed),
        quiet(row(CheckCode::NoStartGuard, "no-start-guard", Hazards, Differs)),
        row(CheckCode::LeavesUnits, "leaves-units", Hazards, Failed),
        row(CheckCode::MountedAtBoot, "mounted-at-boot", Hazards, Failed),
        row(CheckCode::LocalData, "local-data", Hazards, Failed),
        quiet(row(CheckCode::NotEnabled, "not-enabled", Hazards, Differs)),
        quiet(row(CheckCode::MtuDiffers, "mtu-differs", Hazards, Differs)),
        quiet(row(CheckCode::LargePacketsLost, "large-packets-lost", Hazards, Failed)),
        quiet(row(CheckCode::NoHeartbeats, "no-heartbeats", Hazards, Failed)),
        quiet(row(CheckCode::SlowFenceDevice, "slow-fence-device", FenceQuery, Differs)),
        row(CheckCode::ShortToken, "short-token", Hazards, Failed),
        row(CheckCode::UnsafeFencing, "unsafe-fencing", Hazards, Failed),
        quiet(row(CheckCode::RemovesAddresses, "removes-addresses", Hazards, Differs)),
        row(CheckCode::Other, "other", Trial, Failed),
    ]
};

impl CheckCode {
    pub const fn row(self) -> CheckRow {
        TABLE[self as usize]
    }

    pub fn all() -> impl Iterator<Item = Self> {
        TABLE.iter().map(|row| row.code)
    }

    pub(super) fn named(name: &str) -> Self {
        TABLE.iter().find(|row| row.name == name).map_or(Self::Other, |row| row.code)
    }

    /// The state of a check that has found something.
    pub fn found(self) -> CheckState {
        if self.row().severity == CheckSeverity::Differs { CheckState::Differs } else { CheckState::Failed }
    }
}

impl CheckState {
    pub fn is_problem(self) -> bool {
        matches!(self, Self::Failed | Self::Differs)
    }
}

impl CheckResult {
    /// A check that has found something. Each text is a risk of its own.
    pub fn new(code: CheckCode, node: &NodeName, text: impl Into<Text>) -> Self {
        let text = text.into();
        let released = text.sentence().map_or_else(|| text.to_string(), |it| super::risk_wording::released(it).text());
        // Agents print times and process IDs.
        let lasting = released.replace(|letter: char| code == CheckCode::Agent && letter.is_ascii_digit(), "");
        let subject = format!("{}-{:.8}", code.row().name, crate::conf::digest(&lasting).0);
        Self { code, node: node.clone(), subject, state: code.found(), text, is_certain: false, advice: None }
    }

    pub fn skipped(code: CheckCode, node: &NodeName, text: impl Into<Text>) -> Self {
        Self { state: CheckState::NotChecked, ..Self::new(code, node, text) }
    }

    /// The key of the risk, for a result of a trial.
    pub fn key(&self, service: &ServiceName) -> String {
        let all = trial_key(service, &self.node);
        if self.subject.is_empty() { all } else { format!("{all}/{}", self.subject) }
    }
}

/// The key of all results of a trial. Earlier releases have no other, and what they have accepted keeps this scope.
pub fn trial_key(service: &ServiceName, node: &NodeName) -> String {
    format!("failover/{service}/{node}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_code_has_its_row_and_its_name_in_json() {
        for (index, row) in TABLE.iter().enumerate() {
            assert_eq!((row.code as usize, serde_json::json!(row.code)), (index, row.name.into()));
        }
    }
}
