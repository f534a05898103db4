//! Creates a service from a template: checks every node, prepares their servers, saves the service and tests it with a
//! client. A generated password is stored only on the nodes.

mod checks;
mod cloud;
mod files;
pub mod findings;
mod input;
mod overlap;
mod replicated;
mod review;
mod running;
mod second_address;
mod without_fencing;

use calls::claims::Claim;
use futures_util::future::join_all;
use management::health::checks::Severity;
use management::setup::folders::{self, FolderQuery, Layout};
use management::wire::servers::{self, InspectServer, Server, ServerStep};
use model::conf::Document;
use model::conf::edit::{Edit, ResourceSpec, ServiceSpec};
use model::conf::services::client_checks;
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{ClientCheckState, ClientCheckStatus};

use self::findings::Report;
use crate::runner::cluster::{Cluster, check_edits, edited, model};
use crate::runner::context::{Context, saved};
use crate::runner::entries::{FieldError, ResourceInput, nodes_of};
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::guard;
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::service_files;
use crate::steps::services::{Start, generate_secrets, is_saved, is_settled};

pub use checks::announcement;
pub(crate) use checks::{PortTest, beyond};
pub use cloud::Cloud;
pub use input::{ServiceFromTemplate, ServiceTemplate};
pub use management::setup::review::Finding;
pub use review::{Creation, Review, Step};
pub use running::{RunningServers, running_servers};
pub(crate) use without_fencing::gateway_change;

/// For the first answer of an application server, before the usual wait.
const WARM_UP: std::time::Duration = std::time::Duration::from_secs(90);
/// Further units of one service.
const UNITS_MAX: usize = 16;

/// The configuration with the service added; fails if that causes errors.
pub fn with_service(text: &str, service: &ServiceSpec) -> Result<Conf> {
    check_edits(text, &service_edits(text, service))
}

fn service_edits(text: &str, service: &ServiceSpec) -> Vec<Edit> {
    let definition = second_address::definition_edits(text, service).into_iter().flatten();
    definition.chain([Edit::AddService { service: service.clone() }]).collect()
}

/// The errors in the resources of a service, by the field of `ServiceFromTemplate` that caused them.
fn faults(resources: &[ResourceSpec]) -> Vec<FieldError> {
    let mut all = Vec::new();
    for spec in resources.iter().filter(|spec| spec.kind != client_checks::ELEMENT && spec.reference.is_none()) {
        let sketch =
            ResourceInput { kind: &spec.kind, attributes: &spec.attributes, actions: &[], is_reference: false };
        let own = sketch.faults(None).into_iter();
        all.extend(own.map(|fault| FieldError::new(fault.field.trim_start_matches("a-"), fault.text)));
        all.extend(faults(&spec.children));
    }
    all
}

fn check_entries(wanted: &ServiceFromTemplate, service: &ServiceSpec) -> Result<()> {
    let mut fields = faults(&service.resources);
    fields.extend(cloud::faults(wanted));
    fields.extend(checks::fault(wanted));
    if wanted.template == ServiceTemplate::Nfs {
        // With an address, the review explains why the clients are required.
        let is_balanced = wanted.probe_port.is_some() && wanted.address.is_none();
        let needed = [
            ("device", &wanted.device),
            if is_balanced { ("target", &wanted.target) } else { ("address", &wanted.address) },
        ];
        let missing = needed.into_iter().filter(|(_, value)| value.is_none());
        fields.extend(
            missing.map(|(parameter, _)| FieldError::new(parameter, sentence!("{parameter} is required", parameter))),
        );
    }
    if wanted.units.is_some() && matches!(wanted.template, ServiceTemplate::Nfs | ServiceTemplate::Vm) {
        fields.push(FieldError::new("units", sentence!("this template does not support additional systemd units")));
    } else if wanted.further_units().len() > UNITS_MAX {
        fields.push(FieldError::new("units", sentence!("enter at most {count} units", count = UNITS_MAX)));
    }
    if wanted.mountpoint.is_some() && wanted.device.is_none() && wanted.template != ServiceTemplate::Samba {
        fields.push(FieldError::new("device", sentence!("{parameter} is required", parameter = "device")));
    }
    if fields.is_empty() { Ok(()) } else { Err(Failure::Invalid(fields)) }
}

/// The reports of all nodes. `hosts`: those that can run the service; the others report only the disk.
pub async fn inspect(cluster: &dyn Cluster, subject: &InspectServer, hosts: &[NodeName]) -> Result<Vec<Report>> {
    let disk = InspectServer { device: subject.device.clone(), ..InspectServer::default() };
    let mut nodes = cluster.nodes().await?;
    nodes.retain(|node| subject.device.is_some() || hosts.contains(node));
    let disk = &disk;
    let asked = nodes.into_iter().map(|node| async move {
        let may_run = hosts.contains(&node);
        let facts = cluster.call(&node, calls::INSPECT_SERVER, if may_run { subject } else { disk }).await;
        Report { facts: facts.map_err(|error| error.text()), node, may_run }
    });
    Ok(join_all(asked).await)
}

fn subject(wanted: &ServiceFromTemplate) -> InspectServer {
    InspectServer {
        server: wanted.template.server(),
        unit: wanted.unit.clone().filter(|_| wanted.template != ServiceTemplate::Script),
        script: wanted.file.clone(),
        port: wanted.port,
        address: wanted.ip(),
        device: wanted.shared_device().cloned(),
        mountpoint: match wanted.template.server() {
            None | Some(Server::Nfs | Server::Samba) => Some(wanted.assumed().mountpoint),
            Some(_) => wanted.mountpoint.clone(),
        },
        units: wanted.further_units(),
        profile: true,
        ping_gateway: without_fencing::wants_gateway(wanted),
        gateway: without_fencing::entered_gateway(wanted),
        ..InspectServer::default()
    }
}

/// Checks a new service against the nodes and the configuration `text`. Changes nothing.
pub async fn review(cluster: &dyn Cluster, wanted: &ServiceFromTemplate, text: &str) -> Result<Review> {
    let entered = wanted;
    let wanted = &overlap::with_default(cluster, replicated::with_device(wanted)?).await;
    let assumed = wanted.service(&wanted.assumed());
    check_entries(wanted, &assumed)?;
    overlap::check(wanted, text, &assumed)?;
    without_fencing::check(wanted, text, &assumed)?;
    let draft = with_service(text, &second_address::without_server(entered, &assumed))?;
    let hosts = nodes_of(&draft, std::slice::from_ref(&assumed.name));
    if let Some(node) = wanted.source.as_ref().filter(|node| !hosts.contains(node)) {
        return Err(Failure::field("source", sentence!("the service cannot run on {node}", node)));
    }
    let mut reports = match wanted.template {
        ServiceTemplate::Vm => Vec::new(),
        _ => inspect(cluster, &subject(wanted), &hosts).await?,
    };
    let proposed = &running::with_proposals(wanted, &reports);
    if proposed != wanted {
        // The port or the mount point may be taken on another node.
        reports = inspect(cluster, &subject(proposed), &hosts).await?;
    }
    let shared = second_address::SharedServer::find(entered, &model(text)?, &reports);
    let wanted = &shared.as_ref().map_or_else(|| proposed.clone(), |shared| shared.adapt(proposed, &mut reports));
    let mut review = review::review(wanted, &reports, cluster.unique());
    shared.iter().for_each(|shared| shared.add_to(&mut review));
    review.creation.accepted.iter_mut().for_each(|(accepted, _)| accepted.clone_from(entered));
    if !review.has_errors() {
        replicated::add_folder(cluster, wanted, (&model(text)?, &hosts), &mut review).await?;
    }
    if !review.has_errors() {
        check_entries(wanted, &review.creation.service)?;
        let conf = check_edits(text, &review.creation.edits(text))?;
        review.add(findings::of_services(&conf, &assumed.name));
        review.add(findings::of_database_units(&conf, &assumed.name));
        review.add(findings::of_addresses(text, &edited(text, &review.creation.edits(text))?.print()));
        files::add(cluster, wanted, (&conf, &hosts), &mut review).await?;
        // The files of a shared server belong to its first service.
        review.proposed_files.retain(|_| shared.is_none());
        without_fencing::add(wanted, &conf, &findings::hosts(&reports), &mut review);
    }
    Ok(review)
}

fn refuse(findings: impl IntoIterator<Item = Finding>) -> Result<()> {
    match findings.into_iter().find(|finding| finding.severity == Severity::Error) {
        Some(Finding { text, remedy, .. }) => Err(Failure::refused(Text::sentences([text, remedy]))),
        None => Ok(()),
    }
}

impl Creation {
    /// Whether a task that ends in this step has stopped a server without handing it to the cluster.
    pub fn has_stopped_server(&self, open: &crate::StepRecord) -> bool {
        let later = self.stages.iter().map(|stage| stage.step).skip_while(|step| *step != Step::Stop).skip(1);
        later.take_while(|step| *step != Step::Start).any(|step| step.name() == open.name)
    }

    pub fn edits(&self, text: &str) -> Vec<Edit> {
        match &self.folder {
            Some(layout) => {
                folders::edits::add_service(&Document::parse(text).0, self.service.clone(), &layout.nodes())
            }
            None => {
                let target = self.gateway.map(|gateway| without_fencing::target_edits(gateway, text));
                target.into_iter().flatten().chain(service_edits(text, &self.service)).collect()
            }
        }
    }

    /// An application server can open its port long before it answers requests.
    fn may_answer_late(&self) -> bool {
        let mut checks = self.service.resources.iter().filter(|spec| spec.kind == client_checks::ELEMENT);
        self.setup.server.is_none()
            && checks.any(|check| check.attributes.get("type").is_some_and(|kind| kind != "tcp"))
    }

    fn shared_device(&self) -> Option<&String> {
        self.setup.device.as_ref().filter(|_| self.folder.is_none())
    }

    /// A task can be retried long after its review, when another service has taken the unit or the disk.
    fn refuse_conflicts(&self, text: &str) -> Result<Conf> {
        let conf = check_edits(text, &self.edits(text))?;
        refuse(findings::of_services(&conf, &self.service.name)).map(|()| conf)
    }

    fn disk(&self) -> InspectServer {
        InspectServer { device: self.setup.device.clone(), ..InspectServer::default() }
    }

    async fn prepare(&self, ctx: &Context<'_>, step: servers::Step) -> Result<Text> {
        Ok(ctx.call(calls::SERVER_STEP, &ServerStep { step, setup: self.setup.clone() }).await?.text)
    }

    /// Nothing else uses the disk or the folder that gets the data.
    async fn require_free_target(&self, ctx: &Context<'_>) -> Result<()> {
        if let Some(layout) = &self.folder {
            return guard::require_unserved(ctx, layout.name()).await;
        }
        let Some(device) = self.shared_device() else { return Ok(()) };
        let mut reports = inspect(ctx.cluster, &self.disk(), &[]).await?;
        // The node checks itself, after it has removed what an interrupted step has left.
        reports.retain(|report| Some(&report.node) != ctx.step.node.as_ref());
        refuse(findings::disk_in_use(device, &reports))
    }

    /// Copies the data again if its server has run since the copy.
    async fn refresh_copy(&self, ctx: &Context<'_>) -> Result<()> {
        let (Some(device), Some(directory)) = (&self.setup.device, &self.setup.directory) else { return Ok(()) };
        let steps = ctx.task.steps().await?;
        let Some(step) = steps.iter().find(|step| step.name == Step::Data.name()) else { return Ok(()) };
        let ctx = &Context { step, ..*ctx };
        let query = FolderQuery { name: String::new(), mountpoint: Some(directory.clone()) };
        let node = ctx.node()?;
        if !guard::inspect(ctx, node, &query).await?.has_newer_files {
            return Ok(());
        }
        self.require_free_target(ctx).await?;
        self.prepare(ctx, servers::Step::Data).await?;
        if !guard::inspect(ctx, node, &query).await?.has_newer_files {
            return Ok(());
        }
        Err(Failure::refused(sentence!(
            "{directory} on {node} has changed since it was copied to {device}. Either empty the disk so that \
                 the directory is copied again, or rename the directory to keep the data that is already on the \
                 disk",
            directory,
            node,
            device
        )))
    }

    fn is_saved(&self, text: &str) -> bool {
        let has_folder = |layout: &Layout| model(text).is_ok_and(|conf| folders::find(&conf, layout.name()).is_some());
        is_saved(text, &self.service) || self.folder.as_ref().is_some_and(has_folder)
    }

    async fn save(&self, ctx: &Context<'_>) -> Result<Text> {
        let service = &self.service;
        let text = ctx.cluster.conf().await?;
        if self.is_saved(&text) {
            return Ok(saved(None));
        }
        let conf = self.refuse_conflicts(&text)?;
        Box::pin(self.refresh_copy(ctx)).await?;
        // Blank disks cannot be told apart, so they are compared when one has its file system.
        if let Some(device) = self.shared_device().filter(|_| self.setup.format) {
            let hosts = nodes_of(&conf, std::slice::from_ref(&service.name));
            refuse(findings::unshared_disk(device, &inspect(ctx.cluster, &self.disk(), &hosts).await?))?;
        }
        if let Some(files) = &self.files {
            files.require_reviewed_differences(ctx).await?;
            files.keep_source(ctx).await?;
        }
        let add = |text: &str| Ok(self.edits(text));
        ctx.change_conf(sentence!("{subject} added", subject = service.name), &add).await.map(saved)
    }
}

impl Procedure for Creation {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!(
            "Creating the service {name} in {cluster}",
            name = self.service.name.bare(),
            cluster = called(cluster)
        )
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        self.stages.clone()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let Some((wanted, corrections)) = &self.accepted else { return Ok(()) };
        let now = review(cluster, wanted, &cluster.conf().await?).await?;
        refuse(now.findings)?;
        if now.corrections == *corrections { Ok(()) } else { Err(outdated()) }
    }

    /// Without the client checks for further ports, which only the running service shows.
    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| Ok(if self.is_saved(text) { Vec::new() } else { self.edits(text) })).await
    }

    /// No other service has taken the server, and nothing uses the disk or folder that gets its data.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        if matches!(step, Step::Stop | Step::Data | Step::Configure) {
            self.refuse_conflicts(&ctx.cluster.conf().await?)?;
        }
        if matches!(step, Step::FirstPass | Step::Data) { self.require_free_target(ctx).await } else { Ok(()) }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let layout = || self.folder.as_ref().ok_or_else(|| Failure::refused("this task has no such step"));
        match step {
            Step::FolderKey => super::folders::store_key(ctx, layout()?).await,
            Step::Folder => super::folders::create(ctx, layout()?).await,
            Step::FirstPass => {
                super::folders::fill_first(ctx, layout()?.name()).await?;
                Ok(sentence!("the remaining changes will be copied after the server has stopped").into())
            }
            Step::Passwords => {
                let names = Vec::from_iter(self.setup.account.as_ref().map(|account| account.secret.clone()));
                let mut nodes: Vec<NodeName> = self.stages.iter().filter_map(|it| it.nodes.clone()).flatten().collect();
                nodes.sort();
                nodes.dedup();
                generate_secrets(ctx, &names, &nodes).await
            }
            Step::Stop => self.prepare(ctx, servers::Step::Stop).await,
            Step::Data => self.prepare(ctx, servers::Step::Data).await,
            Step::Configure => self.prepare(ctx, servers::Step::Configure).await,
            Step::Save => self.save(ctx).await,
            Step::ChooseFiles | Step::TakeFiles => {
                let files = self.files.as_ref().ok_or_else(|| Failure::refused("this task has no such step"))?;
                let step =
                    if step == Step::TakeFiles { service_files::Step::Take } else { service_files::Step::Choose };
                files.require_reviewed_differences(ctx).await?;
                files.perform(step, ctx).await
            }
            Step::Start => {
                let start = Start { ctx, service: &self.service.name };
                if self.may_answer_late() {
                    let is_silent = |it: &ClientCheckStatus| {
                        matches!(it.state, ClientCheckState::Waiting | ClientCheckState::NoAnswer)
                    };
                    start.until(WARM_UP, &|own| is_settled(own) && !own.checks.iter().any(is_silent)).await?;
                }
                let answer = start.run().await?;
                let mut said = vec![super::folders::with_protection(&start, answer).await?];
                if let Some((wanted, _)) = &self.accepted {
                    said.extend(Box::pin(checks::add_for_ports(ctx, wanted, &self.service.name)).await?);
                }
                Ok(Text::clauses(said))
            }
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        match &self.folder {
            Some(layout) if ctx.step.name == Step::FirstPass.name() => {
                super::folders::abort(ctx, ctx.node()?, layout.name()).await
            }
            _ => Ok(()),
        }
    }
}
