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

impl FilesCard {
    pub fn time(kept: &StoredFileVersion) -> String {
        clock::text(clock::ms(kept.version.at))
    }
}
