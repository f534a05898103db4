//! The step `rebuild-cluster`: saves the cluster, loses all nodes with their disks, and rebuilds it as the guide says.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::audits::Audit;
use super::ledger::Snapshot;
use super::play::Run;
use super::script::{Operation, Part};
use super::site::{ResolvedOperation, Site};
use crate::{Endpoint, wait_for};

const BACK_UP: &str = "ccs --backupcluster lab.tar.gz";
const REBUILD: &str = "ccs_alone --rebuildcluster lab.tar.gz";
const PAIR: &str = r#"for it in ${nodes//,/ }; do api POST clusters/lab/nodes/$it/pair "$(login_of $it)"; done"#;
/// Prints the edits of nginx's settings that the archive must bring back.
const SYNCHRONIZED_EDITS: &str =
    "! in_conf ' files=' >/dev/null || grep -rh X-Edit /etc/nginx/conf.d --include=edit.conf || true";
/// The archive of the database follows the commits once a minute.
const ARCHIVE_WAIT: Duration = Duration::from_secs(150);

impl Run<'_> {
    pub(super) fn rebuild(&mut self, operation: Operation) -> Result<()> {
        let site = self.site;
        let placed = site.place(operation);
        let archived = self.wait_until_archived();
        let edits = site.administer(Endpoint::Host(1), SYNCHRONIZED_EDITS)?.stdout;
        let saved = site.administer(Endpoint::Luci, BACK_UP)?;
        if !saved.ok() {
            self.report(Audit::Effect, saved.stdout);
            return Ok(());
        }
        site.hosts().try_for_each(|host| site.lab.pull_plug(host).map(drop))?;
        if let Some((client, archived)) = self.database().zip(archived) {
            client.ledger().excuse_writes_after(&archived);
        }
        site.reinstall_hosts()?;
        self.run_rebuild(&placed)?;
        self.offer_undo(None)?;
        self.audit_services(&self.services(), Audit::Served);
        for host in site.hosts() {
            let now = site.administer(Endpoint::Host(host), SYNCHRONIZED_EDITS)?.stdout;
            if now != edits {
                self.report(Audit::Data, format!("node{host} has the settings {now:?} instead of {edits:?}"));
            }
        }
        Ok(())
    }

    /// The rows of the last audit, once the cluster shows their time as restorable. `None`: there is no database.
    fn wait_until_archived(&mut self) -> Option<Snapshot> {
        let last = self.database()?.ledger().snapshots.last()?.clone();
        let look = || self.restorable_periods()?.iter().any(|period| period.contains(&last.at_ms)).then_some(());
        if wait_for("the archive", ARCHIVE_WAIT, look).is_err() {
            self.report(Audit::Restorable, format!("commits are not restorable after {ARCHIVE_WAIT:?}"));
        }
        Some(last)
    }

    /// An interrupted command is repeated. If it had done everything, the repetition finds a running cluster.
    fn run_rebuild(&mut self, placed: &ResolvedOperation) -> Result<()> {
        let site = self.site;
        let mut done = site.run(placed, Endpoint::Luci, REBUILD)?;
        let mut is_rebuilt = done.ok();
        if !is_rebuilt && placed.operation.interruption.is_some() {
            self.note_end(&done);
            done = site.administer(Endpoint::Luci, REBUILD)?;
            is_rebuilt = done.ok() || done.stdout.contains("the cluster lab is running on");
        }
        if is_rebuilt && site.has(Part::Console) {
            done = site.administer(Endpoint::Luci, PAIR)?;
            is_rebuilt = done.ok();
        }
        if !is_rebuilt {
            self.report(Audit::Effect, done.stdout);
        }
        Ok(())
    }
}

impl Site {
    /// The hosts have no power. They return with fresh disks.
    fn reinstall_hosts(&self) -> Result<()> {
        for host in self.hosts() {
            self.lab.wipe(host)?;
            self.lab.restore(host)?;
            let line = "systemctl is-active ricci && echo ricci:westos | chpasswd";
            wait_for("ricci", self.patience, || self.lab.sh_ok(Endpoint::Host(host), line).ok())?;
        }
        let done = self.administer(Endpoint::Luci, "rm .ccs/known_nodes")?;
        ensure!(done.ok(), "{}", done.stdout);
        Ok(())
    }
}
