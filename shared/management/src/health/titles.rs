//! The titles of the procedures whose effects health expects. In every release, the mark of a task has only its title
//! to say what the task does, so procedures and `planned_work` both take it from here.

use model::sentence;
use model::sentence::{Sentence, Text};

pub fn creation(name: &str, cluster: &Text) -> Sentence {
    sentence!("Creating the service {name} in {cluster}", name, cluster)
}

pub fn backup_setup(name: &str, cluster: &Text) -> Sentence {
    sentence!("Setting up backups of {name} in {cluster}", name, cluster)
}

pub fn rolling_restart(name: &str, cluster: &Text) -> Sentence {
    sentence!("Rolling restart of {name} in {cluster}", name, cluster)
}

pub fn new_node(cluster: &Text) -> Sentence {
    sentence!("Adding a node to {cluster}", cluster)
}

pub fn drill(cluster: &Text) -> Sentence {
    sentence!("Drill in {cluster}", cluster)
}

pub fn maintenance(cluster: &Text) -> Sentence {
    sentence!("Rolling maintenance of {cluster}", cluster)
}
