//! A shared disk by iSCSI: a volume for one node at a time, which moves with its service and grows.

use lab::cluster::web_service;
use lab::network::iscsi::{self, PORTAL, TARGET, USER};
use lab::{Endpoint, Lab, wait_for};

use crate::{SOON, boot, ccs, pair};

const PAGE: &str = "curl -sf --max-time 3 http://10.77.0.100/";

/// Until the service answers with the page from the disk; its address and Apache start after the file system.
fn wait_page(lab: &Lab) {
    let page = || lab.sh(Endpoint::Client, PAGE).ok().filter(|done| done.stdout == "from the disk\n").map(drop);
    wait_for("the page from the disk", SOON, page).unwrap();
}

#[test]
fn service_keeps_its_volume_when_its_node_panics_and_the_volume_grows_online() {
    let cluster = boot(pair(&web_service("")), |lab| lab);
    let lab = &cluster.lab;
    let _server = iscsi::serve(lab, 600).unwrap();
    cluster.formed().unwrap();

    assert_eq!(ccs(&cluster, 1, &format!("--loginiscsi {PORTAL}")), format!("{TARGET}\n"));
    ccs(&cluster, 1, &format!("--loginiscsi {PORTAL} {TARGET} user={USER}"));
    let listed = ccs(&cluster, 1, "--lsstorage");
    let disks: Vec<&str> =
        listed.lines().filter_map(|line| line.trim().strip_prefix("disk: ")?.split(' ').next()).collect();
    assert!(disks.len() == 2 && disks[0] == disks[1], "{listed}");
    let volume = format!("--addvolume {} group=web size=300M mountpoint=/var/www/html service=web", disks[0]);
    let owner = wait_for("an owner", SOON, || cluster.owner(1, "web")).unwrap();
    lab.sh_ok(Endpoint::Host(owner), "echo from the disk >/var/www/html/index.html").unwrap();
    // The other node has the page of the package.
    ccs(&cluster, 1, &format!("{volume} accept=hidden-files"));

    // It starts anew on its volume, which has its files.
    let other = 3 - owner;
    wait_for("the volume to be mounted", SOON, || {
        lab.sh(Endpoint::Host(owner), "findmnt -t ext4 /var/www/html").ok()?.ok().then_some(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(owner)));
    wait_page(lab);

    lab.crash_kernel(owner).unwrap();
    cluster.wait_owner(other, "web", other, SOON).unwrap();
    wait_page(lab);
    ccs(&cluster, other, "--growvolume web/data 200M");
    let size = lab.sh_ok(Endpoint::Host(other), "df --output=size -m /var/www/html | tail -1").unwrap();
    assert!(size.trim().parse::<u64>().unwrap() > 400, "{size}");
    wait_page(lab);
    // Logged in at boot, and the group belongs to the other node.
    lab.power_on(owner).unwrap();
    assert_eq!(lab.state().unwrap().hosts[owner - 1].boots, 2, "{}", lab.events().unwrap());
    cluster.wait_members(owner, &[1, 2], SOON).unwrap();
    let back = ccs(&cluster, other, "--lsstorage");
    assert_eq!(back.matches("volume: web/data").count(), 2, "{back}");
    assert_eq!(back.matches(", active").count(), 1, "{back}");
}
