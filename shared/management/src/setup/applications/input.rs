//! What an administrator enters for a Compose application, and its validation.

use std::net::IpAddr;
use std::path::Path;

use model::agents::footprint::parse_address;
use model::conf::services;
use model::conf::services::compose::Application;
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ProjectQuery;
use crate::setup::databases::Invalid;
use crate::setup::databases::input::{bare, invalid, items, new_service_name, nodes};
use crate::setup::folders::{self, NewFolder, check_mountpoint, clean_path};
use crate::setup::probe_port;

/// A project of Docker Compose to adopt. Lists are separated by commas or blanks; empty values get their default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewApplication {
    /// The name of its service. If that service has an application already, the project joins it.
    pub name: String,
    /// The folder with the Compose file, or a folder with several running projects.
    pub directory: String,
    /// The floating address, optionally with a prefix length.
    pub address: String,
    /// A port that answers HTTP 200 only on the active node, for a load balancer. It makes `address` optional.
    #[serde(default, deserialize_with = "probe_port::as_text", skip_serializing_if = "String::is_empty")]
    pub probe_port: String,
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
    /// The services of the Compose file that clients need, or `none`. Default: those behind the port.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub needed: String,
    /// With shared data: a folder for the volumes that all nodes mount, or `none`. Default: `DIRECTORY.cluster`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub store: String,
    /// As for a replicated folder.
    pub space: String,
    pub erase: String,
    /// In the API: make the changes that the review lists, and continue despite its warnings.
    pub accept: bool,
}

/// How the directory reaches the other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataSharing {
    Replicated(Box<folders::FolderSpec>),
    Shared,
    /// It is on the storage of the service that the project joins.
    OfService,
}

/// Valid entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApplicationSpec {
    pub name: String,
    /// As it was entered. Can be empty with a probe port.
    pub address: String,
    pub probe_port: Option<u16>,
    pub query: ProjectQuery,
    pub data: DataSharing,
    pub nodes: Vec<NodeName>,
    pub source: Option<NodeName>,
    pub(super) local: Vec<String>,
    pub needed: Vec<String>,
    pub store: Option<String>,
    /// The service exists.
    pub joins: bool,
}

impl ApplicationSpec {
    /// The folder that follows the service.
    pub fn folder(&self) -> &String {
        self.query.shared_folder.as_ref().unwrap_or(&self.query.directory)
    }
}

/// The values of an attribute in the resources of a service.
pub(super) fn values<'a>(service: &'a Service, attribute: &'a str) -> impl Iterator<Item = &'a String> {
    start_order(service).into_iter().filter_map(move |resource| resource.attributes.get(attribute))
}

fn shares_all(service: &Service) -> Sentence {
    let name = service.name.bare();
    sentence!(
        "leave this value empty: the service {name} already exists, and a Compose project that you add to it \
             uses the IP address and folder of that service",
        name
    )
}

impl NewApplication {
    /// The service that the project joins.
    pub fn joined<'a>(&self, conf: &'a Conf) -> Option<&'a Service> {
        conf.service(&ServiceName::parse(bare(&self.name))).filter(|it| Application::all_of(it).next().is_some())
    }

    /// Validates the address and the probe port, and returns both.
    fn address(&self, conf: &Conf) -> Result<(String, Option<u16>), Invalid> {
        if let Some(service) = self.joined(conf) {
            return self.address_of_service(service);
        }
        let given = bare(&self.address);
        let is_given = |own: &&String| parse_address(own) == parse_address(given);
        let mut others = conf.services.iter().filter(|it| Application::all_of(it).next().is_some());
        match others.find(|it| values(it, "address").any(|own| is_given(&own))).map(|it| it.name.bare()) {
            Some(name) => Err(invalid(
                "address",
                sentence!(
                    "the service {name} already uses this address; to add the project to that service, enter \
                     {name} as the name",
                    name
                ),
            )),
            None => probe_port::parse(conf, given, &self.probe_port),
        }
    }

    /// A project that joins a service shares its address and its probe port. The entries may only repeat them.
    fn address_of_service(&self, service: &Service) -> Result<(String, Option<u16>), Invalid> {
        let probe = services::probe_port::port(&service.tree);
        let typed_probe = bare(&self.probe_port);
        if !typed_probe.is_empty() && probe.is_none_or(|port| port.to_string() != typed_probe) {
            return Err(invalid("probe_port", shares_all(service)));
        }
        let typed = bare(&self.address);
        let is_meant = |address: &&String| typed.is_empty() || parse_address(address) == parse_address(typed);
        match values(service, "address").find(is_meant) {
            Some(address) => Ok((address.clone(), probe)),
            // Behind a load balancer, a service has only a probe port.
            None if probe.is_some() && typed.is_empty() => Ok((String::new(), probe)),
            None => Err(invalid("address", shares_all(service))),
        }
    }

    /// How a project that joins a service shares its data, and the mount point that its directory is on.
    fn data_of_service(&self, service: &Service, directory: &str) -> Result<(DataSharing, Option<String>), Invalid> {
        if [&self.size, &self.space, &self.erase].iter().any(|text| !bare(text).is_empty()) {
            return Err(invalid("size", shares_all(service)));
        }
        let mountpoints = || values(service, "mountpoint");
        match (mountpoints().find(|it| Path::new(directory).starts_with(it)), mountpoints().next()) {
            (Some(folder), _) => Ok((DataSharing::OfService, Some(clean_path(folder)))),
            (None, Some(folder)) if !bare(&self.data).eq_ignore_ascii_case("shared") => Err(invalid(
                "directory",
                sentence!(
                    "only {folder} moves with the service; move the project into that folder, and start it there",
                    folder
                ),
            )),
            _ => Ok((DataSharing::Shared, None)),
        }
    }

    /// Validates the entries against a configuration.
    pub fn parse(&self, conf: &Conf) -> Result<ApplicationSpec, Invalid> {
        let joined = self.joined(conf);
        let name = joined.map_or_else(|| new_service_name(conf, &self.name), |it| Ok(it.name.bare().to_owned()))?;
        let directory = clean_path(&self.directory);
        check_mountpoint(&directory).map_or(Ok(()), |text| Err(invalid("directory", text)))?;
        let (address, probe_port) = self.address(conf)?;
        let port = Some(bare(&self.port)).filter(|text| !text.is_empty()).map(|text| {
            text.parse()
                .ok()
                .filter(|port| *port > 0)
                .ok_or_else(|| invalid("port", sentence!("enter a port from 1 to 65535")))
        });
        let (data, shared_folder) = match joined {
            Some(service) => self.data_of_service(service, &directory)?,
            None => (self.data(conf, &name, &directory)?, None),
        };
        let mut chosen = nodes(conf, "nodes", &self.nodes)?;
        if chosen.is_empty() {
            chosen = conf.nodes.iter().map(|node| node.name.clone()).collect();
        }
        let source = match nodes(conf, "source", &self.source)?.as_slice() {
            [] => None,
            [node] if chosen.contains(node) => Some(node.clone()),
            _ => {
                return Err(invalid(
                    "source",
                    sentence!("choose one of the nodes that you selected for an instance or replica"),
                ));
            }
        };
        let store = super::store::parse(&self.store, &directory)?;
        let ip = parse_address(&address).unwrap_or(IpAddr::from([0; 4]));
        let query = ProjectQuery { directory, address: ip, port: port.transpose()?, shared_folder };
        Ok(ApplicationSpec {
            name,
            probe_port,
            address,
            query,
            data,
            nodes: chosen,
            source,
            local: items(&self.local).map(clean_path).collect(),
            needed: items(&self.needed).map(str::to_owned).collect(),
            store,
            joins: joined.is_some(),
        })
    }

    fn data(&self, conf: &Conf, name: &str, directory: &str) -> Result<DataSharing, Invalid> {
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
                Ok(DataSharing::Replicated(Box::new(folder.parse(conf)?)))
            }
            "shared" if [size, space, erase].iter().all(|text| bare(text).is_empty()) => Ok(DataSharing::Shared),
            "shared" => {
                Err(invalid("size", sentence!("the options size and space can be set only for a replicated folder")))
            }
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
