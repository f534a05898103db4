//! Compose applications: a project that runs on one node becomes a service.
//!
//! Pure. Compose reads the user's files; `project` reads what Compose has resolved, and makes from it the file that the
//! agent runs. `selection` decides which containers run, and which of them clients need. `input` reads the entries,
//! `review` names what cannot follow the service, `store` places the volumes, and `edits` changes cluster.conf.
//! ricci runs the steps of `wire`, in the order that `procedures::applications` gives them.

pub mod deployment;
pub mod edits;
mod input;
pub mod project;
mod review;
pub mod selection;
pub mod store;
mod wire;

pub use input::{ApplicationSpec, DataSharing, ImageSource, NewApplication};
pub use review::{Hosts, bound_to_node, holder_texts, needs, not_ready_text, review_project, review_service};
pub use wire::{
    ApplicationStep, ApplicationStepResult, ContainerStatus, HostFacts, HostNeeds, ImagesQuestion, InspectedProject,
    ProjectFacts, ProjectQuery, StoreFacts, Tags,
};
