//! luci's disk repeatedly fills up while users edit a cluster. Accepted changes are recorded, refused changes have no
//! effect, and no restart is needed.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use crate::fake::Fake;
use crate::support::program::{Program, User};
use crate::support::stage::stage;

const ROUNDS: usize = 20;
/// The free space varies in steps of this size, so that a different write fails each time.
const LEFT_STEP_BYTES: u64 = 12 * 1024;
/// Copies the state of luci to a small file system, which only this process and its children see, and starts luci
/// there.
const ON_SMALL_DISK: &str =
    "mount -t tmpfs -o size=6m,mode=700 none \"$0\" && cp -a \"$1\"/. \"$0\" && shift && exec \"$@\"";

/// Fills the disk, leaving the given number of bytes free.
fn fill(path: &Path, left: u64) {
    let mut file = File::create(path).expect("a file");
    let block = [0; 4096];
    while file.write_all(&block).is_ok() {}
    let length = file.metadata().expect("length").len();
    file.set_len(length.saturating_sub(left)).expect("shorter");
}

/// Adds a service; returns luci's message if it is refused.
async fn add_service(user: &User, name: &str) -> Result<(), String> {
    let page = "/clusters/alpha/add-service";
    let fields = [("name", name), ("autostart", "on"), ("recovery", "relocate")];
    let answer = user.submit(page, page, &fields).await;
    if answer.status().as_u16() == 303 { Ok(()) } else { Err(answer.text().await.unwrap_or_default()) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_loses_no_audit_entry_and_needs_no_restart() {
    let stage = stage(Fake::new(), &["node1", "node2"]).await;
    stage.luci.app.background.stop().await;
    stage.luci.app.repo.close().await;
    let disk = tempfile::tempdir().expect("folder");
    let (small, whole) = (disk.path().to_str().expect("text"), stage.luci.dir.path().to_str().expect("text"));
    let own_mounts = ["unshare", "--mount", "--map-root-user", "--", "sh", "-c", ON_SMALL_DISK, small, whole];
    let luci = Program::start(&own_mounts, disk.path()).await;
    let user = luci.log_in("anna", "correct horse").await;

    let filling = luci.file(&disk.path().join("filling"));
    let (mut accepted, mut refused) = (BTreeSet::new(), 0);
    for round in 0..ROUNDS {
        fill(&filling, LEFT_STEP_BYTES * u64::try_from(round).expect("small"));
        let name = format!("full{round}");
        if add_service(&user, &name).await.is_ok() {
            accepted.insert(name);
        } else {
            refused += 1;
        }
        std::fs::remove_file(&filling).expect("space again");
        let name = format!("free{round}");
        let mut added = add_service(&user, &name).await;
        // The first attempt may still fail as a result of the full disk.
        if added.is_err() {
            added = add_service(&user, &name).await;
        }
        added.unwrap_or_else(|page| panic!("round {round}: refused although there is space again: {page}"));
        accepted.insert(name);
    }
    assert!(refused > 0, "the disk was never full");

    let conf = stage.conf("node1");
    let in_force = model::conf::load(&conf).conf.expect("a configuration").services;
    let in_force: BTreeSet<String> = in_force.iter().map(|service| service.name.bare().to_owned()).collect();
    assert_eq!(in_force, accepted, "in force, and accepted");
    let (_, audit) = user.get("/audit").await;
    let missing: Vec<&String> = accepted.iter().filter(|name| !audit.contains(name.as_str())).collect();
    assert!(missing.is_empty(), "no audit entry: {missing:?}");
    assert_eq!(user.get("/api/v1/ready").await.0, 200);
}
