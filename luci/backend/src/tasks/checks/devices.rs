//! Queries the fence devices of a cluster without switching them: several times an hour, one session at a time, never
//! while a node is being fenced, and rarely after a failure that may be a refused login, which can lock the account.
//!
//! The members watch the devices that switch power, and report their faults. Such a device is queried only for an
//! administrator who has requested a check, because a different result makes the member repeat its own query at once.

use management::health::checks::{DeviceAnswer, DeviceQuery, evaluate_devices};
use management::health::telling_line;
use management::wire::api::{FenceTest, FenceTestAction};
use model::agents::metadata::AgentClass;
use model::conf::types::{Conf, FenceInstance};
use model::sentence;
use procedures::fence_tests::rung_verdict;

use crate::app::{App, AppError};
use crate::clock;
use crate::repo::clusters::Cluster;
use crate::repo::fence_tests::{Rung, RungVerdict};
use crate::repo::nodes::Node;

const EVERY_MS: i64 = 15 * 60 * 1000;
/// Devices count failed logins over minutes or an hour.
const AFTER_REFUSAL_MS: i64 = 6 * 3600 * 1000;
/// Words with which agents report a refused login. It concerns every outlet of the device.
const LOGIN: [&str; 5] = ["login", "password", "authenticat", "unauthorized", "permission denied"];
/// Words with which agents report that no login was attempted. Any other failure may be a refusal: fence_ipmilan
/// reports a wrong password as a missing plug status.
const UNREACHABLE: [&str; 4] = ["timed out", "no route to host", "connection refused", "unreachable"];

fn mentions(answer: &DeviceAnswer, words: &[&str]) -> bool {
    matches!(answer, DeviceAnswer::Failed { said, .. } if words.iter().any(|word| said.to_lowercase().contains(word)))
}

/// When the devices of a cluster are queried next, and which ones have failed.
#[derive(Debug, Clone)]
pub struct Devices {
    due_at: i64,
    failed: Vec<FailedDevice>,
}

#[derive(Debug, Clone)]
struct FailedDevice {
    device: FenceInstance,
    answer: DeviceAnswer,
    retry_at: i64,
}

impl Devices {
    /// Clusters are spread over the interval, because they may share a device.
    pub fn new(cluster: &Cluster, now: i64) -> Self {
        Self { due_at: now + EVERY_MS - cluster.id.0 * 67_000 % EVERY_MS, failed: Vec::new() }
    }

    /// The time of the next queries; at once if a failed device has been changed.
    pub(super) async fn due_at(&self, app: &App, cluster: &Cluster) -> Result<i64, AppError> {
        if self.failed.is_empty() {
            return Ok(self.due_at);
        }
        let conf = app.known_conf(cluster.id).await?;
        let used =
            || conf.iter().flat_map(|conf| &conf.nodes).flat_map(|node| &node.methods).flat_map(|it| &it.devices);
        let is_changed = self.failed.iter().any(|failed| used().all(|device| *device != failed.device));
        Ok(if is_changed { 0 } else { self.due_at })
    }

    /// Queries the devices that may be queried at this time, and stores the findings.
    pub async fn check(&mut self, app: &App, cluster: &Cluster, now: i64) -> Result<(), AppError> {
        self.due_at = now + EVERY_MS;
        let mut held = std::mem::take(&mut self.failed);
        held.retain(|failed| failed.retry_at > now);
        let Some(conf) = app.known_conf(cluster.id).await? else { return Ok(()) };
        let snapshot = app.watchers.snapshot_or_unknown(cluster);
        let responds = |node: &Node| snapshot.nodes.get(&node.name).is_some_and(|seen| seen.silent_since.is_none());
        let mut nodes = app.repo.nodes_of(cluster.id).await?;
        nodes.retain(|node| conf.node(&node.name).is_some());
        let nodes: Vec<(&Node, bool)> = nodes.iter().map(|node| (node, responds(node))).collect();
        let queries = self.query_all(app, cluster, (&conf, &nodes), (&held, false)).await?;
        app.end_device_check(cluster, evaluate_devices(&queries)).await
    }

    /// Queries each fence device of each node once from the next responding node, so that every node's access to
    /// devices is tested. `nodes`: each with whether it responds.
    pub(super) async fn query_now(
        &mut self,
        app: &App,
        cluster: &Cluster,
        (conf, nodes): (&Conf, &[(&Node, bool)]),
        is_requested: bool,
    ) -> Result<Vec<DeviceQuery>, AppError> {
        self.due_at = clock::now_ms() + EVERY_MS;
        self.failed = Vec::new();
        self.query_all(app, cluster, (conf, nodes), (&[], is_requested)).await
    }

    /// The `held` devices are not queried; they keep their last answer.
    async fn query_all(
        &mut self,
        app: &App,
        cluster: &Cluster,
        (conf, nodes): (&Conf, &[(&Node, bool)]),
        (held, is_requested): (&[FailedDevice], bool),
    ) -> Result<Vec<DeviceQuery>, AppError> {
        let mut queries = Vec::new();
        // A single node has no peer to fence it.
        for (place, (node, _)) in nodes.iter().enumerate().filter(|_| nodes.len() > 1) {
            let (before, after) = nodes.split_at(place);
            let tester = after.iter().skip(1).chain(before).find(|(_, responds)| *responds).map(|(node, _)| *node);
            let methods = conf.node(&node.name).map(|node| node.methods.as_slice()).unwrap_or_default();
            // A node raises an alarm if its watchdog is not armed.
            for method in methods.iter().filter(|method| !method.is_watchdog()) {
                let watched = method.power_devices();
                for (number, device) in method.devices.iter().enumerate() {
                    if !watched.iter().any(|it| it.device == device.device) {
                        let answer = self.answer(app, cluster, (tester, device), held).await?;
                        let place = format!("{} {number}", method.name);
                        queries.push(DeviceQuery {
                            node: node.name.clone(),
                            place,
                            device: device.device.clone(),
                            answer,
                        });
                    } else if is_requested {
                        self.answer(app, cluster, (tester, device), held).await?;
                    }
                }
            }
        }
        Ok(queries)
    }

    async fn answer(
        &mut self,
        app: &App,
        cluster: &Cluster,
        (tester, device): (Option<&Node>, &FenceInstance),
        held: &[FailedDevice],
    ) -> Result<DeviceAnswer, AppError> {
        let has_refused =
            |other: &&FailedDevice| other.device.device == device.device && mentions(&other.answer, &LOGIN);
        let known =
            held.iter().find(|failed| failed.device == *device).or_else(|| self.failed.iter().find(has_refused));
        let (answer, retry_at) = match (known, tester) {
            (Some(known), _) => (known.answer.clone(), known.retry_at),
            (None, None) => return Ok(DeviceAnswer::NotAsked(sentence!("no other node responds").into())),
            (None, Some(tester)) => {
                let answer = query(app, cluster, tester, device).await?;
                let pause_ms = if mentions(&answer, &UNREACHABLE) { 0 } else { AFTER_REFUSAL_MS };
                (answer, clock::now_ms() + pause_ms)
            }
        };
        if matches!(answer, DeviceAnswer::Failed { .. }) {
            self.failed.push(FailedDevice { device: device.clone(), answer: answer.clone(), retry_at });
        }
        Ok(answer)
    }
}

/// Queries the state of a node's outlet.
async fn query(app: &App, cluster: &Cluster, tester: &Node, device: &FenceInstance) -> Result<DeviceAnswer, AppError> {
    let schema = app.agent_schema(cluster, AgentClass::Fence, &device.agent).await?;
    if schema.is_some_and(|schema| !schema.has_action("status")) {
        return Ok(DeviceAnswer::NotAsked(sentence!("its fence agent does not support status queries").into()));
    }
    let test =
        FenceTest { agent: device.agent.clone(), arguments: device.query_arguments(), action: FenceTestAction::Status };
    // Many devices accept only one session, and fencing must get it.
    let _one_at_a_time = app.fence_tests.lock().await;
    let snapshot = app.watchers.snapshot_or_unknown(cluster);
    let is_fencing = snapshot.live().is_some_and(|status| {
        !status.waits_for_fencing_of.is_empty() || status.nodes.iter().any(|node| node.fencing.is_some())
    });
    if is_fencing {
        return Ok(DeviceAnswer::NotAsked(sentence!("the cluster is fencing a node").into()));
    }
    let failed = |said: String| DeviceAnswer::Failed { by: tester.name.clone(), said };
    Ok(match async { app.clients.paired(tester)?.call(calls::TEST_FENCE, &test).await }.await {
        Ok(tested) if rung_verdict(Rung::Status, &tested, None) == RungVerdict::Failed => {
            failed(telling_line(&tested.output).to_owned())
        }
        Ok(_) => DeviceAnswer::Status,
        // A password or agent is missing on the node, or the device hangs.
        Err(error) if error.problem().is_some() => failed(error.to_string()),
        Err(error) => DeviceAnswer::NotAsked(error.to_string().into()),
    })
}
