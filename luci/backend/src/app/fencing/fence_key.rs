//! The fence_xvm key: created on one node, copied to the others, and the setup of the virtual machine host
//! (docs/reference/fencing.md#fence_xvm). luci does not store the key.

use std::fmt::Write as _;
use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use management::wire::api::{FenceKey, MakeFenceKey, ProblemCode};
use model::ids::NodeName;
use model::sentence;

use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;
use crate::ricci_client::{Ricci, RicciError};

/// Default multicast address of fence_xvm and fence_virtd.
const MULTICAST: &str = "225.0.0.12";
const PORT: &str = "1229";

/// Result of copying the key to one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyDelivery {
    pub node: NodeName,
    /// `None` if the key was stored.
    pub problem: Option<String>,
}

/// Listen addresses and permitted virtual machines for the host.
#[derive(Debug, Clone, Default)]
pub struct HostNeeds<'a> {
    pub multicast: Option<&'a str>,
    pub port: Option<&'a str>,
    /// Pairs of virtual machine and node, taken from the fence methods.
    pub machines: Vec<(String, NodeName)>,
}

impl App {
    /// Copies the existing key to all nodes. Creates a key if there is none or if `replace` is set. Returns the result
    /// for every node.
    pub async fn send_fence_key(
        &self,
        who: &Principal,
        cluster: &Cluster,
        replace: bool,
    ) -> Result<Vec<KeyDelivery>, AppError> {
        let action = if replace { "replace-fence-key" } else { "send-fence-key" };
        let sent = self.spread_fence_key(cluster, replace).await;
        let told = match &sent {
            Ok(sent) if sent.iter().all(|one| one.problem.is_none()) => sentence!("stored on all nodes"),
            Ok(sent) => sentence!("not stored on {nodes}", nodes = missed(sent)),
            Err(error) => sentence!("failed: {error}", error = error.text()),
        };
        self.audit(who, Some(&cluster.name), action, &cluster.name, "", &told).await?;
        self.watchers.nudge(cluster.id);
        sent
    }

    async fn spread_fence_key(&self, cluster: &Cluster, replace: bool) -> Result<Vec<KeyDelivery>, AppError> {
        let members = self.members(cluster.id).await?;
        let found = if replace { None } else { self.first_key(cluster, &members).await? };
        let key = match found {
            Some(key) => key,
            None => make_key(cluster, &members, replace).await?,
        };
        let mut sent = Vec::new();
        for node in self.repo.nodes_of(cluster.id).await? {
            let stored = match self.clients.paired(&node) {
                Ok(ricci) => ricci.call(calls::PUT_FENCE_KEY, &key).await,
                Err(error) => Err(error),
            };
            let problem = stored.err().map(|error| model::chain(&error));
            sent.push(KeyDelivery { node: node.name, problem });
        }
        Ok(sent)
    }

    /// The key, for the virtual machine host, which luci cannot access.
    pub async fn fence_key_for_host(&self, who: &Principal, cluster: &Cluster) -> Result<Vec<u8>, AppError> {
        let members = self.members(cluster.id).await?;
        let key = self.first_key(cluster, &members).await?.and_then(|key| STANDARD.decode(key.key_base64).ok());
        let told = if key.is_some() { "copied" } else { "failed: no node has a key" };
        self.audit(who, Some(&cluster.name), "download-fence-key", &cluster.name, "", told).await?;
        key.ok_or_else(|| {
            AppError::Conflict(
                sentence!(
                    "no responding node of {cluster} has a fence_xvm key; create one first",
                    cluster = cluster.name
                )
                .into(),
            )
        })
    }

    /// The key from the first node that has one. A node that does not respond is skipped, unless it has the key.
    async fn first_key(&self, cluster: &Cluster, members: &[Ricci]) -> Result<Option<FenceKey>, AppError> {
        let mut silent: Option<RicciError> = None;
        let mut answered = false;
        for ricci in members {
            match ricci.call(calls::FENCE_KEY, &()).await {
                Ok(key) => return Ok(Some(key)),
                Err(error) if error.problem().is_some_and(|problem| problem.code == ProblemCode::NotFound) => {
                    answered = true;
                }
                Err(error) => silent = Some(error),
            }
        }
        match silent {
            // Creating another key would leave the nodes and the host with different keys.
            Some(error) if !answered || self.tells_of_a_key(cluster) => Err(error.into()),
            _ => Ok(None),
        }
    }

    /// Whether any node had a key in its last report.
    fn tells_of_a_key(&self, cluster: &Cluster) -> bool {
        let nodes = self.watchers.snapshot(cluster.id).map(|snapshot| snapshot.nodes).unwrap_or_default();
        nodes.values().any(|seen| seen.report.as_ref().is_some_and(|report| report.fence_key.is_some()))
    }

    /// Setup of the virtual machine host: commands and fence_virt.conf.
    pub async fn fence_host_text(&self, cluster: &Cluster, needs: &HostNeeds<'_>) -> Result<String, AppError> {
        let nodes = self.repo.nodes_of(cluster.id).await?;
        let from = nodes.iter().find(|node| node.paired_at.is_some()).map_or("NODE", |node| node.host.as_str());
        let senders: Vec<IpAddr> = nodes.iter().filter_map(|node| node.host.parse().ok()).collect();
        Ok(host_text(from, &senders, needs))
    }
}

/// The nodes without the key.
pub fn missed(sent: &[KeyDelivery]) -> String {
    let nodes = sent.iter().filter(|one| one.problem.is_some()).map(|one| one.node.as_str());
    nodes.collect::<Vec<_>>().join(", ")
}

async fn make_key(cluster: &Cluster, members: &[Ricci], replace: bool) -> Result<FenceKey, AppError> {
    let mut last = AppError::Unreachable(
        sentence!("no node of {cluster} is paired with luci; pair one first", cluster = cluster.name).into(),
    );
    for ricci in members {
        match ricci.call(calls::MAKE_FENCE_KEY, &MakeFenceKey { replace }).await {
            Ok(made) => return Ok(made),
            Err(error) => last = error.into(),
        }
    }
    Err(last)
}

/// Commands and file with one statement per line; fence_virtd does not accept a block on a single line.
const HOST_TEXT: &str = include_str!("fence_virt.txt");
/// Leaves the access restriction commented out: a wrong address in it would block all fencing.
const GROUPS: &str = include_str!("fence_virt_groups.txt");

fn host_text(from: &str, senders: &[IpAddr], needs: &HostNeeds<'_>) -> String {
    let mut text = HOST_TEXT
        .replace("{from}", from)
        .replace("{address}", needs.multicast.unwrap_or(MULTICAST))
        .replace("{port}", needs.port.unwrap_or(PORT));
    if !needs.machines.is_empty() {
        text.push_str(GROUPS);
        for sender in senders {
            let _ = writeln!(text, "#\t\tip = \"{sender}\";");
        }
        for (machine, node) in &needs.machines {
            let _ = writeln!(text, "#\t\tuuid = \"{machine}\";    # {node}");
        }
        text.push_str("#\t}\n#}\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hosts_file_has_one_statement_per_line_and_whole_blocks() {
        let needs = HostNeeds {
            port: Some("1300"),
            machines: vec![("vm1".into(), NodeName::from("n1"))],
            ..HostNeeds::default()
        };
        let text = host_text("10.0.0.1", &["10.0.0.1".parse().unwrap()], &needs);
        assert!(text.contains("scp root@10.0.0.1:/etc/cluster/fence_xvm.key"), "{text}");
        assert!(text.contains("#\t\tip = \"10.0.0.1\";\n#\t\tuuid = \"vm1\";    # n1\n"), "{text}");
        assert!(text.contains("port = \"1300\"") && text.contains("address = \"225.0.0.12\""), "{text}");
        let file = text.split("# /etc/fence_virt.conf\n").nth(1).unwrap();
        assert_eq!(file.matches('{').count(), file.matches('}').count());
        assert!(file.lines().all(|line| line.matches([';', '{']).count() <= 1 || line.starts_with('#')), "{file}");
        assert!(!host_text("n1", &[], &HostNeeds::default()).contains("groups"));
    }
}
