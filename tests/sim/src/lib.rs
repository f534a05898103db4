//! The simulator: runs many engines in one process, deterministically from one seed, to find bugs that reviews miss.
//!
//! Modules: `cpg` and `quorum` (a model of corosync), `sim` (clock and task queue), `resources` (the effects of
//! agents), `driver` (the daemon's loop, pure), `targets` (connectivity targets), `faults` and `operator` (faults and
//! requests), `invariants` and `goal` (checks at every step and at the end), `status_output` (checks of status output),
//! `rogue` and `laws` (a faulty member, a law with a rule disabled), `random` (the run of one seed), `scenario`
//! (scenarios and transcripts), `meter` (CPU time of the engines), `nonsense`, `any_conf` and `pieces` (damaged input),
//! `watchdogs` (watchdogs and drifting clocks), `databases` (replicated databases with a writer), `replicas`
//! (promotable agents), `rules` (placement rules), `swarm` (the table of all features and faults), `outcomes` and
//! `progress` (checks of results and waits), `crossings` (every request in every state), `half_broken` (ports that
//! work in part, judged by clients).
// SPDX-License-Identifier: MIT OR Apache-2.0

// For the tests; see Cargo.toml.
use stateright as _;

pub mod any_conf;
pub mod checks;
pub mod conf;
pub mod crossings;
pub mod databases;
mod defects;
mod early_exits;
pub mod faults;
mod half_broken;
pub mod laws;
pub mod meter;
pub mod nonsense;
pub mod pieces;
pub mod random;
pub mod rng;
pub mod rogue;
pub mod rules;
pub mod scenario;
pub mod sim;
pub mod swarm;
pub mod without_fencing;
pub mod world;
