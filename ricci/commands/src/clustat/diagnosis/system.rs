//! Facts from the operating system: units, the packet filter, the interface, and disks that cannot be written.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use machine::process::stdout_or_empty;
use machine::systemd::systemctl;
use management::health::diagnosis::facts::{Firewall, OtherManager, Unit, Units, UnwritableFolder};
use node::hazards::LIMIT;
use rustix::fs::{FallocateFlags, Mode, OFlags};
use rustix::io::Errno;
use serde_json::Value;

use super::NodePaths;

/// corosync saves the number of each membership here, and exits if it cannot.
const COROSYNC_STATE: &str = "/var/lib/corosync";
/// corosync puts the buffers of each client here, and refuses clients if it cannot.
const SHARED_MEMORY: &str = "/dev/shm";
const BUFFERS_BYTES: u64 = 4 << 20;

pub(super) async fn units(places: &NodePaths) -> Units {
    if !places.systemd {
        return Units::default();
    }
    let (corosync, rgmanager, qdevice) = tokio::join!(unit("corosync"), unit("rgmanager"), unit("corosync-qdevice"));
    Units { corosync, rgmanager, qdevice }
}

pub(super) async fn other_manager() -> Option<OtherManager> {
    let found = super::within(node::other_managers::running).await??;
    Some(OtherManager { name: found.name.to_owned(), unit: found.unit.to_owned() })
}

async fn unit(name: &str) -> Unit {
    let properties = "--property=LoadState,ActiveState,SubState,Result,InvocationID";
    let shown = systemctl::stdout_or_empty(&["show", properties, name], LIMIT).await;
    let value = |key: &str| shown.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap_or("");
    match (value("LoadState"), value("ActiveState"), value("SubState")) {
        (_, "failed", _) | (_, _, "auto-restart") => Unit::Failed { log: first_error(value("InvocationID")).await },
        // rgmanager's unit pauses here before it restarts.
        (_, _, "stop-post") if value("Result") != "success" => {
            Unit::Failed { log: first_error(value("InvocationID")).await }
        }
        (_, "active" | "activating" | "reloading" | "deactivating", _) => Unit::Running,
        ("masked", ..) => Unit::Masked,
        _ => Unit::Stopped,
    }
}

/// Of one run of a unit. Later errors follow from the first.
async fn first_error(invocation: &str) -> String {
    let run = format!("_SYSTEMD_INVOCATION_ID={invocation}");
    let errors =
        stdout_or_empty("journalctl", &["--quiet", "--output=cat", "--priority=err", "--lines=5", &run], LIMIT).await;
    if let Some(error) = errors.lines().next() {
        return error.trim().to_owned();
    }
    // corosync reports errors in its configuration before its log is set up.
    stdout_or_empty("journalctl", &["--quiet", "--output=cat", "--lines=1", &run], LIMIT).await.trim().to_owned()
}

/// Also returns the UDP ports that its rules accept.
pub(super) async fn firewall(places: &NodePaths) -> (Option<Firewall>, Vec<RangeInclusive<u16>>) {
    if !places.systemd {
        return (None, Vec::new());
    }
    let (nftables, iptables) = tokio::join!(
        stdout_or_empty("nft", &["--json", "list", "ruleset"], LIMIT),
        stdout_or_empty("iptables", &["-S"], LIMIT)
    );
    let ruleset = serde_json::from_str(&nftables).unwrap_or_default();
    let chains = dropping_chains(&ruleset);
    let firewall = if chains.iter().any(|chain| chain.iter().any(|word| word == "firewalld")) {
        Some(Firewall::Firewalld)
    } else if iptables.contains("-j ufw-before-input") && iptables.contains("-P INPUT DROP") {
        Some(Firewall::Ufw)
    } else if ["-P INPUT DROP", "-j DROP", "-j REJECT"].iter().any(|rule| iptables.contains(rule)) {
        Some(Firewall::Iptables)
    } else {
        (!chains.is_empty()).then_some(Firewall::Nftables { chains })
    };
    (firewall, accepted_ports(&ruleset, &iptables))
}

/// Only single ports and ranges, as the advice of the diagnosis opens them.
fn accepted_ports(ruleset: &Value, iptables: &str) -> Vec<RangeInclusive<u16>> {
    let port = |value: &Value| u16::try_from(value.as_u64()?).ok();
    let of_statement = |statement: &Value| {
        let left = &statement["match"]["left"]["payload"];
        let right = &statement["match"]["right"];
        let (first, last) = right.get("range").map_or((right, right), |range| (&range[0], &range[1]));
        (left["protocol"] == "udp" && left["field"] == "dport").then_some(port(first)?..=port(last)?)
    };
    let rules = ruleset["nftables"].as_array().into_iter().flatten().filter_map(|it| it["rule"]["expr"].as_array());
    let accepting = rules.filter(|rule| rule.iter().any(|statement| statement.get("accept").is_some()));
    let of_line = |line: &str| {
        let ports = line.split_once(" -p udp ")?.1.split_once("--dport ")?.1.strip_suffix(" -j ACCEPT")?;
        let (first, last) = ports.split_once(':').unwrap_or((ports, ports));
        Some(first.parse().ok()?..=last.parse().ok()?)
    };
    accepting.flatten().filter_map(of_statement).chain(iptables.lines().filter_map(of_line)).collect()
}

/// The last lines of corosync-qdevice, which repeats its error at each attempt.
pub(super) async fn qdevice_log() -> Vec<String> {
    let options = ["--quiet", "--boot", "--output=cat", "--lines=2", "_SYSTEMD_UNIT=corosync-qdevice.service"];
    stdout_or_empty("journalctl", &options, LIMIT).await.lines().map(str::to_owned).collect()
}

/// The input chains of those tables that drop or reject anything, from libnftables-json(5).
fn dropping_chains(ruleset: &Value) -> Vec<Vec<String>> {
    let all =
        |kind: &'static str| ruleset["nftables"].as_array().into_iter().flatten().filter_map(move |it| it.get(kind));
    let is_drop = |statement: &Value| statement.get("drop").is_some() || statement.get("reject").is_some();
    let drops = |chain: &Value| {
        let mut rules = all("rule").filter(|rule| rule["family"] == chain["family"] && rule["table"] == chain["table"]);
        chain["policy"] == "drop"
            || rules.any(|rule| rule["expr"].as_array().is_some_and(|all| all.iter().any(is_drop)))
    };
    let name =
        |chain: &Value| ["family", "table", "name"].map(|key| chain[key].as_str().unwrap_or("").to_owned()).to_vec();
    all("chain").filter(|chain| chain["hook"] == "input" && drops(chain)).map(name).collect()
}

pub(super) async fn unwritable(places: &NodePaths) -> Option<UnwritableFolder> {
    let mut folders = vec![places.state_dir.clone(), places.corosync_dir.clone()];
    folders.extend(places.conf.parent().map(Path::to_owned));
    folders.splice(0..0, places.systemd.then(|| PathBuf::from(COROSYNC_STATE)));
    folders.extend(places.systemd.then(|| PathBuf::from(SHARED_MEMORY)));
    let refused = move || {
        folders.into_iter().find_map(|folder| match try_to_write(&folder) {
            Err(error @ (Errno::ROFS | Errno::NOSPC | Errno::DQUOT)) => Some((folder, error != Errno::ROFS)),
            _ => None,
        })
    };
    let (folder, full) = super::within(refused).await??;
    let folder = folder.display().to_string();
    let mounts = stdout_or_empty("findmnt", &["--noheadings", "--output=TARGET", "--target", &folder], LIMIT).await;
    let mount_point = mounts.lines().last().unwrap_or(&folder).to_owned();
    Some(UnwritableFolder { folder, mount_point, full })
}

/// The file has no name and leaves no trace.
fn try_to_write(folder: &Path) -> Result<(), Errno> {
    let file = rustix::fs::open(folder, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::RUSR)?;
    if folder == Path::new(SHARED_MEMORY) {
        return rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, BUFFERS_BYTES);
    }
    rustix::io::write(&file, &[0; 4096]).map(drop)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn accepted_udp_ports_are_read_from_both_programs() {
        let rule = |protocol, right, verdict: &str| json!({"rule": {"expr": [{"match": {"left": {"payload": {"protocol": protocol, "field": "dport"}}, "right": right}}, {verdict: null}]}});
        let ruleset = json!({"nftables": [
            rule("udp", json!({"range": [1, 3]}), "accept"),
            rule("udp", json!(4), "accept"),
            rule("udp", json!(5), "drop"),
            rule("tcp", json!(6), "accept"),
        ]});
        let iptables = "-A INPUT -p udp -m udp --dport 7:8 -j ACCEPT\n-A INPUT -p udp -m udp --dport 9 -j DROP\n";
        assert_eq!(accepted_ports(&ruleset, iptables), [1..=3, 4..=4, 7..=8]);
    }

    #[test]
    fn only_input_chains_of_tables_that_drop_count_as_a_firewall() {
        let chain = |table, hook, policy| json!({"chain": {"family": "inet", "table": table, "name": hook, "hook": hook, "policy": policy}});
        let ruleset = json!({"nftables": [
            chain("open", "input", "accept"),
            chain("open", "forward", "drop"),
            chain("closed", "input", "drop"),
            chain("picky", "input", "accept"),
            {"rule": {"family": "inet", "table": "picky", "chain": "other", "expr": [{"counter": 0}, {"drop": null}]}},
        ]});
        assert_eq!(dropping_chains(&ruleset), [["inet", "closed", "input"], ["inet", "picky", "input"]]);
        assert!(dropping_chains(&Value::Null).is_empty());
    }
}
