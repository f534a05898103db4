//! Units and init scripts of this node, and the programs that the steps run.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use machine::atomic_files::FileError;
use machine::process::{ProgramOutput, Run, capture};
use machine::systemd::{Bus, BusError, Server, systemctl, unit_of_script};
use management::wire::servers::Program;
use model::agents::mapping::unit_name;
use model::sentence;
use node::folders::mount_points;
use rgmanager::resources::without_cluster;

use crate::http::problem::ApiError;

/// For queries.
pub(crate) const QUERY_WAIT: Duration = Duration::from_secs(10);
const COUNT_WAIT: Duration = Duration::from_secs(100);
const STEP_WAIT: Duration = Duration::from_secs(3000);
const COPY_WAIT: Duration = Duration::from_secs(calls::COPY_S);

/// Runs a program that changes nothing, and accepts any exit code.
pub(crate) async fn query(program: &str, arguments: &[&str]) -> Result<ProgramOutput, ApiError> {
    Ok(capture(program, arguments, QUERY_WAIT).await?)
}

/// The output of a query that must succeed.
pub(crate) async fn output(program: &str, arguments: &[&str]) -> Result<String, ApiError> {
    let ended = query(program, arguments).await?;
    if ended.is_success() { Ok(ended.stdout.trim().to_owned()) } else { Err(failure(program, &ended)) }
}

/// Runs a program with this input, and accepts any exit code. `password` is masked in its errors.
pub(crate) async fn feed(
    program: &str,
    arguments: &[&str],
    input: &str,
    password: &str,
) -> Result<ProgramOutput, ApiError> {
    let wait = if ["cp", "sync", "rm"].contains(&program) { COPY_WAIT } else { STEP_WAIT };
    let run = Run { program: Path::new(program), arguments, environment: &[], stdin: input.as_bytes(), wait };
    let ended = run.end().await?;
    let mask = |text: &str| if password.is_empty() { text.to_owned() } else { text.replace(password, "***") };
    Ok(ProgramOutput { stdout: mask(&ended.stdout), stderr: mask(&ended.stderr), ..ended })
}

/// Runs a program that must succeed.
pub(crate) async fn run(program: &str, arguments: &[&str]) -> Result<(), ApiError> {
    let ended = feed(program, arguments, "", "").await?;
    if ended.is_success() { Ok(()) } else { Err(failure(program, &ended)) }
}

/// Gives systemd a command that must succeed.
pub(crate) async fn run_systemctl(arguments: &[&str]) -> Result<(), ApiError> {
    let ended = systemctl::run(arguments, STEP_WAIT).await?;
    if ended.is_success() { Ok(()) } else { Err(failure(systemctl::NAME, &ended)) }
}

pub(crate) fn failure(program: &str, ended: &ProgramOutput) -> ApiError {
    let is_routine = |line: &str| line.is_empty() || line.contains("[Note]") || line.contains(" LOG: ");
    let lines = ended.stderr.lines().chain(ended.stdout.lines()).map(str::trim).filter(|line| !is_routine(line));
    let output = lines.take(3).collect::<Vec<_>>().join("; ");
    ApiError::refused(sentence!("{program} ended with an error: {output}", program, output))
}

impl From<BusError> for ApiError {
    fn from(error: BusError) -> Self {
        Self::refused(sentence!(
            "{program} ended with an error: {output}",
            program = "systemd",
            output = error.to_string()
        ))
    }
}

/// The server of a unit or an installed script, if systemd can start it.
pub(crate) async fn server(program: &str) -> Result<Option<Server>, ApiError> {
    let name = unit_of_script(program).unwrap_or_else(|| program.to_owned());
    // systemctl would expand a pattern.
    if name.is_empty() || !name.chars().all(|letter| letter.is_ascii_alphanumeric() || ":-_.@\\".contains(letter)) {
        return Ok(None);
    }
    let server = Box::pin(Server::read(&mut Bus::default(), &unit_name(&name))).await?;
    Ok(Some(server).filter(|server| server.main().load == "loaded"))
}

/// A unit that systemd can start, under its main name.
pub(crate) async fn unit(name: &str) -> Result<Option<Program>, ApiError> {
    let Some(server) = server(name).await? else { return Ok(None) };
    let starts_at_boot = Box::pin(server.boot_start(&mut Bus::default())).await?.is_some();
    Ok(Some(Program { name: server.main().id.clone(), starts_at_boot, is_running: server.is_present(false) }))
}

/// Disables the unit at boot, and stops its whole server.
pub(crate) async fn take_from_systemd(unit: &str, is_guarded: bool) -> Result<(), ApiError> {
    // `systemctl disable` also deletes the aliases that other units need, and the link to a unit file elsewhere.
    let server = Box::pin(Server::read(&mut Bus::default(), unit)).await?;
    let names = server.main().names.iter().filter(|name| is_guarded || *name == unit);
    let paths = names.map(|name| Path::new("/etc/systemd/system").join(name));
    let links: Vec<_> = paths.filter_map(|path| Some((std::fs::read_link(&path).ok()?, path))).collect();
    let disabled = run_systemctl(&["disable", "--no-reload", "--", unit]).await;
    for (target, link) in links.iter().filter(|(_, link)| !link.is_symlink()) {
        std::os::unix::fs::symlink(target, link).map_err(failed("write", link))?;
    }
    disabled?;
    // It also disables the units in `Also=`, and the cluster starts only the enabled ones.
    for part in server.units()[1..].iter().filter(|part| is_guarded && part.file_state == "enabled") {
        run_systemctl(&["enable", "--no-reload", "--", &part.id]).await?;
    }
    run_systemctl(&["daemon-reload"]).await?;
    let stopped = Box::pin(without_cluster::stop_server(unit)).await;
    stopped.map_err(|why| ApiError::refused(sentence!("{unit} did not stop: {why}", unit, why)))
}

pub(crate) async fn is_enabled(unit: &str) -> Result<bool, ApiError> {
    Ok(systemctl::run(&["is-enabled", "--", unit], QUERY_WAIT).await?.stdout.trim() == "enabled")
}

pub(crate) async fn property(unit: &str, name: &str) -> Result<String, ApiError> {
    let ended = systemctl::run(&["show", "--value", "--property", name, "--", unit], QUERY_WAIT).await?;
    if ended.is_success() { Ok(ended.stdout.trim().to_owned()) } else { Err(failure(systemctl::NAME, &ended)) }
}

pub(crate) async fn script(path: &str) -> Option<Program> {
    if !Path::new(path).metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0) {
        return None;
    }
    let unit = unit(path).await.ok().flatten();
    Some(Program { name: path.to_owned(), ..unit.unwrap_or_default() })
}

pub(crate) async fn is_on_shared_file_system(path: &str) -> bool {
    let kind = query("findmnt", &["-nfo", "FSTYPE", "--target", path]).await;
    kind.is_ok_and(|ended| mount_points::SHARED_FILE_SYSTEMS.contains(&ended.stdout.trim()))
}

/// The space that the files of a directory take. If they are too many to count in time, it is unknown: 0.
pub(crate) async fn used_bytes(directory: &str) -> u64 {
    let arguments = ["-sx", "--block-size=1", "--", directory];
    let ended = capture("du", &arguments, COUNT_WAIT).await;
    ended.ok().and_then(|ended| ended.stdout.split('\t').next()?.parse().ok()).unwrap_or_default()
}

/// On the file system that has this path, or would have it.
pub(crate) fn free_bytes(path: &Path) -> u64 {
    let found = path.ancestors().find_map(|path| rustix::fs::statvfs(path).ok());
    found.map_or(0, |about| about.f_bavail.saturating_mul(about.f_frsize))
}

pub(crate) async fn user_id(user: &str) -> Result<Option<u32>, ApiError> {
    Ok(query("id", &["-u", "--", user]).await?.stdout.trim().parse().ok())
}

pub(crate) fn failed(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
    let path = path.to_owned();
    move |source| FileError { doing, path, source }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    #[tokio::test]
    async fn script_is_found_only_if_it_is_executable() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (mode, is_found) in [(0o644, false), (0o755, true)] {
            std::fs::set_permissions(file.path(), std::fs::Permissions::from_mode(mode)).unwrap();
            assert_eq!(super::script(file.path().to_str().unwrap()).await.is_some(), is_found, "{mode:o}");
        }
    }
}
