//! DRBD 8.4: the configuration of a new resource (`definition`), and the state of existing ones (`state`).

mod definition;
mod state;

pub use definition::{Definition, Host, device, is_name, resource_of};
pub use state::{Condition, Resource, read};
