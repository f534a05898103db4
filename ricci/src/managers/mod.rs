//! How luci and `ccs` get and lose access to this node: pairing, the login of root, and revocation.

pub(crate) mod pairing;
pub(crate) mod revocations;
pub(crate) mod root_login;
