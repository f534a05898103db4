//! A template whose data is in a new replicated folder. The other files of this module treat the folder as a blank disk.

use management::setup::folders::{self, FolderQuery, NewFolder, edits};
use management::setup::storage::drbd;
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;

use super::{Review, ServiceFromTemplate, ServiceTemplate, Step};
use crate::databases::add::require_in_service;
use crate::runner::cluster::Cluster;
use crate::runner::failure::{Failure, Result};
use crate::runner::procedure::Stage;

/// The entries with the device of the folder, if they ask for one.
pub(super) fn with_device(wanted: &ServiceFromTemplate) -> Result<ServiceFromTemplate> {
    match (&wanted.size, &wanted.device) {
        (None, _) if wanted.space.is_some() => {
            Err(Failure::field("size", sentence!("{parameter} is required", parameter = "size")))
        }
        (None, _) => Ok(wanted.clone()),
        (Some(_), None) if wanted.template != ServiceTemplate::Vm => Ok(ServiceFromTemplate {
            device: Some(drbd::device(&folders::resource_name(&wanted.name))),
            ..wanted.clone()
        }),
        (Some(_), _) => Err(Failure::field(
            "size",
            sentence!("enter either a size for a replicated folder or the name of a shared disk, but not both"),
        )),
    }
}

/// Adds the checks and the steps of the folder. `hosts`: the nodes that can run the service.
pub(super) async fn add_folder(
    cluster: &dyn Cluster,
    wanted: &ServiceFromTemplate,
    (conf, hosts): (&Conf, &[NodeName]),
    review: &mut Review,
) -> Result<()> {
    let Some(size) = wanted.size.clone() else { return Ok(()) };
    if hosts.len() != 2 {
        return Err(Failure::field(
            "domain",
            sentence!("a replicated folder needs a restricted failover domain of two nodes"),
        ));
    }
    let entries = NewFolder {
        name: wanted.name.clone(),
        mountpoint: review.creation.setup.directory.clone().unwrap_or_default(),
        size,
        nodes: hosts.iter().map(NodeName::as_str).collect::<Vec<_>>().join(","),
        source: review.source.as_ref().map(NodeName::to_string).unwrap_or_default(),
        space: wanted.space.clone().unwrap_or_default(),
        ..NewFolder::default()
    };
    let mut own = entries.parse(conf)?;
    own.is_source_chosen = wanted.source.is_some();
    require_in_service(cluster, hosts).await?;
    let query = FolderQuery { name: own.name.clone(), mountpoint: Some(own.mountpoint.clone()) };
    let mut survey = crate::folders::survey(cluster, hosts, &query).await?;
    // The packages put files there on every node.
    let is_of_package =
        wanted.template.server().is_some() || (own.mountpoint.starts_with("/var/") && !review.sources.is_empty());
    for (_, facts) in
        survey.folders.iter_mut().filter(|(node, _)| is_of_package && review.source.as_ref() != Some(node))
    {
        facts.iter_mut().for_each(|facts| facts.bytes = 0);
    }
    let (of_folder, layout) = folders::review_folder(&own, conf, &survey, None, 0);
    review.add(of_folder.findings);
    review.corrections.splice(..0, of_folder.changes);
    let creation = &mut review.creation;
    creation.accepted.iter_mut().for_each(|(_, corrections)| corrections.clone_from(&review.corrections));
    if let Some(layout) = &layout {
        creation.service.resources = edits::on_folder(layout, std::mem::take(&mut creation.service.resources));
        creation.stages.splice(
            ..0,
            [
                Stage::once(Step::FolderKey),
                Stage::on(Step::Folder, &layout.nodes()),
                Stage::at(Step::FirstPass, &layout.source),
            ],
        );
    }
    creation.folder = layout;
    Ok(())
}
