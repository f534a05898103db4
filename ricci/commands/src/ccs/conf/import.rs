//! The `--import-…` options: read the files of another cluster manager, print how each line is converted, and write the
//! new cluster.conf to the `-f` file. The crate `imports` does the conversion.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use imports::heartbeat::{self, Folder};
use imports::keepalived::NodeFiles;
use imports::pacemaker::{self, CIB_BYTES_MAX, Input, PacemakerFiles};
use imports::report::Outcome;
use imports::{Answers, BYTES_MAX, Import, Report, decode, keepalived};
use model::conf::Severity;
use model::ids::NodeName;

use crate::ccs::command_line::options::Options;
use crate::ccs::connection::target::{Target, WriteOptions};
use crate::ccs::fault::CcsError;
use crate::terminal::console::print;

/// Maximum number of ldirectord files to read per folder.
const DIRECTORS_MAX: usize = 20;

/// Maximum number of files and folders in a copy of `/etc/keepalived`.
const ENTRIES_MAX: usize = 500;

/// The questions that a command takes answers to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::ccs) enum Controls {
    All,
    /// The other questions of a Heartbeat import are answered only in luci.
    OfFencing,
}

/// Imports the files that the arguments name. The first argument is separate because it always exists.
type Importer = fn(&str, &[String]) -> Result<Import, CcsError>;

/// Each format with its option.
const FORMATS: &[(&str, Importer)] = &[
    ("import-heartbeat", from_heartbeat),
    ("import-pacemaker", from_pacemaker),
    ("import-keepalived", from_keepalived),
];

/// The format of a command, if it is an import.
pub(in crate::ccs) fn format_of(command: &str) -> Option<Importer> {
    FORMATS.iter().find(|(option, _)| *option == command).map(|(_, format)| *format)
}

/// Runs the command. The report is printed even if nothing can be written.
pub(in crate::ccs) fn run(command: &str, format: Importer, options: &Options) -> Result<String, CcsError> {
    let Some((first, rest)) = options.words.split_first() else {
        return Err(CcsError::usage(format!("--{command} requires the files to import")));
    };
    if options.host.is_some() {
        return Err(CcsError::usage(format!(
            "--{command} writes to a file; use -f FILE, then --setconf -h HOST -f FILE"
        )));
    }
    if let Some(file) = options.file.as_ref().filter(|file| file.exists()) {
        return Err(CcsError::new(format!("{} already exists; specify a new file", file.display())));
    }
    let import = format(first, rest)?;
    let (report, errors) = match command {
        "import-heartbeat" => checked_report(&import.report, &split_heartbeat_answers(rest).0, Controls::OfFencing),
        _ => checked_report(&import.report, &split_answers(options.words.iter()).0, Controls::All),
    };
    if errors > 0 && !options.ignore {
        print(&report);
        let them = if errors == 1 { "1 error".to_owned() } else { format!("{errors} errors") };
        let source = if command == "import-heartbeat" { first.as_str() } else { "the files" };
        let rest = if import.document.is_some() || command == "import-heartbeat" {
            ", or import the rest with -i"
        } else {
            ""
        };
        return Err(CcsError::new(format!("{them} in {source}; correct the files{rest}")));
    }
    match &options.file {
        None => Ok(report),
        Some(file) => write(&import, file, options).map(|()| report),
    }
}

/// The text of a report, and the number of its errors.
pub(in crate::ccs) fn checked_report(report: &Report, answers: &Answers, controls: Controls) -> (String, usize) {
    let errors = report.mistakes.iter().filter(|mistake| mistake.severity == Severity::Error);
    (render(report, answers, controls), errors.count())
}

fn from_heartbeat(directory: &str, words: &[String]) -> Result<Import, CcsError> {
    let (answers, renamed) = split_heartbeat_answers(words);
    Ok(heartbeat::import_with(&read_folder(Path::new(directory), read_names(&renamed)?)?, &answers))
}

fn split_heartbeat_answers(words: &[String]) -> (Answers, Vec<String>) {
    split_by(words.iter(), Answers::is_about_fencing)
}

fn from_pacemaker(cib: &str, rest: &[String]) -> Result<Import, CcsError> {
    let (corosync, rest) = match rest.split_first() {
        Some((file, rest)) if !file.contains('=') => (Some(file), rest),
        _ => (None, rest),
    };
    let (answers, renamed) = split_answers(rest.iter());
    let files = PacemakerFiles {
        cib_xml: read_required(cib, CIB_BYTES_MAX)?,
        corosync_conf: corosync.map(|file| read_required(file, BYTES_MAX)).transpose()?.unwrap_or_default(),
    };
    let renamed = read_names(&renamed)?;
    Ok(pacemaker::import(&Input { files, renamed, added: Vec::new(), answers, keeps_node_ids: true }))
}

fn from_keepalived(first: &str, rest: &[String]) -> Result<Import, CcsError> {
    let (answers, words) = split_answers([first.to_owned()].iter().chain(rest));
    let mut files: Vec<NodeFiles> = Vec::new();
    for word in &words {
        let Some((node, file)) = word.split_once('=').filter(|(node, file)| !node.is_empty() && !file.is_empty())
        else {
            return Err(CcsError::usage(format!("invalid argument '{word}'; name the file of each node as NODE=FILE")));
        };
        if files.iter().any(|known| known.node.as_str().eq_ignore_ascii_case(node)) {
            return Err(CcsError::usage(format!("{node} is named twice; give one file per node")));
        }
        files.push(read_keepalived(NodeName::from(node), file)?);
    }
    Ok(keepalived::import(&files, &answers))
}

/// `path` is a `keepalived.conf`, or a copy of `/etc/keepalived`.
fn read_keepalived(node: NodeName, path: &str) -> Result<NodeFiles, CcsError> {
    let folder = Path::new(path);
    if !folder.is_dir() {
        return Ok(NodeFiles { node, main: read_required(path, BYTES_MAX)?, others: None });
    }
    let main = read_required(&format!("{path}/keepalived.conf"), BYTES_MAX)?;
    let mut others = BTreeMap::new();
    let mut names = names_in(folder);
    let mut next = 0;
    while let Some(name) = names.get(next).cloned() {
        if names.len() > ENTRIES_MAX {
            return Err(CcsError::new(format!(
                "{path} has more than {ENTRIES_MAX} files; name a copy of /etc/keepalived"
            )));
        }
        let entry = folder.join(&name);
        if entry.is_dir() {
            names.extend(names_in(&entry).into_iter().map(|inner| format!("{name}/{inner}")));
        } else if entry.is_file() {
            others.extend(read(&entry)?.map(|text| (name, text)));
        } else if entry.is_symlink() && !entry.exists() {
            return Err(CcsError::new(format!(
                "the link {} has no target; copy the folder with cp -rL",
                entry.display()
            )));
        }
        next += 1;
    }
    Ok(NodeFiles { node, main, others: Some(others) })
}

/// Separates `KEY=ANSWER` from the other words.
pub(in crate::ccs) fn split_answers<'w>(words: impl Iterator<Item = &'w String>) -> (Answers, Vec<String>) {
    split_by(words, Answers::is_key)
}

fn split_by<'w>(words: impl Iterator<Item = &'w String>, is_key: fn(&str) -> bool) -> (Answers, Vec<String>) {
    let mut answers = Answers::default();
    let mut others = Vec::new();
    for word in words {
        match word.split_once('=').filter(|(key, answer)| is_key(key) && !Answers::names_node(key, answer)) {
            Some((key, answer)) => answers.0.extend([(key.to_owned(), answer.to_owned())]),
            None => others.push(word.clone()),
        }
    }
    (answers, others)
}

fn read_required(path: &str, limit: usize) -> Result<String, CcsError> {
    // In UTF-16 or UTF-32, a text within the limit has more bytes.
    let bytes =
        read_bytes(Path::new(path), 4 * limit)?.ok_or_else(|| CcsError::new(format!("{path} does not exist")))?;
    if bytes.len() > 4 * limit {
        return Err(CcsError::new(format!("{path} is larger than {} KiB", limit / 1024)));
    }
    let text = text_of(Path::new(path), &bytes)?;
    Some(text).filter(|text| !text.trim().is_empty()).ok_or_else(|| CcsError::new(format!("{path} is empty")))
}

fn text_of(path: &Path, bytes: &[u8]) -> Result<String, CcsError> {
    decode(bytes).map_err(|error| CcsError::new(format!("{}: {error}", path.display())))
}

/// `OLD=NEW` for each node that is to be renamed.
fn read_names(words: &[String]) -> Result<BTreeMap<String, String>, CcsError> {
    let name = |word: &String| match word.split_once('=') {
        Some((old, new)) if !old.is_empty() && !new.is_empty() => Ok((old.to_lowercase(), new.to_owned())),
        _ => Err(CcsError::usage(format!("invalid argument '{word}'; to rename a node, use OLD=NEW"))),
    };
    words.iter().map(name).collect()
}

fn write(import: &Import, file: &Path, options: &Options) -> Result<(), CcsError> {
    let Some(document) = &import.document else {
        return Err(CcsError::new("nothing was written: the files list no nodes"));
    };
    let mut target = Target::File(file.to_owned());
    let source = target.nothing()?;
    target.write(&source, &document.print(), WriteOptions::of(options))
}

fn read_folder(directory: &Path, renamed: BTreeMap<String, String>) -> Result<Folder, CcsError> {
    if !directory.is_dir() {
        return Err(CcsError::new(format!("{} is not a directory", directory.display())));
    }
    let keys = directory.join("authkeys");
    let scripts = directory.join("resource.d");
    Ok(Folder {
        ha_cf: read(&directory.join("ha.cf"))?,
        authkeys: read(&keys)?,
        authkeys_mode: fs::metadata(&keys).ok().map(|found| found.permissions().mode()),
        haresources: read(&directory.join("haresources"))?,
        cib: read(&directory.join("cib.xml"))?,
        directors: read_directors(directory)?,
        scripts: names_in(&scripts),
        idle_scripts: names_in(&scripts).into_iter().filter(|name| !is_executable(&scripts.join(name))).collect(),
        renamed,
        added: Vec::new(),
    })
}

/// Reads `ldirectord.cf` and similar files, which Heartbeat also keeps in a second folder.
fn read_directors(directory: &Path) -> Result<BTreeMap<String, String>, CcsError> {
    let mut files = BTreeMap::new();
    for folder in [directory.join("conf"), directory.to_owned()] {
        let is_director = |name: &String| name.ends_with(".cf") && name != "ha.cf";
        for name in names_in(&folder).into_iter().filter(is_director).take(DIRECTORS_MAX) {
            files.extend(read(&folder.join(&name))?.map(|text| (name, text)));
        }
    }
    Ok(files)
}

/// `None`: there is no such file.
fn read(path: &Path) -> Result<Option<String>, CcsError> {
    // A character takes up to four bytes; longer input is rejected by the length check.
    read_bytes(path, 4 * BYTES_MAX)?.map(|bytes| text_of(path, &bytes)).transpose()
}

/// Reads a little more than `limit`, so that the caller notices a longer file.
fn read_bytes(path: &Path, limit: usize) -> Result<Option<Vec<u8>>, CcsError> {
    let failed = |error| CcsError::new(format!("cannot read {} ({error})", path.display()));
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(failed)?,
    };
    let limit = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(4);
    let mut bytes = Vec::new();
    file.take(limit).read_to_end(&mut bytes).map_err(failed)?;
    Ok(Some(bytes))
}

fn is_executable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
}

/// Most folders have no scripts of their own.
fn names_in(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

/// It also says how to answer the questions. With all controls, it ends with the totals.
fn render(report: &Report, answers: &Answers, controls: Controls) -> String {
    let in_full = controls == Controls::All;
    let mut text = String::new();
    for line in &report.lines {
        text.push_str(&format!("{}: {}: {}\n    {}\n", line.place, line.outcome.name(), line.text, line.reason));
    }
    if !report.mistakes.is_empty() {
        text.push_str("\nMistakes in these files:\n");
    }
    for mistake in &report.mistakes {
        let word = match mistake.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
            Severity::Info => "note",
        };
        text.push_str(&format!(
            "{}: {word}: {} [{}]\n    {}\n",
            mistake.place, mistake.text, mistake.rule, mistake.hint
        ));
    }
    if !report.questions.is_empty() {
        text.push_str("\nPlease decide:\n");
    }
    for question in &report.questions {
        text.push_str(&format!("{}: {}\n", question.place, question.text));
        if question.controls.iter().all(|control| answers.text(&control.key).is_none()) {
            text.push_str(&format!("    default: {}\n", question.default));
        }
        for control in question.controls.iter().filter(|control| in_full || Answers::is_about_fencing(&control.key)) {
            let example = format!("add {}={}", control.key, if control.is_switch { "yes" } else { "ADDRESS" });
            text.push_str(&format!("    {}: {}\n", control.label, answers.text(&control.key).unwrap_or(&example)));
        }
    }
    if in_full && !report.lines.is_empty() {
        let total = |outcome: Outcome| format!("{} {}", report.lines_with(outcome).len(), outcome.name());
        let totals = [Outcome::Translated, Outcome::Changed, Outcome::NotTranslated].map(total);
        text.push_str(&format!("\n{}\n", totals.join(", ")));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_of_a_large_file_names_the_limit_of_the_import() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "# comment\n".repeat(30_000)).unwrap();
        let error = read_keepalived(NodeName("web1".into()), file.path().to_str().unwrap()).err().unwrap();
        assert!(format!("{error:?}").contains("is larger than 64 KiB"), "{error:?}");
    }
}
