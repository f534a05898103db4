//! What every page is written with: its frame, the sidebar, forms and their submission, and error pages.

pub(super) mod confirmation;
pub(super) mod conflicts;
pub(super) mod error;
pub(super) mod forms;
pub(super) mod naming_form;
pub(super) mod page;
pub(super) mod sidebar;
pub(super) mod submit;
mod typed_secrets;
