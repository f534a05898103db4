//! `hb_standby`: moves services from this node to others.

use std::process::ExitCode;

use super::moves::{self, Direction, OPERANDS, OPTIONS};
use crate::command_line::definition::Definition;

const USAGE: &str = "\
usage: hb_standby [all | foreign | local | failback] [--wait]
    all             move all services of this node to other nodes (default)
    foreign         only services that prefer another node
    local           only services that prefer this node
    failback        the same as foreign
    --wait          wait until the services have moved
    -V, --version   show the version
    -h, --help      show this help
";

/// Options of `hb_standby`.
pub const DEFINITION: Definition = Definition {
    program: "hb_standby",
    purpose: "move services from this node to others",
    options: OPTIONS,
    operands: OPERANDS,
};

/// Runs the command.
pub fn main() -> ExitCode {
    moves::main(&DEFINITION, USAGE, Direction::Away)
}
