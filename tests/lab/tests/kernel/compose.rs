//! A Compose application on a replicated folder, on two nodes without a fence device. The browser's tests have the
//! same story with IPMI.

use anyhow::Context;
use lab::cluster::{ClusterOptions, FIRST_DAEMON, Fencing, OLD_DAEMON, released_daemon};
use lab::loop_folder::unpack_release;
use lab::shop::{self, ADDRESS, DIRECTORY, Shop};
use lab::{Endpoint, wait_for};

use crate::{SOON, boot_with, calm_pair, ccs, pair, try_ccs_within};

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
    ccs(&cluster, 1, "--addwatchdog timeout=20");
    let is_armed = || cluster.status(1).filter(|it| it.nodes.iter().all(|node| node.watchdog.is_some()));
    wait_for("armed watchdogs", SOON, is_armed).unwrap();
    shop.explained(shop.start_by_hand(1)).unwrap();
    let add = format!("--addapp shop directory={DIRECTORY} address={ADDRESS}/24 size=100M");
    let added = try_ccs_within(&cluster, 1, &add, shop.limit);
    shop.explained(added.ok().then_some(()).with_context(|| format!("{added:?}"))).unwrap();
    println!("{}", shop.explained(shop.survive()).unwrap());
}

#[test]
#[ignore = "over ten minutes; `cargo xtask test --all` runs it"]
fn shop_of_release_d291225a_gets_a_store_and_survives_a_deployment() -> anyhow::Result<()> {
    let (daemon, release) = (released_daemon("d291225a")?, unpack_release("d291225a")?);
    let options = ClusterOptions { daemons: [1, 2].map(|host| (host, OLD_DAEMON.to_owned())).into(), ..calm_pair("") };
    let programs = release.path().join("usr/sbin");
    let cluster = boot_with(options, |lab| {
        shop::on_kernels(lab.bind(daemon, OLD_DAEMON).bind(programs.join("ricci"), "/opt/ricci")).unwrap()
    });
    let shop = Shop { lab: &cluster.lab, limit: 3 * SOON };
    let story = || {
        // The resource agent is this program, too.
        [1, 2].into_iter().try_for_each(|host| {
            shop.sh(host, "mount --bind /opt/ricci /usr/sbin/ricci; systemctl restart ricci").map(drop)
        })?;
        shop.start_by_hand(1)?;
        let (home, programs) = (cluster.lab.folder().display(), programs.display());
        let add = format!(
            "HOME={home} {programs}/ccs -h node1 -p westos --addapp shop directory={DIRECTORY} address={ADDRESS}/24 size=100M"
        );
        let added = cluster.lab.exec_within(shop.limit, Endpoint::Client, &["sh", "-c", &add])?;
        anyhow::ensure!(added.ok(), "{added:?}");
        // On an emulated host, the checks of Docker can make a reload take longer than the other member waits.
        for host in [2, 1] {
            shop.sh(host, &format!("systemctl stop rgmanager; umount -l /usr/sbin/ricci; rm {FIRST_DAEMON}"))?;
            shop.sh(host, "systemctl daemon-reload; systemctl restart ricci")?;
        }
        [1, 2].into_iter().try_for_each(|host| shop.sh(host, "systemctl start rgmanager").map(drop))?;
        shop.shows(2, "clustat -s shop", "started")?;
        anyhow::ensure!(!cluster.runs_release(1) && !cluster.runs_release(2), "the earlier daemon still runs");
        shop.shows(2, "clustat --problems", "--movevolumes shop")?;
        let moved = try_ccs_within(&cluster, 1, "--movevolumes shop", shop.limit);
        anyhow::ensure!(moved.ok(), "{moved:?}");
        let customer = shop.customer()?;
        shop.build(1, "docker", "second")?;
        let files = "new=$(mktemp -d); cp compose.yaml $new; rsync -a --delete --exclude .env --exclude /data $new/ .";
        let image =
            shop.sh(1, &format!("cd {DIRECTORY}; {files}; docker compose up -d >&2; docker images -q localhost/shop"))?;
        shop.shows(2, "grep -o ' images=.*' /etc/cluster/cluster.conf", image.trim())?;
        shop.shows(2, "docker images -q", image.trim())?;
        shop.shows(2, "clustat --problems", "No problems")?;
        customer.verify()?;
        cluster.lab.power_off(1)?;
        shop.wait_page("second")?;
        customer.verify().map(drop)
    };
    shop.explained(story())
}
