//! Logs in to iSCSI targets with open-iscsi: initiator name, failover settings and login at boot.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use machine::atomic_files::{self, FileError};
use management::setup::storage::Session;
use model::sentence;
use model::sentence::Sentence;

use super::{INITIATOR, multipath, portals, refused, report, run, run_systemctl};
use crate::http::problem::ApiError;

/// Where distributions store open-iscsi's target records.
const RECORDS: [&str; 2] = ["/etc/iscsi/nodes", "/var/lib/iscsi/nodes"];
/// The service that logs in at boot, on Debian and on Enterprise Linux.
const AT_BOOT: [&str; 2] = ["open-iscsi.service", "iscsi.service"];
/// After this time without a connection, I/O fails and the service is recovered. The default is two minutes.
const CONNECTION_LOST_S: &str = "20";
const PASSWORD: &str = "node.session.auth.password";

/// The targets of a portal.
pub(crate) async fn targets(portal: &str) -> Result<Vec<String>, ApiError> {
    let is_address = |c: char| c.is_ascii_alphanumeric() || ".-:[]".contains(c);
    if portal.is_empty() || portal.starts_with('-') || !portal.chars().all(is_address) {
        return Err(ApiError::bad_request(sentence!("“{portal}” is not an address", portal)));
    }
    run_systemctl(&["start", "iscsid"]).await?;
    let words = ["-m", "discovery", "-t", "sendtargets", "-o", "nonpersistent", "-p", portal];
    let mut targets = read_targets(&run("iscsiadm", &words).await?.stdout);
    targets.sort();
    targets.dedup();
    Ok(targets)
}

/// `10.0.0.3:3260,1 iqn.2026-01.org:disk`
fn read_targets(text: &str) -> Vec<String> {
    text.lines().filter_map(|line| line.split_whitespace().nth(1)).map(str::to_owned).collect()
}

pub(super) async fn log_in(
    portal: &str,
    target: &str,
    chap: Option<(String, String)>,
    new_initiator: bool,
) -> Result<Sentence, ApiError> {
    start_daemon(new_initiator).await?;
    let session = check_other_portals(portal, target).await?;
    // A second record for the same portal would log in twice at boot.
    let portal = session.as_ref().map_or(portal, |session| &session.portal);
    let record = ["-m", "node", "-T", target, "-p", portal];
    let is_new = run("iscsiadm", &record).await.is_err();
    let was_automatic = portals::at_boot(target).await.iter().any(|login| login.is_at(portal) == Some(true));
    let connected = async {
        write_settings(&record, target, chap).await?;
        if session.is_none() {
            run("iscsiadm", &[&record[..], &["--login"]].concat()).await?;
        }
        combine_paths(target).await
    };
    let maps = match connected.await {
        Ok(maps) => maps,
        Err(error) if session.is_some() => return Err(error),
        // The next boot must not make the login that has just been refused.
        Err(error) => {
            let _ = run("iscsiadm", &[&record[..], &["--logout"]].concat()).await;
            let manual = ["-o", "update", "-n", "node.startup", "-v", "manual"];
            let undo: &[&str] = if is_new { &["-o", "delete"] } else { &manual };
            if !was_automatic {
                let _ = run("iscsiadm", &[&record, undo].concat()).await;
            }
            return Err(error);
        }
    };
    enable_at_boot().await?;
    for map in maps {
        if multipath::queues(&map).await {
            return Ok(sentence!(
                "logged in to the iSCSI target {target}, but multipath will queue I/O instead of failing it \
                     if all paths to {map} are lost; set no_path_retry to fail",
                target,
                map
            ));
        }
    }
    Ok(sentence!("logged in to the iSCSI target {target}", target))
}

async fn start_daemon(new_initiator: bool) -> Result<(), ApiError> {
    let has_name =
        fs::read_to_string(INITIATOR).is_ok_and(|text| text.lines().any(|line| line.starts_with("InitiatorName=")));
    if new_initiator || !has_name {
        let name = run("iscsi-iname", &[]).await?.stdout;
        atomic_files::write_atomic(Path::new(INITIATOR), format!("InitiatorName={}\n", name.trim()).as_bytes(), 0o600)?;
        run_systemctl(&["restart", "iscsid"]).await?;
    }
    run_systemctl(&["start", "iscsid"]).await.map(drop)
}

/// Returns the session through this portal, if there is one. With another portal, multipath must take the disks first.
async fn check_other_portals(portal: &str, target: &str) -> Result<Option<Session>, ApiError> {
    let mut own = None;
    let mut has_other = false;
    for session in report::sessions().await?.into_iter().filter(|session| session.target == target) {
        if portals::is_same(&session, portal).await {
            own = Some(session);
        } else {
            has_other = true;
        }
    }
    if has_other {
        multipath::combine(&portals::disks(target).await).await?;
        return Ok(own);
    }
    for login in portals::at_boot(target).await {
        if !portals::is_same(&login, portal).await && !multipath::is_running().await {
            return Err(refused(&sentence!(
                "At boot, this node also logs in to the iSCSI target through {other}, and two paths to one \
                     target require multipath. Start multipathd, or remove the other path with: iscsiadm -m node \
                     -T {target} -p {other} -o delete",
                other = login.portal,
                target
            )));
        }
    }
    Ok(own)
}

async fn write_settings(record: &[&str], target: &str, chap: Option<(String, String)>) -> Result<(), ApiError> {
    run("iscsiadm", &[record, &["-o", "new"]].concat()).await?;
    let mut settings =
        vec![("node.startup", "automatic"), ("node.session.timeo.replacement_timeout", CONNECTION_LOST_S)];
    if let Some((user, _)) = &chap {
        settings.extend([("node.session.auth.authmethod", "CHAP"), ("node.session.auth.username", user)]);
    }
    for (name, value) in settings {
        run("iscsiadm", &[record, &["-o", "update", "-n", name, "-v", value]].concat()).await?;
    }
    chap.map_or(Ok(()), |(_, password)| write_password(target, &password))
}

/// Returns the maps of the disks. Many arrays have a target for each port, so any login can add a path to a known disk.
async fn combine_paths(target: &str) -> Result<BTreeSet<String>, ApiError> {
    let disks = portals::disks(target).await;
    run("udevadm", &["settle"]).await?;
    // A portal that is down now adds its path after the next boot.
    let has_more = portals::at_boot(target).await.len() > 1;
    let paths = disks.iter().map(|disk| multipath::paths(disk)).filter(|paths| has_more || paths.len() > 1);
    let paths = Vec::from_iter(paths.flatten().collect::<BTreeSet<_>>());
    if paths.iter().any(|path| multipath::map_of(path).is_none()) {
        multipath::combine(&paths).await?;
    }
    Ok(disks.iter().filter_map(|disk| multipath::map_of(disk)).collect())
}

async fn enable_at_boot() -> Result<(), ApiError> {
    let mut last = Ok(());
    for unit in AT_BOOT {
        last = run_systemctl(&["enable", unit]).await.map(drop);
        if last.is_ok() {
            break;
        }
    }
    last
}

/// Written to the record itself: on a command line, every user of the node could read it.
fn write_password(target: &str, password: &str) -> Result<(), ApiError> {
    if password.is_empty() || password.contains(['\n', '\r']) {
        return Err(ApiError::bad_request("enter the CHAP password of the target"));
    }
    let folders = RECORDS.iter().map(|folder| Path::new(folder).join(target)).filter(|folder| folder.is_dir());
    for record in folders.flat_map(|folder| files_below(&folder)) {
        let text =
            atomic_files::read(&record)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
        write_record(&record, &with_password(&text, password))?;
    }
    Ok(())
}

fn write_record(path: &Path, text: &str) -> Result<(), FileError> {
    atomic_files::write_atomic(path, text.as_bytes(), 0o600)
}

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    entries.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

fn with_password(record: &str, password: &str) -> String {
    let mut text = String::new();
    for line in record.lines().filter(|line| !line.starts_with(PASSWORD)) {
        if line.starts_with("# END RECORD") {
            text.push_str(&format!("{PASSWORD} = {password}\n"));
        }
        text.push_str(line);
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_replaces_the_one_in_the_record() {
        let record =
            "# BEGIN RECORD 2.1.8\nnode.session.auth.username = a\nnode.session.auth.password = old\n# END RECORD\n";
        let expected =
            "# BEGIN RECORD 2.1.8\nnode.session.auth.username = a\nnode.session.auth.password = new\n# END RECORD\n";
        assert_eq!(with_password(record, "new"), expected);
    }

    #[test]
    fn targets_are_read_from_discovery() {
        let text = "10.0.0.3:3260,1 iqn.2026-01.org:disk\n[fd00::3]:3260,1 iqn.2026-01.org:disk\n";
        assert_eq!(read_targets(text), ["iqn.2026-01.org:disk", "iqn.2026-01.org:disk"]);
    }
}
