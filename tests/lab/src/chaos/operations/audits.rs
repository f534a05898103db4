//! The audits that follow every step. The clients and the hosts' kernels judge; the cluster's reports are only ever
//! the claims under test.

use std::collections::BTreeSet;
use std::time::Instant;

use serde_json::{Value, json};

use super::clients::{Client, Service};
use super::play::{Attempt, Run};
use super::script::Part;
use super::site::{ResolvedOperation, items};
use super::step::{ClientImpact, Effect, StepAction};
use crate::{Endpoint, host_name, wait_for};

/// The warnings that are true of a new cluster in the lab, as the beginnings of their keys.
const TRUE_WARNINGS: [&str; 2] = ["weak-point", UNTESTED_RESTORE];
/// True until a standby has tested the first backup, so it must be gone after a repair.
const UNTESTED_RESTORE: &str = "no-evidence/service:db/restore";
/// These kinds of problems concern every service.
const OF_THE_CLUSTER: [&str; 3] = ["unknown", "stopped", "no-quorum"];
/// These can say that a service is not served now. The others are about its future.
const OF_AN_OUTAGE: [&str; 8] =
    ["node-failed", "service-down", "not-served", "client-check", "replication", "service-degraded", "task", "alarm"];

/// A promise of the product.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audit {
    /// No two hosts have the address, the server or the mount of a service. Without fencing, that holds only while the
    /// hosts can reach each other.
    OneOwner,
    /// Every acknowledged write is there, and a restore gives exactly the rows of its time.
    Data,
    /// A step that does no harm leaves the clients served.
    Served,
    /// Without a problem of their service, clients are served.
    Green,
    /// A new cluster shows no problem that it does not have.
    FalseAlarm,
    /// No daemon panics, fails, grows without bounds or leaves buffers behind, and members have the same cluster.conf.
    Daemons,
    /// The services survive a failure if `clustat --survival` has said so.
    Survival,
    /// `clustat --what-if-lost` agrees with that, and the web server recovers if it says so.
    Prediction,
    /// luci's incidents and messages match the outages that a client of the web server has seen.
    Truth,
    /// A time that is shown as restorable can be restored.
    Restorable,
    /// After a success the effect is there, and a task on an undisturbed cluster does not fail halfway.
    Effect,
    /// A refusal has changed nothing.
    Refusal,
    /// Every command ends.
    Hang,
    /// After the repair and the advised commands, clients are served and the problems are gone.
    Recovery,
}

/// A broken promise.
#[derive(Debug)]
pub struct Finding {
    pub audit: Audit,
    /// The index of the script's line after which it was found.
    pub line: usize,
    pub text: String,
    /// The status and the logs of the nodes.
    pub state: String,
}

impl Run<'_> {
    /// The problems on a host, without the warnings that the new cluster had. `None`: it does not answer.
    pub(super) fn problems(&self, host: usize) -> Option<Vec<Value>> {
        let problems = self.site.clustat(host, &["--problems"])?;
        Some(items(&problems).filter(|problem| !self.first_warnings.contains(&problem["key"])).cloned().collect())
    }

    /// The services that the cluster promises to recover after the failure of this step.
    pub(super) fn promised(&self, placed: &ResolvedOperation, harm: ClientImpact) -> Vec<Service> {
        let Some(kind) = placed.operation.step.failure.filter(|_| harm <= ClientImpact::Latent) else {
            return Vec::new();
        };
        let failure = json!({"kind": kind, "node": host_name(placed.node)});
        if harm == ClientImpact::Latent {
            // Otherwise the standbys would see the damage only at their next trial, some minutes later.
            self.site.any_clustat(&["--ready", "--try"]);
        }
        let survival = self.site.any_clustat(&["--survival"]).unwrap_or_default();
        if items(&survival["survived"]).any(|survived| *survived == failure) { self.served.clone() } else { Vec::new() }
    }

    /// Whether all clients are served, and the cluster has noticed and fenced every host that is gone.
    pub(super) fn is_steady(&self) -> bool {
        let (running, services) = (self.site.running(), self.services());
        let is_true = |status: Value| {
            let expected = |host| if running.contains(&host) { "member" } else { "absent" };
            status["quorum"]["quorate"] == true
                && self.site.hosts().all(|host| status["nodes"][host - 1]["member"] == expected(host))
        };
        // A failover takes longer than the audits wait.
        let is_slow = || self.site.conf().is_some_and(|(_, text)| text.contains("work_interruption"));
        self.served == services
            && !services.iter().any(|service| self.is_stopped(*service))
            && running.iter().all(|host| self.site.clustat(*host, &[]).is_some_and(is_true))
            && !is_slow()
    }

    /// What the line of a changing effect prints now.
    pub(super) fn observe(&self, placed: &ResolvedOperation) -> Option<String> {
        let (place, line) = match placed.operation.step.effect? {
            Effect::Changes(line) if self.site.running().contains(&placed.node) => (Endpoint::Host(placed.node), line),
            Effect::ChangesAtConsole(line) => (Endpoint::Luci, line),
            _ => return None,
        };
        self.site.run(placed, place, line).ok().filter(|seen| seen.ok()).map(|seen| seen.stdout)
    }

    fn has_effect(&self, Attempt { placed, before, .. }: &Attempt) -> bool {
        match placed.operation.step.effect {
            Some(Effect::Holds(line)) => {
                self.site.run(placed, Endpoint::Host(placed.node), line).is_ok_and(|it| it.ok())
            }
            Some(Effect::Changes(_) | Effect::ChangesAtConsole(_)) => {
                self.observe(placed).is_some_and(|now| Some(now) != *before)
            }
            Some(Effect::Agrees(line)) => {
                let printed =
                    |host| Some(self.site.run(placed, Endpoint::Host(host), line).ok().filter(|it| it.ok())?.stdout);
                let all: Option<BTreeSet<_>> = self.site.running().into_iter().map(printed).collect();
                all.is_some_and(|all| all.len() == 1)
            }
            Some(Effect::Struck(_) | Effect::Audited) | None => true,
        }
    }

    /// `harm`: what was to be expected before the command.
    pub(super) fn audit_command(&mut self, attempt: &Attempt, harm: ClientImpact, has_changed_conf: bool) {
        let Attempt { placed, done: Some(done), .. } = attempt else { return };
        let (step, said) = (placed.operation.step, done.stdout.trim());
        let is_undisturbed = harm == ClientImpact::Nothing && !attempt.is_retry;
        // A line that reboots its node ends by a signal.
        if done.ok() || (matches!(step.act, StepAction::OnNode(_)) && said.is_empty() && done.code > 128) {
            let Some(effect) = step.effect.filter(|_| harm <= ClientImpact::Latent) else { return };
            let is_absent = || harm > ClientImpact::Nothing && !self.site.running().contains(&placed.node);
            if wait_for("the effect", self.site.patience, || (is_absent() || self.has_effect(attempt)).then_some(()))
                .is_err()
            {
                self.report(Audit::Effect, format!("{effect:?} fails on node{} after: {said}", placed.node));
            }
        } else if has_changed_conf
            && ((is_undisturbed && attempt.is_refused()) || said.to_lowercase().contains("nothing was changed"))
        {
            self.report(Audit::Refusal, format!("cluster.conf has changed after: {said}"));
        } else if is_undisturbed && step.restores {
            self.report(Audit::Restorable, said.to_owned());
        } else if is_undisturbed && self.damage.is_empty() && attempt.has_begun_task {
            self.report(Audit::Effect, said.to_owned());
        }
    }

    /// `must_serve`: these services break that promise if they stay down.
    pub(super) fn audit_services(&mut self, must_serve: &[Service], promise: Audit) {
        let since = Instant::now();
        let is_green = |service| {
            let is_silent = |problems: Vec<Value>| !problems.iter().any(|problem| shows_outage(problem, service));
            self.site.running().into_iter().any(|host| self.problems(host).is_some_and(is_silent))
        };
        let mut served = Vec::new();
        let mut findings = Vec::new();
        for client in &self.clients {
            let service = client.service;
            let is_due = must_serve.contains(&service);
            // Long enough for a few requests.
            let is_excused = || {
                !is_due && since.elapsed() > self.site.patience / 20 && (self.is_stopped(service) || !is_green(service))
            };
            let look = || verified(client, since).map(Some).or_else(|| is_excused().then_some(None));
            match wait_for("clients", self.site.patience.saturating_sub(since.elapsed()), look) {
                Ok(Some(data)) => {
                    served.push(service);
                    findings.extend(data.err().map(|text| (Audit::Data, format!("{service}: {text}"))));
                }
                Ok(None) => {}
                Err(_) if is_due => findings.push((promise, format!("{service} is not served"))),
                Err(_) => findings.push((Audit::Green, format!("{service} is not served, and that is no problem"))),
            }
        }
        self.served = served;
        findings.into_iter().for_each(|(audit, text)| self.report(audit, text));
        self.audit_owners();
    }

    /// After a creation. The first checks of a service take a moment.
    pub(super) fn audit_new_cluster(&mut self) {
        // Until a service exists, a cluster without fencing truly warns that services would stay down.
        if self.clients.is_empty() && !self.site.has_fencing() {
            return;
        }
        let is_true =
            |key: &Value| TRUE_WARNINGS.iter().any(|known| key.as_str().is_some_and(|it| it.starts_with(known)));
        let mut keys = Vec::new();
        let seen = wait_for("only true warnings", self.site.patience, || {
            keys = self.problems(1)?.iter().map(|problem| problem["key"].clone()).collect();
            keys.iter().all(is_true).then_some(())
        });
        (self.say)(&format!("    # new warnings: {}", json!(keys)));
        if seen.is_err() {
            self.report(Audit::FalseAlarm, format!("the new cluster shows {}", json!(keys)));
        }
        self.first_warnings.extend(keys.into_iter().filter(|key| *key != UNTESTED_RESTORE));
    }

    pub(super) fn audit_daemons(&mut self, is_repaired: bool) {
        let site = self.site;
        let line = [include_str!("daemons.sh"), if is_repaired { "rm $killed" } else { "" }].concat();
        for place in site.machines() {
            // The host may lose its power meanwhile.
            if let Some(done) = site.administer(place, &line).ok().filter(|done| done.ok() && !done.stdout.is_empty()) {
                self.report(Audit::Daemons, format!("{}: {}", place.name(), done.stdout.trim()));
            }
        }
        let are_equal = |hosts: Vec<usize>| {
            let texts = hosts.into_iter().filter_map(|host| site.lab.get(host, "/etc/cluster/cluster.conf").ok());
            BTreeSet::from_iter(texts).len() <= 1
        };
        let is_member = |host: &usize| {
            site.clustat(*host, &[]).is_some_and(|it| it["phase"] == "member" && it["quorum"]["quorate"] == true)
        };
        let look = || are_equal(site.running()) || are_equal(site.running().into_iter().filter(is_member).collect());
        if wait_for("equal files", site.patience, || look().then_some(())).is_err() {
            self.report(Audit::Daemons, "cluster.conf differs between the members".to_owned());
        }
    }

    pub(super) fn audit_owners(&mut self) {
        let is_separated = self.damage.iter().any(|placed| placed.operation.step.separates);
        let excused = (is_separated && self.site.has(Part::WithoutFencing)).then_some(Service::Web);
        let servers = self.servers.iter().filter_map(|watch| Some((watch.service, watch.take_overlap()?)));
        let mut overlaps = Vec::from_iter(servers);
        let watch = |service: Service| (service, self.site.lab.watch_address(service.address()));
        let fresh = self.services().into_iter().map(watch).collect();
        for (service, watch) in std::mem::replace(&mut self.watches, fresh) {
            overlaps.extend(watch.finish().err().map(|error| (service, error.to_string())));
        }
        for (_, overlap) in overlaps.into_iter().filter(|(service, _)| Some(*service) != excused) {
            self.report(Audit::OneOwner, overlap);
        }
        // A watch cannot see into an emulated host. The second look rules out a move between the queries.
        if self.site.lab.has_kernels && (0..2).all(|_| self.site.holders(Service::Files).len() > 1) {
            self.report(Audit::OneOwner, "two hosts have the address of files".to_owned());
        }
        for service in self.services().into_iter().filter(|service| Some(*service) != excused) {
            let Some(line) = service.presence() else { continue };
            let has = |host: &usize| self.site.lab.sh_ok(Endpoint::Host(*host), line).is_ok();
            let hosts = Vec::from_iter(self.site.running().into_iter().filter(has));
            if hosts.len() > 1 && hosts.iter().filter(|host| has(host)).count() > 1 {
                self.report(Audit::OneOwner, format!("the hosts {hosts:?} have processes or mounts of {service}"));
            }
        }
    }
}

fn verified(client: &Client<'_>, since: Instant) -> Option<Result<(), String>> {
    client.is_served_since(since).then(|| client.verify())?
}

fn shows_outage(problem: &Value, service: Service) -> bool {
    let is_among = |kinds: &[&str]| kinds.iter().any(|kind| problem["kind"] == *kind);
    let name = format!("service:{service}");
    is_among(&OF_THE_CLUSTER) || (is_among(&OF_AN_OUTAGE) && items(&problem["services"]).any(|it| *it == name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_present_problem_of_the_service_or_of_the_whole_cluster_shows_its_outage() {
        for (kind, service, shows) in [
            ("service-down", "service:web", true),
            ("service-down", "service:db", false),
            ("weak-point", "service:web", false),
            ("no-quorum", "", true),
        ] {
            assert_eq!(
                shows_outage(&json!({"kind": kind, "services": [service]}), Service::Web),
                shows,
                "{kind} {service}"
            );
        }
    }
}
