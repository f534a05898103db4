//! `ccs --sync`: gives every node the key, the secrets and the cluster.conf of a host or a file, whatever the node has
//! now. The ricci of each node decides whether that is safe.

use management::health::diagnosis::repair::{RepairNode, RepairResult};
use management::wire::api::{CorosyncKey, HostOperationKind, NodeReport, ProblemCode};
use model::conf::secrets::sealed;
use model::conf::services::start_guards;
use model::conf::{Document, digest};
use model::ids::ConfVersion;
use model::status::ClusterStatus;

use super::{Hosts, each, wait_for_end};
use crate::ccs::connection::remote::NodeConnection;
use crate::ccs::connection::target::{complain_of, host_conf};
use crate::ccs::fault::{CcsError, warn};

/// What the nodes get.
struct SyncPayload<'a> {
    text: &'a str,
    key: CorosyncKey,
    /// The host that has the secrets.
    host: Option<&'a NodeConnection>,
    /// The text is in force in a quorate cluster.
    active: bool,
}

impl Hosts<'_> {
    /// Copies the files of one host to all its nodes.
    pub(in crate::ccs) fn sync(&self, from: &NodeConnection) -> Result<(), CcsError> {
        let conf = host_conf(from)?.ok_or_else(|| {
            CcsError::new(format!("{} has no cluster.conf; create one with --createcluster", from.host))
        })?;
        let key = from.fetch(calls::MAKE_COROSYNC_KEY, &())?;
        let source = SyncPayload { text: &conf.text, key, host: Some(from), active: quorate_status(from).is_some() };
        let mut hosts = self.nodes(&conf.text, Some(&from.address));
        hosts.retain(|host| *host != from.address);
        self.distribute(&source, &hosts)
    }

    /// `--sync -f FILE`: copies a file and the key of the cluster to all nodes that it names.
    pub(in crate::ccs) fn sync_text(&self, text: &str) -> Result<(), CcsError> {
        let hosts = self.nodes(text, None);
        let Some(leader) = self.leader_of(&hosts) else { return each(&hosts, |host| self.open(host).map(drop)) };
        let key = leader.fetch(calls::MAKE_COROSYNC_KEY, &())?;
        // Stopped nodes must get the same text as a running cluster makes of the file.
        let text = start_guards::add(&host_conf(&leader)?.map(|conf| conf.text).unwrap_or_default(), text);
        self.distribute(&SyncPayload { text: &text, key, host: None, active: false }, &hosts)
    }

    /// The host whose key counts: a member of a quorate cluster, else one on which rgmanager runs, else the first one,
    /// which generates a key if it has none. `None` if no host responds.
    fn leader_of(&self, hosts: &[String]) -> Option<NodeConnection> {
        let ranked = hosts.iter().filter_map(|host| {
            let remote = self.open(host).ok()?;
            let report: NodeReport = remote.fetch(calls::NODE, &()).ok()?;
            Some(((quorate_status(&remote).is_none(), !report.rgmanager.running), remote))
        });
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, remote)| remote)
    }

    /// Members of a quorate cluster come first: if they refuse, the source may be the node that is wrong.
    fn distribute(&self, source: &SyncPayload<'_>, hosts: &[String]) -> Result<(), CcsError> {
        let mut faults = Vec::new();
        let mut nodes = Vec::new();
        for host in hosts {
            match self.open(host) {
                Ok(remote) => nodes.push((quorate_status(&remote), remote)),
                Err(fault) => faults.push(fault.text),
            }
        }
        nodes.sort_by_key(|(status, _)| status.is_none());
        if let Some(own) = source.host.filter(|host| host.is_implied && !source.active) {
            nodes.iter().try_for_each(|(status, to)| refuse_outdated(source, own, to, status.is_some()))?;
        }
        let mut is_disputed = false;
        for (status, remote) in &nodes {
            if is_disputed && status.is_none() {
                faults.push(format!("{}: nothing was changed, because the running cluster refused", remote.host));
            } else if let Err(fault) = self.sync_node(source, remote, status.as_ref()) {
                is_disputed |= status.is_some() && !source.active;
                faults.push(fault.text);
            }
        }
        if faults.is_empty() { Ok(()) } else { Err(CcsError::new(faults.join("\n"))) }
    }

    fn sync_node(
        &self,
        source: &SyncPayload<'_>,
        to: &NodeConnection,
        status: Option<&ClusterStatus>,
    ) -> Result<(), CcsError> {
        let document = Document::parse(source.text).0;
        let wanted = digest(source.text);
        let holds_secrets =
            |from: &&NodeConnection| self.holders_of_secrets(source.text, &from.address).contains(&to.address);
        if let Some(from) = source.host.filter(|_| !sealed::references(&document).is_empty()).filter(holds_secrets) {
            Self::hand_on_secrets(from, to, source.text)?;
        }
        if let Some(from) = source.host.filter(|_| !document.select("/cluster/qdevice").is_empty()) {
            hand_on_certificate(from, to)?;
        }
        let key: Option<CorosyncKey> = to.call(calls::COROSYNC_KEY, &()).ok();
        let has_key = key.as_ref() == Some(&source.key);
        let cluster = document.root().and_then(|root| document.attribute(root, "name"));
        let is_ours = status.is_some_and(|status| has_key && Some(status.cluster.as_str()) == cluster);
        if is_ours && host_conf(to)?.is_none_or(|in_force| in_force.digest != wanted) {
            return self.hand_over(to, source.text);
        }
        let report: NodeReport = to.fetch(calls::NODE, &())?;
        if has_key && report.conf.is_some_and(|conf| conf.digest == wanted) {
            return Ok(());
        }
        let repair = RepairNode {
            text: source.text.to_owned(),
            key: source.key.clone(),
            origin: format!("{} with ccs --sync", crate::operator()),
            active: source.active,
        };
        let repaired: RepairResult = to.fetch(calls::REPAIR_NODE, &repair)?;
        complain_of(&format!("{}: cluster.conf", to.host), &repaired.findings);
        if !repaired.backups.is_empty() {
            warn(format!("{} had other files; they are kept as {}", to.host, repaired.backups.join(", ")));
        }
        if repaired.restarting { wait_for_end(to, HostOperationKind::Start) } else { Ok(()) }
    }
}

/// Without `-h`, nobody has chosen this stopped node as the source, and it may have missed changes.
fn refuse_outdated(
    source: &SyncPayload<'_>,
    own: &NodeConnection,
    to: &NodeConnection,
    is_quorate: bool,
) -> Result<(), CcsError> {
    let report: NodeReport = to.fetch(calls::NODE, &())?;
    let has_other_key = report.has_corosync_key && to.fetch(calls::COROSYNC_KEY, &())? != source.key;
    let other = report.conf.filter(|conf| conf.digest != digest(source.text)).map(|conf| conf.version);
    let version = model::conf::load_view(source.text).map(|conf| conf.version).unwrap_or_default();
    let Some(why) = doubt(version, other, is_quorate, has_other_key) else { return Ok(()) };
    let own = &own.host;
    let to = &to.host;
    Err(CcsError::new(format!(
        "nothing was copied: {to} {why}, so the files of this node may be outdated.\n\
         Name the node whose files count: ccs -h {to} --sync, or ccs -h {own} --sync"
    )))
}

/// Why a node may have newer files. `other`: the version of its cluster.conf, if that differs.
fn doubt(own: ConfVersion, other: Option<ConfVersion>, is_quorate: bool, has_other_key: bool) -> Option<&'static str> {
    if is_quorate {
        Some("is in a running cluster")
    } else if other.is_some_and(|other| other >= own) {
        Some("has another cluster.conf of the same or a higher version")
    } else {
        has_other_key.then_some("has another key")
    }
}

/// The status of a host that is a member of a quorate cluster.
fn quorate_status(remote: &NodeConnection) -> Option<ClusterStatus> {
    let status: ClusterStatus = remote.call(calls::STATUS, &()).ok()?;
    (status.quorum.quorate && status.conf.is_some()).then_some(status)
}

/// Copies the certificate of the witness to a node that lacks it, or has another one.
fn hand_on_certificate(from: &NodeConnection, to: &NodeConnection) -> Result<(), CcsError> {
    match from.call(calls::WITNESS_CERTIFICATE, &()) {
        Ok(certificate) => to.fetch(calls::PUT_WITNESS_CERTIFICATE, &certificate),
        // The quorum device was set up by hand.
        Err(error) if error.code() == Some(ProblemCode::NotFound) => Ok(()),
        Err(error) => Err(from.fault(&error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_node_replaces_only_lower_versions_on_stopped_nodes() {
        for (other, is_quorate, has_other_key, is_copied) in [
            (None, false, false, true),
            (Some(4), false, false, true),
            (Some(5), false, false, false),
            (Some(6), false, false, false),
            (Some(4), true, false, false),
            (None, false, true, false),
        ] {
            let why = doubt(ConfVersion(5), other.map(ConfVersion), is_quorate, has_other_key);
            assert_eq!(why.is_none(), is_copied, "{other:?}, {is_quorate}, {has_other_key}");
        }
    }
}
