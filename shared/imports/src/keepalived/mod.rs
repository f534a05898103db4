//! Import of a keepalived cluster: the `keepalived.conf` of every node becomes one cluster.conf, and a report about each
//! line. `ccs` passes in the text of the files. The import changes nothing and never fails.

mod balancer;
mod differences;
mod files;
mod groups;
mod services;
mod syntax;
mod targets;
mod times;
mod tracking;

use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;

pub use files::NodeFiles;
pub use services::SERVICES_MAX;

use crate::ledger::Ledger;
use crate::report::Outcome;
use crate::safety::Fencing;
use crate::{Answers, File, Import, result, without_fencing};
use syntax::Statement;

const CLUSTER_NAME: &str = "keepalived";

/// Translates the files of all nodes.
pub fn import(files: &[NodeFiles], answers: &Answers) -> Import {
    let mut ledger = Ledger::default();
    let mut all_groups = Vec::new();
    let whole = File::Keepalived.whole();
    let mut intervals_ms = Vec::new();
    for own in files {
        let node = &own.node;
        let errors = ledger.report.mistakes.len();
        let file = syntax::parse(own, &mut ledger);
        let mut groups = groups::read(&file, &mut ledger);
        if groups.is_empty() && ledger.report.mistakes.len() == errors {
            let text = sentence!("the file of {node} has no vrrp_instance", node);
            ledger.report.error(whole, "groups-missing", text, "copy /etc/keepalived/keepalived.conf from the node");
        }
        intervals_ms.extend(times::intervals_ms(&file));
        balancer::read(&file, &mut groups, &mut ledger);
        file.iter()
            .filter(|statement| statement.word(0) == "global_defs")
            .for_each(|own| report_globals(own, &mut ledger));
        all_groups.extend(groups.into_iter().map(|group| (node.clone(), group)));
    }
    let nodes: Vec<NodeName> = files.iter().map(|own| own.node.clone()).collect();
    let methods = nodes.iter().map(|node| (node.clone(), Vec::new())).collect();
    let fencing = Fencing { methods, has_watchdog: false, has_quorum_device: false };
    let mut edits = fencing.edits(answers, whole, &mut ledger.report);
    let (services, groups) = services::edits(&all_groups, &mut ledger);
    edits.extend(services);
    // The report is not sorted by line, which would mix the files.
    let mut report = ledger.close();
    let choice = without_fencing::offer(&nodes, &edits, answers, whole, &mut report);
    edits.extend(choice.edits);
    let unfenced = choice.conf.filter(Conf::is_set_up_without_fencing);
    edits.extend(unfenced.zip(intervals_ms.into_iter().min()).map(|(conf, ms)| times::token(&conf, ms)));
    answers.report_unused(whole, &mut report);
    let document = result::build(CLUSTER_NAME, &nodes, &mut edits, &mut report);
    Import { report, document, edits, nodes, groups }
}

fn report_globals(globals: &Statement, ledger: &mut Ledger) {
    ledger.translated(globals.item, "same effect");
    for statement in &globals.block {
        let reason = match statement.word(0) {
            word if word.starts_with("notification_") || word.starts_with("smtp_") => {
                "not run; set up notifications in luci"
            }
            "script_user" if statement.word(2).is_empty() => {
                ledger.translated(statement.item, "the user of each script that names none");
                continue;
            }
            "script_user" => "the user of each script that names none; scripts run in the user's own group",
            "enable_script_security" => "the permissions of scripts are not checked",
            _ => "not needed; corosync replaces VRRP",
        };
        statement.note_all(Outcome::Changed, reason, ledger);
    }
}
