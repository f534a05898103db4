//! The lines of `clustat` about replicated folders. They follow the columns that scripts parse.

use management::setup::folders::state_text;
use model::status::{FolderProtection, FolderState};

use super::page::Page;
use super::text::{RED, YELLOW, line, one_line, tinted};

/// One block per folder.
pub(super) fn render(out: &mut String, page: &Page<'_>) {
    for folder in page.services().into_iter().flat_map(|service| &service.folders) {
        let color = match folder.protection() {
            FolderProtection::TwoNodes => None,
            FolderProtection::Alone(_) => Some(YELLOW),
            FolderProtection::NoCopy => Some(RED),
            FolderProtection::Unknown => continue,
        };
        if !out.ends_with("\n\n") {
            out.push('\n');
        }
        let place = folder.mountpoint.as_ref().map(|path| format!(" ({})", one_line(path))).unwrap_or_default();
        let protection = tinted(page, &state_text::protection(folder).text(), color);
        line(out, &format!("Folder {}{place}: {protection}", one_line(&folder.name)));
        for copy in &folder.copies {
            let state =
                tinted(page, &state_text::state(copy), (copy.report.state == FolderState::DiskFailed).then_some(RED));
            line(out, &format!("  {:<12} : {state}", copy.node.as_str()));
        }
    }
}
