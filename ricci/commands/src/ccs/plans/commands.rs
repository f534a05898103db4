//! The commands of `ccs` that run a procedure: each turns its words into a plan, and `run` does the rest.

use management::setup::databases::NewDatabase;
use model::conf::services::overlap::Overlap;
use model::ids::{NodeName, ServiceName};
use procedures::clusters::leave::DestroyCluster;
use procedures::clusters::maintenance::Maintenance;
use procedures::databases::add::AddDatabase;
use procedures::databases::add_copy::AddCopy;
use procedures::databases::rolling_restart::RollingRestart;
use procedures::drills::rehearsal::Rehearsal;
use procedures::drills::{self, Drill, DrillReport, DrillTarget};
use procedures::fence_tests::{Depth, FenceTest};
use procedures::templates::{self, ServiceFromTemplate, ServiceTemplate};
use procedures::{Cluster as _, Plan};
use serde_json::{Value, json};

use super::{applications, backups, storage, take_over, witness};
use crate::ccs::command_line::options::{Options, attributes, procedure_input, take};
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::connection::target::host_conf;
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::tasks::list;
use crate::ccs::tasks::run::{self, admit, predict, refuse_used_addresses, retry, start, warn_of_trials};
use crate::ccs::wording::{self, announce};
use crate::command_line::similar_names;
use crate::terminal::console::print;

/// Returns the last lines of the output.
type Command = fn(&Options, NodeConnection, &[String]) -> Result<String, CcsError>;

/// The option of each command, and whether it supports `--dry-run`.
const COMMANDS: &[(&str, Command, bool)] = &[
    ("addapp", applications::add, true),
    ("addcopy", add_copy, true),
    ("adddatabase", add_database, true),
    ("addfolder", applications::add_folder, true),
    ("addfromtemplate", add_from_template, true),
    ("backupcluster", crate::ccs::rebuild::backup::run, false),
    ("canceltask", run::cancel, false),
    ("destroycluster", destroy, false),
    ("growfolder", applications::grow_folder, true),
    ("hand-back", take_over::hand_back, false),
    ("lsbackups", backups::list, false),
    ("lsfiles", super::service_files::list, false),
    ("lsmanagers", super::managers::list, false),
    ("lsservers", super::servers::list, false),
    ("lstasks", list::list, false),
    ("movevolumes", applications::move_volumes, true),
    ("networkwork", super::network_work::run, true),
    ("rehearse", rehearse, true),
    ("restartdatabase", restart_database, true),
    ("restoredatabase", backups::restore, true),
    ("retry", continue_task, false),
    ("revokemanager", super::managers::revoke, false),
    ("rmfolder", applications::remove_folder, true),
    ("rmwitness", witness::remove, false),
    ("rollingmaintenance", maintain, true),
    ("runbackup", backups::run, true),
    ("rundrill", run_drill, true),
    ("runfencetest", test_fencing, true),
    ("setbackup", backups::set, true),
    ("setpassword", super::databases::set_password, false),
    ("setvoter", super::voter::set, true),
    ("setwitness", witness::set, false),
    ("syncfiles", super::service_files::sync, true),
    ("take-over", take_over::take_over, true),
    ("testrestore", backups::restore, true),
    ("updateapp", applications::update, true),
    ("rmapp", applications::remove, true),
];

pub(in crate::ccs) fn is_known(command: &str) -> bool {
    storage::COMMANDS.contains(&command) || COMMANDS.iter().any(|(name, ..)| *name == command)
}

/// Whether even root needs `-h`, because the nodes have no cluster of ours yet.
pub(in crate::ccs) fn needs_host(command: &str) -> bool {
    command == "take-over"
}

pub(in crate::ccs) fn has_dry_run(command: &str) -> bool {
    (storage::COMMANDS.contains(&command) && command != "lsstorage")
        || COMMANDS.iter().any(|(name, _, has_dry_run)| *name == command && *has_dry_run)
}

pub(in crate::ccs) fn run(command: &str, options: &Options) -> Result<String, CcsError> {
    let missing = CcsError::usage(format!("--{command} requires -h HOST"));
    if command == "destroycluster" && options.words.len() != 1 {
        return Err(CcsError::usage("--destroycluster requires the name of the cluster"));
    }
    if needs_host(command) && options.host.is_none() {
        return Err(missing);
    }
    let host = NodeConnection::selected(options, missing)?;
    match COMMANDS.iter().find(|(name, ..)| *name == command) {
        Some((_, command, _)) => command(options, host, &options.words),
        None => storage::run(command, options, host),
    }
}

fn continue_task(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [id] = words else { return Err(options.misused()) };
    retry(options, host, id)
}

/// The name confirms which cluster is meant.
fn destroy(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name] = words else { return Err(options.misused()) };
    let conf = host_conf(&host)?.ok_or_else(|| CcsError::new(format!("{} has no cluster.conf", host.host)))?;
    let own = model::conf::load(&conf.text).conf.map(|conf| conf.name).unwrap_or_default();
    if own != *name {
        return Err(CcsError::new(format!("{} belongs to the cluster {own}, not to {name}", host.host)));
    }
    let nodes = Nodes::of_text(options, host, &conf.text)?;
    start(options, &nodes, DestroyCluster { name: own, nodes: nodes.machine_names() }, None)
}

fn add_database(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let entries: NewDatabase = procedure_input(rest, json!({ "name": name, "type": "" }))?;
    if entries.kind.is_empty() {
        return Err(CcsError::usage("type= is missing"));
    }
    let nodes = Nodes::of_host(options, host)?.without_draft()?;
    let (review, database) = block_on(AddDatabase::plan(&nodes, &entries))?;
    announce(options, &review)?;
    let database = database.ok_or_else(|| CcsError::new("no node can hold the database"))?;
    refuse_used_addresses(options, &nodes, |_| Ok(database.creation.edits.clone()))?;
    start(options, &nodes, database, None)
}

fn add_copy(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, node, rest @ ..] = words else { return Err(options.misused()) };
    let [replace] = take("addcopy", rest, ["replace"])?.map(Option::unwrap_or_default);
    let nodes = Nodes::of_host(options, host)?.without_draft()?;
    let (review, copy) = block_on(AddCopy::plan(&nodes, &ServiceName::parse(name), node, &replace))?;
    announce(options, &review)?;
    start(options, &nodes, copy.ok_or_else(|| CcsError::new("the node cannot hold a replica"))?, None)
}

fn restart_database(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name] = words else { return Err(options.misused()) };
    let nodes = Nodes::of_host(options, host)?.without_draft()?;
    let restart = block_on(RollingRestart::plan(&nodes, &ServiceName::parse(name)))?;
    start(options, &nodes, restart, None)
}

/// The options have the names of the API's fields.
fn wanted(name: &str, words: &[String]) -> Result<ServiceFromTemplate, CcsError> {
    let given = attributes(words)?;
    if !given.iter().any(|(key, id)| key == "template" && ServiceTemplate::parse(&id.to_lowercase()).is_some()) {
        let all: Vec<&str> = ServiceTemplate::ALL.iter().map(|template| template.id()).collect();
        let typed = given.iter().find(|(key, _)| key == "template");
        let meant = typed.and_then(|(_, id)| similar_names::suggestion(id, all.iter().copied()));
        let advice = meant.map(|id| format!("; did you mean {id}?")).unwrap_or_default();
        return Err(CcsError::usage(format!("template= must be one of {}{advice}", all.join(", "))));
    }
    let mut fields = serde_json::Map::from_iter([("name".to_owned(), name.into())]);
    for (key, value) in given {
        let value: Value = match key.as_str() {
            "port" | "probe_port" => value
                .parse::<u16>()
                .map_err(|_| CcsError::usage(format!("{key}= requires a port, not '{value}'")))?
                .into(),
            "require_fencing" => model::conf::cluster::watchdog::parse_switch(value.trim())
                .ok_or_else(|| CcsError::usage("require_fencing= must be 1 or 0"))?
                .into(),
            "overlap" => Overlap::parse(&value)
                .ok_or_else(|| CcsError::usage("overlap= must be move, always or no"))?
                .name()
                .into(),
            "template" | "cloud" => value.to_lowercase().into(),
            _ => value.into(),
        };
        if fields.insert(key.clone(), value).is_some() {
            return Err(CcsError::usage(format!("{key}= is given twice")));
        }
    }
    serde_json::from_value(fields.into())
        .map(ServiceFromTemplate::trimmed)
        .map_err(|error| CcsError::usage(error.to_string()))
}

fn add_from_template(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let wanted = wanted(name, rest)?;
    let nodes = Nodes::of_host(options, host)?.without_draft()?;
    let review = block_on(async { templates::review(&nodes, &wanted, &nodes.conf().await?).await })?;
    review.details().iter().for_each(|(label, value)| print(&format!("{label}: {value}\n")));
    wording::findings(
        options,
        &review.findings,
        review.lacks_files_source.then_some("The option is: files_from=NODE"),
    )?;
    if !review.proposed_files.is_empty() {
        print(&format!(
            "To synchronize those files: {} --syncfiles {}\n",
            nodes.host.ccs(),
            model::rhel6_text::shell_word(name)
        ));
    }
    print(&wording::changes(&review.corrections));
    templates::announcement(&wanted).iter().for_each(|text| print(&format!("{text}\n")));
    review.offer.iter().for_each(|text| print(&format!("{text}\n")));
    refuse_used_addresses(options, &nodes, |text| Ok(review.creation.edits(text)))?;
    if options.dry_run {
        return Ok(format!("The service can be created. {}", predict(&nodes, &review.creation.into())?));
    }
    start(options, &nodes, review.creation, None)
}

fn rehearse(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name] = words else { return Err(options.misused()) };
    let nodes = Nodes::of_host(options, host)?;
    let (rehearsal, absent) = block_on(Rehearsal::plan(&nodes, &ServiceName::parse(name)))?;
    absent.iter().for_each(|node| warn(format!("{node} is offline or in standby, and is left out")));
    start(options, &nodes, rehearsal, None)
}

/// Refuses at once what cannot begin now and would not wait in line.
pub(super) fn admit_and_start(options: &Options, nodes: &Nodes, plan: Plan) -> Result<String, CcsError> {
    admit(nodes, &plan)?;
    start(options, nodes, plan, None)
}

fn maintain(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let (switches, rest): (Vec<String>, Vec<String>) = words.iter().cloned().partition(|word| !word.contains('='));
    let has = |name: &str| switches.iter().any(|word| word.eq_ignore_ascii_case(name));
    let update = has("update");
    let reboot = has("reboot");
    if switches.is_empty() || switches.len() != usize::from(update) + usize::from(reboot) {
        return Err(CcsError::usage("--rollingmaintenance requires update, reboot, or both"));
    }
    let [listed] = take("rollingmaintenance", &rest, ["nodes"])?;
    let nodes = Nodes::of_host(options, host)?;
    let mut order = nodes.names();
    if let Some(names) = listed {
        order = names.split(',').map(|name| name.trim().into()).collect();
    } else if reboot && let Some(own) = list::own_node_of(&nodes)? {
        // The user sees the progress until this node reboots.
        order.sort_by_key(|node| *node == own);
    }
    let maintenance = Maintenance { nodes: order, update, reboot };
    block_on(maintenance.check(&nodes))?;
    admit_and_start(options, &nodes, maintenance.into())
}

fn test_fencing(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let (listed, depth) = match words {
        [listed] => (listed, Depth::Checks),
        [listed, word] if word.eq_ignore_ascii_case("powercycle") => (listed, Depth::EveryMethod),
        _ => return Err(options.misused()),
    };
    let nodes = Nodes::of_host(options, host)?;
    let mut names = Vec::new();
    for name in listed.split(',').map(|name| NodeName::from(name.trim())) {
        if !nodes.names().contains(&name) {
            return Err(CcsError::new(format!("there is no node {name}")));
        }
        if !names.contains(&name) {
            names.push(name);
        }
    }
    if depth != Depth::Checks {
        list::refuse_own_reboot(&nodes, &names)?;
    }
    let test = block_on(FenceTest::plan(&nodes, &names, &nodes.names(), depth))?;
    admit_and_start(options, &nodes, test.into())
}

fn run_drill(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let target = match take("rundrill", words, ["node", "service"])? {
        [Some(node), None] => DrillTarget::Node(node.into()),
        [None, Some(service)] => DrillTarget::Service(ServiceName::parse(&service)),
        _ => return Err(CcsError::usage("--rundrill requires either node=NODE or service=SERVICE")),
    };
    let nodes = Nodes::of_host(options, host)?;
    if let (DrillTarget::Node(node), false) = (&target, options.dry_run) {
        list::refuse_own_reboot(&nodes, std::slice::from_ref(node))?;
    }
    let accepted = match block_on(drills::predict(&nodes, &target)) {
        Ok(report) => {
            print(&wording::prediction(&report));
            report
        }
        Err(fault) if options.dry_run => return Err(fault),
        // While another task has a node down, the drill is predicted when its turn comes.
        Err(_) => DrillReport::unpredicted(target),
    };
    let plan = Drill { accepted }.into();
    if options.dry_run {
        warn_of_trials(&nodes, &plan)?;
        return Ok("Nothing was changed.\n".to_owned());
    }
    admit(&nodes, &plan).map_err(|fault| with_fence_test_hint(&nodes, fault))?;
    start(options, &nodes, plan, None)
}

/// Adds the way out if a drill was refused because fencing is untested.
fn with_fence_test_hint(nodes: &Nodes, fault: CcsError) -> CcsError {
    let problems = block_on(async { Ok(nodes.view().await.problems) }).unwrap_or_default();
    let mut untested = problems.iter().filter(|it| it.kind == management::health::ProblemKind::FencingUntested);
    if untested.any(|problem| fault.text.contains(problem.summary.as_str())) {
        CcsError::new(format!("{}\nTest it with --runfencetest NODE powercycle, or add -i.", fault.text))
    } else {
        fault
    }
}
