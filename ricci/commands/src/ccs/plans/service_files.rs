//! `--syncfiles` and `--lsfiles`.

use model::conf::services::service_files::write_paths;
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::shell_word;
use procedures::Cluster as _;
use procedures::service_files::{FileChoice, SyncFiles, versions};
use serde_json::json;

use crate::ccs::command_line::options::{Options, procedure_input};
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::tasks::run::start;
use crate::ccs::{json, wording};
use crate::terminal::clock::Zone;
use crate::terminal::console::print;

pub(in crate::ccs) fn sync(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name, rest @ ..] = words else { return Err(options.misused()) };
    let choice: FileChoice = procedure_input(rest, json!({}))?;
    let nodes = Nodes::of_host(options, host)?.without_draft()?;
    let (review, plan) = block_on(SyncFiles::plan(&nodes, &ServiceName::parse(name), &choice))?;
    wording::findings(options, &review.findings, Some("The option is: from=NODE"))?;
    print(&wording::changes(&review.changes));
    start(options, &nodes, plan.ok_or_else(|| options.misused())?, None)
}

pub(in crate::ccs) fn list(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name] = words else { return Err(options.misused()) };
    let nodes = Nodes::of_host(options, host)?;
    let service = ServiceName::parse(name);
    let conf = model::conf::load_view(&block_on(nodes.conf())?).filter(|conf| conf.service(&service).is_some());
    let conf = conf.ok_or_else(|| CcsError::new(format!("there is no service {name}")))?;
    let found = block_on(async { Ok(versions(&nodes, &conf, &service).await) })?;
    found.gaps.iter().for_each(warn);
    json::extend("items", found.versions.iter().map(|kept| json!(kept)));
    let mut text = match write_paths(&found.files.paths) {
        Some(paths) => format!("Paths: {paths}\n"),
        None => {
            format!(
                "No files of {name} are synchronized. To see the proposal: {} --syncfiles {} --dry-run\n",
                nodes.host.ccs(),
                shell_word(name)
            )
        }
    };
    text.extend(write_paths(&found.files.except).map(|paths| format!("Except: {paths}\n")));
    for kept in &found.versions {
        let version = &kept.version;
        let state = match kept.current_on.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ") {
            _ if version.was_replaced => ", replaced there".to_owned(),
            nodes if nodes.is_empty() => nodes,
            nodes => format!(", current on {nodes}"),
        };
        let at = Zone::local().date_and_time(version.at);
        text += &format!("{}  {at}  from {}{state}\n  {}\n", version.id, version.node, kept.changed());
    }
    Ok(text)
}
