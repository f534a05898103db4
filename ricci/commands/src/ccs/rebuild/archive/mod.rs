//! The archive of a cluster, as tar with gzip. Pure, and nothing is ever unpacked to a disk.
//!
//! The manifest is the first member and lists all others. These are plain files, so that `tar` can extract one in an
//! emergency. The checksum of gzip covers everything.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use calls::rebuild::{PackedFiles, PackedKind, PackedVersion};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use management::setup::witness::WitnessCertificate;
use management::wire::api::{CorosyncKey, FenceKey, Secret};
use model::conf::secrets::sealed;
use model::conf::services::service_files::{FileSet, is_plain};
use model::ids::{NodeName, ServiceName, Time};
use serde::{Deserialize, Serialize};

/// Raised when earlier releases would misread an archive.
const FORMAT: u64 = 1;
/// Of the tar stream. An archive is read into memory.
const BYTES_MAX: u64 = 512 << 20;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

pub const MANIFEST: &str = "cluster-archive.json";
const CONF: &str = "cluster.conf";
const COROSYNC_KEY: &str = "authkey";
const FENCE_KEY: &str = "fence_xvm.key";
const WITNESS: &str = "witness-certificate.txt";

/// The names and contents of the files in an archive.
pub type Members = BTreeMap<String, Vec<u8>>;

/// All that fresh nodes need to become the cluster again.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterArchive {
    pub cluster: String,
    pub created: Time,
    pub conf: String,
    pub corosync_key: CorosyncKey,
    pub fence_key: Option<FenceKey>,
    pub witness: Option<WitnessCertificate>,
    pub secrets: BTreeMap<String, Secret>,
    pub files: BTreeMap<ServiceName, ArchivedFiles>,
    pub disabled: BTreeSet<ServiceName>,
}

/// The files that follow one service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivedFiles {
    pub declared: FileSet,
    pub common: PackedFiles,
    pub variants: BTreeMap<NodeName, NodeVariant>,
    /// The way back, if the servers have not started with `common`. Newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub served: Vec<PackedVersion>,
}

/// The files that differ on one node because they name it, or are marked as node-specific.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeVariant {
    pub files: PackedFiles,
    pub absent: BTreeSet<String>,
}

/// Its files have no contents.
#[derive(Serialize, Deserialize)]
struct Manifest {
    format: u64,
    cluster: String,
    created: Time,
    has_fence_key: bool,
    has_witness: bool,
    secrets: BTreeSet<String>,
    files: BTreeMap<ServiceName, ArchivedFiles>,
    disabled: BTreeSet<ServiceName>,
}

/// Completes a sentence that begins with the name of the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    #[error("is not an archive of ccs --backupcluster")]
    Foreign,
    #[error("is truncated; copy it again, or use an earlier archive")]
    Truncated,
    #[error("is damaged ({0}); copy it again, or use an earlier archive")]
    Damaged(String),
    #[error("has more than {} MiB of contents, which is the limit for the archive of a cluster", BYTES_MAX >> 20)]
    TooLarge,
    #[error("does not fit into the memory that ccs may use; free some memory, or raise the limit of ulimit -v")]
    OutOfMemory,
    #[error("was written by a later release (format {0}); upgrade ccs")]
    Newer(u64),
}

impl From<io::Error> for ArchiveError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Truncated,
            io::ErrorKind::OutOfMemory => Self::OutOfMemory,
            _ => damaged(error),
        }
    }
}

/// The cause can quote the archive.
fn damaged(cause: impl std::fmt::Display) -> ArchiveError {
    ArchiveError::Damaged(cause.to_string().replace(char::is_control, "?").chars().take(200).collect())
}

impl ArchivedFiles {
    /// What a node gets.
    pub fn of_node(&self, node: &NodeName) -> PackedFiles {
        let mut files = self.common.clone();
        if let Some(variant) = self.variants.get(node) {
            files.retain(|path, _| !variant.absent.contains(path));
            files.extend(variant.files.clone());
        }
        files
    }

    /// The served versions for a node. They leave its own variants alone.
    pub fn served_on(&self, node: &NodeName) -> Vec<PackedVersion> {
        let mut served = self.served.clone();
        if let Some(variant) = self.variants.get(node) {
            let is_common = |path: &String| !variant.files.contains_key(path) && !variant.absent.contains(path);
            for version in &mut served {
                version.files.retain(|path, _| is_common(path));
                version.absent.retain(is_common);
            }
        }
        served
    }

    /// Calls `visit` with the name of the member and the contents of each regular file.
    fn visit_contents(
        &mut self,
        mut visit: impl FnMut(String, &mut String) -> Result<(), ArchiveError>,
    ) -> Result<(), ArchiveError> {
        let variants = self.variants.iter_mut().map(|(node, variant)| (format!("nodes/{node}"), &mut variant.files));
        let served = self.served.iter_mut().map(|version| (format!("served/{}", version.id), &mut version.files));
        for (folder, files) in variants.chain(served).chain([("files".to_owned(), &mut self.common)]) {
            for (path, file) in files {
                if !is_plain(path) || !is_plain(&format!("/{folder}")) || !self.declared.covers(path) {
                    return Err(damaged(format!("{path} is outside of the paths of its service")));
                }
                if file.kind == PackedKind::File {
                    visit(format!("{folder}{path}"), &mut file.base64)?;
                } else {
                    file.base64.clear();
                }
            }
        }
        Ok(())
    }
}

impl ClusterArchive {
    pub fn to_bytes(&self) -> Result<Vec<u8>, ArchiveError> {
        pack(&self.to_members()?, self.created).map_err(damaged)
    }

    pub fn read(input: impl Read) -> Result<Self, ArchiveError> {
        Self::from_members(&unpack(input, BYTES_MAX)?)
    }

    pub fn to_members(&self) -> Result<Members, ArchiveError> {
        let decode = |text: &str| STANDARD.decode(text).map_err(damaged);
        let mut members = Members::new();
        members.insert(CONF.into(), self.conf.clone().into());
        members.insert(COROSYNC_KEY.into(), decode(&self.corosync_key.key_base64)?);
        if let Some(key) = &self.fence_key {
            members.insert(FENCE_KEY.into(), decode(&key.key_base64)?);
        }
        members.extend(self.witness.iter().map(|certificate| (WITNESS.into(), certificate.text.clone().into())));
        members.extend(self.secrets.iter().map(|(name, it)| (format!("secrets/{name}"), it.value.clone().into())));
        let mut files = self.files.clone();
        for of_service in files.values_mut() {
            of_service.visit_contents(|name, base64| {
                members.insert(name, decode(&std::mem::take(base64))?);
                Ok(())
            })?;
        }
        let manifest = Manifest {
            format: FORMAT,
            cluster: self.cluster.clone(),
            created: self.created,
            has_fence_key: self.fence_key.is_some(),
            has_witness: self.witness.is_some(),
            secrets: self.secrets.keys().cloned().collect(),
            files,
            disabled: self.disabled.clone(),
        };
        members.insert(MANIFEST.into(), serde_json::to_vec_pretty(&manifest).map_err(damaged)?);
        Ok(members)
    }

    pub fn from_members(members: &Members) -> Result<Self, ArchiveError> {
        let bytes = |name: &str| members.get(name).ok_or_else(|| damaged(format!("{name} is missing")));
        let base64 = |name: &str| bytes(name).map(|bytes| STANDARD.encode(bytes));
        let text =
            |name: &str| String::from_utf8(bytes(name)?.clone()).map_err(|_| damaged(format!("{name} is not text")));
        let mut manifest = parse_manifest(bytes(MANIFEST)?)?;
        let mut secrets = BTreeMap::new();
        for name in manifest.secrets {
            let value = text(&format!("secrets/{name}"))?;
            if !sealed::is_name(&name) || !sealed::is_value(&value) {
                return Err(damaged(format!("the secret {name} is invalid")));
            }
            secrets.insert(name, Secret { value });
        }
        // Each member is used once, so that a manifest cannot multiply the size.
        let mut used = BTreeSet::new();
        for of_service in manifest.files.values_mut() {
            of_service.visit_contents(|name, contents| {
                *contents = base64(&name)?;
                used.replace(name).map_or(Ok(()), |name| Err(damaged(format!("{name} is listed twice"))))
            })?;
        }
        let fence_key = manifest.has_fence_key.then(|| base64(FENCE_KEY)).transpose()?;
        let witness = manifest.has_witness.then(|| text(WITNESS)).transpose()?;
        Ok(Self {
            cluster: manifest.cluster,
            created: manifest.created,
            conf: text(CONF)?,
            corosync_key: CorosyncKey { key_base64: base64(COROSYNC_KEY)? },
            fence_key: fence_key.map(|key_base64| FenceKey { key_base64 }),
            witness: witness.map(|text| WitnessCertificate { text }),
            secrets,
            files: manifest.files,
            disabled: manifest.disabled,
        })
    }
}

/// A later format can have other fields.
fn parse_manifest(bytes: &[u8]) -> Result<Manifest, ArchiveError> {
    #[derive(Deserialize)]
    struct Header {
        format: u64,
    }
    let invalid = |error| damaged(format!("{MANIFEST}: {error}"));
    match serde_json::from_slice(bytes).map_err(invalid)? {
        Header { format } if format > FORMAT => Err(ArchiveError::Newer(format)),
        _ => serde_json::from_slice(bytes).map_err(invalid),
    }
}

fn pack(members: &Members, at: Time) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    let mut ordered = Vec::from_iter(members);
    ordered.sort_by_key(|(name, _)| *name != MANIFEST);
    for (name, bytes) in ordered {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(at.0 / 1000);
        archive.append_data(&mut header, name, &bytes[..])?;
    }
    archive.into_inner()?.finish()
}

/// Decompresses everything first, so that tar reads only what has passed the checksum.
fn unpack(mut input: impl Read, bytes_max: u64) -> Result<Members, ArchiveError> {
    let mut magic = [0; 2];
    input.read_exact(&mut magic)?;
    // A browser or gunzip may have removed the compression.
    let input = magic.chain(input);
    let input: Box<dyn Read + '_> = if magic == GZIP_MAGIC { Box::new(GzDecoder::new(input)) } else { Box::new(input) };
    let mut stream = Vec::new();
    input.take(bytes_max + 1).read_to_end(&mut stream)?;
    // After unpacking and packing again, the members are in a folder, and in any order.
    let folder_of = |entry: tar::Entry<'_, _>| {
        Some(String::from_utf8_lossy(&entry.path_bytes()).strip_suffix(MANIFEST)?.to_owned())
    };
    let mut listing = tar::Archive::new(&stream[..]);
    let folders = listing.entries()?.map_while(Result::ok).filter_map(folder_of);
    let folder = folders.min_by_key(String::len).ok_or(ArchiveError::Foreign)?;
    if stream.len() as u64 > bytes_max {
        return Err(ArchiveError::TooLarge);
    }
    let mut members = Members::new();
    for entry in tar::Archive::new(&stream[..]).entries()? {
        let mut entry = entry?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let name = path.strip_prefix(&folder).unwrap_or(&path).to_owned();
        if entry.header().entry_type().is_dir() {
            continue;
        }
        // A sparse file could be far larger than the stream.
        if !entry.header().entry_type().is_file() {
            return Err(damaged(format!("{name} is not a regular file")));
        }
        let mut bytes = Vec::new();
        entry.read_to_end(&mut bytes)?;
        if bytes.len() as u64 != entry.size() {
            return Err(ArchiveError::Truncated);
        }
        members.insert(name, bytes);
    }
    Ok(members)
}

#[cfg(test)]
pub(super) mod tests;
