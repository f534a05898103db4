//! The deterministic core of rgmanager: events and time in, actions out.
//!
//! `Engine::handle` is called by one loop, the driver in `ricci/rgmanager/src`, and by the simulator. Nothing in here
//! reads a clock, touches a file or socket, draws random numbers, or depends on the order of a hash.
//!
//! The modules are layers. Each imports only from those above it in this list (`cargo xtask check`):
//!
//! | layer | what it holds |
//! |---|---|
//! | `addresses`, `types`, `hash`, `database` | probes and claims; small shared types; jobs and rosters of databases |
//! | `state` | the state that all members share, and its queries |
//! | `event`, `message` | what goes in and out: events and actions, messages between members |
//! | `fold`, `law` | how a delivered message changes the state; what no decision may break |
//! | `policy` | what should happen next: fencing, services, eviction, standby |
//! | `runner` | what this node runs |
//! | `engine` | the loop, joining, departure, requests |
//! | `report` | status, explanations, predictions |
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod addresses;
mod conf_history;
pub mod database;
mod engine;
mod event;
mod fold;
mod hash;
pub mod law;
mod message;
mod policy;
mod report;
mod runner;
mod state;
mod types;

pub use conf_history::{ConfConflict, ConfHistory, KnownVersions, StoredConf};
pub use engine::{Engine, HELD_BACK_MS, HELLO_AGAIN_MS, SILENT_FOUNDER_MS};
pub use event::{
    Action, Event, ExitReason, FenceId, GroupMember, LeftReason, OfferId, Operation, RebootReason, Run, RunId,
};
pub use message::{
    DatabaseMessage, Decision, DecisionMessage, DecodeError, FenceReport, GuestReport, Hello, MESSAGE_MAX_BYTES,
    Message, PartRemedy, Partition, Rejoin, ReplicaMessage, Report, ReportOutcome, RosterChange, SNAPSHOT_PIECE_BYTES,
    StateTag, WIRE,
};
pub use model::feature::{OLDEST_PROTOCOL, PROTOCOL};
pub use policy::fencing::{GRACE_MS, HEAD_START_MS, NO_LINK_WAIT_MS, RESTART_GRACE_MS};
pub use policy::next::{NextStep, PrimaryObstacle, Wait};
pub use report::adoption::forecast_adoption;
pub use report::fence_faults::SilentMethods;
pub use report::predict::KnownFaults;
pub use report::survival::FailoverPrediction;
pub use report::why;
pub use runner::checks::CHECK_INTERVAL_MS;
pub use state::address_record::{AddressReport, OutsideHolder, ProbeVerdict};
pub use state::copies::{Copies, CopyState, Preparation, PreparationStep};
pub use state::databases::replication::{CopyReport, JobPurpose, PrimaryVacancy, Promotion, Replication};
pub use state::fencing::doubts::MethodSkipReason;
pub use state::fencing::guests::GuestAnswers;
pub use state::fencing::losses::{FenceConfirmation, LostNode};
pub use state::fencing::watchdogs::WatchdogPromise;
pub use state::placement;
pub use state::power_off::PowerOff;
pub use state::record::{ActiveRequest, ServiceRecord};
pub use state::replicated::{Member, Offer, ReplicatedState, RequestRecord};
pub use state::services::Services;
pub use state::without_fencing::AddressObstacle;
pub use types::{
    AfterStop, Branch, ChangeId, Claim, ConfText, Doubt, DoubtCause, Doubts, GuestPower, Incarnation, Intent, Intents,
    MethodAttempt, MethodFinding, NodeLink, NodeLinks, Proof, Proofs, ViewTag, WatchdogDevice,
};
