//! Tests a node's fence methods: non-disruptive checks from every node that may have to fence it, then optionally a
//! real power cycle of the drained node. Results are stored immediately, so the test resumes after luci is killed. Only
//! a new boot ID proves a method; the agent's report is not enough.

use std::time::Duration;

use management::api::{FenceTest, FenceTestAction, FenceTested};
use management::health::telling_line;
use shared::agents::metadata::AgentClass;
use shared::conf::model::{FenceInstance, Node as ConfNode};
use shared::ids::NodeName;
use shared::sentence;
use shared::sentence::Text;
use shared::status::{Command, FencedHow, Membership, NodeStatus};

use super::steps::wait_for;
use crate::app::fence_tests::fingerprint;
use crate::app::tasks::Input;
use crate::app::{App, AppError};
use crate::clock;
use crate::repo::clusters::Cluster;
use crate::repo::fence_tests::{ProofCard, ProofVerdict, Rung, RungResult, RungVerdict};
use crate::repo::nodes::Node;
use crate::repo::tasks::Task;
use crate::ricci_client::Ricci;
use crate::watcher::Snapshot;

/// Timeout for moving services away; a database can be slow to stop.
const DRAIN_WAIT: Duration = Duration::from_secs(600);
/// Longer than the timeout of methods whose devices hang.
const FENCE_WAIT: Duration = Duration::from_secs(900);
/// Allows for the memory test of large servers at boot.
const RETURN_WAIT: Duration = Duration::from_secs(1800);
/// Some devices respond before the power is off. A node that still responds after this time was not powered off.
const STILL_UP_MS: i64 = 30_000;
/// Polling interval of the cached status while nothing changes.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// A plug that no device has.
const WRONG_PLUG: &str = "no-such-plug-7f3a";
/// Words from fence_xvm's "Timed out waiting for response", printed when no virtual machine host responds. A host with
/// a different key does not respond either (fencing.md#fence_xvm).
const NO_HOST: [&str; 2] = ["Timed", "response"];
const NO_HOST_ADVICE: &str = "fence_virtd did not respond or uses a different key; compare the host's key with the \
    SHA-256 on the device's page";
/// Arguments that name the node on the device.
const PLUGS: [&str; 2] = ["plug", "port"];

struct Target {
    cluster: Cluster,
    node: ConfNode,
}

async fn target(app: &App, task: &Task) -> Result<Target, AppError> {
    let Input::ProveFencing { name, .. } = crate::app::tasks::input(task)? else {
        return Err(AppError::Internal("this task is not a fencing test".into()));
    };
    let id = task.cluster_id.ok_or_else(|| AppError::Internal("the task has no cluster".into()))?;
    let cluster = app.repo.cluster(id).await?;
    let cluster = cluster.ok_or_else(|| AppError::Conflict("luci no longer manages this cluster".into()))?;
    let conf = app.known_conf(id).await?;
    let node = conf.as_ref().and_then(|conf| conf.node(&name)).cloned();
    let node = node.ok_or_else(|| AppError::Conflict(sentence!("{name} is not in the configuration", name).into()))?;
    if node.methods.is_empty() {
        return Err(AppError::Conflict(
            sentence!("{name} has no fence method; add one on the node's page", name).into(),
        ));
    }
    Ok(Target { cluster, node })
}

/// Runs the non-disruptive checks from one node.
pub(super) async fn test_from(app: &App, task: &Task, tester: &Node) -> Result<Text, AppError> {
    let target = target(app, task).await?;
    // Concurrent tests from two nodes would fail on devices that accept only one session.
    let _one_at_a_time = app.fence_tests.lock().await;
    let ricci = app.clients.paired(tester)?;
    let mut failures = Vec::new();
    let (mut passed, mut doubtful) = (0, 0);
    for method in &target.node.methods {
        for device in &method.devices {
            for mut result in climb(app, &target, &ricci, device).await? {
                result.tester = tester.name.to_string();
                result.method.clone_from(&method.name);
                match result.verdict {
                    RungVerdict::Passed => passed += 1,
                    RungVerdict::Doubtful => doubtful += 1,
                    RungVerdict::NotApplicable => {}
                    RungVerdict::Failed => failures.push(failure(&result)),
                }
                app.repo.store_rung(target.cluster.id, &result).await?;
            }
        }
    }
    app.touch(target.cluster.id);
    if !failures.is_empty() {
        return Err(AppError::Conflict(Text::clauses(failures)));
    }
    Ok(match doubtful {
        0 => sentence!("{passed} checks passed", passed).into(),
        _ => sentence!("{passed} checks passed, {doubtful} inconclusive", passed, doubtful).into(),
    })
}

fn failure(result: &RungResult) -> Text {
    let what = match result.rung {
        Rung::Validate => "the agent rejected its parameters",
        Rung::Status => "the device reported no status",
        Rung::List => "the node's outlet is not in the device's outlet list",
        Rung::WrongPlug => "the agent reports success for a nonexistent outlet",
    };
    let code = result.code.map_or_else(|| sentence!("no exit code"), |code| sentence!("exit {code}", code));
    let said = telling_line(&result.output);
    let (method, device) = (&result.method, &result.device);
    let failed = if said.is_empty() {
        sentence!("{method}, {device}: {what} ({code})", method, device, what, code)
    } else {
        sentence!("{method}, {device}: {what} ({code}) “{said}”", method, device, what, code, said)
    };
    if NO_HOST.iter().all(|word| said.contains(word)) {
        Text::clauses([failed.into(), NO_HOST_ADVICE.into()])
    } else {
        failed.into()
    }
}

/// Runs all checks of one device from one node, in order. Continues after a failure to collect more information.
async fn climb(app: &App, target: &Target, ricci: &Ricci, device: &FenceInstance) -> Result<Vec<RungResult>, AppError> {
    let schema = app.agent_schema(&target.cluster, AgentClass::Fence, &device.agent).await?;
    let offers = |action: &str| schema.as_ref().is_none_or(|schema| schema.has_action(action));
    let arguments = device.query_arguments();
    let plug = arguments.iter().find(|(name, _)| PLUGS.contains(&name.as_str())).map(|(_, plug)| plug.clone());
    let mut results = Vec::new();
    for rung in [Rung::Validate, Rung::Status, Rung::List, Rung::WrongPlug] {
        let (action, given) = match rung {
            // Without metadata, the agent may not support this action.
            Rung::Validate => (FenceTestAction::ValidateAll, schema.is_some() && offers("validate-all")),
            Rung::Status => (FenceTestAction::Status, offers("status")),
            Rung::List => (FenceTestAction::List, offers("list") && plug.is_some()),
            Rung::WrongPlug => (FenceTestAction::Status, offers("status") && plug.is_some()),
        };
        let blank = RungResult {
            node: target.node.name.to_string(),
            tester: String::new(),
            method: String::new(),
            device: device.device.clone(),
            rung,
            verdict: RungVerdict::NotApplicable,
            code: None,
            output: String::new(),
            duration_ms: 0,
            at: clock::now_ms(),
            methods: fingerprint(&target.node),
        };
        if !given {
            results.push(blank);
            continue;
        }
        let mut arguments = arguments.clone();
        if rung == Rung::WrongPlug {
            for (name, value) in &mut arguments {
                if PLUGS.contains(&name.as_str()) {
                    WRONG_PLUG.clone_into(value);
                }
            }
        }
        let test = FenceTest { agent: device.agent.clone(), arguments, action };
        let is_watchdog = device.agent == shared::conf::watchdog::AGENT;
        let asked = if is_watchdog { Ok(watchdog_state(app, target)) } else { ricci.test_fence(&test).await };
        let tested = match asked {
            Ok(tested) => tested,
            // A hanging device or a missing secret is a test result; an unresponsive node is not.
            Err(error) if error.problem().is_some() => {
                FenceTested { succeeded: false, code: None, output: error.to_string(), duration_ms: 0 }
            }
            Err(error) => return Err(error.into()),
        };
        results.push(RungResult {
            verdict: rung_verdict(rung, &tested, plug.as_deref()),
            code: tested.code.map(i64::from),
            output: tested.output,
            duration_ms: i64::try_from(tested.duration_ms).unwrap_or(i64::MAX),
            ..blank
        });
    }
    Ok(results)
}

/// The watchdog has no agent: its status is what the node has reported to the members.
fn watchdog_state(app: &App, target: &Target) -> FenceTested {
    let snapshot = app.watchers.snapshot_or_unknown(&target.cluster);
    let armed = seen(&snapshot, &target.node.name).and_then(|own| own.watchdog.as_ref());
    FenceTested {
        succeeded: armed.is_some(),
        code: Some(i32::from(armed.is_none())),
        output: armed.map_or_else(|| "not armed".into(), |armed| format!("armed: {} ({})", armed.device, armed.driver)),
        duration_ms: 0,
    }
}

/// Fence agent exit codes: 0 means success or on, 2 means off, and anything else is a failure.
pub(super) fn rung_verdict(rung: Rung, tested: &FenceTested, plug: Option<&str>) -> RungVerdict {
    let passed = |fine: bool| if fine { RungVerdict::Passed } else { RungVerdict::Failed };
    match rung {
        Rung::Validate => passed(tested.code == Some(0)),
        Rung::Status => passed(matches!(tested.code, Some(0 | 2))),
        Rung::List => match (tested.code, plug) {
            (Some(0), Some(plug)) => {
                let words = |line: &str| line.split([',', ' ', '\t']).any(|word| word == plug);
                // List formats vary, so the plug may exist even if its name is not found.
                if tested.output.lines().any(words) { RungVerdict::Passed } else { RungVerdict::Doubtful }
            }
            _ => RungVerdict::Failed,
        },
        Rung::WrongPlug => match tested.code {
            // The agent reports "on" for any plug.
            Some(0) => RungVerdict::Failed,
            // Some agents (fence_xvm) report unknown plugs as "off", so their status does not prove that a plug exists.
            Some(2) => RungVerdict::Doubtful,
            _ => RungVerdict::Passed,
        },
    }
}

fn seen<'s>(snapshot: &'s Snapshot, name: &NodeName) -> Option<&'s NodeStatus> {
    snapshot.live().and_then(|status| status.node(name))
}

fn owned(snapshot: &Snapshot, name: &NodeName) -> Vec<String> {
    let services = snapshot.live().into_iter().flat_map(|status| &status.services);
    services.filter(|service| service.owner.as_ref() == Some(name)).map(|service| service.name.to_string()).collect()
}

/// Moves the node's services away and keeps them off until the test ends.
pub(super) async fn drain(app: &App, task: &Task, node: &Node) -> Result<Text, AppError> {
    let target = target(app, task).await?;
    let name = &node.name;
    let id = target.cluster.id;
    let snapshot = app.watchers.snapshot(id);
    let status = snapshot.as_ref().and_then(Snapshot::live);
    let status = status.ok_or_else(|| AppError::Unreachable("no cluster member responded; try again".into()))?;
    let own = status.node(name).filter(|own| own.member == Membership::Member);
    let own = own.ok_or_else(|| {
        AppError::Conflict(sentence!("{name} is not a cluster member; join it to the cluster first", name).into())
    })?;
    let others = status.nodes.iter().filter(|other| other.name != *name && other.member == Membership::Member).count();
    if others == 0 || !status.quorum.quorate {
        return Err(AppError::Conflict(
            sentence!("no other member can fence {name}, or the cluster has no quorum", name).into(),
        ));
    }
    if app.repo.proof(&task.id).await?.is_none() {
        let boot = own.boot_id.as_ref().map(ToString::to_string);
        let boot = boot.ok_or_else(|| {
            AppError::Conflict(sentence!("the boot ID of {name} is unknown; cannot verify a reboot", name).into())
        })?;
        let card = ProofCard {
            task_id: task.id.clone(),
            cluster_id: id,
            node: name.to_string(),
            user_name: task.user_name.clone(),
            methods: fingerprint(&target.node),
            standby: !own.standby,
            boot_before: boot,
            fenced_before: fenced_mark(own),
            asked_at: clock::now_ms(),
            lost_at: None,
            method: None,
            fencer: None,
            answer: String::new(),
            fenced_at: None,
            boot_after: None,
            back_at: None,
            verdict: ProofVerdict::UnderWay,
        };
        app.repo.store_proof(&card).await?;
    }
    if !own.standby {
        app.request_of_task(task, id, "standby", Command::Standby { node: name.clone() }).await?;
    }
    match wait_for(app, id, DRAIN_WAIT, |snapshot| snapshot.live().is_some() && owned(snapshot, name).is_empty()).await
    {
        Some(_) => Ok("in standby, no services running".into()),
        None => {
            let left = app.watchers.snapshot(id).map(|snapshot| owned(&snapshot, name)).unwrap_or_default();
            Err(AppError::Conflict(
                sentence!(
                    "services still running on {name}: {services}; stop or relocate them, then try again",
                    name,
                    services = left.join(", ")
                )
                .into(),
            ))
        }
    }
}

/// The node's last fencing as reported by the members, as a string for comparison.
fn fenced_mark(node: &NodeStatus) -> Option<String> {
    let outcome = node.last_fenced.as_ref()?;
    serde_json::to_string(&(outcome.at, &outcome.how)).ok()
}

fn success(method: &str, by: &str) -> Text {
    sentence!("success, method {method}, fenced from {by}", method, by).into()
}

fn answer(card: &ProofCard) -> Text {
    match (&card.method, &card.fencer) {
        (Some(method), Some(by)) => success(method, by),
        _ => card.answer.as_str().into(),
    }
}

async fn card(app: &App, task: &Task) -> Result<ProofCard, AppError> {
    app.repo.proof(&task.id).await?.ok_or_else(|| AppError::Internal("the power cycle has no record".into()))
}

/// Has the cluster fence the node with its configured methods.
pub(super) async fn power_cycle(app: &App, task: &Task, node: &Node) -> Result<Text, AppError> {
    let name = &node.name;
    let mut card = card(app, task).await?;
    if card.fenced_at.is_some() {
        return Ok(answer(&card));
    }
    let id = card.cluster_id;
    if card.lost_at.is_none() {
        card.asked_at = clock::now_ms();
    }
    app.repo.store_proof(&card).await?;
    app.request_of_task(task, id, "fence", Command::Fence { node: name.clone() }).await?;
    let is_new = |own: &NodeStatus| own.last_fenced.is_some() && fenced_mark(own) != card.fenced_before;
    let failed = |own: &NodeStatus| {
        let last = own.fencing.as_ref()?.last.as_ref()?;
        (!last.succeeded).then(|| {
            last.devices.iter().map(|run| format!("{}: {}", run.device, telling_line(&run.output))).collect::<Vec<_>>()
        })
    };
    let gone = |own: &NodeStatus| !own.online;
    let anything =
        |snapshot: &Snapshot| seen(snapshot, name).is_some_and(|own| is_new(own) || failed(own).is_some() || gone(own));
    let mut now = wait_for(app, id, FENCE_WAIT, anything).await;
    if now.as_ref().and_then(|now| seen(now, name)).is_some_and(gone) {
        card.lost_at.get_or_insert(clock::now_ms());
        app.repo.store_proof(&card).await?;
        let rest = |snapshot: &Snapshot| seen(snapshot, name).is_some_and(|own| is_new(own) || failed(own).is_some());
        now = wait_for(app, id, FENCE_WAIT, rest).await;
    }
    let own = now.as_ref().and_then(|now| seen(now, name)).cloned();
    let own = own.ok_or_else(|| {
        AppError::Unreachable(sentence!("{name} was not fenced; check the result under Requests", name).into())
    })?;
    if let Some(outcome) = own.last_fenced.as_ref().filter(|_| is_new(&own)) {
        card.fenced_at = Some(clock::now_ms());
        if outcome.witnessed_gone {
            card.lost_at.get_or_insert(clock::now_ms());
        }
        if let FencedHow::Agent { by, method } = &outcome.how {
            card.fencer = Some(by.to_string());
            card.method = Some(method.clone());
            card.answer = success(method, by.as_str()).into();
        } else {
            card.verdict = ProofVerdict::Failed;
            card.answer = "the node was marked as fenced without a fence agent".into();
        }
        app.repo.store_proof(&card).await?;
        app.touch(id);
        return Ok(answer(&card));
    }
    let said = failed(&own).unwrap_or_default().join("; ");
    card.verdict = ProofVerdict::Failed;
    card.answer = sentence!("failed: {said}", said).text();
    app.repo.store_proof(&card).await?;
    Err(AppError::Conflict(sentence!("the agent failed: {said}. The cluster keeps retrying; correct the fence device, or confirm that the node is \
            off", said).into()))
}

/// The node's boot ID from its ricci or the members, if reported after the fencing.
fn boot_seen(snapshot: &Snapshot, name: &NodeName, after: i64) -> Option<String> {
    let report = snapshot
        .nodes
        .get(name)
        .filter(|seen| seen.silent_since.is_none() && seen.report_at.is_some_and(|at| at > after));
    let by_ricci = report.and_then(|seen| seen.report.as_ref()).map(|report| report.boot_id.to_string());
    by_ricci.or_else(|| {
        let own = seen(snapshot, name).filter(|own| own.online && own.member == Membership::Member);
        own.and_then(|own| own.boot_id.as_ref()).map(ToString::to_string)
    })
}

/// The verdict for a boot ID seen after the fencing; `None` while the power-off may still be pending.
fn boot_verdict(before: &str, seen: &str, since_fenced_ms: i64) -> Option<ProofVerdict> {
    match (seen == before, since_fenced_ms > STILL_UP_MS) {
        (false, _) => Some(ProofVerdict::Proven),
        (true, true) => Some(ProofVerdict::Disproved),
        (true, false) => None,
    }
}

/// Waits for the node to return and determines the verdict.
pub(super) async fn come_back(app: &App, task: &Task, node: &Node) -> Result<Text, AppError> {
    let mut card = card(app, task).await?;
    let (id, name) = (card.cluster_id, &node.name);
    let fenced_at = card.fenced_at.unwrap_or(card.asked_at);
    let until = tokio::time::Instant::now() + RETURN_WAIT;
    let (boot, verdict) = loop {
        let fresh = |snapshot: &Snapshot| boot_seen(snapshot, name, fenced_at);
        // Waits in short intervals, because no change signals that a node has not rebooted.
        let changed = |snapshot: &Snapshot| fresh(snapshot).is_some_and(|boot| boot != card.boot_before);
        wait_for(app, id, LOOK_EVERY, changed).await;
        let boot = app.watchers.snapshot(id).as_ref().and_then(fresh);
        let decided = boot.and_then(|boot| {
            let verdict = boot_verdict(&card.boot_before, &boot, clock::now_ms() - fenced_at)?;
            Some((boot, verdict))
        });
        match decided {
            Some(decided) => break decided,
            None if tokio::time::Instant::now() > until => {
                return Err(AppError::Unreachable(
                    sentence!(
                        "{name} did not return within {minutes} minutes; power it on, then try again",
                        name,
                        minutes = RETURN_WAIT.as_secs() / 60
                    )
                    .into(),
                ));
            }
            None => {}
        }
    };
    card.back_at = Some(clock::now_ms());
    card.verdict = verdict;
    card.boot_after = Some(boot);
    app.repo.store_proof(&card).await?;
    app.end_standby(task, &card).await?;
    app.touch(id);
    match card.verdict {
        ProofVerdict::Proven => {
            Ok(sentence!("proven: the node rebooted within {seconds} s", seconds = seconds(&card)).into())
        }
        _ => Err(AppError::Conflict(
            sentence!("the agent reported success, but {name} did not reboot. Do not rely on this fence device", name)
                .into(),
        )),
    }
}

/// Seconds from the fence request to the node's return.
pub fn seconds(card: &ProofCard) -> i64 {
    card.back_at.map_or(0, |back| (back - card.asked_at) / 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tested(code: Option<i32>, output: &str) -> FenceTested {
        FenceTested { succeeded: code == Some(0), code, output: output.into(), duration_ms: 1 }
    }

    #[test]
    fn fence_check_verdict_depends_on_agent_result() {
        use RungVerdict::{Doubtful, Failed, Passed};
        for (rung, code, output, verdict) in [
            (Rung::Validate, Some(0), "", Passed),
            (Rung::Validate, Some(1), "", Failed),
            (Rung::Status, Some(2), "Status: OFF", Passed),
            (Rung::Status, Some(1), "wrong password", Failed),
            (Rung::Status, None, "hangs", Failed),
            (Rung::List, Some(0), "n1,vm1\nn2,vm2", Passed),
            (Rung::List, Some(0), "n2,vm2\nn11,vm11", Doubtful),
            (Rung::List, Some(1), "n1", Failed),
            (Rung::WrongPlug, Some(1), "no such plug", Passed),
            (Rung::WrongPlug, Some(2), "Status: OFF", Doubtful),
            (Rung::WrongPlug, Some(0), "Status: ON", Failed),
        ] {
            assert_eq!(rung_verdict(rung, &tested(code, output), Some("n1")), verdict, "{rung:?} {code:?} {output}");
        }
    }

    #[test]
    fn new_boot_id_proves_fencing_and_unchanged_one_disproves_it() {
        assert_eq!(boot_verdict("a", "b", 0), Some(ProofVerdict::Proven));
        assert_eq!(boot_verdict("a", "a", STILL_UP_MS), None);
        assert_eq!(boot_verdict("a", "a", STILL_UP_MS + 1), Some(ProofVerdict::Disproved));
    }
}
