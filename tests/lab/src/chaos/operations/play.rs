//! Runs the lines of a script, and remembers what they have left to repair and to retry.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::thread::Scope;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Result, ensure};
use serde_json::Value;

use super::audits::{Audit, Finding};
use super::clients::{Client, Service};
use super::ledger::{Restore, Snapshot};
use super::script::{Operation, Part, Script, text_of};
use super::servers::ServerWatch;
use super::site::{ResolvedOperation, Site};
use super::step::{ClientImpact, Effect, StepAction};
use super::truth::{self, Witness};
use crate::{CommandOutput, Endpoint, HolderWatch, wait_for};

/// The exit code of `api` in `prelude.sh` after a failed task.
const TASK_FAILED: i32 = 3;

/// The writes of about a minute.
const UNSAVED_WRITES: u64 = 150;

/// The result of a script.
#[derive(Debug, Default)]
pub struct Outcome {
    /// With creations and repairs, and without those that found nothing to act on.
    pub steps: usize,
    pub findings: Vec<Finding>,
}

/// An operation, ready to run or finished.
pub(super) struct Attempt {
    pub placed: ResolvedOperation,
    /// `None` for a fault, and for a step that had nothing to act on.
    line: Option<String>,
    /// Of a restore.
    target: Option<Snapshot>,
    pub is_retry: bool,
    pub done: Option<CommandOutput>,
    /// What the line of its effect printed before.
    pub before: Option<String>,
    /// It found something to act on.
    has_struck: bool,
    /// A task has begun its first step.
    pub has_begun_task: bool,
}

impl Attempt {
    fn new(placed: ResolvedOperation) -> Self {
        Self {
            placed,
            line: None,
            target: None,
            is_retry: false,
            done: None,
            before: None,
            has_struck: false,
            has_begun_task: false,
        }
    }

    /// A command has failed before it began.
    pub(super) fn is_refused(&self) -> bool {
        let Operation { step, interruption, .. } = self.placed.operation;
        let is_whole = matches!(step.act, StepAction::Command(_)) && interruption.is_none() && !self.is_retry;
        is_whole && !self.has_begun_task && self.done.as_ref().is_some_and(|done| !done.ok())
    }
}

/// A task of `ccs` that has not ended.
pub(super) struct OpenTask {
    id: String,
    placed: ResolvedOperation,
    target: Option<Snapshot>,
}

pub(super) struct Run<'a> {
    pub site: &'a Site,
    pub say: &'a dyn Fn(&str),
    pub clients: Vec<Client<'a>>,
    pub watches: Vec<(Service, HolderWatch)>,
    pub servers: Vec<ServerWatch>,
    /// At the last audit.
    pub served: Vec<Service>,
    /// The keys of the warnings that no repair has to remove.
    pub first_warnings: Vec<Value>,
    /// The harmful operations since the last repair.
    pub damage: Vec<ResolvedOperation>,
    /// Since the last repair, a command has failed halfway, or steps have met.
    pub is_disturbed: bool,
    pub tasks: VecDeque<OpenTask>,
    pub witness: Option<Witness>,
    line: usize,
    outcome: Outcome,
}

/// Runs a script on new hosts. After a finding, it repairs the cluster and continues if it can. `token_ms` replaces
/// corosync's default on a busy machine. `say` gets a line for each step.
pub fn play(script: &Script, token_ms: Option<u64>, say: &dyn Fn(&str)) -> Result<Outcome> {
    say(script.to_string().lines().next().unwrap_or_default());
    let site = Site::create(script, token_ms)?;
    std::thread::scope(|scope| {
        let mut run = Run::new(&site, say);
        for (index, line) in script.lines.iter().enumerate() {
            let (began, found) = (Instant::now(), run.outcome.findings.len());
            run.line = index;
            say(&text_of(line));
            match line[..] {
                [only] if only.is_repair() => run.repair()?,
                [only] if only.is_rebuild() => run.rebuild(only)?,
                [only] if only.is_creation() => run.create(scope, only)?,
                _ => run.operate(line)?,
            }
            run.outcome.steps += usize::from(line[0].step.weight == 0);
            run.audit_daemons(line[0].is_repair());
            say(&format!("    # {:.0?}", began.elapsed()));
            if run.outcome.findings.len() > found && !line[0].is_repair() {
                run.repair()?;
            }
            if run.outcome.findings.iter().any(|finding| finding.audit == Audit::Recovery) {
                break;
            }
        }
        // Only a service that answers shows its data.
        if run.served != run.services() && run.outcome.findings.is_empty() {
            run.repair()?;
        }
        run.audit_owners();
        Ok(run.outcome)
    })
}

impl<'a> Run<'a> {
    fn new(site: &'a Site, say: &'a dyn Fn(&str)) -> Self {
        Self {
            site,
            say,
            clients: Vec::new(),
            watches: Vec::new(),
            servers: Vec::new(),
            served: Vec::new(),
            first_warnings: Vec::new(),
            damage: Vec::new(),
            is_disturbed: false,
            tasks: VecDeque::new(),
            witness: None,
            line: 0,
            outcome: Outcome::default(),
        }
    }

    pub(super) fn report(&mut self, audit: Audit, text: String) {
        (self.say)(&format!("    # FAILED {audit:?}: {}", text.replace('\n', "\n    # ")));
        self.outcome.findings.push(Finding { audit, line: self.line, text, state: self.site.state() });
    }

    pub(super) fn harm(&self) -> ClientImpact {
        let harms = self.damage.iter().map(|placed| placed.operation.step.harm);
        harms.chain(self.is_disturbed.then_some(ClientImpact::Outage)).max().unwrap_or(ClientImpact::Nothing)
    }

    pub(super) fn is_stopped(&self, service: Service) -> bool {
        let mut operations = self.damage.iter().map(|placed| placed.operation);
        operations.any(|operation| operation.step.harm == ClientImpact::Intended && operation.service == service)
    }

    pub(super) fn services(&self) -> Vec<Service> {
        self.clients.iter().map(|client| client.service).collect()
    }

    pub(super) fn database(&self) -> Option<&Client<'a>> {
        self.clients.iter().find(|client| client.service == Service::Db)
    }

    fn create(&mut self, scope: &'a Scope<'a, '_>, operation: Operation) -> Result<()> {
        if operation.step.needs == Some(Part::Application) {
            self.site.start_shop(operation.number)?;
        }
        let (conf, attempt) = (self.site.conf(), self.prepare(operation));
        let attempt = self.attempt(vec![attempt])?.remove(0);
        ensure!(attempt.done.as_ref().is_some_and(CommandOutput::ok), "{operation} failed\n{}", self.site.state());
        self.audit_command(&attempt, ClientImpact::Nothing, true);
        if let Some(Part::Database | Part::Mariadb) = operation.step.needs {
            self.site.create_table(operation.service)?;
        }
        let new = operation.step.service.filter(|service| !self.services().contains(service));
        self.offer_undo(conf.filter(|_| operation.step.needs == Some(Part::Folder) && new.is_none()))?;
        self.clients.extend(new.map(|service| Client::start(scope, &self.site.lab, service)));
        self.audit_services(&self.services(), Audit::Served);
        self.servers.extend(new.and_then(|service| ServerWatch::start(scope, &self.site.lab, service)));
        self.audit_new_cluster();
        if new == Some(Service::Web) && self.site.has(Part::Console) && !self.site.has(Part::Rebuild) {
            self.witness = Some(Witness::start(self.site)?);
        }
        Ok(())
    }

    fn operate(&mut self, line: &[Operation]) -> Result<()> {
        let is_plain = line.len() == 1 && line[0].interruption.is_none();
        let harm = if is_plain { self.present_harm() } else { ClientImpact::Outage };
        self.is_disturbed |= !is_plain;
        let attempts = Vec::from_iter(line.iter().map(|operation| self.prepare(*operation)));
        let (conf, promised) = (self.site.conf(), self.promised(&attempts[0].placed, harm));
        let is_predicted = is_plain && self.is_recovery_predicted(&attempts[0].placed);
        let begun = truth::ms(SystemTime::now());
        let attempts = self.attempt(attempts)?;
        for Attempt { placed, has_struck, .. } in &attempts {
            let is_fault = matches!(placed.operation.step.act, StepAction::Fault(_));
            if let Some(witness) = self.witness.as_mut().filter(|_| is_fault && is_plain && *has_struck) {
                witness.faults.push(begun);
            }
            ensure!(*has_struck || !is_fault || harm > ClientImpact::Nothing, "{} did not strike", placed.operation);
            if *has_struck {
                self.outcome.steps += 1;
            } else {
                (self.say)(&format!("    # no step: {} found nothing to act on", placed.operation));
            }
        }
        let has_changed_conf = self.site.conf() != conf;
        if let [only] = &attempts[..] {
            self.audit_command(only, harm, has_changed_conf);
        }
        if has_changed_conf {
            self.offer_undo(conf.filter(|_| self.harm() == ClientImpact::Nothing))?;
        }
        if harm == ClientImpact::Nothing && self.harm() <= ClientImpact::Latent {
            self.audit_services(&self.services(), Audit::Served);
        } else if is_predicted && promised.is_empty() {
            self.audit_services(&[Service::Web], Audit::Prediction);
        } else {
            self.audit_services(&promised, Audit::Survival);
        }
        Ok(())
    }

    /// What is left of the harm. The audits do not wait for a repair if the cluster has dealt with an outage.
    fn present_harm(&mut self) -> ClientImpact {
        if self.harm() <= ClientImpact::Latent || !self.is_steady() {
            return self.harm();
        }
        let is_lasting = |placed: &ResolvedOperation| {
            let step = placed.operation.step;
            step.repair.is_some() || step.harm == ClientImpact::Latent || matches!(step.act, StepAction::Fault(_))
        };
        if self.site.hosts().all(|host| self.problems(host).is_some_and(|all| all.is_empty())) {
            self.damage.retain(is_lasting);
            // An interrupted task may have left a node in standby.
            self.is_disturbed &= !self.tasks.is_empty();
        }
        self.harm().min(ClientImpact::Latent)
    }

    /// Redis writes to its disk once a second, so it keeps its promise only while one copy has power.
    fn excuse_cache(&self) {
        let faults = self.damage.iter().filter(|placed| placed.operation.step.harm == ClientImpact::Outage);
        let cache = self.clients.iter().find(|client| client.service == Service::Cache);
        if let Some(client) = cache.filter(|_| faults.count() > 1 || self.site.running().is_empty()) {
            let mut ledger = client.ledger();
            let recent = ledger.next.saturating_sub(UNSAVED_WRITES);
            ledger.acknowledged.retain(|number| *number < recent);
        }
    }

    /// Leaves an earlier cluster.conf for the step `undo`, with the next version number.
    pub(super) fn offer_undo(&self, earlier: Option<(u64, String)>) -> Result<()> {
        let attribute = |version: u64| format!("config_version=\"{version}\"");
        let renumbered = |((old, text), (now, _)): ((u64, String), (u64, String))| {
            text.replace(&attribute(old), &attribute(now + 1))
        };
        let text = earlier.zip(self.site.conf()).map(renumbered).unwrap_or_default();
        self.site.lab.exec(Endpoint::Luci, &["sh", "-c", "printf %s \"$0\" >/root/earlier.conf", &text]).map(drop)
    }

    fn prepare(&mut self, operation: Operation) -> Attempt {
        let placed = self.site.place(operation);
        let empty = Attempt { before: self.observe(&placed), ..Attempt::new(placed) };
        match operation.step.act {
            StepAction::Command(line) if operation.step.restores => {
                let target = self.restorable(operation.number);
                let rows = target.as_ref().map(|target| format!("to a time with {} rows", target.rows.len()));
                (self.say)(&format!("    # {}", rows.as_deref().unwrap_or("no known time is shown as restorable")));
                Attempt {
                    line: target.as_ref().map(|target| format!("time={}; {line}", target.at_ms)),
                    target,
                    ..empty
                }
            }
            StepAction::OnNode(_) if !self.site.running().contains(&placed.node) => empty,
            StepAction::Command(line) | StepAction::OnNode(line) => Attempt { line: Some(line.to_owned()), ..empty },
            StepAction::Retry => self.next_retry().unwrap_or(empty),
            StepAction::Fault(_) | StepAction::Repair | StepAction::Rebuild => empty,
        }
    }

    pub(super) fn next_retry(&mut self) -> Option<Attempt> {
        let OpenTask { id, placed, target } = self.tasks.pop_front()?;
        Some(Attempt { line: Some(format!("ccs --retry {id}")), target, is_retry: true, ..Attempt::new(placed) })
    }

    /// The times in milliseconds that the cluster shows as restorable.
    pub(super) fn restorable_periods(&self) -> Option<Vec<RangeInclusive<u64>>> {
        let status: model::status::ClusterStatus = serde_json::from_value(self.site.any_clustat(&[])?).ok()?;
        let database = status.services.iter().find_map(|service| service.database.as_ref())?;
        Some(database.backup()?.periods.iter().map(|period| period.from.0..=period.until.0).collect())
    }

    /// A snapshot within the periods that the cluster shows as restorable.
    fn restorable(&self, number: usize) -> Option<Snapshot> {
        let look = || {
            let periods = self.restorable_periods()?;
            if periods.is_empty() && !self.damage.is_empty() {
                return Some(None);
            }
            let is_shown = |at_ms| periods.iter().any(|period| period.contains(&at_ms));
            let ledger = self.database()?.ledger();
            let shown = Vec::from_iter(ledger.snapshots.iter().filter(|snapshot| is_shown(snapshot.at_ms)));
            Some(Some(shown[number.checked_rem(shown.len())?].clone()))
        };
        // The archive follows the commits once a minute.
        wait_for(
            "a restorable time",
            if self.harm() == ClientImpact::Nothing { self.site.patience } else { Duration::ZERO },
            look,
        )
        .ok()?
    }

    /// Runs operations at once, and notes what they leave.
    pub(super) fn attempt(&mut self, mut attempts: Vec<Attempt>) -> Result<Vec<Attempt>> {
        let next_number = |run: &Self| run.database().map_or(0, |client| client.ledger().next);
        let (site, first, earlier) = (self.site, next_number(self), self.task_ids()?);
        let begun = site.begun_tasks();
        std::thread::scope(|scope| {
            for attempt in &mut attempts {
                scope.spawn(move || carry_out(site, attempt));
            }
        });
        let during = first..next_number(self);
        for attempt in attempts.iter_mut().filter(|attempt| attempt.has_struck) {
            let step = attempt.placed.operation.step;
            self.damage.extend((step.harm > ClientImpact::Nothing || step.repair.is_some()).then_some(attempt.placed));
            let Some(done) = &attempt.done else { continue };
            if let Some((client, target)) = self.database().zip(attempt.target.clone()) {
                client.ledger().restores.push(Restore { target, during: during.clone(), has_succeeded: done.ok() });
            }
            self.note_end(done);
            attempt.has_begun_task = !done.ok() && (done.code == TASK_FAILED || !site.begun_tasks().is_subset(&begun));
            self.is_disturbed |= !done.ok() && !attempt.is_refused() && !done.stdout.is_empty();
        }
        self.excuse_cache();
        // A killed command has not printed its ID. Of two failed ones, only a restore needs to be recognised later.
        let failed = attempts.iter().filter(|attempt| attempt.done.as_ref().is_some_and(|done| !done.ok()));
        if let Some(attempt) = failed.max_by_key(|attempt| attempt.target.is_some()) {
            self.note_tasks(attempt, &earlier)?;
        }
        Ok(attempts)
    }

    pub(super) fn note_end(&mut self, done: &CommandOutput) {
        if done.timed_out() {
            self.report(Audit::Hang, format!("no end after {:.0?}: {}", done.took, done.stdout));
        } else if !done.ok() {
            (self.say)(&format!("    # exit {}: {}", done.code, done.stdout.trim().replace('\n', "\n    # ")));
        }
    }

    fn task_ids(&self) -> Result<Vec<String>> {
        let files = self.site.lab.sh(Endpoint::Luci, "ls /root/.ccs")?.stdout;
        Ok(files
            .lines()
            .filter_map(|file| Some(file.strip_prefix("task-")?.strip_suffix(".json")?.to_owned()))
            .collect())
    }

    /// `earlier`: the tasks before the attempt. Repairs and advised commands leave tasks too.
    fn note_tasks(&mut self, attempt: &Attempt, earlier: &[String]) -> Result<()> {
        for id in self.task_ids()? {
            if self.tasks.iter().all(|task| task.id != id) {
                let is_own = !earlier.contains(&id) || attempt.line.as_ref().is_some_and(|line| line.ends_with(&id));
                let (placed, target) = (attempt.placed.uninterrupted(), attempt.target.clone().filter(|_| is_own));
                self.tasks.push_back(OpenTask { id, placed, target });
            }
        }
        Ok(())
    }
}

/// A fault or a command can find its host without power. It then does nothing.
fn carry_out(site: &Site, attempt: &mut Attempt) {
    let (placed, step) = (&attempt.placed, attempt.placed.operation.step);
    std::thread::sleep(Duration::from_millis(placed.operation.after_ms));
    if let Some(line) = &attempt.line {
        attempt.done = site.run(placed, if attempt.is_retry { Endpoint::Luci } else { placed.place() }, line).ok();
        // `test` and `pkill` fail without a word. So does a line that a signal ends, but with another code.
        attempt.has_struck = attempt.done.as_ref().is_some_and(|done| done.code != 1 || !done.stdout.is_empty());
    } else if let (StepAction::Fault(strike), Some(Effect::Struck(is_struck))) = (step.act, step.effect) {
        let (lab, host) = (&site.lab, placed.node);
        attempt.has_struck = !is_struck(lab, host) && strike(lab, host).is_ok() && is_struck(lab, host);
    }
}
