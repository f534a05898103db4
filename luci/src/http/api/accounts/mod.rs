//! The API of accounts: the user's own, and all users.

pub(super) mod preferences;
pub(super) mod users;
