//! Enumerates what can cross a request in a cluster of three nodes: each request for each kind of service in each
//! state, and then a second request, a reload or a new coordinator at each message.
//!
//! A case consists of the commands of a scenario, so a failure can be saved as one.

use std::path::Path;

use anyhow::Result;

use super::world::operator;
use crate::scenario::{Stage, run_until};
use crate::sim::Sim;

/// The cluster is at rest after this long without a message.
const QUIET_MS: u64 = 2_000;
/// Longer than corosync needs to detect a failure.
const NEXT_MESSAGE_MS: u64 = 3_500;
/// Longer than any wait of the policy.
const REST_LIMIT_MS: u64 = 120_000;
/// Failed agents are retried without end.
const MESSAGES_MAX: usize = 40;

const MAIL: &str = r#"rule <service name="mail"><script name="mail" file="/etc/init.d/mail"/></service>"#;
const EVICTION: &str = "rules-three.conf; MAIL; set rm - central_processing=1; set service db exclusive=1; \
    set service web exclusive=2; set service mail exclusive=3";
const APART: &str = r#"rules-three.conf; MAIL; rule <apart services="db web mail" always="1"/>"#;

/// The configuration, the `SERVICE` of the requests, and a `RESOURCE` on n2.
const KINDS: &[(&str, &str, &str)] = &[
    ("domains.conf", "web", "script:web"),
    ("overlap.conf", "web", "script:web"),
    ("machine.conf", "vm:guest", "vm:guest"),
    ("overlap.conf; set script web __overlap=always", "web", "script:web"),
    ("three-nodes.conf; set ip - __independent_subtree=2", "web", "ip:10.0.0.10"),
    ("copies.conf", "files", "clusterfs:files"),
    ("copies.conf", "web", "clusterfs:files"),
    ("depend.conf", "db", "script:db"),
    ("rules-three.conf; set service web after=db", "web", "script:web"),
    (r#"rules-three.conf; rule <together services="db web"/>"#, "web", "script:web"),
    (r#"depend.conf; rule <together services="db web"/>"#, "web", "script:web"),
    (APART, "web", "script:web"),
    (APART, "mail", "script:web"),
    (EVICTION, "web", "script:web"),
    (EVICTION, "mail", "script:web"),
    ("replicated.conf", "db", "ip:10.0.0.10"),
    ("database-three.conf", "db", "ip:10.0.0.10"),
];

/// What prepares a state, and what sets the service in motion. The request then comes at each message.
const STATES: &[(&str, &str)] = &[
    ("", ""),
    ("command n2 standby n1; command n2 standby n2; wait 9; command n2 unstandby n1", "command n2 unstandby n2"),
    ("", "command n2 standby n2"),
    ("", "dies RESOURCE on n2"),
    ("agent start RESOURCE fails on n2", "dies RESOURCE on n2"),
    ("dies RESOURCE on n2", "command n2 standby n2"),
    ("", "power n2 off"),
    ("agent start RESOURCE fails on n3; agent migrate_to RESOURCE 150", "command n2 standby n2"),
    ("command n2 disable SERVICE", ""),
    ("command n2 stop SERVICE", ""),
    ("command n2 freeze SERVICE", ""),
    ("agent stop RESOURCE fails; command n2 stop SERVICE", ""),
    ("agent stop RESOURCE fails; command n2 stop SERVICE; wait 3; command n2 disable SERVICE", ""),
    ("command n2 lock", ""),
];

const REQUESTS: &[&str] = &[
    "relocate SERVICE n3",
    "relocate SERVICE n1",
    "relocate SERVICE",
    "migrate SERVICE n3",
    "migrate SERVICE n1",
    "restart SERVICE",
    "enable SERVICE",
    "enable SERVICE n2",
    "enable SERVICE by-domain",
    "disable SERVICE",
    "stop SERVICE",
    "convalesce SERVICE",
    "freeze SERVICE",
    "unfreeze SERVICE",
    "rebuild SERVICE n1",
    "lock",
    "standby n3",
    "fence n2",
];

/// A service with a request refuses every second one but a disable or stop, so the relocation stands for the others.
const BLOWS: &[&str] = &[
    "command n1 disable SERVICE",
    "command n1 stop SERVICE",
    "command n1 relocate SERVICE n1",
    "command n1 standby n3",
    "upgrade n1",
    "upgrade n2",
    "upgrade n3",
];

/// n2 coordinates until n1 reports that it has the state. A slow n1 repeats decisions that are already carried out.
const HOLD: &str = "hold n1; upgrade n1; wait 2";
const NEW_COORDINATORS: &[&str] = &["resume n1", "resume n1 slowly"];

/// A kind of service in a state.
#[derive(Debug, Clone, Copy)]
pub struct Situation {
    kind: (&'static str, &'static str, &'static str),
    state: (&'static str, &'static str),
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct SearchResult {
    pub cases: u64,
    /// One scenario for each different violation, which is its first line.
    pub failures: Vec<String>,
}

pub fn situations() -> Vec<Situation> {
    KINDS.iter().flat_map(|&kind| STATES.iter().map(move |&state| Situation { kind, state })).collect()
}

#[derive(Clone)]
struct Case<'a> {
    situation: Situation,
    stage: Stage<'a>,
    commands: String,
}

impl Situation {
    /// Only one in `every` requests gets the third events.
    pub fn search(self, confs: &Path, every: usize) -> Result<SearchResult> {
        let ((conf, ..), (preparation, motion)) = (self.kind, self.state);
        let empty = Case { situation: self, stage: Stage::new(confs, false), commands: String::new() };
        let mut base = empty.then(&format!("cluster {conf}; boot n1 n2 n3"))?;
        let sim = base.stage.sim()?;
        (sim.trace, sim.compares, sim.params.wire) = (None, false, false);
        let base = base.then(&format!("wait 15; command n2 relocate SERVICE n2; wait 9; {preparation}; wait 9"))?;
        // The first kinds are cheap, and all others build on them.
        let every = if KINDS[..3].contains(&self.kind) && self.state == STATES[0] { 1 } else { every };
        let (mut found, mut turns) = (SearchResult::default(), (0..every.max(1)).cycle());
        for (hold, blows) in [("", BLOWS), (HOLD, NEW_COORDINATORS)] {
            for moment in base.then(hold)?.then(motion)?.at_each_message()? {
                for request in REQUESTS {
                    let asked = moment.then(&format!("command n3 {request}"))?;
                    let mut answered = asked.then("wait 0.05")?;
                    let mut open = answered.stage.sim()?.asked.values().filter(|it| it.node.0 == 3);
                    if open.clone().all(|it| it.accepted == Some(false)) {
                        continue;
                    }
                    let is_open = open.any(|it| !it.finished);
                    if hold.is_empty() {
                        answered.judge(&mut found)?;
                    }
                    if !is_open || turns.next() != Some(every / 2) {
                        continue;
                    }
                    for later in asked.at_each_message()? {
                        blows.iter().try_for_each(|blow| later.then(blow)?.judge(&mut found))?;
                    }
                }
            }
        }
        Ok(found)
    }
}

impl Case<'_> {
    fn then(&self, commands: &str) -> Result<Self> {
        let ((_, service, resource), mut next) = (self.situation.kind, self.clone());
        let commands = commands.replace("SERVICE", service).replace("RESOURCE", resource).replace("MAIL", MAIL);
        for line in commands.split(';').map(str::trim).filter(|line| !line.is_empty()) {
            next.commands += &format!("{line}\n");
            next.stage.perform(line).map_err(|error| error.context(next.commands.clone()))?;
        }
        Ok(next)
    }

    /// The case as it is, and after each message that follows.
    fn at_each_message(mut self) -> Result<Vec<Self>> {
        let mut moments = vec![self.clone()];
        while moments.len() < MESSAGES_MAX && self.stage.sim()?.await_message() {
            let mut moment = self.clone();
            moment.commands += &format!("messages {}\n", moments.len());
            moments.push(moment);
        }
        Ok(moments)
    }

    fn judge(mut self, found: &mut SearchResult) -> Result<()> {
        let sim = self.stage.sim()?;
        sim.come_to_rest();
        found.cases += 1;
        if let Some(head) = sim.violation.as_ref().map(|violation| format!("# {violation}\n"))
            && !found.failures.iter().any(|known| known.starts_with(&head))
        {
            found.failures.push(format!("{head}{}rest\n", self.commands));
        }
        Ok(())
    }
}

impl Sim {
    /// Runs until a member sends a message that is not only for display. Returns whether one did.
    pub(crate) fn await_message(&mut self) -> bool {
        let (sent, until) = (self.messages_sent, self.now + NEXT_MESSAGE_MS);
        while self.messages_sent == sent && self.violation.is_none() {
            if self.tasks.keys().next().is_none_or(|(at, _)| *at > until) {
                return false;
            }
            self.step();
        }
        self.violation.is_none()
    }

    /// All requests must end by themselves. After a repair, the cluster must be healthy.
    pub(crate) fn come_to_rest(&mut self) {
        self.wait_out(|sim| {
            let is_open = |it: &&crate::sim::TrackedRequest| it.accepted != Some(false) && !it.finished;
            let open = sim.asked.values().filter(is_open).find(|it| sim.lives(it.node, it.pid));
            open.map(|it| format!("\"{}\" does not end", operator::describe(&it.command)))
        });
        self.heal();
        self.wait_out(|sim| sim.unmet().into_iter().next().inspect(|_| sim.maintain()));
    }

    fn wait_out(&mut self, mut lack: impl FnMut(&mut Self) -> Option<String>) {
        let limit = self.now + REST_LIMIT_MS;
        while self.violation.is_none() {
            let is_quiet = self.now >= self.last_message_at + QUIET_MS;
            let Some(what) = (if is_quiet { lack(self) } else { Some("the messages do not end".to_owned()) }) else {
                return;
            };
            if self.now > limit {
                self.violate(|| what);
            }
            run_until(self, QUIET_MS + if is_quiet { self.now } else { self.last_message_at });
        }
    }
}
