//! The operations of the engine on a copy and on its promotion, as sequences of calls and notifications.

use std::collections::BTreeMap;
use std::time::Duration;

use model::attributes::Role;
use tokio::time::{Instant, timeout_at};

use super::agent::Agent;
use super::view::View;
use crate::resources::run::{
    OCF_DEGRADED, OCF_DEGRADED_PROMOTED, OCF_ERR_GENERIC, OCF_ERR_INSTALLED, OCF_NOT_RUNNING, OCF_RUNNING_PROMOTED,
    OCF_SUCCESS, RunResult,
};

/// With several primaries, a copy waits this long for its score: the agent may need all nodes to find the newest data.
const SCORE_LIMIT: Duration = Duration::from_secs(600);

/// Agents give scores during their checks, so a copy that waits for one is checked this often.
const SCORE_INTERVAL: Duration = Duration::from_secs(2);

/// The answer to `monitor`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MonitorResult {
    Stopped,
    Unpromoted,
    Promoted,
    /// It may run, in either role.
    Failed,
}

impl MonitorResult {
    fn of(code: Option<i32>) -> Self {
        match code {
            Some(OCF_NOT_RUNNING | OCF_ERR_INSTALLED) => Self::Stopped,
            Some(OCF_SUCCESS | OCF_DEGRADED) => Self::Unpromoted,
            Some(OCF_RUNNING_PROMOTED | OCF_DEGRADED_PROMOTED) => Self::Promoted,
            _ => Self::Failed,
        }
    }
}

fn has_worked(finished: &RunResult) -> bool {
    finished.code == Some(OCF_SUCCESS)
}

fn with_code(finished: RunResult, code: i32) -> RunResult {
    RunResult { code: Some(code), ..finished }
}

fn with_failure(finished: RunResult, code: i32, cause: &str) -> RunResult {
    RunResult { output: model::status::with_cause(&finished.output, cause), ..with_code(finished, code) }
}

impl Agent {
    /// A failed or stopped copy keeps its role until its stop, so that the others are notified.
    async fn look(&self) -> (MonitorResult, RunResult) {
        let finished = self.call("monitor", &BTreeMap::new()).await;
        let found = MonitorResult::of(finished.code);
        let role = match found {
            MonitorResult::Promoted => Some(Role::Promoted),
            MonitorResult::Unpromoted => self.role().or(Some(Role::Unpromoted)),
            MonitorResult::Stopped | MonitorResult::Failed => self.role(),
        };
        self.set_role(role).await;
        (found, finished)
    }

    fn role(&self) -> Option<Role> {
        self.context.view().own_role(&self.instance)
    }

    /// Notifies, calls, and notifies again. `role`: that of the copy if the call succeeds.
    async fn change(&self, action: &'static str, role: Option<Role>) -> RunResult {
        let before = self.context.view();
        self.announce(self.notice(&before, action, true)).await;
        let finished = self.call(action, &self.notice(&before, action, true)).await;
        if has_worked(&finished) {
            self.set_role(role).await;
        }
        self.announce(self.notice(&before, action, false)).await;
        finished
    }

    pub(super) async fn check_copy(&self) -> RunResult {
        let is_foreign = |view: View| view.is_foreign(&self.check.service);
        let was_foreign = is_foreign(self.context.view());
        match self.look().await {
            (MonitorResult::Promoted, finished) if was_foreign && is_foreign(self.context.view()) => with_failure(
                finished,
                OCF_ERR_GENERIC,
                "the instance on this node is a primary, although the cluster has not assigned the service to \
                     this node",
            ),
            (MonitorResult::Promoted | MonitorResult::Unpromoted, finished) => with_code(finished, OCF_SUCCESS),
            (MonitorResult::Stopped | MonitorResult::Failed, finished) => finished,
        }
    }

    pub(super) async fn check_promotion(&self) -> RunResult {
        match self.look().await {
            (MonitorResult::Promoted, finished) => with_code(finished, OCF_SUCCESS),
            (MonitorResult::Unpromoted, finished) => {
                with_failure(finished, OCF_NOT_RUNNING, "the instance is not the primary")
            }
            (MonitorResult::Stopped | MonitorResult::Failed, finished) => finished,
        }
    }

    pub(super) async fn start(&self) -> RunResult {
        let primaries = |view: &View| {
            let roles = view.roles(&self.instance).into_iter();
            Vec::from_iter(roles.filter(|(_, role)| *role == Role::Promoted).map(|(node, _)| node))
        };
        let before = self.context.view();
        let finished = self.change("start", self.role().or(Some(Role::Unpromoted))).await;
        // A copy gets no notifications while it starts.
        let now = self.context.view();
        for node in primaries(&now).iter().filter(|node| has_worked(&finished) && !primaries(&before).contains(node)) {
            let notice = super::view::Notice { is_before: false, action: "promote", node };
            self.receive(&[before.variables(&self.instance, &notice)]).await;
        }
        finished
    }

    pub(super) async fn stop(&self) -> RunResult {
        if self.role().is_some_and(|role| role != Role::Unpromoted) {
            self.change("demote", Some(Role::Unpromoted)).await;
        }
        self.change("stop", None).await
    }

    pub(super) async fn promote(&self) -> RunResult {
        if let Err(finished) = self.await_score().await {
            return *finished;
        }
        if let Err(finished) = self.await_turn().await {
            return *finished;
        }
        self.change("promote", Some(Role::Promoted)).await
    }

    /// The engine has waited for the score, unless all copies are promoted or the copy has just restarted.
    async fn await_score(&self) -> Result<(), Box<RunResult>> {
        let end = Instant::now() + if self.promotes_all { SCORE_LIMIT } else { self.timeout("promote") };
        let mut view = self.context.view.clone();
        let may_promote = |view: &View| view.me.is_none() || view.has_score(&self.instance);
        while !may_promote(&self.context.view()) {
            match self.look().await {
                (MonitorResult::Promoted, finished) => return Err(Box::new(with_code(finished, OCF_SUCCESS))),
                (MonitorResult::Stopped | MonitorResult::Failed, finished) => return Err(Box::new(finished)),
                (MonitorResult::Unpromoted, finished) if Instant::now() > end => {
                    let cause = "the resource agent has not set a promotion score for this node";
                    return Err(Box::new(with_failure(finished, OCF_ERR_GENERIC, cause)));
                }
                (MonitorResult::Unpromoted, _) => {}
            }
            let scored = timeout_at(Instant::now() + SCORE_INTERVAL, view.wait_for(may_promote));
            drop(self.abort.run_until_cancelled(scored).await);
        }
        Ok(())
    }

    /// Marks the copy as being promoted. Several primaries are promoted one after the other; if two have begun at the
    /// same time, the one with the later name steps back.
    async fn await_turn(&self) -> Result<(), Box<RunResult>> {
        let rivals = |view: &View| {
            let roles = view.roles(&self.instance).into_iter().filter(|_| self.promotes_all);
            Vec::from_iter(roles.filter(|(node, role)| *role == Role::Promoting && Some(node) != view.name()))
        };
        let end = Instant::now() + SCORE_LIMIT;
        let mut view = self.context.view.clone();
        loop {
            let free = timeout_at(end, async { drop(view.wait_for(|view| rivals(view).is_empty()).await) });
            match self.abort.run_until_cancelled(free).await {
                None => return Err(Box::new(self.canceled())),
                Some(Err(_)) => {
                    let cause = "another instance is still being promoted".to_owned();
                    return Err(Box::new(self.check.refused(OCF_ERR_GENERIC, cause)));
                }
                Some(Ok(())) => self.set_role(Some(Role::Promoting)).await,
            }
            let now = self.context.view();
            match rivals(&now).first() {
                None => return Ok(()),
                Some((first, _)) if Some(first) < now.name() => self.set_role(Some(Role::Unpromoted)).await,
                Some(_) => {}
            }
        }
    }

    /// Succeeds only if the copy is known to be no primary. If the demotion does not achieve that, the copy is stopped.
    pub(super) async fn demote(&self) -> RunResult {
        if self.role().is_none_or(|role| role == Role::Unpromoted)
            && let (MonitorResult::Stopped | MonitorResult::Unpromoted, finished) = self.look().await
        {
            return with_code(finished, OCF_SUCCESS);
        }
        self.change("demote", Some(Role::Unpromoted)).await;
        match self.look().await {
            (MonitorResult::Unpromoted, finished) => {
                self.set_role(Some(Role::Unpromoted)).await;
                with_code(finished, OCF_SUCCESS)
            }
            (MonitorResult::Stopped, finished) if self.role() == Some(Role::Unpromoted) => {
                with_code(finished, OCF_SUCCESS)
            }
            _ => self.change("stop", None).await,
        }
    }
}
