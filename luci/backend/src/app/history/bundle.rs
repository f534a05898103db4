//! The support bundle of a cluster: the parts of its nodes, and what only luci has. The archive is made in memory and
//! never stored.

use futures_util::future::join_all;
use management::formats::masking::Mask;
use management::formats::period::{Period, time_text};
use management::wire::bundle::{Bundle, BundleFile, BundlePart, LENGTH_US};
use model::sentence;
use serde_json::json;

use crate::app::{App, AppError, Principal};
use crate::clock;
use crate::repo::clusters::Cluster;

const EVENTS_MAX: usize = 10_000;

/// A compressed tar archive.
#[derive(Debug)]
pub struct Archive {
    pub name: String,
    pub bytes: Vec<u8>,
}

impl App {
    /// A node that does not respond is named in the archive. The period is as entered; the default is the last day.
    pub async fn support_bundle(
        &self,
        who: &Principal,
        cluster: &Cluster,
        since: &str,
        until: &str,
    ) -> Result<Archive, AppError> {
        let period = super::logs::period(since, until, LENGTH_US)?;
        let busy = |_| AppError::TooMany("another support bundle is being created; try again in a minute".into());
        let _only = self.bundling.try_lock().map_err(busy)?;
        let at_us = clock::now_ms().unsigned_abs() * 1000;
        let from = time_text(period.since_us);
        let to = time_text(period.until_us.unwrap_or(at_us));
        let detail = sentence!("period {from} to {to}", from, to);
        self.audit(who, Some(&cluster.name), "download-support-bundle", &cluster.name, detail, "requested").await?;
        let nodes = self.repo.nodes_of(cluster.id).await?;
        let asked = nodes.iter().map(|node| async move {
            let part = async { self.clients.paired(node)?.call(calls::BUNDLE, &period).await };
            (node.name.clone(), part.await.unwrap_or_else(|error| BundlePart::failed(error.to_string())))
        });
        let (nodes, files) = tokio::join!(join_all(asked), Box::pin(self.bundle_files(cluster, period)));
        let collector = format!("luci {}", release::VERSION);
        let bundle = Bundle { cluster: cluster.name.clone(), collector, at_us, period, files: files?, nodes };
        let name = bundle.file_name();
        let packed =
            tokio::task::spawn_blocking(move || bundle.archive()).await.map_err(std::io::Error::other).flatten();
        Ok(Archive { name, bytes: packed.map_err(|error| AppError::Internal(error.to_string()))? })
    }

    /// These are available even if no node responds.
    async fn bundle_files(&self, cluster: &Cluster, period: Period) -> Result<Vec<BundleFile>, AppError> {
        let conf = self.repo.newest_conf(cluster.id).await?.map(|stored| stored.text);
        let mask = Mask::of_conf(conf.as_deref().unwrap_or_default(), &[]);
        let until = period.until_us.and_then(|until_us| i64::try_from(until_us / 1000).ok()).unwrap_or(i64::MAX);
        let mut events = self.repo.events_until(cluster.id, &[], until, EVENTS_MAX).await?;
        events.retain(|event| event.at.unsigned_abs().saturating_mul(1000) >= period.since_us);
        let health = self.health(cluster).await?;
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        let mut usage = serde_json::Map::new();
        for node in self.repo.nodes_of(cluster.id).await? {
            usage.insert(node.name.to_string(), json!(self.repo.usage_of(node.id, clock::now_ms()).await?));
        }
        let status = json!({ "confirmed_at": snapshot.status_at, "status": snapshot.status });
        let mut files = vec![
            BundleFile::json("diagnosis.json", &self.diagnose(cluster, None).await?, &mask),
            BundleFile::json(
                "problems.json",
                &json!({ "problems": health.problems, "accepted": health.accepted }),
                &mask,
            ),
            BundleFile::json("status.json", &status, &mask),
            BundleFile::json(
                "events.json",
                &json!({ "truncated": events.len() >= EVENTS_MAX, "events": events }),
                &mask,
            ),
            BundleFile::json("usage.json", &usage, &mask),
        ];
        files.extend(conf.map(|text| BundleFile::new("cluster.conf", mask.hide_in_conf(&text))));
        Ok(files)
    }
}
