//! What `ccs --setup` finds on the nodes, and what it would change. Changes nothing but the pairing.

use management::setup::platforms::NodePlatform;
use management::setup::{fencing, guest_token, witness};
use model::conf::changes::declared;
use model::conf::cluster::fence_token::GUEST_TOKEN_MS;
use model::conf::cluster::without_fencing::set_token;
use model::conf::cluster::{unsafe_fencing, voter, watchdog};
use model::conf::edit::apply_all;
use model::conf::services::without_fencing::SHORT_TOKEN_MS;
use model::conf::types::{Conf, Node};
use model::conf::{Document, Edit, Severity, apply, new_document, view};
use model::ids::NodeName;
use procedures::clusters::join::CreateCluster;
use procedures::{Failure, check_edits};

use super::choices::Machines;
use super::guests::{Guests, pin_certificates};
use super::input::ClusterSpec;
use crate::ccs::command_line::options::Options;
use crate::ccs::conf::declared::keep_references;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::connection::target::{Target, host_conf};
use crate::ccs::fault::CcsError;
use crate::ccs::hosts::future_members::{connect, refuse};
use crate::ccs::wording;

/// For the watchdog of a virtual machine.
const CONSENT: &str = "add its hypervisor with agent=, or add softdog_in_vm=1 to accept that a paused node can run \
    services twice when it resumes";

pub(super) struct Review {
    /// The first one, which is also the host, has the key and the latest configuration if any node has.
    pub(super) remotes: Vec<NodeConnection>,
    pub(super) nodes: Nodes,
    /// The first version, if no node has one.
    pub(super) first_version: Option<String>,
    /// The nodes on which the cluster does not run.
    pub(super) stopped: Vec<NodeName>,
    /// The witness, if the cluster lacks it.
    pub(super) witness: Option<String>,
    /// The voter, if the cluster lacks it or it does not run.
    pub(super) voter: Option<NodeName>,
    pub(super) machines: Machines,
    pub(super) warning: Option<String>,
    changes_fencing: bool,
    /// The token timeout that the new fencing needs, as a line of `changes`.
    token_change: Option<String>,
}

impl Review {
    pub(super) fn of(options: &Options, wanted: &mut ClusterSpec) -> Result<Self, CcsError> {
        // Names are checked before anything is sent to them.
        let mut empty = new_document(&wanted.name, &wanted.nodes)?;
        if wanted.without_fencing {
            apply(&mut empty, &set_token(SHORT_TOKEN_MS))?;
        }
        let empty = empty.print();
        checked(&empty, &[])?;
        let all = Vec::from_iter(wanted.nodes.iter().chain(&wanted.voter).cloned());
        let mut found = connect(options, &wanted.name, &all)?;
        let is_voter_stopped = found.split_off(wanted.nodes.len()).iter().any(|(_, report)| !report.rgmanager.running);
        let stopped = found.iter().filter(|(_, report)| !report.rgmanager.running);
        let stopped = stopped.map(|(remote, _)| remote.host.as_str().into()).collect();
        found.sort_by_key(|(_, it)| std::cmp::Reverse((it.rgmanager.running, it.conf.as_ref().map(|it| it.version))));
        let remotes: Vec<NodeConnection> = found.into_iter().map(|(remote, _)| remote).collect();
        let addresses = remotes.iter().map(|it| (it.host.as_str().into(), it.address.clone())).collect();
        let nodes = Nodes::open(options, remotes[0].clone(), addresses)?.without_draft()?;

        let present = host_conf(&nodes.host)?.map(|conf| conf.text);
        let text = present.as_deref().unwrap_or(&empty);
        let conf = checked(text, &[])?;
        refuse(conflicts(wanted, &conf))?;
        pin_certificates(options, &nodes.host, &mut wanted.devices, &conf)?;
        let witness = new_witness(wanted, &conf)?;
        let witness_edit = witness.as_deref().and_then(|host| witness::edit(&conf, Some(host)));
        let document = Document::parse(text).0;
        let new_voter = wanted.voter.iter().filter(|_| conf.voter.is_none());
        let third_vote = witness_edit.into_iter().chain(new_voter.flat_map(|name| voter::add(&conf, name, None)));
        let edits: Vec<Edit> = third_vote.chain(fencing_edits(wanted, &document, None)).collect();
        let planned = checked(text, &edits)?;
        let mut machines = Vec::new();
        for remote in &remotes {
            // The ricci of earlier releases does not report its hardware.
            if let Ok(hardware) = remote.call(calls::FENCE_HARDWARE, &()) {
                refuse(wanted.misfits(&remote.host.as_str().into(), &hardware, watchdog::is_used(&conf)))?;
                machines.push((remote.host.as_str().into(), hardware));
            }
        }
        let machines = Machines::of(&machines);
        let unsafe_methods = unsafe_fencing::check_new(&conf, (&document, &planned), &machines.known);
        let refusal = |it: &model::conf::Finding| match it.rule == unsafe_fencing::WATCHDOG_IN_GUEST {
            true => format!("{}; {CONSENT}", it.text),
            false => format!("{}; {}", it.text, it.hint),
        };
        refuse(unsafe_methods.iter().map(refusal).collect())?;
        let mut warning = None;
        if !wanted.devices.is_empty() {
            let guests = Guests::list(&nodes.host, &wanted.devices);
            guests.require_plugs()?;
            if !options.ignore {
                refuse(guests.swapped(&wanted.nodes))?;
            }
            let creation = CreateCluster { nodes: wanted.nodes.clone() };
            let (problems, slowest) = block_on(async { Ok(creation.query_devices(&nodes, &planned).await) })?;
            refuse(Vec::from_iter(wanted.pasted_url().filter(|_| !problems.is_empty())))?;
            refuse(guests.explain(problems.iter().map(ToString::to_string).collect()))?;
            warning = wanted.slow_device(slowest);
        }
        let next = with_fencing(wanted, &Target::Host(nodes.host.clone()), &document, machines.platform())?;
        let token_change = next.as_ref().and_then(|next| token_change(&conf, view::read(next).0?));
        Ok(Self {
            remotes,
            nodes,
            first_version: present.is_none().then_some(empty),
            stopped,
            witness,
            voter: wanted.voter.clone().filter(|_| is_voter_stopped || conf.voter.is_none()),
            machines,
            warning,
            changes_fencing: next.is_some(),
            token_change,
        })
    }

    /// One line for each change.
    pub(super) fn changes(&self, wanted: &ClusterSpec) -> String {
        let mut lines = Vec::new();
        if self.first_version.is_some() {
            lines.push(format!("create the cluster {}", wanted.name));
        }
        if !self.stopped.is_empty() {
            lines.push(format!("start it on {}, and enable it at boot", wording::list(&self.stopped)));
        }
        lines.extend(self.witness.iter().map(|host| format!("make {host} its witness")));
        lines.extend(self.voter.iter().map(|host| format!("make {host} its voter")));
        for device in wanted.devices.iter().filter(|_| self.changes_fencing) {
            let at = device.attributes.get("ip").map(|ip| format!(" at {ip}")).unwrap_or_default();
            lines.extend(device.nodes.iter().map(|(node, own)| {
                let plug = own.get("plug").map(|plug| format!(", plug {plug}")).unwrap_or_default();
                format!("fence {node} with {}{at}{plug}", device.agent)
            }));
        }
        if self.changes_fencing && wanted.watchdog {
            lines.push("make the watchdog the last fence method of every node".to_owned());
        }
        lines.extend(self.token_change.clone());
        if wanted.without_fencing && (self.changes_fencing || self.first_version.is_some()) {
            lines.push(format!("use no fencing, and a token timeout of {SHORT_TOKEN_MS} ms"));
        }
        wording::changes(&lines.into_iter().map(Into::into).collect::<Vec<_>>())
    }
}

fn token_change(present: &Conf, mut next: Conf) -> Option<String> {
    let token_ms = Some(next.totem.usual_token_ms()).filter(|ms| *ms > present.totem.usual_token_ms())?;
    next.totem = present.totem.clone();
    let cost = guest_token::cost(&next).filter(|_| token_ms == GUEST_TOKEN_MS).map(|cost| format!(". {cost}"));
    Some(format!(
        "set the token timeout to {token_ms} ms, so that a short pause gets no node fenced{}",
        cost.unwrap_or_default()
    ))
}

/// The errors name no line, because the user has written no file.
fn checked(text: &str, edits: &[Edit]) -> procedures::Result<Conf> {
    check_edits(text, edits).map_err(|failure| {
        let Failure::Findings(findings) = failure else { return failure };
        let errors = findings.iter().filter(|it| it.severity == Severity::Error).map(|it| match it.rule.as_str() {
            "watchdog-two-quorums" => format!("{}; add voter=HOST, witness=HOST or a third node", it.text),
            _ => format!("{}; {}", it.text, it.hint),
        });
        Failure::Refused(errors.map(Into::into).collect())
    })
}

/// What the command would have to take away from an existing cluster.
fn conflicts(wanted: &ClusterSpec, conf: &Conf) -> Vec<String> {
    let present = wording::list(conf.nodes.iter().map(|node| &node.name));
    if present != wording::list(&wanted.nodes) {
        return vec![format!("{} has the nodes {present}; change them with --addnode and --rmnode", conf.name)];
    }
    if let Some(voter) = conf.voter_name().filter(|voter| wanted.voter.as_ref().is_some_and(|it| it != *voter)) {
        return vec![format!("{} has the voter {voter}; remove it first with --rmnode", conf.name)];
    }
    if wanted.without_fencing && conf.has_fence_methods() {
        let name = &conf.name;
        return vec![format!(
            "{name} has fence methods; leave fencing=none out, its services can have require_fencing=0"
        )];
    }
    let has_other_device = |node: &&Node| {
        let mut own = node.methods.iter().filter(|it| !it.is_watchdog()).flat_map(|it| &it.devices).peekable();
        own.peek().is_some() && own.all(|one| wanted.devices.iter().all(|device| device.name != one.device))
    };
    let nodes = conf.nodes.iter().filter(|_| !wanted.devices.is_empty()).filter(has_other_device);
    nodes.map(|node| format!("{} has another fence device; remove it first, or leave agent= out", node.name)).collect()
}

fn new_witness(wanted: &ClusterSpec, conf: &Conf) -> Result<Option<String>, CcsError> {
    let Some(typed) = &wanted.witness else { return Ok(None) };
    refuse(witness::unsuitable(conf).iter().map(ToString::to_string).collect())?;
    let host = witness::clean_host(conf, typed).map_err(Failure::refused)?;
    Ok(witness::edit(conf, Some(&host)).map(|_| host))
}

/// `platform`: what the nodes report.
pub(super) fn fencing_edits(wanted: &ClusterSpec, document: &Document, platform: Option<NodePlatform>) -> Vec<Edit> {
    if wanted.without_fencing {
        return Vec::from_iter(view::read(document).0.and_then(|conf| conf.choose_no_fencing()));
    }
    let mut edits = fencing::edits(document, &wanted.devices, wanted.watchdog_attributes().as_ref());
    edits.extend(guest_token::with_edits_ms(document, &edits, platform).map(set_token));
    edits
}

/// The configuration with the wanted fencing, or `None` if it has that already.
pub(super) fn with_fencing(
    wanted: &ClusterSpec,
    target: &Target,
    present: &Document,
    platform: Option<NodePlatform>,
) -> Result<Option<Document>, CcsError> {
    let mut next = present.clone();
    apply_all(&mut next, &fencing_edits(wanted, present, platform)).map_err(|(_, error)| error)?;
    keep_references(target, present, &mut next);
    Ok((!declared::is_same(present, &next)).then_some(next))
}
