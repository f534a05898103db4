//! An iSCSI server with one disk, at the address of the lab's client.

use std::fs::File;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::{BackgroundCommand, Endpoint, Lab, wait_for};

pub const PORTAL: &str = "10.77.0.200";
pub const TARGET: &str = "iqn.2026-01.com.example:disk";
pub const USER: &str = "lab";
pub const PASSWORD: &str = "canary-7kTw";

const OFFER: &str = r#"
tgtadm --lld iscsi --op new --mode target --tid 1 -T "$1"
tgtadm --lld iscsi --op new --mode logicalunit --tid 1 --lun 1 -b "$2"
tgtadm --lld iscsi --op new --mode account --user "$3" --password "$4"
tgtadm --lld iscsi --op bind --mode account --tid 1 --user "$3"
tgtadm --lld iscsi --op bind --mode target --tid 1 -I ALL
"#;

/// The server runs until the result is dropped.
pub fn serve(lab: &Lab, size_mb: u64) -> Result<BackgroundCommand> {
    let disk = lab.folder().join("iscsi-disk");
    File::create(&disk)?.set_len(size_mb << 20)?;
    let words = ["tgtd", "-f", "--iscsi", &format!("portal={PORTAL}:3260")];
    let server = lab.spawn(Endpoint::Client, &words, &lab.folder().join("tgtd.log"))?;
    let responds = || lab.sh_ok(Endpoint::Client, "tgtadm --op show --mode sys").ok();
    wait_for("the iSCSI server", Duration::from_secs(60), responds)?;
    let offered =
        lab.exec(Endpoint::Client, &["sh", "-euc", OFFER, "sh", TARGET, &disk.to_string_lossy(), USER, PASSWORD])?;
    ensure!(offered.ok(), "{offered:?}");
    Ok(server)
}
