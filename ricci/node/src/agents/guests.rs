//! Finds the definition of a virtual machine on this node.
//!
//! Used by `rgmanager` and `validation` before VirtualDomain runs: cluster.conf may contain several folders.

use std::collections::BTreeMap;
use std::path::Path;

/// VirtualDomain's name for the file.
const PARAMETER: &str = "config";

/// Selects the first of these files that exists. If none does, the parameter is unchanged and the agent reports the
/// error.
pub async fn choose_definition(files: &[String], parameters: &mut BTreeMap<String, String>) {
    if files.is_empty() {
        return;
    }
    let files = files.to_vec();
    // The folder may be on a file server that does not respond.
    let found = tokio::task::spawn_blocking(move || files.into_iter().find(|file| Path::new(file).is_file())).await;
    if let Ok(Some(file)) = found {
        parameters.insert(PARAMETER.to_owned(), file);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_definition_that_exists_is_used() {
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str| folder.path().join(name).to_string_lossy().into_owned();
        std::fs::write(folder.path().join("guest"), "<domain/>").unwrap();
        let mut parameters = BTreeMap::from([("config".to_owned(), "/first".to_owned())]);
        choose_definition(&[file("none")], &mut parameters).await;
        assert_eq!(parameters["config"], "/first");
        choose_definition(&[file("none"), file("guest"), file("guest.xml")], &mut parameters).await;
        assert_eq!(parameters["config"], file("guest"));
    }
}
