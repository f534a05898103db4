//! Accounts: login, sessions, second factors, and what each user may do.

pub mod access;
pub mod factors;
mod locked_accounts;
pub mod login;
mod operators;
mod sessions;
pub mod users;
