//! The documents that the packages install. They keep their paths below /usr/share/doc/PACKAGE, so that the links
//! between them work.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;

use crate::run;

pub(super) const PACKAGES: [&str; 2] = ["luci", "ricci"];

/// Those of them that are not in `docs`. luci.spec lists them, too.
const AT_THE_TOP: [&str; 5] = ["README.md", "README.zh-CN.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"];
const FOLDERS: [&str; 5] = ["docs", "docs/guides", "docs/explanations", "docs/reference", "docs/images"];

/// Paths from the root of the project.
pub(super) fn files() -> Result<Vec<PathBuf>> {
    let mut files = Vec::from(AT_THE_TOP.map(PathBuf::from));
    for folder in FOLDERS {
        for entry in fs::read_dir(run::root().join(folder))? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                files.push(PathBuf::from(folder).join(entry.file_name()));
            }
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn installed_documents_link_only_to_installed_files() {
        let installed: Vec<PathBuf> =
            files().unwrap().iter().map(|file| run::root().join(file).canonicalize().unwrap()).collect();
        let mut dead = Vec::new();
        for page in installed.iter().filter(|file| file.extension().is_some_and(|ending| ending == "md")) {
            let text = fs::read_to_string(page).unwrap();
            let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
            for target in targets.filter(|target| !target.is_empty() && !target.contains("://")) {
                if !page.with_file_name(target).canonicalize().is_ok_and(|file| installed.contains(&file)) {
                    dead.push(format!("{}: {target}", page.display()));
                }
            }
        }
        assert!(installed.len() > 100 && dead.is_empty(), "{dead:#?}");
    }
}
