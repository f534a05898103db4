//! The progress of a task beyond what its steps say themselves: which of them take long, and their states for JSON.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use procedures::{StepRecord, StepState, Task};
use serde_json::json;

use crate::ccs::{json, wording};
use crate::terminal::console::complain;

/// A step is named after 10 s, and then less and less often.
fn is_due(running_s: u64) -> bool {
    [10, 20, 40].contains(&running_s) || running_s.is_multiple_of(if running_s < 600 { 60 } else { 300 })
}

pub(super) async fn name_long_steps(task: &dyn Task) -> Infallible {
    let mut running_s = BTreeMap::new();
    let mut second = tokio::time::interval(Duration::from_secs(1));
    loop {
        second.tick().await;
        let steps = task.steps().await.unwrap_or_default();
        for (index, step) in steps.iter().enumerate().filter(|(_, step)| step.state == StepState::Running) {
            let seconds = *running_s.entry(index).and_modify(|seconds| *seconds += 1).or_insert(1);
            if is_due(seconds) {
                let label = wording::label(step);
                let place = wording::place(step);
                complain(&format!("ccs: step {} of {}, for {seconds} s: {label}{place}", index + 1, steps.len()));
            }
        }
    }
}

pub(super) fn note_steps(id: &str, steps: &[StepRecord]) {
    let item = |step: &StepRecord| {
        let title = wording::label(step);
        json!({"name": step.name, "title": title, "node": step.node, "state": step.state})
    };
    json::set("task", json!({"id": id, "steps": Vec::from_iter(steps.iter().map(item))}));
}
