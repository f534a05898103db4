//! The files that follow a service, with their versions, on its page.

use askama::Template;
use backend::clock;
use backend::language::filters;
use procedures::service_files::{FileVersions, StoredFileVersion};

#[derive(Debug, Template)]
#[template(path = "services/files.html")]
pub struct FilesCard {
    pub found: FileVersions,
    /// Of the service.
    pub path: String,
    pub administrator: bool,
}

/// `2` for the ID `2-80789400`.
pub fn version_number(id: &str) -> &str {
    id.split('-').next().unwrap_or(id)
}

impl FilesCard {
    pub fn number(kept: &StoredFileVersion) -> &str {
        version_number(&kept.version.id)
    }

    /// Whether every node that has answered uses this version, so that there is nothing to restore.
    pub fn is_current(&self, kept: &StoredFileVersion) -> bool {
        let mut others = self.found.versions.iter().filter(|other| other.version.id != kept.version.id);
        !kept.current_on.is_empty() && others.all(|other| other.current_on.is_empty())
    }

    pub fn time(kept: &StoredFileVersion) -> String {
        clock::text(clock::ms(kept.version.at))
    }
}
