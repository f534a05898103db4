//! Pages for the health of a cluster: checks, the diagnosis, predictions, weak points, accepted risks and drills.

pub(super) mod checks;
pub(super) mod checks_panel;
pub(super) mod consequences;
pub(super) mod diagnosis;
pub(super) mod drills;
pub(super) mod drills_panel;
pub(super) mod predictions;
pub(super) mod predictions_panel;
pub(super) mod risks;
pub(super) mod survival;
