//! `ccs --setup`: from installed packages to a running cluster, with fencing or without. It does only what the nodes
//! lack, so it can be repeated.

mod choices;
mod guests;
mod input;
mod review;

use management::health::ProblemKind;
use management::health::diagnosis::Cause;
use management::health::diagnosis::firewall::{LINK_BLOCKED, is_blocked_ricci};
use management::health::diagnosis::network::REMOVES_ADDRESSES;
use model::conf::{Document, Edit, apply};
use model::ids::ConfVersion;
use procedures::clusters::join::CreateCluster;
use procedures::{Cluster as _, check_edits};

use self::input::ClusterSpec;
use self::review::{Review, with_fencing};
use super::command_line::options::Options;
use super::conf::{edit, fence_secrets};
use super::connection::remote::{NodeConnection, ask_password, block_on};
use super::connection::target::{Target, WriteOptions, put_to_host};
use super::fault::{CcsError, warn};
use super::hosts::{extract_secrets, store_secrets};
use super::plans::{voter, witness};
use super::tasks::list;
use super::tasks::run::start;
use super::wording;
use crate::terminal::console::print;

pub(super) fn run(options: &Options) -> Result<String, CcsError> {
    if options.host.is_some() || options.file.is_some() || options.sync || options.activate || options.backup {
        return Err(CcsError::usage("--setup connects to nodes=; leave out -h, -f, -b, --sync and --activate"));
    }
    let schema = match input::unlisted_agent(&options.words) {
        Some((node, agent)) => {
            NodeConnection::of(options, &node).ok().and_then(|host| fence_secrets::schema(Some(&host), &agent))
        }
        None => None,
    };
    let mut wanted = ClusterSpec::parse(&options.words, schema.as_ref())?;
    if let Some(user) = wanted.user_without_password() {
        let password = ask_password(&format!("Fence device: {user}'s"));
        let password =
            password.map_err(|_| CcsError::new(format!("enter the password of {user}, or add password=")))?;
        wanted
            .devices
            .iter_mut()
            .for_each(|device| drop(device.attributes.insert("password".into(), password.clone())));
    }
    let review = Review::of(options, &mut wanted)?;
    let changes = review.changes(&wanted);
    print(if changes.is_empty() { "No change.\n" } else { &changes });
    review.warning.iter().for_each(warn);
    if options.dry_run {
        if !wanted.devices.is_empty() {
            print("Only a power cycle (--runfencetest) proves that each address and plug belongs to its node.\n");
        }
        return Ok("The nodes are ready. Nothing was changed.\n".to_owned());
    }
    carry_out(options, &wanted, &review).map_err(|fault| {
        // A retry would finish only one part of the setup.
        let lines = Vec::from_iter(fault.text.lines().filter(|line| !line.contains(" --retry ")));
        CcsError::new(format!("{}\nTo finish the setup, repeat this command.", lines.join("\n")))
    })?;
    summary(&wanted, &review)
}

/// Fencing comes last, so that a node that fails to start is not switched off.
fn carry_out(options: &Options, wanted: &ClusterSpec, review: &Review) -> Result<(), CcsError> {
    let nodes = &review.nodes;
    if let Some(text) = &review.first_version {
        put_to_host(&nodes.host, text, false)?;
    }
    if !review.stopped.is_empty() {
        // The first node of the procedure provides the key.
        let mut names = nodes.names();
        names.retain(|name| name.as_str() == nodes.host.host || review.stopped.contains(name));
        start(options, nodes, CreateCluster { nodes: names }, None)?;
    }
    if let Some(host) = &review.witness {
        let certificate = wanted.certificate.iter().map(|file| format!("certificate={file}"));
        let words: Vec<String> = [host.clone()].into_iter().chain(certificate).collect();
        print(&witness::set(options, nodes.host.clone(), &words)?);
    }
    if let Some(name) = &review.voter {
        print(&voter::set(options, nodes.host.clone(), &[name.to_string()])?);
    }
    let mut target = Target::Host(nodes.host.clone());
    let source = target.read_without_draft()?;
    let present = Document::parse(&source.text).0;
    let Some(mut next) = with_fencing(wanted, &target, &present, review.machines.platform())? else { return Ok(()) };
    let secrets = extract_secrets(&nodes.host, &mut next);
    review.remotes.iter().try_for_each(|remote| store_secrets(remote, &secrets))?;
    let version = ConfVersion(edit::version(&present)?.0.saturating_add(1));
    apply(&mut next, &Edit::SetVersion { version })?;
    target.write(&source, &next.print(), WriteOptions::of(options))?;
    let subject = if wanted.without_fencing { "Token timeout" } else { "Fencing" };
    print(&format!("{subject} saved in configuration version {version}.\n"));
    Ok(())
}

/// The state of the cluster, and each thing that a failover still needs with its command.
fn summary(wanted: &ClusterSpec, Review { nodes, machines, remotes, .. }: &Review) -> Result<String, CcsError> {
    let conf = check_edits(&block_on(nodes.conf())?, &[])?;
    let view = block_on(async { Ok(nodes.view().await) })?;
    let ccs = format!("ccs -h {}", nodes.host.host);
    let mut missing = Vec::new();
    let without_fencing = wanted.without_fencing || conf.is_set_up_without_fencing();
    if conf.nodes.len() == 1 {
        missing.push(format!("A second node. Add it with: {ccs} --addnode NODE"));
    } else if without_fencing {
        missing.extend(choices::waiting_services(&conf, &ccs));
    } else {
        missing.extend(machines.missing_fencing(&conf));
    }
    // The status shows these only some time after the start of the cluster.
    let causes = diagnosed_causes(remotes);
    causes.iter().filter(|cause| cause.code == REMOVES_ADDRESSES).for_each(|cause| warn(cause.line()));
    let problems = view.problems.iter().filter(|problem| problem.kind != ProblemKind::NoFenceMethod);
    let problems = problems.filter(|problem| !problem.key.contains(REMOVES_ADDRESSES));
    missing.extend(problems.map(|problem| match (problem.kind, &problem.advice) {
        (ProblemKind::FencingUntested, _) => {
            format!("{}. This reboots each node in turn: {}", problem.summary, fence_tests(&ccs, &view, &problem.nodes))
        }
        (_, Some(advice)) => format!("{}. {advice}", problem.summary),
        (_, None) => problem.summary.to_string(),
    }));
    let blocked = causes.iter().filter(|cause| cause.code == LINK_BLOCKED || is_blocked_ricci(cause));
    missing.extend(blocked.map(Cause::line));
    if conf.services.is_empty() {
        let option = if without_fencing { " require_fencing=0" } else { "" };
        let command = format!("{ccs} --addfromtemplate web template=nginx address=ADDRESS/PREFIX{option}");
        missing.push(format!("A service, such as: {command}"));
    }
    let members = wording::list(conf.nodes.iter().map(|node| &node.name).filter(|name| view.is_member(name)));
    let limit =
        if without_fencing { " It has no fencing: only services with require_fencing=0 fail over." } else { "" };
    let voter = conf.voter_name().map(|name| format!(", with the voter {name}")).unwrap_or_default();
    let state = format!("The cluster {} is running on {members}{voter}.{limit}", conf.name);
    let missing = wording::bullets("missing", &missing.into_iter().map(Into::into).collect::<Vec<_>>());
    match view.live() {
        None => Err(CcsError::new("no cluster member responded; find the cause on a node with: clustat --diagnose")),
        Some(_) if missing.is_empty() => Ok(format!("{state} Nothing is missing for a failover.\n")),
        Some(_) => Ok(format!("{state}\nStill missing for a failover:\n{missing}")),
    }
}

/// The causes as all nodes see them, each once. This command may reach a ricci that the other nodes cannot, above all
/// that of its own machine.
fn diagnosed_causes(remotes: &[NodeConnection]) -> Vec<Cause> {
    let diagnoses = remotes.iter().filter_map(|remote| remote.call(calls::DIAGNOSIS, &()).ok());
    let mut causes: Vec<Cause> = Vec::new();
    for cause in diagnoses.flat_map(|diagnosis| diagnosis.causes) {
        if !causes.iter().any(|known| known.is_same(&cause) && known.advice == cause.advice) {
            causes.push(cause);
        }
    }
    causes
}

/// The commands that test the fencing of these nodes. No node can test its own.
fn fence_tests(ccs: &str, view: &procedures::View, nodes: &[model::ids::NodeName]) -> String {
    let own = list::own_node(view).filter(|own| nodes.contains(own));
    let others =
        Some(wording::list(nodes.iter().filter(|node| Some(*node) != own.as_ref()))).filter(|it| !it.is_empty());
    let here = others.map(|others| format!("{ccs} --runfencetest {others} powercycle")).unwrap_or_default();
    let there = own.map(|own| format!("\n    On another node than {own}: {ccs} --runfencetest {own} powercycle"));
    here + &there.unwrap_or_default()
}
