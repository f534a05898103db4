//! A second floating IP address for a server that already runs on all nodes, as active/active pairs have it. The unit
//! becomes a shared resource of both services, and the last service that uses it on a node stops it.

use management::formats::commands;
use management::setup::review::error;
use model::agents::mapping::primary_value;
use model::agents::servers::{is_web_server, unit_of};
use model::conf::Document;
use model::conf::edit::{AttributeChanges, Attributes, Edit, ResourceSpec, ServiceSpec};
use model::conf::services::overlap::{Overlap, obstacle};
use model::conf::types::{Conf, Resource, Service};
use model::conf::view;
use model::ids::ServiceName;
use model::sentence;

use super::findings::{Report, hosts};
use super::{Review, ServiceFromTemplate};

const KIND: &str = "systemd";

/// The server of a new service, which another service has already.
pub(super) struct SharedServer {
    unit: String,
    /// The name of its resource.
    name: String,
    service: ServiceName,
    /// Otherwise the template only says how to get there.
    runs_everywhere: bool,
}

fn name_of(attributes: &Attributes) -> Option<&str> {
    primary_value(KIND, |name| attributes.get(name).map(String::as_str))
}

fn server_of<'s>(service: &'s Service, unit: &str) -> Option<&'s Resource> {
    service.tree.iter().find(|it| it.kind == KIND && unit_of(it).is_some_and(|own| own == unit))
}

/// Whether both services run the unit on all nodes, so that neither takes it from the other.
pub(super) fn is_shared(unit: &str, services: [&Service; 2]) -> bool {
    services.into_iter().all(|service| server_of(service, unit).is_some_and(|it| it.isolation.always_ready))
}

/// Whether the entries, without their defaults, ask for no more than an address and one server.
fn may_share(entered: &ServiceFromTemplate) -> bool {
    let has_own_data = entered.device.is_some() || entered.size.is_some();
    let may_overlap = entered.overlap.is_none_or(|overlap| overlap == Overlap::Always);
    let is_plain = entered.template.has_back_ends() && entered.further_units().is_empty();
    !has_own_data && may_overlap && is_plain && entered.address.is_some() && entered.cloud.is_none()
}

/// The service for the checks before the nodes have reported the real name of its unit.
pub(super) fn without_server(entered: &ServiceFromTemplate, service: &ServiceSpec) -> ServiceSpec {
    let mut service = service.clone();
    service.resources.retain(|resource| resource.kind != KIND || !may_share(entered));
    service
}

/// The edits that move a unit, to which the new service refers, from its first service to `<resources>`.
pub(super) fn definition_edits(text: &str, service: &ServiceSpec) -> Option<[Edit; 2]> {
    let name = service.resources.iter().filter(|it| it.kind == KIND).find_map(|it| it.reference.as_deref())?;
    let document = Document::parse(text).0;
    let is_server = |it: &ResourceSpec| it.kind == KIND && name_of(&it.attributes) == Some(name);
    let conf = view::read(&document).0?;
    let mut services = conf.services.iter().filter_map(|it| ServiceSpec::read(&document, &it.name));
    let mut first = services.find(|it| it.resources.iter().any(is_server))?;
    let server = first.resources.iter_mut().find(|it| is_server(it))?;
    let (marks, attributes) = std::mem::take(&mut server.attributes).into_iter().partition(|it| it.0.starts_with("__"));
    server.attributes = marks;
    server.reference = Some(name.to_owned());
    let definition =
        Edit::AddResource { kind: KIND.to_owned(), attributes, actions: std::mem::take(&mut server.actions) };
    let resources = Some(first.resources);
    Some([definition, Edit::SetService { name: first.name, attributes: AttributeChanges::new(), resources }])
}

impl SharedServer {
    /// `conf` lacks the new service.
    pub(super) fn find(entered: &ServiceFromTemplate, conf: &Conf, reports: &[Report]) -> Option<Self> {
        let unit = hosts(reports).into_iter().find_map(|(_, facts)| Some(facts.program.as_ref()?.name.clone()))?;
        let (service, server) = conf.services.iter().find_map(|it| Some((it, server_of(it, &unit)?)))?;
        let runs_everywhere = server.isolation.always_ready;
        let suits = may_share(entered) && (runs_everywhere || (is_web_server(&unit) && obstacle(service).is_none()));
        let name = name_of(&server.attributes)?.to_owned();
        suits.then(|| Self { unit, name, service: service.name.clone(), runs_everywhere })
    }

    /// The cluster runs the server already, so the template must not stop it.
    pub(super) fn adapt(&self, wanted: &ServiceFromTemplate, reports: &mut [Report]) -> ServiceFromTemplate {
        let programs = reports.iter_mut().filter_map(|report| report.facts.as_mut().ok()?.program.as_mut());
        for program in programs.filter(|program| program.name == self.unit) {
            program.is_running = false;
            program.starts_at_boot = false;
        }
        ServiceFromTemplate { overlap: Some(Overlap::Always), ..wanted.clone() }
    }

    /// Lets the new service refer to the server.
    pub(super) fn add_to(&self, review: &mut Review) {
        let unit = &self.unit;
        let service = self.service.bare();
        if !self.runs_everywhere {
            return review.add(vec![error(
                sentence!("The service {service} already uses {thing}", service, thing = unit),
                sentence!(
                    "To give this server a second floating IP address, first let it run on all nodes with: {command}",
                    command = commands::line(["ccs", "--setservice", service, "overlap=always"])
                ),
            )]);
        }
        for server in review.creation.service.resources.iter_mut().filter(|it| it.kind == KIND) {
            server.attributes.clear();
            server.reference = Some(self.name.clone());
        }
        review.add_correction(sentence!(
            "Add a second floating IP address for {unit}, which the service {service} already runs on all nodes",
            unit,
            service
        ));
    }
}
