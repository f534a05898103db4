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
    ("pull", "Pull and build new images"),
    ("local", "The images already on the node that runs the service"),
    ("former", "The images from before the last update"),
    ("same", "The current images, without a restart"),
];
pub(super) const FILES_HELP: &str = "Full paths of files or folders, separated by commas.";
pub(super) const FILES_FROM_HELP: &str =
    "If the configuration files differ between nodes, choose the node to copy them from.";
pub(super) const SPACE_HELP: &str = "Where each node stores its copy of the replicated folder: NODE/GROUP (an LVM \
    volume group), NODE/DISK or NODE/file. By default, a node uses a volume group with enough free space if it has \
    one, otherwise an empty disk, otherwise a file.";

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
                "First start your Compose project on one node with docker compose up. The cluster then takes \
                     over the project with its data and images, without changing your Compose file."
            }
            Self::UpdateApplication => "The images are copied to every node before the containers restart.",
            Self::RemoveApplication => {
                "The cluster stops managing this service. Its containers then run on a single node, with all \
                     their data."
            }
            Self::AddFolder => {
                "The folder is mirrored between two nodes. A write completes only when both nodes have stored it."
            }
            Self::GrowFolder => "The service keeps running while the folder grows. You cannot shrink the folder later.",
            Self::RemoveFolder => {
                "Replication stops, and the files remain in an ordinary directory on one node. The service \
                     can then run only on that node."
            }
            Self::SyncFiles => {
                "The files are copied from one node to all others without reloading any server, and each node \
                     keeps a backup of the files that are replaced. From then on, changes on the node that runs \
                     the service are copied to the failover nodes automatically."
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
            "name" => needed(
                "Service name",
                "Enter a name for a new service, or the name of an existing application to which this Compose \
                     project should be added.",
                "",
            ),
            "directory" => needed(
                "Directory",
                "The folder that contains the Compose file, or a folder that contains several running Compose \
                     projects.",
                "/srv/shop",
            ),
            "mountpoint" => needed(
                "Mount point",
                "Existing files in this directory are copied into the replicated folder.",
                "/srv/shop",
            ),
            "probe_port" => text("Probe port", super::databases::PROBE_HELP, "8008"),
            "address" => text(
                "IP address",
                "The floating IP of the application. Not needed if you add the project to an existing application.",
                "192.0.2.80/24",
            ),
            "needed" => text(
                "Containers that clients need",
                "Only a failure of one of the containers listed here makes the service fail over. If you \
                     leave this empty, the preview shows which containers are chosen.",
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
            "size" => Field {
                required: is_folder,
                ..text("Size of the replicated folder", "You can increase the size later.", "20G")
            },
            "paths" => text("Additional files to synchronize", FILES_HELP, ""),
            "except" => text(
                "Exceptions",
                "Paths or file names that are not synchronized, so that each node keeps its own version.",
                "*.local",
            ),
            "also" => text(
                "Files that contain a node name",
                "Files that contain the name of a node are normally not synchronized. List any that should be \
                     synchronized anyway.",
                "",
            ),
            "source" | "from" => {
                let (label, help) =
                    if name == "from" { ("Use the files of", FILES_FROM_HELP) } else { ("Use the data of", "") };
                Field { widget: Widget::Options, choices: source_nodes(conf), ..text(label, help, "") }
            }
            "port" => text(
                "Port",
                "The client check connects to this port. Default: one of the ports that the containers publish.",
                "",
            ),
            "local" => text(
                "Data that stays on each node",
                "List the external Docker volumes and the paths outside the application directory whose data \
                     should stay on each node when the service moves.",
                "",
            ),
            "store" => text(
                "Directory for Docker volumes",
                "If the application's data is on a shared file system, enter a directory for its Docker \
                     volumes. The directory must be mounted on all nodes and be outside the application \
                     directory.",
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
