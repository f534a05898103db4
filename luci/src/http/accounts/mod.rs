//! Pages for accounts: login, preferences, two-factor authentication, and the administration of users.

pub(super) mod factors;
pub mod login;
pub(super) mod preferences;
pub(super) mod users;
mod users_panel;
