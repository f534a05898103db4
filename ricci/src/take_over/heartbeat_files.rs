//! Reads the configuration of Heartbeat on this node for an import. The file names are fixed, and `authkeys` is never
//! read.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use imports::BYTES_MAX;
use imports::heartbeat::HeartbeatFiles;
use machine::atomic_files::{self, off_loop};
use management::wire::api::ProblemCode;
use model::sentence;

use super::text_of;
use crate::http::problem::ApiError;

/// Installation prefixes of packages and of builds from source.
const PREFIXES: [&str; 2] = ["/", "/usr/local"];

pub(crate) async fn read() -> Result<HeartbeatFiles, ApiError> {
    off_loop(|| read_first(&PREFIXES.map(Path::new))).await
}

/// Reads the first installation that has an `ha.cf`.
fn read_first(prefixes: &[&Path]) -> Result<HeartbeatFiles, ApiError> {
    let Some(prefix) = prefixes.iter().find(|prefix| prefix.join("etc/ha.d/ha.cf").is_file()) else {
        let text = "this node has no ha.cf in /etc/ha.d or /usr/local/etc/ha.d; choose a node of the Heartbeat cluster";
        return Err(ApiError::new(ProblemCode::NotFound, text));
    };
    let keys = fs::metadata(prefix.join("etc/ha.d/authkeys")).ok();
    let text = |names: &[&str]| {
        let found = names.iter().map(|name| prefix.join(name)).find(|path| path.is_file());
        found.map_or(Ok(String::new()), |path| read_text(&path, keys.as_ref()))
    };
    Ok(HeartbeatFiles {
        ha_cf: text(&["etc/ha.d/ha.cf"])?,
        haresources: text(&["etc/ha.d/haresources"])?,
        ldirectord_cf: text(&["etc/ha.d/ldirectord.cf", "etc/ha.d/conf/ldirectord.cf"])?,
        cib_xml: text(&["var/lib/heartbeat/crm/cib.xml"])?,
    })
}

fn read_text(path: &Path, keys: Option<&Metadata>) -> Result<String, ApiError> {
    let file = fs::metadata(path).map_err(|error| ApiError::internal(&error))?;
    if keys.is_some_and(|keys| (keys.dev(), keys.ino()) == (file.dev(), file.ino())) {
        return Err(ApiError::refused(sentence!(
            "{path} is a link to the Heartbeat key file authkeys, which must stay secret; remove the link",
            path = path.to_string_lossy()
        )));
    }
    if usize::try_from(file.len()).unwrap_or(usize::MAX) > BYTES_MAX {
        return Err(ApiError::refused(sentence!(
            "the file {path} is larger than {max} KiB",
            path = path.to_string_lossy(),
            max = BYTES_MAX / 1024
        )));
    }
    text_of(path, &atomic_files::read(path)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn installation() -> tempfile::TempDir {
        let prefix = tempfile::tempdir().unwrap();
        let folder = prefix.path().join("etc/ha.d");
        fs::create_dir_all(folder.join("conf")).unwrap();
        for (name, text) in [("ha.cf", "node a"), ("authkeys", "1 sha1 key"), ("conf/ldirectord.cf", "fork=no")] {
            fs::write(folder.join(name), text).unwrap();
        }
        prefix
    }

    #[test]
    fn first_installation_is_read_without_authkeys() {
        let (empty, prefix) = (tempfile::tempdir().unwrap(), installation());
        let expected = HeartbeatFiles { ha_cf: "node a".into(), ldirectord_cf: "fork=no".into(), ..Default::default() };
        assert_eq!(read_first(&[empty.path(), prefix.path()]).unwrap(), expected);
        assert_eq!(read_first(&[empty.path()]).unwrap_err().code(), ProblemCode::NotFound);
    }

    #[test]
    fn large_files_and_links_to_authkeys_are_refused() {
        let prefix = installation();
        let file = prefix.path().join("etc/ha.d/haresources");
        fs::write(&file, vec![b'#'; BYTES_MAX + 1]).unwrap();
        assert!(read_first(&[prefix.path()]).unwrap_err().told().contains("larger than 64 KiB"));
        fs::remove_file(&file).unwrap();
        std::os::unix::fs::symlink("authkeys", &file).unwrap();
        assert!(read_first(&[prefix.path()]).unwrap_err().told().contains("key file authkeys"));
    }
}
