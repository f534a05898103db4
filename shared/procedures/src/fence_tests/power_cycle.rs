//! The power cycle of a fencing test. Its record is saved at every change, so that no node is fenced twice.

use std::time::Duration;

use management::health::telling_line;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use model::status::{ClusterStatus, Command, FenceConfirmationKind, NodeStatus};
use serde::{Deserialize, Serialize};

use super::Step;
use super::checks::{fingerprint, target};
use crate::runner::claims::is_at_rest;
use crate::runner::cluster::{View, is_changing, is_moving, unsolved};
use crate::runner::context::{Context, LOOK_EVERY};
use crate::runner::failure::{Failure, Result};
use crate::runner::task::{NoteKey, RequestState};
use crate::steps::planned_moves::{self, MOVE_WAIT};

/// Longer than the timeout of methods whose devices hang.
const FENCE_WAIT: Duration = Duration::from_secs(900);
/// Allows for the memory test of large servers at boot.
pub(super) const RETURN_WAIT: Duration = Duration::from_secs(1800);
/// Some devices respond before the power is off. A node that still responds after this time was not powered off.
const STILL_UP_MS: i64 = 30_000;
/// The claim is held this long for a node that has booted and is joining.
const JOIN_WAIT: Duration = Duration::from_secs(300);

named! {
    /// The result of a power cycle.
    pub enum ProofVerdict {
        UnderWay = "under-way",
        /// The agent reported success, and the node returned with a new boot ID.
        Proven = "proven",
        /// The agent reported success, but the node did not reboot.
        Disproved = "disproved",
        /// The agent failed.
        Failed = "failed",
    }
}

/// The record of one power cycle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerCycle {
    pub node: String,
    /// See `fingerprint`.
    pub methods: String,
    /// The test has put the node in standby, and ends that.
    pub standby: bool,
    pub boot_before: String,
    pub fenced_before: Option<String>,
    pub asked_at: i64,
    pub lost_at: Option<i64>,
    pub method: Option<String>,
    pub fencer: Option<String>,
    pub answer: String,
    pub fenced_at: Option<i64>,
    pub boot_after: Option<String>,
    pub back_at: Option<i64>,
    pub verdict: ProofVerdict,
}

/// A test never makes an outage worse.
pub(super) fn require_members(view: &View, name: &NodeName) -> Result<()> {
    let status = view.require_live()?;
    if !view.is_member(name) {
        return Err(Failure::refused(sentence!("{name} is not a cluster member; join it to the cluster first", name)));
    }
    match status.nodes.iter().find(|other| other.configured && !view.is_member(&other.name)) {
        Some(NodeStatus { name: other, .. }) => Err(Failure::refused(sentence!(
            "{other} is down; bring it back before you power-cycle {name}",
            other,
            name
        ))),
        None => Ok(()),
    }
}

/// Waits until the previous node is in service again, with the copies of its databases.
pub(super) async fn wait_for_rest(ctx: &Context<'_>) -> Result<()> {
    if ctx.until(MOVE_WAIT, &is_at_rest).await?.is_some() {
        return Ok(());
    }
    ctx.cluster.view().await.failure().map_or(Ok(()), |problem| Err(unsolved(problem)))
}

/// Moves the node's services away and keeps them off until the test ends.
pub(super) async fn drain(ctx: &Context<'_>) -> Result<Text> {
    let name = ctx.node()?;
    let target = target(ctx.cluster, name).await?;
    let view = ctx.cluster.view().await;
    require_members(&view, name)?;
    let unknown = || Failure::refused(sentence!("the boot ID of {name} is unknown; cannot verify a reboot", name));
    let own = view.node(name).ok_or_else(unknown)?;
    if ctx.recall::<PowerCycle>(NoteKey::PowerCycle(name)).await?.is_none() {
        let card = PowerCycle {
            node: name.to_string(),
            methods: fingerprint(&target),
            standby: !own.standby,
            boot_before: own.boot_id.as_ref().ok_or_else(unknown)?.to_string(),
            fenced_before: fenced_mark(own),
            asked_at: ctx.cluster.now_ms(),
            lost_at: None,
            method: None,
            fencer: None,
            answer: String::new(),
            fenced_at: None,
            boot_after: None,
            back_at: None,
            verdict: ProofVerdict::UnderWay,
        };
        ctx.keep(NoteKey::PowerCycle(name), &card).await?;
    }
    planned_moves::drain(ctx, Step::Drain.name()).await?;
    Ok("in standby, no services running".into())
}

/// The node's last fencing as reported by the members, as a string for comparison.
fn fenced_mark(node: &NodeStatus) -> Option<String> {
    let outcome = node.last_fenced.as_ref()?;
    serde_json::to_string(&(outcome.at, &outcome.how)).ok()
}

fn success(method: &str, by: &str) -> Text {
    sentence!("success, method {method}, fenced from {by}", method, by).into()
}

fn answer(card: &PowerCycle) -> Text {
    match (&card.method, &card.fencer) {
        (Some(method), Some(by)) => success(method, by),
        _ => card.answer.as_str().into(),
    }
}

async fn card(ctx: &Context<'_>) -> Result<PowerCycle> {
    let name = ctx.node()?;
    ctx.recall(NoteKey::PowerCycle(name))
        .await?
        .ok_or_else(|| Failure::refused("the task has no saved record of this power cycle test"))
}

/// The node has rebooted since its drain, which must not count for the power cycle.
pub(super) async fn begin_again(ctx: &Context<'_>, own: &NodeStatus) -> Result<()> {
    let boot_before = own.boot_id.as_ref().map(ToString::to_string).unwrap_or_default();
    let card = PowerCycle { boot_before, fenced_before: fenced_mark(own), ..card(ctx).await? };
    ctx.keep(NoteKey::PowerCycle(&own.name), &card).await
}

/// Has the cluster fence the node with its configured methods. `word` names the request.
pub(super) async fn fence(ctx: &Context<'_>, word: &str) -> Result<Text> {
    let name = ctx.node()?;
    let mut card = card(ctx).await?;
    if card.fenced_at.is_some() {
        return Ok(answer(&card));
    }
    let before = card.fenced_before.clone();
    let is_new = |own: &NodeStatus| own.last_fenced.is_some() && fenced_mark(own) != before;
    let view = ctx.cluster.view().await;
    if !view.node(name).is_some_and(is_new) {
        let request = ctx.task.request(word).await?;
        if request == RequestState::NotSent || (request == RequestState::Sending && view.is_member(name)) {
            // A retry can come long after the drain.
            drain(ctx).await?;
            card.asked_at = ctx.cluster.now_ms();
            ctx.keep(NoteKey::PowerCycle(name), &card).await?;
        }
        ctx.request_once(word, Command::Fence { node: name.clone() }).await?;
    }
    let failed = |own: &NodeStatus| {
        let last = own.fencing.as_ref()?.last.as_ref()?;
        (!last.succeeded).then(|| {
            last.devices.iter().map(|run| format!("{}: {}", run.device, telling_line(&run.output))).collect::<Vec<_>>()
        })
    };
    let has_result = |view: &View| view.node(name).is_some_and(|own| is_new(own) || failed(own).is_some());
    let is_gone = |view: &View| view.node(name).is_some_and(|own| !own.online);
    let mut now = ctx.until(FENCE_WAIT, &|view| has_result(view) || is_gone(view)).await?;
    if now.as_ref().is_some_and(is_gone) {
        card.lost_at.get_or_insert(ctx.cluster.now_ms());
        ctx.keep(NoteKey::PowerCycle(name), &card).await?;
        now = ctx.until(FENCE_WAIT, &has_result).await?;
    }
    let own = now.as_ref().and_then(|now| now.node(name));
    let own = own.ok_or_else(|| {
        Failure::unreachable(sentence!(
            "{name} was not fenced; check the result of the fence request under Requests",
            name
        ))
    })?;
    if let Some(outcome) = own.last_fenced.as_ref().filter(|_| is_new(own)) {
        card.fenced_at = Some(ctx.cluster.now_ms());
        if outcome.witnessed_gone {
            card.lost_at.get_or_insert(ctx.cluster.now_ms());
        }
        if let FenceConfirmationKind::Agent { by, method } = &outcome.how {
            card.fencer = Some(by.to_string());
            card.method = Some(method.clone());
            card.answer = success(method, by.as_str()).into();
        } else {
            card.verdict = ProofVerdict::Failed;
            card.answer =
                "the node was marked as fenced although no fence agent fenced it, so the test proves nothing".into();
        }
        ctx.keep(NoteKey::PowerCycle(name), &card).await?;
        return Ok(answer(&card));
    }
    let said = failed(own).unwrap_or_default().join("; ");
    card.verdict = ProofVerdict::Failed;
    card.answer = sentence!("failed: {said}", said).text();
    ctx.keep(NoteKey::PowerCycle(name), &card).await?;
    Err(Failure::refused(sentence!(
        "the agent failed: {said}. The cluster keeps retrying; correct the fence device, or confirm that the node is off",
        said
    )))
}

/// The node's boot ID, and whether it will join the cluster by itself.
async fn boot_seen(ctx: &Context<'_>, name: &NodeName) -> Option<(String, bool)> {
    if let Ok(report) = ctx.call(calls::NODE.short_timeout(), &()).await {
        return Some((report.boot_id.to_string(), report.rgmanager.running || report.rgmanager.enabled_at_boot));
    }
    let view = ctx.cluster.view().await;
    Some((view.node(name).filter(|_| view.is_member(name))?.boot_id.as_ref()?.to_string(), true))
}

/// The verdict for a boot ID seen after the fencing; `None` while the power-off may still be pending.
fn boot_verdict(before: &str, seen: &str, since_fenced_ms: i64) -> Option<ProofVerdict> {
    match (seen == before, since_fenced_ms > STILL_UP_MS) {
        (false, _) => Some(ProofVerdict::Proven),
        (true, true) => Some(ProofVerdict::Disproved),
        (true, false) => None,
    }
}

pub(super) fn not_back(name: &NodeName) -> Failure {
    let minutes = RETURN_WAIT.as_secs() / 60;
    Failure::unreachable(sentence!(
        "{name} did not return within {minutes} minutes; power it on, then try again",
        name,
        minutes
    ))
}

/// Waits for the node to return and determines the verdict.
pub(super) async fn come_back(ctx: &Context<'_>) -> Result<Text> {
    let name = ctx.node()?;
    let mut card = card(ctx).await?;
    let fenced_at = card.fenced_at.unwrap_or(card.asked_at);
    let deadline = ctx.cluster.deadline(RETURN_WAIT);
    let (boot, joins, verdict) = loop {
        if let Some((boot, joins)) = boot_seen(ctx, name).await
            && let Some(verdict) = boot_verdict(&card.boot_before, &boot, ctx.cluster.now_ms() - fenced_at)
        {
            break (boot, joins, verdict);
        }
        if deadline.has_passed(ctx.cluster) {
            return Err(not_back(name));
        }
        ctx.wait(LOOK_EVERY, None).await?;
    };
    let back_at = *card.back_at.get_or_insert(ctx.cluster.now_ms());
    card.verdict = verdict;
    card.boot_after = Some(boot);
    ctx.keep(NoteKey::PowerCycle(name), &card).await?;
    end_standby(ctx, name).await?;
    if verdict != ProofVerdict::Proven {
        let text =
            sentence!("the agent reported success, but {name} did not reboot. Do not rely on this fence device", name);
        return Err(Failure::refused(text));
    }
    if joins {
        ctx.cluster.refresh();
        let has_move = |status: &ClusterStatus| status.services.iter().any(|it| is_moving(it) || is_changing(it));
        ctx.until(JOIN_WAIT, &|view| view.is_member(name) && !view.live().is_some_and(has_move)).await?;
    }
    Ok(sentence!("proven: the node rebooted within {seconds} s", seconds = (back_at - card.asked_at) / 1000).into())
}

/// Ends the node's standby if the test has started it.
pub(super) async fn end_standby(ctx: &Context<'_>, name: &NodeName) -> Result<()> {
    let is_ours = ctx.recall::<PowerCycle>(NoteKey::PowerCycle(name)).await?.is_some_and(|card| card.standby);
    if is_ours && ctx.cluster.view().await.node(name).is_none_or(|own| own.standby) {
        ctx.request(Command::Unstandby { node: name.clone() }).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_boot_id_proves_fencing_and_unchanged_one_disproves_it() {
        assert_eq!(boot_verdict("a", "b", 0), Some(ProofVerdict::Proven));
        assert_eq!(boot_verdict("a", "a", STILL_UP_MS), None);
        assert_eq!(boot_verdict("a", "a", STILL_UP_MS + 1), Some(ProofVerdict::Disproved));
    }
}
