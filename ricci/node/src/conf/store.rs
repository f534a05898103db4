//! The files of rgmanager: cluster.conf with its previous versions, the generated corosync.conf, and the
//! administrators' intents. Also reads the boot ID.
//!
//! rgmanager writes them, in a thread of its own. A crash or power cut never leaves a partial file. The
//! content is processed by `model`.

use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use model::detection::pauses::Pauses;
use model::ids::{BootId, ConfDigest, ConfVersion};
use sha2::{Digest, Sha256};

/// Versions of cluster.conf kept besides the active one, for comparing and restoring.
const VERSIONS_KEPT: usize = 20;

/// cluster.conf may hold fence device passwords.
const SECRET_MODE: u32 = 0o600;
/// corosync.conf holds no passwords; corosync's own commands read it as any user.
const PUBLIC_MODE: u32 = 0o644;

/// Suffix of a file that is being written.
const UNFINISHED: &str = ".unfinished";

/// Why a file could not be stored or found.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("cannot read {}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("cannot write {}", path.display())]
    Write {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("{} is damaged: its content does not match its name", path.display())]
    Damaged { path: PathBuf },
}

/// The file paths.
#[derive(Debug, Clone)]
pub struct Paths {
    pub cluster_conf: PathBuf,
    pub corosync_conf: PathBuf,
    /// Where corosync saves its ring ID.
    pub corosync_state: PathBuf,
    /// Stored versions of cluster.conf.
    pub versions: PathBuf,
    pub intents: PathBuf,
    /// The recorded token delays.
    pub pauses: PathBuf,
    pub boot_id: PathBuf,
}

/// In the state directory of the cluster.
pub const PAUSES: &str = "pauses.json";
/// In the same directory. The daemon replaces it whenever an attribute of the cluster changes.
pub const INTENTS: &str = "intents.json";

/// Only rgmanager writes the file. If it is unreadable, recording starts from scratch.
pub fn read_pauses(path: &Path) -> Option<Pauses> {
    serde_json::from_slice(&std::fs::read(path).ok()?).ok()
}

impl Paths {
    /// The default paths below `root` (`/` except in tests).
    pub fn below(root: &Path) -> Self {
        Self {
            cluster_conf: root.join("etc/cluster/cluster.conf"),
            corosync_conf: root.join("etc/corosync/corosync.conf"),
            corosync_state: root.join("var/lib/corosync"),
            versions: root.join("var/lib/cluster/conf"),
            intents: root.join("var/lib/cluster").join(INTENTS),
            pauses: root.join("var/lib/cluster").join(PAUSES),
            boot_id: root.join("proc/sys/kernel/random/boot_id"),
        }
    }

    /// The folder of corosync.conf.
    pub fn corosync_dir(&self) -> &Path {
        self.corosync_conf.parent().unwrap_or(Path::new("/"))
    }

    /// The key that corosync reads by default.
    pub fn corosync_key(&self) -> PathBuf {
        self.corosync_dir().join("authkey")
    }

    /// Exists while rgmanager tests whether its disk responds.
    pub fn disk_test(&self) -> PathBuf {
        self.intents.with_file_name("disk-test")
    }

    /// Exists while this node runs a fence method.
    pub fn fence_note(&self) -> PathBuf {
        self.intents.with_file_name("fencing.json")
    }
}

impl Default for Paths {
    fn default() -> Self {
        Self::below(Path::new("/"))
    }
}

/// Replaces `path` with `content` atomically and durably: temporary file, fsync, rename, fsync of the directory. The
/// directory is created if it is missing.
pub fn write_atomic(path: &Path, content: &[u8], mode: u32) -> Result<(), FileError> {
    replace(path, content, mode).map_err(|source| FileError::Write { path: path.to_owned(), source })
}

fn replace(path: &Path, content: &[u8], mode: u32) -> std::io::Result<()> {
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(std::io::ErrorKind::InvalidInput.into());
    };
    make_directory(directory)?;
    let number = NUMBER.fetch_add(1, Ordering::Relaxed);
    let unfinished = directory.join(format!(".{}.{}.{number}{UNFINISHED}", name.to_string_lossy(), std::process::id()));
    let written = (|| {
        let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(&unfinished)?;
        file.write_all(content)?;
        file.sync_all()?;
        std::fs::rename(&unfinished, path)
    })();
    if written.is_err() {
        // The disk may be full, so remove the temporary file.
        let _ = std::fs::remove_file(&unfinished);
    }
    written?;
    sync_directory(directory)
}

fn make_directory(directory: &Path) -> std::io::Result<()> {
    if directory.is_dir() {
        return Ok(());
    }
    std::fs::DirBuilder::new().recursive(true).mode(0o755).create(directory)?;
    directory.parent().map_or(Ok(()), sync_directory)
}

fn sync_directory(directory: &Path) -> std::io::Result<()> {
    std::fs::File::open(directory)?.sync_all()
}

/// Removes the leftovers of interrupted writes. Call only at startup, when there are no other writers.
fn remove_unfinished(directory: &Path) {
    let Ok(entries) = std::fs::read_dir(directory) else { return };
    for entry in entries.flatten() {
        let name = entry.file_name();
        if name.to_string_lossy().starts_with('.') && name.to_string_lossy().ends_with(UNFINISHED) {
            // A leftover file is harmless because it is never read.
            let _ = std::fs::remove_file(entry.path());
        }
    }
}

/// SHA-256 of a cluster.conf, used to name its versions.
pub fn digest(content: &[u8]) -> ConfDigest {
    let sum = Sha256::digest(content);
    ConfDigest(sum.iter().map(|byte| format!("{byte:02x}")).collect())
}

/// The files.
#[derive(Debug, Clone)]
pub struct Files {
    paths: Paths,
}

impl Files {
    /// Also removes unfinished files of a previous daemon.
    pub fn open(paths: Paths) -> Self {
        let files = [&paths.cluster_conf, &paths.corosync_conf, &paths.intents];
        for directory in files.into_iter().filter_map(|file| file.parent()).chain([paths.versions.as_path()]) {
            remove_unfinished(directory);
        }
        Self { paths }
    }

    /// The file paths.
    pub fn paths(&self) -> &Paths {
        &self.paths
    }

    /// The active cluster.conf on this node; `None` if there is none.
    pub fn cluster_conf(&self) -> Result<Option<Vec<u8>>, FileError> {
        read(&self.paths.cluster_conf)
    }

    /// Stores a version that is not active yet. Returns when it is safely on disk. Idempotent.
    pub fn store_conf(&self, version: ConfVersion, digest: &ConfDigest, content: &[u8]) -> Result<(), FileError> {
        let path = self.version_path(version, digest);
        if self::digest(content) != *digest {
            return Err(FileError::Damaged { path });
        }
        if read(&path)?.as_deref() == Some(content) {
            return Ok(());
        }
        write_atomic(&path, content, SECRET_MODE)
    }

    /// Installs a version as this node's cluster.conf, with its generated corosync.conf. Adds it to the stored versions
    /// and deletes the oldest ones.
    pub fn switch_conf(
        &self,
        version: ConfVersion,
        digest: &ConfDigest,
        content: &[u8],
        corosync_conf: &str,
    ) -> Result<(), FileError> {
        self.store_conf(version, digest, content)?;
        // corosync.conf first: after a crash between the two, the next switch or start writes the pair again from the
        // old cluster.conf, and no data is lost.
        self.write_if_changed(&self.paths.corosync_conf, corosync_conf.as_bytes(), PUBLIC_MODE)?;
        self.write_if_changed(&self.paths.cluster_conf, content, SECRET_MODE)?;
        self.forget_old_versions(version);
        Ok(())
    }

    fn write_if_changed(&self, path: &Path, content: &[u8], mode: u32) -> Result<(), FileError> {
        if read(path)?.as_deref() == Some(content) { Ok(()) } else { write_atomic(path, content, mode) }
    }

    /// Versions on disk, oldest first.
    pub fn versions(&self) -> Vec<(ConfVersion, ConfDigest)> {
        let Ok(entries) = std::fs::read_dir(&self.paths.versions) else { return Vec::new() };
        let mut versions: Vec<_> =
            entries.flatten().filter_map(|entry| parse_version_name(&entry.file_name().to_string_lossy())).collect();
        versions.sort();
        versions
    }

    /// One stored version.
    pub fn version(&self, version: ConfVersion, digest: &ConfDigest) -> Result<Option<Vec<u8>>, FileError> {
        let path = self.version_path(version, digest);
        match read(&path)? {
            Some(content) if self::digest(&content) != *digest => Err(FileError::Damaged { path }),
            other => Ok(other),
        }
    }

    /// The text that this node used before `present` was put on its disk: the newest stored version, or `present` itself
    /// if that is stored.
    pub fn text_before(&self, present: &ConfDigest) -> Option<String> {
        let versions = self.versions();
        let (version, digest) = versions.iter().find(|(_, digest)| digest == present).or(versions.last())?;
        String::from_utf8(self.version(*version, digest).ok()??).ok()
    }

    fn forget_old_versions(&self, in_force: ConfVersion) {
        let mut old = self.versions();
        // A newer version may be about to become active.
        old.retain(|(version, _)| *version < in_force);
        let surplus = old.len().saturating_sub(VERSIONS_KEPT);
        for (version, digest) in &old[..surplus] {
            // A leftover file is harmless.
            let _ = std::fs::remove_file(self.version_path(*version, digest));
        }
    }

    fn version_path(&self, version: ConfVersion, digest: &ConfDigest) -> PathBuf {
        self.paths.versions.join(format!("{version}-{digest}.conf"))
    }

    /// The administrators' intents as they were saved; `None` if there are none yet.
    pub fn intents(&self) -> Result<Option<Vec<u8>>, FileError> {
        read(&self.paths.intents)
    }

    /// Saves the intents.
    pub fn save_intents(&self, content: &[u8]) -> Result<(), FileError> {
        write_atomic(&self.paths.intents, content, SECRET_MODE)
    }

    /// The node's current boot ID.
    pub fn boot_id(&self) -> Result<BootId, FileError> {
        let path = &self.paths.boot_id;
        std::fs::read_to_string(path)
            .map(|text| BootId(text.trim().to_owned()))
            .map_err(|source| FileError::Read { path: path.clone(), source })
    }
}

/// `None` if there is no such file.
pub fn read(path: &Path) -> Result<Option<Vec<u8>>, FileError> {
    match std::fs::read(path) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(FileError::Read { path: path.to_owned(), source }),
    }
}

fn parse_version_name(name: &str) -> Option<(ConfVersion, ConfDigest)> {
    let (version, digest) = name.strip_suffix(".conf")?.split_once('-')?;
    Some((ConfVersion(version.parse().ok()?), ConfDigest(digest.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files() -> (tempfile::TempDir, Files) {
        let root = tempfile::tempdir().unwrap();
        let files = Files::open(Paths::below(root.path()));
        (root, files)
    }

    #[test]
    fn stored_version_is_inactive_until_the_switch() {
        let (_root, files) = files();
        let content = b"<cluster name=\"a\" config_version=\"2\"/>";
        let digest = digest(content);
        files.store_conf(ConfVersion(2), &digest, content).unwrap();
        assert_eq!(files.cluster_conf().unwrap(), None);
        assert_eq!(files.version(ConfVersion(2), &digest).unwrap().as_deref(), Some(&content[..]));
        files.switch_conf(ConfVersion(2), &digest, content, "totem {}\n").unwrap();
        assert_eq!(files.cluster_conf().unwrap().as_deref(), Some(&content[..]));
    }

    #[test]
    fn content_with_wrong_digest_is_rejected() {
        let (_root, files) = files();
        let digest = digest(b"one");
        assert!(matches!(files.store_conf(ConfVersion(1), &digest, b"two"), Err(FileError::Damaged { .. })));
        files.store_conf(ConfVersion(1), &digest, b"one").unwrap();
        std::fs::write(files.version_path(ConfVersion(1), &digest), b"on").unwrap();
        assert!(matches!(files.version(ConfVersion(1), &digest), Err(FileError::Damaged { .. })));
        // Storing the version again repairs it.
        files.store_conf(ConfVersion(1), &digest, b"one").unwrap();
        assert!(files.version(ConfVersion(1), &digest).unwrap().is_some());
    }

    #[test]
    fn last_twenty_previous_versions_are_kept() {
        let (_root, files) = files();
        for number in 1..=30 {
            let content = format!("version {number}");
            files.switch_conf(ConfVersion(number), &digest(content.as_bytes()), content.as_bytes(), "").unwrap();
        }
        let kept: Vec<u64> = files.versions().iter().map(|(version, _)| version.0).collect();
        assert_eq!(kept, (10..=30).collect::<Vec<_>>());
    }

    #[test]
    fn unfinished_files_are_removed_at_startup() {
        let (root, files) = files();
        files.save_intents(b"{}").unwrap();
        let left = files.paths.intents.with_file_name(".intents.json.1.0.unfinished");
        std::fs::write(&left, b"{\"half").unwrap();
        let files = Files::open(Paths::below(root.path()));
        assert!(!left.exists());
        assert_eq!(files.intents().unwrap().as_deref(), Some(&b"{}"[..]));
    }

    #[test]
    fn cluster_conf_is_not_readable_by_everybody() {
        use std::os::unix::fs::PermissionsExt;
        let (_root, files) = files();
        files.switch_conf(ConfVersion(1), &digest(b"x"), b"x", "").unwrap();
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&files.paths.cluster_conf) & 0o007, 0);
        assert_eq!(mode(&files.version_path(ConfVersion(1), &digest(b"x"))) & 0o007, 0);
    }
}
