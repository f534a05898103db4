//! What an administrator enters for a Compose application, and its validation.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use shared::agents::footprint::parse_address;
use shared::conf::model::Conf;
use shared::ids::NodeName;
use shared::sentence;

use super::ProjectQuery;
use crate::setup::databases::Invalid;
use crate::setup::databases::wanted::{bare, invalid, items, network, new_service_name, nodes};
use crate::setup::folders::{self, NewFolder, check_mountpoint, clean_path};

/// A project of Docker Compose to adopt. Lists are separated by commas or blanks; empty values get their default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewApplication {
    /// The name of its service.
    pub name: String,
    /// The folder with the Compose file.
    pub directory: String,
    /// The floating address, optionally with a prefix length.
    pub address: String,
    /// `replicated` (default), or `shared` if all nodes mount the directory.
    pub data: String,
    /// Of the replicated folder, for example `20G`.
    pub size: String,
    /// Default: all. A replicated folder has two.
    pub nodes: String,
    /// Default: the node on which the project runs.
    pub source: String,
    /// The TCP port of the client check. Default: a published port.
    pub port: String,
    /// Paths and external volumes outside of the directory whose data may stay on each node.
    pub local: String,
    /// As for a replicated folder.
    pub space: String,
    pub erase: String,
    /// In the API: make the changes that the review lists, and continue despite its warnings.
    pub accept: bool,
}

/// How the directory reaches the other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Data {
    Replicated(Box<folders::Wanted>),
    Shared,
}

/// Valid entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    pub name: String,
    /// As it was entered.
    pub address: String,
    pub query: ProjectQuery,
    pub data: Data,
    pub nodes: Vec<NodeName>,
    pub source: Option<NodeName>,
    pub(super) local: Vec<String>,
}

impl NewApplication {
    /// Validates the entries against a configuration.
    pub fn parse(&self, conf: &Conf) -> Result<Wanted, Invalid> {
        let name = new_service_name(conf, &self.name)?;
        let directory = clean_path(&self.directory);
        check_mountpoint(&directory).map_or(Ok(()), |text| Err(invalid("directory", text)))?;
        let address = network("address", bare(&self.address))?;
        let port = Some(bare(&self.port)).filter(|text| !text.is_empty()).map(|text| {
            text.parse()
                .ok()
                .filter(|port| *port > 0)
                .ok_or_else(|| invalid("port", sentence!("enter a port from 1 to 65535")))
        });
        let data = self.data(conf, &name, &directory)?;
        let mut chosen = nodes(conf, "nodes", &self.nodes)?;
        if chosen.is_empty() {
            chosen = conf.nodes.iter().map(|node| node.name.clone()).collect();
        }
        let source = match nodes(conf, "source", &self.source)?.as_slice() {
            [] => None,
            [node] if chosen.contains(node) => Some(node.clone()),
            _ => return Err(invalid("source", sentence!("choose one of the nodes that get a copy"))),
        };
        let ip = parse_address(&address).unwrap_or(IpAddr::from([0; 4]));
        let query = ProjectQuery { directory, address: ip, port: port.transpose()? };
        Ok(Wanted {
            name,
            address,
            query,
            data,
            nodes: chosen,
            source,
            local: items(&self.local).map(clean_path).collect(),
        })
    }

    fn data(&self, conf: &Conf, name: &str, directory: &str) -> Result<Data, Invalid> {
        let Self { size, nodes, space, erase, .. } = self.clone();
        match bare(&self.data).to_lowercase().as_str() {
            "" | "replicated" => {
                let folder = NewFolder {
                    name: name.into(),
                    mountpoint: directory.into(),
                    size,
                    nodes,
                    space,
                    erase,
                    ..NewFolder::default()
                };
                Ok(Data::Replicated(Box::new(folder.parse(conf)?)))
            }
            "shared" if [size, space, erase].iter().all(|text| bare(text).is_empty()) => Ok(Data::Shared),
            "shared" => Err(invalid("size", sentence!("only a replicated folder has a size and takes space"))),
            text => Err(invalid(
                "data",
                sentence!("{text} is not available; choose one of: {choices}", text, choices = "replicated, shared"),
            )),
        }
    }
}

/// Which images an update uses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum ImageSource {
    /// The owner pulls and builds them.
    #[default]
    Pull,
    /// Those that the owner has under the names in the Compose file.
    Local,
    /// Those before the last update.
    Former,
    /// The present ones are copied to the nodes that lack them, and nothing restarts.
    Same,
}

impl ImageSource {
    pub const ALL: [(Self, &str); 4] =
        [(Self::Pull, "pull"), (Self::Local, "local"), (Self::Former, "former"), (Self::Same, "same")];

    pub fn parse(text: &str) -> Result<Self, Invalid> {
        let text = bare(text);
        let found = Self::ALL.into_iter().find(|(_, name)| text.is_empty() || name.eq_ignore_ascii_case(text));
        let choices = Self::ALL.map(|(_, name)| name).join(", ");
        found.map(|(source, _)| source).ok_or_else(|| {
            invalid("images", sentence!("{text} is not available; choose one of: {choices}", text, choices))
        })
    }
}
