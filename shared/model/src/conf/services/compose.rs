//! `<compose>`: a project of Docker Compose. Its agent gets the attributes as parameters, and reads them with the same
//! function.

use std::collections::BTreeMap;
use std::path::{Component, Path};
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::start_order;
use crate::conf::duration::{is_duration, parse_duration_s};
use crate::conf::types::{Resource, Service};

pub const ELEMENT: &str = "compose";

/// The repository of the tags that keep a node from pruning or replacing the images of an application.
pub const REPOSITORY: &str = "localhost/cluster";

/// The value of `needed` if no failure of a container is to move the service.
pub const NONE_NEEDED: &str = "none";

/// The value of `store` if the volumes are to stay in the directory.
pub const NO_STORE: &str = "none";

/// In the data folder.
pub const VOLUMES: &str = "volumes";

/// In the directory of a project without a store. Also the end of the name of a default store.
const OWN: &str = ".cluster";

/// As many digits as Docker shows.
const ID_DIGITS: usize = 12;
const REPAIRS_DEFAULT: u32 = 5;
const START_WAIT_DEFAULT_S: u64 = 3600;
/// The timeout of the agent is longer.
const START_WAIT_MAX_S: u64 = 12 * 3600;
/// A tag has at most 128 characters.
const TAG_STEM_MAX: usize = 100;

/// The short ID of an image for each service of the Compose file.
pub type Images = BTreeMap<String, String>;

/// How to run a project.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ComposeApplication")]
pub struct Application {
    pub directory: String,
    /// Contains only what Compose allows in the name of a project.
    pub project: String,
    /// Relative to the directory. Empty: Compose finds them.
    pub files: Vec<String>,
    pub env_files: Vec<String>,
    pub profiles: Vec<String>,
    /// A service without an entry uses the image that the Compose file names.
    pub images: Images,
    /// How often a container is started again within ten minutes.
    pub max_repairs: u32,
    /// The services of the Compose file that are never started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skip: Vec<String>,
    /// Those that run only after an update.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<String>,
    /// Those that clients need. Empty: derived from the Compose file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needed: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_wait_s: Option<u64>,
    /// The folder outside of the directory that has the volumes, or `none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
}

/// The default store of a directory, and the only one of a replicated folder.
pub fn store_beside(directory: &str) -> String {
    format!("{}{OWN}", directory.trim_end_matches('/'))
}

/// Whether `store` is a full path that neither contains the directory nor is in it.
pub fn is_apart(store: &Path, directory: &Path) -> bool {
    let is_full = store.is_absolute() && store.components().all(|it| it != Component::ParentDir);
    is_full && !store.starts_with(directory) && !directory.starts_with(store)
}

/// What Compose makes of a name, or of the last part of a path.
pub fn project_name(text: &str) -> String {
    let last = text.trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
    let plain: String = last.chars().filter(|it| it.is_ascii_alphanumeric() || matches!(it, '-' | '_')).collect();
    plain.trim_start_matches(['-', '_']).to_owned()
}

/// `sha256:…` as Docker shows it.
pub fn short_id(id: &str) -> String {
    id.rsplit(':').next().unwrap_or_default().chars().take(ID_DIGITS).collect()
}

/// `web=3f2a1b9c0d1e db=…`. `None` if an entry has another form.
pub fn read_images(text: &str) -> Option<Images> {
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
    let is_id = |id: &str| id.len() == ID_DIGITS && id.chars().all(|it| it.is_ascii_hexdigit());
    let entry = |word: &str| {
        let (name, id) = word.split_once('=').filter(|(name, id)| is_name(name) && is_id(id))?;
        Some((name.to_owned(), id.to_ascii_lowercase()))
    };
    text.split([' ', ',', '\t', '\r', '\n']).filter(|word| !word.is_empty()).map(entry).collect()
}

pub fn write_images(images: &Images) -> String {
    images.iter().map(|(name, id)| format!("{name}={id}")).collect::<Vec<_>>().join(" ")
}

impl Application {
    /// `Err`: the attribute that is not valid, and why.
    pub fn read(value: impl Fn(&str) -> Option<String>) -> Result<Self, (&'static str, &'static str)> {
        let text = |name: &str| value(name).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
        let list = |name: &str| -> Vec<String> {
            let all = text(name).unwrap_or_default();
            all.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
        };
        let directory = text("directory").unwrap_or_default().trim_end_matches('/').to_owned();
        if !directory.starts_with('/') {
            return Err(("directory", "enter the full path, for example /srv/data"));
        }
        let project = project_name(text("project").as_ref().unwrap_or(&directory));
        if project.is_empty() {
            return Err(("project", "use lowercase letters, digits, - and _"));
        }
        let images = read_images(&text("images").unwrap_or_default());
        let start_wait = text("start_wait");
        if start_wait.as_ref().is_some_and(|text| !is_duration(text) || parse_duration_s(text) > START_WAIT_MAX_S) {
            return Err(("start_wait", "enter a duration of at most 12 hours, for example 90m"));
        }
        let store = text("store").map(|it| it.trim_end_matches('/').to_owned());
        if store.as_ref().is_some_and(|it| it != NO_STORE && !is_apart(Path::new(it), Path::new(&directory))) {
            return Err((
                "store",
                "enter the full path of a folder that is outside of the project directory and is not one of its \
                 parent folders",
            ));
        }
        Ok(Self {
            store,
            skip: list("skip"),
            jobs: list("jobs"),
            needed: list("needed"),
            start_wait_s: start_wait.map(|text| parse_duration_s(&text)),
            files: list("files"),
            env_files: list("env_files"),
            profiles: list("profiles"),
            images: images
                .ok_or(("images", "enter SERVICE=ID for each image, with the 12 digits that Docker shows"))?,
            max_repairs: text("max_repairs").and_then(|text| text.parse().ok()).unwrap_or(REPAIRS_DEFAULT),
            directory,
            project,
        })
    }

    /// `None` for other types, and for attributes that are not valid.
    pub fn of(resource: &Resource) -> Option<Self> {
        (resource.kind == ELEMENT).then(|| Self::read(|name| resource.attributes.get(name).cloned()).ok())?
    }

    /// Those of a service, in start order.
    pub fn all_of(service: &Service) -> impl Iterator<Item = Self> {
        start_order::start_order(service).into_iter().filter_map(Self::of)
    }

    /// The attributes that differ from their defaults.
    pub fn attributes(&self) -> BTreeMap<String, String> {
        let project = if self.project == project_name(&self.directory) { "" } else { &self.project };
        let all = [
            ("directory", self.directory.clone()),
            ("project", project.to_owned()),
            ("files", self.files.join(",")),
            ("env_files", self.env_files.join(",")),
            ("profiles", self.profiles.join(",")),
            ("images", write_images(&self.images)),
            ("store", self.store.clone().unwrap_or_default()),
            ("skip", self.skip.join(",")),
            ("jobs", self.jobs.join(",")),
            ("needed", self.needed.join(",")),
            ("start_wait", self.start_wait_s.map(|seconds| seconds.to_string()).unwrap_or_default()),
        ];
        all.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// `None`: the volumes are in the directory.
    pub fn store_path(&self) -> Option<&str> {
        self.store.as_deref().filter(|it| *it != NO_STORE)
    }

    /// Has the volumes and the notes of the cluster.
    pub fn data_folder(&self) -> String {
        match self.store_path() {
            Some(store) => format!("{store}/{}", self.project),
            None => format!("{}/{OWN}", self.directory),
        }
    }

    /// Has a folder for each volume.
    pub fn volumes_folder(&self) -> String {
        format!("{}/{VOLUMES}", self.data_folder())
    }

    /// With the paths that the application has before it gets a store.
    pub fn without_store(&self) -> Self {
        Self { store: None, ..self.clone() }
    }

    /// How long a new container may take to become healthy.
    pub fn start_wait(&self) -> Duration {
        Duration::from_secs(self.start_wait_s.unwrap_or(START_WAIT_DEFAULT_S))
    }

    /// The name under which every node has the image with this ID.
    pub fn tag(&self, service: &str, id: &str) -> String {
        let stem: String = format!("{}-{service}", self.project).chars().take(TAG_STEM_MAX).collect();
        format!("{REPOSITORY}:{stem}-{id}")
    }

    pub fn tags(&self) -> Vec<String> {
        self.images.iter().map(|(service, id)| self.tag(service, id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pairs: &[(&str, &str)]) -> Result<Application, &'static str> {
        let value = |name: &str| pairs.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
        Application::read(value).map_err(|(attribute, _)| attribute)
    }

    #[test]
    fn project_is_named_as_compose_names_it() {
        assert_eq!(read(&[("directory", "/srv/_My.Shop-2/")]).unwrap().project, "myshop-2");
        assert_eq!(read(&[("directory", "/srv/a"), ("project", "../b")]).unwrap().project, "b");
        assert_eq!(read(&[("directory", "/srv/商店")]), Err("project"));
        assert_eq!(read(&[("directory", "shop")]), Err("directory"));
    }

    #[test]
    fn store_is_apart_from_the_directory() {
        let volumes = |store| read(&[("directory", "/srv/a"), ("store", store)]).map(|it| it.volumes_folder());
        assert_eq!(volumes("/srv/a.cluster/").unwrap(), "/srv/a.cluster/a/volumes");
        for store in ["", "none"] {
            assert_eq!(volumes(store).unwrap(), "/srv/a/.cluster/volumes");
        }
        for store in ["/", "/srv", "/srv/a", "/srv//a/b", "/mnt/../srv/a/b", "b"] {
            assert_eq!(volumes(store), Err("store"), "{store}");
        }
    }

    #[test]
    fn attributes_are_read_back() {
        let given =
            [("directory", "/srv/a"), ("files", "a.yml, b.yml"), ("images", "web=0123456789AB,\r\ndb=ba9876543210")];
        let application = read(&given).unwrap();
        assert_eq!(application.tags(), ["localhost/cluster:a-db-ba9876543210", "localhost/cluster:a-web-0123456789ab"]);
        assert_eq!(Application::read(|name| application.attributes().get(name).cloned()), Ok(application));
        assert_eq!(read(&[("directory", "/srv/a"), ("images", "web=nginx:1")]), Err("images"));
    }
}
