//! `--rmnode`. A node that responds is deleted by the procedure of the console. Otherwise the command only edits
//! cluster.conf, and the ricci of the node completes the deletion when it reaches the cluster.

use management::wire::api::NodeReport;
use model::conf::load;
use model::ids::NodeName;
use procedures::Cluster;
use procedures::clusters::leave::{DeleteNode, lost_copies};

use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::connection::root::Root;
use crate::ccs::connection::target::Target;
use crate::ccs::fault::CcsError;
use crate::ccs::on_configuration;
use crate::ccs::tasks::run::start;
use crate::terminal::console::{capture, complain, print};

pub(in crate::ccs) fn run(options: &Options) -> Result<String, CcsError> {
    let edit = || on_configuration("rmnode", options);
    let ([name], None, false) = (&options.words[..], &options.file, options.defer) else { return edit() };
    let node = NodeName::from(name.as_str());
    let host = match NodeConnection::selected(options, options.misused()) {
        Ok(host) => host,
        Err(fault) if options.host.is_some() => return Err(fault),
        Err(_) => return edit(),
    };
    // A draft is not active yet.
    let Ok(source) = Target::Host(host.clone()).read_without_draft() else { return edit() };
    let loaded = load(&source.text);
    let Some(conf) = loaded.conf.as_ref().filter(|conf| conf.machine(&node).is_some() && !loaded.has_errors()) else {
        return edit();
    };
    let nodes = Nodes::of_text(options, host, &source.text)?;
    match block_on(can_be_erased(&nodes, &node)) {
        Ok(true) => {}
        Ok(false) => return edit(),
        Err(why) => {
            let said = edit()?;
            if !options.dry_run {
                let why = why.text;
                complain(&format!(
                    "ccs: note: {node} deletes its cluster key and its cluster.conf when it reaches the cluster ({why})"
                ));
            }
            return Ok(said);
        }
    }
    let delete = || {
        if options.dry_run {
            print(&format!("{node} would stop, leave the cluster, and lose its cluster key and its cluster.conf.\n"));
        }
        lost_copies(conf, &node).iter().for_each(|text| print(&format!("{text}\n")));
        start(options, &nodes, DeleteNode { node: node.clone(), out_of_reach: false }, None)
    };
    // As in RHEL 6, the command prints nothing on stdout.
    if options.json || options.dry_run { delete() } else { capture(delete).0 }
}

/// Fails if the node does not respond, or is not paired.
async fn can_be_erased(nodes: &Nodes, node: &NodeName) -> procedures::Result<bool> {
    let cluster: &dyn Cluster = nodes;
    let report: NodeReport = cluster.call(node, calls::NODE, &()).await?;
    let host: NodeReport = nodes.host.ask(calls::NODE, &()).await?;
    // The procedure saves the new version through the host, and root's login ends with its node.
    let is_needed = (report.boot_id == host.boot_id && report.hostname == host.hostname)
        || Root::here().is_ok_and(|root| root.node == *node);
    // A mistyped name can be that of a node of another cluster.
    let is_ours = report.conf.map(|conf| conf.cluster) == nodes.cluster
        && report.has_corosync_key
        && host.has_corosync_key
        && cluster.call(node, calls::COROSYNC_KEY, &()).await? == nodes.host.ask(calls::COROSYNC_KEY, &()).await?;
    // A stopped host would save the version only on its own disk, while the cluster keeps the node.
    Ok(!is_needed && is_ours && (host.rgmanager.running || cluster.view().await.is_stopped))
}
