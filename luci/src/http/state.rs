//! The state of the router.

use axum::extract::FromRef;
use backend::app::App;

/// A type of this crate, so that types of `backend` can be extractors.
#[derive(Clone)]
pub(super) struct RouterState(pub(super) App);

impl FromRef<RouterState> for App {
    fn from_ref(state: &RouterState) -> Self {
        state.0.clone()
    }
}
