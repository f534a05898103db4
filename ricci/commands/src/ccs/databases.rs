//! The commands of `ccs` for replicated databases. They run the same checks and edits as luci
//! (`management::databases`).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use management::api::{Secret, path};
use management::databases::edits::{self, Change};
use management::databases::progress::{Follower, Progress};
use management::databases::{CopyQuery, Invalid, NewDatabase, Report, Review, words};
use management::databases::{new_copy_query, review_copy, review_database};
use management::storage::StepDone;
use reqwest::Method;
use shared::conf::edit::{Edit, apply, apply_all};
use shared::conf::model::Conf;
use shared::conf::{Document, Severity, load, load_view};
use shared::ids::{ConfVersion, NodeName, ServiceName};
use shared::status::{ClientCheckState, ClusterStatus, Membership, Protection};

use super::fault::Fault;
use super::home::Home;
use super::hosts::Hosts;
use super::options::{Options, attributes};
use super::remote::{QUICK, Remote, SLOW};
use super::storage::{Node, open_nodes, refuse, remote};
use super::target::{Source, Target};
use super::{credentials, hosts, open_host, terms};
use crate::console::print;
use crate::{clock, rgmanager_status};

/// They change the nodes, so they cannot be deferred.
pub(super) const IMMEDIATE: [&str; 2] = ["adddatabase", "addcopy"];
/// They only edit the configuration.
pub(super) const EDITS: [&str; 4] = ["setdatabase", "setparameter", "rmcopy", "rmdatabase"];

/// A server can be slow to stop; ricci itself gives up after 600 s.
const SET_ASIDE: Duration = Duration::from_secs(610);
/// Allows for the start of the address, and for three rounds of a client check.
const ANSWER_WAIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(250);
/// The minimum time between two lines about the progress of one copy.
const LINE_PAUSE: Duration = Duration::from_secs(2);

impl From<Invalid> for Fault {
    fn from(Invalid { field, text }: Invalid) -> Self {
        Self::new(format!("{field}: {text}"))
    }
}

/// A configuration as it was read.
struct Read {
    source: Source,
    document: Document,
    conf: Conf,
}

impl Read {
    fn of(target: &mut Target) -> Result<Self, Fault> {
        let source = target.read()?;
        let conf = load_view(&source.text).ok_or_else(|| Fault::new("correct the errors in cluster.conf first"))?;
        Ok(Self { document: Document::parse(&source.text).0, source, conf })
    }

    /// The text of the next version.
    fn edited(&self, changes: &[Edit]) -> Result<String, Fault> {
        let mut document = self.document.clone();
        apply_all(&mut document, changes).map_err(|(_, error)| error)?;
        apply(&mut document, &Edit::SetVersion { version: ConfVersion(self.conf.version.0 + 1) })?;
        Ok(document.print())
    }

    /// Fails before a node is changed if the cluster would refuse the edits.
    fn check(&self, changes: &[Edit]) -> Result<(), Fault> {
        let Err(findings) = load(&self.edited(changes)?).accept_after(&self.source.text) else { return Ok(()) };
        let errors = findings.iter().filter(|finding| finding.severity == Severity::Error);
        let lines: Vec<String> = errors.map(|finding| format!("{}; {}", finding.text, finding.hint)).collect();
        Err(Fault::new(format!("nothing was changed: {}", lines.join("\n"))))
    }
}

/// Takes the options that a command knows out of `NAME=VALUE` words.
fn take<const N: usize>(command: &str, words: &[String], names: [&str; N]) -> Result<[Option<String>; N], Fault> {
    let mut values: [Option<String>; N] = [const { None }; N];
    for (name, value) in attributes(words)? {
        let Some(place) = names.iter().position(|known| name.replace('-', "_").eq_ignore_ascii_case(known)) else {
            return Err(Fault::usage(format!("{name}= is not an option of --{command}; use {}", names.join(", "))));
        };
        if values[place].replace(value).is_some() {
            return Err(Fault::usage(format!("{name}= is given twice")));
        }
    }
    Ok(values)
}

/// Runs one of `EDITS`.
pub(super) fn edit(command: &str, options: &Options) -> Result<String, Fault> {
    let mut target = super::target(options)?;
    let read = Read::of(&mut target)?;
    let (document, conf) = (&read.document, &read.conf);
    let Some((name, rest)) = options.words.split_first() else {
        return Err(Fault::usage(format!("invalid use of --{command}")));
    };
    let name = ServiceName::parse(name);
    let changes = match (command, rest) {
        ("setdatabase", [_, ..]) => {
            let [clients, mode] = take(command, rest, ["clients", "mode"])?;
            vec![edits::change(document, conf, &name, &Change { clients, mode, ..Change::default() })?]
        }
        ("setparameter", []) => return Ok(edits::write_settings(&edits::find(conf, &name)?.1.settings)),
        ("setparameter", _) => {
            let given = attributes(rest)?.into_iter();
            let settings = given.map(|(name, value)| (name, Some(value).filter(|value| !value.is_empty()))).collect();
            vec![edits::change(document, conf, &name, &Change { settings, ..Change::default() })?]
        }
        ("rmcopy", [node]) => {
            edits::remove_copy(document, conf, (&name, node.as_str()), owner(&target, &name).as_ref())?
        }
        ("rmdatabase", []) => edits::remove(conf, &name)?,
        _ => return Err(Fault::usage(format!("invalid use of --{command}"))),
    };
    if options.backup {
        target.back_up()?;
    }
    target.write(&read.source, &read.edited(&changes)?, terms(options))?;
    Ok(String::new())
}

/// `None` also for a file, and for a cluster that is not running.
fn owner(target: &Target, name: &ServiceName) -> Option<NodeName> {
    let known = match target {
        Target::File(_) => None,
        Target::Local(_) => rgmanager_status::ask(QUICK).ok(),
        Target::Host(host) => status(host).ok(),
    };
    known?.service(name)?.owner.clone()
}

fn status(host: &Remote) -> Result<ClusterStatus, Fault> {
    host.fetch(Method::GET, path::STATUS, None::<&()>, QUICK)
}

/// A running cluster, reached through the ricci of each node.
struct Cluster<'a> {
    options: &'a Options,
    host: Remote,
    target: Target,
    read: Read,
    nodes: Vec<Node>,
}

/// Runs one of `IMMEDIATE`.
pub(super) fn add(command: &str, options: &Options) -> Result<String, Fault> {
    let name = options.host.as_deref().ok_or_else(|| Fault::usage(format!("--{command} requires -h HOST")))?;
    let (host, mut target) = (open_host(options, name)?, Target::Host(open_host(options, name)?));
    target.read_without_draft()?;
    let read = Read::of(&mut target)?;
    let (home, credentials) = (Home::open()?, credentials(options));
    let nodes = open_nodes(&hosts(options, &home, &credentials), name, &read.source.text, &read.conf);
    let mut cluster = Cluster { options, host, target, read, nodes };
    match (command, &options.words[..]) {
        ("adddatabase", [name, rest @ ..]) => cluster.add_database(&entries(name, rest)?),
        ("addcopy", [name, node, rest @ ..]) => {
            let [replace] = take(command, rest, ["replace"])?;
            cluster.add_copy(&ServiceName::parse(name), node, &replace.unwrap_or_default())
        }
        _ => Err(Fault::usage(format!("invalid use of --{command}"))),
    }
}

fn entries(name: &str, words: &[String]) -> Result<NewDatabase, Fault> {
    let names = ["type", "address", "clients", "nodes", "source", "read_address", "mode", "replace"];
    let [kind, address, clients, nodes, source, read_address, mode, replace] =
        take("adddatabase", words, names)?.map(Option::unwrap_or_default);
    if kind.is_empty() {
        return Err(Fault::usage("type= is missing"));
    }
    let name = name.to_owned();
    Ok(NewDatabase { name, kind, address, clients, nodes, source, read_address, mode, replace, accept: true })
}

/// Prints the warnings and the changes; fails with the errors.
fn announce(review: Review) -> Result<(), Fault> {
    refuse(review.findings).map_err(|fault| match review.other_data.as_slice() {
        [] => fault,
        nodes => {
            let names = nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(",");
            Fault::new(format!("{}\nThe option is: replace={names}", fault.text))
        }
    })?;
    review.changes.iter().for_each(|change| print(&format!("- {change}\n")));
    Ok(())
}

impl Cluster<'_> {
    fn report(&self, node: &NodeName, query: &CopyQuery) -> Report {
        let ask = |remote: &Remote| remote.fetch(Method::POST, path::COPY_INSPECTION, Some(query), SLOW);
        Report { node: node.clone(), facts: remote(&self.nodes, node).and_then(ask).map_err(|fault| fault.text.into()) }
    }

    fn require_members(&self, nodes: &[NodeName]) -> Result<(), Fault> {
        let status = status(&self.host)?;
        let is_absent =
            |name: &&NodeName| status.node(name).is_none_or(|it| it.member != Membership::Member || it.standby);
        match nodes.iter().find(is_absent) {
            Some(node) => Err(Fault::new(format!("{node} is offline or in standby; bring it into service first"))),
            None => Ok(()),
        }
    }

    fn set_aside(&self, nodes: &[NodeName], query: &CopyQuery) -> Result<(), Fault> {
        for node in nodes {
            let done: StepDone =
                remote(&self.nodes, node)?.fetch(Method::POST, path::COPY_SET_ASIDE, Some(query), SET_ASIDE)?;
            print(&format!("{node}: {}\n", done.text));
        }
        Ok(())
    }

    /// The configuration may have changed since it was checked.
    fn save(&mut self, changes: impl Fn(&Read) -> Result<Vec<Edit>, Fault>) -> Result<(), Fault> {
        let read = Read::of(&mut self.target)?;
        if self.options.backup {
            self.target.back_up()?;
        }
        self.target.write(&read.source, &read.edited(&changes(&read)?)?, terms(self.options))
    }

    fn add_database(&mut self, entries: &NewDatabase) -> Result<String, Fault> {
        let wanted = entries.parse(&self.read.conf)?;
        self.require_members(&wanted.nodes)?;
        let reports: Vec<Report> = wanted.nodes.iter().map(|node| self.report(node, &wanted.query())).collect();
        let (review, creation) =
            review_database(&wanted, &self.read.conf, &reports, uuid::Uuid::new_v4().as_fields().0);
        if let Some(creation) = &creation {
            self.read.check(&creation.edits)?;
        }
        announce(review)?;
        let creation = creation.ok_or_else(|| Fault::new("no node can hold the database"))?;
        let mut without_secret = BTreeSet::new();
        for name in &creation.secrets {
            let secret = Secret { value: uuid::Uuid::new_v4().simple().to_string() };
            let path = path::SECRET.replace("{name}", name);
            for (node, _) in &self.nodes {
                let put = |remote: &Remote| remote.fetch::<Option<()>>(Method::PUT, &path, Some(&secret), QUICK);
                let stored = remote(&self.nodes, node).and_then(put);
                // The other nodes need it only for the client check, and get it with --sync.
                match stored {
                    Err(fault) if creation.nodes.contains(node) => return Err(fault),
                    Err(_) => drop(without_secret.insert(node.to_string())),
                    Ok(_) => {}
                }
            }
        }
        self.set_aside(&creation.set_aside, &creation.query)?;
        self.save(|_| Ok(creation.edits.clone()))?;
        let name = &creation.service.name;
        let user = if wanted.offer.has_user {
            format!("User and database: {}. ", creation.account.user)
        } else {
            String::new()
        };
        print(&format!("{user}The password is in /etc/cluster/secrets/{} on the nodes.\n", creation.account.secret));
        for node in without_secret {
            print(&format!("{node} did not receive the password. When it is online, run: ccs -h HOST --sync\n"));
        }
        self.await_copies(name, &creation.nodes)?;
        self.await_answer(name)
    }

    fn add_copy(&mut self, name: &ServiceName, node: &str, replace: &str) -> Result<String, Fault> {
        let plan = new_copy_query(&self.read.conf, name, node, replace)?;
        let new = std::slice::from_ref(&plan.node);
        self.require_members(new)?;
        let primary = owner(&self.target, name);
        let primary = primary.ok_or_else(|| Fault::new(format!("{} is not running; start it first", name.bare())))?;
        let (theirs, present) = (self.report(&plan.node, &plan.query), self.report(&primary, &plan.query));
        let review = review_copy(&plan, &self.read.conf, theirs, present);
        let changes = |read: &Read| edits::add_copy(&read.document, &read.conf, name, &plan.node).map_err(Fault::from);
        self.read.check(&changes(&self.read)?)?;
        let other_data = review.other_data.clone();
        announce(review)?;
        Hosts::hand_on_secrets(
            remote(&self.nodes, &primary)?,
            remote(&self.nodes, &plan.node)?,
            &self.read.source.text,
        )?;
        self.set_aside(&other_data, &plan.query)?;
        self.save(changes)?;
        self.await_copies(name, new).map(|()| String::new())
    }

    /// Prints the progress of the copies until all are ready. The cluster continues if the command ends.
    fn await_copies(&self, name: &ServiceName, nodes: &[NodeName]) -> Result<(), Fault> {
        let mut waits: Vec<(&NodeName, Follower, Option<Instant>)> =
            nodes.iter().map(|node| (node, Follower::new(node.clone(), clock::now()), None)).collect();
        loop {
            let known = status(&self.host).ok();
            let database = known.as_ref().and_then(|status| status.service(name)?.database.as_deref());
            let mut left = Vec::new();
            for (node, mut follower, mut printed) in waits {
                match follower.observe(database, clock::now()) {
                    Progress::Done(text) => {
                        print(&format!("{node}: {text}\n"));
                        continue;
                    }
                    Progress::Failed(text) => {
                        let advice = "The cluster keeps trying. To see the state, run: clustat --problems";
                        return Err(Fault::new(format!("the copy on {node} is not ready: {text}\n{advice}")));
                    }
                    Progress::Changed(text) if printed.is_none_or(|at| at.elapsed() >= LINE_PAUSE) => {
                        print(&format!("{node}: {text}\n"));
                        printed = Some(Instant::now());
                    }
                    Progress::Changed(_) | Progress::Unchanged => {}
                }
                left.push((node, follower, printed));
            }
            if left.is_empty() {
                return Ok(());
            }
            waits = left;
            std::thread::sleep(POLL);
        }
    }

    fn await_answer(&self, name: &ServiceName) -> Result<String, Fault> {
        let begun = Instant::now();
        loop {
            let known = status(&self.host)?;
            let service = known.service(name).ok_or_else(|| Fault::new(format!("{name} was removed")))?;
            let is_late = begun.elapsed() >= ANSWER_WAIT;
            let database = service.database.as_deref();
            // The primary needs a moment to record that a standby has everything.
            let is_settled = is_late || database.is_some_and(|it| it.protection != Protection::Alone);
            match (service.checks.first(), &service.owner, database) {
                (Some(check), Some(node), Some(database)) if check.state == ClientCheckState::Passed && is_settled => {
                    let (target, protection) = (&check.target, words::protection(database));
                    return Ok(format!("A client got an answer from {target} on {node}; {protection}.\n"));
                }
                (check, ..) if is_late => {
                    let cause = check.and_then(|check| check.cause.clone());
                    let cause = cause.unwrap_or_else(|| management::health::why(service));
                    return Err(Fault::new(format!("{} does not answer clients: {cause}", name.bare())));
                }
                _ => std::thread::sleep(POLL),
            }
        }
    }
}
