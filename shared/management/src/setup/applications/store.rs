//! Where the volumes of a project can be, out of the reach of deployments. Asks no node.

use std::path::Path;

use model::conf::services::compose::{Application, NO_STORE, is_apart, store_beside};
use model::conf::services::prerequisites::Prerequisite;
use model::conf::types::Service;
use model::sentence;
use model::sentence::Sentence;

use super::input::values;
use crate::setup::databases::Invalid;
use crate::setup::databases::input::{bare, invalid};
use crate::setup::folders::{check_mountpoint, clean_path};

/// Reads the entry `store`.
pub fn parse(text: &str, directory: &str) -> Result<Option<String>, Invalid> {
    let store = match bare(text) {
        "" => return Ok(None),
        text if text.eq_ignore_ascii_case(NO_STORE) => return Ok(Some(NO_STORE.to_owned())),
        text => clean_path(text),
    };
    let overlap = (!is_apart(Path::new(&store), Path::new(directory))).then(overlap_text);
    check_mountpoint(&store).or(overlap).map_or(Ok(Some(store)), |text| Err(invalid("store", text)))
}

pub fn overlap_text() -> Sentence {
    sentence!(
        "enter the full path of a folder that is outside of the project directory and is not one of its parent \
         folders"
    )
}

/// The mount points of the DRBD resources of a service.
fn replicated(service: &Service) -> impl Iterator<Item = &String> {
    service.prerequisites.iter().filter_map(|it| match it {
        Prerequisite::Folder { mountpoint, .. } => mountpoint.as_ref(),
        Prerequisite::Application { .. } => None,
    })
}

/// The store of the replicated folder that has this directory.
pub fn of_folder(service: &Service, directory: &str) -> Option<String> {
    replicated(service).find(|it| Path::new(directory).starts_with(it)).map(|it| store_beside(it))
}

/// Whether the path is on a file system that the service mounts. Only its owner has that.
pub fn follows(service: &Service, path: &str) -> bool {
    values(service, "mountpoint").any(|it| Path::new(path).starts_with(it))
        || replicated(service).any(|it| store_beside(it) == path)
}

/// The store beside the outermost project of the service that has this directory.
pub fn beside_projects(service: &Service, directory: &str) -> String {
    let above = Application::all_of(service).map(|it| it.directory).filter(|it| Path::new(directory).starts_with(it));
    store_beside(above.min().as_deref().unwrap_or(directory))
}

pub fn exposed_text(application: &Application) -> Sentence {
    let name = &application.project;
    let path = application.without_store().data_folder();
    sentence!(
        "Deploying the application can delete the volumes of {name}, because they are stored in {path}",
        name,
        path
    )
}

pub fn backup_text(application: &Application) -> Option<Sentence> {
    let store = application.store_path()?;
    let directory = &application.directory;
    Some(sentence!(
        "Add {store} to your backups, because a backup of {directory} alone will not include the Docker volumes",
        store,
        directory
    ))
}
