//! The thread that writes configurations and intents, so that an fsync never delays the engine.
//!
//! The driver sends jobs to a bounded queue and gets results from a channel. Intents have no queue: only the newest
//! count, and a failed write is repeated until it succeeds or is outdated.

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use engine::ConfText;
use model::conf::document::encoding;
use model::conf::types::Conf;
use model::ids::{ConfDigest, ConfVersion};
use node::conf::store::Files;
use node::corosync::conf::{self, Purpose};
use node::fencing::device_addresses::FenceAddresses;
use tokio::sync::mpsc;

/// Maximum queued jobs. The engine sends one per new configuration.
const JOBS_MAX: usize = 64;

/// Delay before retrying a failed write of the intents. A full disk is unlikely to recover sooner.
const INTENTS_RETRY: Duration = Duration::from_secs(5);

/// The result of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DiskResult {
    Stored {
        version: ConfVersion,
        digest: ConfDigest,
        stored: Result<(), String>,
    },
    /// `reload_corosync` is copied from the request.
    Switched {
        version: ConfVersion,
        reload_corosync: bool,
    },
    /// The version is active, but could not be written to this node's cluster.conf.
    NotSwitched {
        version: ConfVersion,
        why: String,
    },
}

enum Job {
    Store(ConfText),
    Switch {
        conf: ConfText,
        /// The parsed configuration, used to generate corosync.conf.
        model: Arc<Conf>,
        reload_corosync: bool,
    },
    /// Write the newest intents.
    Intents,
}

/// The driver's handle to the thread.
#[derive(Debug)]
pub(crate) struct Disk {
    jobs: Option<SyncSender<Job>>,
    intents: Arc<Mutex<Option<Vec<u8>>>>,
    thread: Option<JoinHandle<()>>,
}

impl Disk {
    /// Starts the thread.
    pub(crate) fn start(files: Files, done: mpsc::Sender<DiskResult>) -> std::io::Result<Self> {
        let (jobs, queue) = sync_channel(JOBS_MAX);
        let intents = Arc::new(Mutex::new(None));
        let slot = Arc::clone(&intents);
        let work = move || work(&files, &queue, &slot, &done);
        let thread = std::thread::Builder::new().name("disk".into()).spawn(work)?;
        Ok(Self { jobs: Some(jobs), intents, thread: Some(thread) })
    }

    /// Stores a version that is not active yet; `Err` if the disk is too far behind.
    pub(crate) fn store(&self, conf: ConfText) -> Result<(), String> {
        self.send(Job::Store(conf))
    }

    /// Makes a version the cluster.conf of this node.
    pub(crate) fn switch(&self, conf: ConfText, model: Arc<Conf>, reload_corosync: bool) -> Result<(), String> {
        self.send(Job::Switch { conf, model, reload_corosync })
    }

    /// Saves the intents asynchronously.
    pub(crate) fn save_intents(&self, content: Vec<u8>) {
        // If intents are pending, their job is already queued and will write the newest ones.
        if lock(&self.intents).replace(content).is_none() {
            // If the queue is full, the thread still writes the newest intents.
            let _ = self.send(Job::Intents);
        }
    }

    fn send(&self, job: Job) -> Result<(), String> {
        let Some(jobs) = &self.jobs else { return Err("the daemon is stopping".into()) };
        jobs.try_send(job).map_err(|error| match error {
            TrySendError::Full(_) => "the disk is too slow: too many pending writes".into(),
            TrySendError::Disconnected(_) => "the thread that writes files has stopped".into(),
        })
    }

    /// Completes the queued jobs and stops the thread.
    pub(crate) fn finish(mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the thread that writes files crashed");
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    // Nothing panics while holding it, and an old value would be replaced by the next one.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn work(files: &Files, queue: &Receiver<Job>, intents: &Mutex<Option<Vec<u8>>>, done: &mpsc::Sender<DiskResult>) {
    loop {
        let job = queue.recv_timeout(INTENTS_RETRY);
        let told = match job {
            Ok(Job::Store(conf)) => Some(store(files, conf)),
            Ok(Job::Switch { conf, model, reload_corosync }) => Some(switch(files, &conf, &model, reload_corosync)),
            Ok(Job::Intents) | Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => {
                save(files, intents);
                return;
            }
        };
        save(files, intents);
        if let Some(told) = told {
            // Sending fails if the driver has exited. The file is written anyway.
            let _ = done.blocking_send(told);
        }
    }
}

fn store(files: &Files, conf: ConfText) -> DiskResult {
    let stored =
        files.store_conf(conf.version, &conf.digest, conf.text.as_bytes()).map_err(|error| model::chain(&error));
    let stored = stored.and_then(|()| match unresolved_name(files, &conf) {
        Some(name) => Err(format!("cannot resolve {name}; add it to DNS or to /etc/hosts on every node")),
        None => Ok(()),
    });
    DiskResult::Stored { version: conf.version, digest: conf.digest, stored }
}

/// A new node's name is resolved before the configuration is activated, and never needed again.
fn unresolved_name(files: &Files, next: &ConfText) -> Option<String> {
    let active = encoding::decode(&files.cluster_conf().ok()??).ok().filter(|text| *text != next.text)?;
    let active = model::conf::load_view(&active)?;
    let next = model::conf::load_view(&next.text)?;
    conf::resolve_new_names(&active, &next, files.paths().corosync_dir())
}

fn switch(files: &Files, conf: &ConfText, model: &Conf, reload_corosync: bool) -> DiskResult {
    FenceAddresses::in_folder(files.paths().corosync_dir()).remember(model);
    let corosync_conf = conf::render(model, files.paths().corosync_dir(), None, Purpose::Reload);
    match files.switch_conf(conf.version, &conf.digest, conf.text.as_bytes(), &corosync_conf) {
        Ok(()) => DiskResult::Switched { version: conf.version, reload_corosync },
        Err(error) => DiskResult::NotSwitched { version: conf.version, why: model::chain(&error) },
    }
}

fn save(files: &Files, intents: &Mutex<Option<Vec<u8>>>) {
    let Some(content) = lock(intents).take() else { return };
    if let Err(error) = files.save_intents(&content) {
        tracing::error!("{}; retrying in {} s", model::chain(&error), INTENTS_RETRY.as_secs());
        lock(intents).get_or_insert(content);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use node::conf::store::{Paths, digest};

    #[test]
    fn queued_jobs_are_written_before_the_thread_exits() {
        let root = tempfile::tempdir().unwrap();
        let files = Files::open(Paths::below(root.path()));
        let (give, mut done) = mpsc::channel(8);
        let disk = Disk::start(files.clone(), give).unwrap();
        let text = "<cluster name=\"a\" config_version=\"2\"/>".to_owned();
        let model = Arc::new(model::conf::load(&text).conf.unwrap());
        let conf = ConfText { version: ConfVersion(2), digest: digest(text.as_bytes()), text };
        disk.store(conf.clone()).unwrap();
        for number in 0..1_000 {
            disk.save_intents(format!("{number}").into_bytes());
        }
        disk.switch(conf.clone(), model, true).unwrap();
        disk.finish();
        assert!(matches!(done.blocking_recv(), Some(DiskResult::Stored { stored: Ok(()), .. })));
        assert_eq!(done.blocking_recv(), Some(DiskResult::Switched { version: ConfVersion(2), reload_corosync: true }));
        assert_eq!(files.intents().unwrap().as_deref(), Some(&b"999"[..]));
        assert_eq!(files.cluster_conf().unwrap().as_deref(), Some(conf.text.as_bytes()));
    }

    #[test]
    fn conf_write_failure_is_reported_with_its_cause() {
        let root = tempfile::tempdir().unwrap();
        // A file where the directory should be.
        std::fs::create_dir_all(root.path().join("var/lib/cluster")).unwrap();
        std::fs::write(root.path().join("var/lib/cluster/conf"), "").unwrap();
        let (give, mut done) = mpsc::channel(8);
        let disk = Disk::start(Files::open(Paths::below(root.path())), give).unwrap();
        let text = "<cluster/>".to_owned();
        disk.store(ConfText { version: ConfVersion(2), digest: digest(text.as_bytes()), text }).unwrap();
        disk.finish();
        let Some(DiskResult::Stored { stored: Err(why), .. }) = done.blocking_recv() else { panic!() };
        assert!(why.contains("var/lib/cluster/conf"), "{why}");
    }
}
