//! The HTTP interface: the listener, the table of routes, and the handlers that no capability has in its own folder.

mod handlers;
pub(crate) mod listener;
mod openapi;
mod routes;
mod stall;
