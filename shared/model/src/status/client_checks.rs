//! The results of client checks. rgmanager adds them to the status that the engine creates.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{NodeName, Time};
use crate::sentence;
use crate::sentence::{Sentence, Text};

/// One client check of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct ClientCheckStatus {
    /// Unique within the service.
    pub name: String,
    /// The `type` in cluster.conf.
    pub kind: String,
    /// Address and port, or the program.
    pub target: String,
    pub state: ClientCheckState,
    /// Why the check fails, as a clause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Text>,
    /// Why a node cannot send its requests, as a clause. `state` does not depend on that node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsent: Option<Text>,
    /// When the failure began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// What the cluster does about the failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reaction: Option<Reaction>,
    /// The last request of the owner, and of another node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub probes: Vec<ProbeStatus>,
    /// The current or last time without a good answer, as seen from another node if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<Gap>,
}

/// The result of a client check, from all nodes that run it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClientCheckState {
    /// The service is not started.
    #[default]
    Idle,
    /// Clients get a good answer.
    Passed,
    /// The server is silent or refuses connections.
    NoAnswer,
    /// The server answers with an error.
    ErrorAnswer,
    /// The owner gets an answer, but another node does not.
    OwnerOnly,
    /// The server accepts connections only on the loopback address of the owner.
    LoopbackOnly,
    /// The service is started, and the first result is pending. Also the states of later releases.
    #[serde(other)]
    Waiting,
}

/// What the cluster does about a failed client check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reaction {
    /// The recovery policy applies if the failure lasts.
    Recover,
    /// Nothing: the check has not passed since the service started.
    NeverPassed,
    /// Nothing: the service is frozen, locked or being changed.
    Suspended,
    /// Nothing: client checks caused too many recoveries of the service.
    LimitReached,
    /// Nothing: such a failure is only reported. Also the reactions of later releases.
    #[serde(other)]
    Report,
}

/// The last request of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProbeStatus {
    pub node: NodeName,
    /// By the clock of that node.
    pub at: Time,
    /// Absent without an answer.
    pub response_us: Option<u32>,
    /// Absent if the request succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Text>,
}

/// A time without a good answer, by the clock of one node. It began between `last_answer` and `first_failure`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Gap {
    /// Absent if the node had no answer before.
    pub last_answer: Option<Time>,
    /// When the first failed request was sent.
    pub first_failure: Time,
    /// Absent while the gap lasts.
    pub first_answer: Option<Time>,
}

impl ClientCheckState {
    /// Whether the service is started, but clients are not served.
    pub fn is_failed(self) -> bool {
        !matches!(self, Self::Idle | Self::Waiting | Self::Passed)
    }

    /// The state in words.
    pub fn sentence(self) -> Sentence {
        match self {
            Self::Idle => sentence!("not checked"),
            Self::Waiting => sentence!("waiting for an answer"),
            Self::Passed => sentence!("passed"),
            Self::NoAnswer => sentence!("no answer"),
            Self::ErrorAnswer => sentence!("error answer"),
            Self::OwnerOnly => sentence!("unreachable from other nodes"),
            Self::LoopbackOnly => sentence!("listens only on loopback"),
        }
    }
}

impl Reaction {
    /// What happens next, as a full sentence.
    pub fn sentence(self) -> Sentence {
        match self {
            Self::Recover => sentence!("If the client check keeps failing, the cluster recovers the service."),
            Self::NeverPassed => {
                sentence!(
                    "The service is not restarted, because the client check has not passed since the service started."
                )
            }
            Self::Suspended => sentence!(
                "A failed client check does not restart the service while the service is frozen, locked, only \
                     partly running or being changed."
            ),
            Self::LimitReached => {
                sentence!("The service is not restarted again, because it was recovered 3 times within an hour.")
            }
            Self::Report => sentence!("This failure is only reported and does not restart the service."),
        }
    }
}

impl ClientCheckStatus {
    /// The request that is most like a client's: that of another node, else the owner's.
    pub fn probe(&self) -> Option<&ProbeStatus> {
        self.probes.last()
    }
}

impl ProbeStatus {
    /// The response time for people: `0.4 ms`, `12 ms`.
    pub fn response_time(&self) -> Option<String> {
        self.response_us.map(|us| match us {
            ..10_000 => format!("{}.{} ms", us / 1000, us % 1000 / 100),
            _ => format!("{} ms", us / 1000),
        })
    }
}
