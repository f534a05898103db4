//! One program for `clustat`, `clusvcadm` and the other commands. The name under which it runs selects the command.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use commands::fencing::{fence_ack_manual, fence_check, fence_node, fence_tool};

type EntryPoint = fn() -> ExitCode;

const COMMANDS: [(&str, EntryPoint); 14] = [
    ("ccs", commands::ccs::main),
    ("ccs_config_validate", commands::ccs_config_validate::main),
    ("cl_status", commands::heartbeat::cl_status::main),
    ("clustat", commands::clustat::main),
    ("clusvcadm", commands::clusvcadm::main),
    ("cman_tool", commands::cman_tool::main),
    ("fence_ack_manual", fence_ack_manual::main),
    ("fence_check", fence_check::main),
    ("fence_node", fence_node::main),
    ("fence_tool", fence_tool::main),
    ("ha_log", commands::heartbeat::ha_log::main),
    ("hb_standby", commands::heartbeat::standby::main),
    ("hb_takeover", commands::heartbeat::takeover::main),
    ("rg_test", commands::rg_test::main),
];

/// The kernel's limit.
const LINKS_MAX: usize = 40;

fn main() -> ExitCode {
    let called = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    // An administrator's own link to a command can have any name.
    let links = std::iter::successors(Some(called), |path| follow(path));
    for path in links.take(LINKS_MAX) {
        if let Some((_, main)) = COMMANDS.iter().find(|(name, _)| path.ends_with(name)) {
            return main();
        }
        if let Some(tool) = commands::crm::TOOLS.iter().find(|name| path.ends_with(name)) {
            return commands::crm::main(tool);
        }
    }
    let names = COMMANDS.map(|(name, _)| name).join(", ");
    let _ = writeln!(std::io::stderr(), "cluster-commands: run this program as one of: {names}");
    ExitCode::from(2)
}

/// The target of a symbolic link. A name without a folder is looked up in `PATH`.
fn follow(link: &Path) -> Option<PathBuf> {
    let link = match link.components().count() {
        1 => std::env::split_paths(&std::env::var_os("PATH")?).map(|dir| dir.join(link)).find(|path| path.exists())?,
        _ => link.to_owned(),
    };
    Some(link.parent()?.join(link.read_link().ok()?))
}
