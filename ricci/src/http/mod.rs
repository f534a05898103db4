//! What every handler is written with: the caller, the request body, and errors.

pub(crate) mod caller;
pub(crate) mod problem;
pub(crate) mod request_body;
