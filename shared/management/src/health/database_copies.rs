//! Problems that the nodes measure on their copies of a database: its history, its disk, its needs and its settings.

use std::collections::BTreeSet;

use model::conf::services::databases::DatabaseKind;
use model::sentence;
use model::sentence::Sentence;
use model::status::{CopyStatus, DatabaseStatus, LocalSetting, ServiceStatus, UnusedFile};

use super::problem::{Problem, ProblemKind, Remedy};
use crate::setup::databases::state_text::bytes_text;

#[derive(Clone, Copy)]
struct CopyContext<'a> {
    service: &'a ServiceStatus,
    database: &'a DatabaseStatus,
    copy: &'a CopyStatus,
}

pub(super) fn add_problems(service: &ServiceStatus, database: &DatabaseStatus, problems: &mut Vec<Problem>) {
    for copy in &database.copies {
        let subject = CopyContext { service, database, copy };
        let found = [subject.stray(), subject.disk(), subject.write_refusal(), subject.lacks(), subject.settings()];
        problems.extend(found.into_iter().flatten().chain(subject.unused_file()));
    }
}

/// A word for the shell.
fn quoted(word: &str) -> String {
    let is_plain = word.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.,:/=%+@".contains(letter));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', "'\\''")) }
}

impl CopyContext<'_> {
    fn problem(self, topic: &str, summary: Sentence) -> Problem {
        let service = &self.service.name;
        let node = &self.copy.node;
        let problem = Problem::new(ProblemKind::ServiceDegraded, &format!("{service}/{node}/{topic}"), summary);
        Problem { nodes: vec![node.clone()], services: vec![service.clone()], ..problem }
    }

    fn stray(self) -> Option<Problem> {
        let name = self.service.name.bare();
        let node = &self.copy.node;
        let figures = &self.copy.figures;
        let summary =
            sentence!("The instance of {name} on {node} was promoted or changed outside of the cluster", name, node);
        let problem = self.problem("stray", summary);
        if figures.is_stray {
            let next = sentence!(
                "The cluster will not promote this replica. The replica gets a new copy of the primary's \
                     data, and its old data folder is kept."
            );
            return Some(
                problem.next(next).advice(
                    sentence!(
                        "To make another node the primary, always move the cluster service instead of promoting a \
                         replica manually."
                    )
                    .with_command(sentence!("Run:"), format!("clusvcadm -r {name} -m NODE")),
                ),
            );
        }
        let folder = figures.stray_folder.as_ref()?;
        Some(problem.advice(sentence!(
            "The old data of this instance is kept in {folder}. Save what you need, then delete that folder.",
            folder
        )))
    }

    fn disk(self) -> Option<Problem> {
        let name = self.service.name.bare();
        let node = &self.copy.node;
        let figures = &self.copy.figures;
        let problem = match &figures.write_error {
            Some(why) if self.database.primary.as_ref() == Some(node) => {
                self.problem("disk", sentence!("{name} cannot write on {node}", name, node)).error().cause(why).next(
                    sentence!(
                        "The cluster makes a replica the new primary as soon as one has enough disk space and \
                             has received all committed transactions."
                    ),
                )
            }
            Some(why) => {
                self.problem("disk", sentence!("The instance of {name} on {node} cannot write", name, node)).cause(why)
            }
            None => self
                .problem("disk", sentence!("The disk of {name} on {node} is nearly full", name, node))
                .cause(sentence!("{size} free", size = bytes_text(figures.low_space_bytes?))),
        };
        Some(problem.advice(sentence!(
            "Free or add disk space on {node}, or repair its disk. Do not delete any files of the database \
                 server.",
            node
        )))
    }

    fn write_refusal(self) -> Option<Problem> {
        let name = self.service.name.bare();
        let node = self.database.primary.as_ref().filter(|primary| **primary == self.copy.node)?;
        let why = self.copy.figures.write_refusal.as_ref()?;
        let problem = self.problem("writes", sentence!("{name} refuses writes on {node}", name, node));
        let problem = problem
            .cause(why)
            .advice(sentence!("On {node}, change the database server setting that blocks writes.", node));
        // An administrator who has frozen a service may have stopped its writes on purpose.
        Some(if self.service.frozen { problem } else { problem.error() })
    }

    fn lacks(self) -> Option<Problem> {
        let name = self.service.name.bare();
        let node = &self.copy.node;
        let figures = &self.copy.figures;
        let used: BTreeSet<&String> =
            self.database.copies.iter().flat_map(|it| it.figures.uses.iter().flatten()).collect();
        let unused = used.into_iter().filter(|it| figures.uses.as_ref().is_some_and(|own| !own.contains(*it)));
        let missing: Vec<&str> = figures.lacks.iter().chain(unused).map(String::as_str).collect();
        let advice = match figures.has_other_collation {
            true => sentence!("Install the same release of the Linux distribution on all nodes.").with_command(
                sentence!("Then rebuild the indexes on the node of the primary:"),
                format!("ricci reindex {name}"),
            ),
            false => sentence!("Install and configure the server software in the same way on all nodes."),
        };
        let summary = sentence!("{node} is missing something that it needs to run the primary of {name}", node, name);
        let mut problem = self.problem("needs", summary).cause(missing.join("; ")).advice(advice);
        if figures.has_other_collation && self.database.primary.as_ref() == Some(node) {
            problem = problem
                .next(sentence!("The indexes were written with a different collation, so queries can miss rows."));
        }
        (!missing.is_empty()).then_some(problem)
    }

    fn unused_file(self) -> Option<Problem> {
        let name = self.service.name.bare();
        let node = &self.copy.node;
        let UnusedFile { path, arguments } = self.copy.figures.unused_file.as_deref()?;
        let command = if path.ends_with("/pg_hba.conf") { "setaccess" } else { "setparameter" };
        let words = Vec::from_iter(arguments.iter().map(|it| quoted(it))).join(" ");
        let summary = sentence!("{path} on {node} has changes that have no effect on {name}", path, node, name);
        let advice = sentence!("Undo the changes in that file, or apply them to all database instances.")
            .with_command(sentence!("Run:"), format!("ccs --{command} {name} {words}"));
        let remedy = Remedy::EditDatabase { service: self.service.name.clone() };
        Some(self.problem("file", summary).advice(advice).remedies([remedy]))
    }

    fn settings(self) -> Option<Problem> {
        let name = self.service.name.bare();
        let node = &self.copy.node;
        let settings = &self.copy.figures.local_settings;
        let word = |it: &LocalSetting| quoted(&format!("{}={}", it.name, it.value));
        let is_unsafe = settings.iter().any(|it| it.is_unsafe);
        let shown: Vec<&LocalSetting> = settings.iter().filter(|it| it.is_unsafe == is_unsafe).collect();
        let undo = match (self.database.kind, &shown.first()?.name) {
            (DatabaseKind::Postgresql, first) => format!("ALTER SYSTEM RESET {first}; SELECT pg_reload_conf()"),
            (_, first) => format!("SET GLOBAL {first} = …"),
        };
        let values = shown.into_iter().map(word).collect::<Vec<_>>().join(" ");
        let advice = match is_unsafe {
            true => sentence!("With the changed database setting, committed transactions can be lost.")
                .with_command(sentence!("Undo the change on {node}:", node), undo),
            false => sentence!("Undo each changed setting, or apply the new values to all database instances.")
                .with_command(sentence!("Undo the change on {node}:", node), undo)
                .with_command(
                    sentence!("To apply the new values to all instances, run:"),
                    format!("ccs --setparameter {name} {values}"),
                ),
        };
        let summary = sentence!("Settings of {name} were changed on {node} outside of the cluster", name, node);
        let remedy = (!is_unsafe).then(|| Remedy::EditDatabase { service: self.service.name.clone() });
        Some(self.problem("settings", summary).cause(values).advice(advice).remedies(remedy))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_in_a_command_stays_one_word() {
        assert_eq!(["work_mem=8MB", "a=$(b) 'c' d"].map(quoted), ["work_mem=8MB", r"'a=$(b) '\''c'\'' d'"]);
    }
}
