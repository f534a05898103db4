//! The data of an application through its adoption, the habits of its users, an upgrade, and the way out.

use std::process::Command;

use super::*;

const WITH_TOOLS: &str = "services:
  web:
    volumes: [/cache]
    ulimits: {core: {soft: 0, hard: 0}}
    depends_on: {debug: {condition: service_started, required: false}}
  debug: {image: absent, profiles: [debug]}
  certbot: {image: localhost/shop, volumes: ['./data:/data'], command: [sh, -c, 'echo ran >>/data/certbot; exit 1']}
  backup: {image: localhost/shop, profiles: [tools], volumes: ['./data:/data'], command: [sh, -c, 'echo ran >>/data/backup']}
  restore: {image: localhost/shop, profiles: [tools], volumes: ['uploads:/u'], command: [sh, -c, 'busybox rm /u/*']}";

fn expect_runs(shop: Shop<'_>, certbot: usize, backup: usize) -> Result<()> {
    let count = format!("cd {DIRECTORY}/data; echo $(grep -c . certbot backup).");
    shop.shows(1, &count, &format!("certbot:{certbot} backup:{backup}."))
}

fn start_with_tools(shop: Shop<'_>) -> Result<()> {
    shop.start_by_hand(1)?;
    extend(shop, WITH_TOOLS)?;
    compose(
        shop,
        1,
        "up -d; docker compose up backup; docker wait shop-certbot-1; docker exec shop-web-1 touch /cache/old",
    )?;
    expect_runs(shop, 1, 1)
}

#[test]
fn only_what_ran_is_started_and_plain_compose_gets_all_volumes_back() -> Result<()> {
    tell(|_, shop| {
        start_with_tools(shop)?;
        let review = [
            "if they keep failing: web\n",
            "file specifies: worker",
            "only after an update: certbot",
            "are not running now: backup, restore",
        ];
        expect_texts(&shop.sh(1, &add_app(""))?, &review)?;
        order(shop, ADDRESS, 1)?;
        relocate(shop, 2)?;
        expect_orders(shop, ADDRESS, "0 1")?;
        expect_runs(shop, 1, 1)?;

        // A tool that the user starts restarts nothing. The repair shows that a check has seen it.
        let containers = shop.sh(2, "docker ps -q")?;
        compose(shop, 2, "up backup; docker exec shop-web-1 touch /cache/new")?;
        shop.sh(2, "docker kill shop-worker-1")?;
        shop.shows(2, "docker ps -q", &containers)?;
        shop.build(2, "docker", "second")?;
        shop.sh(1, &format!("{CCS} --updateapp shop images=local"))?;
        expect_runs(shop, 2, 2)?;
        shop.shows(1, PROBLEMS, "The container shop-certbot-1 of shop is failing on node2")?;

        // A newer image under the same name has never run with the data.
        shop.build(2, "docker", "third")?;
        order(shop, ADDRESS, 2)?;
        shop.sh(
            1,
            &format!("cp /etc/cluster/cluster.conf /root; {CCS} --rmapp shop; ! grep shop /etc/cluster/cluster.conf"),
        )?;
        shop.sh(2, &format!("rm -r {DATA}/handed-back; systemctl restart docker"))?;
        expect_orders(shop, NODE2, "0 1 2")?;
        ensure!(fetch(shop, &format!("{NODE2}:8080"))? == "second\n", "plain Compose runs another image");
        shop.sh(2, "docker exec shop-web-1 ls /cache/old /cache/new; ls /var/lib/docker/volumes/shop_uploads/_data/2")?;
        expect_runs(shop, 2, 2)?;

        // An earlier configuration, which prefers node1, must not serve empty volumes.
        order(shop, NODE2, 3)?;
        let newer = "sed -i 's/config_version=\"[0-9]*/config_version=\"50/' /root/cluster.conf";
        shop.sh(1, &format!("{newer}; {CCS} -f /root/cluster.conf --setconf"))?;
        shop.shows(1, "clustat -s shop", "started")?;
        expect_orders(shop, ADDRESS, "0 1 2 3")?;
        shop.sh(2, "docker exec shop-web-1 ls /cache/old /cache/new").map(drop)
    })
}

#[test]
fn volume_that_was_created_anew_is_served_and_the_former_one_is_kept() -> Result<()> {
    tell(|cluster, shop| {
        shop.start_by_hand(1)?;
        adopt(shop)?;
        let frozen = |host, script: &str| shop.sh(host, &format!("cd {DIRECTORY}; clusvcadm -Z shop; {script}"));
        // The backup of the manual.
        frozen(
            1,
            "docker compose stop; tar --numeric-owner -C /srv -cf /root/shop.tar shop shop.cluster; clusvcadm -U shop",
        )?;
        order(shop, ADDRESS, 1)?;

        frozen(1, "docker compose down -v; docker compose up -d")?;
        order(shop, ADDRESS, 2)?;
        shop.sh(1, "clusvcadm -U shop")?;
        wait_no_restart_policy(shop, 1)?;
        order(shop, ADDRESS, 3)?;
        expect_orders(shop, ADDRESS, "2 3")?;
        ensure!(compose(shop, 1, "run --rm -T worker ls /uploads")? == "2\n3\n", "a job sees other data");
        shop.shows(2, PROBLEMS, "its previous data is in /srv/shop.cluster/shop/replaced/shop_uploads.1")?;

        // No container is left, and no check comes before the move.
        frozen(1, "docker compose down -v; docker compose up -d")?;
        order(shop, ADDRESS, 4)?;
        compose(shop, 1, "down; clusvcadm -U shop; clusvcadm -r shop -m node2")?;
        expect_orders(shop, ADDRESS, "4")?;

        let back = "rm -r volumes/shop_uploads; mv replaced/shop_uploads.1 volumes/shop_uploads";
        frozen(
            2,
            &format!("docker compose stop; cd {DATA}; {back}; rm -r replaced/shop_uploads.2; clusvcadm -U shop"),
        )?;
        expect_orders(shop, ADDRESS, "0 1")?;
        relocate(shop, 1)?;
        // The restore of the manual.
        frozen(
            1,
            "docker compose stop; find /srv/shop /srv/shop.cluster -mindepth 1 -delete
            tar --numeric-owner -C /srv -xf /root/shop.tar; clusvcadm -U shop",
        )?;
        expect_orders(shop, ADDRESS, "0")?;
        no_problem(cluster);
        Ok(())
    })
}

/// A file system that a test can fill.
struct SmallFolder(tempfile::TempDir);

impl SmallFolder {
    fn mount() -> Result<Self> {
        let folder = Self(tempfile::tempdir()?);
        let mounted =
            Command::new("mount").args(["-t", "tmpfs", "-o", "size=4m", "small"]).arg(folder.0.path()).status()?;
        ensure!(mounted.success(), "cannot mount a tmpfs");
        Ok(folder)
    }
}

impl Drop for SmallFolder {
    fn drop(&mut self) {
        drop(Command::new("umount").arg("--lazy").arg(self.0.path()).status());
    }
}

#[test]
fn full_folder_does_not_bring_the_former_volume_back() -> Result<()> {
    let folder = SmallFolder::mount()?;
    tell_in(folder.0.path(), LabOptions::hosts(2), |_, shop| {
        shop.start_by_hand(1)?;
        shop.sh(1, &add_app("store=none"))?;
        order(shop, ADDRESS, 1)?;
        shop.sh(1, &format!("clusvcadm -Z shop; ! cat /dev/zero >{DIRECTORY}/ballast"))?;
        compose(shop, 1, "down -v; docker compose up -d; docker exec shop-web-1 sh -c 'echo 1 >/uploads/1'")?;
        expect_orders(shop, ADDRESS, "1")?;
        shop.sh(1, "clusvcadm -U shop; clusvcadm -r shop -m node2 || true")?;
        expect_orders(shop, ADDRESS, "1")?;
        shop.shows(2, PROBLEMS, "The newest data of the volume shop_uploads is only on node1")?;
        shop.sh(1, &format!("rm {DIRECTORY}/ballast; clusvcadm -R shop"))?;

        // Neither does Git delete one.
        let git = |words: &[&str]| Command::new("git").arg("-C").arg(folder.0.path().join("shop")).args(words).output();
        git(&["init"])?;
        let said = String::from_utf8(git(&["clean", "-d", "--dry-run"])?.stdout)?;
        ensure!(said.contains("compose.yaml") && !said.contains(".cluster"), "{said}");
        relocate(shop, 2)?;
        expect_orders(shop, ADDRESS, "1")
    })
}

#[test]
fn power_cut_in_a_frozen_service_does_not_bring_former_images_or_volumes_back() -> Result<()> {
    tell(|cluster, shop| {
        shop.start_by_hand(1)?;
        adopt(shop)?;
        shop.sh(1, "clusvcadm -Z shop")?;
        shop.build(1, "docker", "second")?;
        compose(shop, 1, "down -v; docker compose up -d")?;
        order(shop, ADDRESS, 1)?;
        // Clients judge the result, also without the note.
        drop(Shop { limit: SOON / 2, ..shop }.shows(1, &format!("cat {DATA}/newer-volumes.json"), "node1"));
        cluster.lab.power_off(1)?;
        shop.shows(1, "systemctl is-active docker && echo runs", "runs")?;
        cluster.wait_members(1, &[1, 2], SOON)?;
        shop.sh(2, "clusvcadm -U shop")?;
        expect_texts(&fetch(shop, &format!("{ADDRESS}:8080"))?, &["second"])?;
        expect_orders(shop, ADDRESS, "1")
    })
}

#[test]
fn failed_or_interrupted_adoption_starts_the_containers_again() -> Result<()> {
    tell(|cluster, shop| {
        start_with_tools(shop)?;
        let containers = shop.sh(1, "docker ps -q")?;
        // The copy after the stop does this instead.
        let last_copy = |script: &str| {
            let text = format!(
                "#!/bin/sh\n[ -n \"$(docker ps -q)\" ] || {{ rm $0; {script}; }}\nexec /usr/bin/rsync \"$@\"\n"
            );
            cluster.lab.put(1, "/usr/sbin/rsync", &text, 0o755)
        };
        last_copy("echo rsync: No space left on device >&2; exit 11")?;
        let said = shop.sh(1, &format!("! {} 2>&1", add_app("")))?;
        expect_texts(
            &said,
            &["No space left", "The containers are running again under Docker Compose, outside the cluster"],
        )?;
        ensure!(!said.contains("--rmfolder"), "the task has created no folder: {said}");
        order(shop, NODE1, 1)?;

        last_copy("kill -INT $(cat /run/ccs.pid); sleep 600")?;
        let said = shop.sh(1, &format!("! sh -c 'echo $$ >/run/ccs.pid; exec env {}' 2>&1", add_app("")))?;
        ensure!(said.contains("interrupted") && shop.sh(1, "docker ps -q")? == containers, "{said}");
        order(shop, NODE1, 2)?;

        // Another service takes the name, so the task fails when the containers are gone.
        last_copy(&format!("{CCS} --addservice shop >/dev/null"))?;
        let said = shop.sh(1, &format!("! {} 2>&1", add_app("")))?;
        expect_texts(
            &said,
            &["already exists", "The containers are running again under Docker Compose, outside the cluster"],
        )?;
        order(shop, NODE1, 3)?;
        shop.sh(1, "docker exec shop-web-1 ls /cache/old; docker exec shop-web-1 touch /cache/new")?;

        let retry = said.rsplit("run: ").next().unwrap_or_default();
        shop.sh(1, &format!("{CCS} --rmservice shop; HOME=/root {retry}"))?;
        expect_orders(shop, ADDRESS, "0 1 2 3")?;
        shop.sh(1, &format!("docker exec shop-web-1 ls /cache/old /cache/new; test ! -e {DATA}/replaced"))?;
        expect_runs(shop, 1, 1)
    })
}

#[test]
fn unnamed_volume_that_was_written_beside_the_cluster_is_never_dropped() -> Result<()> {
    tell(|cluster, shop| {
        shop.start_by_hand(1)?;
        extend(shop, "services: {web: {volumes: [/cache]}}")?;
        compose(shop, 1, "up -d; docker exec shop-web-1 touch /cache/old")?;
        adopt(shop)?;
        let by_hand = |host, file: &str| {
            shop.sh(host, "systemctl stop rgmanager")?;
            compose(shop, host, &format!("up -d; docker exec shop-web-1 touch /cache/{file}"))?;
            shop.sh(host, "systemctl start --no-block rgmanager")?;
            cluster.wait_members(host, &[1, 2], SOON)
        };
        shop.sh(1, "clusvcadm -d shop")?;
        by_hand(1, "new")?;
        shop.shows(1, RUNNING, NONE)?;
        shop.shows(1, "clusvcadm -e shop -m node2; clustat -s shop", "started")?;
        ensure!(shop.sh(2, "docker exec shop-web-1 ls /cache")? == "old\n", "the service has lost its data");
        shop.shows(2, PROBLEMS, "that were started by hand wrote to a separate volume")?;
        shop.sh(2, &format!("ls {DATA}/by-hand/*/new"))?;

        // rgmanager keeps running on the node with the stray containers.
        shop.sh(1, "clusvcadm -d shop")?;
        compose(shop, 1, "up -d; docker exec shop-web-1 touch /cache/stray")?;
        shop.sh(1, "clusvcadm -e shop -m node2")?;
        shop.shows(2, PROBLEMS, "started by hand on node1 hold data")?;
        shop.shows(1, "docker inspect -f '{{.State.Status}}' shop-web-1", "exited")?;
        shop.sh(1, "docker cp shop-web-1:/cache/stray /root/")?;
        shop.sh(2, "docker exec shop-web-1 ls /cache/old").map(drop)
    })
}
