//! The extended attributes that follow a service with its files: capabilities and ACLs. Others are not copied.

use std::io;
use std::os::fd::{AsFd, OwnedFd};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustix::fs::{self, XattrFlags};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::accounts::Accounts;
use super::acl::Acl;
use super::{Result, cannot_read, cannot_write};

const CAPABILITIES: &str = "security.capability";
const ACL: &str = "system.posix_acl_access";
const DEFAULT_ACL: &str = "system.posix_acl_default";
/// The limit of the kernel, in xattr(7).
const VALUE_BYTES_MAX: usize = 64 << 10;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FileAttributes {
    /// As the kernel stores them, in Base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capabilities: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acl: Option<Box<Acl>>,
    /// What a folder passes on to new entries, with the mode that belongs to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_acl: Option<Box<(Acl, u32)>>,
}

/// The value of each attribute on this node. `None`: the file must not have it.
pub(super) struct EncodedAttributes([(&'static str, Option<Vec<u8>>); 3]);

/// Tries a small buffer first, because nearly all files have none of these attributes.
fn get(file: impl AsFd, name: &str) -> rustix::io::Result<Option<Vec<u8>>> {
    for size in [256, VALUE_BYTES_MAX] {
        let mut value = vec![0; size];
        match fs::fgetxattr(&file, name, &mut value[..]) {
            Err(Errno::NODATA | Errno::NOTSUP) => return Ok(None),
            Err(Errno::RANGE) => continue,
            length => value.truncate(length?),
        }
        return Ok(Some(value));
    }
    Err(Errno::RANGE)
}

impl FileAttributes {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn read(file: impl AsFd, path: &str, accounts: &mut Accounts) -> Result<Self> {
        let value = |name| get(&file, name).map_err(|error| cannot_read(path, error));
        let mut acl = |name| value(name)?.map(|bytes| Acl::decode(&bytes, accounts)).transpose();
        Ok(Self {
            capabilities: value(CAPABILITIES)?.map(|bytes| STANDARD.encode(bytes)),
            acl: acl(ACL)?.map(|(acl, _)| Box::new(acl)),
            default_acl: acl(DEFAULT_ACL)?.map(Box::new),
        })
    }

    /// What the kernel gives to a new entry of a folder that has these attributes.
    pub(super) fn inherited(&self, by_folder: bool) -> Self {
        let acl = self.default_acl.as_deref().map(|(acl, _)| acl).filter(|acl| acl.owning_group.is_some());
        let default_acl = self.default_acl.clone().filter(|_| by_folder);
        Self { capabilities: None, acl: acl.cloned().map(Box::new), default_acl }
    }

    /// For a file with this mode.
    pub(super) fn encode(&self, path: &str, mode: u32, accounts: &mut Accounts) -> Result<EncodedAttributes> {
        let acl = self.acl.as_ref().map(|acl| acl.encode(mode, accounts)).transpose()?;
        let default_acl = self.default_acl.as_deref().map(|(acl, mode)| acl.encode(*mode, accounts)).transpose()?;
        let capabilities = self.capabilities.as_ref().map(|text| STANDARD.decode(text)).transpose();
        let capabilities = capabilities.map_err(|error| cannot_write(path, error))?;
        Ok(EncodedAttributes([(ACL, acl), (DEFAULT_ACL, default_acl), (CAPABILITIES, capabilities)]))
    }
}

impl EncodedAttributes {
    /// Also removes what a new file has inherited from its folder. A later change of the owner would clear the
    /// capabilities.
    pub(super) fn write(&self, file: &OwnedFd) -> io::Result<()> {
        for (name, value) in &self.0 {
            let written = match value {
                Some(value) => fs::fsetxattr(file, *name, value, XattrFlags::empty()),
                None if get(file, name)?.is_some() => fs::fremovexattr(file, *name),
                None => Ok(()),
            };
            let what = if *name == CAPABILITIES { "setcap" } else { "setfacl" };
            written.map_err(|error| io::Error::other(format!("{what}: {error}")))?;
        }
        Ok(())
    }
}
