//! Command line parser of `fence_node` (rhel6.md#fencing-commands).

use model::control_socket::FenceOperation;

use crate::command_line::definition::{
    ClusterNameKind, CompletionSource, Definition, HELP, Operands, flag, value, version,
};
use crate::command_line::getopt::{Getopt, Item};

/// Options of `fence_node`.
pub const DEFINITION: Definition = Definition {
    program: "fence_node",
    purpose: "fence or unfence a node, or show its power status",
    options: &[
        flag('U', "unfence the node"),
        flag('S', "show whether the node is on or off"),
        flag('w', "fence with the watchdog only, to test it"),
        flag('v', "show device results; -vv also their arguments"),
        value('e', "0|1", CompletionSource::Words(&["0", "1"]), "0: run the agents without informing the cluster"),
        value('m', "NUMBER", CompletionSource::Nothing, "with -S: check only this method"),
        version('V'),
        HELP,
    ],
    operands: Operands::Each(CompletionSource::Live(ClusterNameKind::Nodes)),
};

/// The requested operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    pub operation: FenceOperation,
    /// `None`: this node; only with `-U`.
    pub node: Option<String>,
    /// Number of `-v`.
    pub verbosity: u8,
    /// `-e`: inform the cluster. If false, this command runs the agents itself.
    pub tell: bool,
    /// `-m`: only this method, counted from 1; only with `-S`.
    pub method: Option<usize>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum CliAction {
    Do(Job),
    Version,
    Usage,
    /// What is wrong with the arguments.
    Unknown(String),
}

pub(super) fn parse(arguments: Vec<String>) -> CliAction {
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut job = Job { operation: FenceOperation::Fence, node: None, verbosity: 0, tell: true, method: None };
    let mut is_watchdog = false;
    for item in getopt.by_ref() {
        match item {
            Item::Flag('U') => job.operation = FenceOperation::Unfence,
            Item::Flag('S') => job.operation = FenceOperation::Status,
            Item::Flag('w') => is_watchdog = true,
            Item::Flag('v') => job.verbosity = job.verbosity.saturating_add(1),
            Item::Flag('V') | Item::Long("version", _) => return CliAction::Version,
            Item::Value('e', text) => match text.as_str() {
                "0" => job.tell = false,
                "1" => job.tell = true,
                _ => return CliAction::Unknown("-e requires 0 or 1".into()),
            },
            Item::Value('m', text) => match text.parse() {
                Ok(number) if number > 0 => job.method = Some(number),
                _ => return CliAction::Unknown("-m requires a method number, starting at 1".into()),
            },
            Item::Unknown(sentence) => return CliAction::Unknown(sentence),
            Item::Flag(_) | Item::Value(..) | Item::Long(..) => return CliAction::Usage,
        }
    }
    if is_watchdog {
        // `-S -w` looks like a query, and must not reset the node.
        if job.operation != FenceOperation::Fence {
            return CliAction::Unknown("-w resets the node and cannot be combined with -S or -U".into());
        }
        job.operation = FenceOperation::Watchdog;
    }
    let mut operands = getopt.into_operands().into_iter();
    job.node = operands.next();
    if let Some(operand) = operands.next() {
        return CliAction::Unknown(format!("unexpected argument '{operand}'"));
    }
    if job.node.is_none() && job.operation != FenceOperation::Unfence {
        return CliAction::Unknown("no node specified".into());
    }
    if job.method.is_some() && job.operation != FenceOperation::Status {
        return CliAction::Unknown("-m requires -S; fencing tries all methods in order".into());
    }
    CliAction::Do(job)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(arguments: &[&str]) -> CliAction {
        parse(arguments.iter().map(|text| (*text).to_owned()).collect())
    }

    #[test]
    fn only_unfencing_defaults_to_local_node() {
        assert!(matches!(parsed(&["-U"]), CliAction::Do(Job { node: None, .. })));
        for arguments in [&[][..], &["-S"], &["-vv"]] {
            assert_eq!(parsed(arguments), CliAction::Unknown("no node specified".into()));
        }
    }

    #[test]
    fn watchdog_test_is_refused_beside_another_operation() {
        assert!(matches!(parsed(&["-w", "n"]), CliAction::Do(Job { operation: FenceOperation::Watchdog, .. })));
        for flags in ["-Sw", "-wS", "-Uw"] {
            assert!(
                matches!(parsed(&[flags, "n"]), CliAction::Unknown(why) if why.starts_with("-w resets")),
                "{flags}"
            );
        }
    }

    #[test]
    fn options_can_be_combined_and_invalid_values_are_rejected() {
        let CliAction::Do(job) = parsed(&["-Svv", "-m2", "node1"]) else { panic!("refused") };
        assert_eq!((job.operation, job.verbosity, job.method), (FenceOperation::Status, 2, Some(2)));
        for arguments in [&["-e", "2", "n"][..], &["-Sm0", "n"], &["-m1", "n"], &["a", "b"], &["-k", "n"]] {
            assert!(matches!(parsed(arguments), CliAction::Unknown(_)), "{arguments:?}");
        }
    }
}
