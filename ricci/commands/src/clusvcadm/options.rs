//! Command line parser of `clusvcadm` (rhel6.md#clusvcadm-options). `-l`, `-u` and `-S` stop the parser immediately.
//! Of several other actions, the last one applies.

use model::ids::ServiceName;

use super::risks::RiskOptions;
use crate::command_line::definition::{
    ClusterNameKind, CompletionSource, Definition, HELP, Operands, flag, long, long_value, value, version,
};
use crate::command_line::getopt::{Getopt, Item};

const SERVICE: CompletionSource = CompletionSource::Live(ClusterNameKind::Services);
const MEMBER: CompletionSource = CompletionSource::Live(ClusterNameKind::Nodes);

/// Options of `clusvcadm`.
pub const DEFINITION: Definition = Definition {
    program: "clusvcadm",
    purpose: "start, stop and move cluster services",
    options: &[
        value('e', "SERVICE", SERVICE, "enable SERVICE"),
        value('d', "SERVICE", SERVICE, "disable SERVICE"),
        value('s', "SERVICE", SERVICE, "stop SERVICE"),
        value('R', "SERVICE", SERVICE, "restart SERVICE on its current node"),
        value('r', "SERVICE", SERVICE, "relocate SERVICE"),
        value('M', "SERVICE", SERVICE, "migrate SERVICE without stopping it"),
        value('Z', "SERVICE", SERVICE, "freeze SERVICE"),
        value('U', "SERVICE", SERVICE, "unfreeze SERVICE"),
        value('c', "SERVICE", SERVICE, "convalesce SERVICE"),
        long_value("rebuild", "SERVICE", SERVICE, "rebuild the database replica on a member"),
        long_value("discard", "SERVICE", SERVICE, "delete the data of a member, and rebuild its replica"),
        long_value("accept-loss", "SERVICE", SERVICE, "promote a replica that may be missing commits"),
        long_value("start-empty", "SERVICE", SERVICE, "start a database whose data is lost"),
        value('m', "MEMBER", MEMBER, "target member"),
        value('n', "MEMBER", MEMBER, "target member"),
        flag('F', "with -e: start on the preferred member"),
        flag('l', "lock services"),
        flag('u', "unlock services"),
        flag('S', "show whether services are locked"),
        long("plan", "predict the result, change nothing"),
        long_value("standby", "NODE", MEMBER, "move all services away from NODE"),
        long_value("unstandby", "NODE", MEMBER, "end standby of NODE"),
        long("rebalance", "show the moves that would bring services to better nodes"),
        long("apply", "with --rebalance: make the moves"),
        long_value("accept-risk", "RISK", CompletionSource::Nothing, "do not count RISK as a problem for a time"),
        long_value("reason", "TEXT", CompletionSource::Nothing, "with --accept-risk: why"),
        long_value("days", "DAYS", CompletionSource::Nothing, "with --accept-risk: for how long"),
        long_value("reopen-risk", "RISK", CompletionSource::Nothing, "count an accepted RISK again"),
        long("wait", "wait for completion (default)"),
        long("no-wait", "return when the request is accepted"),
        value('o', "FORMAT", CompletionSource::Words(&["text", "json"]), "output format"),
        flag('q', "no output on standard output"),
        version('v'),
        HELP,
        flag('?', "show this help").hidden(),
    ],
    operands: Operands::Each(MEMBER),
};

/// Action options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Enable,
    Disable,
    Stop,
    Restart,
    Relocate,
    Migrate,
    Freeze,
    Unfreeze,
    Convalesce,
    Rebuild,
    Discard,
    AcceptLoss,
    StartEmpty,
}

impl Action {
    fn of_letter(letter: char) -> Option<Self> {
        Some(match letter {
            'e' => Self::Enable,
            'd' => Self::Disable,
            's' => Self::Stop,
            'R' => Self::Restart,
            'r' => Self::Relocate,
            'M' => Self::Migrate,
            'Z' => Self::Freeze,
            'U' => Self::Unfreeze,
            'c' => Self::Convalesce,
            _ => return None,
        })
    }

    /// Whether the target can be given without `-m`.
    fn takes_target(self) -> bool {
        matches!(self, Self::Enable | Self::Relocate | Self::Migrate | Self::Rebuild | Self::Discard)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LockAction {
    Lock,
    Unlock,
    Query,
}

/// A request for a service.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Job {
    pub action: Action,
    pub service: ServiceName,
    pub member: Option<String>,
    /// `-F`.
    pub by_domain: bool,
    /// Not `--no-wait`.
    pub wait: bool,
    /// `--plan`: predict only.
    pub plan: bool,
    pub output: Output,
}

/// Output on stdout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Output {
    #[default]
    Text,
    /// `-o json`.
    Json,
    /// `-q`.
    Nothing,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum CliAction {
    Do(Job),
    Lock {
        action: LockAction,
        output: Output,
    },
    /// `--standby`, `--unstandby`: stop the parser immediately.
    Standby {
        node: String,
        standby: bool,
        output: Output,
    },
    Rebalance {
        apply: bool,
        output: Output,
    },
    Risk(RiskOptions, Output),
    Version,
    Help,
    /// Print the usage after an invalid command line or `-h`, and exit with 1. The message describes the error.
    Usage(Option<String>),
    /// Error message.
    Refused(String),
}

/// As in RHEL 6, an action on the whole cluster ignores the options after it, except those that ask to change nothing.
fn at_once(action: CliAction, mut plan: bool, rest: impl Iterator<Item = Item>) -> CliAction {
    for item in rest {
        match item {
            Item::Long("help", _) => return CliAction::Help,
            Item::Long("plan", _) => plan = true,
            _ => {}
        }
    }
    if plan { CliAction::Refused("clusvcadm: this action has no --plan; nothing was changed".into()) } else { action }
}

pub(super) fn parse(arguments: Vec<String>) -> CliAction {
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut wanted = None;
    let mut member = None;
    let mut by_domain = false;
    let mut wait = true;
    let mut plan = false;
    let mut output = Output::Text;
    let mut rebalance = false;
    let mut apply = false;
    let mut wish = RiskOptions::default();
    while let Some(item) = getopt.next() {
        match item {
            Item::Flag('l') => return at_once(CliAction::Lock { action: LockAction::Lock, output }, plan, getopt),
            Item::Flag('u') => return at_once(CliAction::Lock { action: LockAction::Unlock, output }, plan, getopt),
            Item::Flag('S') => return CliAction::Lock { action: LockAction::Query, output },
            Item::Flag('v') | Item::Long("version", _) => return CliAction::Version,
            Item::Long("help", _) => return CliAction::Help,
            Item::Long(name @ ("standby" | "unstandby"), Some(node)) => {
                return at_once(CliAction::Standby { node, standby: name == "standby", output }, plan, getopt);
            }
            Item::Long("rebuild", Some(name)) => wanted = Some((Action::Rebuild, name)),
            Item::Long("discard", Some(name)) => wanted = Some((Action::Discard, name)),
            Item::Long("accept-loss", Some(name)) => wanted = Some((Action::AcceptLoss, name)),
            Item::Long("start-empty", Some(name)) => wanted = Some((Action::StartEmpty, name)),
            Item::Flag('q') => output = Output::Nothing,
            Item::Long("wait", _) => wait = true,
            Item::Long("no-wait", _) => wait = false,
            Item::Long("plan", _) => plan = true,
            Item::Long("rebalance", _) => rebalance = true,
            Item::Long("apply", _) => apply = true,
            Item::Long("accept-risk", Some(key)) => wish.risk = Some((key, true)),
            Item::Long("reopen-risk", Some(key)) => wish.risk = Some((key, false)),
            Item::Long("reason", Some(text)) => wish.reason = text,
            Item::Long("days", days) => wish.days = days,
            Item::Value('o', name) => match name.as_str() {
                "text" => output = Output::Text,
                "json" => output = Output::Json,
                _ => {
                    return CliAction::Refused(format!("clusvcadm: unknown output format '{name}'; use text or json"));
                }
            },
            Item::Flag('F') => by_domain = true,
            Item::Value('m' | 'n', name) => member = Some(name),
            Item::Value(letter, name) => wanted = Action::of_letter(letter).map(|action| (action, name)),
            Item::Unknown(sentence) => return CliAction::Usage(Some(sentence)),
            Item::Flag(_) | Item::Long(..) => return CliAction::Usage(None),
        }
        if by_domain && member.is_some() {
            return CliAction::Refused("Cannot use '-F' with '-n' or '-m'".into());
        }
    }
    if wish != RiskOptions::default() {
        if wanted.is_some() || rebalance || plan || !getopt.into_operands().is_empty() {
            return CliAction::Refused(
                "clusvcadm: a risk takes no other action or argument; quote text with spaces".into(),
            );
        }
        return CliAction::Risk(wish, output);
    }
    if rebalance {
        if wanted.is_some() || member.is_some() || !getopt.into_operands().is_empty() {
            return CliAction::Refused("clusvcadm: --rebalance takes no service or member".into());
        }
        return CliAction::Rebalance { apply: apply && !plan, output };
    }
    if apply {
        return CliAction::Refused("clusvcadm: --apply requires --rebalance".into());
    }
    let Some((action, name)) = wanted else { return CliAction::Usage(None) };
    for operand in getopt.into_operands() {
        if !action.takes_target() || by_domain {
            return CliAction::Usage(Some(format!("unexpected argument '{operand}'")));
        }
        match &member {
            Some(first) if *first != operand => {
                return CliAction::Usage(Some(format!(
                    "only one target is allowed, not both '{first}' and '{operand}'"
                )));
            }
            _ => member = Some(operand),
        }
    }
    if action == Action::Migrate && member.is_none() {
        return CliAction::Refused("Migration requires a target cluster member".into());
    }
    if matches!(action, Action::Rebuild | Action::Discard) && member.is_none() {
        return CliAction::Refused("clusvcadm: specify the node of the replica with -m MEMBER".into());
    }
    if action == Action::AcceptLoss && member.is_some() {
        return CliAction::Refused(
            "clusvcadm: --accept-loss takes no member; the most advanced replica is promoted".into(),
        );
    }
    if action == Action::StartEmpty && member.is_some() {
        return CliAction::Refused(
            "clusvcadm: --start-empty takes no member; the database starts on its source".into(),
        );
    }
    CliAction::Do(Job { action, service: ServiceName::parse(&name), member, by_domain, wait, plan, output })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(arguments: &[&str]) -> CliAction {
        parse(arguments.iter().map(|text| (*text).to_owned()).collect())
    }

    #[test]
    fn plan_and_help_never_carry_out_an_action_on_the_cluster() {
        for action in ["--standby=n", "--unstandby=n", "-l", "-u"] {
            assert!(matches!(parsed(&[action, "--plan"]), CliAction::Refused(_)), "{action}");
            assert!(matches!(parsed(&["--plan", action]), CliAction::Refused(_)), "{action}");
            assert!(matches!(parsed(&[action, "--help"]), CliAction::Help), "{action}");
        }
    }

    fn job(arguments: &[&str]) -> Job {
        match parsed(arguments) {
            CliAction::Do(job) => job,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn last_action_applies() {
        let job = job(&["-e", "web", "-d", "db"]);
        assert_eq!((job.action, job.service.as_str()), (Action::Disable, "service:db"));
    }

    #[test]
    fn relocation_target_can_be_option_or_operand() {
        for arguments in [
            &["-r", "web", "-m", "node2"][..],
            &["-rweb", "-nnode2"],
            &["-r", "web", "node2"],
            &["node2", "-r", "web"],
            &["-r", "web", "node2", "-m", "node2"],
        ] {
            let job = job(arguments);
            assert_eq!((job.action, job.member.as_deref()), (Action::Relocate, Some("node2")), "{arguments:?}");
        }
    }

    #[test]
    fn unexpected_arguments_are_rejected() {
        for arguments in [
            &["-d", "web", "db"][..],
            &["-r", "web", "node2", "node3"],
            &["-r", "web", "-m", "node2", "node3"],
            &["-F", "-e", "web", "node2"],
        ] {
            assert!(matches!(parsed(arguments), CliAction::Usage(Some(_))), "{arguments:?}");
        }
    }

    #[test]
    fn rebalance_moves_nothing_without_apply() {
        for (arguments, apply) in [
            (&["--rebalance"][..], false),
            (&["--apply", "--rebalance"], true),
            (&["--rebalance", "--apply", "--plan"], false),
        ] {
            assert_eq!(parsed(arguments), CliAction::Rebalance { apply, output: Output::Text });
        }
        for arguments in [&["--apply"][..], &["--rebalance", "web"], &["--rebalance", "-r", "web"]] {
            assert!(matches!(parsed(arguments), CliAction::Refused(_)), "{arguments:?}");
        }
    }

    #[test]
    fn lock_options_stop_the_parser() {
        assert_eq!(parsed(&["-l", "-q", "-e"]), CliAction::Lock { action: LockAction::Lock, output: Output::Text });
        assert_eq!(
            parsed(&["-e", "web", "-qu"]),
            CliAction::Lock { action: LockAction::Unlock, output: Output::Nothing }
        );
        assert_eq!(parsed(&["-S"]), CliAction::Lock { action: LockAction::Query, output: Output::Text });
    }

    #[test]
    fn domain_order_and_target_are_mutually_exclusive() {
        for arguments in [&["-F", "-m", "node1", "-e", "web"][..], &["-e", "web", "-n", "node1", "-F"]] {
            assert_eq!(parsed(arguments), CliAction::Refused("Cannot use '-F' with '-n' or '-m'".into()));
        }
    }

    #[test]
    fn migration_requires_target_and_action_requires_service() {
        assert_eq!(parsed(&["-M", "vm:a"]), CliAction::Refused("Migration requires a target cluster member".into()));
        assert_eq!(job(&["-M", "vm:a", "node1"]).service.as_str(), "vm:a");
        assert_eq!(parsed(&["-m", "node1"]), CliAction::Usage(None));
        assert_eq!(parsed(&["-e"]), CliAction::Usage(Some("option requires an argument -- 'e'".into())));
    }
}
