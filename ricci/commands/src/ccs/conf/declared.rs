//! `ccs --apply` and `--export`: a configuration as a file that says how things should be, and as commands.

use std::path::PathBuf;

use model::conf::changes::declared;
use model::conf::cluster::fence_token::{self, VersionSource};
use model::conf::secrets::masking::MASK;
use model::conf::secrets::sealed;
use model::conf::services::{data_id, start_guards};
use model::conf::{Document, Edit, apply};
use model::ids::ConfVersion;

use super::edit;
use crate::ccs::command_line::options::Options;
use crate::ccs::connection::target::{Target, WriteOptions, refuse_new_errors};
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::wording::in_words;

/// Scripts compare the output with this.
const NO_CHANGE: &str = "No change.\n";

pub(in crate::ccs) fn run(options: &Options) -> Result<String, CcsError> {
    let [file] = &options.words[..] else {
        return Err(CcsError::usage("--apply requires one file"));
    };
    let wanted = read(file)?;
    let mut target = crate::ccs::target(options)?;
    let root = wanted.root().ok_or_else(|| CcsError::new(format!("{file} is empty")))?;
    let next = |present: &Document| match wanted.name(root) {
        "cluster" => Ok(wanted.clone()),
        part if declared::PARTS.contains(&part) => {
            let mut next = present.clone();
            declared::merge(&mut next, &wanted, root)?;
            Ok(next)
        }
        other => Err(CcsError::new(format!("{file} contains <{other}>; use <cluster>, <rm>, <service> or <vm>"))),
    };
    change(&mut target, options, next)
}

/// A well-formed file.
pub(in crate::ccs) fn read(file: impl Into<PathBuf>) -> Result<Document, CcsError> {
    let path = file.into();
    let (document, findings) = Document::parse(&Target::File(path.clone()).read()?.text);
    match findings.first() {
        Some(finding) => Err(CcsError::new(format!("{}:{}: {}", path.display(), finding.place.line, finding.text))),
        None => Ok(document),
    }
}

/// Makes the result of `next` the next version, unless it is the present one. Returns the changes in words.
fn change(
    target: &mut Target,
    options: &Options,
    next: impl FnOnce(&Document) -> Result<Document, CcsError>,
) -> Result<String, CcsError> {
    let source = target.read_without_draft()?;
    let present = Document::parse(&source.text).0;
    let mut next = next(&present)?;
    keep_references(target, &present, &mut next);
    data_id::keep_in(&present, &mut next);
    start_guards::add_in(&source.text, &mut next);
    if let Some(raised) = fence_token::raise(&source.text, &next.print(), VersionSource::File) {
        next = Document::parse(&raised.text).0;
        crate::terminal::console::complain(&format!("ccs: {}", raised.note));
    }
    if declared::is_same(&present, &next) {
        return Ok(NO_CHANGE.to_owned());
    }
    let version = if source.text.is_empty() { 0 } else { edit::version(&present)?.0 };
    let version = ConfVersion(version.saturating_add(1));
    apply(&mut next, &Edit::SetVersion { version })?;
    let text = next.print();
    if !options.ignore {
        refuse_new_errors(&text, &source.text)?;
    }
    if options.backup {
        target.back_up()?;
    }
    target.write(&source, &text, WriteOptions::of(options))?;
    Ok(if options.dry_run {
        String::new()
    } else {
        format!("{}Saved version {version}.\n", in_words(&source.text, &text))
    })
}

/// A password that was moved out of cluster.conf stays there, if the file has the same one.
pub(in crate::ccs) fn keep_references(target: &Target, present: &Document, next: &mut Document) {
    let references = sealed::references(present);
    for plain in super::fence_secrets::plain(target.host(), next) {
        let stem = sealed::stem(next, &plain);
        let candidates = references.iter().filter(|found| sealed::stem(present, found) == stem);
        let mut names = candidates.filter_map(|found| sealed::referred(&found.value));
        if let Some(name) = names.find(|name| target.secret(name).is_some_and(|value| value == plain.value)) {
            sealed::replace(next, &plain, name);
        }
    }
}

pub(in crate::ccs) fn export(options: &Options) -> Result<String, CcsError> {
    let mut target = crate::ccs::target(options)?;
    let document = Document::parse(&target.read()?.text).0;
    let document = super::fence_secrets::masked(target.host(), &document);
    let script = management::formats::commands::of_cluster(&document, "cluster.conf")?.join("\n");
    if script.contains(MASK) {
        warn(format!("passwords are shown as {MASK}; replace them before you run the commands"));
    }
    Ok(script + "\n")
}
