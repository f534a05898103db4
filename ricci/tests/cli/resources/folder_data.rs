//! What is read from the superblocks that e2fsprogs writes, and the entries of a folder.

use std::process::Command;

use management::setup::folders::contents::{COPYING, SUPERBLOCK, WORK};
use management::setup::folders::{Contents, DataState, parse_size, render};
use model::conf::load;

#[test]
fn receipt_ends_with_the_next_mount_and_damage_is_not_emptiness() {
    let disk = tempfile::NamedTempFile::new().unwrap();
    let after = |script: &str| {
        let script = format!("PATH=$PATH:/usr/sbin; field() {{ debugfs -w -R \"ssv $*\" $0; }}; {script}");
        let done = Command::new("sh").args(["-ec", &script]).arg(disk.path()).output().unwrap();
        assert!(done.status.success(), "{done:?}");
        Contents::read(&std::fs::read(disk.path()).unwrap()[SUPERBLOCK])
    };
    let new = after(&format!("mkfs.ext4 -q -U 01234567-89ab-cdef-0123-456789abcdef -L {COPYING} $0 4M"));
    assert_eq!((new.state, new.id.as_str()), (DataState::Partial, "0123456789abcdef0123456789abcdef"));
    assert_eq!(after("field last_mounted /srv/shop").state, DataState::Served);
    assert_eq!(after(&format!("e2label $0 ''; field last_mounted {WORK}; field mnt_count 1")).state, DataState::Filled);
    let served = after("field mnt_count 2");
    assert!(!served.may_free(None) && !served.state.may_fill() && served.may_free(Some(&served)));
    assert!(after(&format!("e2label $0 {}", served.receipt(DataState::Copied))).may_free(None));
    for mount in ["field mnt_count 3", "field mnt_count 2; field mtime 20300101"] {
        assert!(!after(mount).may_free(Some(&served)), "{mount}");
    }
    for damage in ["field state 2", "dd if=/dev/zero of=$0 bs=1k seek=1 count=1 conv=notrunc"] {
        let damaged = after(damage);
        assert!(damaged.state == DataState::Unreadable && !damaged.may_free(None), "{damage}");
    }
}

#[test]
fn sizes_are_read_as_people_write_them() {
    for (text, size_mb) in [("20 GiB", 20_480), ("1.5T", 1_572_864), ("0,5 gb", 512), ("“64Mi”", 64), ("2", 2048)] {
        assert_eq!(parse_size(text).ok(), Some(size_mb), "{text}");
    }
    for (text, why) in
        [("1,500M", "with the unit"), ("20 GX", "with the unit"), ("31M", "at least"), ("2000T", "cannot be larger")]
    {
        assert!(parse_size(text).is_err_and(|invalid| invalid.text.to_string().contains(why)), "{text}");
    }
}

#[test]
fn copy_to_a_new_disk_is_not_held_to_the_default_rate_of_drbd() {
    let host = |id| serde_json::json!({"hostname": format!("node{id}"), "address": format!("192.0.2.{id}"), "disk": "/dev/a/b"});
    let definition = serde_json::json!({"resource": "shop", "minor": 0, "port": 7788, "hosts": [host(1), host(2)]});
    let file = render(&serde_json::from_value(definition).unwrap(), "/srv/shop", "secret").unwrap();
    assert!(file.contains("c-max-rate 2G;"), "{file}");
}

#[test]
fn mount_must_not_hide_the_cluster() {
    let is_refused = |path: &str| {
        let service = format!("<service name='s'><fs name='x' device='/dev/sdb' mountpoint='{path}'/></service>");
        let findings = load(&format!("<cluster name='c' config_version='1'><rm>{service}</rm></cluster>")).findings;
        findings.iter().any(|finding| finding.rule == "mount-point-system")
    };
    for path in ["/etc", "/usr/sbin", "/etc/corosync/", "/var/lib/ricci", "/var/run", "/var/lib", "/etc//cluster"] {
        assert!(is_refused(path), "{path}");
    }
    for path in ["/etc/nginx", "/var/lib/mysql", "/usr/local", "/usr/sap", "/var/lib/cluster-data"] {
        assert!(!is_refused(path), "{path}");
    }
}

#[test]
fn node_overwrites_and_frees_a_folder_only_with_a_receipt() {
    let (folder, mut command) = (tempfile::tempdir().unwrap(), Command::new("unshare"));
    command.args(["--net", "--mount-proc", "--pid", "--fork", "bash", "-c", include_str!("folder_steps.sh"), "steps"]);
    let done = command.arg(env!("CARGO_BIN_EXE_ricci")).current_dir(folder.path()).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}
