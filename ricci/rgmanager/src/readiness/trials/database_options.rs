//! Compares the option files of a MariaDB standby with those of the primary. The other servers have one configuration
//! for all copies.

use machine::atomic_files::off_loop;
use model::conf::services::databases::DatabaseKind;
use model::sentence;
use model::status::CheckCode;

use super::{Role, Trial, TrialCheck, TrialOutcome};
use crate::databases::OptionFiles;

/// Of the options that differ.
const NAMES_MAX: usize = 12;

fn list(names: &[String]) -> String {
    let more = if names.len() > NAMES_MAX { ", …" } else { "" };
    names[..names.len().min(NAMES_MAX)].join(", ") + more
}

impl Trial {
    pub(super) async fn database_options(&self, outcome: &mut TrialOutcome) {
        let Some(database) = self.service.database.clone().filter(|it| it.kind == DatabaseKind::Mariadb) else {
            return;
        };
        let own = off_loop(move || OptionFiles::read(&database)).await;
        let Role::Standby(needs) = &self.role else {
            outcome.needs.options = own;
            return;
        };
        let (Some(own), Some(of_owner)) = (&own, &needs.options) else {
            let text = sentence!("the option files of MariaDB, because a node has not reported them");
            return outcome.add([TrialCheck::skipped(CheckCode::Files, text)]);
        };
        let name = self.service.name.bare();
        let text = match (own.differing_files(of_owner).as_slice(), own.differing_servers(of_owner).as_slice()) {
            ([], []) => return,
            ([], names) => sentence!(
                "MariaDB was started with option files that differ from those on the owner node ({options}); \
                     run: ccs --restartdatabase {name}",
                options = list(names),
                name
            ),
            (names, _) => sentence!(
                "the MariaDB option files on this node and on the owner node have different values for \
                     {options}; make them identical, or set the values with: ccs --setparameter {name}",
                options = list(names),
                name
            ),
        };
        outcome.add([TrialCheck::new(CheckCode::Files, text)]);
    }
}
