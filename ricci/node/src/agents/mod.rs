//! The resource and fence agents of this node: which are installed, their parameters, and the definitions of guests.

pub mod catalogue;
pub mod crm_tools;
pub mod guests;
pub mod parameters;
