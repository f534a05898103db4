//! What the tests are written with: luci in this process or as a program, a cluster of fake nodes, a browser, and
//! PostgreSQL.

pub(crate) mod console;
pub(crate) mod first_screen;
pub(crate) mod forms;
pub(crate) mod kept_api;
pub(crate) mod postgres;
pub(crate) mod program;
pub(crate) mod scene;
pub(crate) mod sources;
pub(crate) mod stage;
pub(crate) mod window;
