//! Views of accounts: login, preferences, two-factor authentication, sessions and users.

pub mod factors;
pub mod login;
pub mod preferences;
pub mod sessions;
pub mod users;
