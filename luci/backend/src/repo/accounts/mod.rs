//! The tables of accounts: users, roles, tokens, sessions and second factors.

pub mod access;
pub mod factors;
pub mod sessions;
pub mod users;
