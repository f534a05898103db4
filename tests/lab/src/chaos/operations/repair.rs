//! The step `repair`: takes back all damage, and then does only what the cluster advises.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::audits::Audit;
use super::clients::Service;
use super::play::Run;
use super::site::items;
use crate::{Endpoint, host_name, wait_for};

/// One command can uncover the need for the next.
const ROUNDS_OF_ADVICE: usize = 3;
/// These give up data, which no repair needs: every disk is back.
const NEVER_FOLLOWED: [&str; 4] = ["--accept-loss", "--start-empty", "--restoredatabase", "--retry"];

impl Run<'_> {
    pub(super) fn repair(&mut self) -> Result<()> {
        let (site, conf) = (self.site, self.site.conf());
        // A host that is being fenced at this moment is restored a little later.
        wait_for("the hosts", site.patience * 2, || {
            site.lab.heal().ok()?;
            site.hosts().try_for_each(|host| site.lab.restore(host).map(drop)).ok()
        })?;
        self.take_back_damage();
        if self.is_disturbed {
            // The task itself stays open, so that a later step can retry it in a changed cluster.
            let names = self.services().iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
            let line = format!(
                "set +e; for it in ${{nodes//,/ }}; do clusvcadm --no-wait --unstandby $it; done
                for it in {names}; do clustat -s $it | grep disabled && clusvcadm --no-wait -e $it; done"
            );
            let _ = site.administer(Endpoint::Host(1), &line);
        }
        let mut remains = self.remains(site.patience / 2);
        for round in 0..ROUNDS_OF_ADVICE {
            if remains.is_some() {
                self.follow_advice(round > 0)?;
                remains = self.remains(site.patience / 2);
            }
        }
        // From here on, a service without fencing is no longer excused.
        self.audit_owners();
        self.damage.clear();
        self.is_disturbed = false;
        if site.conf() != conf {
            self.offer_undo(None)?;
        }
        let due = if remains.is_none() { self.services() } else { Vec::new() };
        remains.into_iter().for_each(|text| self.report(Audit::Recovery, text));
        self.audit_services(&due, Audit::Recovery);
        if self.served.contains(&Service::Web) {
            self.audit_truth();
        }
        Ok(())
    }

    /// Newest first. A repair that fails is repeated when the cluster has recovered.
    fn take_back_damage(&mut self) {
        let site = self.site;
        let mut open = Vec::from_iter(self.damage.iter().rev().map(|placed| placed.uninterrupted()));
        for _ in 0..2 {
            open.retain(|placed| {
                let Some(line) = placed.operation.step.repair else { return false };
                !site.run(placed, placed.place(), line).inspect(|done| self.note_end(done)).is_ok_and(|done| done.ok())
            });
            let all_members =
                |status: &serde_json::Value| items(&status["nodes"]).all(|node| node["member"] == "member");
            let _ = wait_for("all members", site.patience / 2, || site.clustat(1, &[]).filter(all_members));
            let since = Instant::now();
            let can_repeat = || open.is_empty() || self.clients.iter().all(|client| client.is_served_since(since));
            let _ = wait_for("clients", site.patience / 2, || can_repeat().then_some(()));
        }
    }

    /// What is still wrong after this time.
    fn remains(&self, limit: Duration) -> Option<String> {
        let since = Instant::now();
        let on_host = |host| match self.problems(host) {
            None => Some(format!("clustat fails on node{host}")),
            Some(problems) => problems.first().map(|problem| format!("node{host} still shows {}", problem["key"])),
        };
        let look = || {
            let unserved = self.clients.iter().find(|client| !client.is_served_since(since));
            unserved
                .map(|client| format!("{} is not served", client.service))
                .or_else(|| self.site.hosts().find_map(on_host))
        };
        wait_for("the recovery", limit, || look().is_none().then_some(())).err().and_then(|_| look())
    }

    fn follow_advice(&mut self, also_retries: bool) -> Result<()> {
        let site = self.site;
        let mut commands = BTreeSet::new();
        for host in site.running() {
            let diagnosis = site.clustat(host, &["--diagnose"]).unwrap_or_default();
            commands.extend(items(&diagnosis["causes"]).filter_map(|cause| {
                let named = site.hosts().find(|other| cause["run_on"] == host_name(*other).as_str());
                Some((cause["command"].as_str()?.to_owned(), named.unwrap_or(1)))
            }));
        }
        let problems = site.lab.sh(Endpoint::Host(1), "clustat --problems").map(|done| done.stdout).unwrap_or_default();
        commands.extend(problems.lines().filter_map(advised_command).map(|command| (command.to_owned(), 1)));
        commands.retain(|(command, _)| !NEVER_FOLLOWED.iter().any(|option| command.contains(option)));
        for (command, host) in commands {
            (self.say)(&format!("    # advised on node{host}: {command}"));
            if let Ok(done) = site.administer(Endpoint::Host(host), &command) {
                self.note_end(&done);
            }
        }
        if problems.contains("shop/replaced") {
            // Of two sets of data, the clients have seen the one that is served.
            site.administer(Endpoint::Luci, "rm -rf /srv/shop.cluster/shop/replaced/*")?;
        }
        if problems.contains(".stray") {
            // No client has written to a copy that was promoted by hand.
            for host in site.running() {
                site.administer(Endpoint::Host(host), "rm -rf /var/lib/postgresql/*/*.stray*")?;
            }
        }
        for _ in 0..if also_retries { self.tasks.len() } else { 0 } {
            let retry = self.next_retry();
            self.attempt(Vec::from_iter(retry))?;
        }
        Ok(())
    }
}

/// The first command of the cluster in a line "What to do".
fn advised_command(line: &str) -> Option<&str> {
    let advice = line.trim_start().strip_prefix("What to do")?;
    let start = ["clusvcadm -", "ccs -"].into_iter().filter_map(|program| advice.find(program)).min()?;
    advice[start..].split('`').next()?.split(". ").next()
}
