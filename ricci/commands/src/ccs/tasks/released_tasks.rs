//! `--retry` reads the tasks that `ccs` of earlier releases saved, and knows each of their steps.

use procedures::{SavedTask, StepRecord};
use serde_json::Value;

#[path = "../../../../../engine/tests/it/kept_json.rs"]
mod kept_json;

#[test]
fn tasks_of_each_release_are_read_whole() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures/released");
    let read = |release| std::fs::read_to_string(format!("{folder}/{release}/ccs-tasks.jsonl")).unwrap();
    let text = ["0.4.0", "d291225a", "53b4085d", "62508c84"].map(read).concat();
    assert!(text.lines().count() > 25);
    for line in text.lines() {
        let before: Value = serde_json::from_str(line).unwrap();
        let saved: SavedTask = serde_json::from_str(line).expect(line);
        kept_json::assert_kept(&before, &serde_json::to_value(&saved).unwrap());
        for step in serde_json::from_value::<Vec<StepRecord>>(before["steps"].clone()).unwrap() {
            assert!(saved.plan.procedure().terms(&step).is_ok(), "{} of {line}", step.name);
        }
    }
}
