//! The voter: a member of corosync that has one vote and runs nothing (decisions.md#a-voter-follows-the-state).
//!
//! It is a `<clusternode role="voter">`, but not one of `Conf::nodes`, so placement and fencing never see it. A *machine*
//! is a node or the voter.

use crate::conf::document::{Document, ElementId};
use crate::conf::edit::Edit;
use crate::conf::types::{Conf, Node};
use crate::ids::{NodeId, NodeName};

/// The attribute of `<clusternode>`, and its only value.
pub const ROLE: &str = "role";
pub const VOTER: &str = "voter";

impl Conf {
    /// The nodes, and then the voter.
    pub fn machines(&self) -> impl Iterator<Item = &Node> + Clone {
        self.nodes.iter().chain(&self.voter)
    }

    pub fn machine(&self, name: &NodeName) -> Option<&Node> {
        self.node(name).or(self.voter.as_ref().filter(|voter| voter.name == *name))
    }

    pub fn machine_by_id(&self, id: NodeId) -> Option<&Node> {
        self.node_by_id(id).or(self.voter.as_ref().filter(|voter| voter.id == id))
    }

    pub fn voter_id(&self) -> Option<NodeId> {
        self.voter.as_ref().map(|voter| voter.id)
    }

    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voter_id() == Some(id)
    }

    pub fn voter_name(&self) -> Option<&NodeName> {
        self.voter.as_ref().map(|voter| &voter.name)
    }

    /// Without the services and connectivity targets, which the voter neither runs nor watches.
    #[must_use]
    pub fn for_voter(&self) -> Self {
        let mut conf = Self { services: Vec::new(), resources: Vec::new(), ..self.clone() };
        conf.apart.clear();
        conf.together.clear();
        conf.connectivity = Default::default();
        conf.rivals = Default::default();
        conf.index = Default::default();
        conf.rm.watchdog = None;
        conf
    }
}

pub fn is_voter(document: &Document, node: ElementId) -> bool {
    document.attribute(node, ROLE) == Some(VOTER)
}

/// The elements `<clusternode>`, except that of the voter.
pub fn node_elements(document: &Document) -> Vec<ElementId> {
    let mut nodes = document.select("/cluster/clusternodes/clusternode");
    nodes.retain(|node| !is_voter(document, *node));
    nodes
}

/// Adds a voter. It replaces the witness in the same version, so that the cluster always has one third vote.
pub fn add(conf: &Conf, name: &NodeName, altname: Option<&str>) -> Vec<Edit> {
    let node = Edit::AddNode { name: name.clone(), id: None, votes: None, altname: altname.map(str::to_owned) };
    let attributes = [(ROLE.to_owned(), Some(VOTER.to_owned()))].into();
    let role = Edit::SetNode { name: name.clone(), attributes, altname: None };
    conf.qdevice.iter().map(|_| Edit::RemoveQdevice).chain([node, role]).collect()
}
