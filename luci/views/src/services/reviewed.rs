//! The forms of Compose applications and replicated folders. They share one page: entries, a review, and a button that
//! accepts it.

use askama::Template;
use backend::language::filters;
use model::conf::services::compose::Application;
use model::conf::services::service_files::write_paths;
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;

use super::databases::{ReviewPart, field};
use crate::Shell;
use crate::components::fields::{Field, Widget};
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;

const DATA: &[(&str, &str)] =
    &[("replicated", "Replicated between two nodes"), ("shared", "On a file system that all nodes mount")];
const IMAGES: &[(&str, &str)] = &[
    ("pull", "Pull and build new ones"),
    ("local", "Those that the owner has now"),
    ("former", "Those before the last update"),
    ("same", "The same ones, without a restart"),
];
pub(super) const FILES_HELP: &str = "Full paths of files or folders, separated by commas.";
pub(super) const FILES_FROM_HELP: &str = "Choose a node if the nodes have different settings.";
pub(super) const SPACE_HELP: &str =
    "NODE/GROUP, NODE/DISK or NODE/file. Default: a volume group with room, else an empty disk, else a file.";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    AddApplication,
    UpdateApplication,
    RemoveApplication,
    AddFolder,
    GrowFolder,
    RemoveFolder,
    SyncFiles,
}

impl Form {
    /// The last part of its path.
    pub fn name(self) -> &'static str {
        match self {
            Self::AddApplication => "add-application",
            Self::UpdateApplication => "update-application",
            Self::RemoveApplication => "remove-application",
            Self::AddFolder => "add-folder",
            Self::GrowFolder => "grow-folder",
            Self::RemoveFolder => "remove-folder",
            Self::SyncFiles => "sync-files",
        }
    }

    pub fn parse(name: &str) -> Option<Self> {
        let all = [
            Self::AddApplication,
            Self::UpdateApplication,
            Self::RemoveApplication,
            Self::AddFolder,
            Self::GrowFolder,
            Self::RemoveFolder,
            Self::SyncFiles,
        ];
        all.into_iter().find(|form| form.name() == name)
    }

    pub fn introduction(self) -> &'static str {
        match self {
            Self::AddApplication => {
                "Start the project with docker compose up on one node. The cluster takes it over, with its data and \
                    images. Your Compose file is not changed."
            }
            Self::UpdateApplication => "Every node gets the images before the containers restart.",
            Self::RemoveApplication => {
                "The service leaves the cluster. One node runs its containers, with all their data."
            }
            Self::AddFolder => "Two nodes get a replica of the folder. A write is complete when both have it.",
            Self::GrowFolder => "The service keeps running. A folder cannot shrink.",
            Self::RemoveFolder => "One node keeps the files in a plain folder. The service then runs only there.",
            Self::SyncFiles => {
                "The files of one node are copied to all others, which keep the replaced files as a version. From then \
                    on, changes on the owner reach the failover nodes automatically. No server is reloaded."
            }
        }
    }

    /// The entries that are shown at once, and those under *Advanced*.
    pub fn entries(self) -> [&'static [&'static str]; 2] {
        match self {
            Self::AddApplication => [
                &["name", "directory", "address", "data", "size"],
                &["probe_port", "source", "port", "needed", "local", "store", "space", "erase"],
            ],
            Self::UpdateApplication => [&["project", "images"], &[]],
            Self::RemoveApplication => [&["project"], &[]],
            Self::AddFolder => [&["name", "mountpoint", "size"], &["source", "space", "erase"]],
            Self::GrowFolder => [&["size"], &[]],
            Self::RemoveFolder => [&[], &[]],
            Self::SyncFiles => [&["paths", "from", "version"], &["except", "also"]],
        }
    }
}

/// The options for the node whose data or files are copied.
pub fn source_nodes(conf: &Conf) -> Vec<(String, Text)> {
    let nodes = conf.nodes.iter().map(|node| (node.name.to_string(), node.name.as_str().into()));
    [(String::new(), "automatic".into())].into_iter().chain(nodes).collect()
}

/// A form, and what it is about.
#[derive(Debug)]
pub struct FormSubject {
    pub form: Form,
    pub service: ServiceName,
    pub folder: String,
}

impl FormSubject {
    pub fn heading(&self) -> Text {
        let name = self.service.bare();
        let folder = &self.folder;
        match self.form {
            Form::AddApplication => "Compose application".into(),
            Form::UpdateApplication => sentence!("Update {name}", name).into(),
            Form::RemoveApplication => sentence!("Hand {name} back to Compose", name).into(),
            Form::AddFolder => sentence!("Add a replicated folder to {name}", name).into(),
            Form::GrowFolder => sentence!("Grow the folder {folder}", folder).into(),
            Form::RemoveFolder => sentence!("Stop replicating the folder {folder}", folder).into(),
            Form::SyncFiles => sentence!("Synchronize the files of {name}", name).into(),
        }
    }

    /// The nodes to choose from. Two nodes need no choice.
    pub fn nodes(&self, conf: &Conf) -> Vec<NodeName> {
        let asks = conf.nodes.len() > 2 && matches!(self.form, Form::AddApplication | Form::AddFolder);
        conf.nodes.iter().filter(|_| asks).map(|node| node.name.clone()).collect()
    }

    /// The main and the advanced fields. `sent` reads a field of a submitted form.
    pub fn fields(&self, conf: &Conf, sent: impl Fn(&str) -> Option<String>) -> [Vec<Field>; 2] {
        // The list of versions chooses the version.
        let is_shown = |name: &&&str| **name != "version" && (**name != "project" || self.projects(conf).len() > 1);
        self.form
            .entries()
            .map(|names| names.iter().filter(is_shown).map(|name| self.field(name, conf, sent(name))).collect())
    }

    fn projects(&self, conf: &Conf) -> Vec<String> {
        conf.service(&self.service).into_iter().flat_map(Application::all_of).map(|it| it.project).collect()
    }

    fn field(&self, name: &str, conf: &Conf, sent: Option<String>) -> Field {
        let is_folder = self.form == Form::AddFolder;
        let declared =
            conf.service(&self.service).filter(|_| name == "except").and_then(|it| write_paths(&it.files.except));
        let value = sent
            .or(declared)
            .unwrap_or_else(|| if is_folder && name == "name" { self.service.bare().into() } else { String::new() });
        let text = |label: &str, help, example| field(name, label, (help, example), value.clone());
        let needed = |label: &str, help, example| Field { required: true, ..text(label, help, example) };
        match name {
            "name" if is_folder => needed("Name", "", ""),
            "name" => {
                needed("Service name", "A new name, or the name of an existing application to add the project to.", "")
            }
            "directory" => {
                needed("Directory", "The folder with the Compose file, or with several running projects.", "/srv/shop")
            }
            "mountpoint" => needed("Mount point", "The files that are there now are copied.", "/srv/shop"),
            "probe_port" => text("Probe port", super::databases::PROBE_HELP, "8008"),
            "address" => text(
                "IP address",
                "The floating IP of the application. Not needed if you add the project to an existing application.",
                "192.0.2.80/24",
            ),
            "needed" => text(
                "Containers that clients need",
                "Only their failure moves the service. The preview shows the default.",
                "web,db",
            ),
            "project" => {
                let all = (self.form == Form::RemoveApplication).then(|| (String::new(), "all".into()));
                let each = self.projects(conf).into_iter().map(|name| (name.clone(), name.into()));
                let choices = all.into_iter().chain(each).collect();
                Field { widget: Widget::Options, choices, ..text("Project", "", "") }
            }
            "data" => Field { widget: Widget::Choice(DATA), ..text("Where is the data?", "", "") },
            "images" => Field { widget: Widget::Choice(IMAGES), ..text("Images", "", "") },
            "size" if self.form == Form::GrowFolder => needed("New size", "", "40G"),
            "size" => {
                Field { required: is_folder, ..text("Size of the replicated folder", "It can grow later.", "20G") }
            }
            "paths" => text("Additional files to synchronize", FILES_HELP, ""),
            "except" => text("Exceptions", "Paths or names that stay on each node.", "*.local"),
            "also" => {
                text("Files that contain a node name", "Files to synchronize even though they contain a node name.", "")
            }
            "source" | "from" => {
                let (label, help) =
                    if name == "from" { ("Use the files of", FILES_FROM_HELP) } else { ("Use the data of", "") };
                Field { widget: Widget::Options, choices: source_nodes(conf), ..text(label, help, "") }
            }
            "port" => text("Port", "The client check connects to it. Default: a published port.", ""),
            "local" => text("Data that stays on each node", "Paths and external volumes outside of the directory.", ""),
            "store" => text(
                "Store for the volumes",
                "With shared data: a folder outside of the directory that all nodes mount.",
                "",
            ),
            "space" => text("Space for the replicas", SPACE_HELP, ""),
            _ => text("Disks to erase", "Type the ID of each disk whose data may be erased.", ""),
        }
    }
}

#[derive(Debug, Template)]
#[template(path = "services/reviewed.html")]
pub struct ReviewedPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub subject: FormSubject,
    /// The paths of the form, and of *Cancel*.
    pub action: String,
    pub back: String,
    pub fields: Vec<Field>,
    pub more: Vec<Field>,
    /// Each node, and whether it is chosen.
    pub nodes: Vec<(bool, NodeName)>,
    /// Of synchronized files: each path and whether it is chosen, and the version to restore.
    pub paths: Vec<(String, bool)>,
    pub version: String,
    pub review: Option<ReviewPart>,
    pub errors: FormErrors,
}
