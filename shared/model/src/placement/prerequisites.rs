//! Excludes a node that has said that it lacks the data or the images of a service. A node that says nothing is not
//! excluded, and the agents still refuse a start on older data. `rules::veto` includes this rule.

use super::usage::Usage;
use crate::conf::services::prerequisites::Prerequisite;
use crate::conf::types::Service;
use crate::ids::{NodeId, NodeName};
use crate::placement::why::{RuleKind, Test, TestOutcome};
use crate::sentence;
use crate::sentence::{Sentence, Text};
use crate::status::{ApplicationFault, FolderReport};

impl Prerequisite {
    /// `None`: the node has not reported.
    fn is_met(&self, node: NodeId, usage: &dyn Usage) -> Option<bool> {
        let value = usage.attribute(node, &self.attribute())?;
        Some(match self {
            Self::Folder { .. } => FolderReport::read(value).is_ready,
            Self::Application { .. } => !ApplicationFault::read(value).prevents_start(),
        })
    }

    /// Says that the node lacks it.
    pub fn sentence(&self, node: &NodeName) -> Sentence {
        match self {
            Self::Folder { name, .. } => sentence!("{node} has no up-to-date copy of the folder {name}", node, name),
            Self::Application { project } => sentence!("{node} lacks Docker or an image of {project}", node, project),
        }
    }
}

/// Whether the text is a `Prerequisite::sentence`.
pub fn is_lack(text: &Text) -> bool {
    let kinds = [
        Prerequisite::Folder { name: String::new(), mountpoint: None },
        Prerequisite::Application { project: String::new() },
    ];
    text.sentence().is_some_and(|said| kinds.iter().any(|kind| said.has_form_of(&kind.sentence(&"".into()))))
}

/// The first one that the node lacks.
pub fn lacking<'a>(service: &'a Service, node: NodeId, usage: &dyn Usage) -> Option<&'a Prerequisite> {
    service.prerequisites.iter().find(|it| it.is_met(node, usage) == Some(false))
}

/// The lines of `clustat --why` for one node.
pub fn tests(service: &Service, (node, node_name): (NodeId, &NodeName), usage: &dyn Usage) -> Vec<Test> {
    let test = |it: &Prerequisite| {
        let (rule, outcome, why) = match (it, it.is_met(node, usage)?) {
            (Prerequisite::Folder { name, .. }, true) => {
                let why = sentence!("{node} can use the folder {name}", node = node_name, name);
                (RuleKind::Promotion, TestOutcome::Passes, why)
            }
            (Prerequisite::Folder { .. }, false) => (RuleKind::Promotion, TestOutcome::Blocks, it.sentence(node_name)),
            (Prerequisite::Application { .. }, true) => return None,
            (Prerequisite::Application { .. }, false) => {
                (RuleKind::Images, TestOutcome::Blocks, it.sentence(node_name))
            }
        };
        Some(Test::Rule { rule, outcome, why })
    };
    service.prerequisites.iter().filter_map(test).collect()
}
