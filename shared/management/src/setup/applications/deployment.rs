//! The review of a project that was changed with `docker compose`. The agent lists what the change has added of its
//! node; this decides which of that needs an administrator.

use std::collections::BTreeSet;
use std::path::Path;

use model::conf::types::Service;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;

use super::input::values;
use crate::setup::folders::clean_path;

/// What follows a service, or may stay on each node.
#[derive(Debug, Clone, Default)]
pub struct AllowedAdditions(Vec<String>);

impl AllowedAdditions {
    pub fn of(service: &Service) -> Self {
        let local = values(service, "local").flat_map(|list| list.split(','));
        let own = values(service, "mountpoint").chain(values(service, "directory")).map(String::as_str);
        let addresses = super::edits::addresses(service).into_iter().map(|it| it.to_string());
        Self(local.chain(own).map(clean_path).filter(|it| !it.is_empty()).chain(addresses).collect())
    }

    pub fn objections<'a>(&self, additions: Option<&'a BTreeSet<String>>) -> Vec<&'a str> {
        let all = additions.into_iter().flatten().map(String::as_str);
        all.filter(|it| !self.0.iter().any(|allowed| Path::new(it).starts_with(allowed))).collect()
    }
}

/// The cause and the remedy.
pub fn objection_texts(thing: &str, name: &str, node: &NodeName) -> (Sentence, Sentence) {
    (
        sentence!("{name} now uses {thing}, which stays on {node} when the service fails over", name, thing, node),
        sentence!(
            "If the service also uses new container images, it cannot fail over until you stop using {thing}. \
                 If every node has its own copy, add it to the setting named local in the Compose resource \
                 instead",
            thing
        ),
    )
}
