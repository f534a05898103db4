//! `fence_check`: tests all fence devices with their status action, which changes nothing, and prints one line per
//! method (rhel6.md#fencing-commands). Designed for cron: only one instance runs, and none while a node is being
//! fenced.

use std::fs::{File, TryLockError};
use std::process::ExitCode;
use std::time::Duration;

use model::conf::types::{Conf, Node};
use model::control_socket::FenceOperation;
use model::ids::Time;
use model::status::{Alarm, ClusterStatus, FenceProof, FenceVerdict, FencingStep};

use super::fence_node::{self, Job, Report};
use crate::VERSION;
use crate::cluster::client::{AskError, Client, socket_path};
use crate::cluster::rgmanager_status;
use crate::command_line::definition::{CompletionSource, Definition, HELP, Operands, flag, version};
use crate::command_line::getopt::{self, Getopt, Item};
use crate::terminal::clock::{self, Zone};
use crate::terminal::console::{complain, print};

const USAGE: &str = "\
usage: fence_check [-v] [-d] [-e] [-f]
    -v              also show the result of each device and the proof of each
                    method
    -d              also show the arguments of each device, passwords masked
    -e              stop at the first method that fails
    -f              test even while a node is being fenced or without quorum
    -V, --version   show the version
    -h, --help      show this help
Exit code: 0 all methods work, 1 a method failed, 2 invalid options, 3 cannot
test now or no configuration, 4 another fence_check is running.
";

const EXIT_FAILED: u8 = 1;
const EXIT_USAGE: u8 = 2;
const EXIT_NOT_NOW: u8 = 3;
const EXIT_LOCKED: u8 = 4;

/// Time limit for queries.
const QUICK: Duration = Duration::from_secs(2);

/// Options of `fence_check`.
pub const DEFINITION: Definition = Definition {
    program: "fence_check",
    purpose: "test all fence devices",
    options: &[
        flag('v', "also show device results and proofs"),
        flag('d', "also show device arguments"),
        flag('e', "stop at the first method that fails"),
        flag('f', "test even during fencing or without quorum"),
        version('V'),
        HELP,
    ],
    operands: Operands::Each(CompletionSource::Nothing),
};

#[derive(Default)]
struct Options {
    verbosity: u8,
    end_at_failure: bool,
    force: bool,
}

/// Runs the command.
pub fn main() -> ExitCode {
    let options = match parse(getopt::process_arguments()) {
        Ok(options) => options,
        Err(Ok(text)) => {
            print(&text);
            return ExitCode::SUCCESS;
        }
        Err(Err(sentence)) => {
            complain(&format!("fence_check: {sentence}\n{}", USAGE.trim_end()));
            return ExitCode::from(EXIT_USAGE);
        }
    };
    match check(&options) {
        Ok(code) => ExitCode::from(code),
        Err((code, sentence)) => {
            complain(&format!("fence_check: {sentence}"));
            ExitCode::from(code)
        }
    }
}

/// The error is a requested text (usage, version), or an error message.
fn parse(arguments: Vec<String>) -> Result<Options, Result<String, String>> {
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut options = Options::default();
    for item in getopt.by_ref() {
        match item {
            Item::Flag('v') => options.verbosity = options.verbosity.max(1),
            Item::Flag('d') => options.verbosity = 2,
            Item::Flag('e') => options.end_at_failure = true,
            Item::Flag('f') => options.force = true,
            Item::Flag('V') | Item::Long("version", _) => return Err(Ok(format!("fence_check {VERSION}\n"))),
            Item::Unknown(sentence) => return Err(Err(sentence)),
            Item::Flag(_) | Item::Value(..) | Item::Long(..) => return Err(Ok(USAGE.to_owned())),
        }
    }
    match getopt.into_operands().first() {
        Some(operand) => Err(Err(format!("unexpected argument '{operand}'"))),
        None => Ok(options),
    }
}

fn check(options: &Options) -> Result<u8, (u8, String)> {
    let not_now = |sentence: String| (EXIT_NOT_NOW, sentence);
    let mut client = match Client::connect(&socket_path(), QUICK) {
        Ok(client) => Some(client),
        Err(AskError::NotRunning { .. }) => None,
        Err(error) => return Err(not_now(model::chain(&error))),
    };
    let status = match client.is_some() {
        true => Some(rgmanager_status::ask(QUICK)),
        false => None,
    };
    let status = match status.transpose() {
        Ok(status) => status,
        // With `-f`, test the devices without the proofs that the members have.
        Err(_) if options.force => None,
        Err(sentence) => return Err(not_now(sentence)),
    };
    if let Some(status) = status.as_ref().filter(|_| !options.force) {
        refuse_if_busy(status)?;
    }
    let conf = fence_node::conf(client.as_mut()).map_err(not_now)?;
    // The kernel releases the lock when the process ends.
    let _lock = lock().map_err(|sentence| (EXIT_LOCKED, sentence))?;
    check_nodes(options, &conf, status.as_ref()).map_err(|sentence| (EXIT_FAILED, sentence))
}

/// A test must not block a device that is needed for fencing.
fn refuse_if_busy(status: &ClusterStatus) -> Result<(), (u8, String)> {
    if !status.quorum.quorate {
        return Err((EXIT_NOT_NOW, "this node has no quorum; nothing was tested (use -f to test anyway)".into()));
    }
    let busy = status
        .nodes
        .iter()
        .find(|node| node.fencing.as_ref().is_some_and(|fencing| fencing.step != FencingStep::NoMethod));
    match busy {
        Some(node) => {
            Err((EXIT_NOT_NOW, format!("{} is being fenced; nothing was tested (use -f to test anyway)", node.name)))
        }
        None => Ok(()),
    }
}

/// Prevents concurrent tests: many devices accept only one session.
fn lock() -> Result<Option<File>, String> {
    let path = socket_path().with_file_name("fence_check.lock");
    // If the directory does not exist, rgmanager has never run here and no lock is needed.
    let Ok(file) = File::create(&path) else { return Ok(None) };
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => {
            Err(format!("another fence_check is running ({} is locked); nothing was tested", path.display()))
        }
        Err(TryLockError::Error(_)) => Ok(None),
    }
}

fn check_nodes(options: &Options, conf: &Conf, status: Option<&ClusterStatus>) -> Result<u8, String> {
    let mut code = 0;
    let now = clock::now();
    let zone = Zone::local();
    for node in &conf.nodes {
        if node.methods.is_empty() {
            complain(&format!("fence_check: {} has no fence method in cluster.conf", node.name));
            code = EXIT_FAILED;
        }
        for number in 1..=node.methods.len() {
            let own = status.and_then(|status| status.node(&node.name));
            let alarm = own.and_then(|own| own.fence_alarm(&node.methods[number - 1].name));
            let works = check_method(options, node, number, alarm)?;
            if options.verbosity > 0 {
                let proof =
                    own.map(|own| own.fence_proofs.iter().find(|it| it.method == node.methods[number - 1].name));
                complain(&format!("  {}", proof_line(proof, now, zone)));
            }
            if !works {
                code = EXIT_FAILED;
                if options.end_at_failure {
                    return Ok(code);
                }
            }
        }
    }
    Ok(code)
}

/// The proof of a method. `None`: rgmanager does not respond. `Some(None)`: the method was never tried.
fn proof_line(proof: Option<Option<&FenceProof>>, now: Time, zone: Zone) -> String {
    let Some(proof) = proof else {
        return "proof: unknown, rgmanager is not responding on this node".to_owned();
    };
    let untried = "proof: none, never tested; move the services away and fence the node once";
    let Some((proof, at)) = proof.and_then(|proof| Some((proof, proof.at?))) else { return untried.to_owned() };
    let when = zone.date_and_time(at);
    let by = proof.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
    match (proof.verdict, proof.believed_until()) {
        (FenceVerdict::Proven, Some(until)) if until < now => {
            format!("proof: expired, last proven {when}{by}; move the services away and fence the node again")
        }
        (FenceVerdict::Proven, until) => {
            let until = until.map(|until| format!(", valid until {}", zone.date_and_time(until))).unwrap_or_default();
            format!("proof: proven {when}{by}{until}")
        }
        (FenceVerdict::Claimed, _) => {
            format!("proof: none, the agent reported success {when}{by}, but no reboot was detected")
        }
        (FenceVerdict::Disproved, _) => {
            format!(
                "proof: DISPROVED {when}{by}, the agent reported success but the node did not reboot; do not rely on this method"
            )
        }
        (FenceVerdict::Failed, _) => format!("proof: none, the agent failed {when}{by}"),
        (FenceVerdict::Untried, _) => untried.to_owned(),
    }
}

/// Tests a method, prints the result, and returns whether it works. `alarm`: the cluster doubts the method.
fn check_method(options: &Options, node: &Node, number: usize, alarm: Option<&Alarm>) -> Result<bool, String> {
    let job = Job {
        operation: FenceOperation::Status,
        node: Some(node.name.0.clone()),
        verbosity: options.verbosity,
        tell: false,
        method: Some(number),
    };
    let attempts = fence_node::run_here(&job, node)?;
    let responds = !attempts.is_empty() && attempts.iter().all(|attempt| attempt.succeeded);
    let works = responds && alarm.is_none();
    print(&format!("Testing {} method {number}: {}\n", node.name, if works { "success" } else { "FAILED" }));
    if options.verbosity > 0 || !responds {
        let report = Report {
            operation: FenceOperation::Status,
            node: &node.name,
            attempts: &attempts,
            verbosity: options.verbosity,
            conf: Some(node),
        };
        complain(report.render().0.trim_end());
    }
    if let Some(Alarm { cause, remedy, .. }) = alarm {
        complain(&format!("{cause}. {remedy}"));
    }
    Ok(works)
}

#[cfg(test)]
mod tests {
    use time::UtcOffset;

    use super::*;

    #[test]
    fn proof_line_shows_date_and_expiry() {
        let zone = Zone::Fixed(UtcOffset::UTC);
        // 2026-11-05 10:00:00
        let at = Time(1_793_872_800_000);
        let proof = |verdict| FenceProof { method: "power".into(), verdict, at: Some(at), by: Some("node2".into()) };
        let told = |verdict, now| proof_line(Some(Some(&proof(verdict))), now, zone);
        assert_eq!(
            told(FenceVerdict::Proven, at),
            "proof: proven 2026-11-05 10:00:00 by node2, valid until 2027-02-03 10:00:00"
        );
        let later = Time(at.0 + model::status::FENCE_PROOF_LIFE_MS + 1);
        assert!(told(FenceVerdict::Proven, later).starts_with("proof: expired, "));
        assert!(told(FenceVerdict::Disproved, at).contains("DISPROVED"));
        for verdict in [FenceVerdict::Claimed, FenceVerdict::Failed] {
            assert!(told(verdict, at).starts_with("proof: none, the agent "), "{verdict:?}");
        }
        assert!(proof_line(Some(None), at, zone).contains("never tested"));
        assert!(proof_line(None, at, zone).contains("unknown"));
    }
}
