//! The environment of a transcript's commands: a folder that is both home and working directory, optionally with a fake
//! rgmanager at `rgmanager.sk`.

use std::any::Any;
use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command as Process, Stdio};
use std::sync::{Arc, Mutex};

use model::conf::{ConfLocation, Finding, Severity, digest, load};
use model::control_socket::{FenceOperation, PutConfResult, Reply, SocketRequest};
use model::detection::forecast;
use model::ids::{NodeName, ServiceName, Time};
use model::placement::why::{self, Explanation, NodeEligibility, NodeExplanation, PredictedChange, Prediction, Test};
use model::placement::{NodeRating, RatingLevel, RatingReason};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::sentence::Sentence;
use model::status::{
    Answer, ClusterStatus, Command as Request, Fact, FactKind, FactSeverity, FenceAttempt, FenceDeviceRun, Membership,
    Outcome, Phase, Reason, Refusal, StreamItem, StreamPosition, Subject, TargetStatus,
};

use super::{Command, difference, render};
use crate::fake::{CommandOutput, FakeResponse, FakeRgmanager, PATIENT, path_of, three_nodes, with_victim};

/// Files whose changes appear in the transcript.
const WATCHED: [&str; 2] = ["cluster.conf", "in_force.conf"];

/// The active configuration of the stage's rgmanager, if any.
pub(crate) const IN_FORCE: &str = "in_force.conf";

/// nobody(5).
const NOBODY: u32 = 65534;

pub(crate) struct Stage {
    folder: PathBuf,
    fake: Option<FakeRgmanager>,
    is_denied: bool,
    /// Placeholders for output that differs between runs.
    pub(crate) said_as: Vec<(String, String)>,
    /// Host addresses, by their placeholder in commands.
    pub(crate) typed_as: Vec<(String, String)>,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) keeps: Vec<Box<dyn Any>>,
}

impl Stage {
    /// The stage of this name.
    pub(crate) fn named(name: &str) -> Self {
        let playing = |status: ClusterStatus| Self::with(|in_force| part(status, in_force));
        match name {
            "nowhere" => Self::without_daemon(),
            "cluster" => playing(three_nodes()),
            "victim" => {
                let advice = "See whether the fence device 'bmc3' can be reached.";
                playing(with_victim("Connection timed out\n", advice))
            }
            "joining" => {
                let mut status = ClusterStatus { phase: Phase::Joining, coordinator: None, ..three_nodes() };
                status.services.clear();
                status.nodes[..2].iter_mut().for_each(|node| node.member = Membership::Joining);
                playing(status)
            }
            "inquorate" => {
                let mut status = three_nodes();
                status.quorum.quorate = false;
                playing(status)
            }
            "services elsewhere" => {
                let mut status = three_nodes();
                status.services[1..].iter_mut().for_each(|service| service.owner = Some(NodeName::from("node2")));
                playing(status)
            }
            "after a failover" => Self::with(|in_force| remembering(part(three_nodes(), in_force))),
            "locked" => playing(ClusterStatus { locked: true, ..three_nodes() }),
            "ping nodes" => {
                let mut status = three_nodes();
                let target = |name: &str, reached| TargetStatus {
                    name: name.into(),
                    reached,
                    since: Time(0),
                    response_us: None,
                    weight: None,
                };
                status.nodes[0].targets = vec![target("gateway", true), target("dns", false)];
                playing(status)
            }
            "refused by agents" => Self::with(|in_force| judging(part(three_nodes(), in_force))),
            "hung" => Self {
                environment: vec![(PATIENT[0].0.to_owned(), "0".to_owned())],
                ..Self::with(|_| Box::new(|_| FakeResponse::Nothing))
            },
            "refusing root" => Self::with(|_| Box::new(|_| FakeResponse::Reply(Reply::PermissionDenied))),
            "denied" => Self { is_denied: true, ..playing(three_nodes()) },
            other => panic!("there is no stage '{other}'"),
        }
    }

    pub(crate) fn without_daemon() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().to_owned();
        Self {
            folder: path,
            fake: None,
            is_denied: false,
            said_as: Vec::new(),
            typed_as: Vec::new(),
            environment: Vec::new(),
            keeps: vec![Box::new(folder)],
        }
    }

    /// A stage that uses this host's cluster.
    pub(crate) fn of_this_host(socket: &str, conf: &str) -> Self {
        let corosync = ("COROSYNC_STATE_DIR", "/var/lib/corosync");
        let environment = [("RGMANAGER_SOCKET", socket), ("CLUSTER_CONF", conf), corosync];
        let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
        Self { environment, ..Self::without_daemon() }
    }

    fn with(part: impl FnOnce(Arc<Mutex<PathBuf>>) -> Part) -> Self {
        let in_force = Arc::new(Mutex::new(PathBuf::new()));
        let fake = FakeRgmanager::start(part(Arc::clone(&in_force)));
        let folder = fake.socket().parent().unwrap().to_owned();
        *in_force.lock().unwrap() = folder.join(IN_FORCE);
        Self { folder, fake: Some(fake), ..Self::without_daemon() }
    }

    /// Writes a file to the folder, and makes it executable if it starts with a shebang.
    pub(crate) fn write(&mut self, name: &str, text: &str) {
        let path = self.folder.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        if text.starts_with("#!") {
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        }
    }

    /// Runs the command and renders its result.
    pub(crate) fn run(&mut self, command: &Command) -> String {
        let before = self.watched();
        let asked_before = self.fake.as_ref().map_or(0, |fake| fake.asked().len());
        let mut ran = self.spawn(command);
        if let Some(count) = command.head {
            ran.out = ran.out.split_inclusive('\n').take(count).collect();
        }
        let asked: Vec<SocketRequest> =
            self.fake.iter().flat_map(|fake| fake.asked().into_iter().skip(asked_before)).collect();
        let asked: Vec<String> =
            asked.iter().filter_map(told).map(|told| self.say(&format!("{told}\n")).trim_end().to_owned()).collect();
        let changed: String = self
            .watched()
            .iter()
            .map(|(name, text)| difference::lines(name, before.get(name).map_or("", String::as_str), text))
            .collect();
        let ran = CommandOutput { out: self.say(&ran.out), err: self.say(&ran.err), code: ran.code };
        render(&ran, &asked, &changed)
    }

    fn watched(&self) -> BTreeMap<String, String> {
        let read = |name: &str| std::fs::read_to_string(self.folder.join(name)).unwrap_or_default();
        WATCHED.iter().map(|name| ((*name).to_owned(), read(name))).collect()
    }

    fn spawn(&mut self, command: &Command) -> CommandOutput {
        let words = command.words();
        let folder = self.folder.display().to_string();
        let typed = |word: &String| {
            let word = word.replace("FOLDER", &folder);
            self.typed_as.iter().fold(word, |word, (name, value)| word.replace(name.as_str(), value))
        };
        let mut process = Process::new(path_of(&words[0]));
        process
            .args(words[1..].iter().map(typed))
            .current_dir(&self.folder)
            .env("RGMANAGER_SOCKET", "rgmanager.sk")
            .env("CLUSTER_CONF", "cluster.conf")
            .env("HOME", &self.folder)
            .env("COROSYNC_STATE_DIR", &self.folder)
            .env("RICCI_COROSYNC_DIR", &self.folder)
            .env("TZ", "UTC")
            .env("SUDO_USER", "alice")
            .env("RICCI_FENCE_DIR", self.folder.join("fence"))
            .env_remove("COLUMNS")
            .envs(PATIENT)
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let closed = self.is_denied.then(|| DeniedAccess::shut(&self.folder, &mut process));
        let mut child = process.spawn().unwrap();
        let typed = command.typed.as_deref().unwrap_or_default();
        // The command may exit without reading its input.
        let _ = child.stdin.take().unwrap().write_all(typed.as_bytes());
        let ran = match &command.interrupted_after {
            None => finish(child, String::new()),
            Some(text) => interrupt(child, text),
        };
        drop(closed);
        ran
    }

    /// Exposes the rgmanager socket under another path, without affecting its other users.
    pub(crate) fn show_socket_at(&self, path: &Path) {
        std::os::unix::fs::symlink(self.folder.join("rgmanager.sk"), path).unwrap();
    }

    /// Normalizes text for the transcript.
    fn say(&self, text: &str) -> String {
        let mut said = text.to_owned();
        for (value, name) in &self.said_as {
            said = said.replace(value.as_str(), name);
        }
        said = said.replace(&self.folder.display().to_string(), "(folder)");
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        said = said.replace(&format!(" on {host}\n"), " on (hostname)\n").replace(&format!("({host})"), "(hostname)");
        said = said.replace(release::VERSION, "(version)");
        said = said.replace(&format!(" {host} heartbeat: ["), " (hostname) heartbeat: [");
        said = said.split_inclusive('\n').map(without_process).collect();
        said = said.split_inclusive('\n').map(without_time_kept).map(|line| without_time_taken(&line)).collect();
        said = without_number_of_secret(&said);
        let lines = said.split_inclusive('\n').map(|line| match line.split_once(" @ ") {
            Some((head, time)) if head.starts_with("Cluster Status for ") => {
                // `Thu Nov  5 10:00:00 2026`, as ctime(3) writes it.
                assert_eq!(time.trim_end().len(), 24, "{line}");
                format!("{head} @ (now)\n")
            }
            _ => without_time_joined(line),
        });
        lines.collect()
    }
}

/// `, 12 ms` at the end of a line, and `within 2.0 seconds`.
fn without_time_taken(line: &str) -> String {
    if let Some((head, rest)) = line.split_once("did not respond within ")
        && let Some((_, rest)) = rest.split_once(" seconds")
    {
        return format!("{head}did not respond within (N) seconds{rest}");
    }
    match line.strip_suffix(" ms\n").and_then(|head| head.rsplit_once(", ")) {
        // `GET … 200 OK, 412 bytes, 12 ms`: the size of a node report differs between machines.
        Some((head, number)) if number.parse::<u64>().is_ok() => {
            let without_size = head.strip_suffix(" bytes").and_then(|head| head.rsplit_once(", "));
            format!("{}, (N) ms\n", without_size.map_or(head, |(head, _)| head))
        }
        _ => line.to_owned(),
    }
}

/// `heartbeat: [812]: info: `
fn without_process(line: &str) -> String {
    match line.split_once("heartbeat: [").and_then(|(head, rest)| Some((head, rest.split_once(']')?.1))) {
        Some((head, rest)) => format!("{head}heartbeat: [(N)]{rest}"),
        None => line.to_owned(),
    }
}

/// `.ccs/backup/prod-42-20261105-100000.conf`.
fn without_time_kept(line: &str) -> String {
    const STAMP: usize = "-20261105-100000.conf".len();
    match line.trim_end().len().checked_sub(STAMP) {
        Some(at) if line.contains(".ccs/backup/") => format!("{}-(now).conf\n", &line[..at]),
        _ => line.to_owned(),
    }
}

/// `secret:bmc.passwd.faef6c54`: the last part is random.
fn without_number_of_secret(text: &str) -> String {
    const DIGITS: usize = 8;
    let mut parts = text.split("=secret:");
    let mut said = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(|letter: char| letter.is_whitespace() || ",\"".contains(letter)).unwrap_or(part.len());
        said.push_str(&format!("=secret:{}(random){}", &part[..end - DIGITS], &part[end..]));
    }
    said
}

/// Masks corosync's ring number and the join times in `cman_tool nodes`, preserving the columns.
fn without_time_joined(line: &str) -> String {
    const JOINED: std::ops::Range<usize> = 18..37;
    if let Some(number) = line.strip_prefix("Cluster Generation: ") {
        assert!(number.trim_end().parse::<u64>().is_ok(), "{line}");
        return "Cluster Generation: (N)\n".to_owned();
    }
    if let Some((head, rest)) = line.split_once(" generation=\"")
        && let Some((number, rest)) = rest.split_once('"')
        && number.parse::<u64>().is_ok_and(|number| number > 0)
    {
        return format!("{head} generation=\"(N)\"{rest}");
    }
    match line.get(JOINED) {
        Some(time) if line.as_bytes().get(7) == Some(&b'M') && time.starts_with("20") => {
            format!("{}(when it joined)   {}", &line[..JOINED.start], &line[JOINED.end..])
        }
        _ => line.to_owned(),
    }
}

/// Denies the command's user access to the folder until dropped.
struct DeniedAccess<'a>(&'a Path);

impl<'a> DeniedAccess<'a> {
    /// Root can read everything, so the command runs as another user. Otherwise, removes the folder's permissions.
    fn shut(folder: &'a Path, process: &mut Process) -> Self {
        let mode = if rustix::process::geteuid().is_root() {
            process.uid(NOBODY).gid(NOBODY).current_dir("/");
            process.env("RGMANAGER_SOCKET", folder.join("rgmanager.sk"));
            process.env("CLUSTER_CONF", folder.join("cluster.conf"));
            0o700
        } else {
            process.current_dir("/").env("RGMANAGER_SOCKET", folder.join("rgmanager.sk"));
            process.env("CLUSTER_CONF", folder.join("cluster.conf"));
            0o000
        };
        std::fs::set_permissions(folder, std::fs::Permissions::from_mode(mode)).unwrap();
        Self(folder)
    }
}

impl Drop for DeniedAccess<'_> {
    fn drop(&mut self) {
        std::fs::set_permissions(self.0, std::fs::Permissions::from_mode(0o700)).unwrap();
    }
}

fn finish(child: Child, before: String) -> CommandOutput {
    let output = child.wait_with_output().unwrap();
    let status = output.status;
    CommandOutput {
        out: before + &String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
        code: status.code().unwrap_or_else(|| panic!("ended by signal {:?}", status.signal())),
    }
}

/// Presses Ctrl-C when the text has been printed.
fn interrupt(mut child: Child, text: &str) -> CommandOutput {
    let mut seen = String::new();
    let mut block = [0; 4096];
    while !seen.contains(text) {
        let count = child.stdout.as_mut().unwrap().read(&mut block).unwrap();
        assert_ne!(count, 0, "it ended before it had said {text:?}: {seen}");
        seen.push_str(std::str::from_utf8(&block[..count]).unwrap());
    }
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
    finish(child, seen)
}

/// A request as shown in a transcript; `None` if it is read-only.
fn told(ask: &SocketRequest) -> Option<String> {
    match ask {
        SocketRequest::Request { request } => {
            Some(format!("request {} by {}", serde_json::to_string(&request.command).unwrap(), request.origin))
        }
        SocketRequest::PutConf { origin, despite_agents: false, .. } => Some(format!("put-conf by {origin}")),
        SocketRequest::PutConf { origin, .. } => Some(format!("put-conf despite agents by {origin}")),
        SocketRequest::FenceNode { node, operation } => {
            Some(format!("{} {node}", serde_json::to_string(operation).unwrap().trim_matches('"')))
        }
        SocketRequest::Leave => Some("leave".to_owned()),
        SocketRequest::StopCluster { .. } => Some("stop-cluster".to_owned()),
        SocketRequest::SetAttribute { change } => Some(format!("set {}", change.name)),
        SocketRequest::Status
        | SocketRequest::Attributes
        | SocketRequest::Watch { .. }
        | SocketRequest::Await { .. }
        | SocketRequest::Conf
        | SocketRequest::Explain { .. }
        | SocketRequest::Survival { .. }
        | SocketRequest::FailService { .. }
        | SocketRequest::Try
        | SocketRequest::TestFiles { .. }
        | SocketRequest::CheckConf { .. }
        | SocketRequest::VerifyOff { .. }
        | SocketRequest::DeviceQueried { .. }
        | SocketRequest::ExplainNode { .. }
        | SocketRequest::Predict { .. } => None,
    }
}

pub(crate) type Part = Box<dyn Fn(&SocketRequest) -> FakeResponse + Send + Sync>;

fn run(device: &str, agent: &str, code: Option<i32>, output: &str) -> FenceDeviceRun {
    FenceDeviceRun { device: device.into(), agent: agent.into(), code, output: output.into(), duration_ms: 5 }
}

/// An rgmanager that accepts every request for existing nodes and services, and reports success.
fn part(status: ClusterStatus, in_force: Arc<Mutex<PathBuf>>) -> Part {
    let last = Mutex::new(None::<Request>);
    Box::new(move |ask| {
        let path = in_force.lock().unwrap().clone();
        FakeResponse::Reply(match ask {
            SocketRequest::Status => Reply::Status { status: Box::new(status.clone()) },
            SocketRequest::Watch { .. } => Reply::Stream {
                stream: StreamItem::Whole {
                    position: StreamPosition { stream: "s".into(), sequence: 1 },
                    status: Box::new(status.clone()),
                    facts: Vec::new(),
                },
            },
            SocketRequest::Request { request } => {
                let answer = admit(&status, &request.command);
                *last.lock().unwrap() = Some(request.command.clone());
                Reply::Answer { answer }
            }
            SocketRequest::Await { .. } => Reply::Outcome { outcome: outcome(last.lock().unwrap().as_ref()) },
            SocketRequest::Conf => match std::fs::read_to_string(&path) {
                Ok(text) => Reply::Conf { version: version(&text), digest: digest(&text), text },
                Err(_) => Reply::Error { text: "this node has not received the active configuration yet".into() },
            },
            SocketRequest::PutConf { text, .. } => {
                std::fs::write(&path, text).unwrap();
                Reply::PutConf {
                    result: PutConfResult::Accepted {
                        version: version(text),
                        digest: digest(text),
                        findings: Vec::new(),
                    },
                }
            }
            SocketRequest::Explain { service } if status.service(service).is_some() => {
                Reply::Explanation { explanation: Box::new(explanation(service)) }
            }
            SocketRequest::Explain { service } => {
                Reply::Error { text: format!("{service} does not exist, or this node is not a member yet") }
            }
            SocketRequest::ExplainNode { .. } | SocketRequest::FailService { .. } => {
                Reply::Error { text: "no command asks this".into() }
            }
            SocketRequest::Survival { query } => Reply::Survival { survival: Box::new(survival(query.pairs)) },
            SocketRequest::Predict { assumption } => {
                Reply::Prediction { prediction: Box::new(prediction(&status, assumption)) }
            }
            SocketRequest::FenceNode { node, operation } => Reply::Fence { attempts: fenced(node, *operation) },
            SocketRequest::CheckConf { .. } => Reply::Findings { findings: Vec::new() },
            SocketRequest::VerifyOff { .. }
            | SocketRequest::DeviceQueried { .. }
            | SocketRequest::Try
            | SocketRequest::TestFiles { .. } => Reply::Done,
            SocketRequest::Attributes => Reply::Attributes { attributes: Box::default() },
            SocketRequest::Leave | SocketRequest::StopCluster { .. } | SocketRequest::SetAttribute { .. } => {
                Reply::Done
            }
        })
    })
}

/// An rgmanager that has seen node3 fail.
fn remembering(part: Part) -> Part {
    let (node, by, method) = (NodeName::from("node3"), NodeName::from("node1"), "power".to_owned());
    let web = ServiceName::from("service:web");
    let lost = sentence!("{name} stopped responding; its services will be recovered once it is fenced", name = node);
    let fenced = sentence!("{name} was fenced from {by} with method {method}", name = node, by, method);
    let started = sentence!("Starting service {service} on {node}", service = web, node = by);
    let fact = |seconds: u64, severity, text: Sentence, reason| Fact {
        at: Time(1_793_872_800_000 + seconds * 1000),
        subject: Subject::Cluster,
        severity,
        kind: FactKind::NodeLost,
        text: text.into(),
        reason,
        detail: None,
    };
    let told = vec![
        fact(0, FactSeverity::Error, lost, None),
        fact(8, FactSeverity::Info, fenced, None),
        fact(8, FactSeverity::Info, started, Some(Reason::OwnerFenced { node })),
    ];
    Box::new(move |ask| match part(ask) {
        FakeResponse::Reply(Reply::Stream { stream: StreamItem::Whole { position, status, .. } }) => {
            FakeResponse::Reply(Reply::Stream { stream: StreamItem::Whole { position, status, facts: told.clone() } })
        }
        other => other,
    })
}

/// An rgmanager whose local agent rejects every version unless overridden.
fn judging(part: Part) -> Part {
    Box::new(move |ask| {
        if matches!(ask, SocketRequest::PutConf { despite_agents: false, .. }) {
            let findings = vec![refusal(Severity::Error)];
            return FakeResponse::Reply(Reply::PutConf { result: PutConfResult::Refused { findings } });
        }
        match part(ask) {
            FakeResponse::Reply(Reply::Findings { .. }) => {
                FakeResponse::Reply(Reply::Findings { findings: vec![refusal(Severity::Error)] })
            }
            FakeResponse::Reply(Reply::PutConf { result: PutConfResult::Accepted { version, digest, .. } }) => {
                let findings = vec![refusal(Severity::Warning)];
                FakeResponse::Reply(Reply::PutConf { result: PutConfResult::Accepted { version, digest, findings } })
            }
            other => other,
        }
    })
}

fn refusal(severity: Severity) -> Finding {
    let place = ConfLocation { line: 12, column: 5, path: "/cluster/rm/service[@name='web']/ip".into() };
    let text =
        "ocf:heartbeat:IPaddr2 rejects ip:10.1.1.9 of service:web (validate-all returned 6, not configured): no device";
    let hint = "correct the parameter; if you are sure that its value is right, you can apply the configuration \
        even though the resource agent rejects it";
    Finding { rule: "agent-refuses".into(), severity, place, text: text.into(), hint: hint.into() }
}

fn version(text: &str) -> model::ids::ConfVersion {
    load(text).conf.map_or_else(Default::default, |conf| conf.version)
}

/// Rejects names that are not in cluster.conf, as the engine does.
fn admit(status: &ClusterStatus, command: &Request) -> Answer {
    match command.service() {
        Some(service) if status.service(service).is_none() => Answer::Refused(Refusal {
            code: ResultCode::NoService,
            text: format!("cluster.conf has no {service}").into(),
        }),
        _ => Answer::Accepted,
    }
}

fn outcome(command: Option<&Request>) -> Outcome {
    let owner = match command {
        Some(Request::Enable { on, .. }) => on.clone().or(Some(NodeName::from("node1"))),
        Some(Request::Relocate { to, .. }) => to.clone().or(Some(NodeName::from("node2"))),
        _ => None,
    };
    Outcome { code: ResultCode::Success, owner, text: String::new() }
}

fn explanation(service: &ServiceName) -> Explanation {
    let best = NodeRating { level: RatingLevel::Best, why: RatingReason::NoDomain };
    let node = |name: &str, verdict, services| NodeExplanation {
        targets: None,
        node: NodeName::from(name),
        verdict,
        tests: vec![Test::Domain { judgement: best }, Test::Load { services }],
    };
    Explanation {
        target_moves: None,
        next_attempt_s: None,
        waits_for: None,
        service: service.clone(),
        state: ServiceState::Started,
        owner: Some(NodeName::from("node1")),
        reason: Reason::Autostart,
        tests: vec![Test::Quorate { quorate: Some(true), votes: Some(2), votes_expected: Some(3) }],
        nodes: vec![node("node1", NodeEligibility::Owner, 1), node("node2", NodeEligibility::Candidate { rank: 1 }, 0)],
    }
}

fn survival(pairs: bool) -> model::survival::Survival {
    use model::survival::{Fault, Survival, WeakPoint, WeakPointCause};
    let both = WeakPoint {
        failure: Fault::Pair { first: "node1".into(), second: "node2".into() },
        services: vec!["service:web".into(), "vm:guest1".into()],
        cause: WeakPointCause::NoQuorum { offline: vec!["node3".into()] },
    };
    let survived = vec![Fault::Node { node: "node1".into() }, Fault::Link { number: 0 }];
    let weak_points = pairs.then_some(both).into_iter().collect();
    let forecast = |failure, fenced_ms: Option<u64>| forecast::Forecast {
        node: "node1".into(),
        failure,
        runs_services: true,
        recovery: fenced_ms.map(|fenced_ms| forecast::FencingTimes {
            detected_ms: 6_330,
            is_detected_early: false,
            fenced_ms,
            method: "power".into(),
        }),
    };
    let forecasts =
        vec![forecast(forecast::NodeFailure::Hang, Some(8_480)), forecast(forecast::NodeFailure::PlugPulled, None)];
    Survival {
        some_are_down: false,
        refused: None,
        services: 2,
        survived,
        weak_points,
        forecasts: if pairs { forecasts } else { Vec::new() },
        unless: None,
    }
}

fn prediction(status: &ClusterStatus, assumption: &why::Assumption) -> Prediction {
    use model::placement::why::Assumption;
    let nothing = Prediction { refused: None, steps: Vec::new(), changes: Vec::new() };
    let refusal = match assumption {
        Assumption::NodeLost { node } => {
            let is_member = status.node(node).is_some_and(|node| node.member == Membership::Member);
            let text = format!("{node} is not a cluster member");
            (!is_member).then_some(Refusal { code: ResultCode::Failure, text: text.into() })
        }
        Assumption::Request { command } => match admit(status, command) {
            Answer::Refused(refusal) => Some(refusal),
            Answer::Accepted => None,
        },
        Assumption::Conf { .. } | Assumption::ServiceFails { .. } | Assumption::Rebalance => None,
    };
    if refusal.is_some() {
        return Prediction { refused: refusal, ..nothing };
    }
    let step = |text: &str, reason| Fact {
        at: status.at,
        subject: Subject::Cluster,
        severity: FactSeverity::Info,
        kind: FactKind::ClusterFormed,
        text: text.into(),
        reason,
        detail: None,
    };
    let (node1, node2) = (NodeName::from("node1"), NodeName::from("node2"));
    let lost = Reason::NodeLost { node: node1.clone() };
    let mut changes = vec![PredictedChange {
        service: ServiceName::parse("web"),
        from: (ServiceState::Started, Some(node1.clone())),
        to: (ServiceState::Started, Some(node2)),
        reason: lost.clone(),
    }];
    if matches!(assumption, Assumption::Rebalance) {
        changes[0].reason = Reason::Requested { verb: "relocate".into(), origin: "you".into() };
    }
    if matches!(assumption, Assumption::NodeLost { .. }) {
        changes.push(PredictedChange {
            service: ServiceName::parse("vm:guest1"),
            from: (ServiceState::Started, Some(node1)),
            to: (ServiceState::Stopped, None),
            reason: lost.clone(),
        });
    }
    let steps = vec![step("service:web stops on node1", Some(lost)), step("service:web starts on node2", None)];
    Prediction { refused: None, steps, changes }
}

fn fenced(node: &NodeName, operation: FenceOperation) -> Vec<FenceAttempt> {
    if node.as_str() == "node3" {
        return Vec::new();
    }
    let method = if operation == FenceOperation::Unfence { "unfence" } else { "power" };
    vec![FenceAttempt {
        at: Time(0),
        by: NodeName::from("node1"),
        method: method.into(),
        attempt: 1,
        succeeded: true,
        devices: vec![run("psu", "fence_apc", Some(0), "")],
    }]
}
