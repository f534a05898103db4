//! Prepares the output of agents and servers for logs and pages: without passwords, and reduced to what matters.

pub mod excerpt;
pub mod masking;
pub mod server_passwords;
