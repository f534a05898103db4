//! Compose applications with the Docker of Debian 13. These hosts have no DRBD, so they share the directory.

mod data;
mod deployments;
mod newest;
mod paired;
mod projects;
mod real;
mod running;
mod upgrade;

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::kept_clients::WAITING_PORT;
use lab::shop::{ADDRESS, COMPOSE_FILE, DATA, DIRECTORY, Shop};
use lab::{Endpoint, LabOptions, wait_for};

use crate::advice::{SOON, cause, follow, no_problem, sh};
use crate::waking::{REPORTED_AFTER, WaitingClient};

const CCS: &str = "HOME=/root ccs -h node1 -p westos";
const NODE1: &str = "10.77.0.11";
const NODE2: &str = "10.77.0.12";
const PROBLEMS: &str = "clustat --problems";
const RUNNING: &str = "echo running: $(docker ps --format '{{.Names}}' | sort).";
const BOTH: &str = "running: shop-web-1 shop-worker-1.";
const NONE: &str = "running: .";

/// Runs a story on two hosts without a service.
fn tell(story: impl FnOnce(&Cluster, Shop<'_>) -> Result<()>) -> Result<()> {
    tell_on(LabOptions::hosts(2), story)
}

fn tell_on(hosts: LabOptions, story: impl FnOnce(&Cluster, Shop<'_>) -> Result<()>) -> Result<()> {
    let directory = tempfile::tempdir()?;
    tell_in(directory.path(), hosts, story)
}

fn tell_in(
    directory: &std::path::Path,
    hosts: LabOptions,
    story: impl FnOnce(&Cluster, Shop<'_>) -> Result<()>,
) -> Result<()> {
    tell_as_given(lab::shop::on_shared_folder(hosts, directory)?, story)
}

fn tell_as_given(hosts: LabOptions, story: impl FnOnce(&Cluster, Shop<'_>) -> Result<()>) -> Result<()> {
    let options = ClusterOptions { rm: String::new(), token_ms: 10_000, ..ClusterOptions::web(2) };
    let cluster = Cluster::boot_named(options, |_| hosts)?;
    let shop = Shop { lab: &cluster.lab, limit: 2 * SOON };
    for host in [1, 2] {
        shop.sh(host, "echo ricci:westos | chpasswd")?;
        cluster.wait_members(host, &[1, 2], SOON)?;
    }
    shop.explained(story(&cluster, shop))
}

fn add_app(words: &str) -> String {
    format!("{CCS} --addapp shop directory={DIRECTORY} address={ADDRESS}/24 data=shared {words}")
}

fn adopt(shop: Shop<'_>) -> Result<()> {
    let said = shop.sh(1, &add_app(""))?;
    ensure!(said.contains(&format!("A client got an answer from {ADDRESS}:8080 on node1")), "{said}");
    Ok(())
}

fn compose(shop: Shop<'_>, host: usize, words: &str) -> Result<String> {
    shop.sh(host, &format!("cd {DIRECTORY}; docker compose {words}"))
}

/// Adds to the Compose file of the shop.
fn extend(shop: Shop<'_>, text: &str) -> Result<()> {
    shop.sh(1, &format!("cat >{DIRECTORY}/compose.override.yaml <<'END'\n{text}\nEND")).map(drop)
}

fn relocate(shop: Shop<'_>, to: usize) -> Result<()> {
    shop.sh(to, &format!("clusvcadm -r shop -m node{to}"))?;
    ensure!(shop.owner()? == to, "the service did not start on node{to}");
    Ok(())
}

/// What a client gets, once it gets an answer.
fn fetch(shop: Shop<'_>, url: &str) -> Result<String> {
    wait_for(url, shop.limit, || shop.lab.sh_ok(Endpoint::Client, &format!("curl -sf --max-time 20 '{url}'")).ok())
}

fn order(shop: Shop<'_>, address: &str, number: u32) -> Result<()> {
    let answer = fetch(shop, &format!("{address}:8080/cgi-bin/order?{number}"))?;
    ensure!(answer.contains("stored"), "the order {number} was refused");
    Ok(())
}

/// An order counts if both the directory and the volume have it.
fn expect_orders(shop: Shop<'_>, address: &str, expected: &str) -> Result<()> {
    let orders = fetch(shop, &format!("{address}:8080/cgi-bin/orders"))?.replace('\n', " ");
    ensure!(orders == format!("{expected} end "), "{address} has the orders {orders}instead of {expected}");
    Ok(())
}

fn expect_texts(said: &str, texts: &[&str]) -> Result<()> {
    let missing = Vec::from_iter(texts.iter().filter(|text| !said.contains(**text)));
    ensure!(missing.is_empty(), "{missing:?} is not in: {said}");
    Ok(())
}

fn wait_no_restart_policy(shop: Shop<'_>, host: usize) -> Result<()> {
    let of = "{{.HostConfig.RestartPolicy.Name}}{{index .Config.Labels \"cluster.managed\"}}";
    shop.shows(host, &format!("echo $(docker inspect -f '{of}' $(docker ps -q))."), "no1 no1.")
}

/// After a reload, rgmanager has not seen the first connection begin, and the node has no socket for it.
#[test]
fn clients_of_a_published_port_are_woken_after_a_power_cut() -> Result<()> {
    tell(|cluster, shop| {
        shop.start_by_hand(1)?;
        extend(shop, &format!("services:\n  web:\n    ports: ['{WAITING_PORT}:8080']"))?;
        compose(shop, 1, "up -d")?;
        shop.sh(1, &add_app(""))?;
        let (lab, old) = (&cluster.lab, shop.owner()?);
        let before = WaitingClient::connect(lab, Endpoint::Client, ADDRESS)?;
        shop.sh(old, lab::cluster::RELOAD)?;
        cluster.wait_owner(old, "shop", old, SOON)?;
        let mut clients = [before, WaitingClient::connect(lab, Endpoint::Client, ADDRESS)?];
        std::thread::sleep(REPORTED_AFTER);
        clients.iter_mut().try_for_each(WaitingClient::ensure_waiting)?;
        lab.power_off(old)?;
        cluster.wait_owner(3 - old, "shop", 3 - old, 2 * SOON)?;
        clients.iter_mut().try_for_each(WaitingClient::wait_ended)
    })
}

#[test]
fn application_fails_over_and_never_runs_twice() -> Result<()> {
    tell(|cluster, shop| {
        shop.start_by_hand(1)?;
        adopt(shop)?;
        ensure!(shop.sh(2, &format!("cat {DIRECTORY}/compose.yaml"))? == COMPOSE_FILE, "the user's file was edited");
        let customer = shop.customer()?;
        shop.sh(1, &format!("{CCS} --rehearse shop"))?;
        customer.verify()?;

        // Without the cluster, Docker boots on the fenced node and must start nothing.
        let (old, new) = (shop.owner()?, 3 - shop.owner()?);
        shop.sh(old, "systemctl disable rgmanager")?;
        cluster.lab.power_off(old)?;
        customer.verify()?;
        shop.shows(old, &format!("systemctl is-active docker && {RUNNING}"), NONE)?;
        shop.shows(old, &format!("systemctl restart docker && {RUNNING}"), NONE)?;
        customer.verify()?;
        shop.sh(old, "systemctl enable --now rgmanager")?;
        cluster.wait_members(new, &[1, 2], SOON)?;

        // The owner's containers return after a restart of Docker, and after the user's own command.
        shop.sh(new, "systemctl restart docker")?;
        customer.verify()?;
        compose(shop, new, "up -d --force-recreate")?;
        wait_no_restart_policy(shop, new)?;
        customer.verify()?;
        ensure!(shop.owner()? == new, "the service moved");
        drop(customer);

        // On the other node, containers are found by their project, wherever their file is.
        shop.sh(old, &format!("mkdir /root/shop; cd /root/shop; cp {DIRECTORY}/{{compose.yaml,.env}} .; docker compose up -d || true; rm compose.yaml"))?;
        shop.shows(old, RUNNING, NONE)?;
        shop.shows(new, "clustat --problems", &format!("Containers of shop were removed from node{old}"))?;
        shop.shows(new, RUNNING, BOTH)
    })
}

#[test]
fn application_without_an_address_is_served_where_its_probe_answers() -> Result<()> {
    tell(|cluster, shop| {
        shop.start_by_hand(1)?;
        order(shop, NODE1, 1)?;
        let add = format!("{CCS} --addapp shop directory={DIRECTORY} data=shared probe_port");
        expect_texts(&shop.sh(1, &format!("{add}=8080 2>&1 || true"))?, &["The probe port 8080 is already in use"])?;
        expect_texts(&shop.sh(1, &format!("{add}=8010"))?, &[&format!("{NODE1}:8080")])?;
        let answers =
            |address: &str| cluster.lab.sh_ok(Endpoint::Client, &format!("curl -sf -m 20 {address}:8010")).is_ok();
        ensure!(answers(NODE1) && !answers(NODE2), "the probe is not on node1 alone");
        shop.sh(2, "clusvcadm -r shop -m node2")?;
        ensure!(answers(NODE2) && !answers(NODE1), "the probe is not on node2 alone");
        order(shop, NODE2, 2)?;
        cluster.lab.power_off(2)?;
        fetch(shop, &format!("{NODE1}:8010"))?;
        expect_orders(shop, NODE1, "0 1 2")
    })
}

#[test]
fn containers_are_repaired_a_few_times_and_then_the_service_moves() -> Result<()> {
    tell(|cluster, shop| {
        let check =
            "services: {web: {healthcheck: {test: [CMD, test, '!', -e, /dev/shm/sick], interval: 1s, retries: 2}}}";
        shop.sh(1, &format!("echo \"{check}\" >{DIRECTORY}/compose.override.yaml"))?;
        shop.start_by_hand(1)?;
        shop.sh(1, &add_app("needed=web,worker"))?;
        let started = |name: &str| {
            shop.sh(1, &format!("docker inspect -f '{{{{.State.Running}}}} {{{{.State.StartedAt}}}}' {name}"))
        };
        let break_container = |name: &str, command: &str| {
            let before = started(name)?;
            shop.sh(1, command)?;
            wait_for(command, SOON, || started(name).ok().filter(|now| now.starts_with("true") && *now != before))
        };
        let web = break_container("shop-web-1", "docker exec shop-web-1 touch /dev/shm/sick")?;

        // A busy node: Docker takes longer than the ten seconds of the usual agent.
        shop.sh(
            1,
            "systemctl kill --kill-whom=main -s STOP docker; sleep 17; systemctl kill --kill-whom=main -s CONT docker",
        )?;
        for _ in 0..5 {
            break_container("shop-worker-1", "docker kill shop-worker-1")?;
        }
        ensure!(started("shop-web-1")? == web, "the other container was restarted too");
        shop.sh(1, "docker kill shop-worker-1")?;
        cluster.wait_owner(2, "shop", 2, SOON)?;
        shop.shows(2, RUNNING, BOTH)?;
        shop.shows(1, RUNNING, NONE)?;
        shop.wait_page("first")
    })
}

#[test]
fn images_are_on_both_nodes_and_a_bad_update_is_not_undone_unasked() -> Result<()> {
    tell(|cluster, shop| {
        shop.start_by_hand(1)?;
        adopt(shop)?;
        let survival = "clustat --survival";
        // ricci would bring them back.
        shop.sh(2, "systemctl stop ricci; docker image prune --all --force")?;
        shop.shows(1, "clustat --problems", "node2 is missing a container image that shop needs")?;
        shop.shows(1, survival, "image")?;
        let web = shop.sh(1, "docker ps -q")?;
        ensure!(
            shop.sh(1, "clusvcadm -r shop -m node2").is_err() && shop.sh(1, "docker ps -q")? == web,
            "it was stopped"
        );
        // A large image takes longer than an unpaired client may stay connected.
        let slow = "#!/bin/sh\n[ $1 != save ] || { rm $0; sleep 50; }\nexec /usr/bin/docker \"$@\"\n";
        cluster.lab.put(1, "/usr/local/bin/docker", slow, 0o755)?;
        shop.sh(2, "systemctl start ricci")?;
        shop.shows(2, "ss -Htln", ":11111")?;
        shop.sh(1, &format!("{CCS} --updateapp shop images=same; test ! -e /usr/local/bin/docker"))?;
        wait_for("no weak point", SOON, || {
            cluster.lab.sh(Endpoint::Host(1), survival).ok().filter(|it| !it.stdout.contains("image"))
        })?;

        shop.build(1, "docker", "second")?;
        shop.sh(1, &format!("{CCS} --updateapp shop images=local"))?;
        ensure!(shop.get("/").as_deref() == Some("second\n"), "the task ended before the update");
        shop.sh(1, "clusvcadm -r shop -m node2")?;
        shop.wait_page("second")?;

        // Its server runs, but has no page.
        shop.sh(2, "docker run --name bad localhost/shop busybox rm /www/index.html; docker commit bad localhost/shop; docker rm bad")?;
        let refused = format!("{:#}", shop.sh(1, &format!("{CCS} --updateapp shop images=local")).unwrap_err());
        ensure!(refused.contains("--updateapp shop images=former") && shop.get("/").is_none(), "{refused}");
        shop.sh(1, &format!("{CCS} --updateapp shop images=former"))?;
        shop.wait_page("second")
    })
}

/// The project names one image by a tag, and one by its digest.
#[test]
fn update_pulls_from_a_registry_that_only_the_owner_reaches() -> Result<()> {
    const IMAGE: &str = "localhost:5000/shop";
    const REGISTRY: &str =
        "version: 0.1\nstorage: {filesystem: {rootdirectory: /root/images}}\nhttp: {addr: 'localhost:5000'}\n";
    tell(|cluster, shop| {
        cluster.lab.put(1, "/root/registry.yml", REGISTRY, 0o644)?;
        shop.sh(1, "systemd-run --unit registry docker-registry serve /root/registry.yml")?;
        shop.shows(1, "curl -s localhost:5000/v2/", "{}")?;
        let publish = |page: &str| {
            shop.build(1, "docker", page)?;
            let push = format!("docker tag localhost/shop {IMAGE}; docker push {IMAGE} | grep -o 'sha256:[0-9a-f]*'");
            shop.sh(1, &format!("{push}; docker rmi {IMAGE} localhost/shop >/dev/null"))
        };
        let digest = publish("first")?;
        let images = format!("services: {{web: {{image: {IMAGE}}}, worker: {{image: {IMAGE}@{}}}}}", digest.trim());
        shop.sh(1, &format!("echo '{images}' >{DIRECTORY}/compose.override.yaml"))?;
        shop.start_by_hand(1)?;
        adopt(shop)?;

        publish("second")?;
        shop.sh(1, &format!("{CCS} --updateapp shop; systemctl stop registry"))?;
        let containers = shop.sh(1, "docker ps -q")?;
        let refused = format!("{:#}", shop.sh(1, &format!("{CCS} --updateapp shop")).unwrap_err());
        ensure!(refused.contains("connection refused") && shop.sh(1, "docker ps -q")? == containers, "{refused}");
        cluster.lab.power_off(1)?;
        shop.shows(2, RUNNING, BOTH)?;
        shop.wait_page("second")
    })
}

#[test]
fn commands_of_the_diagnosis_and_a_restore_repair_the_application() -> Result<()> {
    tell(|cluster, shop| {
        shop.start_by_hand(1)?;
        adopt(shop)?;
        let repair = |host: usize, damage: &str, code: &str| {
            sh(cluster, host, "for node in node1 node2; do ccs -h $node -p westos --getversion; done");
            sh(cluster, host, damage);
            follow(cluster, 3 - host, code);
            no_problem(cluster);
        };
        repair(2, "systemctl kill --kill-whom=main -s STOP docker", "docker-down");
        // Otherwise ricci brings the images back before the diagnosis misses them.
        shop.sh(1, "ln -s /bin/false /usr/local/bin/docker")?;
        shop.sh(2, "docker image prune --all --force")?;
        let missing = cause(cluster, 1, "image-missing");
        shop.sh(1, "rm /usr/local/bin/docker")?;
        sh(cluster, 2, missing["command"].as_str().unwrap_or("false"));
        no_problem(cluster);
        shop.build(1, "docker", "second")?;
        compose(shop, 1, "up -d")?;
        deployments::wait_copied(shop, 1, "localhost/shop")?;
        shop.sh(1, "clusvcadm -r shop -m node2")?;
        shop.wait_page("second")?;

        // As in docs/guides/replicated-folders.md.
        shop.sh(2, &format!("cd {DIRECTORY}; tar -Pcf /root/backup.tar . {DATA}; rm data/shop.db {DATA}/volumes/*/0"))?;
        ensure!(shop.get("/cgi-bin/orders").is_some_and(|orders| orders.trim().is_empty()), "nothing was lost");
        let restore = "clusvcadm -Z shop; docker compose stop; tar -Pxf /root/backup.tar; clusvcadm -U shop";
        shop.sh(2, &format!("cd {DIRECTORY}; {restore}"))?;
        shop.customer()?.verify().map(drop)
    })
}

/// The name of the file, the rest of a service, what follows it, and a part of the answer.
const FILES: &[(&str, &str, &str, &str)] = &[
    ("compose.yml", "", "", "Start the project"),
    ("docker-compose.yaml", "network_mode: host", "", "cannot set up a client check"),
    (
        "docker-compose.yml",
        "ports: ['10.77.0.80:81:80', '127.0.0.1:82:80']",
        "version: '3.8'",
        "cannot reach that port at the floating IP address 10.77.0.80",
    ),
    ("compose.yaml", "ports: ['10.77.0.1:81:80']", "", "only on 10.77.0.1, and that address does not move"),
    ("compose.yaml", "volumes: ['/var/mail:/mail']", "", "can write to /var/mail. That path is outside"),
    ("compose.yaml", "volumes: ['../mail:/mail']", "", "enter local=/srv/mail"),
    ("compose.yaml", "volumes: ['/var/mail:/mail:ro']", "", "reads /var/mail"),
    ("compose.yaml", "volumes: ['.:/www']", "", "Add /srv/shop.cluster to your backups"),
    ("compose.yaml", "volumes: ['/var/run/docker.sock:/socket']", "", "can control Docker"),
    (
        "compose.yaml",
        "volumes: ['vol:/v']",
        "volumes: {vol: {external: true}}",
        "The external volume vol does not move with the service",
    ),
    ("compose.yaml", "volumes: ['vol:/v', /cache]", "volumes: {vol: }", "Move these volumes"),
    ("compose.yaml", "devices: [/dev/ttyUSB0]", "", "needs /dev/ttyUSB0"),
    (
        "compose.yaml",
        "networks: [proxy]",
        "networks: {proxy: {external: true}}",
        "node2 does not have the Docker network proxy",
    ),
    ("compose.yaml", "environment: ['A=${TOKEN}']", "", "variables that will be empty: TOKEN"),
    ("compose.yaml", "environment: ['A=${TOKEN:?set a token}']", "", "set a token"),
    ("compose.yaml", "env_file: missing.env", "", "missing.env"),
    ("compose.yaml", "", "  debug: {image: absent, profiles: [debug]}", "Start the project"),
    ("compose.yaml", "", "  other: {image: absent}", "does not have the image absent"),
    ("compose.yaml", "\tports: 80", "", "Compose cannot read the project on node1"),
    ("compose.yaml", "memswap_limit: -1", "", "Start the project"),
    ("compose.yaml", "blkio_config: {device_read_bps: [{path: /dev/sda, rate: 1mb}]}", "", "Start the project"),
    ("compose.yaml", "container_name: taken", "", "node2 has another container with the name taken"),
    (
        "compose.yaml",
        "",
        "  backup: {image: absent, profiles: [tools], volumes: ['dumps:/d']}\nvolumes: {dumps: }",
        "The volume shop_dumps does not move with the service",
    ),
    ("stack.yml", "", "", "There is no Compose file"),
];

#[test]
fn files_as_people_write_them_are_accepted_or_refused_with_the_cause() -> Result<()> {
    tell(|cluster, shop| {
        shop.build(1, "docker", "first")?;
        shop.sh(2, "docker create --name taken $(tar -c -T /dev/null | docker import -) none")?;
        shop.sh(1, "docker volume create shop_dumps")?;
        for (name, more, rest, expected) in FILES {
            let text = format!("services:\r\n  web:\r\n    image: localhost/shop\r\n    {more}\r\n{rest}\r\n");
            shop.sh(1, &format!("cd {DIRECTORY}; rm -f *.y*ml; cat >{name} <<'END'\n{text}END"))?;
            let said = cluster.lab.sh(Endpoint::Host(1), &add_app("source=node1 --dry-run"))?;
            ensure!(format!("{}{}", said.stdout, said.stderr).contains(expected), "{text}: {said:?}");
        }

        // A built image, a profile, a job that ends, the host's network, a dollar sign, and another name for the project.
        let text = "name: Store\nservices:\n  web:\n    build: .\n    network_mode: host\n    restart: always\n    \
            profiles: [live]\n    stop_signal: SIGKILL\n    depends_on: {init: {condition: service_completed_successfully}}\n    \
            command: httpd -f -p 8080 -h /www\n    volumes: ['pages:/www']\n  init:\n    image: localhost/shop\n    \
            environment: ['PRICE=5$$']\n    command: [sh, -c, 'echo $$PRICE >/www/index.html']\n    volumes: ['pages:/www']\n\
            volumes: {pages: }\n";
        shop.sh(
            1,
            &format!(
                "cd {DIRECTORY}; rm *.yml; echo FROM localhost/shop >Dockerfile; cat >compose.yaml <<'END'\n{text}END"
            ),
        )?;
        compose(shop, 1, "--profile live up -d")?;
        shop.sh(1, &add_app(""))?;
        shop.sh(1, "clusvcadm -r shop -m node2")?;
        shop.wait_page("5$")?;
        shop.shows(2, RUNNING, "running: store-web-1.")
    })
}

/// The file and the commands of docs/guides/podman.md.
#[test]
fn quadlet_fails_over_and_must_not_start_at_boot() -> Result<()> {
    const FILE: &str = "/etc/containers/systemd/shop.container";
    const QUADLET: &str = "[Container]\nImage=localhost/shop\nPull=never\nExec=httpd -f -p 8080 -h /www\nPublishPort=8080:8080\n\
        StopSignal=SIGKILL\n[Install]\nWantedBy=multi-user.target\n";
    tell(|cluster, shop| {
        for host in [1, 2] {
            // These hosts are containers themselves.
            cluster.lab.put(host, "/etc/containers/storage.conf", "[storage]\ndriver=\"vfs\"\nrunroot=\"/run/containers/storage\"\ngraphroot=\"/var/lib/containers/storage\"\n", 0o644)?;
            cluster.lab.put(host, "/etc/containers/containers.conf", "[containers]\npids_limit=0\n", 0o644)?;
            cluster.lab.put(host, FILE, QUADLET, 0o644)?;
            shop.build(host, "podman", "podman")?;
            shop.sh(host, "systemctl daemon-reload")?;
        }
        let resources = format!(
            "{CCS} --addsubservice shop ip address={ADDRESS}/24; {CCS} --addsubservice shop systemd name=shop unit=shop.service"
        );
        let said =
            shop.sh(1, &format!("exec 2>&1; {CCS} --addservice shop recovery=relocate guard_starts=0; {resources}"))?;
        ensure!(said.contains("shop.service is enabled at boot") && said.contains(FILE), "{said}");
        let owner = shop.owner()?;
        shop.shows(owner, "curl -s localhost:8080", "podman")?;
        ensure!(shop.get("/").is_none(), "Docker no longer drops the packets for Podman; shorten the guide");
        for host in [1, 2] {
            follow(cluster, host, "unit-enabled");
            shop.sh(host, "systemctl disable --now docker.socket docker; iptables -P FORWARD ACCEPT")?;
        }
        shop.wait_page("podman")?;
        cluster.lab.power_off(owner)?;
        cluster.wait_owner(3 - owner, "shop", 3 - owner, SOON)?;
        shop.wait_page("podman")?;
        cluster.wait_members(owner, &[1, 2], SOON)?;
        ensure!(shop.sh(owner, "journalctl -q -b -u shop.service")?.is_empty(), "the container started at boot");
        Ok(())
    })
}
