//! Tests of `views::resources::state`.

use model::status::ResourceState;
use views::components::badge;
use views::resources::state::{NOT_IN_FORCE, States};

#[test]
fn unreported_resource_is_never_shown_as_running() {
    assert_eq!(States::default().of("fs:data"), badge::UNKNOWN);
    let told = [("fs:data".to_owned(), ResourceState::Failed)].into();
    let applied = ["fs:data", "ip:10.0.0.1"].map(str::to_owned).into();
    let now = States { by_name: told, rest: Some(NOT_IN_FORCE), applied: Some(applied) };
    assert_eq!((now.of("fs:data").word, now.of("ip:10.0.0.1").word), ("failed", "not active yet"));
    // Members have no state for resources that exist only in a draft.
    assert_eq!(now.of("script:new").word, "not applied yet");
}
