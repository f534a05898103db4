//! `--retry` reads the tasks that `ccs` of 0.4.0 saved, and knows each of their steps.

use procedures::{SavedTask, StepRecord};
use serde_json::Value;

#[path = "../../../../engine/tests/it/kept_json.rs"]
mod kept_json;

#[test]
fn tasks_of_0_4_0_are_read_whole() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures/released/0.4.0/ccs-tasks.jsonl");
    let text = std::fs::read_to_string(path).unwrap();
    assert!(text.lines().count() > 10);
    for line in text.lines() {
        let (before, saved): (Value, SavedTask) =
            (serde_json::from_str(line).unwrap(), serde_json::from_str(line).expect(line));
        kept_json::assert_kept(&before, &serde_json::to_value(&saved).unwrap());
        for step in serde_json::from_value::<Vec<StepRecord>>(before["steps"].clone()).unwrap() {
            assert!(saved.plan.procedure().terms(&step).is_ok(), "{} of {line}", step.name);
        }
    }
}
