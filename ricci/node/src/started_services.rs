//! The services that were started on this node since it booted, stored for the next rgmanager after a crash.
//!
//! rgmanager writes them before a start, and reads them when it starts. One file per service below /run: a reboot
//! ends the services and deletes the files, so no fsync is needed.

use std::collections::BTreeMap;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use machine::cgroup::file_name;
use model::conf::types::Service;
use model::ids::ServiceName;
use serde::{Deserialize, Serialize};

pub const FOLDER: &str = "/run/cluster/started";

/// Parameters of resources may hold passwords.
const MODE: u32 = 0o600;
/// Suffix of a file that is being written.
const UNFINISHED: &str = ".unfinished";

#[derive(Serialize, Deserialize)]
struct StartRecord<'a> {
    service: std::borrow::Cow<'a, ServiceName>,
    trees: Vec<Arc<Service>>,
}

/// The files.
#[derive(Debug, Clone)]
pub struct StartRecords {
    directory: PathBuf,
}

impl StartRecords {
    /// Stores the files in `directory`, which is created on demand.
    pub fn new(directory: PathBuf) -> Self {
        Self { directory }
    }

    /// Records the trees of a service that may be running; empty if nothing is. The caller logs errors. Without the
    /// file, a daemon that restarts after a crash finds only the resources in the cluster.conf of that time.
    pub fn keep(&self, service: &ServiceName, trees: Vec<Arc<Service>>) -> std::io::Result<()> {
        let path = self.path(service);
        if trees.is_empty() {
            return match std::fs::remove_file(path) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
                _ => Ok(()),
            };
        }
        let content = serde_json::to_vec(&StartRecord { service: std::borrow::Cow::Borrowed(service), trees })?;
        std::fs::create_dir_all(&self.directory)?;
        let mut unfinished = path.clone().into_os_string();
        unfinished.push(UNFINISHED);
        std::fs::OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(MODE)
            .open(&unfinished)?
            .write_all(&content)?;
        std::fs::rename(&unfinished, path)
    }

    /// Reads all records. Unreadable ones are logged and skipped; the resources in cluster.conf are still probed.
    pub fn read(&self) -> BTreeMap<ServiceName, Vec<Service>> {
        let entries = std::fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let files = entries.map(|entry| entry.path()).filter(|path| {
            // An unfinished file belongs to a start that never began.
            !path.to_string_lossy().ends_with(UNFINISHED)
        });
        files.filter_map(|path| read(&path)).collect()
    }

    fn path(&self, service: &ServiceName) -> PathBuf {
        self.directory.join(file_name(service.as_str()))
    }
}

fn read(path: &Path) -> Option<(ServiceName, Vec<Service>)> {
    let content = std::fs::read(path).map_err(|error| error.to_string());
    let kept =
        content.and_then(|content| serde_json::from_slice::<StartRecord<'_>>(&content).map_err(|e| e.to_string()));
    match kept {
        Ok(kept) => {
            let trees = kept.trees.into_iter().map(Arc::unwrap_or_clone).collect();
            Some((kept.service.into_owned(), trees))
        }
        Err(error) => {
            tracing::error!("cannot read {} ({error}); checking the resources in cluster.conf instead", path.display());
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(name: &str) -> Service {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'/></clusternodes><rm>\
             <service name='{name}'><script name='a' file='/etc/init.d/a'><ip address='10.0.0.1'/></script></service></rm></cluster>"
        );
        model::conf::load(&text).conf.unwrap().services.remove(0)
    }

    #[test]
    fn started_record_persists_until_removed() {
        let root = tempfile::tempdir().unwrap();
        let started = StartRecords::new(root.path().join("started"));
        assert!(started.read().is_empty());
        let (web, odd) = (service("web"), service("../a b"));
        for service in [&web, &odd] {
            started.keep(&service.name, vec![Arc::new(service.clone()), Arc::new(service.clone())]).unwrap();
        }
        started.keep(&odd.name, vec![Arc::new(odd.clone())]).unwrap();
        let expected =
            BTreeMap::from([(web.name.clone(), vec![web.clone(), web.clone()]), (odd.name.clone(), vec![odd])]);
        assert_eq!(started.read(), expected);
        started.keep(&web.name, Vec::new()).unwrap();
        started.keep(&web.name, Vec::new()).unwrap();
        assert_eq!(started.read().len(), 1);
    }

    #[test]
    fn a_damaged_file_does_not_hide_the_others() {
        let root = tempfile::tempdir().unwrap();
        let started = StartRecords::new(root.path().to_owned());
        let web = service("web");
        started.keep(&web.name, vec![Arc::new(web.clone())]).unwrap();
        std::fs::write(root.path().join("service:mail"), "{").unwrap();
        std::fs::write(root.path().join("service:db.unfinished"), "{").unwrap();
        assert_eq!(started.read(), BTreeMap::from([(web.name.clone(), vec![web])]));
    }
}
