//! The agent of `<drbd>` checks the version of the module before a start is needed. Files stand in for the module.

use crate::offline;

/// Arguments: the agent, the text of /proc/drbd, the version that modinfo reports.
const SCRIPT: &str = r#"export OCF_ROOT=/usr/lib/ocf OCF_RESKEY_resource=r0 HA_LOGFACILITY=none PATH=$PWD:$PATH
printf '#!/bin/sh\necho fencing resource-and-stonith fence-peer none\n' >drbdadm
printf '#!/bin/sh\necho %s; [ -n "%s" ]\n' "$3" "$3" >modinfo
chmod +x drbdadm modinfo
[ -z "$2" ] || echo "$2" >loaded
sed "s,/proc/drbd,$PWD/loaded,g" "$1" >agent
exec sh agent validate-all"#;

#[test]
fn validation_fails_with_drbd_9_whether_it_is_loaded_or_only_installed() {
    for (loaded, installed, fault) in [
        ("version: 8.4.11 (api:1/proto:86-101)", "8.4.11", None),
        ("", "8.4.11", None),
        // It is built into the kernel.
        ("version: 8.4.11 (api:1/proto:86-101)", "", None),
        ("version: 9.2.0 (api:2/proto:86-121)", "8.4.11", Some("DRBD 9.2.0")),
        ("version: 8.4.11 (api:1/proto:86-101)", "9.2.12", None),
        ("", "9.2.12", Some("DRBD 9.2.12")),
        ("", "", Some("no module drbd")),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let agent = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/agents/drbd");
        let mut shell = offline::command("sh");
        let ended = shell.args(["-ec", SCRIPT, "sh", agent, loaded, installed]).current_dir(&folder).output().unwrap();
        let reason = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(if fault.is_some() { 5 } else { 0 }), "{loaded} {installed}: {reason}");
        assert!(reason.contains(fault.unwrap_or_default()), "{reason}");
    }
}
