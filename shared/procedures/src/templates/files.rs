//! The files that follow a service from a template. They are proposed in any case, and declared only on request.

use model::conf::services::service_files::{FILES, write_paths};
use model::conf::types::Conf;
use model::ids::NodeName;

use super::{Review, ServiceFromTemplate, Step};
use crate::runner::cluster::Cluster;
use crate::runner::failure::{Failure, Result};
use crate::runner::procedure::Stage;
use crate::service_files::{FileChoice, NONE, PROPOSED, SyncFiles, proposed};

/// `conf` has the new service.
pub(super) async fn add(
    cluster: &dyn Cluster,
    wanted: &ServiceFromTemplate,
    (conf, hosts): (&Conf, &[NodeName]),
    review: &mut Review,
) -> Result<()> {
    let name = &review.creation.service.name.clone();
    let paths = wanted.files.clone().or(wanted.files_from.as_ref().map(|_| PROPOSED.to_owned()));
    let Some(paths) = paths.filter(|paths| !paths.eq_ignore_ascii_case(NONE)) else {
        if let Some((service, node)) = conf.service(name).zip(hosts.first()).filter(|_| review.profile.is_some()) {
            // Only a hint, which the first difference repeats.
            review.proposed_files = proposed(cluster, conf, service, node).await.into_iter().flatten().collect();
        }
        return Ok(());
    };
    let choice = FileChoice { paths, from: wanted.files_from.clone().unwrap_or_default(), ..FileChoice::default() };
    let start = review.creation.stages.iter().find(|stage| stage.step == Step::Start);
    let running = start.and_then(|stage| stage.nodes.as_ref()?.first()).or(review.source.as_ref());
    let (found, plan) =
        Box::pin(SyncFiles::plan_in(cluster, conf, name, &choice, running)).await.map_err(at_own_fields)?;
    review.add(found.findings);
    review.lacks_files_source = plan.is_none();
    let (Some(plan), creation) = (plan, &mut review.creation) else { return Ok(()) };
    review.corrections.extend(found.changes);
    creation.accepted.iter_mut().for_each(|(_, corrections)| corrections.clone_from(&review.corrections));
    creation.service.attributes.extend(write_paths(&plan.files.paths).map(|paths| (FILES.to_owned(), paths)));
    // The server must read the chosen files, which the other nodes get only after its start.
    for start in creation.stages.iter_mut().filter(|stage| stage.step == Step::Start) {
        start.nodes.get_or_insert_with(|| vec![plan.from.clone()]);
    }
    creation.stages.push(Stage::at(Step::ChooseFiles, &plan.from));
    creation.stages.extend(plan.others.iter().map(|node| Stage::at(Step::TakeFiles, node)));
    creation.files = Some(plan);
    Ok(())
}

fn at_own_fields(mut failure: Failure) -> Failure {
    if let Failure::Invalid(errors) = &mut failure {
        for error in errors {
            error.field = if error.field == "from" { "files_from" } else { "files" }.to_owned();
        }
    }
    failure
}
