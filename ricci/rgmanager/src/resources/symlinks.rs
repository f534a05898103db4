//! The link that the agent `symlink` creates outlasts a crash of its node. cron, for one, would follow it at the next
//! boot while another node has the service. Called by `agents`, this keeps a rule of tmpfiles.d(5) that removes the link
//! early in each boot.

use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::atomic_files::{self, FileError, off_loop};

use super::agents::instance;
use super::run::{RunSpec, Runner};

const FOLDER: &str = "/etc/tmpfiles.d";
/// The link may be on a file system that does not respond.
const DISK_WAIT: Duration = Duration::from_secs(5);

/// The path of a rule is a glob pattern, in a word that may contain escapes and specifiers.
fn escaped(text: &str, special: &str) -> String {
    let letter = |it: char| match it {
        '%' => "%%".to_owned(),
        '"' => "\\\"".to_owned(),
        '\\' if special.contains(it) => r"\\\\".to_owned(),
        '\\' => r"\\".to_owned(),
        _ if special.contains(it) => format!(r"\\{it}"),
        _ => it.to_string(),
    };
    text.chars().map(letter).collect()
}

/// With a `suffix`, the agent has moved the original file away, and a stop would put it back.
fn rules(link: &str, suffix: Option<&String>) -> String {
    let remove = format!("r! \"{}\"\n", escaped(link, r"*?[]{}\"));
    let plain = escaped(link, "");
    let restore = suffix.map(|suffix| format!("C! \"{plain}\" - - - - {plain}{}\n", escaped(suffix, "")));
    format!(
        "# Written by rgmanager: only the node that runs the service has this link.\n{remove}{}",
        restore.unwrap_or_default()
    )
}

fn write(file: &Path, rules: Option<String>) -> Result<(), FileError> {
    let Some(rules) = rules else { return atomic_files::remove(file).map(drop) };
    if atomic_files::read(file)?.as_deref() == Some(rules.as_bytes()) {
        return Ok(());
    }
    atomic_files::create_folder(Path::new(FOLDER), 0o755)?;
    atomic_files::write_atomic(file, rules.as_bytes(), 0o644)
}

/// Keeps the rule while the link exists. `is_due`: the agent is about to create it. A file that is not this link never
/// gets a rule.
pub(super) async fn follow(spec: &RunSpec, is_due: bool) {
    let is_link =
        matches!(&spec.runner, Runner::Ocf { provider, kind } if provider == "heartbeat" && kind == "symlink");
    let parameter =
        |name: &str| spec.parameters.get(name).filter(|it| !it.is_empty() && !it.contains(char::is_control));
    let Some((link, target)) = parameter("link").zip(parameter("target")).filter(|_| is_link) else { return };
    let file = Path::new(FOLDER).join(format!("rgmanager-{}.conf", instance(&spec.instance, &spec.resource)));
    let rules = rules(link, parameter("backup_suffix"));
    let link = PathBuf::from(link);
    let target = PathBuf::from(target);
    let written = off_loop(move || {
        let exists = link
            .read_link()
            .is_ok_and(|to| to == target || atomic_files::resolved(&link) == atomic_files::resolved(&target));
        let is_free = link.symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound);
        write(&file, (link.is_absolute() && (exists || (is_due && is_free))).then_some(rules))
    });
    if let Ok(Err(error)) = tokio::time::timeout(DISK_WAIT, written).await {
        tracing::warn!("{} {}: {}", spec.service, spec.resource, model::chain(&error));
    }
}
