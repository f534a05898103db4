//! The passwords that a submitted form contained. If the form is drawn again, each such field carries the name under
//! which luci keeps its value for a while, because no page may contain a password.

use std::cell::RefCell;
use std::collections::BTreeMap;

tokio::task_local! {
    static NAMES: RefCell<BTreeMap<String, String>>;
}

/// Handles a submitted form.
pub async fn scope<W: Future>(work: W) -> W::Output {
    NAMES.scope(RefCell::default(), work).await
}

pub fn add(field: String, name: String) {
    let _ = NAMES.try_with(|names| names.borrow_mut().insert(field, name));
}

/// `None` unless the form of the current request had a value for this field.
pub fn name_of(field: &str) -> Option<String> {
    NAMES.try_with(|names| names.borrow().get(field).cloned()).ok().flatten()
}
