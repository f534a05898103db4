//! The Debian system that all hosts boot: read-only layers made by `cargo xtask image`, the uppermost first.
//!
//! The lowest layer is Debian with everything that the tests need, the one above it holds our own packages as apt
//! installed them. A host's disk is an overlay over both. A running lab locks its layers, so that a newer image does
//! not remove them.

use std::fs::{self, File, Metadata};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::ValueEnum;

/// The file that lists the image's layers, one path per line. Relative to cargo's target directory.
const LIST: &str = "lab/image";

/// The same with Pacemaker and Patroni installed.
const LIST_WITH_RIVALS: &str = "lab/image-with-rivals";

/// The same with libvirt and QEMU.
const LIST_WITH_LIBVIRT: &str = "lab/image-with-libvirt";

/// Debian 13 with Docker and Podman.
const LIST_WITH_DOCKER: &str = "lab/image-with-docker";

/// The file with the path of the kernel directory, for hosts that run their own kernel.
const KERNEL: &str = "lab/kernel";

/// The distribution whose habits the hosts have. They are made from Debian's packages, and ours are not installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum HostProfile {
    /// netplan with systemd-networkd, ufw, needrestart, unattended-upgrades and the Rust coreutils.
    Ubuntu,
    /// NetworkManager, firewalld and dnf, without dpkg.
    EnterpriseLinux,
}

/// Finds the folder with kernel, initrd and modules.
pub(crate) fn find_kernel() -> Result<PathBuf> {
    let list =
        beside(&std::env::current_exe()?, KERNEL).context("there is no kernel; run: cargo xtask lab --kernel")?;
    Ok(fs::read_to_string(list)?.trim().into())
}

/// Finds the layers: `$LAB_IMAGE` names the list, otherwise it is next to the build of this program.
pub(crate) fn find() -> Result<Vec<PathBuf>> {
    let list = match std::env::var_os("LAB_IMAGE") {
        Some(path) => PathBuf::from(path),
        None => beside(&std::env::current_exe()?, LIST)
            .context("there is no image for the hosts yet; run: cargo xtask image")?,
    };
    read(&list)
}

/// Finds the layers of the image that has other cluster managers.
pub(crate) fn find_with_rivals() -> Result<Vec<PathBuf>> {
    let missing = "there is no image with Pacemaker yet; run: cargo xtask test --capability take-over";
    read(&beside(&std::env::current_exe()?, LIST_WITH_RIVALS).context(missing)?)
}

/// Finds the layers of the image that can run virtual machines.
pub(crate) fn find_with_libvirt() -> Result<Vec<PathBuf>> {
    let missing = "there is no image with libvirt yet; run: cargo xtask lab guests";
    read(&beside(&std::env::current_exe()?, LIST_WITH_LIBVIRT).context(missing)?)
}

/// Finds the layers of the image that can run containers.
pub(crate) fn find_with_docker() -> Result<Vec<PathBuf>> {
    let missing = "there is no image with Docker yet; run: cargo xtask lab compose";
    read(&beside(&std::env::current_exe()?, LIST_WITH_DOCKER).context(missing)?)
}

/// Finds the layers of the image of a profile.
pub(crate) fn find_like(profile: HostProfile) -> Result<Vec<PathBuf>> {
    let name = match profile {
        HostProfile::Ubuntu => "ubuntu",
        HostProfile::EnterpriseLinux => "enterprise-linux",
    };
    let missing = || format!("there is no image like {name} yet; run: cargo xtask image --like {name}");
    read(&beside(&std::env::current_exe()?, &format!("{LIST}-like-{name}")).with_context(missing)?)
}

/// Finds the layers of the image that has the package of an earlier release instead of ours.
pub(crate) fn find_with_release(commit: &str) -> Result<Vec<PathBuf>> {
    let missing = || format!("there is no image with {commit} yet; run: cargo xtask bench failover --release {commit}");
    read(&beside(&std::env::current_exe()?, &format!("{LIST}-of-{commit}")).with_context(missing)?)
}

fn read(list: &Path) -> Result<Vec<PathBuf>> {
    let text = fs::read_to_string(list).with_context(|| format!("cannot read {}", list.display()))?;
    let layers: Vec<PathBuf> = text.lines().map(PathBuf::from).collect();
    if let Some(missing) = layers.iter().find(|layer| !layer.is_dir()) {
        bail!("{} names {}, which does not exist; run: cargo xtask image", list.display(), missing.display());
    }
    Ok(layers)
}

fn beside(program: &Path, list: &str) -> Option<PathBuf> {
    program.ancestors().skip(1).map(|folder| folder.join(list)).find(|path| path.is_file())
}

/// Whether a path exists in the image.
pub fn image_has(path: impl AsRef<Path>) -> bool {
    find().is_ok_and(|layers| look_up(&layers, path.as_ref()).is_some())
}

/// Locks the layers against removal for as long as the files are open.
pub(crate) fn lock(layers: &[PathBuf]) -> Result<Vec<File>> {
    let lock = |layer: &PathBuf| {
        let folder = File::open(layer).with_context(|| format!("cannot open {}", layer.display()))?;
        folder.lock_shared()?;
        Ok(folder)
    };
    layers.iter().map(lock).collect()
}

/// Looks up a path in the image; returns its location and metadata.
pub(crate) fn look_up(layers: &[PathBuf], path: &Path) -> Option<(PathBuf, Metadata)> {
    let inner = path.strip_prefix("/").unwrap_or(path);
    layers.iter().map(|layer| layer.join(inner)).find_map(|at| fs::symlink_metadata(&at).ok().map(|found| (at, found)))
}
