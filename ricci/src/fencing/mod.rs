//! Tests of fence devices from this node, and the key of `fence_xvm`.

pub(crate) mod fence_key;
pub(crate) mod fence_tests;
