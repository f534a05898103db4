//! `ccs --lsmanagers` and `--revokemanager`.

use procedures::clusters::managers::{self, Pairings};

use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::json;
use crate::terminal::clock::Zone;

pub(in crate::ccs) fn list(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [] = words else { return Err(options.misused()) };
    let Pairings { managers, gaps } = block_on(Pairings::read(&Nodes::of_host(options, host)?))?;
    gaps.iter().for_each(warn);
    if managers.is_empty() && !gaps.is_empty() {
        return Err(CcsError::new("no node has reported its managers"));
    }
    json::extend("items", &managers);
    if managers.is_empty() {
        return Ok("No manager is paired.\n".to_owned());
    }
    let lines = managers.iter().map(|it| {
        let own = if it.manager.is_caller { " (this ccs)" } else { "" };
        let paired = Zone::local().date_and_time(it.manager.paired_at);
        format!("{}  {}{own}, paired {paired} with {}", it.short(), it.manager.label, it.node_names())
    });
    Ok(Vec::from_iter(lines).join("\n") + "\n")
}

pub(super) fn revoke(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [fingerprint] = words else { return Err(options.misused()) };
    let revoked = block_on(managers::revoke(&Nodes::of_host(options, host)?, fingerprint))?;
    revoked.gaps.iter().for_each(warn);
    json::extend("items", &revoked.to_replace);
    let secrets = Vec::from_iter(revoked.to_replace.iter().map(|it| format!("  {it}\n"))).concat();
    let advice = "If an unauthorized person may have used the revoked luci or ccs, replace these secrets:";
    Ok(format!("{}\n{advice}\n{secrets}", revoked.summary))
}
