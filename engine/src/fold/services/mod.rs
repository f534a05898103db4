//! How messages change one service in the shared state: its record, its resources and copies, and its moves.

mod copies;
mod lingering;
mod migration;
mod preparation;
mod record;
mod renames;
mod resource_failures;
mod retry;
