//! The attributes that agents have set under Pacemaker. Some agents set a promotion score only when a copy starts, so
//! the scores must survive a take-over.

use model::attributes::{AttributeChange, Scope};
use model::conf::{Document, ElementId};

/// Pacemaker's own entries in the status of a node begin like this.
const BOOKKEEPING: [&str; 6] = ["#", "fail-count-", "last-failure-", "probe_complete", "shutdown", "terminate"];

/// The attributes of one node that last until its reboot, and those of the cluster. The import has the permanent ones.
/// `cib` is the output of `cibadmin --query`.
pub fn agent_attributes(cib: &str, node: &str) -> Vec<AttributeChange> {
    let document = Document::parse(cib).0;
    let has = |element: &ElementId, name: &str, value: &str| document.attribute(*element, name) == Some(value);
    let states = document.select("/cib/status/node_state").into_iter().filter(|state| has(state, "uname", node));
    let of_node = states.filter_map(|state| document.child(state, "transient_attributes"));
    let sets = document.select("/cib/configuration/crm_config/cluster_property_set").into_iter();
    let of_cluster = sets.filter(|set| !has(set, "id", "cib-bootstrap-options"));
    let holders = of_node.map(|it| (it, Scope::Boot(node.into()))).chain(of_cluster.map(|it| (it, Scope::Cluster)));
    let mut changes = Vec::new();
    for (holder, scope) in holders {
        for pair in document.descendants(holder).into_iter().filter(|element| document.name(*element) == "nvpair") {
            let [name, value] =
                ["name", "value"].map(|key| document.attribute(pair, key).unwrap_or_default().to_owned());
            changes.push(AttributeChange { scope: scope.clone(), name, value: Some(value) });
        }
    }
    changes.retain(|change| change.check().is_ok() && !BOOKKEEPING.iter().any(|own| change.name.starts_with(own)));
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_agents_have_set_is_taken() {
        let state = |node: &str| {
            format!(
                "<node_state uname='{node}'><transient_attributes><instance_attributes><nvpair name='master-db' \
                 value='of {node}'/><nvpair name='fail-count-db' value='1'/></instance_attributes></transient_attributes></node_state>"
            )
        };
        let cib = format!(
            "<cib><configuration><crm_config><cluster_property_set id='cib-bootstrap-options'><nvpair name='a' value='1'/>\
             </cluster_property_set><cluster_property_set id='redis'><nvpair name='db_REPL_INFO' value='n2'/>\
             </cluster_property_set></crm_config></configuration><status>{}{}</status></cib>",
            state("n1"),
            state("n2")
        );
        let change =
            |scope, name: &str, value: &str| AttributeChange { scope, name: name.into(), value: Some(value.into()) };
        let expected =
            [change(Scope::Boot("n1".into()), "master-db", "of n1"), change(Scope::Cluster, "db_REPL_INFO", "n2")];
        assert_eq!(agent_attributes(&cib, "n1"), expected);
    }
}
