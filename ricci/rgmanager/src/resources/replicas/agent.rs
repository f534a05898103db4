//! Single calls of a promotable agent, with the environment that Pacemaker would give it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::{Operation, Run, RunId};
use model::attributes::{AttributeChange, Role, Scope, role_name};
use model::conf::services::replicated;
use node::agents::crm_tools::{clone_variables, meta};
use tokio_util::sync::CancellationToken;

use super::Context;
use super::view::{Notice, View};
use crate::resources::plan;
use crate::resources::run::{OCF_SUCCESS, RunResult, RunSpec};
use crate::resources::timeouts::Times;

const ACTIONS: [&str; 6] = ["start", "stop", "monitor", "promote", "demote", "notify"];

/// The agent of one copy, for the duration of one run.
pub(super) struct Agent {
    pub(super) context: Arc<Context>,
    pub(super) instance: String,
    /// `primaries="all"`.
    pub(super) promotes_all: bool,
    pub(super) abort: CancellationToken,
    /// Its check, from which the other calls are derived.
    pub(super) check: RunSpec,
    timeouts_ms: BTreeMap<&'static str, u64>,
    takes_notifications: bool,
}

impl Agent {
    pub(super) fn new(
        context: &Arc<Context>,
        id: RunId,
        run: &Run,
        is_probe: bool,
        times: &Times,
    ) -> Result<Self, RunResult> {
        // Reports the operation that was asked for if the resource has no agent.
        plan::plan(id, run, is_probe, times)?;
        let resource = &run.resource;
        let mut check = plan::plan(id, &Run { operation: Operation::Monitor, ..run.clone() }, is_probe, times)?;
        let instance = replicated::instance(resource).to_owned();
        // All processes belong to the copy, whichever action has started them.
        check.resource = replicated::copy_name(&resource.name);
        check.agent_instance = Some(instance.clone());
        Ok(Self {
            context: Arc::clone(context),
            instance,
            promotes_all: replicated::promotes_all(resource),
            abort: CancellationToken::new(),
            check,
            timeouts_ms: ACTIONS.map(|action| (action, plan::timeout_ms(resource, action, times))).into(),
            takes_notifications: times.schema_of(resource).is_none_or(|schema| schema.has_action("notify")),
        })
    }

    pub(super) fn aborted_by(self, abort: CancellationToken) -> Self {
        Self { abort, ..self }
    }

    pub(super) fn timeout(&self, action: &str) -> Duration {
        Duration::from_millis(self.timeouts_ms.get(action).copied().unwrap_or_default())
    }

    /// `kernel_events`: the variables of a notification, without their prefix.
    fn spec(&self, action: &'static str, notice: &BTreeMap<String, String>) -> RunSpec {
        let mut spec = RunSpec { action: Some(action), ..self.check.clone() };
        let view = self.context.view();
        if action != "monitor" {
            spec.operation = if matches!(action, "start" | "promote") { Operation::Start } else { Operation::Stop };
            spec.timeout_told_ms = self.timeouts_ms.get(action).copied().unwrap_or(spec.timeout_told_ms);
            spec.timeout_ms = spec.timeout_ms.map(|_| spec.timeout_told_ms);
            spec.interval_ms = 0;
            spec.depth = 0;
        }
        spec.variables.extend(clone_variables(view.count(&self.instance)));
        spec.variables.extend(view.name().map(|node| meta("on_node", node)));
        let is_told = |name: &str| action == "notify" || !matches!(name, "type" | "operation");
        let told = notice.iter().filter(|(name, _)| is_told(name));
        spec.variables.extend(told.map(|(name, value)| meta(&format!("notify_{name}"), value)));
        spec
    }

    pub(super) async fn call(&self, action: &'static str, notice: &BTreeMap<String, String>) -> RunResult {
        let turn = self.context.turn(&self.instance);
        let Some(_turn) = self.abort.run_until_cancelled(turn.lock()).await else { return self.canceled() };
        self.context.runs.call(self.spec(action, notice), self.abort.clone()).await
    }

    pub(super) fn canceled(&self) -> RunResult {
        RunResult { code: None, ..self.check.refused(OCF_SUCCESS, "canceled before it started".into()) }
    }

    /// Passes notifications to the agent, with no other call in between. As in Pacemaker, their results do not count.
    pub(super) async fn receive(&self, notices: &[BTreeMap<String, String>]) {
        let turn = self.context.turn(&self.instance);
        let Some(_turn) = self.abort.run_until_cancelled(turn.lock()).await else { return };
        for notice in notices.iter().filter(|_| self.takes_notifications) {
            let finished = self.context.runs.call(self.spec("notify", notice), self.abort.clone()).await;
            if finished.code != Some(OCF_SUCCESS) {
                let output = management::formats::quotes::hide(&finished.output);
                let cause = output.lines().next_back().unwrap_or_default();
                tracing::warn!("{}: a notification of {} failed: {cause}", finished.service, finished.resource);
            }
        }
    }

    /// The variables for an action of this node.
    pub(super) fn notice(&self, before: &View, action: &'static str, is_before: bool) -> BTreeMap<String, String> {
        let unnamed = model::ids::NodeName::default();
        before.variables(&self.instance, &Notice { is_before, action, node: before.name().unwrap_or(&unnamed) })
    }

    /// Notifies all running copies at the same time.
    pub(super) async fn announce(&self, notice: BTreeMap<String, String>) {
        let view = self.context.view();
        if !self.takes_notifications {
            return;
        }
        // A copy may have to finish a check first.
        let limit = self.timeout("notify") + self.timeout("monitor");
        let others = self.context.notify_others(&self.instance, view.peers(&self.instance), notice.clone(), limit);
        let own = Vec::from_iter(view.own_role(&self.instance).map(|_| notice));
        tokio::join!(self.abort.run_until_cancelled(others), self.receive(&own));
    }

    /// Tells all members the role of this node's copy. `None`: it does not run.
    pub(super) async fn set_role(&self, role: Option<Role>) {
        let view = self.context.view();
        if let Some(node) = view.name().filter(|_| view.own_role(&self.instance) != role) {
            let value = role.map(|role| role.name().to_owned());
            self.context
                .set(AttributeChange { scope: Scope::Boot(node.clone()), name: role_name(&self.instance), value })
                .await;
        }
    }
}
