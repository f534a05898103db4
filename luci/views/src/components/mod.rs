//! Small parts that many pages use: badges, ages, form fields and their errors, and short forms. Nothing here knows a
//! page.

pub mod age;
pub mod badge;
pub mod confirm;
pub mod csv;
pub mod domain_node;
pub mod fields;
pub mod form_errors;
pub mod moves;
pub mod named;
pub mod node_row;
pub mod offers;
pub mod preferred;
pub mod schema_form;
pub mod short_form;
