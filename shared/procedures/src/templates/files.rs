//! The files that follow a service from a template. They are proposed in any case, and declared only on request.

use model::conf::services::service_files::{FILES, write_paths};
use model::conf::types::Conf;
use model::ids::NodeName;

use super::{Creation, Review, ServiceFromTemplate, Step};
use crate::runner::cluster::Cluster;
use crate::runner::failure::{Failure, Result};
use crate::runner::procedure::Stage;
use crate::service_files::{FileChoice, NONE, PROPOSED, SyncFiles, proposed};

/// Adds the files to the review of a new service. `conf` has that service.
pub(super) async fn add(
    cluster: &dyn Cluster,
    wanted: &ServiceFromTemplate,
    (conf, hosts): (&Conf, &[NodeName]),
    review: &mut Review,
) -> Result<()> {
    let name = review.creation.service.name.clone();
    let Some(choice) = choice_of(wanted) else {
        if let Some((service, node)) = conf.service(&name).zip(hosts.first()).filter(|_| review.profile.is_some()) {
            // Only a hint, which the first difference repeats.
            review.proposed_files = proposed(cluster, conf, service, node).await.into_iter().flatten().collect();
        }
        return Ok(());
    };
    let running = first_node(&review.creation).or(review.source.as_ref());
    let planning = Box::pin(SyncFiles::plan_in(cluster, conf, &name, &choice, running));
    let (of_files, plan) = planning.await.map_err(at_own_fields)?;
    review.add(of_files.findings);
    // Without a plan, the nodes differ, and the administrator must choose whose files count.
    review.lacks_files_source = plan.is_none();
    let Some(plan) = plan else { return Ok(()) };
    review.corrections.extend(of_files.changes);
    if let Some((_, accepted_corrections)) = &mut review.creation.accepted {
        accepted_corrections.clone_from(&review.corrections);
    }
    add_stages(&mut review.creation, plan);
    Ok(())
}

/// `None`: no files follow. Naming only the node to take them from selects the proposed paths.
fn choice_of(wanted: &ServiceFromTemplate) -> Option<FileChoice> {
    let paths = match (&wanted.files, &wanted.files_from) {
        (Some(paths), _) if paths.eq_ignore_ascii_case(NONE) => return None,
        (Some(paths), _) => paths.clone(),
        (None, Some(_)) => PROPOSED.to_owned(),
        (None, None) => return None,
    };
    let from = wanted.files_from.clone().unwrap_or_default();
    Some(FileChoice { paths, from, ..FileChoice::default() })
}

/// The node on which the service will start, if that is decided already.
fn first_node(creation: &Creation) -> Option<&NodeName> {
    let start = creation.stages.iter().find(|stage| stage.step == Step::Start)?;
    start.nodes.as_ref()?.first()
}

/// Declares the paths in the service, and copies the files after its start.
fn add_stages(creation: &mut Creation, plan: SyncFiles) {
    if let Some(paths) = write_paths(&plan.files.paths) {
        creation.service.attributes.extend([(FILES.to_owned(), paths)]);
    }
    // The server must read the chosen files, which the other nodes get only after its start.
    for start in creation.stages.iter_mut().filter(|stage| stage.step == Step::Start) {
        start.nodes.get_or_insert_with(|| vec![plan.from.clone()]);
    }
    creation.stages.push(Stage::at(Step::ChooseFiles, &plan.from));
    creation.stages.extend(plan.others.iter().map(|node| Stage::at(Step::TakeFiles, node)));
    creation.files = Some(plan);
}

/// The form of a template has other names for the fields of `ccs --syncfiles`.
fn at_own_fields(mut failure: Failure) -> Failure {
    if let Failure::Invalid(errors) = &mut failure {
        for error in errors {
            error.field = if error.field == "from" { "files_from" } else { "files" }.to_owned();
        }
    }
    failure
}
