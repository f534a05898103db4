//! A deployment replaces the files of a project, and must not reach its volumes.

use lab::loop_folder::LoopFolder;

use super::*;

/// Run in the directory. Each keeps `.env` and `data`, as it must under plain Docker.
pub(super) const DEPLOYMENTS: [&str; 3] = [
    "new=$(mktemp -d); cp compose.yaml $new; rsync -a --delete --exclude .env --exclude /data $new/ .; docker compose up -d",
    "git init -q; git add compose.yaml; git clean -ffdx -e .env -e /data; docker compose up -d",
    "new=$(mktemp -d); cp -a compose.yaml .env data $new; git -C $new init -q; git -C $new add compose.yaml
    git -C $new -c user.name=a -c user.email=a@example.org commit -qm one
    find . -mindepth 1 -delete; git clone -qu 'git upload-pack' $new .; cp -a $new/{.env,data} .
    docker compose up -d --force-recreate",
];
const EXPOSED: &str =
    "Deploying the application can delete the volumes of shop, because they are stored in /srv/shop/.cluster";

pub(super) fn with_git() -> LabOptions {
    LabOptions::hosts(2).bind("/usr/bin/git", "/usr/bin/git")
}

fn deploy(shop: Shop<'_>, host: usize, script: &str) -> Result<()> {
    shop.sh(host, &format!("cd {DIRECTORY}; {script}"))?;
    wait_no_restart_policy(shop, host)
}

fn refused(shop: Shop<'_>, command: &str, text: &str) -> Result<()> {
    expect_texts(&shop.sh(1, &format!("! {command} 2>&1"))?, &[text])
}

/// Waits until cluster.conf has the image with this name on the owner, and the other node could start it.
pub(super) fn wait_copied(shop: Shop<'_>, owner: usize, name: &str) -> Result<()> {
    let id = shop.sh(owner, &format!("docker images -q {name}"))?;
    shop.shows(3 - owner, "grep -o ' images=\"[^\"]*' /etc/cluster/cluster.conf", id.trim())?;
    shop.shows(3 - owner, "docker images -q", id.trim())?;
    shop.shows(3 - owner, PROBLEMS, "No problems.")
}

#[test]
fn deployed_images_reach_the_standby_unless_the_review_objects() -> Result<()> {
    tell(|cluster, shop| {
        shop.start_by_hand(1)?;
        adopt(shop)?;
        shop.sh(1, "cp /etc/cluster/cluster.conf /root/earlier")?;
        // A new tag, and a new worker that does one round at a time.
        shop.build(1, "docker", "second")?;
        let round = "round: {image: localhost/shop, restart: always, volumes: ['./data:/data'], command: [sh, -c, 'echo >>/data/rounds']}";
        let change =
            |web: &str| extend(shop, &format!("services: {{web: {{image: 'localhost/shop:2', {web}}}, {round}}}"));
        shop.sh(1, "docker tag localhost/shop localhost/shop:2")?;
        change("")?;
        compose(shop, 1, "up -d")?;
        shop.shows(1, "docker ps -f label=cluster.managed -f ancestor=localhost/shop:2", "shop-web-1")?;
        let web = || shop.sh(1, "docker ps -qf name=shop-web-1");
        let container = web()?;
        shop.sh(1, &format!(": >{DIRECTORY}/data/rounds"))?;
        shop.shows(1, &format!("sed -n '4s/^/fourth/p' {DIRECTORY}/data/rounds"), "fourth")?;
        wait_copied(shop, 1, "localhost/shop:2")?;
        // As Ansible does with its own copy of cluster.conf.
        shop.sh(1, &format!("{CCS} --apply /root/earlier"))?;
        wait_copied(shop, 1, "localhost/shop:2")?;
        ensure!(web()? == container, "the container has restarted");

        cluster.lab.power_off(1)?;
        shop.wait_page("second")?;
        ensure!(
            shop.sh(2, "docker run --rm localhost/shop busybox cat /www/index.html")? == "second\n",
            "up would go back"
        );
        cluster.wait_members(2, &[1, 2], SOON)?;

        shop.build(2, "docker", "third")?;
        change("volumes: ['/var/mail:/mail']")?;
        compose(shop, 2, "version; docker tag localhost/shop localhost/shop:2; docker compose up -d")?;
        shop.shows(1, PROBLEMS, "shop now uses /var/mail, which stays on node2")?;
        ensure!(relocate(shop, 1).is_err(), "the service has left its data");
        shop.sh(1, &format!("{CCS} --expset rm:service:compose local=/var/mail/"))?;
        wait_copied(shop, 2, "localhost/shop:2")?;
        relocate(shop, 1)?;
        shop.wait_page("third")?;
        shop.sh(1, &format!("{CCS} --updateapp shop images=former"))?;
        shop.wait_page("second")?;
        expect_orders(shop, ADDRESS, "0")
    })
}

/// Runs the command of the problem.
/// As releases before 0.5.0 have left an application.
fn drop_store_attribute(shop: Shop<'_>) -> Result<()> {
    let edit = r#"sed 's/ store="none"//; s/config_version="[0-9]*/config_version="40/' /etc/cluster/cluster.conf"#;
    shop.sh(1, &format!("{edit} >/root/without-store; {CCS} -f /root/without-store --setconf")).map(drop)
}

fn follow_advice(shop: Shop<'_>) -> Result<()> {
    shop.shows(2, PROBLEMS, EXPOSED)?;
    let said = shop.sh(2, &format!("HOME=/root $({PROBLEMS} | grep -o 'ccs -h .* --movevolumes [a-z]*') -p westos"))?;
    expect_texts(&said, &["Add /srv/shop.cluster to your backups", "a client got an answer"])
}

#[test]
fn shop_without_a_store_keeps_its_paths_until_one_command_moves_them() -> Result<()> {
    tell_on(with_git(), |_, shop| {
        shop.start_by_hand(1)?;
        shop.sh(1, &add_app("store=none"))?;
        drop_store_attribute(shop)?;
        relocate(shop, 2)?;
        order(shop, ADDRESS, 1)?;
        shop.sh(1, &format!("ls {DIRECTORY}/.cluster/volumes/shop_uploads/1; test ! -e {DATA}"))?;
        shop.sh(1, r#"sed 's/config_version="[0-9]*/config_version="50/' /etc/cluster/cluster.conf >/root/earlier"#)?;

        follow_advice(shop)?;
        order(shop, ADDRESS, 2)?;
        refused(shop, &format!("{CCS} -f /root/earlier --setconf"), &format!("The volumes of shop are in {DATA}"))?;
        // Docker's volume on node1 still leads into the directory.
        relocate(shop, 1)?;
        deploy(shop, 1, DEPLOYMENTS[1])?;
        expect_orders(shop, ADDRESS, "0 1 2")?;
        shop.shows(1, PROBLEMS, "No problems.")
    })
}

/// The hosts share the directory and `/mnt/volumes`, but not `/srv`.
fn tell_on_mount_point(story: impl FnOnce(&Cluster, Shop<'_>) -> Result<()>) -> Result<()> {
    let (directory, other) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let hosts = LabOptions::hosts(2).with_docker()?;
    tell_as_given(hosts.share(directory.path(), DIRECTORY).share(other.path(), "/mnt/volumes"), story)
}

#[test]
fn store_is_used_only_if_all_nodes_share_it() -> Result<()> {
    tell_on_mount_point(|cluster, shop| {
        extend(shop, "services: {worker: {volumes: ['.:/project:ro']}}")?;
        shop.start_by_hand(1)?;
        refused(shop, &add_app("store=/srv/own"), "/srv/own is not shared by all nodes")?;
        refused(shop, &add_app(""), "accept=exposed-volumes")?;
        let said = shop.sh(1, &add_app("accept=exposed-volumes 2>&1"))?;
        expect_texts(&said, &[EXPOSED, "Use store=PATH", "worker mounts all of /srv/shop"])?;
        let containers = shop.sh(1, &format!("ln -s {DIRECTORY}/data /mnt/volumes/link; docker ps -q"))?;
        for (words, text) in [
            ("", "No shared directory for the Docker volumes was found next to /srv/shop"),
            ("store=/srv/other", "/srv/other is not shared by all nodes"),
            ("store=/srv/shop/volumes", "outside of the project directory"),
            ("store=/mnt/volumes/link/new", "outside of the project directory"),
        ] {
            refused(shop, &format!("{CCS} --movevolumes shop {words}"), text)?;
        }
        ensure!(shop.sh(1, "docker ps -q")? == containers, "a refusal has restarted the containers");

        let customer = shop.customer()?;
        shop.sh(1, &format!("{CCS} --movevolumes shop store=/mnt/volumes; test ! -e {DIRECTORY}/.cluster"))?;
        customer.verify()?;
        shop.sh(1, &format!("mkdir -p {DIRECTORY}/.cluster/volumes/shop_uploads"))?;
        shop.shows(2, PROBLEMS, "shop does not use the volumes in /srv/shop/.cluster")?;
        cluster.lab.power_off(1)?;
        customer.verify().map(drop)
    })
}

#[test]
fn deleted_volume_is_not_created_empty_unasked() -> Result<()> {
    tell_on_mount_point(|_, shop| {
        shop.start_by_hand(1)?;
        shop.sh(1, &add_app("accept=exposed-volumes"))?;
        // node2 has never run the shop, and has a forgotten volume of that name.
        shop.sh(2, "docker volume create shop_uploads")?;
        shop.sh(1, &format!("cd {DIRECTORY}; tar -cf /root/shop.tar .cluster; rm -rf .cluster"))?;
        refused(shop, "clusvcadm -r shop -m node2", "the data of a volume is missing")?;
        ensure!(shop.get("/").is_none(), "clients get an empty volume");
        shop.sh(1, &format!("tar -C {DIRECTORY} -xf /root/shop.tar; clusvcadm -e shop -m node1"))?;
        expect_orders(shop, ADDRESS, "0")?;

        let (owner, volume) = (shop.owner()?, format!("{DIRECTORY}/.cluster/volumes/shop_uploads"));
        shop.sh(owner, &format!("rm -r {volume}"))?;
        shop.shows(2, PROBLEMS, "The data of the volume shop_uploads was deleted")?;
        refused(shop, &format!("{CCS} --rmapp shop"), &format!("mkdir -p {volume}"))?;
        shop.sh(owner, &format!("mkdir {volume}; clusvcadm -R shop"))?;
        order(shop, ADDRESS, 1)?;
        expect_orders(shop, ADDRESS, "1")
    })
}

/// The shop is the service `files`, on a loop device in place of DRBD. `words`: further keys of `--addapp`.
fn tell_on_folder(words: &str, story: impl FnOnce(Shop<'_>) -> Result<()>) -> Result<()> {
    let folder = LoopFolder::boot_on(with_git().with_docker()?, None)?;
    let shop = Shop { limit: 2 * SOON, ..folder.hosts() };
    shop.start_by_hand(1)?;
    let add = format!("--addapp files directory={DIRECTORY} address={ADDRESS}/24 size=700M {words}");
    let script = format!("chown 33 {DIRECTORY}; {CCS} --rmservice files; {CCS} {add}");
    shop.explained(shop.sh(1, &script).and_then(|_| story(shop)))
}

fn move_folder_to_node2(shop: Shop<'_>) -> Result<()> {
    shop.sh(1, &format!("systemd-run --working-directory={DATA} sh -c 'trap \"\" TERM; sleep infinity'"))?;
    shop.sh(1, "clusvcadm -r files -m node2; ! findmnt --source /dev/drbd/by-res/files/0")?;
    ensure!(shop.owner()? == 2, "the service did not start on node2");
    Ok(())
}

#[test]
fn folder_keeps_the_volumes_out_of_sight_and_hands_them_back() -> Result<()> {
    tell_on_folder("", |shop| {
        ensure!(shop.sh(1, &format!("ls -A {DIRECTORY}"))? == ".env\ncompose.yaml\ndata\n", "the directory has more");
        order(shop, ADDRESS, 1)?;
        deploy(shop, 1, DEPLOYMENTS[2])?;
        move_folder_to_node2(shop)?;
        order(shop, ADDRESS, 2)?;

        // As in the manual, for a service that does not start.
        shop.sh(2, &format!("mv {DATA}/volumes/shop_uploads /root; ! clusvcadm -R files"))?;
        shop.sh(
            2,
            "clusvcadm -d files; drbdadm primary files; mount /dev/drbd/by-res/files/0 /mnt
            cp -a /root/shop_uploads /mnt/.cluster-store/shop/volumes
            umount /mnt; drbdadm secondary files; clusvcadm -e files -m node2",
        )?;
        expect_orders(shop, ADDRESS, "0 1 2")?;
        shop.sh(2, &format!("{CCS} --rmapp files; rm -r {DIRECTORY}.cluster"))?;
        expect_orders(shop, NODE2, "0 1 2")
    })
}

#[test]
fn folder_whose_store_cannot_be_mounted_does_not_start() -> Result<()> {
    tell_on_folder("", |shop| {
        shop.sh(2, &format!("ln -sT /missing/folder {DIRECTORY}.cluster"))?;
        let said = shop.sh(1, "clusvcadm -r files -m node2 2>&1 || true")?;
        ensure!(said.contains("original owner") && said.contains("/srv/shop.cluster"), "{said}");
        shop.sh(2, "! findmnt --source /dev/drbd/by-res/files/0")?;
        expect_orders(shop, ADDRESS, "0")
    })
}

#[test]
fn shop_without_a_store_gets_one_in_its_folder() -> Result<()> {
    tell_on_folder("store=none", |shop| {
        drop_store_attribute(shop)?;
        order(shop, ADDRESS, 1)?;
        let identity = |data: &str| shop.sh(1, &format!("stat -c %u:%a {DIRECTORY}; stat -c %i {data}/volumes/*/1"));
        let before = identity(&format!("{DIRECTORY}/.cluster"))?;
        follow_advice(shop)?;
        ensure!(identity(DATA)? == before, "the volume was copied, or the directory has other rights");
        order(shop, ADDRESS, 2)?;
        deploy(shop, 1, DEPLOYMENTS[0])?;
        move_folder_to_node2(shop)?;
        expect_orders(shop, ADDRESS, "0 1 2")?;
        shop.sh(2, &format!("{CCS} --rmfolder files"))?;
        expect_orders(shop, ADDRESS, "0 1 2")
    })
}
