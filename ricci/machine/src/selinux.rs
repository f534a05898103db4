//! SELinux on this machine: its mode, its booleans, and the labels of files. Without SELinux, nothing has a label.
//! Every function blocks.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::Stdio;

use rustix::fs::{self, XattrFlags};
use rustix::io::Errno;

use crate::process::inheriting;

const LABEL: &str = "security.selinux";
const LABEL_BYTES_MAX: usize = 4096;
const MODE: &str = "/sys/fs/selinux/enforce";
/// So many paths fit into one command line.
const PATHS_PER_RUN: usize = 200;
const RESTORECON_LIMIT_S: &str = "30";

/// The rule of is_selinux_enabled(3). Debian's kernel has SELinux without a policy or tools when AppArmor is off.
pub fn is_enabled() -> bool {
    [MODE, "/etc/selinux/config"].into_iter().all(|path| Path::new(path).exists())
}

pub fn is_enforcing() -> bool {
    is_enabled() && std::fs::read_to_string(MODE).is_ok_and(|mode| mode.trim() == "1")
}

/// Whether the policy has this boolean, and it is on. Its file has the present value, and then the pending one.
pub fn is_on(boolean: &str) -> bool {
    std::fs::read_to_string(format!("/sys/fs/selinux/booleans/{boolean}")).is_ok_and(|values| values.starts_with('1'))
}

/// The type in the label of a file, such as `nfs_t`.
pub fn type_of(path: &Path) -> Option<String> {
    let mut label = [0; LABEL_BYTES_MAX];
    let length = fs::getxattr(path, LABEL, &mut label[..]).ok()?;
    Some(String::from_utf8_lossy(&label[..length]).split(':').nth(2)?.to_owned())
}

pub fn set_type(path: &Path, name: &str) -> io::Result<()> {
    if !is_enabled() {
        return Ok(());
    }
    Ok(fs::lsetxattr(path, LABEL, format!("system_u:object_r:{name}:s0\0").as_bytes(), XattrFlags::empty())?)
}

fn label_of(file: impl AsFd) -> Option<Vec<u8>> {
    let mut label = [0; LABEL_BYTES_MAX];
    let length = fs::fgetxattr(file, LABEL, &mut label[..]).ok()?;
    Some(label[..length].to_vec())
}

/// Gives a file the label of the file that it will replace.
pub fn copy_label(from: impl AsFd, to: impl AsFd) -> io::Result<()> {
    let Some(label) = label_of(from).filter(|label| label_of(&to).as_ref() != Some(label)) else { return Ok(()) };
    match fs::fsetxattr(to, LABEL, &label, XattrFlags::empty()) {
        // The mount has one label for all files, or the policy no longer has this one.
        Err(Errno::NOTSUP | Errno::INVAL) => Ok(()),
        result => Ok(result?),
    }
}

fn restorecon(options: &[&str], paths: &[&str]) -> io::Result<String> {
    let mut output = String::new();
    for paths in paths.chunks(PATHS_PER_RUN) {
        let arguments = [&[RESTORECON_LIMIT_S, "restorecon", "-i"], options, &["--"], paths].concat();
        let ended = inheriting::blocking_output("timeout", &arguments, Stdio::piped())?;
        if !ended.status.success() {
            let cause = String::from_utf8_lossy(&ended.stderr);
            return Err(io::Error::other(format!("restorecon failed ({}): {}", ended.status, cause.trim())));
        }
        output += &String::from_utf8_lossy(&ended.stdout);
    }
    Ok(output)
}

/// Gives these paths the labels that the policy has for them.
pub fn restore_labels(paths: &[&str]) -> io::Result<()> {
    restorecon(&[], paths).map(drop)
}

/// Those of the paths that have another label than the policy has for them, for example after `chcon`.
pub fn with_own_label<'a>(paths: &[&'a str]) -> io::Result<BTreeSet<&'a str>> {
    let output = restorecon(&["-n", "-v"], paths)?;
    Ok(paths.iter().copied().filter(|path| output.contains(&format!("Would relabel {path} from "))).collect())
}
