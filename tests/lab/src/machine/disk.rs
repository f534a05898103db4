//! Host disks: creating them, and writing and reading files with the host on or off.
//!
//! The disk of a host is the upper layer of its overlay. While the host has power, files go through the host's own
//! root, as changes below a mounted overlay are undefined; paths are always resolved inside that root, never on the
//! machine.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use rustix::fs::{Mode, OFlags, ResolveFlags};
use rustix::io::Errno;

use crate::image;
use crate::network::plan::{self, CONSOLE};
use crate::options::LabOptions;

/// Top-level directories that are recreated at every boot.
pub(crate) const VOLATILE: [&str; 7] = ["run", "tmp", "dev", "mnt", "media", "proc", "sys"];

/// Makes a fresh disk for a host.
pub(crate) fn lay_out(folder: &Path, host: usize) -> Result<()> {
    let options: LabOptions = serde_json::from_slice(&fs::read(folder.join("lab.json"))?)?;
    let name = plan::host_name(host);
    let place = folder.join("hosts").join(&name);
    for part in ["disk", "work", "root"] {
        fs::create_dir_all(place.join(part))?;
    }
    let disk = Disk { upper: place.join("disk"), layers: options.image.clone() };
    let uuid = fs::read_to_string("/proc/sys/kernel/random/uuid")?;
    disk.put(Path::new("/etc/hosts"), plan::hosts_file(options.hosts).as_bytes(), 0o644)?;
    disk.put(Path::new("/etc/hostname"), format!("{name}\n").as_bytes(), 0o644)?;
    disk.put(Path::new("/etc/machine-id"), uuid.replace('-', "").as_bytes(), 0o444)?;
    // Both packages are installed everywhere; nodes run ricci, luci's machine runs luci.
    let (enabled, masked) = match host {
        CONSOLE => {
            let of_nodes = ["corosync", "ricci", "docker", "containerd"];
            (vec!["luci.service".to_owned()], of_nodes.map(|unit| format!("{unit}.service")).to_vec())
        }
        _ => (options.enabled, options.masked),
    };
    for unit in &enabled {
        let wants = Path::new("/etc/systemd/system/multi-user.target.wants");
        disk.link(&wants.join(unit), &Path::new("/lib/systemd/system").join(unit))?;
    }
    for unit in &masked {
        disk.link(&Path::new("/etc/systemd/system").join(unit), Path::new("/dev/null"))?;
    }
    // luci's machine is not a cluster node.
    for (path, content, mode) in options.files.iter().filter(|_| host != CONSOLE) {
        disk.put(path, content.as_bytes(), *mode)?;
    }
    Ok(())
}

/// The disk of a powered-off host.
pub(crate) struct Disk {
    pub(crate) upper: PathBuf,
    pub(crate) layers: Vec<PathBuf>,
}

impl Disk {
    /// Writes a file.
    pub(crate) fn put(&self, path: &Path, content: &[u8], mode: u32) -> Result<()> {
        let target = self.make_room(path)?;
        fs::write(&target, content).with_context(|| format!("cannot write {}", target.display()))?;
        Ok(fs::set_permissions(&target, fs::Permissions::from_mode(mode))?)
    }

    /// Makes a symbolic link.
    fn link(&self, path: &Path, to: &Path) -> Result<()> {
        let target = self.make_room(path)?;
        symlink(to, &target).with_context(|| format!("cannot make the link {}", target.display()))
    }

    /// Reads a file.
    pub(crate) fn get(&self, path: &Path) -> Result<Vec<u8>> {
        let upper = self.upper.join(inner(path)?);
        match fs::symlink_metadata(&upper) {
            Ok(found) if found.file_type().is_char_device() => bail!("{} was removed from the host", path.display()),
            Ok(_) => fs::read(&upper),
            Err(_) => match image::look_up(&self.layers, path) {
                Some((lower, _)) => fs::read(lower),
                None => bail!("the host has no {}", path.display()),
            },
        }
        .with_context(|| format!("cannot read {} from the host's disk", path.display()))
    }

    /// Creates the parent directories as in the image and removes any existing file. Returns the path on the machine.
    fn make_room(&self, path: &Path) -> Result<PathBuf> {
        let inner = inner(path)?;
        let top = inner.components().next().map(|top| top.as_os_str().to_owned()).unwrap_or_default();
        if VOLATILE.iter().any(|volatile| top == *volatile) {
            bail!("{} is not on a host's disk: it is made anew at every boot", path.display());
        }
        let (mut at, mut seen) = (self.upper.clone(), PathBuf::from("/"));
        for part in inner.parent().unwrap_or(Path::new("")).components() {
            at.push(part);
            seen.push(part);
            let like = image::look_up(&self.layers, &seen).map(|(_, found)| found);
            if at.is_symlink() || like.as_ref().is_some_and(fs::Metadata::is_symlink) {
                bail!("{} leads through the symbolic link {}; use its target", path.display(), seen.display());
            }
            if !at.is_dir() {
                fs::create_dir(&at).with_context(|| format!("cannot make {}", at.display()))?;
                if let Some(like) = like.filter(fs::Metadata::is_dir) {
                    chown(&at, Some(like.uid()), Some(like.gid()))?;
                    fs::set_permissions(&at, like.permissions())?;
                }
            }
        }
        let target = self.upper.join(inner);
        // An overlay marks a removed file by a device node in its place.
        let _ = fs::remove_file(&target);
        Ok(target)
    }
}

/// Writes a file in the root of a running host, whose pid 1 is `init`.
pub(crate) fn put_on(init: u32, path: &Path, content: &[u8], mode: u32) -> Result<()> {
    let root = root_of(init)?;
    let inner = inner(path)?;
    let mut at = PathBuf::new();
    for part in inner.parent().unwrap_or(Path::new("")).components() {
        let parent = if at.as_os_str().is_empty() { root.try_clone()? } else { open_folder(&root, &at)? };
        at.push(part);
        if open_folder(&root, &at).is_err() {
            rustix::fs::mkdirat(&parent, part.as_os_str(), Mode::from_raw_mode(0o755))
                .with_context(|| format!("cannot make /{} in the host", at.display()))?;
        }
    }
    let flags = OFlags::CREATE | OFlags::TRUNC | OFlags::WRONLY | OFlags::CLOEXEC;
    let fd = rustix::fs::openat2(&root, inner, flags, Mode::from_raw_mode(mode), ResolveFlags::IN_ROOT)
        .with_context(|| format!("cannot write {} in the host", path.display()))?;
    let mut file = File::from(fd);
    file.write_all(content)?;
    Ok(file.set_permissions(fs::Permissions::from_mode(mode))?)
}

/// Reads a file in the root of a running host.
pub(crate) fn get_on(init: u32, path: &Path) -> Result<Vec<u8>> {
    let root = root_of(init)?;
    let flags = OFlags::RDONLY | OFlags::CLOEXEC;
    let fd = rustix::fs::openat2(&root, inner(path)?, flags, Mode::empty(), ResolveFlags::IN_ROOT)
        .with_context(|| format!("cannot read {} in the host", path.display()))?;
    let mut content = Vec::new();
    File::from(fd).read_to_end(&mut content)?;
    Ok(content)
}

fn inner(path: &Path) -> Result<&Path> {
    path.strip_prefix("/").with_context(|| format!("{} must begin with /", path.display()))
}

fn root_of(init: u32) -> Result<OwnedFd> {
    Ok(File::open(format!("/proc/{init}/root")).context("the host lost power")?.into())
}

fn open_folder(root: impl AsFd, path: &Path) -> Result<OwnedFd, Errno> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    rustix::fs::openat2(root, path, flags, Mode::empty(), ResolveFlags::IN_ROOT)
}
