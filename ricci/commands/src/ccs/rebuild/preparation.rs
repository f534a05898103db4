//! Gives a fresh node everything from the archive, before the cluster starts there. Can be repeated.

use calls::rebuild::RebuildAction;
use management::wire::api::CheckConf;
use management::wire::servers::{InspectServer, Server, ServerStep, Setup, Step};
use model::agents::servers::ConfiguredServer;
use model::conf::agent_validation;

use super::review::TargetNode;
use super::source::RebuildSource;
use crate::ccs::connection::target::{complain_of, put_offline};
use crate::ccs::fault::CcsError;
use crate::terminal::console::print;

pub(super) fn prepare(source: &RebuildSource, target: &TargetNode) -> Result<(), CcsError> {
    let TargetNode { name: node, remote, .. } = target;
    let archive = &source.archive;
    source.step(remote, RebuildAction::Begin)?;
    remote.fetch(calls::PUT_COROSYNC_KEY, &archive.corosync_key)?;
    let is_node = source.conf.voter_name() != Some(&target.name);
    if let Some(key) = archive.fence_key.as_ref().filter(|_| is_node) {
        remote.fetch(calls::PUT_FENCE_KEY, key)?;
    }
    if let Some(certificate) = archive.witness.as_ref().filter(|_| source.conf.qdevice.is_some()) {
        remote.fetch(calls::PUT_WITNESS_CERTIFICATE, certificate)?;
    }
    for (name, secret) in archive.secrets.iter().filter(|_| is_node) {
        remote.fetch(calls::PUT_SECRET.of(name), secret)?;
    }
    put_offline(remote, &source.text)?;
    let installed = if is_node { "configuration, keys and secrets" } else { "configuration and cluster key" };
    print(&format!("{node}: {installed} installed\n"));
    for (service, files) in archive.files.iter().filter(|(service, _)| target.services.contains(service)) {
        let action = RebuildAction::InstallFiles {
            service: service.clone(),
            node: node.clone(),
            files: files.declared.clone(),
            contents: files.of_node(node),
            served: files.served_on(node),
        };
        source.step(remote, action)?;
        print(&format!("{node}: files of {} installed\n", service.bare()));
    }
    // Only now does the node have the units and settings from the archive.
    let mut findings =
        remote.fetch(calls::CHECK_CONF, &CheckConf { text: source.text.clone(), agents: true })?.findings;
    findings.retain(agent_validation::is_of_agent);
    agent_validation::overrule(&mut findings);
    complain_of(&format!("{node}: cluster.conf"), &findings);
    target.servers(source).into_iter().try_for_each(|server| take_from_systemd(target, server))?;
    source.step(remote, RebuildAction::Prepare { disabled: source.disabled_instances() })
}

/// A package starts its server, and enables it at boot.
fn take_from_systemd(target: &TargetNode, server: ConfiguredServer) -> Result<(), CcsError> {
    let query = InspectServer { unit: Some(server.unit.clone()), ..InspectServer::default() };
    if target.remote.fetch(calls::INSPECT_SERVER, &query)?.program.is_none() {
        return Ok(());
    }
    let setup = Setup {
        // Debian starts its instances through a generator.
        server: server.unit.starts_with("postgresql@").then_some(Server::Postgresql),
        unit: Some(server.unit),
        is_guarded: server.is_guarded,
        ..Setup::default()
    };
    let stopped = target.remote.fetch(calls::SERVER_STEP, &ServerStep { step: Step::Stop, setup })?;
    print(&format!("{}: {}\n", target.name, stopped.text));
    Ok(())
}
