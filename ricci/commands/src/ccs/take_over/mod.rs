//! `ccs --take-over` and `--hand-back`: running services change their cluster manager. This file has what Pacemaker and
//! keepalived share: the nodes, their steps, and the check of the fencing.

mod keepalived;
mod pacemaker;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use imports::take_over::{TakeOverFacts, TakeOverStep, devices_to_query, has_all_members, silent_device};
use management::api::{CheckConf, FenceTest, FenceTestAction, FenceTested, PORT, ProblemCode, path};
use management::health::telling_line;
use management::storage::StepDone;
use reqwest::Method;
use shared::conf::model::{Conf, FenceInstance};
use shared::conf::{Severity, load};
use shared::ids::NodeName;
use shared::sentence::Text;
use shared::status::ClusterStatus;

use super::fault::Fault;
use super::home::Home;
use super::options::Options;
use super::remote::{QUICK, Remote, STORE};
use super::storage::open_nodes;
use super::{credentials, hosts, open_host};
use crate::conf_file::render_findings;
use crate::console::print;

pub(super) const COMMANDS: [&str; 2] = ["take-over", "hand-back"];

/// Allows for the probes of many resources.
const SETTLE_LIMIT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(250);

pub(super) fn run(command: &str, options: &Options) -> Result<String, Fault> {
    let host = options.host.as_deref().ok_or_else(|| Fault::usage(format!("--{command} requires -h HOST")))?;
    let remote = open_host(options, host)?;
    match (command, options.words.split_first()) {
        ("hand-back", None) if !options.dry_run => pacemaker::hand_back(options, &remote),
        ("take-over", Some((manager, answers))) if manager.eq_ignore_ascii_case("pacemaker") => {
            pacemaker::take_over(options, &remote, answers)
        }
        ("take-over", Some((manager, []))) if manager.eq_ignore_ascii_case("keepalived") && !options.dry_run => {
            keepalived::take_over(options, remote)
        }
        _ => Err(Fault::usage(format!("invalid use of --{command}"))),
    }
}

/// All nodes of a configuration; each has responded.
struct Nodes {
    text: String,
    conf: Conf,
    remotes: Vec<(NodeName, Remote)>,
}

impl Nodes {
    fn open(options: &Options, host: &str, text: String) -> Result<Self, Fault> {
        let conf = load(&text).accept().map_err(|findings| {
            Fault::new(format!(
                "nothing was changed:\n{}",
                render_findings("cluster.conf", &findings, Severity::Error).trim_end()
            ))
        })?;
        let (home, credentials) = (Home::open()?, credentials(options));
        let opened = open_nodes(&hosts(options, &home, &credentials), host, &text, &conf);
        let remotes = opened.into_iter().map(|(name, remote)| Ok((name, remote?))).collect::<Result<_, Fault>>()?;
        Ok(Self { text, conf, remotes })
    }

    /// Asks all nodes at the same time. Fails if any of them does.
    fn each<T: Send>(&self, ask: impl Fn(&Remote) -> Result<T, Fault> + Sync) -> Result<BTreeMap<NodeName, T>, Fault> {
        let (mut answers, mut faults) = (BTreeMap::new(), Vec::new());
        std::thread::scope(|scope| {
            let asked: Vec<_> = self.remotes.iter().map(|(name, remote)| (name, scope.spawn(|| ask(remote)))).collect();
            for (name, thread) in asked {
                match thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                    Ok(answer) => answers.extend([(name.clone(), answer)]),
                    Err(fault) => faults.push(fault.text),
                }
            }
        });
        if faults.is_empty() { Ok(answers) } else { Err(Fault::new(faults.join("\n"))) }
    }

    fn inspect(&self) -> Result<BTreeMap<NodeName, TakeOverFacts>, Fault> {
        let question = CheckConf { text: self.text.clone(), agents: false };
        self.each(|remote| match remote.call(Method::POST, path::TAKE_OVER_INSPECTION, Some(&question), STORE) {
            Err(error) if error.code() == Some(ProblemCode::NotFound) => {
                Err(Fault::new(format!("{} has an older ricci; upgrade it", remote.host)))
            }
            result => result.map_err(|error| error.into_fault(&remote.host)),
        })
    }

    fn on_all(&self, step: &TakeOverStep) -> Result<(), Fault> {
        self.each(|remote| perform(remote, step)).map(drop)
    }

    /// The nodes that no other node could fence now.
    fn fencing_problems(&self) -> Vec<Text> {
        let mut problems = Vec::new();
        for node in &self.conf.nodes {
            let Some((_, other)) = self.remotes.iter().find(|(name, _)| *name != node.name) else { continue };
            let ask = |device| query(other, device).err().map(|it| silent_device(device, &node.name, it.text.into()));
            match devices_to_query(node) {
                Ok(devices) => problems.extend(devices.into_iter().filter_map(ask)),
                Err(problem) => problems.push(problem),
            }
        }
        problems
    }

    /// Waits until all nodes are members and `is_done`.
    fn wait(
        &self,
        host: &Remote,
        what: &str,
        is_done: impl Fn(&ClusterStatus) -> bool,
    ) -> Result<ClusterStatus, Fault> {
        let begun = Instant::now();
        while begun.elapsed() < SETTLE_LIMIT {
            if let Some(status) = status(host).filter(|status| has_all_members(&self.conf, status) && is_done(status)) {
                return Ok(status);
            }
            std::thread::sleep(POLL);
        }
        Err(Fault::new(format!("timed out waiting for {what}; find the cause with: clustat --diagnose")))
    }
}

fn status(host: &Remote) -> Option<ClusterStatus> {
    host.call(Method::GET, path::STATUS, None::<&()>, QUICK).ok()
}

fn perform(remote: &Remote, step: &TakeOverStep) -> Result<(), Fault> {
    let done: StepDone = remote.fetch(Method::POST, path::TAKE_OVER_STEP, Some(step), STORE)?;
    print(&format!("{}: {}\n", remote.host.trim_end_matches(&format!(":{PORT}")), done.text));
    Ok(())
}

/// Succeeds if the device reports that its node is on.
fn query(remote: &Remote, device: &FenceInstance) -> Result<(), Fault> {
    let test =
        FenceTest { agent: device.agent.clone(), arguments: device.query_arguments(), action: FenceTestAction::Status };
    let tested: FenceTested = remote.fetch(Method::POST, path::FENCE_TEST, Some(&test), STORE)?;
    if tested.succeeded { Ok(()) } else { Err(Fault::new(telling_line(&tested.output))) }
}

fn refuse(title: &str, problems: &[impl ToString]) -> Result<(), Fault> {
    let lines = Vec::from_iter(problems.iter().map(ToString::to_string));
    if lines.is_empty() { Ok(()) } else { Err(Fault::new(format!("{title}:\n- {}", lines.join("\n- ")))) }
}

fn with_advice(advice: &str) -> impl Fn(Fault) -> Fault {
    move |fault| Fault::new(format!("{}\n{advice}", fault.text))
}
