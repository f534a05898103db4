//! The source and destination of a configuration: a file, this node's cluster, or the cluster of a ricci host. A
//! version with errors is not written. An incomplete version (no nodes, a method without a device) is written to a file
//! as it is; for a cluster it is kept as a draft in `~/.ccs` until it is complete. `--defer` keeps any
//! version there until `--activate`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use management::wire::api::{CheckConf, ConfAccepted, ConfDocument, ProblemCode, PutConf, Secret};
use model::conf::changes::diff::line_diff;
use model::conf::check::is_unfinished;
use model::conf::check::services::data::{GENERATION, check_data};
use model::conf::check::services::without_fencing::review_new_risks;
use model::conf::cluster::fence_token::{self, VersionSource};
use model::conf::services::without_fencing::REQUIRE_FENCING;
use model::conf::types::Service;
use model::conf::{Document, Finding, Severity, digest, drop_known_errors, load, load_view};
use model::control_socket::{CHECK_LIMIT, PutConfResult, Reply, SocketRequest};
use model::ids::ConfVersion;
use model::placement::why::{Assumption, Prediction};
use node::secrets::Secrets;

use super::home::{Draft, StateFolder, write};
use super::remote::{NodeConnection, QUICK};
use crate::ccs::command_line::options::Options;
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::json;
use crate::ccs::wording::{self, in_words};
use crate::cluster::client::{AskError, Client, socket_path};
use crate::cluster::conf_file::{ConfFileError, default_path, news_of, read, render_findings};
use crate::cluster::rgmanager_status;
use crate::terminal::console::{complain, print};
use crate::terminal::prediction::render_course;

/// Rules that catch typing errors. Reported for files too; ccs_config_validate reports all other problems of a file.
const SLIPS: [&str; 18] = [
    "address-twice",
    "address-unusable",
    "agent-gone",
    "agent-unknown",
    "argument-unknown",
    "attribute-unknown",
    "device-relative",
    "fence-number-invalid",
    "file-system-unknown",
    "migrate-unknown",
    "misplaced-element",
    "priority-invalid",
    "recovery-unknown",
    "script-arguments",
    "stray-text",
    "switch-not-a-number",
    "unknown-element",
    "value-misread",
];

/// cluster.conf holds fence device passwords.
const FILE_MODE: u32 = 0o600;

/// Timeout for queries that the local rgmanager answers from memory.
const QUICK_HERE: Duration = Duration::from_secs(2);

/// Hint if only agents reported errors.
const OVERRULING: &str = "\nTo save it despite errors reported by agents, use --despiteagents";

/// After all members have stored a version, the switch is one message.
const SWITCH_LIMIT: Duration = Duration::from_secs(30);
const SWITCH_POLL: Duration = Duration::from_millis(100);

/// The name of the draft for the cluster of this node.
pub(in crate::ccs) const LOCAL_DRAFT: &str = "localhost";

/// The destination.
pub(in crate::ccs) enum Target {
    File(PathBuf),
    /// rgmanager of this node.
    Local(Client),
    Host(NodeConnection),
}

/// A configuration as it was found.
pub(in crate::ccs) struct FetchedConf {
    pub(in crate::ccs) text: String,
    /// The stored configuration, if any, ignoring the draft.
    present: Option<String>,
    /// The text is a draft that `--defer` has started.
    is_deferred: bool,
}

/// When a change reaches the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::ccs) enum Timing {
    /// At once, unless earlier changes are deferred.
    #[default]
    Default,
    Defer,
    /// At once, together with the deferred changes.
    Activate,
    /// Never: the change and its effect are printed.
    Predict,
}

/// When to write a version, and which errors to tolerate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::ccs) struct WriteOptions {
    /// Errors from our own checks. Cluster members reject these regardless.
    pub(in crate::ccs) ignore: bool,
    /// Errors reported by resource agents.
    pub(in crate::ccs) despite_agents: bool,
    /// The new addresses are expected to be in use.
    pub(in crate::ccs) takes_over: bool,
    pub(in crate::ccs) timing: Timing,
}

impl WriteOptions {
    pub(in crate::ccs) fn of(options: &Options) -> Self {
        let timing = match (options.defer, options.activate) {
            _ if options.dry_run => Timing::Predict,
            (true, _) => Timing::Defer,
            (false, true) => Timing::Activate,
            (false, false) => Timing::Default,
        };
        Self { ignore: options.ignore, despite_agents: options.despite_agents, takes_over: false, timing }
    }
}

impl Target {
    pub(in crate::ccs) fn host(&self) -> Option<&NodeConnection> {
        if let Self::Host(remote) = self { Some(remote) } else { None }
    }

    /// This node: through rgmanager if it runs, else its file.
    pub(in crate::ccs) fn local() -> Result<Self, CcsError> {
        match Client::connect(&socket_path(), QUICK) {
            Ok(client) => Ok(Self::Local(client)),
            Err(AskError::NotRunning { .. }) => Ok(Self::File(default_path())),
            Err(error) => Err(CcsError::new(model::chain(&error))),
        }
    }

    /// The draft's name, for targets that have one.
    fn draft_name(&self) -> Option<&str> {
        match self {
            Self::File(_) => None,
            Self::Local(_) => Some(LOCAL_DRAFT),
            Self::Host(remote) => Some(if remote.is_implied { LOCAL_DRAFT } else { remote.address.as_str() }),
        }
    }

    /// For messages.
    fn name(&self) -> String {
        match self {
            Self::File(path) => path.display().to_string(),
            Self::Local(_) => "this node".to_owned(),
            Self::Host(remote) => remote.host.clone(),
        }
    }

    /// Reads the configuration, or its pending draft.
    pub(in crate::ccs) fn read(&mut self) -> Result<FetchedConf, CcsError> {
        let present = self.present()?;
        let draft = match self.draft_name() {
            Some(name) => StateFolder::open()?.draft(name)?.map(|draft| (name, draft)),
            None => None,
        };
        if let Some((name, draft)) = draft {
            if draft.base != present.as_deref().map(digest) {
                return Err(CcsError::new(format!(
                    "the configuration of {} has changed since the draft {} was started; remove that file and make the change again",
                    self.name(),
                    StateFolder::open()?.draft_path(name).display()
                )));
            }
            return Ok(FetchedConf { text: draft.text, present, is_deferred: draft.is_deferred });
        }
        let text = present.clone().ok_or_else(|| {
            CcsError::new(format!("{} has no cluster.conf; create one with --createcluster", self.name()))
        })?;
        Ok(FetchedConf { text, present, is_deferred: false })
    }

    /// Reads the configuration; the text is empty if there is none yet. Fails if there is a draft, which a new version
    /// would make useless.
    pub(in crate::ccs) fn read_without_draft(&mut self) -> Result<FetchedConf, CcsError> {
        if let Some(name) = self.draft_name()
            && StateFolder::open()?.draft(name)?.is_some()
        {
            return Err(CcsError::new("there is a draft; apply it with --activate, or delete it with --discard"));
        }
        let present = match self {
            Self::File(path) if !path.exists() => None,
            _ => self.present()?,
        };
        Ok(FetchedConf { text: present.clone().unwrap_or_default(), present, is_deferred: false })
    }

    /// The value of a secret, if it can be read.
    pub(in crate::ccs) fn secret(&self, name: &str) -> Option<String> {
        match self {
            Self::File(file) => Secrets::beside(file).read(name).ok(),
            Self::Local(_) => Secrets::beside(&default_path()).read(name).ok(),
            Self::Host(remote) => {
                let secret = remote.call(calls::SECRET.of(name), &());
                secret.ok().map(|Secret { value }| value)
            }
        }
    }

    /// An empty source that ignores the existing configuration.
    pub(in crate::ccs) fn nothing(&mut self) -> Result<FetchedConf, CcsError> {
        let present = match self {
            Self::File(_) => None,
            Self::Local(_) | Self::Host(_) => self.present()?,
        };
        Ok(FetchedConf { text: String::new(), present, is_deferred: false })
    }

    fn present(&mut self) -> Result<Option<String>, CcsError> {
        match self {
            Self::File(path) => read_file(path).map(Some),
            Self::Local(client) => conf_in_force(client, QUICK_HERE).map(|(_, text)| Some(text)),
            Self::Host(remote) => host_conf(remote).map(|found| found.map(|found| found.text)),
        }
    }

    /// `--backup`: saves the current configuration, not the draft, and prints the path. Does nothing if the file does
    /// not exist yet.
    pub(in crate::ccs) fn back_up(&mut self) -> Result<(), CcsError> {
        let present = match self {
            Self::File(path) if !path.exists() => None,
            _ => self.present()?,
        };
        let Some(text) = present else {
            complain(&format!("ccs: {} has no configuration yet; there is nothing to back up", self.name()));
            return Ok(());
        };
        let kept = StateFolder::open()?.back_up(&text)?;
        complain(&format!("ccs: backup of the configuration of {}: {}", self.name(), kept.display()));
        Ok(())
    }

    /// Writes the edited version of `source`.
    pub(in crate::ccs) fn write(
        &mut self,
        source: &FetchedConf,
        text: &str,
        terms: WriteOptions,
    ) -> Result<(), CcsError> {
        let is_deferred = terms.timing == Timing::Defer || (terms.timing == Timing::Default && source.is_deferred);
        // With -i, a file gets exactly the given edits, as the script of --export needs.
        let is_exact = terms.ignore && matches!(self, Self::File(_));
        let made_as = if source.text.is_empty() { VersionSource::File } else { VersionSource::Edit };
        let present = source.present.as_deref().filter(|_| !is_deferred && !is_exact);
        let raised = present.and_then(|present| fence_token::raise(present, text, made_as));
        self.write_unchanged(source, raised.as_ref().map_or(text, |it| &it.text), terms)?;
        if let Some(raised) = raised {
            complain(&format!("ccs: {}", raised.note));
        }
        Ok(())
    }

    fn write_unchanged(&mut self, source: &FetchedConf, text: &str, terms: WriteOptions) -> Result<(), CcsError> {
        if terms.timing == Timing::Predict {
            return self.predict(source.present.as_deref().unwrap_or_default(), text, terms);
        }
        if terms.timing == Timing::Defer || (terms.timing == Timing::Default && source.is_deferred) {
            return self.defer(source, text);
        }
        // Errors that already existed are not caused by this command.
        let present = source.present.as_deref().unwrap_or_default();
        let errors = new_errors(text, if source.is_deferred { present } else { &source.text });
        let new: Vec<&Finding> = errors.iter().filter(|finding| !is_unfinished(finding)).collect();
        if !new.is_empty() && !terms.ignore {
            return Err(refused(&new, ""));
        }
        if let Self::File(path) = self {
            let mut news = news_of(text, &source.text, &[]);
            news.retain(|finding| SLIPS.contains(&finding.rule.as_str()));
            complain_of(&path.display().to_string(), &news);
            announce_double_runs(&source.text, text);
            return write(path, text.as_bytes(), FILE_MODE);
        }
        let errors = new_errors(text, present);
        let incomplete: Vec<&Finding> = errors.iter().filter(|finding| is_unfinished(finding)).collect();
        let draft_name = self.draft_name().map(str::to_owned);
        if let Some(name) = draft_name.as_deref().filter(|_| !incomplete.is_empty() && !source.is_deferred) {
            return self.keep_draft(name, source, text, &incomplete);
        }
        announce_data(present, text, terms)?;
        announce_double_runs(present, text);
        self.warn_of_frozen(present, text);
        let told = self.put(text, terms.despite_agents)?;
        let mut news = news_of(text, present, &told);
        news.retain(|finding| !terms.takes_over || finding.rule != "address-in-use");
        complain_of("cluster.conf", &news);
        match draft_name {
            Some(name) => StateFolder::open()?.drop_draft(&name),
            None => Ok(()),
        }
    }

    /// Users freeze a service in the hope that it outlives its removal.
    fn warn_of_frozen(&self, present: &str, text: &str) {
        let Some((old, new)) = load_view(present).zip(load_view(text)) else { return };
        let instance = |service: &Service| service.instance.clone().unwrap_or_else(|| service.name.clone());
        let kept = BTreeSet::from_iter(new.services.iter().flat_map(|it| [instance(it), it.name.clone()]));
        let removed = Vec::from_iter(old.services.iter().filter(|it| !kept.contains(&instance(it))));
        let status = match self {
            Self::Local(_) if !removed.is_empty() => rgmanager_status::ask(QUICK).ok(),
            Self::Host(remote) if !removed.is_empty() => remote.call(calls::STATUS, &()).ok(),
            _ => None,
        };
        let frozen = removed.iter().filter_map(|it| status.as_ref()?.service(&it.name)).filter(|it| it.frozen);
        for service in frozen.filter(|it| !it.running_on().is_empty()) {
            let nodes = wording::list(service.running_on());
            warn(format!("{} is frozen, but its removal stops it on {nodes}", service.name));
        }
    }

    /// `--dry-run`: prints the changes, and what a running cluster would do.
    fn predict(&mut self, present: &str, text: &str, terms: WriteOptions) -> Result<(), CcsError> {
        if !terms.ignore {
            refuse_new_errors(text, present)?;
        }
        if !matches!(self, Self::File(_)) {
            announce_data(present, text, terms)?;
        }
        announce_double_runs(present, text);
        let objections = self.objections(text, terms.despite_agents)?;
        refuse_errors(&objections)?;
        complain_of("cluster.conf", &news_of(text, present, &objections));
        self.warn_of_frozen(present, text);
        print(&in_words(present, text));
        line_diff(present, text).iter().for_each(|hunk| print(&hunk.to_string()));
        let assumption = Assumption::Conf { text: text.to_owned() };
        let prediction: Prediction = match self {
            Self::File(_) => return Ok(()),
            Self::Local(client) => {
                match reply_or_error(client.ask(&SocketRequest::Predict { assumption }, QUICK_HERE))? {
                    Reply::Prediction { prediction } => *prediction,
                    _ => return Err(unexpected()),
                }
            }
            Self::Host(remote) => match remote.call(calls::PREDICT.client_timeout_s(60), &assumption) {
                Err(error) if error.code() == Some(ProblemCode::ClusterNotRunning) => return Ok(()),
                result => result.map_err(|error| remote.fault(&error))?,
            },
        };
        if let Some(refusal) = &prediction.refused {
            return Err(CcsError::new(format!("the cluster would refuse this: {}", refusal.text)));
        }
        print(&render_course(&prediction));
        Ok(())
    }

    /// What a running cluster finds when it gets this version: it asks the agents, and pings new addresses. Earlier
    /// releases cannot say that beforehand.
    pub(in crate::ccs) fn objections(&mut self, text: &str, despite_agents: bool) -> Result<Vec<Finding>, CcsError> {
        let text = text.to_owned();
        let mut findings = match self {
            Self::File(_) => Vec::new(),
            Self::Local(client) => match client.ask(&SocketRequest::CheckConf { text }, CHECK_LIMIT) {
                Ok(Reply::Findings { findings }) => findings,
                Ok(_) => Vec::new(),
                Err(error) => return Err(CcsError::new(model::chain(&error))),
            },
            Self::Host(remote) => match remote.call(calls::TRY_CONF, &CheckConf { text, agents: true }) {
                Ok(checked) => checked.findings,
                Err(error) if matches!(error.code(), Some(ProblemCode::ClusterNotRunning | ProblemCode::NotFound)) => {
                    Vec::new()
                }
                Err(error) => return Err(remote.fault(&error)),
            },
        };
        if despite_agents {
            model::conf::agent_validation::overrule(&mut findings);
        }
        Ok(findings)
    }

    /// Keeps a version until `--activate`. Errors are only printed, because a later change may correct them.
    fn defer(&self, source: &FetchedConf, text: &str) -> Result<(), CcsError> {
        let Some(name) = self.draft_name() else {
            return Err(CcsError::usage("--defer requires -h HOST or a cluster that is running on this node"));
        };
        if let Some(finding) = Document::parse(text).1.first() {
            return Err(refused(&[finding], ""));
        }
        let base = source.present.as_deref().map(digest);
        StateFolder::open()?.keep_draft(name, &Draft { base, text: text.to_owned(), is_deferred: true })?;
        complain_of("draft", &news_of(text, &source.text, &[]));
        complain("ccs: saved in the draft; apply it with --activate, or delete it with --discard");
        Ok(())
    }

    fn keep_draft(
        &self,
        name: &str,
        source: &FetchedConf,
        text: &str,
        incomplete: &[&Finding],
    ) -> Result<(), CcsError> {
        let home = StateFolder::open()?;
        let base = source.present.as_deref().map(digest);
        home.keep_draft(name, &Draft { base, text: text.to_owned(), is_deferred: false })?;
        let why: Vec<&str> = incomplete.iter().map(|finding| finding.text.as_str()).collect();
        complain(&format!(
            "ccs: not sent to {} yet, kept in {}: {}",
            self.name(),
            home.draft_path(name).display(),
            why.join("; ")
        ));
        Ok(())
    }

    /// Sends the configuration to the cluster and waits until it is active. Returns the findings.
    fn put(&mut self, text: &str, despite_agents: bool) -> Result<Vec<Finding>, CcsError> {
        match self {
            Self::File(path) => write(path, text.as_bytes(), FILE_MODE).map(|()| Vec::new()),
            Self::Local(client) => {
                let ask = SocketRequest::PutConf { text: text.to_owned(), origin: origin(), despite_agents };
                match reply_or_error(client.put_conf(&ask))? {
                    Reply::PutConf { result: PutConfResult::Accepted { version, findings, .. } } => {
                        wait_until(version, || Ok(Some(conf_in_force(client, SWITCH_LIMIT)?.0))).map(|()| findings)
                    }
                    Reply::PutConf { result: PutConfResult::Refused { findings } } => {
                        let errors: Vec<&Finding> =
                            findings.iter().filter(|finding| finding.severity == Severity::Error).collect();
                        let fault = refused(&errors, overruling(&findings));
                        Err(CcsError::new(crate::cluster::wait_reasons::after(fault.text)))
                    }
                    _ => Err(unexpected()),
                }
            }
            Self::Host(remote) => put_to_host(remote, text, despite_agents),
        }
    }
}

/// Names the data that a version takes from its service, and refuses one that would serve older files.
fn announce_data(present: &str, text: &str, terms: WriteOptions) -> Result<(), CcsError> {
    // Loading a large configuration takes time.
    if !["mountpoint", "<compose", GENERATION].iter().any(|word| present.contains(word)) {
        return Ok(());
    }
    let findings = check_data(&load(present), &load(text));
    let errors: Vec<&Finding> = findings.iter().filter(|finding| finding.severity == Severity::Error).collect();
    if !errors.is_empty() && !terms.ignore {
        return Err(refused(&errors, ""));
    }
    complain_of("cluster.conf", &findings);
    Ok(())
}

/// Names what may happen twice if a version lets a service fail over without fencing.
fn announce_double_runs(present: &str, text: &str) {
    if text.contains(REQUIRE_FENCING) {
        complain_of("cluster.conf", &review_new_risks(&load(present), &load(text)));
    }
}

/// Prints the findings of an accepted version on stderr.
pub(in crate::ccs) fn complain_of(name: &str, findings: &[Finding]) {
    json::findings(findings);
    let told = render_findings(name, findings, Severity::Warning);
    if !told.is_empty() {
        complain(told.trim_end());
    }
}

/// The hint to print if only agents reported errors.
fn overruling(findings: &[Finding]) -> &'static str {
    if model::conf::agent_validation::only_agents_refuse(findings) { OVERRULING } else { "" }
}

fn read_file(path: &Path) -> Result<String, CcsError> {
    read(path).map_err(|error| match &error {
        ConfFileError::Unreadable { source, .. } => {
            let hint = match source.kind() {
                std::io::ErrorKind::NotFound => {
                    "; create one with --createcluster, or specify a file with -f or a host with -h"
                }
                _ => "",
            };
            CcsError::new(format!("Unable to open file: {} ({source}){hint}", path.display()))
        }
        _ => CcsError::new(model::chain(&error)),
    })
}

/// The user and the command, for the cluster logs.
pub(in crate::ccs) fn origin() -> String {
    format!("{} with ccs on {}", crate::operator(), rustix::system::uname().nodename().to_string_lossy())
}

/// The errors of `text` that `before` does not have.
fn new_errors(text: &str, before: &str) -> Vec<Finding> {
    let next = load(text);
    let before = load(before);
    let mut findings = model::conf::check::check_new_tags(before.conf.as_ref(), &next);
    findings.extend(model::conf::check::check_new_fence_logins(before.conf.as_ref(), &next));
    findings.extend(model::conf::check::check_new_fencing(before.conf.as_ref(), &next));
    findings.extend(next.findings);
    drop_known_errors(&before.findings, &mut findings);
    findings.retain(|finding| finding.severity == Severity::Error);
    findings
}

pub(in crate::ccs) fn refuse_new_errors(text: &str, before: &str) -> Result<(), CcsError> {
    let errors = new_errors(text, before);
    if errors.is_empty() { Ok(()) } else { Err(refused(&errors.iter().collect::<Vec<_>>(), "")) }
}

pub(in crate::ccs) fn refuse_errors(findings: &[Finding]) -> Result<(), CcsError> {
    let errors = Vec::from_iter(findings.iter().filter(|finding| finding.severity == Severity::Error));
    if errors.is_empty() { Ok(()) } else { Err(refused(&errors, overruling(findings))) }
}

fn refused(findings: &[&Finding], what_to_do: &str) -> CcsError {
    json::findings(findings.iter().copied());
    let told: Vec<String> = findings.iter().map(|finding| format!("{}; {}", finding.text, finding.hint)).collect();
    CcsError::new(format!("nothing was changed: {}{what_to_do}", told.join("\n")))
}

fn reply_or_error(response: Result<Reply, AskError>) -> Result<Reply, CcsError> {
    match response {
        Ok(Reply::PermissionDenied) => Err(CcsError::new("Permission denied; run this command as root")),
        Ok(Reply::Error { text }) => Err(CcsError::new(crate::cluster::wait_reasons::after(text))),
        Ok(reply) => Ok(reply),
        Err(error) => Err(CcsError::new(model::chain(&error))),
    }
}

fn unexpected() -> CcsError {
    CcsError::new("unexpected response from rgmanager; check that rgmanager and this command have the same version")
}

fn conf_in_force(client: &mut Client, limit: Duration) -> Result<(ConfVersion, String), CcsError> {
    match reply_or_error(client.ask(&SocketRequest::Conf, limit))? {
        Reply::Conf { version, text, .. } => Ok((version, text)),
        _ => Err(unexpected()),
    }
}

/// `in_force` returns `None` if the version is not known yet.
fn wait_until(
    wanted: ConfVersion,
    mut in_force: impl FnMut() -> Result<Option<ConfVersion>, CcsError>,
) -> Result<(), CcsError> {
    let begun = Instant::now();
    while in_force()?.is_none_or(|version| version < wanted) {
        if begun.elapsed() >= SWITCH_LIMIT {
            return Err(CcsError::new(format!(
                "all members saved version {wanted}, but it did not become active within {} seconds; check the members with clustat",
                SWITCH_LIMIT.as_secs()
            )));
        }
        std::thread::sleep(SWITCH_POLL);
    }
    Ok(())
}

/// The cluster.conf of a host; `None` if it has none.
pub(in crate::ccs) fn host_conf(remote: &NodeConnection) -> Result<Option<ConfDocument>, CcsError> {
    match remote.call(calls::CONF, &()) {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.code() == Some(ProblemCode::NotFound) => Ok(None),
        Err(error) => Err(remote.fault(&error)),
    }
}

/// Writes the configuration to the host's disk; fails if a cluster runs there. Returns the findings.
pub(in crate::ccs) fn put_offline(remote: &NodeConnection, text: &str) -> Result<Vec<Finding>, CcsError> {
    let put = PutConf { text: text.to_owned(), origin: origin(), offline: true, despite_agents: false };
    Ok(remote.fetch(calls::PUT_CONF, &put)?.findings)
}

/// Sends the configuration to the running cluster, or to the host's disk if no cluster runs there. Returns the
/// findings.
pub(in crate::ccs) fn put_to_host(
    remote: &NodeConnection,
    text: &str,
    despite_agents: bool,
) -> Result<Vec<Finding>, CcsError> {
    let put = |offline| -> Result<ConfAccepted, calls::RicciError> {
        let body = PutConf { text: text.to_owned(), origin: origin(), offline, despite_agents };
        remote.call(calls::PUT_CONF, &body)
    };
    let accepted = match put(false) {
        Err(error) if error.code() == Some(ProblemCode::ClusterNotRunning) => put(true),
        result => result,
    };
    let accepted = accepted.map_err(|error| {
        let what_to_do = error.problem().map_or("", |problem| overruling(&problem.findings));
        let fault = remote.fault(&error);
        CcsError { text: format!("{}{what_to_do}", fault.text), ..fault }
    })?;
    wait_until(accepted.version, || match remote.call(calls::CONF, &()) {
        Ok(found) => Ok(Some(found.version)),
        // rgmanager can be slow to respond while it switches to the new version.
        Err(error) if matches!(error.code(), Some(ProblemCode::NotFound | ProblemCode::Timeout)) => Ok(None),
        Err(error) => Err(remote.fault(&error)),
    })?;
    Ok(accepted.findings)
}
