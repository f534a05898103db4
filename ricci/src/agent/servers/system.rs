//! Units, init scripts and listening sockets of this node, and the programs that the steps run.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use management::wire::servers::{Listener, Program};
use shared::sentence;

use super::config;
use crate::agent::problem::ApiError;
use node::process::{Ended, Run, capture};

/// For queries.
const QUERY_WAIT: Duration = Duration::from_secs(10);
const COUNT_WAIT: Duration = Duration::from_secs(100);
const STEP_WAIT: Duration = Duration::from_secs(3000);
const COPY_WAIT: Duration = Duration::from_secs(calls::COPY_S);
const SHARED_FILE_SYSTEMS: [&str; 7] = ["nfs", "nfs4", "cifs", "gfs2", "ocfs2", "ceph", "fuse.glusterfs"];

/// Runs a program that changes nothing, and accepts any exit code.
pub(in crate::agent) async fn query(program: &str, arguments: &[&str]) -> Result<Ended, ApiError> {
    Ok(capture(program, arguments, QUERY_WAIT).await?)
}

/// The output of a query that must succeed.
pub(in crate::agent) async fn output(program: &str, arguments: &[&str]) -> Result<String, ApiError> {
    let ended = query(program, arguments).await?;
    if ended.code == Some(0) { Ok(ended.stdout.trim().to_owned()) } else { Err(failure(program, &ended)) }
}

/// Runs a program with this input, and accepts any exit code. `password` is masked in its errors.
pub(in crate::agent) async fn feed(
    program: &str,
    arguments: &[&str],
    input: &str,
    password: &str,
) -> Result<Ended, ApiError> {
    let wait = if ["cp", "sync", "rm"].contains(&program) { COPY_WAIT } else { STEP_WAIT };
    let run = Run { program: Path::new(program), arguments, environment: &[], stdin: input.as_bytes(), wait };
    let ended = run.end().await?;
    let mask = |text: &str| if password.is_empty() { text.to_owned() } else { text.replace(password, "***") };
    Ok(Ended { stdout: mask(&ended.stdout), stderr: mask(&ended.stderr), ..ended })
}

/// Runs a program that must succeed.
pub(in crate::agent) async fn run(program: &str, arguments: &[&str]) -> Result<(), ApiError> {
    let ended = feed(program, arguments, "", "").await?;
    if ended.code == Some(0) { Ok(()) } else { Err(failure(program, &ended)) }
}

pub(super) fn failure(program: &str, ended: &Ended) -> ApiError {
    let is_routine = |line: &str| line.is_empty() || line.contains("[Note]") || line.contains(" LOG: ");
    let lines = ended.stderr.lines().chain(ended.stdout.lines()).map(str::trim).filter(|line| !is_routine(line));
    let output = lines.take(3).collect::<Vec<_>>().join("; ");
    ApiError::refused(sentence!("{program} ended with an error: {output}", program, output))
}

/// A unit that systemd can start, under its main name.
pub(super) async fn unit(name: &str) -> Result<Option<Program>, ApiError> {
    // systemctl would expand a pattern.
    if name.is_empty() || !name.chars().all(|letter| letter.is_ascii_alphanumeric() || ":-_.@\\".contains(letter)) {
        return Ok(None);
    }
    let shown = output("systemctl", &["show", "--property=Id,LoadState,ActiveState", "--", name]).await?;
    let value = |key: &str| shown.lines().find_map(|line| line.strip_prefix(key)).unwrap_or_default();
    if value("LoadState=") != "loaded" {
        return Ok(None);
    }
    let name = value("Id=").to_owned();
    let is_running = !matches!(value("ActiveState="), "inactive" | "failed");
    Ok(Some(Program { starts_at_boot: is_enabled(&name).await?, name, is_running }))
}

pub(super) async fn is_enabled(unit: &str) -> Result<bool, ApiError> {
    Ok(query("systemctl", &["is-enabled", "--", unit]).await?.stdout.trim() == "enabled")
}

pub(super) async fn property(unit: &str, name: &str) -> Result<String, ApiError> {
    output("systemctl", &["show", "--value", "--property", name, "--", unit]).await
}

/// systemd runs a script in /etc/init.d as a unit with the same name.
fn unit_of_script(path: &str) -> Option<String> {
    path.strip_prefix("/etc/init.d/").map(|name| format!("{name}.service"))
}

pub(super) async fn script(path: &str) -> Option<Program> {
    if !Path::new(path).is_file() {
        return None;
    }
    let unit = unit(&unit_of_script(path).unwrap_or_default()).await.ok().flatten();
    Some(Program { name: path.to_owned(), ..unit.unwrap_or_default() })
}

/// The sockets on a TCP port that do not belong to this unit or script.
pub(super) async fn other_listeners(port: u16, program: &str) -> Result<Vec<Listener>, ApiError> {
    let sockets = output("ss", &["-Hltnp", "sport", "=", &format!(":{port}")]).await?;
    let unit = unit_of_script(program).unwrap_or_else(|| program.to_owned());
    let is_own = |pid: Option<u32>| match pid {
        Some(pid) => {
            let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
            groups.split(['/', '\n']).any(|group| group == unit)
        }
        // The NFS server runs in the kernel.
        None => unit == "nfs-server.service",
    };
    Ok(sockets.lines().flat_map(read_socket).filter(|(_, pid)| !is_own(*pid)).map(|(listener, _)| listener).collect())
}

/// A line of ss, once for each address family, with the ID of a process.
fn read_socket(line: &str) -> Vec<(Listener, Option<u32>)> {
    let local = line.split_whitespace().nth(3).and_then(|local| local.rsplit_once(':'));
    let address = local.and_then(|(address, _)| address.split('%').next()).unwrap_or_default();
    let program = line.split('"').nth(1).unwrap_or("kernel");
    let pid = line.split_once(",pid=").and_then(|(_, rest)| rest.split(',').next()?.parse().ok());
    config::addresses(address).into_iter().map(|address| (Listener { address, program: program.into() }, pid)).collect()
}

/// The TCP ports that are in use at an address, with their programs.
pub(in crate::agent) async fn listeners(address: IpAddr) -> Result<Vec<(u16, String)>, ApiError> {
    let of_line = |line: &str| {
        let port = line.split_whitespace().nth(3)?.rsplit(':').next()?.parse().ok()?;
        let (found, _) = read_socket(line).into_iter().find(|(it, _)| config::covers(&[it.address], address))?;
        Some((port, found.program))
    };
    Ok(output("ss", &["-Hltnp"]).await?.lines().filter_map(of_line).collect())
}

pub(in crate::agent) async fn is_on_shared_file_system(path: &str) -> bool {
    let kind = query("findmnt", &["-nfo", "FSTYPE", "--target", path]).await;
    kind.is_ok_and(|ended| SHARED_FILE_SYSTEMS.contains(&ended.stdout.trim()))
}

/// The space that the files of a directory take. If they are too many to count in time, it is unknown: 0.
pub(in crate::agent) async fn used_bytes(directory: &str) -> u64 {
    let arguments = ["-sx", "--block-size=1", "--", directory];
    let ended = capture("du", &arguments, COUNT_WAIT).await;
    ended.ok().and_then(|ended| ended.stdout.split('\t').next()?.parse().ok()).unwrap_or_default()
}

/// On the file system that has this path, or would have it.
pub(in crate::agent) fn free_bytes(path: &Path) -> u64 {
    let found = path.ancestors().find_map(|path| rustix::fs::statvfs(path).ok());
    found.map_or(0, |about| about.f_bavail.saturating_mul(about.f_frsize))
}

pub(super) async fn user_id(user: &str) -> Result<Option<u32>, ApiError> {
    Ok(query("id", &["-u", "--", user]).await?.stdout.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_are_read_with_address_program_and_process() {
        let read = |line: &str| {
            let sockets = read_socket(line).into_iter();
            sockets.map(|(it, pid)| format!("{} {} {pid:?}", it.address, it.program)).collect::<Vec<_>>()
        };
        let apache = "LISTEN 0 511 *:80 *:* users:((\"apache2\",pid=71,fd=4),(\"apache2\",pid=70,fd=4))";
        assert_eq!(read(apache), ["0.0.0.0 apache2 Some(71)", ":: apache2 Some(71)"]);
        assert_eq!(read("LISTEN 0 64 [::]:2049 [::]:*"), [":: kernel None"]);
        assert_eq!(read("LISTEN 0 5 127.0.0.53%lo:53 0.0.0.0:*"), ["127.0.0.53 kernel None"]);
    }
}
