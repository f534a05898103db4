//! What the nodes have that can fence them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use management::health::slow_board;
use management::setup::guests::{GuestList, GuestQuery};
use management::wire::api::FenceHardware;
use model::conf::types::Node;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use procedures::Cluster as _;
use procedures::fence_tests::unsaved::{STATUS_OFF, power_problem, query_power};

use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;

/// The form must also open while a node or its board does not respond.
const WAIT: Duration = Duration::from_secs(4);
/// A form waits for the queries. The task that follows tests the remaining devices.
const QUERIES_WAIT: Duration = Duration::from_secs(20);

fn cipher_refusal(problem: Sentence) -> Text {
    sentence!("{problem}. Nothing was saved. Under Advanced, set cipher to 3; newer BMCs may need 17 instead.", problem)
        .into()
}

impl App {
    /// Queries the planned devices of these nodes, each from another member. Stops at the first problem, because wrong
    /// logins can lock an account.
    pub async fn first_device_problem(&self, cluster: &Cluster, nodes: &[Node]) -> Option<Text> {
        let reach = self.reach(cluster);
        let begun = Instant::now();
        let view = reach.view().await;
        let testers = reach.nodes().await.ok()?;
        for node in nodes {
            let Some(device) = node.methods.first().and_then(|method| method.devices.first()) else { continue };
            for tester in &testers {
                if *tester == node.name || !view.is_member(tester) || begun.elapsed() > QUERIES_WAIT {
                    continue;
                }
                match query_power(&reach, tester, device).await {
                    Ok(tested) if tested.succeeded => match slow_board(device, tested.duration_ms) {
                        Some(delay) => return Some(cipher_refusal(delay)),
                        None => break,
                    },
                    Ok(tested) if tested.code == Some(STATUS_OFF) && !view.is_member(&node.name) => break,
                    Ok(tested) => return power_problem(device, &node.name, &tested),
                    Err(error) if error.code().is_some() => return Some(error.text()),
                    Err(_) => {}
                }
            }
        }
        None
    }

    /// Keeps a secret of a form for ten minutes, because no page may contain it. `None` returns the kept one instead.
    pub fn keep_form_secret(&self, who: &Principal, field: &str, typed: Option<&str>) -> String {
        let key = format!("{} {} {field}", who.name, who.csrf());
        let secret = typed.map(str::to_owned).or_else(|| self.pending.secret(&key)).unwrap_or_default();
        self.pending.put_secret(&key, &secret);
        secret
    }

    /// The guests of a hypervisor, from the first node that can query it.
    pub async fn guests(&self, cluster: &Cluster, query: &GuestQuery) -> Result<GuestList, AppError> {
        let mut said = String::new();
        for node in self.repo.nodes_of(cluster.id).await? {
            let Ok(ricci) = self.clients.paired(&node) else { continue };
            match ricci.call(calls::FENCE_GUESTS, query).await {
                Ok(list) => return Ok(list),
                Err(error) => said = error.to_string(),
            }
        }
        let problem = model::sentence!("{agent} cannot list the guests: {said}", agent = query.agent, said);
        Ok(GuestList { problem: Some(problem), ..GuestList::default() })
    }

    /// Leaves out the nodes that do not respond.
    pub async fn fence_hardware(&self, cluster: &Cluster) -> Result<BTreeMap<NodeName, FenceHardware>, AppError> {
        let nodes = self.repo.nodes_of(cluster.id).await?;
        let answers = nodes.iter().map(|node| async move {
            let ricci = self.clients.paired(node).ok()?;
            let hardware = tokio::time::timeout(WAIT, ricci.call(calls::FENCE_HARDWARE, &())).await.ok()?.ok()?;
            Some((node.name.clone(), hardware))
        });
        Ok(join_all(answers).await.into_iter().flatten().collect())
    }
}
