//! `hb_takeover`: moves services from other nodes to this one.

use std::process::ExitCode;

use super::moves::{self, Direction, OPERANDS, OPTIONS};
use crate::command_line::definition::Definition;

const USAGE: &str = "\
usage: hb_takeover [all | foreign | local | failback] [--wait]
    all             move all services that can run on this node to it (default)
    foreign         only services that do not prefer this node
    local           only services that prefer this node
    failback        the same as local
    --wait          wait until the services have moved
    -V, --version   show the version
    -h, --help      show this help
";

/// Options of `hb_takeover`.
pub const DEFINITION: Definition = Definition {
    program: "hb_takeover",
    purpose: "move services from other nodes to this node",
    options: OPTIONS,
    operands: OPERANDS,
};

/// Runs the command.
pub fn main() -> ExitCode {
    moves::main(&DEFINITION, USAGE, Direction::Here)
}
