//! The engine in simulated clusters: scenarios, seeds, predictions and an exhaustive search.

mod adoption;
mod any_conf;
mod cpg_traces;
mod exhaustive;
mod nonsense;
mod predictions;
mod renames;
mod scenarios;
mod seeds;
mod sharing;
mod survival;
