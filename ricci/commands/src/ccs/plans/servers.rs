//! `--lsservers`.

use model::ids::NodeName;
use procedures::Cluster as _;
use procedures::templates::running_servers;
use serde_json::json;

use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::json;

pub(in crate::ccs) fn list(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [] = words else { return Err(options.misused()) };
    let ccs = host.ccs();
    let nodes = Nodes::of_host(options, host)?;
    let found = block_on(async { running_servers(&nodes, &nodes.conf().await?).await })?;
    found.gaps.iter().for_each(warn);
    json::extend("items", found.servers.iter().map(|(server, nodes)| json!({"server": server, "nodes": nodes})));
    if found.servers.is_empty() {
        return Ok("No node reports a server that belongs to no service.\n".to_owned());
    }
    let mut text = String::new();
    for (server, nodes) in &found.servers {
        text += &format!("{}: {}\n", server.unit, server.description.replace(char::is_control, " "));
        let nodes = nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        let details = [
            ("nodes", nodes),
            ("units", server.parts.join(", ")),
            ("ports", server.ports_text()),
            ("data", server.folders_text()),
        ];
        for (label, value) in details.into_iter().filter(|(_, value)| !value.is_empty()) {
            text += &format!("  {label:<6}{}\n", value.replace(char::is_control, " "));
        }
    }
    Ok(text
        + &format!("To protect one: {ccs} --addfromtemplate NAME template=systemd unit=UNIT address=ADDRESS/PREFIX\n"))
}
