//! The audits that follow every step. The clients and the hosts' kernels judge; the cluster's reports are only ever
//! the claims under test.

use std::time::Instant;

use serde_json::{Value, json};

use super::clients::{Client, Service};
use super::play::{Attempt, Run};
use super::site::{Placed, items};
use super::step::Harm;
use crate::{Place, host_name, wait_for};

/// A promise of the product.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audit {
    /// No two hosts have the address, the server or the mount of a service.
    OneOwner,
    /// Every acknowledged write is there, and a restore gives exactly the rows of its time.
    Data,
    /// A step that does no harm leaves the clients served.
    Served,
    /// Without a problem, clients are served.
    Green,
    /// The services survive a failure if `clustat --survival` has said so.
    Survival,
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
    pub(super) fn promised(&self, placed: &Placed) -> Vec<Service> {
        let Some(kind) = placed.operation.step.failure.filter(|_| self.harm() <= Harm::Latent) else {
            return Vec::new();
        };
        let failure = json!({"kind": kind, "node": host_name(placed.node)});
        if self.harm() == Harm::Latent {
            // Otherwise the standbys would see the damage only at their next trial, some minutes later.
            self.site.any_clustat(&["--ready", "--try"]);
        }
        let survival = self.site.any_clustat(&["--survival"]).unwrap_or_default();
        if items(&survival["survived"]).any(|survived| *survived == failure) { self.served.clone() } else { Vec::new() }
    }

    /// `harm`: what was to be expected before the command.
    pub(super) fn audit_command(&mut self, attempt: &Attempt, harm: Harm, has_changed_conf: bool) {
        let Attempt { placed, done: Some(done), .. } = attempt else { return };
        let (step, said) = (placed.operation.step, done.stdout.trim());
        let is_undisturbed = harm == Harm::Nothing && !attempt.is_retry;
        if done.ok() {
            let Some(effect) = step.effect.filter(|_| harm <= Harm::Latent) else { return };
            let look = || self.site.run(placed, Place::Host(placed.node), effect).ok().filter(|seen| seen.ok());
            if wait_for(effect, self.site.patience / 3, look).is_err() {
                self.report(Audit::Effect, format!("`{effect}` fails on node{} after: {said}", placed.node));
            }
        } else if attempt.is_refused() && has_changed_conf {
            self.report(Audit::Refusal, format!("cluster.conf has changed after: {said}"));
        } else if is_undisturbed && step.restores {
            self.report(Audit::Restorable, said.to_owned());
        } else if is_undisturbed && self.damage.is_empty() && said.contains("\" failed") {
            self.report(Audit::Effect, said.to_owned());
        }
    }

    /// `must_serve`: these services break that promise if they stay down.
    pub(super) fn audit_services(&mut self, must_serve: &[Service], promise: Audit) {
        let since = Instant::now();
        let is_green =
            || self.site.running().into_iter().any(|host| self.problems(host).is_some_and(|all| all.is_empty()));
        let mut served = Vec::new();
        let mut findings = Vec::new();
        for client in &self.clients {
            let service = client.service;
            let is_due = must_serve.contains(&service);
            // Long enough for a few requests.
            let is_excused =
                || !is_due && since.elapsed() > self.site.patience / 20 && (self.is_stopped(service) || !is_green());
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

    pub(super) fn audit_owners(&mut self) {
        let fresh = self.clients.iter().map(|client| self.site.lab.watch_address(client.service.address())).collect();
        for watch in std::mem::replace(&mut self.watches, fresh) {
            if let Err(error) = watch.finish() {
                self.report(Audit::OneOwner, error.to_string());
            }
        }
        // A watch cannot see into an emulated host. The second look rules out a move between the queries.
        if self.site.lab.has_kernels && (0..2).all(|_| self.site.holders(Service::Files).len() > 1) {
            self.report(Audit::OneOwner, "two hosts have the address of files".to_owned());
        }
        for service in Vec::from_iter(self.clients.iter().map(|client| client.service)) {
            let Some(line) = service.presence() else { continue };
            let has = |host: &usize| self.site.lab.sh_ok(Place::Host(*host), line).is_ok();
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
