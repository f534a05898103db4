//! What a service needs on its node, and the attributes in which nodes report whether they have it.

use serde::{Deserialize, Serialize};

use super::compose::Application;
use crate::conf::types::Resource;

const FOLDER_PREFIX: &str = "#folder-";
const APPLICATION_PREFIX: &str = "#compose-";

/// What a service needs on its node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Prerequisite {
    /// `<drbd>`, with the name of its DRBD resource and the mount point of its first file system.
    Folder { name: String, mountpoint: Option<String> },
    /// `<compose>`.
    Application { project: String },
}

pub fn folder_attribute(name: &str) -> String {
    format!("{FOLDER_PREFIX}{name}")
}

pub fn application_attribute(project: &str) -> String {
    format!("{APPLICATION_PREFIX}{project}")
}

impl Prerequisite {
    /// Those of a tree of resources.
    pub fn all_of(tree: &[Resource]) -> Vec<Self> {
        tree.iter()
            .flat_map(|resource| Self::of(resource).into_iter().chain(Self::all_of(&resource.children)))
            .collect()
    }

    fn of(resource: &Resource) -> Option<Self> {
        if resource.kind != "drbd" {
            return Application::of(resource).map(|it| Self::Application { project: it.project });
        }
        let mountpoint = resource.children.iter().find_map(|child| child.attributes.get("mountpoint")).cloned();
        Some(Self::Folder { name: resource.attributes.get("resource")?.trim().to_owned(), mountpoint })
    }

    pub fn attribute(&self) -> String {
        match self {
            Self::Folder { name, .. } => folder_attribute(name),
            Self::Application { project } => application_attribute(project),
        }
    }
}
