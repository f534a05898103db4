//! The option `overlap` of a template: its default, and its refusal.

use model::agents::servers::is_web_server;
use model::conf::edit::{Edit, ServiceSpec};
use model::conf::services::overlap::{OVERLAP, Overlap, obstacle};
use model::conf::view;
use model::feature::Feature;
use model::sentence;

use super::{ServiceFromTemplate, ServiceTemplate};
use crate::runner::cluster::{Cluster, edited};
use crate::runner::failure::{Failure, Result};

/// A web server by itself writes nothing that clients need. Further units may run jobs that must not run twice.
pub(super) async fn with_default(cluster: &dyn Cluster, wanted: ServiceFromTemplate) -> ServiceFromTemplate {
    let is_web = match wanted.template {
        ServiceTemplate::Apache | ServiceTemplate::Nginx => true,
        ServiceTemplate::Systemd => wanted.unit.as_deref().is_some_and(is_web_server),
        _ => false,
    };
    let is_alone = wanted.device.is_none() && wanted.further_units().is_empty();
    let suits = is_web && is_alone && wanted.address.is_some() && wanted.cloud.is_none();
    let is_supported = suits && cluster.view().await.live().is_some_and(|it| it.supports(Feature::ServiceOverlap));
    let default = is_supported.then(|| Overlap::usual(wanted.skips_fencing()));
    ServiceFromTemplate { overlap: wanted.overlap.or(default), ..wanted }
}

/// Refuses the option for a service on which it would have no effect.
pub(super) fn check(wanted: &ServiceFromTemplate, text: &str, service: &ServiceSpec) -> Result<()> {
    if wanted.overlap.is_none_or(|overlap| overlap == Overlap::No) {
        return Ok(());
    }
    let conf = view::read(&edited(text, &[Edit::AddService { service: service.clone() }])?).0;
    let Some(why) = conf.and_then(|conf| obstacle(conf.service(&service.name)?)) else { return Ok(()) };
    Err(Failure::field(OVERLAP, sentence!("{name} cannot run on two nodes at once: {why}", name = wanted.name, why)))
}
