//! What a Compose application changes in cluster.conf.

use shared::conf::client_check;
use shared::conf::compose::{Application, ELEMENT, Images, read_images, write_images};
use shared::conf::edit::{AttributeChanges, Edit, ResourceSpec, ServiceSpec};
use shared::conf::model::Conf;
use shared::conf::{Document, EditError};
use shared::ids::ServiceName;
use shared::tree::start_order;

use super::{Found, Wanted};
use crate::setup::storage::{attributes, resource};

const FORMER: &str = "former_images";
const UPDATES: &str = "updates";

/// The address comes first, because a port can be bound to it. The agent repairs containers itself, so a service that
/// fails moves.
pub fn service(wanted: &Wanted, found: &Found, port: Option<u16>) -> ServiceSpec {
    let mut own = found.application.attributes();
    own.insert("name".into(), wanted.name.clone());
    let check = port.map(|port| {
        let kind = if found.web_ports.contains(&port) { "http" } else { "tcp" };
        resource(client_check::ELEMENT, attributes(&[("type", kind), ("port", &port.to_string())]))
    });
    let resources = [resource("ip", attributes(&[("address", &wanted.address)])), resource(ELEMENT, own)];
    ServiceSpec {
        name: ServiceName::parse(&wanted.name),
        attributes: attributes(&[("recovery", "relocate")]),
        resources: resources.into_iter().chain(check).collect(),
    }
}

/// The first application of a service, and its images before the last update.
pub fn find(conf: &Conf, service: &ServiceName) -> Option<(Application, Images)> {
    start_order(conf.service(service)?).into_iter().find_map(|resource| {
        let former = resource.attributes.get(FORMER).and_then(|text| read_images(text));
        Some((Application::of(resource)?, former.unwrap_or_default()))
    })
}

fn first(resources: &mut [ResourceSpec]) -> Option<&mut ResourceSpec> {
    resources.iter_mut().find_map(|it| if it.kind == ELEMENT { Some(it) } else { first(&mut it.children) })
}

/// Sets the images. The containers restart even if they are the same, and so follow a changed Compose file.
pub fn update(document: &Document, service: &ServiceName, images: &Images) -> Result<Vec<Edit>, EditError> {
    let missing = || EditError::NotFound { what: "application", name: service.bare().to_owned() };
    let mut resources = ServiceSpec::read(document, service).ok_or_else(missing)?.resources;
    let own = first(&mut resources).ok_or_else(missing)?;
    let shared = own
        .reference
        .as_ref()
        .and_then(|name| Some((name.clone(), ResourceSpec::read_shared(document, ELEMENT, name)?)));
    let present = shared.as_ref().map_or(&own.attributes, |(_, definition)| &definition.attributes);
    let count = present.get(UPDATES).and_then(|text| text.trim().parse::<u32>().ok()).unwrap_or_default();
    let images = write_images(images);
    let former = present.get("images").filter(|present| **present != images).map(|it| (FORMER.to_owned(), it.clone()));
    let changes = [("images".to_owned(), images), (UPDATES.to_owned(), count.wrapping_add(1).to_string())]
        .into_iter()
        .chain(former);
    if let Some((name, _)) = shared {
        let attributes = changes.map(|(name, value)| (name, Some(value))).collect();
        return Ok(vec![Edit::SetResource { kind: ELEMENT.into(), name, attributes, actions: None }]);
    }
    own.attributes.extend(changes);
    Ok(vec![Edit::SetService {
        name: service.clone(),
        attributes: AttributeChanges::new(),
        resources: Some(resources),
    }])
}
