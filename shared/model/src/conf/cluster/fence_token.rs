//! The token timeout that fencing needs. With a fence method, a node that pauses for longer loses its power, so the change
//! that adds the method also raises the timeout. `ccs`, luci and rgmanager pass each new version through `raise`.

use super::without_fencing::{USUAL_TOKEN_MS, set_token};
use crate::conf::services::without_fencing::SHORT_TOKEN_MS;
use crate::conf::types::Conf;
use crate::conf::{Document, apply, load_view, view};
use crate::sentence;
use crate::sentence::Sentence;

/// A snapshot or a migration can pause a virtual machine for longer than the usual timeout.
pub const GUEST_TOKEN_MS: u64 = 15_000;

/// How a new version was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionSource {
    Edit,
    /// A whole file. It may still have the timeout that an earlier version has raised.
    File,
}

/// A version whose token timeout was raised.
#[derive(Debug)]
pub struct RaisedVersion {
    pub text: String,
    /// Tells the user about it.
    pub note: Sentence,
}

impl Conf {
    /// Whether a fence device shows that a node is a virtual machine.
    pub fn has_hypervisors(&self) -> bool {
        self.nodes.iter().any(|node| !node.hypervisors().is_empty())
    }
}

fn safe_ms(has_guests: bool) -> u64 {
    if has_guests { GUEST_TOKEN_MS } else { USUAL_TOKEN_MS }
}

/// The timeout that a cluster with fencing needs, if it still has one that the setup chose for a cluster without.
pub fn overdue_ms(conf: &Conf) -> Option<u64> {
    let token_ms = conf.totem.usual_token_ms();
    let is_of_setup = [SHORT_TOKEN_MS, USUAL_TOKEN_MS].contains(&token_ms) && conf.has_fence_methods();
    is_of_setup.then(|| safe_ms(conf.has_hypervisors())).filter(|safe_ms| *safe_ms > token_ms)
}

/// The timeout for a change that adds the first fence method or hypervisor, and does not choose a timeout itself.
/// `has_guests`: the nodes have reported that they are virtual machines.
pub fn for_new_fencing_ms(present: &Conf, next: &Conf, has_guests: bool) -> Option<u64> {
    let token_ms = next.totem.usual_token_ms();
    let is_new = (next.has_fence_methods() && !present.has_fence_methods())
        || (next.has_hypervisors() && !present.has_hypervisors());
    let is_too_short = token_ms == present.totem.usual_token_ms() && token_ms <= USUAL_TOKEN_MS;
    Some(safe_ms(has_guests || next.has_hypervisors())).filter(|safe_ms| is_new && is_too_short && *safe_ms > token_ms)
}

/// A version returns to a timeout of the setup on purpose only if it is an edit of `<totem>` alone.
fn for_outdated_copy_ms(present: &Conf, next: &Conf, source: VersionSource) -> Option<u64> {
    let present_ms = present.totem.usual_token_ms();
    let safe_ms = overdue_ms(next).filter(|_| present_ms != next.totem.usual_token_ms())?;
    let rest = Conf { version: present.version, totem: present.totem.clone(), ..next.clone() };
    (source == VersionSource::File || rest != *present).then(|| safe_ms.max(present_ms))
}

/// `None`: the timeout of `next` stays as it is. That includes the first version, which may be a copy of a running one.
pub fn raise(present: &str, next: &str, source: VersionSource) -> Option<RaisedVersion> {
    let mut document = Document::parse(next).0;
    let next = view::read(&document).0.filter(Conf::has_fence_methods)?;
    // Parsing a large configuration takes time.
    if next.totem.usual_token_ms() >= safe_ms(next.has_hypervisors()) {
        return None;
    }
    let present = load_view(present)?;
    let token_ms =
        for_new_fencing_ms(&present, &next, false).or_else(|| for_outdated_copy_ms(&present, &next, source))?;
    apply(&mut document, &set_token(token_ms)).ok()?;
    let note = sentence!(
        "the token timeout is set to {token_ms} ms, so that a short pause does not get a node fenced",
        token_ms
    );
    Some(RaisedVersion { text: document.print(), note })
}

#[cfg(test)]
mod tests {
    use super::VersionSource::{Edit, File};
    use super::*;

    /// `agents`: the fence methods of the first node.
    fn conf(token_ms: u64, agents: &[&str]) -> String {
        let all = |of: fn(&&str) -> String| agents.iter().map(of).collect::<String>();
        format!(
            "<cluster name='c' config_version='1'><totem token='{token_ms}' join='60'/><clusternodes><clusternode \
             name='a' nodeid='1'><fence>{}</fence></clusternode><clusternode name='b' nodeid='2'/></clusternodes>\
             <fencedevices>{}</fencedevices></cluster>",
            all(|agent| format!("<method name='{agent}'><device name='{agent}'/></method>")),
            all(|agent| format!("<fencedevice name='{agent}' agent='fence_{agent}'/>"))
        )
    }

    #[test]
    fn change_that_adds_fencing_raises_the_timeout_unless_it_chooses_one() {
        let none: &[&str] = &[];
        let [bmc, guest, both]: [&[&str]; 3] = [&["ipmilan"], &["pve"], &["pve", "ipmilan"]];
        for (present, next, source, expected) in [
            (conf(500, none), conf(500, bmc), Edit, Some(3000)),
            (conf(1500, none), conf(1500, &["watchdog"]), Edit, Some(3000)),
            (conf(500, none), conf(500, guest), Edit, Some(15_000)),
            (conf(3000, none), conf(3000, guest), File, Some(15_000)),
            (conf(3000, bmc), conf(3000, both), Edit, Some(15_000)),
            (conf(3000, none), conf(3000, bmc), Edit, None),
            (conf(5000, none), conf(5000, guest), Edit, None),
            (conf(500, none), conf(1000, bmc), Edit, None),
            (conf(3000, none), conf(500, none), Edit, None),
            // An upgraded cluster keeps its timeout, and a new node gets the same file as the others.
            (conf(500, bmc), conf(500, &["ipmilan", "apc"]), Edit, None),
            (String::new(), conf(500, bmc), File, None),
            // Only an edit of the timeout alone lowers it again.
            (conf(3000, bmc), conf(500, bmc), Edit, None),
            (conf(15_000, guest), conf(3000, guest), Edit, None),
            (conf(3000, bmc), conf(500, bmc), File, Some(3000)),
            (conf(20_000, guest), conf(3000, both), Edit, Some(20_000)),
            (conf(3000, bmc), conf(1000, bmc), File, None),
        ] {
            let raised = raise(&present, &next, source).map(|it| load_view(&it.text).unwrap().totem);
            assert_eq!(
                raised.map(|it| (it.token_ms, it.join_ms)),
                expected.map(|ms| (ms, Some(60))),
                "{present}\n{next}"
            );
        }
    }

    #[test]
    fn only_a_timeout_of_the_setup_is_overdue() {
        for (token_ms, agents, expected) in [
            (500, &["ipmilan"][..], Some(3000)),
            (3000, &["virsh"], Some(15_000)),
            (500, &[], None),
            (700, &["ipmilan"], None),
            (3000, &["ipmilan"], None),
        ] {
            assert_eq!(overdue_ms(&load_view(&conf(token_ms, agents)).unwrap()), expected, "{token_ms} {agents:?}");
        }
    }
}
