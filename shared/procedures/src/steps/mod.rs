//! Steps that several procedures share.

pub(crate) mod diagnosis;
pub(crate) mod planned_moves;
pub(crate) mod services;
pub(crate) mod storage;
