//! The form of a service template with the review of the nodes, and the page with a generated password.

use std::collections::BTreeMap;

use askama::Template;
use backend::app::services::templates::{Review, RunningServers, ServiceLogin, ServiceTemplate, TemplateOffers};
use backend::language::filters;
use management::health::checks::Severity;
use management::setup::storage::size_text;
use management::wire::servers::Profile;
use model::agents::mapping;
use model::conf::edit::Attributes;
use model::sentence::Text;

use crate::Shell;
use crate::components::fields::{Field, Widget};
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;
use crate::resources::fields::resource_field;

/// The entries of a template: the field of `ServiceFromTemplate`, the name in the form without `a-`, and the type of
/// resource whose form has the label.
pub const ENTRIES: &[(&str, &str, &str)] = &[
    ("address", "ip-address", "ip"),
    ("interface", "ip-interface", ""),
    ("cloud", "ip-cloud", ""),
    ("route_table", "ip-route-table", ""),
    ("probe_port", "ip-probe-port", ""),
    ("require_fencing", "ip-require-fencing", ""),
    ("gateway", "ip-gateway", ""),
    ("device", "fs-device", "fs"),
    ("size", "fs-size", ""),
    ("space", "folder-space", ""),
    ("mountpoint", "fs-mountpoint", "fs"),
    ("local", "fs-local", ""),
    ("unit", "program-unit", "systemd"),
    ("units", "program-units", ""),
    ("files", "program-files", ""),
    ("files_from", "program-files-from", ""),
    ("file", "program-file", "script"),
    ("port", "program-port", ""),
    ("page", "program-page", ""),
    ("target", "client-target", "nfsclient"),
    ("options", "client-options", "nfsclient"),
    ("xmlfile", "vm-xmlfile", "vm"),
];

/// Under *Advanced* in every template with an address.
const CLOUD_ENTRIES: [&str; 4] = ["cloud", "interface", "route_table", "probe_port"];
const CLOUDS: &[(&str, &str)] = &[
    ("", "none"),
    ("aws", "AWS"),
    ("aws-role", "AWS with an instance role"),
    ("azure", "Azure"),
    ("google", "Google Cloud"),
];

const FAILOVERS: &[(&str, &str)] = &[("", "after the failed node is fenced"), ("0", "without fencing")];

/// The entries that a template shows at once, and those under *Advanced*. The data and the files have parts of their own.
fn entries(template: ServiceTemplate) -> [&'static [&'static str]; 2] {
    use ServiceTemplate::{Apache, Mariadb, Nfs, Nginx, Postgresql, Redis, Samba, Script, Systemd, Vm};
    match template {
        Apache | Nginx => [&["address"], &["page", "units", "files", "mountpoint", "space"]],
        Mariadb | Samba => [&["address"], &["units", "files", "mountpoint", "space", "local"]],
        Postgresql | Redis => [&["address"], &["unit", "units", "files", "mountpoint", "space", "local"]],
        Nfs => [&["address", "target"], &["mountpoint", "space", "options"]],
        Systemd => [&["address", "unit"], &["port", "page", "units", "files", "mountpoint", "space"]],
        Script => [&["address", "file"], &["port", "page", "units", "files", "mountpoint", "space"]],
        Vm => [&["xmlfile"], &[]],
    }
}

fn entry(template: ServiceTemplate, (key, name, kind): (&str, &str, &str), value: String) -> Field {
    let is_server = template.server().is_some();
    let required = match key {
        "unit" | "file" => !is_server,
        "target" => true,
        _ => false,
    };
    let mut field = match mapping::kind(kind).and_then(|kind| kind.attribute(key)) {
        Some(row) => resource_field(row, &Attributes::new(), required),
        None => {
            let (label, widget) = match key {
                "cloud" => ("Cloud", Widget::Choice(CLOUDS)),
                "require_fencing" => ("Fail over", Widget::Choice(FAILOVERS)),
                "gateway" => ("Gateway to check", Widget::Text),
                "interface" => ("Network interface", Widget::Text),
                "size" => ("Size of the replicated folder", Widget::Text),
                "space" => ("Space for the replicas", Widget::Text),
                "local" => ("Data that stays on each node", Widget::Text),
                "units" => ("Additional units", Widget::Text),
                "files" => ("Additional files to synchronize", Widget::Text),
                "files_from" => ("Use the files of", Widget::Options),
                "page" => ("Page to check", Widget::Text),
                "route_table" => ("Route table", Widget::Text),
                "probe_port" => ("Probe port", Widget::Number),
                _ => ("Port", Widget::Number),
            };
            Field { label: label.into(), widget, ..Field::default() }
        }
    };
    let (help, example) = match key {
        "device" => {
            field.label = "Shared disk".into();
            (
                "A disk that all nodes can access. It can be blank or already contain a file system.",
                "/dev/disk/by-id/wwn-0x6001405a1",
            )
        }
        "size" => ("You can increase the size later.", "20G"),
        "space" => (super::reviewed::SPACE_HELP, ""),
        "files" => (super::reviewed::FILES_HELP, ""),
        "files_from" => (super::reviewed::FILES_FROM_HELP, ""),
        "mountpoint" => ("Default: the server program's data directory, or a new directory in /srv.", ""),
        "local" => (
            "Without a replicated folder or a shared disk, enter the server's data directory to confirm that clients \
             may see other data after a failover.",
            "",
        ),
        "unit" if is_server => ("Default: the systemd unit that your Linux distribution provides for this server.", ""),
        "units" => (
            "Additional systemd units that run together with the server, such as PHP-FPM or a timer. Separate \
             them with commas.",
            "",
        ),
        "port" => ("The client check connects to this port. Default: a port of the running server.", ""),
        "page" => (
            "A path or URL that works only when the application behind the web server is up. The cluster \
                 monitors this page and the other open ports of the server, but only reports their failures, \
                 without restarting or moving the service.",
            "/health",
        ),
        "cloud" => (
            "Adds the resource agent that routes the floating IP to the active node. This feature has not been \
             tested in a real cloud.",
            "",
        ),
        "require_fencing" => (
            "Only a service without shared data can fail over without fencing. Any other service needs a \
                 fence device or the watchdog.",
            "",
        ),
        "gateway" => (
            "If the service fails over without fencing, enter a router that the nodes can ping to test their \
                 connectivity, or the word “none”. Default: the default gateway of the nodes.",
            "",
        ),
        "interface" => ("The network interface is required in AWS and Google Cloud.", "eth0"),
        "route_table" => (
            "AWS only: the ID of the route table that routes the floating (overlay) IP. /usr/bin/aws must be \
                 installed on the nodes.",
            "rtb-0123456789abcdef0",
        ),
        "probe_port" => (super::databases::PROBE_HELP, "8008"),
        "target" => {
            ("The machine or network that may mount the NFS export. NFS does not ask for a password.", "10.0.0.0/24")
        }
        _ => return Field { name: name.into(), hides_name: true, value, ..field },
    };
    Field { name: name.into(), hides_name: true, value, help: help.into(), placeholder: example.into(), ..field }
}

/// The field for a key of `ENTRIES`. `value` reads a field of the submitted form.
pub fn template_field(template: ServiceTemplate, key: &str, value: impl Fn(&str) -> String) -> Option<Field> {
    let row = ENTRIES.iter().find(|(own, ..)| *own == key)?;
    Some(entry(template, *row, value(&format!("a-{}", row.1))))
}

/// The main and the advanced fields of a template. A cluster that `lacks_fencing` shows `require_fencing` at once.
pub fn template_fields(
    template: ServiceTemplate,
    lacks_fencing: bool,
    value: impl Fn(&str) -> String,
) -> [Vec<Field>; 2] {
    let [main, more] = entries(template);
    let cloud = if main.contains(&"address") { &CLOUD_ENTRIES[..] } else { &[] };
    let has_program = !matches!(template, ServiceTemplate::Nfs | ServiceTemplate::Vm);
    // The other two templates always have shared data.
    let fencing = if has_program { &["require_fencing", "gateway"][..] } else { &[] };
    let (offered, advanced) = fencing.split_at(usize::from(lacks_fencing && has_program));
    [[main, offered].concat(), [more, advanced, cloud].concat()]
        .map(|keys| keys.iter().filter_map(|key| template_field(template, key, &value)).collect())
}

/// The answers to "Where is the data?".
#[derive(Debug)]
pub struct DataChoice {
    /// `local`, `folder`, `disk`, or the path of one of `disks`.
    pub chosen: String,
    /// The free disks that all nodes reach: path, and size with the model.
    pub disks: Vec<(String, Text)>,
    pub size: Vec<Field>,
    pub device: Vec<Field>,
}

impl DataChoice {
    fn is(&self, answer: &str) -> bool {
        self.chosen == answer
    }
}

/// The offer to synchronize the settings of the server.
#[derive(Debug)]
pub struct FilesChoice {
    pub is_chosen: bool,
    /// Empty until the unit is known.
    pub paths: Vec<String>,
    pub from: Vec<Field>,
}

/// A running unit that can join the service.
#[derive(Debug)]
pub struct UnitChoice {
    pub unit: String,
    pub description: String,
    pub is_chosen: bool,
}

/// The result of the checks, above the form.
#[derive(Debug)]
pub struct ReviewPanel {
    /// Text and remedy.
    pub errors: Vec<(Text, Text)>,
    pub warnings: Vec<(Text, Text)>,
    pub corrections: Vec<Text>,
    pub offer: Option<Text>,
    /// What the nodes reported: label and value.
    pub found: Vec<(&'static str, String)>,
    /// The nodes whose data can be copied: name, size, and whether it is selected.
    pub sources: Vec<(String, String, bool)>,
    /// The nodes have different settings, and the user must choose.
    pub lacks_files_source: bool,
    pub digest: String,
}

impl ReviewPanel {
    pub fn new(review: &Review) -> Self {
        let with = |is_error: bool| {
            let findings = review.findings.iter().filter(|it| (it.severity == Severity::Error) == is_error);
            findings.map(|finding| (finding.text.clone(), finding.remedy.clone())).collect()
        };
        let settings = review.settings.as_ref();
        let found = [
            ("Program", review.unit.clone()),
            ("Configuration", settings.map(|settings| settings.config.clone())),
            ("Data directory", settings.and_then(|settings| Some(settings.data.as_ref()?.directory.clone()))),
            ("Port", settings.map(|settings| settings.port.to_string())),
        ];
        let size = |bytes: u64| if bytes < 1 << 20 { format!("{} kB", bytes.div_ceil(1024)) } else { size_text(bytes) };
        let sources = review.sources.iter();
        Self {
            errors: with(true),
            warnings: with(false),
            corrections: review.corrections.clone(),
            offer: review.offer.clone(),
            found: found
                .into_iter()
                .filter_map(|(label, value)| Some((label, value?)))
                .chain(review.details())
                .collect(),
            sources: sources
                .map(|(node, bytes)| (node.to_string(), size(*bytes), review.source.as_ref() == Some(node)))
                .collect(),
            lacks_files_source: review.lacks_files_source,
            digest: review.digest(),
        }
    }
}

#[derive(Debug, Template)]
#[template(path = "services/template.html")]
pub struct ServiceTemplatePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub template: ServiceTemplate,
    pub name: String,
    pub domain: String,
    pub domains: Vec<String>,
    pub main: Vec<Field>,
    /// `None` for a virtual machine.
    pub data: Option<DataChoice>,
    pub files: Option<FilesChoice>,
    pub units: Vec<UnitChoice>,
    /// `None`: the template does not offer it.
    pub overlaps: Option<bool>,
    pub more: Vec<Field>,
    pub base: String,
    pub errors: FormErrors,
    pub review: Option<ReviewPanel>,
    /// The servers to choose from, or the chosen one.
    pub running: RunningServers,
}

impl ServiceTemplatePage {
    /// Offers what the running servers have. `ticked`: the units of a submitted form.
    pub fn offer(&mut self, offers: &TemplateOffers, ticked: Option<&[String]>) {
        let is_own =
            |server: &&Profile| offers.unit.iter().any(|unit| *unit == server.unit || server.parts.contains(unit));
        let (own, others): (Vec<_>, Vec<_>) = offers.running.servers.iter().map(|(server, _)| server).partition(is_own);
        let outsiders = own.first().map_or(&[][..], |server| &server.outsiders);
        let ticked = ticked.unwrap_or(outsiders);
        // Until the unit is chosen, the page lists the same servers for that choice.
        let lists_units = self.template != ServiceTemplate::Systemd || offers.unit.is_some();
        let mut units = BTreeMap::from_iter(outsiders.iter().chain(ticked).map(|unit| (unit, "")));
        units.extend(others.iter().filter(|_| lists_units).map(|it| (&it.unit, it.description.as_str())));
        self.units = Vec::from_iter(units.into_iter().map(|(unit, description)| UnitChoice {
            unit: unit.clone(),
            description: description.to_owned(),
            is_chosen: ticked.contains(unit),
        }));
        let ports = own.iter().flat_map(|server| &server.ports).filter(|port| !port.is_udp);
        let folders = own.iter().flat_map(|server| &server.folders).filter(|_| self.template.server().is_none());
        let choice = |value: String| (value.clone(), Text::from(value));
        for field in &mut self.more {
            match field.name.as_str() {
                "program-port" => field.choices = ports.clone().map(|port| choice(port.number.to_string())).collect(),
                "fs-mountpoint" => {
                    field.choices = folders.clone().map(|folder| choice(folder.mountpoint.clone())).collect();
                    field.placeholder = field.choices.first().map(|(_, text)| text.clone()).unwrap_or_default();
                }
                _ => {}
            }
        }
    }

    /// Lists the running servers, or fills in the form for the chosen one.
    pub fn list_servers(&mut self, mut running: RunningServers, chosen: Option<&str>) {
        if let Some(chosen) = chosen {
            for field in self.main.iter_mut().filter(|field| field.name == "program-unit") {
                chosen.clone_into(&mut field.value);
            }
            self.name = chosen.split(['.', '@']).next().unwrap_or_default().to_owned();
            running.servers.retain(|(server, _)| server.unit == chosen);
        }
        self.running = running;
    }

    /// The choice of the node then stands beside the finding that asks for it.
    fn asks_for_files_source(&self) -> bool {
        self.review.as_ref().is_some_and(|review| review.lacks_files_source)
    }
}

/// The login that a template has created.
#[derive(Template)]
#[template(path = "services/login.html")]
pub struct ServiceLoginPage {
    pub address: Option<String>,
    pub shell: Shell,
    pub task: String,
    pub login: ServiceLogin,
}
