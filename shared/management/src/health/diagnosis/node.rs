//! Causes on one machine: its units, files, key and names.

use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind};

use super::facts::{ConfFile, KeyFile, NodeFacts, OtherManager, Outline, Peer, Unit};
use super::{Cause, Cluster, word};

pub(super) const START: &str = "systemctl start rgmanager";
pub(super) const RESTART: &str = "systemctl restart corosync rgmanager";

/// One machine under examination.
pub(super) struct Machine<'a> {
    pub(super) cluster: &'a Cluster<'a>,
    pub(super) node: &'a NodeName,
    pub(super) facts: &'a NodeFacts,
}

impl Machine<'_> {
    /// The first cause. Of a working member, only those that will matter later.
    pub(super) fn cause(&self) -> Option<Cause> {
        let latent = self.other_manager().or_else(|| self.disk()).or_else(|| self.files());
        if self.facts.working().is_some() {
            return latent.or_else(|| self.secrets()).or_else(|| self.loopback()).or_else(|| self.lost_address());
        }
        latent
            .or_else(|| self.masked())
            .or_else(|| self.other_key())
            .or_else(|| self.other_conf())
            .or_else(|| self.loopback())
            .or_else(|| self.names())
            .or_else(|| self.other_corosync())
            .or_else(|| self.refusal())
            .or_else(|| self.without_membership())
            .or_else(|| self.daemons())
    }

    fn found(&self, code: &str, problem: Sentence) -> Cause {
        Cause::of_node(code, self.node, problem)
    }

    /// A command on this machine, followed by a start if the cluster does not run here.
    fn then_start(&self, cause: Cause, command: &str) -> Cause {
        let start = if self.facts.is_running() { String::new() } else { format!(" && {START}") };
        cause.run_on(self.node, format!("{command}{start}"))
    }

    fn other_manager(&self) -> Option<Cause> {
        let node = self.node;
        let OtherManager { name, unit } = self.facts.other_manager.as_ref()?;
        let problem = sentence!(
            "{name} is already running on {node}, and a node can run only one cluster manager at a time.",
            name,
            node
        );
        Some(self.then_start(self.found("other-manager", problem), &format!("systemctl disable --now {}", word(unit))))
    }

    fn masked(&self) -> Option<Cause> {
        let node = self.node;
        let units = &self.facts.units;
        let all = [("corosync", &units.corosync), ("rgmanager", &units.rgmanager)];
        let (unit, _) = all.into_iter().find(|(_, state)| **state == Unit::Masked)?;
        let cause = self.found("unit-masked", sentence!("The unit {unit} is masked on {node}.", unit, node));
        Some(self.then_start(cause, "systemctl unmask corosync rgmanager"))
    }

    fn disk(&self) -> Option<Cause> {
        let node = self.node;
        let disk = self.facts.unwritable.as_ref()?;
        let folder = &disk.folder;
        let mount = word(&disk.mount_point);
        if disk.full {
            let problem = sentence!("{node} cannot write to {folder}: the file system is full.", node, folder);
            let cause =
                self.found("disk-unwritable", problem).run_on(node, format!("du -axh {mount} | sort -h | tail"));
            return Some(
                cause.advise(sentence!("Free some space. To find the largest files and folders, run on {node}:", node)),
            );
        }
        let problem = sentence!("{node} cannot write to {folder}: the file system is read-only.", node, folder);
        let cause = self.then_start(self.found("disk-unwritable", problem), &format!("mount -o remount,rw {mount}"));
        Some(cause.advise(sentence!("Look for disk errors with dmesg. If there are none, run on {node}:", node)))
    }

    fn files(&self) -> Option<Cause> {
        let node = self.node;
        let (cause, by_hand) = match (&self.facts.conf, self.facts.key) {
            (ConfFile::Missing, _) => (
                self.found("conf-missing", sentence!("{node} has no /etc/cluster/cluster.conf.", node)),
                sentence!("Create a cluster with luci or ccs, or run ccs --sync against a node that has the file."),
            ),
            (ConfFile::Broken { problem }, _) => {
                let problem = sentence!("cluster.conf on {node} is unusable: {problem}", node, problem);
                let cause = self.found("conf-broken", problem).run_on(node, "ccs_config_validate".to_owned());
                (cause, sentence!("Correct the file. To list its errors, run on {node}:", node))
            }
            (ConfFile::Usable(_), KeyFile::Missing) => {
                let cause = self.found("key-missing", sentence!("{node} has no usable /etc/corosync/authkey.", node));
                // The source of a synchronization generates a key if it has none.
                return Some(self.sync(cause, self.source().unwrap_or(node)));
            }
            (ConfFile::Usable(_), _) => return None,
        };
        Some(match self.source() {
            Some(source) => self.sync(cause, source),
            None => cause.advise(by_hand),
        })
    }

    fn secrets(&self) -> Option<Cause> {
        let node = self.node;
        let name = self.facts.secrets_missing.first()?;
        let problem = sentence!("{node} does not have the password {name} that cluster.conf refers to.", node, name);
        let cause = self.found("secret-missing", problem);
        let has_all = |facts: &NodeFacts| facts.outline().is_some() && facts.secrets_missing.is_empty();
        Some(match self.cluster.known.iter().find(|(_, facts)| has_all(facts)) {
            Some((source, _)) => self.sync(cause, source),
            None => cause.advise(sentence!("None of the nodes has this password. Enter it again.")),
        })
    }

    /// Another node whose files can replace those of this one.
    fn source(&self) -> Option<&NodeName> {
        let known = self.cluster.reference().map(|(name, _)| name).filter(|name| *name != self.node);
        known.or_else(|| self.cluster.with_other_key().next())
    }

    fn sync(&self, cause: Cause, source: &NodeName) -> Cause {
        cause.run(sync_command(source, self.node, self.facts.is_running()))
    }

    /// This node is the odd one out. The opposite case is a cause of the other node.
    fn other_key(&self) -> Option<Cause> {
        let source = self.cluster.with_other_key().next().filter(|_| self.cluster.is_alone_with_key())?;
        Some(self.sync(key_differs(self.node, source), source))
    }

    /// Other differences do not keep a node from joining, and it then receives the current version.
    fn other_conf(&self) -> Option<Cause> {
        let node = self.node;
        let own = self.facts.outline()?;
        let (other, theirs) = self.cluster.reference().and_then(|(name, facts)| Some((name, facts.outline()?)))?;
        let id_in = |outline: &Outline| outline.nodes.iter().find(|it| it.name == *node).map(|it| it.id);
        let cause = if own.cluster != theirs.cluster {
            let cluster = &own.cluster;
            let expected = &theirs.cluster;
            let problem = sentence!(
                "cluster.conf on {node} is for the cluster {cluster}, but {other} belongs to {expected}.",
                node,
                cluster,
                other,
                expected
            );
            self.found("cluster-differs", problem)
        } else if id_in(theirs).is_none() && other != node {
            return Some(not_listed(node, other));
        } else if let (Some(id), Some(expected)) = (id_in(own), id_in(theirs))
            && id != expected
        {
            let id = id.0;
            let expected = expected.0;
            let problem =
                sentence!("{node} uses the node ID {id}, but {other} expects {expected}.", node, id, other, expected);
            self.found("node-id-differs", problem)
        } else if own.nodes != theirs.nodes || own.port != theirs.port {
            let version = own.version;
            let expected = theirs.version;
            let problem = sentence!(
                "cluster.conf on {node} (version {version}) lists different nodes or ports than cluster.conf \
                     on {other} (version {expected}).",
                node,
                version,
                other,
                expected
            );
            self.found("conf-differs", problem)
        } else {
            return None;
        };
        Some(self.sync(cause, other))
    }

    /// A clone keeps the line of its original in /etc/hosts. A node's own name may be there; rgmanager copes with that.
    fn loopback(&self) -> Option<Cause> {
        let node = self.node;
        let own = self.facts.own()?;
        let other = self.facts.addresses.iter().find(|it| it.node != own.node && it.is_only_loopback())?;
        let name = &other.node;
        let address = other.resolved.first()?;
        let problem =
            sentence!("On {node}, the name {name} resolves to the loopback address {address}.", node, name, address);
        let restart = if self.facts.working().is_some() { String::new() } else { format!(" && {RESTART}") };
        let script = word(format!(r"/^(127\.|::1\s)/s/\s{name}(\s|$)/\1/"));
        Some(self.found("name-loopback", problem).run_on(node, format!("sed -i -E {script} /etc/hosts{restart}")))
    }

    /// One of two nodes keeps its quorum without its address, for example after a new DHCP lease.
    fn lost_address(&self) -> Option<Cause> {
        self.facts.own().filter(|own| !own.local && own.known.as_ref().is_some_and(|it| own.resolved.contains(it)))?;
        self.names()
    }

    fn names(&self) -> Option<Cause> {
        let node = self.node;
        let facts = self.facts;
        let correct = sentence!("Correct /etc/hosts, DNS or the network settings, then run on {node}:", node);
        if let Some(unknown) = facts.addresses.iter().find(|it| it.resolved.is_empty() && it.known.is_none()) {
            let problem = sentence!("{node} cannot resolve the node name {name}.", node, name = unknown.node);
            return Some(self.found("name-unresolved", problem).run_on(node, RESTART.to_owned()).advise(correct));
        }
        let Some(own) = facts.own() else { return Some(not_listed(node, self.source().unwrap_or(node))) };
        if own.local {
            return None;
        }
        if facts.addresses.iter().any(|it| it.local) {
            let hostname = &facts.hostname;
            let other = &own.node;
            let problem = sentence!(
                "The host name of {node} is {hostname}, so corosync mistakes it for {other}.",
                node,
                hostname,
                other
            );
            let command = format!("hostnamectl set-hostname {} && {RESTART}", word(node));
            return Some(self.found("host-name-wrong", problem).run_on(node, command));
        }
        let address = own.resolved.first().or(own.known.as_ref())?;
        let problem = sentence!(
            "The address {address} of {node} is not configured on any of its network interfaces.",
            node,
            address
        );
        Some(self.found("address-missing", problem).run_on(node, RESTART.to_owned()).advise(correct))
    }

    fn other_corosync(&self) -> Option<Cause> {
        let node = self.node;
        let ring = self.facts.ring.as_ref()?;
        let outline = self.facts.outline()?;
        if ring.packaged {
            let problem =
                sentence!("corosync on {node} is still running with the default configuration from its package.", node);
            return Some(self.found("corosync-stock", problem).run_on(node, START.to_owned()));
        }
        if !ring.generated && ring.cluster != outline.cluster {
            let cluster = &ring.cluster;
            let problem = sentence!(
                "corosync on {node} runs as the cluster {cluster}, with a configuration that does not come from cluster.conf.",
                node,
                cluster
            );
            let command = format!("systemctl stop corosync && ccs -h {} --start --noenable", word(node));
            let cause = self.found("corosync-foreign", problem).run_on(node, command);
            return Some(
                cause.advise(sentence!("If no other software uses corosync on that node, run on {node}:", node)),
            );
        }
        (ring.generated && (ring.cluster != outline.cluster || ring.nodes != outline.nodes)).then(|| {
            let problem = sentence!("corosync on {node} still runs with an earlier cluster.conf.", node);
            self.found("corosync-outdated", problem).run_on(node, RESTART.to_owned())
        })
    }

    /// rgmanager compares more settings of corosync. Its other reasons were examined above, or are in its log.
    fn refusal(&self) -> Option<Cause> {
        let alarm = self.facts.refusal.as_ref().filter(|alarm| alarm.kind == AlarmKind::CorosyncDiffers)?;
        (self.facts.ring.is_some() && self.facts.status.is_none()).then(|| Cause::of_alarm(self.node, alarm))
    }

    /// The node does not get along with the others. One that names the node to stop comes first.
    fn without_membership(&self) -> Option<Cause> {
        let has_withdrawn = |alarm: &&Alarm| alarm.kind == AlarmKind::Withdrawn && self.facts.ring.is_none();
        if let Some(alarm) = self.facts.refusal.as_ref().filter(has_withdrawn) {
            return Some(Cause::of_alarm(self.node, alarm));
        }
        self.facts.status.as_ref()?.stuck()?;
        let all = self.cluster.known.iter().filter_map(|(node, facts)| Some((node, facts.status.as_ref()?.stuck()?)));
        let (node, alarm) = all.min_by_key(|(node, alarm)| (alarm.repair().is_none(), *node))?;
        Some(Cause::of_alarm(node, alarm))
    }

    fn daemons(&self) -> Option<Cause> {
        let node = self.node;
        let facts = self.facts;
        let persists = sentence!("If the problem persists for more than a minute, run on {node}:", node);
        let (program, unit) = match (&facts.ring, &facts.status) {
            (None, _) => ("corosync", &facts.units.corosync),
            (Some(_), None) => ("rgmanager", &facts.units.rgmanager),
            (Some(_), Some(_)) => return None,
        };
        let silent = self.found("daemon-silent", sentence!("{program} on {node} does not respond.", program, node));
        Some(match unit {
            // A new rgmanager takes over the running services; a stop would wait for the old one.
            _ if facts.ring.is_some() && facts.rgmanager_hangs => {
                silent.run_on(node, "systemctl kill --kill-who=main -s KILL rgmanager".to_owned()).advise(persists)
            }
            Unit::Running if facts.ring.is_some() => {
                self.found("joining", sentence!("{node} is joining the cluster.", node))
            }
            Unit::Running => silent.run_on(node, RESTART.to_owned()).advise(persists),
            Unit::Failed { log } if !log.is_empty() => {
                let problem = sentence!("{program} failed on {node}: {log}", program, node, log);
                let cause = self.found("daemon-failed", problem).run_on(node, START.to_owned());
                cause.advise(sentence!("Correct the error, then run on {node}:", node))
            }
            Unit::Failed { .. } | Unit::Stopped | Unit::Masked => {
                let problem = sentence!("The cluster software is not running on {node}.", node);
                // An rgmanager that waits for corosync does not start it.
                let command = if facts.status.is_some() { RESTART } else { START };
                self.found("not-running", problem).run_on(node, command.to_owned())
            }
        })
    }
}

impl Cluster<'_> {
    /// The node whose files count: a working member, else the one with the highest version.
    fn reference(&self) -> Option<(&NodeName, &NodeFacts)> {
        let usable = self.known.iter().filter(|(_, facts)| facts.key != KeyFile::Missing);
        let ranked = usable.filter_map(|(name, facts)| Some((name, *facts, facts.outline()?.version)));
        // The name decides a tie, so that every node gives the same advice.
        let best = ranked.max_by_key(|(name, facts, version)| {
            (facts.working().is_some(), *version, std::cmp::Reverse((*name).clone()))
        });
        best.map(|(name, facts, _)| (name, facts))
    }

    fn with_other_key(&self) -> impl Iterator<Item = &NodeName> {
        self.facts.peers.iter().filter(|(_, peer)| *peer == Peer::OtherKey).map(|(name, _)| name)
    }

    /// No other node has the key of this one, and this one has no quorum by itself.
    pub(super) fn is_alone_with_key(&self) -> bool {
        self.known.len() == 1 && self.facts.local.working().is_none()
    }
}

pub(super) fn key_differs(node: &NodeName, other: &NodeName) -> Cause {
    let problem = sentence!("{node} and {other} have different keys in /etc/corosync/authkey.", node, other);
    Cause::of_node("key-differs", node, problem)
}

/// `ccs --sync` restarts the cluster on a node where it was running, and starts it nowhere else.
pub(super) fn sync_command(source: &NodeName, node: &NodeName, is_running: bool) -> String {
    let start = if is_running { String::new() } else { format!(" && ccs -h {} --start --noenable", word(node)) };
    format!("ccs -h {} --sync{start}", word(source))
}

fn not_listed(node: &NodeName, other: &NodeName) -> Cause {
    let problem = sentence!("{node} is not a node in the cluster.conf of {other}.", node, other);
    let command = format!("ccs -h {} --addnode {} --sync", word(other), word(node));
    let advice = sentence!("If the machine was renamed, restore its name. To add it as a new node, run:");
    Cause::of_node("node-not-listed", node, problem).run(command).advise(advice)
}
