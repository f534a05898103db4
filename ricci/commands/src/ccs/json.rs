//! `ccs -o json`: standard output is one object, also after a failure. Lists, reviews and tasks add their fields where
//! they print their text; without the option, nobody reads them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use management::setup::review::Finding;
use serde::Serialize;
use serde_json::{Value, json};

use super::fault::CcsError;

static FIELDS: Mutex<BTreeMap<&str, Value>> = Mutex::new(BTreeMap::new());

fn fields() -> MutexGuard<'static, BTreeMap<&'static str, Value>> {
    FIELDS.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn set(name: &'static str, value: Value) {
    fields().insert(name, value);
}

/// Adds to a list, which then exists even if it is empty.
pub(super) fn extend<T: Serialize>(name: &'static str, items: impl IntoIterator<Item = T>) {
    let items = Vec::from_iter(items.into_iter().map(|item| json!(item)));
    if let Value::Array(list) = fields().entry(name).or_insert_with(|| json!([])) {
        list.extend(items);
    }
}

/// The findings about a cluster.conf, in the form of those of a review.
pub(super) fn findings<'a>(all: impl IntoIterator<Item = &'a model::conf::Finding>) {
    extend("findings", all.into_iter().map(|one| finding(one.severity, one.text.as_str(), one.hint.as_str())));
}

pub(super) fn of_review(one: &Finding) -> Value {
    let mut object = finding(one.severity, one.text.as_str(), one.remedy.as_str());
    if let Some(loss) = one.loss {
        object["loss"] = loss.word().into();
    }
    object
}

pub(super) fn finding(severity: impl Serialize, text: &str, remedy: &str) -> Value {
    json!({"severity": severity, "text": text, "remedy": remedy})
}

/// `printed`: what the command has printed before its result.
pub(super) fn render(printed: String, result: &Result<String, CcsError>) -> String {
    set("ok", result.is_ok().into());
    set("output", (printed + result.as_deref().unwrap_or_default()).into());
    if let Err(fault) = result {
        set("error", fault.text.as_str().into());
    }
    format!("{:#}\n", json!(*fields()))
}
