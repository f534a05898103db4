//! The rules for `<clusternode role="voter">`.

use super::{Context, Rule};
use crate::conf::LoadedConf;
use crate::conf::cluster::voter::{ROLE, VOTER, is_voter, node_elements};
use crate::conf::document::ElementId;
use crate::conf::finding::{Finding, Severity};
use crate::conf::secrets::sealed;
use crate::conf::types::Conf;
use crate::sentence;

pub(super) const RULES: &[Rule] = &[check_roles, check_voter, check_domains, check_passwords];

fn machines(ctx: &Context<'_>) -> Vec<ElementId> {
    ctx.document.select("/cluster/clusternodes/clusternode")
}

fn voter(ctx: &Context<'_>) -> Option<ElementId> {
    machines(ctx).into_iter().find(|node| is_voter(ctx.document, *node))
}

fn check_roles(ctx: &mut Context<'_>) {
    let first = voter(ctx);
    for node in machines(ctx).into_iter().filter(|node| Some(*node) != first) {
        let Some(role) = ctx.document.attribute(node, ROLE) else { continue };
        let place = ctx.document.attribute_place(node, ROLE);
        if role == VOTER {
            ctx.error("second-voter", place, sentence!("a cluster can have only one voter"), "remove one of them");
        } else {
            let text = sentence!("role=\"{role}\" is not valid for <clusternode>", role);
            ctx.error("node-role", place, text, "write role=\"voter\", or remove the attribute");
        }
    }
}

fn check_voter(ctx: &mut Context<'_>) {
    let document = ctx.document;
    let Some(voter) = voter(ctx) else { return };
    let name = ctx.text(voter, "name").unwrap_or_default();
    if node_elements(document).len() < 2 {
        let text = sentence!("the voter {name} needs at least two nodes beside it", name);
        ctx.error("voter-alone", document.place(voter), text, "remove the voter first, or add another node");
    }
    if ctx.text(voter, "votes").is_some_and(|votes| votes != "1") {
        let text = sentence!("the voter {name} must have exactly one vote", name);
        let hint = "set votes to 1 or remove the attribute";
        ctx.error("voter-votes", document.attribute_place(voter, "votes"), text, hint);
    }
    if let Some(&device) = document.select("/cluster/qdevice").first() {
        let text = sentence!("a cluster can have a voter or a witness, but not both");
        ctx.error("voter-and-witness", document.place(device), text, "remove one of them");
    }
    let mut fencing = ["fence", "unfence"].into_iter().filter_map(|kind| document.child(voter, kind));
    if let Some(element) = fencing.find(|element| document.children(*element).next().is_some()) {
        let text = sentence!("the voter {name} runs no services, so it is never fenced", name);
        ctx.error("voter-fencing", document.place(element), text, "remove its fence methods");
    }
}

fn check_domains(ctx: &mut Context<'_>) {
    let Some(name) = voter(ctx).and_then(|voter| ctx.text(voter, "name")) else { return };
    for member in ctx.document.select("/cluster/rm/failoverdomains/failoverdomain/failoverdomainnode") {
        if ctx.document.attribute(member, "name") == Some(name) {
            let text = sentence!("the voter {name} cannot run services", name);
            let place = ctx.document.attribute_place(member, "name");
            ctx.error("voter-in-domain", place, text, "remove it from this failover domain");
        }
    }
}

fn check_passwords(ctx: &mut Context<'_>) {
    let Some(name) = voter(ctx).and_then(|voter| ctx.text(voter, "name")) else { return };
    if let Some(found) = sealed::plain(ctx.document, |_, _, _| false).first() {
        let text = sentence!("the voter {name} gets cluster.conf, and with it the passwords in that file", name);
        ctx.warning("voter-password", ctx.document.place(found.element), text, "move them out with: ccs --movesecrets");
    }
}

/// Nobody waits for the fencing of a voter, so a machine that may run services must not become one.
pub(super) fn check_role_change(old: &Conf, new: &LoadedConf) -> Option<Finding> {
    let conf = new.conf.as_ref()?;
    let mut pairs = [(&old.voter, conf), (&conf.voter, old)].into_iter();
    let node = pairs.find_map(|(voter, other)| {
        let voter = voter.as_ref()?;
        other.node(&voter.name).or(other.node_by_id(voter.id))
    })?;
    let place = new.document.place(*new.document.select("/cluster/clusternodes").first()?);
    let text = sentence!("{node} cannot change its role between node and voter", node = node.name);
    let hint = sentence!("remove it from the cluster, and then add it again");
    Some(Finding::new("role-changed", Severity::Error, place, text, hint))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::cluster::corosync::{RenderOptions, render_corosync_conf};
    use crate::conf::edit::apply_all;
    use crate::conf::{Document, load};

    const NODES: &str = "<clusternode name='a' nodeid='1'/><clusternode name='b' nodeid='2'/>";
    const PI: &str = "<clusternode name='pi' nodeid='3' role='voter'/>";

    fn cluster(machines: &str, rest: &str) -> String {
        format!("<cluster name='c' config_version='1'><clusternodes>{machines}</clusternodes>{rest}</cluster>")
    }

    fn errors(text: &str) -> Vec<String> {
        load(text).findings.into_iter().filter(|it| it.severity == Severity::Error).map(|it| it.rule).collect()
    }

    #[test]
    fn voter_has_a_vote_in_corosync_but_is_no_node() {
        let loaded = load(&cluster(&format!("{PI}{NODES}"), ""));
        assert!(loaded.findings.iter().all(|it| !it.text.to_string().contains("pi")), "{:?}", loaded.findings);
        let conf = loaded.accept().unwrap();
        assert_eq!((conf.nodes.len(), conf.votes(), conf.node(&"pi".into())), (2, 3, None));
        let text = render_corosync_conf(&conf, &RenderOptions::default());
        assert!(text.contains("ring0_addr: pi\n") && text.contains("consensus: 12000\n"), "{text}");
        assert_eq!(text, render_corosync_conf(&conf.for_voter(), &RenderOptions::default()));
    }

    #[test]
    fn each_misuse_is_an_error() {
        let domain = "<rm><failoverdomains><failoverdomain name='d'><failoverdomainnode name='pi'/></failoverdomain>\
                      </failoverdomains></rm>";
        let fenced = PI.replace("/>", "><fence><method name='m'/></fence></clusternode>");
        for (voter, rest, expected) in [
            (format!("{PI}<clusternode name='po' nodeid='4' role='voter'/>"), "", "second-voter"),
            (PI.replace("voter", "Voter"), "", "node-role"),
            (PI.replace("role", "votes='2' role"), "", "voter-votes"),
            (PI.to_owned(), "<qdevice host='w'/>", "voter-and-witness"),
            (PI.to_owned(), "<cman two_node='1' expected_votes='1'/>", "two-node-count"),
            (fenced, "", "voter-fencing"),
            (PI.to_owned(), domain, "voter-in-domain"),
        ] {
            let found = errors(&cluster(&format!("{NODES}{voter}"), rest));
            assert!(found.contains(&expected.to_owned()), "{expected}: {found:?}");
        }
        assert_eq!(errors(&cluster(&format!("<clusternode name='a' nodeid='1'/>{PI}"), "")), ["voter-alone"]);
    }

    #[test]
    fn voter_replaces_two_node_or_the_witness() {
        for rest in ["<cman two_node='1' expected_votes='1'/>", "<qdevice host='w'/>"] {
            let text = cluster(NODES, rest);
            let (mut document, old) = (Document::parse(&text).0, load(&text).conf.unwrap());
            apply_all(&mut document, &crate::conf::cluster::voter::add(&old, &"pi".into(), None)).unwrap();
            let next = load(&document.print());
            assert_eq!(check_role_change(&old, &next), None);
            let next = next.accept().unwrap();
            assert_eq!((next.votes(), next.cman.two_node, &next.qdevice), (3, false, &None));
        }
    }

    #[test]
    fn role_never_changes_in_place() {
        let with = |third: &str| load(&cluster(&format!("{NODES}{third}"), ""));
        for node in ["<clusternode name='pi' nodeid='4'/>", "<clusternode name='c' nodeid='3'/>"] {
            assert!(check_role_change(&with(node).conf.unwrap(), &with(PI)).is_some());
            assert!(check_role_change(&with(PI).conf.unwrap(), &with(node)).is_some());
        }
    }
}
