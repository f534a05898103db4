//! Who may call this node: certificates, pinned managers, passwords, tokens, and the limit on guessing.

pub(crate) mod attempts;
mod old_certificate;
pub(crate) mod pam;
pub(crate) mod pins;
mod sessions;
pub(crate) mod tls;
pub(crate) mod tokens;
