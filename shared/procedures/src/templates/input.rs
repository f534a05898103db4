//! The templates, what an administrator enters, and the service that results from it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use management::formats::addresses;
use management::wire::servers::{Account, Server};
use model::agents::footprint::parse_address;
use model::agents::servers::{GUARD_STARTS, LOCAL_DATA, WAIT_UNTIL_LISTENING, is_schedule, is_web_server};
use model::conf::edit::{Attributes, ResourceSpec, ServiceSpec};
use model::conf::secrets::sealed;
use model::conf::services::client_checks::{self, CheckKind};
use model::conf::services::overlap::{OVERLAP, Overlap};
use model::conf::services::without_fencing::REQUIRE_FENCING;
use model::ids::{NodeName, ServiceName};
use model::sentence::Sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cloud::{Cloud, with_address};

/// A common type of service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum ServiceTemplate {
    Apache,
    Nginx,
    Postgresql,
    Mariadb,
    Nfs,
    Samba,
    Redis,
    Systemd,
    Script,
    Vm,
}

impl ServiceTemplate {
    /// In the order of the page.
    pub const ALL: &[Self] = &[
        Self::Apache,
        Self::Nginx,
        Self::Postgresql,
        Self::Mariadb,
        Self::Nfs,
        Self::Samba,
        Self::Redis,
        Self::Systemd,
        Self::Script,
        Self::Vm,
    ];

    /// The name in URLs, the title, and the server that the nodes inspect.
    fn row(self) -> (&'static str, &'static str, Option<Server>) {
        match self {
            Self::Apache => ("apache", "Web server (Apache)", Some(Server::Apache)),
            Self::Nginx => ("nginx", "Web server (nginx)", Some(Server::Nginx)),
            Self::Postgresql => ("postgresql", "PostgreSQL", Some(Server::Postgresql)),
            Self::Mariadb => ("mariadb", "MariaDB", Some(Server::Mariadb)),
            Self::Nfs => ("nfs", "NFS server", Some(Server::Nfs)),
            Self::Samba => ("samba", "Samba server", Some(Server::Samba)),
            Self::Redis => ("redis", "Redis", Some(Server::Redis)),
            Self::Systemd => ("systemd", "Systemd unit", None),
            Self::Script => ("script", "Init script", None),
            Self::Vm => ("vm", "Virtual machine", None),
        }
    }

    pub fn id(self) -> &'static str {
        self.row().0
    }

    pub fn title(self) -> &'static str {
        self.row().1
    }

    pub fn server(self) -> Option<Server> {
        self.row().2
    }

    pub fn parse(id: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|template| template.id() == id)
    }

    /// Whether the server may be the front of an application, and need no storage.
    pub fn has_back_ends(self) -> bool {
        matches!(self, Self::Apache | Self::Nginx | Self::Script | Self::Systemd)
    }

    fn check(self, port: u16) -> CheckKind {
        match self {
            Self::Apache | Self::Nginx if port == 443 => CheckKind::Https,
            Self::Apache | Self::Nginx => CheckKind::Http,
            Self::Postgresql => CheckKind::Postgresql,
            Self::Mariadb => CheckKind::Mysql,
            Self::Nfs => CheckKind::Nfs,
            Self::Samba => CheckKind::Smb,
            Self::Redis => CheckKind::Redis,
            Self::Systemd | Self::Script | Self::Vm => CheckKind::Tcp,
        }
    }
}

/// A service to create from a template. The nodes supply what is left out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceFromTemplate {
    pub template: ServiceTemplate,
    pub name: String,
    /// The failover domain.
    pub domain: Option<String>,
    /// The floating IP address, optionally with a prefix length.
    pub address: Option<String>,
    /// The interface for the address. Required in AWS and Google Cloud.
    pub interface: Option<String>,
    /// The cloud that must learn where the address is.
    pub cloud: Option<Cloud>,
    /// For `aws`: the IDs of the route tables, separated by commas.
    pub route_table: Option<String>,
    /// The port for the health probe of a load balancer. Without `cloud`, it makes `address` optional.
    pub probe_port: Option<u16>,
    /// A disk that all nodes reach: a block device, `LABEL=…` or `UUID=…`.
    pub device: Option<String>,
    /// Instead of `device`: the size of a new replicated folder, for example `20G`.
    pub size: Option<String>,
    /// Where the two nodes store that folder: `NODE/GROUP`, `NODE/DISK` or `NODE/file`. Default: chosen by the review.
    pub space: Option<String>,
    /// Default: where the server keeps its data, or /srv/NAME.
    pub mountpoint: Option<String>,
    /// The node whose data is copied to an empty disk. Default: the node on which the server runs.
    pub source: Option<NodeName>,
    /// The directories whose data may stay on each node, separated by commas. A database or Samba needs this, `size`
    /// or `device`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local: Option<String>,
    /// Required for `systemd`. For a server: one of several instances.
    pub unit: Option<String>,
    /// Further units that run with the server, separated by commas: a back end, or a timer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub units: Option<String>,
    /// The files and folders that follow the service, separated by commas. `proposed` stands for those of the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<String>,
    /// The node whose files count. Required if the nodes have different settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files_from: Option<String>,
    /// The path of the init script.
    pub file: Option<String>,
    /// For `systemd` and `script`: the TCP port for the client check. Default: a port of the running server.
    pub port: Option<u16>,
    /// The path or URL of a page that needs the back end. It gets a client check that causes no recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page: Option<String>,
    /// Required for `nfs`: the clients that may mount the export.
    pub target: Option<String>,
    /// NFS export options. Default: `rw,sync`.
    pub options: Option<String>,
    /// The definition of the virtual machine.
    pub xmlfile: Option<String>,
    /// `false`: the service fails over without fencing. Only for a service without shared data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub require_fencing: Option<bool>,
    /// When the servers may run on several nodes. Default for nginx, Apache and HAProxy without data or further units:
    /// `always` without fencing, `move` with it. Otherwise `no`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overlap: Option<Overlap>,
    /// Without fencing: the address of the first connectivity target, or `none`. Default: the gateway of the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<String>,
    /// Make the corrections that the review lists, and continue despite its warnings.
    #[serde(default)]
    pub accept: bool,
    /// The remedies refer to the fields and buttons of the console, and not to the options of `ccs`.
    #[serde(skip)]
    pub is_from_console: bool,
}

/// The values that depend on the nodes.
#[derive(Debug, Clone, Default)]
pub(super) struct ResolvedValues {
    pub(super) unit: String,
    pub(super) mountpoint: String,
    pub(super) fstype: String,
    pub(super) target: String,
    pub(super) port: Option<u16>,
    /// What the running server answers on that port.
    pub(super) check: Option<CheckKind>,
    pub(super) further_units: Vec<String>,
    /// The units that accept connections while they run.
    pub(super) listening_units: Vec<String>,
    pub(super) is_guarded: bool,
    pub(super) keeps_local_data: bool,
    pub(super) account: Option<Account>,
}

/// In the order of their first appearance.
pub(super) fn distinct(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    names.filter(|name| seen.insert(name.clone())).collect()
}

/// The words of a list, as it may have been pasted.
fn items(list: Option<&str>) -> Vec<String> {
    let words = list.unwrap_or_default().split(|it: char| it.is_whitespace() || ",;\u{ff0c}\u{3001}".contains(it));
    distinct(
        words.map(|word| word.trim_matches(['"', '\'', '“', '”', '‘', '’']).to_owned()).filter(|it| !it.is_empty()),
    )
}

fn attributes(pairs: &[(&str, &str)]) -> Attributes {
    let given = pairs.iter().filter(|(_, value)| !value.is_empty());
    given.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

pub(super) fn resource(kind: &str, pairs: &[(&str, &str)], children: Vec<ResourceSpec>) -> ResourceSpec {
    ResourceSpec {
        kind: kind.to_owned(),
        reference: None,
        attributes: attributes(pairs),
        actions: Vec::new(),
        children,
    }
}

impl ServiceFromTemplate {
    /// Without blanks around the values, without empty ones, and with pasted addresses converted.
    pub fn trimmed(mut self) -> Self {
        self.name = self.name.trim().to_owned();
        let network = [&mut self.domain, &mut self.address, &mut self.interface, &mut self.route_table];
        let data = [&mut self.device, &mut self.size, &mut self.space, &mut self.mountpoint, &mut self.local];
        let program =
            [&mut self.unit, &mut self.units, &mut self.file, &mut self.target, &mut self.options, &mut self.xmlfile];
        let further = [&mut self.page, &mut self.files, &mut self.files_from, &mut self.gateway];
        for field in network.into_iter().chain(data).chain(program).chain(further) {
            *field = field.take().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty());
        }
        for (option, field) in
            [("address", &mut self.address), ("gateway", &mut self.gateway), ("target", &mut self.target)]
        {
            *field = field.take().map(|value| addresses::convert(option, &value));
        }
        self
    }

    /// The remedy for whoever has entered the service.
    pub(super) fn remedy(&self, in_console: Sentence, with_ccs: Sentence) -> Sentence {
        if self.is_from_console { in_console } else { with_ccs }
    }

    /// The disk, unless the template creates it as a replicated folder.
    pub(super) fn shared_device(&self) -> Option<&String> {
        self.device.as_ref().filter(|_| self.size.is_none())
    }

    pub(super) fn skips_fencing(&self) -> bool {
        self.require_fencing == Some(false)
    }

    pub(super) fn further_units(&self) -> Vec<String> {
        items(self.units.as_deref())
    }

    /// Whether the administrator has said that the data in this directory may stay on each node.
    pub(super) fn allows_local(&self, directory: &str) -> bool {
        items(self.local.as_deref()).iter().any(|local| std::path::Path::new(directory).starts_with(local))
    }

    pub(super) fn ip(&self) -> Option<IpAddr> {
        parse_address(self.address.as_deref()?)
    }

    /// Where the server must listen. A load balancer connects to the addresses of the nodes.
    pub(super) fn listen(&self) -> Option<IpAddr> {
        let is_balanced = self.probe_port.is_some() && self.cloud.is_none() && self.ip().is_none_or(|ip| ip.is_ipv4());
        if is_balanced { Some(IpAddr::from([0; 4])) } else { self.ip() }
    }

    pub(super) fn plain_name(&self) -> String {
        management::wire::servers::plain_name(&self.name)
    }

    /// Stand-ins for the answers of the nodes, to validate the entries first.
    pub(super) fn assumed(&self) -> ResolvedValues {
        let unit = self.template.server().map(|_| format!("{}.service", self.template.id()));
        ResolvedValues {
            unit: self.unit.clone().or(unit).unwrap_or_default(),
            mountpoint: self.mountpoint.clone().unwrap_or_else(|| format!("/srv/{}", self.plain_name())),
            fstype: "ext4".into(),
            target: self.target.clone().unwrap_or_else(|| "localhost".into()),
            port: self.port,
            further_units: self.further_units(),
            ..ResolvedValues::default()
        }
    }

    pub(super) fn service(&self, found: &ResolvedValues) -> ServiceSpec {
        let given = |value: &Option<String>| value.clone().unwrap_or_default();
        let name = self.name.as_str();
        let domain = given(&self.domain);
        let mut own = attributes(&[("domain", &domain), ("recovery", "relocate")]);
        if self.template == ServiceTemplate::Vm {
            own.extend(attributes(&[("xmlfile", &given(&self.xmlfile))]));
            return ServiceSpec {
                name: ServiceName::from(format!("vm:{name}")),
                attributes: own,
                resources: Vec::new(),
            };
        }
        let mut resources = Vec::new();
        if let Some(device) = &self.device {
            let mount = [
                ("name", name),
                ("device", device.as_str()),
                ("mountpoint", found.mountpoint.as_str()),
                ("fstype", found.fstype.as_str()),
                ("force_unmount", "1"),
            ];
            resources.push(resource("fs", &mount, self.export(found)));
        }
        resources.extend(with_address(self, self.programs(found)));
        own.extend(attributes(&[(OVERLAP, self.overlap.filter(|it| *it != Overlap::No).map_or("", Overlap::name))]));
        own.extend(attributes(&[(GUARD_STARTS, if found.is_guarded { "1" } else { "" })]));
        own.extend(attributes(&[(LOCAL_DATA, if found.keeps_local_data { "1" } else { "" })]));
        own.extend(attributes(&[(REQUIRE_FENCING, if self.skips_fencing() { "0" } else { "" })]));
        resources.extend(self.client_check(found));
        let first = found.port.map(|port| (found.check.unwrap_or(self.template.check(port)), port));
        resources.extend(super::checks::of_page(self, first));
        ServiceSpec { name: ServiceName::from(format!("service:{name}")), attributes: own, resources }
    }

    /// The server and the further units, in the order of their start. Back ends start first and stop last. The further
    /// units of a database or file server use that server, and so do timers and a web server.
    fn programs(&self, found: &ResolvedValues) -> Vec<ResourceSpec> {
        let has_back_ends = self.template.has_back_ends();
        let (back_ends, users): (Vec<_>, Vec<_>) =
            found.further_units.iter().partition(|unit| has_back_ends && !is_schedule(unit) && !is_web_server(unit));
        let back_end = |unit: &String| {
            let waits = if found.listening_units.contains(unit) { "1" } else { "" };
            resource("systemd", &[("unit", unit), (WAIT_UNTIL_LISTENING, waits)], Vec::new())
        };
        let mut programs = Vec::from_iter(back_ends.into_iter().map(back_end));
        let name = ("name", self.name.as_str());
        match self.template {
            ServiceTemplate::Nfs => {}
            ServiceTemplate::Script => {
                let script =
                    resource("script", &[name, ("file", self.file.as_deref().unwrap_or_default())], Vec::new());
                // A script would start before the units beside it.
                match programs.last_mut() {
                    Some(last) => last.children.push(script),
                    None => programs.push(script),
                }
            }
            _ => {
                let is_back_end = has_back_ends && users.iter().any(|unit| is_web_server(unit));
                let waits = if is_back_end && found.listening_units.contains(&found.unit) { "1" } else { "" };
                programs.push(resource(
                    "systemd",
                    &[name, ("unit", &found.unit), (WAIT_UNTIL_LISTENING, waits)],
                    Vec::new(),
                ));
            }
        }
        programs.extend(users.into_iter().map(|unit| resource("systemd", &[("unit", unit)], Vec::new())));
        programs
    }

    fn export(&self, found: &ResolvedValues) -> Vec<ResourceSpec> {
        if self.template != ServiceTemplate::Nfs {
            return Vec::new();
        }
        let name = ("name", self.name.as_str());
        let options = ("options", self.options.as_deref().unwrap_or("rw,sync"));
        let clients = resource("nfsclient", &[name, ("target", &found.target), options], Vec::new());
        vec![resource("nfsserver", &[name], vec![clients])]
    }

    /// Empty if a client check finds it in the resources.
    pub(super) fn checked_address(&self) -> String {
        self.ip().filter(|_| self.cloud.is_some_and(Cloud::is_aws)).map(|ip| ip.to_string()).unwrap_or_default()
    }

    fn client_check(&self, found: &ResolvedValues) -> Option<ResourceSpec> {
        let port = self.listen().and(found.port)?;
        let kind = found.check.unwrap_or(self.template.check(port));
        let mut check = client_checks::main_check(kind, Some(port));
        check.attributes.extend(attributes(&[("address", &self.checked_address())]));
        if let Some(Account { user, secret }) = found.account.as_ref().filter(|_| kind.has("password")) {
            // The password of Redis belongs to its default user.
            let user = if kind == CheckKind::Redis { "" } else { user.as_str() };
            let password = sealed::reference(secret);
            check.attributes.extend(attributes(&[("user", user), ("database", user), ("password", &password)]));
        }
        Some(check)
    }
}
