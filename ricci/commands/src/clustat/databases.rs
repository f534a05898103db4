//! The lines of `clustat` about replicated databases. They follow the columns that scripts parse.

use management::health::advice_on_loss;
use management::setup::databases::{backups, state_text};
use model::status::{CopyRole, CopyStatus, DatabaseStatus, Protection};

use super::page::Page;
use super::text::{RED, YELLOW, line, one_line, tinted};

/// One block per database.
pub(super) fn render(out: &mut String, page: &Page<'_>) {
    for service in page.services() {
        let Some(database) = &service.database else { continue };
        if !out.ends_with("\n\n") {
            out.push('\n');
        }
        let name = service.name.bare();
        let kind = database.kind.title();
        line(out, &format!("Database {name} ({kind}): {}", protection(page, database)));
        for copy in &database.copies {
            line(out, &format!("  {:<12} : {}", copy.node.as_str(), state(page, database, copy)));
        }
        if let Some(periods) = backups::state_text::restorable(database) {
            line(out, &format!("  Restorable   : {periods}"));
        }
        if let Some((node, test)) = database.restore_test() {
            let result = if test.failure.is_none() { "passed" } else { "failed" };
            line(out, &format!("  Test restore : {result} on {node}, {}", backups::state_text::time(test.at)));
            for warning in &test.warnings {
                line(out, &format!("  Warning      : {}", one_line(warning)));
            }
        }
        for (node, open) in database.copies.iter().filter_map(|it| Some((&it.node, it.figures.open_restore.as_ref()?)))
        {
            line(out, &format!("  Open restore : {}", backups::state_text::open_restore(node, open)));
        }
        if database.can_accept_loss || database.can_start_empty {
            line(out, &format!("  What to do   : {}", advice_on_loss(page.status, service, database)));
        }
    }
}

fn protection(page: &Page<'_>, database: &DatabaseStatus) -> String {
    let color = match database.protection {
        Protection::CommitsWait => Some(RED),
        Protection::NoPrimary if database.waits_for.is_some() => Some(RED),
        Protection::Alone => Some(YELLOW),
        Protection::TwoNodes | Protection::Asynchronous | Protection::NoPrimary => None,
    };
    tinted(page, &state_text::protection(database).text(), color)
}

fn state(page: &Page<'_>, database: &DatabaseStatus, copy: &CopyStatus) -> String {
    let is_broken = matches!(copy.role, CopyRole::Failed | CopyRole::NeedsDiscard);
    let mut text = tinted(page, &one_line(&state_text::state(copy)), is_broken.then_some(RED));
    // Needed to decide about a loss.
    if let Some(at) = copy.figures.last_commit.filter(|_| database.primary.is_none()) {
        text.push_str(&format!(", last commit {}", page.zone.ctime(at)));
    }
    if let Some(folder) = copy.figures.set_aside.as_ref().filter(|_| page.long) {
        text.push_str(&format!("; earlier data is kept in {}", one_line(folder)));
    }
    text
}
