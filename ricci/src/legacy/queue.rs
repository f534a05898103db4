//! Stores batches with their request, origin and progress, so that they survive a restart of ricci or the node. A batch
//! is written before its first step and at every step. After a restart, ricci runs the steps that had not started. It
//! does not repeat an interrupted step, whose progress is unknown.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use machine::atomic_files::{self, FileError};

use super::report;
use super::xml::{self, Element};

/// Batches can contain configurations with passwords.
const FILE_MODE: u32 = 0o600;
const FOLDER_MODE: u32 = 0o700;

/// Stores the last assigned ID, so that IDs are never reused.
const LAST_ID: &str = "last_id";

/// The folder.
#[derive(Debug, Clone)]
pub(super) struct Queue {
    folder: Arc<Path>,
}

/// One batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct QueuedBatch {
    pub(super) origin: String,
    pub(super) batch: Element,
    pub(super) report: Element,
}

impl Queue {
    pub(super) fn at(state_dir: &Path) -> Self {
        Self { folder: state_dir.join("queue").into() }
    }

    fn path(&self, id: u64) -> PathBuf {
        self.folder.join(format!("{id}.xml"))
    }

    /// Loads the last assigned ID and all batches. Unreadable files are logged and left in place.
    pub(super) fn load(&self) -> (u64, Vec<(u64, QueuedBatch)>) {
        let mut found = Vec::new();
        for entry in std::fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(id) = name.strip_suffix(".xml").and_then(|id| id.parse().ok()) else { continue };
            match atomic_files::read(&entry.path()).ok().flatten().and_then(|bytes| QueuedBatch::read(&bytes)) {
                Some(queued) => found.push((id, queued)),
                None => tracing::warn!(file = name, "ignoring an unreadable batch in the queue"),
            }
        }
        found.sort_by_key(|(id, _)| *id);
        let kept = atomic_files::read(&self.folder.join(LAST_ID)).ok().flatten();
        let kept = kept.and_then(|bytes| String::from_utf8(bytes).ok()?.trim().parse().ok()).unwrap_or(0);
        (kept.max(found.last().map_or(0, |(id, _)| *id)), found)
    }

    /// Adds a new batch.
    pub(super) async fn add(&self, id: u64, queued: &QueuedBatch) -> Result<(), FileError> {
        let folder = Arc::clone(&self.folder);
        let path = self.folder.join(LAST_ID);
        atomic_files::off_loop(move || {
            atomic_files::create_folder(&folder, FOLDER_MODE)?;
            atomic_files::write_atomic(&path, format!("{id}\n").as_bytes(), FILE_MODE)
        })
        .await?;
        self.store(id, queued).await
    }

    /// Saves the progress of a batch.
    pub(super) async fn store(&self, id: u64, queued: &QueuedBatch) -> Result<(), FileError> {
        let path = self.path(id);
        let text = queued.render();
        atomic_files::off_loop(move || atomic_files::write_atomic(&path, text.as_bytes(), FILE_MODE)).await
    }

    /// Deletes a batch that is no longer needed.
    pub(super) async fn forget(&self, id: u64) {
        let path = self.path(id);
        if let Err(error) = atomic_files::off_loop(move || atomic_files::remove(&path)).await {
            tracing::warn!(error = model::chain(&error), "cannot remove a finished batch from the queue");
        }
    }
}

impl QueuedBatch {
    fn render(&self) -> String {
        let batch = Element { children: Vec::new(), ..self.batch.clone() };
        let kept = Element::new("queued").with("origin", &self.origin);
        kept.holding(batch).holding(Element::new("report").holding(self.report.clone())).render()
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let kept = xml::parse(bytes)?;
        let batch = kept.child("batch")?.clone();
        let report = kept.child("report")?.child("batch")?;
        // Module responses are returned verbatim.
        let modules = report.children.iter().map(|module| Element { children: Vec::new(), ..module.clone() });
        let report = Element { children: modules.collect(), inner: String::new(), ..report.clone() };
        let mut queued = Self { origin: kept.attribute("origin")?.to_owned(), batch, report };
        report::fail_interrupted(&queued.batch, &mut queued.report);
        Some(queued)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BATCH: &str = "<batch><module name=\"cluster\"><request API_version=\"1.0\" sequence=\"7\"><function_call \
                         name=\"start_node\"/></request></module><module name=\"reboot\"><request API_version=\"1.0\">\
                         <function_call name=\"reboot_now\"/></request></module></batch>";

    fn queued() -> QueuedBatch {
        let batch = xml::parse(BATCH.as_bytes()).unwrap();
        let report = report::scheduled(&batch);
        QueuedBatch { origin: "legacy client 10.0.0.1".into(), batch, report }
    }

    #[tokio::test]
    async fn batch_is_restored_and_its_id_is_not_reused() {
        let folder = tempfile::tempdir().unwrap();
        let queue = Queue::at(folder.path());
        assert_eq!(queue.load(), (0, Vec::new()));
        let mut kept = queued();
        kept.report.children[0] = Element {
            inner: "<response><var name=\"a\" value=\"&lt;\"><b/> c</var></response>".into(),
            ..Element::new("module").with("name", "cluster").with("status", "0")
        };
        queue.add(7, &kept).await.unwrap();
        assert_eq!(queue.load(), (7, vec![(7, kept)]));
        queue.forget(7).await;
        assert_eq!(queue.load(), (7, Vec::new()));
    }

    #[tokio::test]
    async fn interrupted_step_fails_and_later_steps_are_skipped() {
        let folder = tempfile::tempdir().unwrap();
        let queue = Queue::at(folder.path());
        let mut kept = queued();
        kept.report.attributes[0].1 = "2".into();
        kept.report.children[0].attributes[1].1 = "2".into();
        queue.add(1, &kept).await.unwrap();
        let (_, found) = queue.load();
        let report = &found[0].1.report;
        let statuses: Vec<_> = report.children.iter().map(|module| module.attribute("status").unwrap()).collect();
        assert_eq!((report.attribute("status"), &statuses[..]), (Some("4"), &["4", "5"][..]));
        let told = report.render();
        assert!(told.contains("function_name=\"start_node\"") && told.contains("ricci was restarted"), "{told}");
    }

    #[test]
    fn corrupt_batch_file_is_skipped() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("queue")).unwrap();
        std::fs::write(folder.path().join("queue/3.xml"), "<queued").unwrap();
        assert_eq!(Queue::at(folder.path()).load(), (0, Vec::new()));
    }
}
