//! Tests of logins and roles, and of what strangers can do.

mod load;
mod login;
mod roles;
mod strangers;
mod tagged_operators;
