//! Tasks of every kind, as 0.3.0 stores them, continue from halfway. The earlier releases store their kinds in the same
//! way.

use backend::ids::NodeRow;
use backend::repo::tasks::{StepState, Task, TaskKind, TaskState};
use serde::Deserialize;

use crate::fake::{Fake, World};
use crate::support::console::TestApp;
use crate::support::scene;
use crate::support::stage::{Stage, stage};

#[derive(Deserialize)]
struct StoredTask {
    name: String,
    kind: TaskKind,
    input: serde_json::Value,
    /// Stage, node, step and memo.
    steps: Vec<(i64, i64, String, String)>,
}

/// Three nodes; `web` runs on node1.
async fn three() -> Stage {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let mut browser = scene::cluster_with_db_disabled(&luci, &fake).await;
    browser.wait_for("/clusters/alpha/services/service:web", "node1").await;
    Stage { luci, fake, browser }
}

async fn two() -> Stage {
    stage(Fake::new(), &["node1", "node2"]).await
}

impl Stage {
    /// Stores the task with its first stages done, and restarts luci. `before`: what those stages have changed.
    async fn resume(self, name: &str, stages_done: i64, before: fn(&mut World)) -> Self {
        let all = include_str!("../../../../tests/fixtures/released/luci-tasks.jsonl").lines();
        let mut all = all.map(|line| serde_json::from_str::<StoredTask>(line).expect("a task"));
        let (stored, repo) = (all.find(|task| task.name == name).expect(name), &self.luci.app.repo);
        let task = Task {
            id: name.into(),
            kind: stored.kind,
            cluster_id: Some(self.luci.app.cluster("alpha").await.expect("alpha").id),
            input: stored.input.to_string(),
            state: TaskState::Confirm,
            confirmed_at: None,
            user_name: "admin".into(),
            at: backend::clock::now_ms(),
            ended_at: None,
        };
        let steps: Vec<_> =
            stored.steps.iter().map(|(stage, node, step, _)| (*stage, NodeRow(*node), step.as_str())).collect();
        repo.add_task(&task, &steps).await.expect("stored");
        for (stage, node, step, memo) in stored.steps.iter().filter(|(stage, ..)| *stage <= stages_done) {
            repo.set_step(name, *stage, NodeRow(*node), StepState::Done, &"done".into()).await.expect("stored");
            repo.set_step_memo(name, NodeRow(*node), step, memo).await.expect("stored");
        }
        repo.confirm_task(name).await.expect("running");
        self.fake.change(before);
        let luci = self.luci.restart().await;
        Self { browser: luci.browser_with(&self.browser), luci, fake: self.fake }
    }

    async fn complete(self, name: &str, stages_done: i64, before: fn(&mut World)) -> Self {
        let mut stage = Box::pin(self.resume(name, stages_done, before)).await;
        stage.browser.wait_for(&format!("/tasks/{name}"), "data-test=\"task-done\"").await;
        stage
    }
}

fn stop(world: &mut World, node: &str) {
    world.nodes.get_mut(node).expect("node").running = false;
}

#[tokio::test]
async fn tasks_that_add_and_remove_nodes_continue() {
    let mut stage = three().await;
    for (name, stages_done) in [("create", 5), ("import", 2), ("pair", 1)] {
        stage = stage.complete(name, stages_done, |_| {}).await;
    }
    stage = stage.complete("add", 4, |world| stop(world, "node3")).await;
    assert!(stage.fake.change(|world| world.nodes["node3"].running));
    stage = stage.complete("delete", 1, |world| stop(world, "node3")).await;
    assert!(!stage.conf("node1").contains("node3"));

    let stage = three()
        .await
        .complete("destroy", 1, |world| world.nodes.values_mut().for_each(|node| node.running = false))
        .await;
    assert!(stage.fake.change(|world| world.nodes.values().all(|node| node.conf.is_none())));
}

#[tokio::test]
async fn tasks_that_take_a_node_away_continue() {
    let drained = |world: &mut World| {
        world.standby.insert("node1".into());
        world.services.get_mut("service:web").expect("web").owner = Some("node2".into());
    };
    let mut stage = three().await.complete("maintenance", 13, |_| {}).await;
    stage = stage.complete("fencing", 1, drained).await;
    assert!(stage.fake.change(|world| world.fenced.contains_key("node1") && world.standby.remove("node1")));
    stage.complete("rehearsal", 1, |_| {}).await;
    // After a restart, luci takes two equal fencings within seconds for one.
    stage = Box::pin(three()).await;
    let proven =
        |world: &mut World| world.proven = world.nodes.keys().map(|node| (node.clone(), crate::fake::now())).collect();
    stage = Box::pin(stage.resume("drill", 0, proven)).await;
    stage.browser.wait_for("/clusters/alpha/drills/drill", "The cluster did what was predicted").await;
    let (boots, owner) = stage.fake.change(|world| (world.boots["node1"], world.services["service:web"].owner.clone()));
    assert_eq!((boots, owner), (2, Some("node1".into())));
}

#[tokio::test]
async fn tasks_that_change_the_configuration_continue() {
    let mut stage = two().await;
    stage.add_service("web").await;
    for (name, stages_done, part) in [
        ("storage", 1, "/srv/web"),
        ("template", 3, "redis.service"),
        ("database", 1, "db-copies"),
        ("witness", 1, "third"),
    ] {
        assert!(!stage.conf("node2").contains(part));
        stage = stage.complete(name, stages_done, |_| {}).await;
        assert!(stage.conf("node2").contains(part), "{name}");
    }
}

/// The fake nodes have no Pacemaker, so they refuse the next step.
#[tokio::test]
async fn changes_of_the_manager_continue_at_their_next_step() {
    let mut stage = three().await;
    for (name, stages_done, next) in [("take-over", 5, "stop-pacemaker"), ("hand-back", 2, "start-pacemaker")] {
        stage = Box::pin(stage.resume(name, stages_done, |_| {})).await;
        stage.browser.wait_for(&format!("/tasks/{name}"), "task-failed").await;
        let steps = stage.luci.app.repo.steps(name).await.expect("steps");
        let failed = steps.iter().filter(|step| step.state == StepState::Failed && step.text.contains("ricci on node"));
        assert_eq!(Vec::from_iter(failed.map(|step| step.step.as_str())), [next; 3]);
    }
}
