//! Agent metadata, as one schema for resource agents (OCF 1.0 and 1.1) and fence agents.
//!
//! ricci serves it as JSON, luci builds forms from it, and rgmanager reads its timeouts. Pure: the caller runs the
//! agent and supplies the XML. Deviations from the standard are accepted if their meaning is clear and produce a remark
//! otherwise. Unusable output results in an error, never a panic.

mod check;
mod parse;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use check::{ParameterProblem, check};
pub use parse::parse;

/// The two classes of agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AgentClass {
    /// Parameters as `OCF_RESKEY_NAME` in the environment, the action as argument.
    Resource,
    /// Parameters and action as `name=value` lines on standard input.
    Fence,
}

/// Text by language (`en`, `zh_CN`, as the agent writes it).
pub type Texts = BTreeMap<String, String>;

/// One agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentSchema {
    pub class: AgentClass,
    /// The name in the metadata: `IPaddr2`, `fence_ipmilan`. An alias usually reports the original name.
    pub name: String,
    /// Version of the agent.
    pub version: Option<String>,
    /// Version of the OCF standard: `1.0`, `1.1`.
    pub ocf_version: Option<String>,
    /// One line.
    pub short: Texts,
    /// Paragraphs.
    pub long: Texts,
    /// Other names under which the same program is installed.
    pub aliases: Vec<Alias>,
    /// In the agent's own order.
    pub parameters: Vec<Parameter>,
    /// In the agent's order; a name can occur several times with different depths or roles.
    pub actions: Vec<AgentAction>,
    /// It can be promoted. Services start it and leave it unpromoted.
    pub promotable: bool,
    /// Deviations from the standard, and how they were interpreted.
    pub remarks: Vec<Remark>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Alias {
    pub name: String,
    pub short: String,
}

/// One parameter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Parameter {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: ParameterType,
    /// The default, in the agent's spelling.
    pub default: Option<String>,
    /// Declared as required, has no default, and is not replaced by another parameter.
    pub required: bool,
    /// The parameters of a group together identify the managed object, so no two resources may have the same values for
    /// them. A parameter that is unique by itself forms a group with its own name.
    pub unique_group: Option<String>,
    /// Never shown, logged or passed as an argument.
    pub secret: bool,
    /// Can be changed without a restart.
    pub reloadable: bool,
    /// Kept only for old configurations.
    pub deprecated: bool,
    /// The replacement of a deprecated parameter, if any.
    pub replaced_by: Option<String>,
    /// Where the parameter is set.
    pub given: ParameterScope,
    pub short: Texts,
    pub long: Texts,
}

/// The type of a parameter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum ParameterType {
    String,
    Integer {
        min: Option<i64>,
        max: Option<i64>,
    },
    /// `true`, `yes`, `on`, `1` and their opposites, in any case.
    Boolean,
    /// Seconds; agents take `5`, `5s`, `2m` alike.
    Seconds,
    /// One of these.
    Select {
        options: Vec<String>,
    },
}

/// Where the parameter is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Given")]
pub enum ParameterScope {
    /// Once per resource or fence device.
    Once,
    /// For each node, such as the node's plug on the device.
    PerNode,
    /// By the cluster on each run, such as the action.
    PerRun,
}

/// One action an agent offers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentAction {
    pub name: String,
    /// Recommended timeout.
    pub timeout_ms: Option<u64>,
    /// Recommended interval of a recurring check; absent for one-time actions.
    pub interval_ms: Option<u64>,
    /// Check depth, passed as `OCF_CHECK_LEVEL`.
    pub depth: u32,
    /// The role for which these times are advised, in promotable agents.
    pub role: Option<String>,
    /// A fence agent that unfences: run on each node as it joins.
    pub automatic: bool,
    /// A fence action that must run on the target node.
    pub on_target: bool,
}

/// An anomaly in the metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Remark {
    pub parameter: Option<String>,
    pub text: String,
}

/// Why an agent's output is not usable as metadata.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize, JsonSchema)]
pub enum MetadataError {
    #[error("it printed no metadata but {said:?}")]
    NoXml { said: String },
    #[error("its metadata is longer than {max} bytes")]
    TooLong { max: usize },
    #[error("its metadata is not well-formed XML: line {line}: {why}")]
    NotWellFormed { line: u32, why: String },
    #[error("its metadata is about <{root}>, not about a <resource-agent>")]
    OtherRoot { root: String },
    #[error("its metadata does not name the agent")]
    Nameless,
}

impl AgentSchema {
    pub fn parameter(&self, name: &str) -> Option<&Parameter> {
        self.parameters.iter().find(|parameter| parameter.name == name)
    }

    pub fn has_action(&self, name: &str) -> bool {
        self.actions.iter().any(|action| action.name == name)
    }

    /// The recommended timeout of an action at this depth, falling back to any depth.
    pub fn timeout_ms(&self, action: &str, depth: u32) -> Option<u64> {
        let of_action = || self.actions.iter().filter(|known| known.name == action && known.timeout_ms.is_some());
        let exact = of_action().find(|known| known.depth == depth);
        exact.or_else(|| of_action().next()).and_then(|known| known.timeout_ms)
    }

    /// Why the agent is unusable according to its metadata: a mandatory action is missing.
    pub fn impossible(&self) -> Option<String> {
        let lacking = |actions: &[&str]| {
            let missing: Vec<&str> = actions.iter().copied().filter(|name| !self.has_action(name)).collect();
            (!missing.is_empty()).then(|| missing.join(", "))
        };
        match self.class {
            AgentClass::Resource => {
                lacking(&["start", "stop", "monitor"]).map(|missing| format!("it does not offer the action {missing}"))
            }
            AgentClass::Fence if !self.has_action("off") && !self.has_action("reboot") => {
                Some("it offers neither off nor reboot, so that it can fence nothing".to_owned())
            }
            AgentClass::Fence => None,
        }
    }
}

/// The text in this language, falling back to English and then to any language.
pub fn in_language<'t>(texts: &'t Texts, language: &str) -> &'t str {
    let found = texts.get(language).or_else(|| texts.get("en")).or_else(|| texts.values().next());
    found.map_or("", String::as_str)
}
