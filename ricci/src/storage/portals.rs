//! The portals through which this node reaches an iSCSI target, and the disks behind them.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use management::setup::storage::{Session, split_portal};

use super::claims::{entries, value};
use super::run;

const NAME_WAIT: Duration = Duration::from_secs(5);
/// The kernel creates the block devices of a session after the login has returned.
const DISK_WAIT: Duration = Duration::from_secs(20);
const DISK_POLL: Duration = Duration::from_millis(100);

/// Whether two ways to write a portal lead to the same one.
pub(super) async fn is_same(session: &Session, portal: &str) -> bool {
    match session.is_at(portal) {
        Some(is_same) => is_same,
        None => !addresses(&session.portal).await.is_disjoint(&addresses(portal).await),
    }
}

async fn addresses(portal: &str) -> BTreeSet<SocketAddr> {
    let found = tokio::time::timeout(NAME_WAIT, tokio::net::lookup_host(split_portal(portal))).await;
    found.into_iter().flatten().flatten().collect()
}

/// The logins to a target that the next boot makes.
pub(super) async fn at_boot(target: &str) -> Vec<Session> {
    let records = run("iscsiadm", &["-m", "node", "-T", target, "-o", "show"]).await;
    records.map(|ended| read_automatic(&ended.stdout)).unwrap_or_default()
}

fn read_automatic(records: &str) -> Vec<Session> {
    let automatic = |record: &str| {
        let value = |name: &str| record.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(" = "));
        let host = value("node.conn[0].address")?;
        let port = value("node.conn[0].port")?;
        let portal = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let is_automatic = ["node.startup", "node.conn[0].startup"].map(value).contains(&Some("automatic"));
        is_automatic.then_some(Session { portal, target: value("node.name")?.to_owned() })
    };
    records.split("# END RECORD").filter_map(automatic).collect()
}

/// The disks of all sessions with a target, by their folders in sysfs.
pub(super) async fn disks(target: &str) -> Vec<PathBuf> {
    let sessions = entries("/sys/class/iscsi_session");
    let sessions = sessions.filter(|session| value(session.join("targetname")).as_deref() == Some(target));
    let units = sessions.flat_map(|session| entries(session.join("device"))).flat_map(entries);
    // Type 0 is a disk.
    let units: Vec<PathBuf> = units.filter(|unit| value(unit.join("type")).as_deref() == Some("0")).collect();
    let blocks = || units.iter().flat_map(|unit| entries(unit.join("block"))).collect::<Vec<_>>();
    let begun = Instant::now();
    while blocks().len() < units.len() && begun.elapsed() < DISK_WAIT {
        tokio::time::sleep(DISK_POLL).await;
    }
    blocks()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_automatic_records_log_in_at_boot() {
        let record = |address: &str, startup: &str| {
            format!(
                "# BEGIN RECORD 2.1.8\nnode.name = iqn.a:b\nnode.startup = {startup}\nnode.conn[0].address = {address}\n\
                 node.conn[0].port = 3260\nnode.conn[0].startup = manual\n# END RECORD\n"
            )
        };
        let records = record("10.0.0.3", "manual") + &record("fd00::3", "automatic");
        assert_eq!(read_automatic(&records), [Session { portal: "[fd00::3]:3260".into(), target: "iqn.a:b".into() }]);
    }

    #[tokio::test]
    async fn name_and_address_can_be_the_same_portal() {
        let session = Session { portal: "127.0.0.1:3260".into(), target: "iqn.a:b".into() };
        assert!(is_same(&session, "localhost").await);
        assert!(!is_same(&session, "localhost:3261").await);
    }
}
