//! Compares JSON of an earlier release with what this build makes of it; for the tests of several crates.

use serde_json::Value;

#[track_caller]
pub(crate) fn assert_kept(before: &Value, now: &Value) {
    let mut found = Vec::new();
    lacks("", before, now, &mut found);
    assert!(found.is_empty(), "{found:#?}\n{before}");
}

/// Finds content of `before` that is missing from `now`.
fn lacks(at: &str, before: &Value, now: &Value, found: &mut Vec<String>) {
    match (before, now) {
        (Value::Object(before), Value::Object(now)) => {
            for (name, value) in before {
                let at = format!("{at}/{name}");
                match now.get(name) {
                    Some(now) => lacks(&at, value, now, found),
                    None => found.push(at),
                }
            }
        }
        (Value::Array(before), Value::Array(now)) if before.len() == now.len() => {
            before.iter().zip(now).for_each(|(before, now)| lacks(at, before, now, found));
        }
        _ if before == now => {}
        _ => found.push(format!("{at}: {before} became {now}")),
    }
}
