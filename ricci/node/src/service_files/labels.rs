//! The SELinux labels of the paths that a change creates. They get those of the policy, as after `restorecon`. In a
//! folder that an administrator has labeled with `chcon`, they keep the label that they inherit from it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use machine::selinux;

/// Each new path, with the nearest folder above it that existed before.
#[derive(Debug, Default)]
pub(super) struct NewPaths(BTreeMap<String, String>);

impl NewPaths {
    /// Called before the change. The folders that it creates on the way to these paths are new, too.
    pub(super) fn find<'a>(root: &Path, created: impl Iterator<Item = &'a str>) -> Self {
        let mut all = BTreeMap::new();
        for path in created.map(|path| root.join(path.trim_start_matches('/'))) {
            let Some(folder) = path.ancestors().skip(1).find(|folder| folder.is_dir()) else { continue };
            for new in path.ancestors().take_while(|new| *new != folder) {
                all.insert(new.to_string_lossy().into_owned(), folder.to_string_lossy().into_owned());
            }
        }
        Self(all)
    }

    fn outside(&self, folders: &BTreeSet<&str>) -> Vec<&str> {
        self.0.iter().filter(|(_, folder)| !folders.contains(folder.as_str())).map(|(path, _)| path.as_str()).collect()
    }

    pub(super) fn label(&self) -> io::Result<()> {
        if !selinux::is_enabled() {
            return Ok(());
        }
        let folders: BTreeSet<&str> = self.0.values().map(String::as_str).collect();
        selinux::restore_labels(&self.outside(&selinux::with_own_label(&Vec::from_iter(folders))?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_folders_on_the_way_are_labeled_but_nothing_in_a_folder_with_its_own_label() {
        let root = tempfile::tempdir().unwrap();
        let full = |path: &str| format!("{}{path}", root.path().display());
        std::fs::create_dir_all(full("/srv/own")).unwrap();
        let new = NewPaths::find(root.path(), ["/srv/shop/www/index.html", "/srv/own/a/b"].into_iter());
        let expected = ["/srv/shop", "/srv/shop/www", "/srv/shop/www/index.html"].map(full);
        assert_eq!(new.outside(&[full("/srv/own").as_str()].into()), expected);
    }
}
