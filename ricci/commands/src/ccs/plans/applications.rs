//! The commands of `ccs` for replicated folders and Compose applications. Each shows its review, and runs a procedure.

use management::setup::applications::{ImageSource, NewApplication};
use management::setup::folders::NewFolder;
use management::setup::review::Review;
use model::ids::ServiceName;
use procedures::applications::adopt::AddApplication;
use procedures::applications::move_volumes::MoveVolumes;
use procedures::applications::remove::RemoveApplication;
use procedures::applications::update::UpdateApplication;
use procedures::folders::add::AddFolder;
use procedures::folders::grow::GrowFolder;
use procedures::folders::remove::RemoveFolder;
use procedures::{Cluster as _, Plan};
use serde_json::json;

use crate::ccs::command_line::options::{Options, procedure_input, take};
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::fault::CcsError;
use crate::ccs::tasks::run::{self, outside_directory, start};
use crate::ccs::wording;

fn carry_out(
    options: &Options,
    nodes: &Nodes,
    (review, plan): (Review, Option<impl Into<Plan>>),
) -> Result<String, CcsError> {
    wording::announce(options, &review)?;
    match plan {
        Some(plan) => outside_directory(|| start(options, nodes, plan, None)),
        None => Ok("Nothing was changed.\n".to_owned()),
    }
}

fn require(entries: &[(&str, &String)]) -> Result<(), CcsError> {
    let missing = entries.iter().find(|(_, value)| value.is_empty());
    missing.map_or(Ok(()), |(name, _)| Err(CcsError::usage(format!("{name}= is missing"))))
}

fn nodes(options: &Options, host: NodeConnection) -> Result<Nodes, CcsError> {
    Nodes::of_host(options, host)?.without_draft()
}

pub(super) fn add_folder(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let entries: NewFolder = procedure_input(rest, json!({ "name": name }))?;
    require(&[("mountpoint", &entries.mountpoint), ("size", &entries.size)])?;
    let nodes = nodes(options, host)?;
    carry_out(options, &nodes, block_on(AddFolder::plan(&nodes, &entries))?)
}

pub(super) fn grow_folder(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let (name, size) = match words {
        [name, size] => (name, size.clone()),
        [name, number, unit] if unit.starts_with(char::is_alphabetic) => (name, format!("{number} {unit}")),
        _ => return Err(options.misused()),
    };
    let nodes = nodes(options, host)?;
    carry_out(options, &nodes, block_on(GrowFolder::plan(&nodes, name, size.strip_prefix("size=").unwrap_or(&size)))?)
}

pub(super) fn remove_folder(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let [discard] = take("rmfolder", rest, ["discard"])?;
    let nodes = nodes(options, host)?;
    let removal = match discard {
        Some(typed) => block_on(RemoveFolder::discard(&nodes, name, &typed))?,
        None => block_on(RemoveFolder::plan(&nodes, name))?,
    };
    carry_out(options, &nodes, removal)
}

pub(in crate::ccs) fn add(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let entries: NewApplication = procedure_input(rest, json!({ "name": name }))?;
    require(&[("directory", &entries.directory)])?;
    let nodes = nodes(options, host)?;
    if model::conf::load_view(&block_on(nodes.conf())?).is_none_or(|conf| entries.joined(&conf).is_none()) {
        let NewApplication { address, probe_port, size, data, .. } = &entries;
        require(&[
            ("address", if probe_port.is_empty() { address } else { probe_port }),
            ("size", if data.is_empty() { size } else { data }),
        ])?;
    }
    let (review, plan) = block_on(AddApplication::plan(&nodes, &entries))?;
    plan.iter().try_for_each(|plan| run::refuse_used_addresses(options, &nodes, |text| plan.edits(text)))?;
    let done = carry_out(options, &nodes, (review, plan))?;
    let ccs = nodes.host.ccs();
    Ok(if options.dry_run { done } else { format!("{done}To try it on each node, run: {ccs} --rehearse {name}\n") })
}

pub(super) fn update(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let [images, project] = take("updateapp", rest, ["images", "project"])?.map(Option::unwrap_or_default);
    let source = ImageSource::parse(&images)?;
    let nodes = nodes(options, host)?;
    let (review, update) =
        block_on(UpdateApplication::plan_project(&nodes, &ServiceName::parse(name), &project, source))?;
    carry_out(options, &nodes, (review, Some(update)))
}

pub(super) fn move_volumes(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let [store] = take("movevolumes", rest, ["store"])?.map(Option::unwrap_or_default);
    let nodes = nodes(options, host)?;
    carry_out(options, &nodes, block_on(MoveVolumes::plan(&nodes, &ServiceName::parse(name), &store))?)
}

pub(in crate::ccs) fn remove(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let [project] = take("rmapp", rest, ["project"])?;
    // An unset variable of a script must not select all projects.
    project.iter().try_for_each(|project| require(&[("project", project)]))?;
    let project = project.unwrap_or_default();
    let nodes = nodes(options, host)?;
    carry_out(options, &nodes, block_on(RemoveApplication::plan(&nodes, &ServiceName::parse(name), &project))?)
}
