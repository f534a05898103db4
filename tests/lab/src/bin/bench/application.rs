//! What the cluster adds to the start of a Compose application, and to synced writes on DRBD.

use std::net::SocketAddrV4;
use std::time::{Duration, Instant};

use anyhow::Result;
use lab::cluster::{Cluster, ClusterOptions};
use lab::loop_folder::{ADD, LoopFolder, OPEN_SHELL};
use lab::shop::{ADDRESS, DIRECTORY, Shop};
use lab::{Endpoint, LabOptions};

use crate::phases::spread;

const LIMIT: Duration = Duration::from_secs(300);
const CCS: &str = "HOME=/root ccs -h node1 -p westos";

fn boot(options: ClusterOptions, hosts: LabOptions) -> Result<Cluster> {
    let cluster = Cluster::boot_named(options, |_| hosts)?;
    for host in [1, 2] {
        cluster.lab.sh_ok(Endpoint::Host(host), "echo ricci:westos | chpasswd")?;
        cluster.wait_members(host, &[1, 2], LIMIT)?;
    }
    Ok(cluster)
}

fn seconds(shop: Shop<'_>, script: &str) -> Result<f64> {
    let begun = Instant::now();
    shop.sh(1, script)?;
    Ok(begun.elapsed().as_secs_f64())
}

/// From power off to the first answer. The hosts share the directory.
pub(crate) fn failover(runs: usize) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let hosts = lab::shop::on_shared_folder(LabOptions::hosts(2), directory.path())?;
    let cluster = boot(ClusterOptions { rm: String::new(), ..ClusterOptions::web(2) }, hosts)?;
    let (lab, shop) = (&cluster.lab, Shop { lab: &cluster.lab, limit: LIMIT });
    shop.start_by_hand(1)?;
    let by_hand = |_| {
        shop.sh(1, &format!("cd {DIRECTORY}; docker compose down"))?;
        seconds(shop, &format!("cd {DIRECTORY}; docker compose up --wait"))
    };
    let own = (0..runs).map(by_hand).collect::<Result<Vec<_>>>()?;
    shop.sh(1, &format!("{CCS} --addapp shop directory={DIRECTORY} address={ADDRESS}/24 data=shared"))?;
    let cut = |_| {
        cluster.wait_watched(shop.owner()?, LIMIT)?;
        let (owner, poller) = (shop.owner()?, lab.poll_http(SocketAddrV4::new(ADDRESS.parse()?, 8080), "/")?);
        let since = lab.power_off(owner)?;
        let took = poller.wait_page(since, LIMIT, |_| true)?.ended.duration_since(since)?;
        cluster.wait_members(3 - owner, &[1, 2], LIMIT)?;
        shop.shows(owner, "systemctl is-system-running --wait; docker ps && echo ready", "ready")?;
        Ok(took.as_secs_f64())
    };
    let cuts = (0..runs).map(cut).collect::<Result<Vec<_>>>()?;
    println!("docker compose up --wait       {}\npower off to the first answer  {}", spread(own), spread(cuts));
    Ok(())
}

/// Synced writes to a replicated folder, in turn with those to the DRBD of docs/guides/shared-storage.md.
pub(crate) fn writes(runs: usize) -> Result<()> {
    let rm = "<service name='files' autostart='0'/>".to_owned();
    let options =
        ClusterOptions { rm, token_ms: 10_000, fence_daemon: "post_join_delay='200'".into(), ..ClusterOptions::web(2) };
    let cluster = boot(options, LabOptions::hosts(2).local_disks(300).with_kernels()?)?;
    let shop = Shop { lab: &cluster.lab, limit: LIMIT };
    let on = |host| format!("on node{host} {{ address {}:7790; }}", Endpoint::Host(host).address());
    let resource =
        format!("resource r0 {{ device /dev/drbd9; disk /dev/vg/r0; meta-disk internal; {} {} }}", on(1), on(2));
    for host in [1, 2] {
        let volume = format!("vgcreate vg /dev/disk/by-id/virtio-local{host}; lvcreate -L 100M -n r0 vg");
        shop.sh(
            host,
            &format!("{volume}; echo '{resource}' >/etc/drbd.d/r0.res; drbdadm create-md r0; drbdadm up r0"),
        )?;
    }
    shop.shows(1, "drbdadm cstate r0", "Connected")?;
    shop.sh(1, "drbdadm new-current-uuid --clear-bitmap r0/0; drbdadm primary r0; mkfs.ext4 -q /dev/drbd9; mount /dev/drbd9 /mnt")?;
    shop.sh(1, &format!("clusvcadm -e files -m node1; {CCS} --addfolder files mountpoint=/srv/files size=100M"))?;
    shop.shows(1, "drbdadm dstate files", "UpToDate/UpToDate")?;
    let write = |folder: &str| seconds(shop, &format!("dd if=/dev/zero of={folder}/file bs=4k count=300 oflag=dsync"));
    let pairs = (0..runs).map(|_| Ok((write("/mnt")?, write("/srv/files")?))).collect::<Result<Vec<_>>>()?;
    let ratios = pairs.iter().map(|(by_hand, folder)| folder / by_hand).collect();
    let (by_hand, folder) = pairs.into_iter().unzip();
    println!(
        "300 synced writes\nby hand  {}\nfolder   {}\nratio    {}",
        spread(by_hand),
        spread(folder),
        spread(ratios)
    );
    Ok(())
}

/// From the stop of a unit to its start on a new folder with 100 files, and its moves without and with a shell there.
pub(crate) fn outage(runs: usize) -> Result<()> {
    let folder = LoopFolder::boot(None)?;
    let (shop, mut outages, mut delays) = (folder.hosts(), [Vec::new(), Vec::new()], Vec::new());
    shop.sh(1, "clusvcadm -e files -m node1")?;
    for (series, kb) in [(0, 300), (1, 3000)].repeat(runs) {
        shop.sh(
            1,
            &format!(
                "rm -rf /srv/files*; mkdir /srv/files; yes | head -c {}K | split -b {kb}K - /srv/files/",
                100 * kb
            ),
        )?;
        shop.sh(
            1,
            &format!("{CCS} {ADD}; diff -r /srv/files /srv/files.original; rm /srv/files/*; sync -f /srv/files"),
        )?;
        outages[series]
            .push(shop.sh(1, "paste /run/started /run/stopped | awk '{print $1 - $3}'")?.trim().parse::<f64>()?);
        let there_and_back = "clusvcadm -r files -m node2; clusvcadm -r files -m node1";
        let without = seconds(shop, there_and_back)?;
        shop.sh(1, OPEN_SHELL)?;
        delays.push(seconds(shop, there_and_back)? - without);
        shop.sh(1, &format!("{CCS} --rmfolder files"))?;
    }
    let ratio = spread(outages[1].iter().zip(&outages[0]).map(|(large, small)| large / small).collect());
    let [small, large] = outages.map(spread);
    println!(
        "outage, 30 MB   {small}\noutage, 300 MB  {large}\nratio           {ratio}\ndelay by shell  {}",
        spread(delays)
    );
    Ok(())
}
