//! What a template would do with the nodes as they are: the service, the corrections, and the steps that make them.
//! Asks no node.

use std::net::IpAddr;

use management::health::checks::Severity;
use management::health::usual_data_directory;
use management::setup::folders::{Layout, state_text};
use management::setup::review::{Finding, error};
use management::wire::servers::{Account, Login, Profile, Program, ServerFacts, Settings, Setup};
use model::conf::edit::ServiceSpec;
use model::conf::services::overlap::OVERLAP;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::findings::{self, Report, RespondingNode, hosts, listens_on, those};
use super::input::{ResolvedValues, ServiceFromTemplate, ServiceTemplate, distinct};
use crate::runner::procedure::Stage;

steps! {
    Passwords = "service-passwords": "Store the passwords",
    FolderKey = "folder-key": "Store the secret key for the replicated folder",
    Folder = "folder-create": "Create the replica",
    FirstPass = "folder-first-pass": "Copy the files",
    /// Stops the server, and disables it at boot.
    Stop = "server-stop": "Stop the server",
    /// Copies its data to the shared disk, and creates its account.
    Data = "server-data": "Prepare the data",
    Configure = "server-configure": "Configure the server",
    Save = "service-save": "Save the service",
    Start = "service-start": "Start and test the service",
    ChooseFiles = "files-choose": "Record the files",
    TakeFiles = "files-take": "Copy and test the files",
}

/// The procedure that creates a service from a template.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Creation {
    pub service: ServiceSpec,
    pub setup: Setup,
    pub stages: Vec<Stage<Step>>,
    /// The replicated folder that holds the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<Layout>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<crate::service_files::SyncFiles>,
    /// Becomes the first connectivity target of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<IpAddr>,
    /// The entries, and the corrections of their review. Earlier releases did not store them.
    pub accepted: Option<(ServiceFromTemplate, Vec<Text>)>,
}

/// The result of the checks.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(rename = "TemplateReview")]
pub struct Review {
    /// Errors first.
    #[schemars(with = "Vec<findings::TemplateFinding>")]
    pub findings: Vec<Finding>,
    /// The changes on the nodes.
    pub corrections: Vec<Text>,
    /// The unit that the service starts.
    pub unit: Option<String>,
    /// The configuration of the server on the first node.
    pub settings: Option<Settings>,
    /// What the server consists of, on a node where it runs.
    pub profile: Option<Profile>,
    /// The paths with the settings of the server, if none follow the service.
    pub proposed_files: Vec<String>,
    /// In a cluster without fence methods: that the service could have `require_fencing`. It needs no acceptance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offer: Option<Text>,
    /// The nodes have different settings, and `files_from` is missing.
    #[serde(skip)]
    pub lacks_files_source: bool,
    /// The type and the port of the client check.
    #[serde(skip)]
    pub check: Option<String>,
    /// The node whose data is copied to an empty disk.
    pub source: Option<NodeName>,
    /// The nodes that have data, with its size in bytes.
    #[serde(skip)]
    pub sources: Vec<(NodeName, u64)>,
    #[serde(skip)]
    pub creation: Creation,
}

impl Review {
    pub fn has_errors(&self) -> bool {
        self.findings.iter().any(|finding| finding.severity == Severity::Error)
    }

    pub fn is_clean(&self) -> bool {
        self.findings.is_empty() && self.corrections.is_empty()
    }

    /// What the nodes report of a unit or script: label and value.
    pub fn details(&self) -> Vec<(&'static str, String)> {
        let Some(profile) = &self.profile else { return Vec::new() };
        let all = [
            ("Its other units", profile.parts.join(", ")),
            ("Ports", profile.ports_text()),
            ("Client check", self.check.clone().unwrap_or_default()),
            ("Overlap", self.creation.service.attributes.get(OVERLAP).cloned().unwrap_or_default()),
            ("Data folders", profile.folders_text()),
            ("Files suggested for synchronization (not copied)", self.proposed_files.join(", ")),
        ];
        all.into_iter().filter(|(_, value)| !value.is_empty()).collect()
    }

    /// Identifies what the administrator has read, so that nothing else is accepted.
    pub fn digest(&self) -> String {
        let texts = self.findings.iter().map(|finding| &finding.text).chain(&self.corrections);
        model::conf::digest(&texts.map(Text::as_str).collect::<Vec<_>>().join("\n")).0
    }

    /// Adds a change that needs no step of its own.
    pub(super) fn add_correction(&mut self, change: Sentence) {
        self.corrections.push(change.into());
        if let Some((_, accepted)) = &mut self.creation.accepted {
            accepted.clone_from(&self.corrections);
        }
    }

    pub(super) fn add(&mut self, findings: Vec<Finding>) {
        self.findings.extend(findings);
        self.findings.sort_by_key(|finding| finding.severity != Severity::Error);
    }
}

fn resolve(wanted: &ServiceFromTemplate, hosts: &[RespondingNode<'_>], unique: u32) -> ResolvedValues {
    let mut found = wanted.assumed();
    let facts = || hosts.iter().map(|(_, facts)| *facts);
    let settings = facts().find_map(|facts| facts.settings.as_ref());
    if let Some(program) = facts().find_map(|facts| facts.program.as_ref()) {
        found.unit.clone_from(&program.name);
    }
    if let (None, Some(data)) = (&wanted.mountpoint, settings.and_then(|settings| settings.data.as_ref())) {
        found.mountpoint.clone_from(&data.mountpoint);
    }
    if let Some(content) = facts().find_map(|facts| facts.disk.as_ref()?.content.as_ref()) {
        found.fstype.clone_from(content);
    }
    found.port = settings.map(|settings| settings.port).or(wanted.port);
    let ports = facts().filter_map(|facts| facts.profile.as_ref()).flat_map(|profile| &profile.ports);
    found.check = ports.filter(|port| Some(port.number) == found.port).find_map(|port| port.check);
    let real_name =
        |unit: String| facts().find_map(|facts| Some(facts.units.get(&unit)?.0.name.clone())).unwrap_or(unit);
    found.further_units = distinct(wanted.further_units().into_iter().map(real_name).filter(|it| *it != found.unit));
    let listening = facts().flat_map(ServerFacts::profiles).filter(|profile| profile.is_listening);
    found.listening_units = distinct(listening.map(|profile| profile.unit.clone()));
    let is_supported = !hosts.is_empty() && facts().all(|facts| facts.profile.is_some());
    found.is_guarded = is_supported && wanted.template != ServiceTemplate::Nfs;
    // The checks have required consent, unless the data is on a network file system.
    found.keeps_local_data =
        wanted.device.is_none() && hosts.len() > 1 && usual_data_directory(&found.unit, &wanted.name).is_some();
    let is_samba = wanted.template == ServiceTemplate::Samba;
    if settings.is_some_and(|settings| settings.login == Login::NewAccount) && (is_samba || wanted.listen().is_some()) {
        // luci deletes a secret that ends in a dot and a number when cluster.conf does not use it, as with Samba.
        let name = wanted.plain_name();
        let mark = if is_samba { '-' } else { '.' };
        let secret = format!("{name}.password{mark}{unique:08x}");
        found.account = Some(Account { user: format!("{name}_app"), secret });
    }
    found
}

fn setup(wanted: &ServiceFromTemplate, found: &ResolvedValues, hosts: &[RespondingNode<'_>]) -> Setup {
    let is_samba = wanted.template == ServiceTemplate::Samba;
    let has_disk = wanted.device.is_some();
    let unit = match wanted.template {
        // systemd runs such a script as a unit.
        ServiceTemplate::Script => model::agents::servers::unit_of_script(&found.unit),
        _ => Some(found.unit.clone()),
    };
    let is_active =
        |(_, facts): &RespondingNode<'_>| facts.program.as_ref().is_some_and(|it| it.is_running || it.starts_at_boot);
    let is_redis = wanted.template == ServiceTemplate::Redis;
    Setup {
        server: wanted.template.server(),
        unit: unit.filter(|_| wanted.template != ServiceTemplate::Script || hosts.iter().any(is_active)),
        units: found.further_units.clone(),
        is_guarded: found.is_guarded,
        listen: wanted.listen(),
        account: found.account.clone(),
        sync_writes: has_disk && is_redis,
        share: is_samba.then(|| wanted.plain_name()),
        directory: (has_disk || is_samba).then(|| found.mountpoint.clone()),
        device: wanted.device.clone(),
        format: wanted.size.is_some()
            || (has_disk && hosts.iter().all(|(_, facts)| facts.disk.as_ref().is_some_and(|it| it.content.is_none()))),
    }
}

fn corrections(
    wanted: &ServiceFromTemplate,
    setup: &Setup,
    hosts: &[RespondingNode<'_>],
    source: Option<&NodeName>,
) -> Vec<Sentence> {
    let mut all = Vec::new();
    for unit in setup.unit.iter().chain(&setup.units) {
        let is = |facts: &ServerFacts, test: fn(&Program) -> bool| match setup.unit.as_ref() == Some(unit) {
            true => facts.program.as_ref().is_some_and(test),
            false => facts.units.values().any(|(program, _)| program.name == *unit && test(program)),
        };
        let running = those(hosts, |facts| is(facts, |program| program.is_running));
        all.extend(running.map(|nodes| sentence!("Stop {unit} on {nodes}", unit, nodes)));
        let enabled = those(hosts, |facts| is(facts, |program| program.starts_at_boot));
        all.extend(enabled.map(|nodes| sentence!("Disable {unit} at boot on {nodes}", unit, nodes)));
    }
    if let (Some(_), Some(directory), Some(node)) = (&wanted.size, &setup.directory, source) {
        all.push(state_text::copy_in(directory, node));
    } else if let (Some(device), Some(directory), Some(node)) = (&setup.device, &setup.directory, source) {
        if setup.format {
            all.push(sentence!("Create an ext4 file system on the blank disk {device}", device));
        }
        all.push(sentence!(
            "Copy {directory} from {node} to {device}, unless the disk already contains files",
            directory,
            node,
            device
        ));
    }
    all.extend(setup.account.as_ref().map(|Account { user, .. }| match (&setup.share, wanted.template) {
        (Some(share), _) => {
            sentence!("Add the share {share} for the user {user}, with a generated password", share, user)
        }
        (None, ServiceTemplate::Redis) => sentence!("Set a generated password"),
        (None, _) => sentence!("Create the user and database {user}, with a generated password", user),
    }));
    let with = |test: &dyn Fn(&Settings) -> bool| those(hosts, |facts| facts.settings.as_ref().is_some_and(test));
    if let Some(address) = setup.listen.filter(|_| setup.share.is_none()) {
        let closed = with(&|settings: &Settings| settings.login != Login::None && !listens_on(settings, address));
        all.extend(closed.map(|nodes| sentence!("Let the server listen on {address} on {nodes}", address, nodes)));
    }
    if setup.sync_writes && with(&|settings: &Settings| settings.loses_writes).is_some() {
        all.push(sentence!("Save every write to disk before it is acknowledged (appendfsync always)"));
    }
    all
}

fn stages(setup: &Setup, hosts: &[RespondingNode<'_>], source: Option<&NodeName>, corrects: bool) -> Vec<Stage<Step>> {
    let nodes = |test: &dyn Fn(&RespondingNode<'_>) -> bool| -> Vec<NodeName> {
        hosts.iter().filter(|host| test(host)).map(|(node, _)| (*node).clone()).collect()
    };
    let mut stages = Vec::from_iter(setup.account.as_ref().map(|_| Stage::once(Step::Passwords)));
    if corrects {
        if setup.unit.is_some() || !setup.units.is_empty() {
            stages.push(Stage::on(Step::Stop, &nodes(&|_| true)));
        }
        if setup.device.is_some() {
            stages.push(Stage::on(Step::Data, &nodes(&|(node, _)| Some(*node) == source)));
        } else if setup.account.is_some() {
            // One after the other: the directory can be on a network file system.
            stages.extend(hosts.iter().map(|(node, _)| Stage::at(Step::Data, node)));
        }
        let has_login = |(_, facts): &RespondingNode<'_>| facts.settings.iter().any(|it| it.login != Login::None);
        stages.push(Stage::on(Step::Configure, &nodes(&has_login)));
    }
    // Only that node has the local data that clients know.
    let start = match &nodes(&|(_, facts)| facts.program.as_ref().is_some_and(|it| it.is_running))[..] {
        [node] if setup.device.is_none() && hosts.len() > 1 => Stage::at(Step::Start, node),
        _ => Stage::once(Step::Start),
    };
    stages.extend([Stage::once(Step::Save), start]);
    stages
}

/// The node on which the server runs; among several or none, the one with the most data. A larger directory elsewhere
/// may be an old copy, or the true data beside a server that its package has started.
fn proposed_source<'a>(
    wanted: &ServiceFromTemplate,
    hosts: &[RespondingNode<'a>],
    sources: &[(NodeName, u64)],
) -> (Option<&'a NodeName>, Option<Finding>) {
    let ranked = hosts.iter().rev().filter(|_| !sources.is_empty()).map(|&(node, facts)| {
        let bytes = sources.iter().find(|(source, _)| source == node).map(|(_, bytes)| *bytes);
        (node, facts.program.as_ref().is_some_and(|it| it.is_running), bytes)
    });
    let largest = ranked.clone().max_by_key(|&(_, runs, bytes)| (bytes, runs)).map(|(node, ..)| node);
    let serving = ranked.max_by_key(|&(_, runs, bytes)| (runs, bytes)).map(|(node, ..)| node);
    let Some((node, other)) = serving.zip(largest).filter(|_| serving != largest) else { return (serving, None) };
    let text = sentence!(
        "The server program is running on {node}, but its data directory on {other} contains more data",
        node,
        other
    );
    let remedy = wanted.remedy(
        sentence!("Choose the node to copy the data from."),
        sentence!("Choose the node to copy the data from. With ccs, add source=NODE."),
    );
    (serving, Some(error(text, remedy)))
}

/// `unique` becomes a part of the name of a generated password.
pub(super) fn review(wanted: &ServiceFromTemplate, reports: &[Report], unique: u32) -> Review {
    let hosts = hosts(reports);
    let found = resolve(wanted, &hosts, unique);
    let setup = setup(wanted, &found, &hosts);
    let size = |(node, facts): &RespondingNode<'_>| Some(((*node).clone(), facts.data_at(&found.mountpoint)?.bytes));
    let sources: Vec<(NodeName, u64)> = hosts.iter().filter(|_| wanted.device.is_some()).filter_map(size).collect();
    let (proposed, doubt) = proposed_source(wanted, &hosts, &sources);
    let source = wanted.source.as_ref().or(proposed).or(hosts.first().map(|(node, _)| *node));
    let source = source.filter(|_| wanted.device.is_some()).cloned();
    let corrections = corrections(wanted, &setup, &hosts, source.as_ref());
    let stages = stages(&setup, &hosts, source.as_ref(), !corrections.is_empty());
    let corrections: Vec<Text> = corrections.into_iter().map(Text::from).collect();
    let accepted = Some((wanted.clone(), corrections.clone()));
    let mut review = Review {
        findings: doubt.filter(|_| wanted.source.is_none()).into_iter().collect(),
        proposed_files: Vec::new(),
        offer: None,
        lacks_files_source: false,
        corrections,
        unit: hosts.iter().find_map(|(_, facts)| Some(facts.program.as_ref()?.name.clone())),
        settings: hosts.iter().find_map(|(_, facts)| facts.settings.clone()),
        profile: hosts.iter().rev().filter_map(|(_, facts)| facts.profile.clone()).max_by_key(|it| it.ports.len()),
        check: wanted.listen().and(found.check).zip(found.port).map(|(kind, port)| format!("{} {port}", kind.name())),
        source,
        sources,
        creation: Creation {
            service: wanted.service(&found),
            setup,
            stages,
            folder: None,
            files: None,
            gateway: None,
            accepted,
        },
    };
    review.add(findings::of_nodes(wanted, &found, reports));
    review
}
