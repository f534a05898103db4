//! `ccs --networkwork`: begins, shows or ends planned work on the network.

use procedures::clusters::network_work::{NetworkWork, effect};
use procedures::{Cluster as _, check_edits};

use crate::ccs::command_line::options::{Options, take};
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::fault::CcsError;
use crate::ccs::tasks::run::start;

pub(in crate::ccs) fn run(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let nodes = Nodes::of_host(options, host)?.without_draft()?;
    let (plan, effect) = match words {
        [] => return Ok(format!("{}\n", effect(&check_edits(&block_on(nodes.conf())?, &[])?))),
        [word] if word.eq_ignore_ascii_case("end") => block_on(NetworkWork::end(&nodes))?,
        _ => {
            let [interruption, duration] =
                take("networkwork", words, ["interruption", "duration"])?.map(Option::unwrap_or_default);
            block_on(NetworkWork::begin(&nodes, &interruption, &duration))?
        }
    };
    if options.dry_run {
        return Ok(format!("With this change: {effect}\nNothing was changed.\n"));
    }
    let next = plan.work.map(|_| format!("When the work is done, run: {} --networkwork end\n", nodes.host.ccs()));
    Ok(format!("{}{effect}\n{}", start(options, &nodes, plan, None)?, next.unwrap_or_default()))
}
