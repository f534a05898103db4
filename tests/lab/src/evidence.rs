//! What a failed test prints about its hosts.

use std::time::Duration;

use crate::{Endpoint, Lab, host_name};

const STATE: &str = "ip -br address; clustat; clustat --problems; clustat --ready; \
    journalctl -q -o short-precise -n 80 -u rgmanager; grep -h 'membership\\|processor' /var/log/cluster/corosync.log | tail";
const STATE_LIMIT: Duration = Duration::from_secs(30);
const EVENTS: usize = 40;
const JOURNAL_LINES: usize = 60;

/// Prints the evidence of a lab if the test panics.
pub struct EvidenceGuard<'a>(&'a Lab);

impl Drop for EvidenceGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            crate::inside::note(&self.0.evidence());
        }
    }
}

impl Lab {
    /// The latest faults, and the addresses, status and journal of every host.
    pub fn evidence(&self) -> String {
        let mut text = last_lines(&self.events().unwrap_or_default(), EVENTS);
        for host in 1..=self.hosts() {
            text += &format!("\n==== {}\n{}", host_name(host), self.evidence_of(host));
        }
        text
    }

    #[must_use]
    pub fn evidence_on_panic(&self) -> EvidenceGuard<'_> {
        EvidenceGuard(self)
    }

    fn evidence_of(&self, host: usize) -> String {
        if self.state().is_ok_and(|lab| lab.hosts.iter().any(|state| state.host == host && state.frozen)) {
            return "hangs".to_owned();
        }
        match self.exec_within(STATE_LIMIT, Endpoint::Host(host), &["sh", "-c", STATE]) {
            Ok(done) => done.stdout + &done.stderr,
            Err(error) => {
                let journal = self.journal(Endpoint::Host(host), "rgmanager").unwrap_or_default();
                format!("{error:#}\n{}", last_lines(&journal, JOURNAL_LINES))
            }
        }
    }
}

fn last_lines(text: &str, count: usize) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}
