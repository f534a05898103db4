//! What a rebuild starts from: the archive, and the cluster.conf that the nodes get.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use calls::rebuild::{RebuildAction, RebuildStep};
use model::conf::secrets::sealed;
use model::conf::services::data_id;
use model::conf::types::{Conf, Service};
use model::conf::{Document, Severity, digest, load};
use model::ids::ServiceName;

use super::archive::ClusterArchive;
use crate::ccs::connection::remote::NodeConnection;
use crate::ccs::connection::target::Target;
use crate::ccs::fault::{CcsError, warn};
use crate::cluster::conf_file::render_findings;

pub(super) struct RebuildSource {
    pub(super) archive: ClusterArchive,
    pub(super) text: String,
    pub(super) conf: Conf,
    /// The nodes keep it until the rebuild has finished.
    pub(super) id: String,
}

pub(super) fn read_archive(path: &Path) -> Result<ClusterArchive, CcsError> {
    let name = path.display();
    if path.is_dir() {
        return Err(CcsError::new(format!("{name} is a folder; name one archive in it")));
    }
    let file = File::open(path).map_err(|error| CcsError::new(format!("cannot read {name}: {error}")))?;
    ClusterArchive::read(BufReader::new(file)).map_err(|error| CcsError::new(format!("{name} {error}")))
}

/// The secrets that a cluster.conf refers to.
pub(super) fn secret_names(text: &str) -> BTreeSet<String> {
    let references = sealed::references(&Document::parse(text).0);
    references.iter().filter_map(|found| sealed::referred(&found.value)).map(str::to_owned).collect()
}

/// Its data is in DRBD, in the volumes of Compose or in the copies of an agent, and it would start without that data.
pub(super) fn has_lost_copies(service: &Service) -> bool {
    !service.prerequisites.is_empty() || !service.promoted.is_empty()
}

impl RebuildSource {
    /// `replacement`: a cluster.conf for other machines, instead of the archived one.
    pub(super) fn read(path: &Path, replacement: Option<&Path>) -> Result<Self, CcsError> {
        let archive = read_archive(path)?;
        let replacement = replacement.map(|file| Target::File(file.to_owned()).read()).transpose()?;
        let source = Self::new(archive, replacement.as_ref().map(|file| file.text.as_str()))?;
        for name in secret_names(&source.text).iter().filter(|name| !source.archive.secrets.contains_key(*name)) {
            warn(format!(
                "the archive does not contain the secret {name}; create /etc/cluster/secrets/{name} on each node"
            ));
        }
        Ok(source)
    }

    fn new(archive: ClusterArchive, replacement: Option<&str>) -> Result<Self, CcsError> {
        let text = replacement.map_or_else(|| archive.conf.clone(), |text| data_id::keep(&archive.conf, text));
        let conf = accept(&text)?;
        if conf.name != archive.cluster {
            let other = &conf.name;
            let own = &archive.cluster;
            return Err(CcsError::new(format!("cluster.conf is of the cluster {other}, but the archive is of {own}")));
        }
        let text = with_data_ids(&text, &conf, archive.created.0).unwrap_or(text);
        let id = format!("{}-{}", archive.created.0, digest(&text));
        Ok(Self { conf: accept(&text)?, archive, text, id })
    }

    /// Whether the rebuilt cluster leaves the service disabled.
    pub(super) fn is_disabled(&self, service: &Service) -> bool {
        self.archive.disabled.contains(&service.name) || has_lost_copies(service)
    }

    pub(super) fn disabled_instances(&self) -> BTreeSet<ServiceName> {
        self.conf.services.iter().filter(|it| self.is_disabled(it)).map(|it| it.instance().clone()).collect()
    }

    pub(super) fn step(&self, remote: &NodeConnection, action: RebuildAction) -> Result<(), CcsError> {
        remote.fetch(calls::REBUILD_STEP, &RebuildStep { id: self.id.clone(), action })
    }
}

fn accept(text: &str) -> Result<Conf, CcsError> {
    load(text).accept().map_err(|findings| {
        let errors = render_findings("cluster.conf", &findings, Severity::Error);
        CcsError::new(format!("cluster.conf has errors. Correct a copy of it, and add -f COPY.\n{}", errors.trim_end()))
    })
}

/// A database without an ID would serve the empty data of the fresh nodes. No data has the ID that it gets here.
/// `None`: every database has an ID.
fn with_data_ids(text: &str, conf: &Conf, id: u64) -> Option<String> {
    let databases = conf.services.iter().filter(|it| it.data_id.is_none()).filter_map(|it| it.database.as_ref());
    let ids: BTreeMap<&str, u64> = databases.map(|database| (database.name.as_str(), id)).collect();
    if ids.is_empty() { None } else { data_id::record(text, &ids, conf.version) }
}

#[cfg(test)]
mod tests {
    use super::super::archive::tests::sample;
    use super::*;

    fn conf(name: &str, database: &str) -> String {
        format!(
            "<cluster name='{name}' config_version='4'><clusternodes><clusternode name='n1' nodeid='1'/>\
             <clusternode name='n2' nodeid='2'/></clusternodes><rm><service name='db'><ip address='10.0.0.9'/>\
             <database name='db' type='redis' password='secret:a' {database}/></service></rm></cluster>"
        )
    }

    #[test]
    fn every_database_has_an_id_so_that_it_cannot_start_empty() {
        let (with_id, without_id) = (conf("prod", "data_id='7'"), conf("prod", ""));
        for (archived, replacement, expected) in
            [(&with_id, None, 7), (&with_id, Some(&without_id[..]), 7), (&without_id, None, 1_800_000_000_000)]
        {
            let source = RebuildSource::new(sample(archived), replacement).unwrap();
            assert_eq!(source.conf.services[0].data_id, Some(expected));
            assert_eq!(source.conf.version.0, 4);
        }
    }

    #[test]
    fn configuration_of_another_cluster_or_with_errors_is_refused() {
        let archive = sample(&conf("prod", ""));
        for (replacement, words) in [(&conf("test", "")[..], "is of the cluster test"), ("<cluster", "has errors")] {
            let error = RebuildSource::new(archive.clone(), Some(replacement)).err().unwrap();
            assert!(error.text.contains(words), "{}", error.text);
        }
    }
}
