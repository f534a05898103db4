//! Reads the configuration of Pacemaker on this node for an import. Pacemaker saves its CIB after every change, so the
//! file is current whether or not it runs. The file names are fixed, and no key is read.

use std::fs;
use std::path::Path;

use imports::pacemaker::{PacemakerFiles, without_status};
use machine::atomic_files::{self, off_loop};
use management::wire::api::ProblemCode;
use model::conf::BYTES_MAX;
use model::sentence;

use super::text_of;
use crate::http::problem::ApiError;

pub(crate) async fn read() -> Result<PacemakerFiles, ApiError> {
    off_loop(|| read_below(Path::new("/"))).await
}

fn read_below(root: &Path) -> Result<PacemakerFiles, ApiError> {
    let Some(cib) = read_text(&root.join("var/lib/pacemaker/cib/cib.xml"))? else {
        let text = "this node has no /var/lib/pacemaker/cib/cib.xml; choose a node of the Pacemaker cluster";
        return Err(ApiError::new(ProblemCode::NotFound, text));
    };
    let corosync_conf = read_text(&root.join("etc/corosync/corosync.conf"))?.unwrap_or_default();
    Ok(PacemakerFiles { cib_xml: without_status(&cib), corosync_conf })
}

/// `None`: there is no such file.
fn read_text(path: &Path) -> Result<Option<String>, ApiError> {
    let Ok(file) = fs::symlink_metadata(path) else { return Ok(None) };
    let shown = path.to_string_lossy();
    // The user hacluster owns the folder of the CIB, and a link could name any file that root can read.
    if !file.is_file() {
        return Err(ApiError::refused(sentence!("{path} is not a regular file; paste its text instead", path = shown)));
    }
    if usize::try_from(file.len()).unwrap_or(usize::MAX) > BYTES_MAX {
        let max = BYTES_MAX / 1024;
        return Err(ApiError::refused(sentence!("the file {path} is larger than {max} KiB", path = shown, max)));
    }
    atomic_files::read(path)?.map(|bytes| text_of(path, &bytes)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_cib_is_read_but_not_through_a_link() {
        let root = tempfile::tempdir().unwrap();
        let cib = root.path().join("var/lib/pacemaker/cib/cib.xml");
        fs::create_dir_all(cib.parent().unwrap()).unwrap();
        assert_eq!(read_below(root.path()).unwrap_err().code(), ProblemCode::NotFound);
        fs::write(&cib, "<cib><configuration></configuration><status><node_state/></status></cib>").unwrap();
        let files = read_below(root.path()).unwrap();
        assert_eq!((&*files.cib_xml, &*files.corosync_conf), ("<cib><configuration></configuration></cib>", ""));
        fs::rename(&cib, cib.with_file_name("other")).unwrap();
        std::os::unix::fs::symlink("other", &cib).unwrap();
        assert!(read_below(root.path()).unwrap_err().told().contains("not a regular file"));
    }
}
