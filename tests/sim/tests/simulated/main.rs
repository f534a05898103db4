//! The engine in simulated clusters: scenarios, seeds, predictions and an exhaustive search.

mod adoption;
mod any_conf;
mod cpg_traces;
mod crossings;
mod excuses;
mod exhaustive;
mod nonsense;
mod predictions;
mod renames;
#[path = "../../../sample.rs"]
mod sample;
mod scenarios;
mod seeds;
mod sharing;
mod survival;
