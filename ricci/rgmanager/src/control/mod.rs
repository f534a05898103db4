//! The control socket for the commands and ricci: requests, the status stream, and clients that wait for a result.

pub mod socket;
pub mod status_stream;
pub(crate) mod waiting_clients;
