//! Checks of a cluster: requests them and stores their findings. `tasks::lifecycle::checks` runs them.

use std::collections::BTreeMap;

use management::health::checks::{Check, Finding, Severity, of_members};

use crate::app::{App, AppError, Principal};
use crate::clock;
use crate::notify::ClusterLink;
use crate::repo::clusters::Cluster;
use crate::repo::health::checks::{Message, NotificationState, Schedule, StoredFinding};
use crate::repo::history::notifications;

/// Results expire after two nights.
const OLD_MS: i64 = 48 * 3600 * 1000;
/// Nightly checks are spread over this time, so that clusters that share a fence device or disk do not collide.
const SPREAD_MINUTES: i64 = 120;
/// Coprime with the spread, so that consecutively added clusters are checked far apart.
const STEP_MINUTES: i64 = 37;
/// A cluster that was checked or added this recently skips one night.
const PAUSE_MS: i64 = 6 * 3600 * 1000;

/// Opening the page repeats incomplete checks at most this often.
const INCOMPLETE_MS: i64 = 5 * 60 * 1000;

/// Result of one check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "CheckState")]
pub enum State {
    Ok,
    Warning,
    Error,
    /// Not checked, not completely, or too long ago.
    Unknown,
}

/// The check results of a cluster.
#[derive(Debug, Clone, Default)]
pub struct Checks {
    pub schedule: Option<Schedule>,
    /// Newest first, including resolved findings.
    pub findings: Vec<StoredFinding>,
    /// What the members report at present.
    pub of_members: Vec<StoredFinding>,
    /// No member reports, so that no check has passed.
    pub is_unobserved: bool,
}

impl StoredFinding {
    /// Whether it is checked again until it ends. Fence devices have their own schedule.
    pub(crate) fn awaits_repair(&self) -> bool {
        self.ended_at.is_none() && self.finding.severity != Severity::Unknown && !self.finding.is_of_device()
    }
}

impl Checks {
    /// Whether the cluster is being checked.
    pub fn is_running(&self, now: i64) -> bool {
        self.schedule.as_ref().is_some_and(|schedule| schedule.due_at <= now)
    }

    /// Whether the checks have not run, not lately, or not completely. A repetition would query the fence devices, so
    /// it waits while one of them fails: wrong logins can lock its account.
    pub fn are_missing(&self, now: i64) -> bool {
        let Some(ended_at) = self.schedule.as_ref().and_then(|schedule| schedule.ended_at) else { return true };
        let open = || self.findings.iter().filter(|one| one.ended_at.is_none()).map(|one| &one.finding);
        let is_incomplete = open().any(|finding| finding.severity == Severity::Unknown)
            && !open().any(|finding| finding.is_of_device() && finding.severity != Severity::Unknown);
        now - ended_at > if is_incomplete { INCOMPLETE_MS } else { OLD_MS }
    }

    /// Findings of the last check, worst first.
    pub fn present(&self, check: Check) -> Vec<&StoredFinding> {
        let own = self.findings.iter().filter(|one| one.ended_at.is_none() && one.finding.is_of_console());
        let mut present = Vec::from_iter(own.chain(&self.of_members).filter(|one| one.finding.check == check));
        present.sort_by_key(|one| std::cmp::Reverse(one.finding.severity));
        present
    }

    pub fn have_results(&self, now: i64) -> bool {
        self.schedule.as_ref().and_then(|schedule| schedule.ended_at).is_some_and(|at| now - at <= OLD_MS)
    }

    pub fn state(&self, check: Check, now: i64) -> State {
        if !self.have_results(now) {
            return State::Unknown;
        }
        match self.present(check).first().map(|one| one.finding.severity) {
            None if self.is_unobserved => State::Unknown,
            None => State::Ok,
            Some(Severity::Unknown) => State::Unknown,
            Some(Severity::Warning) => State::Warning,
            Some(Severity::Error) => State::Error,
        }
    }

    /// Number of problems; `None` if the state is unknown.
    pub fn problems(&self, check: Check, now: i64) -> Option<usize> {
        let is_problem = |one: &&StoredFinding| one.finding.severity != Severity::Unknown;
        (self.state(check, now) != State::Unknown).then(|| self.present(check).into_iter().filter(is_problem).count())
    }
}

/// Merges the findings of a new check: known findings keep their time, and missing ones are resolved.
fn merge(before: Vec<StoredFinding>, found: Vec<Finding>, now: i64) -> Vec<StoredFinding> {
    let mut found: BTreeMap<String, Finding> = found.into_iter().map(|finding| (finding.key(), finding)).collect();
    let unknown: Vec<Finding> = found.values().filter(|one| one.severity == Severity::Unknown).cloned().collect();
    let mut merged = Vec::new();
    for mut old in before.into_iter().filter(|one| one.ended_at.is_none()) {
        match found.remove(&old.finding.key()) {
            Some(finding) => old.finding = finding,
            None if unknown.iter().any(|one| one.hides(&old.finding)) => {}
            // The members report it, and it may last.
            None if !old.finding.is_of_console() => {
                old = StoredFinding { ended_at: Some(now), told: NotificationState::Nothing, ..old };
            }
            None => old.ended_at = Some(now),
        }
        merged.push(old);
    }
    let new = |finding| StoredFinding { finding, since_at: now, ended_at: None, told: NotificationState::Nothing };
    merged.extend(found.into_values().map(new));
    merged
}

/// Marks and returns the findings to include in the next notification.
fn take_news(findings: &mut [StoredFinding], told: NotificationState) -> Vec<Finding> {
    let is_news = |one: &StoredFinding| match told {
        NotificationState::Nothing => false,
        NotificationState::Begun => {
            one.told == NotificationState::Nothing
                && one.ended_at.is_none()
                && one.finding.severity != Severity::Unknown
        }
        NotificationState::Over => one.told == NotificationState::Begun && one.ended_at.is_some(),
    };
    let news = findings.iter_mut().filter(|one| is_news(one));
    let mut news = Vec::from_iter(news.map(|one| {
        one.told = told;
        one.finding.clone()
    }));
    news.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    news
}

impl App {
    /// The check results of a cluster.
    pub async fn checks(&self, cluster: &Cluster) -> Result<Checks, AppError> {
        let schedule = self.repo.check_schedule(cluster.id).await?;
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        let present = |(finding, since)| StoredFinding {
            finding,
            since_at: clock::ms(since),
            ended_at: None,
            told: NotificationState::Nothing,
        };
        Ok(Checks {
            schedule,
            findings: self.repo.check_findings(cluster.id).await?,
            of_members: snapshot.live().into_iter().flat_map(of_members).map(present).collect(),
            is_unobserved: snapshot.live().is_none(),
        })
    }

    /// Checks a cluster now.
    pub async fn request_checks(&self, who: &Principal, cluster: &Cluster) -> Result<(), AppError> {
        self.audit(who, Some(&cluster.name), "check-cluster", &cluster.name, "", "requested").await?;
        self.start_checks(cluster).await
    }

    /// Starts the checks early if they have no result, for anybody who looks at them: they only read, and would run
    /// anyway. During a failure they would only repeat that failure.
    pub async fn start_missing_checks(&self, cluster: &Cluster) -> Result<(), AppError> {
        let checks = self.checks(cluster).await?;
        let now = clock::now_ms();
        let is_disturbed = self.watchers.snapshot_or_unknown(cluster).health().is_disturbed();
        if checks.are_missing(now) && !checks.is_running(now) && !is_disturbed {
            self.start_checks(cluster).await?;
        }
        Ok(())
    }

    async fn start_checks(&self, cluster: &Cluster) -> Result<(), AppError> {
        self.repo.schedule_check(cluster.id, clock::now_ms()).await?;
        self.check_requested.notify_one();
        self.touch(cluster.id);
        Ok(())
    }

    /// Has the members repeat their own checks, as `clustat --try` does. Returns whether those have finished.
    pub async fn repeat_checks(&self, who: &Principal, cluster: &Cluster) -> Result<bool, AppError> {
        self.audit(who, Some(&cluster.name), "check-cluster", &cluster.name, "", "requested").await?;
        Ok(self.ask_members(cluster, |ricci| async move { ricci.call(calls::REPEAT_CHECKS, &()).await }).await?.what)
    }

    /// Starts the checks of luci, and has the members repeat theirs.
    pub async fn check_now(&self, who: &Principal, cluster: &Cluster) -> Result<(), AppError> {
        self.request_checks(who, cluster).await?;
        // The checks of luci report the nodes that do not respond.
        let _ = self.ask_members(cluster, |ricci| async move { ricci.call(calls::REPEAT_CHECKS, &()).await }).await;
        Ok(())
    }

    /// The next nightly check of a cluster.
    pub(crate) fn next_check(&self, cluster: &Cluster, now: i64) -> i64 {
        let minute = i64::from(self.check_hour) * 60 + cluster.id.0 * STEP_MINUTES % SPREAD_MINUTES;
        clock::next_at_minute(now + PAUSE_MS, minute)
    }

    /// Stores the findings of a check, and queues one notification for new findings and one for resolved findings.
    pub(crate) async fn end_check(&self, cluster: &Cluster, found: Vec<Finding>) -> Result<(), AppError> {
        let next_at = self.next_check(cluster, clock::now_ms());
        self.store_findings(cluster, self.repo.check_findings(cluster.id).await?, found, Some(next_at)).await
    }

    /// Like `end_check`, after only the fence devices were queried.
    pub(crate) async fn end_device_check(&self, cluster: &Cluster, found: Vec<Finding>) -> Result<(), AppError> {
        let mut before = self.repo.check_findings(cluster.id).await?;
        before.retain(|one| one.ended_at.is_none() && one.finding.is_of_device());
        if before.is_empty() && found.is_empty() {
            return Ok(());
        }
        self.store_findings(cluster, before, found, None).await
    }

    /// Ends the findings that a repeated check no longer has. It adds none, so that a value near its limit cannot cause
    /// a message every minute.
    pub(crate) async fn end_recheck(&self, cluster: &Cluster, found: Vec<Finding>) -> Result<(), AppError> {
        let lasts = |old: &Finding| found.iter().any(|new| new.key() == old.key() || new.hides(old));
        let mut ended = self.repo.check_findings(cluster.id).await?;
        ended.retain(|one| one.awaits_repair() && !lasts(&one.finding));
        if ended.is_empty() {
            return Ok(());
        }
        self.store_findings(cluster, ended, Vec::new(), None).await
    }

    async fn store_findings(
        &self,
        cluster: &Cluster,
        before: Vec<StoredFinding>,
        found: Vec<Finding>,
        next_at: Option<i64>,
    ) -> Result<(), AppError> {
        let now = clock::now_ms();
        let mut findings = merge(before, found, now);
        let work = self.repo.planned_work(cluster.id).await?;
        let mut messages: Vec<Message> = Vec::new();
        // Findings that outlast planned work are reported by the next check.
        if !work.is_some_and(|work| (work.from_at..=work.until_at).contains(&now)) {
            let mut channels = self.repo.channels().await?;
            channels.retain(|channel| channel.covers(cluster.id) && channel.takes(notifications::Severity::Warning));
            let subject = ClusterLink { cluster: &cluster.name, console: &self.console };
            for told in [NotificationState::Begun, NotificationState::Over] {
                let news = take_news(&mut findings, told);
                if !news.is_empty() && !channels.is_empty() {
                    let notice = subject.of_findings(&news, told == NotificationState::Over);
                    messages.push((channels.iter().map(|channel| channel.id).collect(), notice));
                }
            }
        }
        self.repo.end_check(cluster.id, &findings, &messages, now, next_at).await?;
        self.outbox.notify_one();
        self.touch(cluster.id);
        self.refresh_health(cluster).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(check: Check, node: &str, severity: Severity) -> Finding {
        let (text, remedy) = ("it failed".into(), "repair it".into());
        Finding { check, node: Some(node.into()), subject: String::new(), severity, text, remedy }
    }

    #[test]
    fn problem_is_reported_once_and_resolved_only_when_verified() {
        let (disk, unknown) =
            (finding(Check::Disk, "n1", Severity::Error), finding(Check::Disk, "n1", Severity::Unknown));
        let mut stored = Vec::new();
        let mut told = Vec::new();
        for (now, found) in [
            (1, vec![disk.clone()]),
            (2, vec![disk.clone()]),
            // The node does not respond: its disk may still be full.
            (3, vec![unknown.clone()]),
            (4, vec![disk]),
            (5, vec![]),
            (6, vec![unknown]),
        ] {
            stored = merge(stored, found, now);
            let (begun, over) =
                (take_news(&mut stored, NotificationState::Begun), take_news(&mut stored, NotificationState::Over));
            told.push((begun.len(), over.len()));
        }
        assert_eq!(told, [(1, 0), (0, 0), (0, 0), (0, 0), (0, 1), (0, 0)]);
    }

    #[test]
    fn page_repeats_only_missing_checks_and_never_a_failing_login() {
        let checked = |found: Vec<Finding>| Checks {
            schedule: Some(Schedule { due_at: i64::MAX, ended_at: Some(0) }),
            findings: merge(Vec::new(), found, 0),
            ..Checks::default()
        };
        let gap = finding(Check::Disk, "n1", Severity::Unknown);
        let device = Finding { subject: "power 0".into(), ..finding(Check::Fencing, "n2", Severity::Error) };
        assert!(Checks::default().are_missing(0));
        assert!(!checked(Vec::new()).are_missing(OLD_MS) && checked(Vec::new()).are_missing(OLD_MS + 1));
        assert!(!checked(vec![gap.clone()]).are_missing(INCOMPLETE_MS));
        assert!(checked(vec![gap.clone()]).are_missing(INCOMPLETE_MS + 1));
        assert!(!checked(vec![gap, device]).are_missing(INCOMPLETE_MS + 1));
    }

    #[test]
    fn outdated_check_result_is_unknown() {
        let at = |ended_at| Some(Schedule { due_at: i64::MAX, ended_at });
        let mut checks = Checks { schedule: at(Some(OLD_MS)), ..Checks::default() };
        assert_eq!((checks.state(Check::Disk, OLD_MS), checks.problems(Check::Disk, OLD_MS)), (State::Ok, Some(0)));
        assert_eq!(checks.state(Check::Disk, 3 * OLD_MS), State::Unknown);
        checks.findings = merge(Vec::new(), vec![finding(Check::Disk, "n1", Severity::Unknown)], 1);
        assert_eq!((checks.state(Check::Disk, OLD_MS), checks.problems(Check::Disk, OLD_MS)), (State::Unknown, None));
        checks.findings.extend(merge(Vec::new(), vec![finding(Check::Disk, "n2", Severity::Warning)], 1));
        assert_eq!(
            (checks.state(Check::Disk, OLD_MS), checks.problems(Check::Disk, OLD_MS)),
            (State::Warning, Some(1))
        );
        checks.schedule = at(None);
        assert_eq!(checks.state(Check::Disk, 1), State::Unknown);
    }
}
