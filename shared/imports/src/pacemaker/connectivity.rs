//! Ping resources become connectivity targets. Services with a rule on their attributes follow them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::conf::Edit;
use model::conf::cluster::connectivity::TARGETS_MAX;
use model::conf::edit::{AttributeChanges, TargetSpec};
use model::sentence;

use super::agents::{is_ping, report_unused};
use super::cib::{Cib, Primitive};
use super::constraints::Location;
use super::expressions::Effect;
use super::values::get;
use crate::Answers;
use crate::answers::{ADDRESS_OF, PING_HOSTS};
use crate::ledger::Ledger;
use crate::report::{Control, Question, SourceLocation, short};

/// One more than the cluster can have as targets, so that too many are noticed.
const HOSTS_MAX: usize = TARGETS_MAX + 1;

/// The default name of the attribute.
const PINGD: &str = "pingd";

#[derive(Debug, Default)]
pub(super) struct Connectivity {
    targets: Vec<TargetSpec>,
    /// The names of the targets behind each node attribute.
    pub(super) by_attribute: BTreeMap<String, Vec<String>>,
}

fn attribute(ping: &Primitive) -> &str {
    Some(get(&ping.parameters, "name")).filter(|name| !name.is_empty()).unwrap_or(PINGD)
}

/// The node attributes that ping resources set. Under Heartbeat, `ha.cf` could start pingd instead.
pub(super) fn attributes(cib: &Cib) -> Vec<&str> {
    let own: Vec<&str> = cib.primitives.iter().filter(|primitive| is_ping(primitive)).map(attribute).collect();
    if own.is_empty() { vec![PINGD] } else { own }
}

/// The addresses of the hosts that only `ha.cf` lists.
fn hosts_of_heartbeat(place: SourceLocation, answers: &Answers, ledger: &mut Ledger) -> Vec<String> {
    let label = "IP addresses, separated by commas".into();
    let controls = vec![Control { key: PING_HOSTS.to_owned(), label, is_switch: false }];
    let text = "Which hosts does pingd ping? See the ping lines of ha.cf.".into();
    let default = "the rules that use pingd are not imported".into();
    ledger.report.ask_once(Question { rule: "ping-hosts", place, text, default, controls, unit: None });
    split(answers.text(PING_HOSTS).unwrap_or_default()).take(HOSTS_MAX).map(str::to_owned).collect()
}

impl Connectivity {
    pub(super) fn read(cib: &Cib, locations: &[Location], answers: &Answers, ledger: &mut Ledger) -> Self {
        let mut read = Self::default();
        for ping in cib.primitives.iter().filter(|primitive| is_ping(primitive)) {
            let is_counted = locations.iter().any(|location| match &location.effect {
                Effect::Connectivity { attributes, counts_hosts } => {
                    *counts_hosts && attributes.iter().any(|name| name == attribute(ping))
                }
                Effect::Scores(_) | Effect::Condition { .. } => false,
            });
            let addresses = addresses(ping, answers, ledger);
            let target = |name: String, address: String| TargetSpec { name, address, ..TargetSpec::default() };
            let targets: Vec<TargetSpec> = match addresses.len() {
                2.. if is_counted => {
                    let numbered = addresses.into_iter().zip(1..);
                    numbered
                        .map(|(address, number): (String, u32)| target(format!("{}-{number}", ping.id), address))
                        .collect()
                }
                1.. => vec![target(ping.id.clone(), addresses.join(","))],
                0 => Vec::new(),
            };
            if targets.is_empty() {
                ledger.refused(ping.item, "host_list has no IP address");
            } else if read.targets.len() + targets.len() > TARGETS_MAX {
                ledger.refused(
                    ping.item,
                    sentence!("a cluster has at most {limit} connectivity targets", limit = TARGETS_MAX),
                );
            } else {
                ledger.translated(ping.item, "connectivity target");
                report_differences(ping, ledger);
                let names = targets.iter().map(|target| target.name.clone());
                read.by_attribute.entry(attribute(ping).to_owned()).or_default().extend(names);
                read.targets.extend(targets);
            }
        }
        let rule = locations.iter().find(|location| matches!(location.effect, Effect::Connectivity { .. }));
        if let Some(rule) = rule.filter(|_| !cib.primitives.iter().any(is_ping)) {
            let address = hosts_of_heartbeat(ledger.place(rule.item), answers, ledger).join(",");
            if !address.is_empty() {
                read.targets.push(TargetSpec { name: PINGD.to_owned(), address, ..TargetSpec::default() });
                read.by_attribute.insert(PINGD.to_owned(), vec![PINGD.to_owned()]);
            }
        }
        read
    }

    pub(super) fn has_targets(&self) -> bool {
        !self.targets.is_empty()
    }

    pub(super) fn edit(&self) -> Option<Edit> {
        let targets = Some(self.targets.clone());
        self.has_targets().then(|| Edit::SetConnectivity { attributes: AttributeChanges::new(), targets })
    }
}

fn report_differences(ping: &Primitive, ledger: &mut Ledger) {
    let unused = ping.parameters.keys().filter(|name| !matches!(name.as_str(), "host_list" | "name" | "multiplier"));
    report_unused(unused, ping, ledger);
    if get(&ping.meta, "target-role").eq_ignore_ascii_case("stopped") {
        ledger.changed(
            ping.item,
            "the ping resource was stopped in Pacemaker, but the imported connectivity target is active",
        );
    }
    if hosts(ping).count() > HOSTS_MAX {
        ledger.changed(ping.item, sentence!("only the first {limit} hosts are imported", limit = HOSTS_MAX));
    }
}

fn hosts(ping: &Primitive) -> impl Iterator<Item = &str> {
    split(get(&ping.parameters, "host_list"))
}

fn split(hosts: &str) -> impl Iterator<Item = &str> {
    hosts.split([' ', '\t', ',']).filter(|host| !host.is_empty())
}

/// Targets are IP addresses, so each host name becomes a question.
fn addresses(ping: &Primitive, answers: &Answers, ledger: &mut Ledger) -> Vec<String> {
    if hosts(ping).next().is_none() {
        return hosts_of_heartbeat(ledger.place(ping.item), answers, ledger);
    }
    let mut addresses = Vec::new();
    for host in hosts(ping).take(HOSTS_MAX) {
        if host.parse::<IpAddr>().is_ok() {
            addresses.push(host.to_owned());
            continue;
        }
        let key = format!("{ADDRESS_OF}{host}");
        let host = short(host);
        match answers.text(&key).filter(|answer| answer.parse::<IpAddr>().is_ok()) {
            Some(address) => addresses.push(address.to_owned()),
            None => ledger.changed(ping.item, sentence!("{host} is left out until its IP address is known", host)),
        }
        let controls = vec![Control { key, label: "IP address".into(), is_switch: false }];
        let text = sentence!("What is the IP address of the ping host {host}?", host).into();
        let place = ledger.place(ping.item);
        let default = "the host is left out".into();
        ledger.report.ask_once(Question { rule: "ping-address", place, text, default, controls, unit: None });
    }
    addresses
}
