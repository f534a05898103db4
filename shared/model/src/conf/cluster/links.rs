//! Link changes that corosync cannot apply while running. It rejects a reload with a new link address, and keeps the
//! old port until restarted, after which the node cannot rejoin. Checked before a running cluster accepts a version.

use crate::conf::finding::{ConfLocation, Finding, Severity};
use crate::conf::load;
use crate::conf::types::{Conf, Node};
use crate::sentence;
use crate::sentence::Sentence;

const REPLACE: &str = "replace the second link in two steps: remove the altname of every node and apply, then add the altnames \
                       with the new setting and apply";
const RESTART: &str = "stop the cluster on all nodes, apply this change, then start the cluster again";

/// Findings that block the change from `present` to `next` on a running cluster.
pub fn changes_refused(present: &str, next: &str) -> Vec<Finding> {
    let present = load(present);
    let next = load(next);
    let (Some(old), Some(new)) = (&present.conf, &next.conf) else { return Vec::new() };
    let mut findings = Vec::new();
    let mut refuse = |path: &str, text: Sentence, hint: &str| {
        let element = next.document.select(path).first().copied().or_else(|| next.document.root());
        let place =
            element.map_or(ConfLocation { line: 1, column: 1, path: path.to_owned() }, |id| next.document.place(id));
        findings.push(Finding::new("link-changed", Severity::Error, place, text, hint));
    };
    let kept = |node: &Node| old.nodes.iter().find(|before| before.id == node.id).cloned();
    for (before, after) in new.nodes.iter().filter_map(|node| Some((kept(node)?, node))) {
        if before.name != after.name {
            let text = sentence!(
                "node ID {id} belongs to {before} and cannot be given to {after}, because corosync cannot \
                     change a node's first address while it runs",
                id = after.id,
                before = before.name,
                after = after.name
            );
            refuse(
                "/cluster/clusternodes",
                text,
                "give the new node another nodeid, or stop the cluster on all nodes first",
            );
        }
        if let (Some(old_address), Some(new_address)) = (&before.altname, &after.altname)
            && old_address != new_address
        {
            let text = sentence!(
                "corosync cannot change the second address of {node} from {old_address} to {new_address} while it runs",
                node = after.name,
                old_address,
                new_address
            );
            refuse("/cluster/clusternodes", text, REPLACE);
        }
    }
    for link in 0..links(old).min(links(new)) {
        let before = port(old, link);
        let after = port(new, link);
        if before != after {
            let text = sentence!(
                "corosync cannot change the port of link {link} from {before} to {after} while it runs",
                link,
                before,
                after
            );
            refuse("/cluster/totem", text, if link == 0 { RESTART } else { REPLACE });
        }
    }
    findings
}

/// A second link is used if every node has an address for it.
fn links(conf: &Conf) -> u32 {
    1 + u32::from(!conf.nodes.is_empty() && conf.nodes.iter().all(|node| node.altname.is_some()))
}

/// A link's UDP port: set explicitly, or derived from the `<cman>` port.
pub(crate) fn port(conf: &Conf, link: u32) -> u32 {
    let own = conf.totem.links.iter().find(|settings| settings.number == link).and_then(|settings| settings.port);
    own.map_or(u32::from(conf.cman.port) + link, u32::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(inside: &str, nodes: [(&str, &str); 2]) -> String {
        let node = |id: usize, (name, altname): (&str, &str)| {
            let altname = if altname.is_empty() { String::new() } else { format!("<altname name='{altname}'/>") };
            format!("<clusternode name='{name}' nodeid='{id}'>{altname}</clusternode>")
        };
        let nodes: String = (1..).zip(nodes).map(|(id, one)| node(id, one)).collect();
        format!("<cluster name='c' config_version='1'>{inside}<clusternodes>{nodes}</clusternodes></cluster>")
    }

    fn refused(before: &str, after: &str) -> Vec<String> {
        changes_refused(before, after).into_iter().map(|finding| finding.text.into()).collect()
    }

    #[test]
    fn changing_address_or_port_of_existing_link_is_rejected() {
        let before = conf("", [("a", "a2"), ("b", "b2")]);
        assert_eq!(refused(&before, &before), Vec::<String>::new());
        let address = conf("", [("a", "a3"), ("b", "b2")]);
        assert_eq!(
            refused(&before, &address),
            ["corosync cannot change the second address of a from a2 to a3 while it runs"]
        );
        let ports = refused(&before, &conf("<cman port='6000'/>", [("a", "a2"), ("b", "b2")]));
        assert_eq!(ports.len(), 2, "{ports:?}");
        let second = conf("<totem><interface ringnumber='1' mcastport='7000'/></totem>", [("a", "a2"), ("b", "b2")]);
        assert_eq!(
            refused(&before, &second),
            ["corosync cannot change the port of link 1 from 5406 to 7000 while it runs"]
        );
        assert_eq!(refused(&before, &conf("", [("c", "a2"), ("b", "b2")])).len(), 1);
    }

    #[test]
    fn a_link_is_replaced_in_two_steps() {
        let (before, without) = (conf("", [("a", "a2"), ("b", "b2")]), conf("", [("a", ""), ("b", "")]));
        let ports = "<totem><interface ringnumber='1' mcastport='7000'/></totem>";
        let after = conf(ports, [("a", "a3"), ("b", "b3")]);
        assert_eq!(refused(&before, &without), Vec::<String>::new());
        assert_eq!(refused(&without, &after), Vec::<String>::new());
    }
}
