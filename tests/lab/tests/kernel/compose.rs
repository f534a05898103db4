//! A Compose application on a replicated folder, on two nodes without a fence device. The browser's tests have the
//! same story with IPMI.

use anyhow::Context;
use lab::cluster::{ClusterOptions, Fencing};
use lab::shop::{self, ADDRESS, DIRECTORY, Shop};
use lab::{Endpoint, wait_for};

use crate::{SOON, boot_with, ccs, pair, try_ccs_within};

#[test]
#[ignore = "over ten minutes; `cargo xtask test --all` runs it"]
fn application_loses_no_order_with_watchdogs_and_a_witness() {
    let mut options = ClusterOptions { fencing: Fencing::Absent, ..pair("") };
    // Heartbeats take much of an emulated processor.
    options.fence_daemon += " fast_detection=\"0\"";
    options.files.push(("/etc/modules-load.d/watchdog.conf".to_owned(), "i6300esb\n".to_owned(), 0o644));
    // An emulated debug build needs a tenth of the processor to renew its lease. Beside Docker it would get 2 %.
    let weight = "[Service]\nCPUWeight=1000\n".to_owned();
    options.files.push(("/etc/systemd/system/rgmanager.service.d/weight.conf".to_owned(), weight, 0o644));
    let cluster = boot_with(options, |lab| shop::on_kernels(lab.with_console()).unwrap());
    let shop = Shop { lab: &cluster.lab, limit: 3 * SOON };
    let witness = "cluster-witness setup; HOME=/root ccs -h node1 -p westos --setwitness luci";
    let done = cluster.lab.exec_within(SOON, Endpoint::Luci, &["sh", "-ec", witness]).unwrap();
    assert!(done.ok(), "{done:?}");
    ccs(&cluster, 1, "--addwatchdog timeout=20 softdog_in_vm=1");
    let is_armed = || cluster.status(1).filter(|it| it.nodes.iter().all(|node| node.watchdog.is_some()));
    wait_for("armed watchdogs", SOON, is_armed).unwrap();
    shop.explained(shop.start_by_hand(1)).unwrap();
    let add = format!("--addapp shop directory={DIRECTORY} address={ADDRESS}/24 size=100M");
    let added = try_ccs_within(&cluster, 1, &add, shop.limit);
    shop.explained(added.ok().then_some(()).with_context(|| format!("{added:?}"))).unwrap();
    println!("{}", shop.explained(shop.survive()).unwrap());
}
