//! What goes wrong while an application runs, and must not take it down.

use super::*;

const WITH_EXPORTER: &str = "services:
  exporter:
    image: localhost/shop
    restart: always
    stop_signal: SIGKILL
    ports: ['9100:9100']
    environment: [API_TOKEN=CANARY1]
    volumes: ['./data:/data']
    command: [sh, -c, 'until test -e /data/broken; do sleep 1; done; echo >>/data/crashes; echo expired $$API_TOKEN postgres://a:CANARY2@db; exit 1']";

#[test]
fn crashing_exporter_is_restarted_and_moves_the_service_only_if_it_is_needed() -> Result<()> {
    tell(|_, shop| {
        extend(shop, WITH_EXPORTER)?;
        shop.start_by_hand(1)?;
        adopt(shop)?;
        let web = "docker inspect -f '{{.State.StartedAt}}' shop-web-1";
        let started = shop.sh(1, &format!("{web}; touch {DIRECTORY}/data/broken"))?;
        shop.shows(1, &format!("[ $(wc -l <{DIRECTORY}/data/crashes) -gt 7 ] && echo many"), "many")?;
        ensure!(shop.sh(1, web)? == started, "the server was restarted");
        shop.shows(2, PROBLEMS, "The container shop-exporter-1 of shop is failing on node1")?;
        let log = shop.sh(1, "journalctl -q -t compose")?;
        ensure!(log.contains("expired (secret)") && !log.contains("CANARY"), "{log}");

        // The command of the manual.
        shop.sh(1, &format!("{CCS} --expset rm:service:compose needed=web,exporter max_repairs=1"))?;
        shop.shows(2, "journalctl -q -u rgmanager", "the container shop-exporter-1 has exited with code 1")
    })
}

/// The container of the server outlives it.
const BEHIND_GATEWAY: &str = "services:
  gateway: {image: localhost/shop, restart: always, stop_signal: SIGKILL, command: sleep 9999, ports: ['8080:8080']}
  web:
    network_mode: service:gateway
    ports: !reset []
    stop_signal: SIGKILL
    command: [sh, -c, 'test -e /data/slow && sleep 35; httpd -p 8080 -h /www; sleep 9999']";

#[test]
fn restarted_server_gets_its_time_and_a_dead_one_moves_the_service() -> Result<()> {
    tell(|cluster, shop| {
        extend(shop, BEHIND_GATEWAY)?;
        shop.start_by_hand(1)?;
        expect_texts(&shop.sh(1, &add_app(""))?, &["if they keep failing: gateway, web\n"])?;
        shop.sh(1, &format!("touch {DIRECTORY}/data/slow; docker kill shop-gateway-1"))?;
        order(shop, ADDRESS, 1)?;
        ensure!(shop.owner()? == 1, "the service moved");

        shop.shows(1, "journalctl -q -u rgmanager | grep 'client check http' | tail -n 1", "passes again")?;
        shop.sh(1, &format!("rm {DIRECTORY}/data/slow; docker exec shop-web-1 busybox killall httpd"))?;
        cluster.wait_owner(2, "shop", 2, shop.limit)?;
        expect_orders(shop, ADDRESS, "0 1")
    })
}

#[test]
fn typo_is_reported_and_the_project_that_last_ran_starts() -> Result<()> {
    tell(|_, shop| {
        shop.start_by_hand(1)?;
        compose(shop, 1, "kill worker; docker wait shop-worker-1")?;
        adopt(shop)?;
        compose(shop, 1, "up -d worker")?;
        shop.shows(2, PROBLEMS, "worker runs on node1, but will not move with shop")?;

        // Compose accepts this one, and would create an empty folder.
        let edit = |script: &str| shop.sh(2, &format!("sed -i '{script}' {DIRECTORY}/compose.yaml"));
        edit("s/data:/dtaa:/")?;
        shop.shows(2, PROBLEMS, "changes these mounts: web:/data")?;
        edit("s/dtaa:/data:/")?;

        edit("s/restart:/restrat:/")?;
        relocate(shop, 2)?;
        expect_orders(shop, ADDRESS, "0")?;
        shop.shows(1, &format!("stat -c %U%a {DATA}/last-run.json"), "root600")?;

        // Only Docker refuses this one.
        edit("s/restrat:.*/runtime: absent/")?;
        shop.sh(2, "clusvcadm -R shop")?;
        expect_orders(shop, ADDRESS, "0")?;
        shop.shows(2, PROBLEMS, "runtime name: absent")?;
        edit("/runtime:/d")?;
        shop.shows(2, PROBLEMS, "No problems.")?;
        extend(shop, "{services: {web: {secrets: [key]}}, secrets: {key: {file: ./kye}}}")?;
        shop.shows(1, PROBLEMS, "/srv/shop/kye does not exist")?;
        edit("s/ports:/prots:/")?;
        shop.shows(1, PROBLEMS, "prots")
    })
}

#[test]
fn pruned_networks_tags_and_images_return() -> Result<()> {
    tell(|cluster, shop| {
        for host in [1, 2] {
            shop.shows(host, "docker network create --subnet 172.29.0.0/24 proxy && echo made", "made")?;
        }
        extend(shop, "{services: {web: {networks: [proxy]}}, networks: {proxy: {external: true}}}")?;
        shop.start_by_hand(1)?;
        adopt(shop)?;
        shop.sh(2, "docker system prune --force")?;
        relocate(shop, 2)?;

        let tags = "docker images localhost/cluster --format '{{.Repository}}:{{.Tag}}'";
        shop.sh(2, &format!("docker rmi $({tags})"))?;
        shop.sh(1, "docker system prune --all --force")?;
        [2, 1].into_iter().try_for_each(|host| shop.shows(host, &format!("{tags} | wc -l"), "2"))?;
        shop.sh(2, "docker rmi localhost/shop")?;
        shop.shows(2, "docker images localhost/shop", "latest")?;
        cluster.lab.power_off(2)?;
        expect_orders(shop, ADDRESS, "0")?;
        shop.shows(1, "docker network inspect proxy", "172.29.0.0/24")
    })
}

/// A version migrates for as many seconds as its page says.
const MIGRATING: &str = "services:
  worker:
    stop_grace_period: 5m
    volumes: ['./data:/data']
    command: [sh, -c, \"trap 'test -e /data/big && sleep 170 && touch /data/flushed; exit' TERM; sleep 99999 & wait\"]
  web:
    command:
      - sh
      - -c
      - |
        trap exit TERM; read v </www/index.html
        if ! test $$v = first -o -e /data/done$$v; then echo $$v >>/data/begun; sleep $$v; touch /data/done$$v; fi
        httpd -f -p 8080 -h /www & wait";

#[test]
fn migrations_and_a_slow_stop_get_their_time() -> Result<()> {
    tell(|_, shop| {
        let shop = Shop { limit: 4 * SOON, ..shop };
        extend(shop, MIGRATING)?;
        shop.start_by_hand(1)?;
        adopt(shop)?;
        // By hand and without a health check, longer than a client check waits.
        shop.build(1, "docker", "45")?;
        compose(shop, 1, "up -d")?;
        let reported =
            format!("{PROBLEMS} | grep 'shop-web-1 of shop is not ready' || uniq -d {DIRECTORY}/data/begun | grep .");
        expect_texts(
            &wait_for("a report or a second migration", shop.limit, || shop.sh(2, &reported).ok())?,
            &["not ready yet on node1"],
        )?;
        wait_no_restart_policy(shop, 1)?;
        shop.wait_page("45")?;
        deployments::wait_copied(shop, 1, "localhost/shop")?;

        let check = "healthcheck: {test: [CMD, test, -e, /data/done75], interval: 3s, retries: 1}";
        extend(shop, &format!("{MIGRATING}\n    {check}"))?;
        shop.build(1, "docker", "75")?;
        shop.sh(1, &format!("{CCS} --updateapp shop images=local"))?;
        let begun = shop.sh(1, &format!("cd {DIRECTORY}/data; touch big; cat begun"))?;
        ensure!(begun == "45\n75\n" && shop.owner()? == 1, "a migration was interrupted: {begun}");

        relocate(shop, 2)?;
        shop.sh(2, &format!("cd {DIRECTORY}/data; rm big flushed"))?;
        shop.wait_page("75")
    })
}

#[test]
fn holder_of_the_file_system_is_reported_and_the_wait_for_health_ends() -> Result<()> {
    tell(|_, shop| {
        shop.build(1, "docker", "first")?;
        let add = format!("{CCS} --addsubservice shop");
        let files = format!("{add} fs name=f device=tmpfs fstype=tmpfs mountpoint=/mnt/shop");
        shop.sh(
            1,
            &format!("mount --make-shared /mnt; mkdir /mnt/shop; {CCS} --addservice shop autostart=0; {files}; clusvcadm -e shop -m node1"),
        )?;
        shop.sh(1, &format!("cd /mnt/shop; echo PORT=8080 >.env; cat >compose.yaml <<'END'\n{COMPOSE_FILE}END"))?;
        shop.sh(1, &format!("{add} compose name=shop directory=/mnt/shop"))?;
        for (name, mount) in [("harmless", "/mnt:/b:ro,rslave"), ("backup", "/mnt:/b:ro")] {
            shop.sh(1, &format!("docker run -d --name {name} -v {mount} localhost/shop sleep 999"))?;
        }
        shop.shows(2, PROBLEMS, "backup mounts a parent folder of /mnt/shop")?;
        shop.sh(2, &format!("! {PROBLEMS} | grep harmless"))?;

        let check =
            "services: {web: {command: sleep 999, stop_signal: SIGKILL, healthcheck: {test: exit 1, interval: 1s}}}";
        shop.sh(1, &format!("echo '{check}' >/mnt/shop/compose.override.yaml"))?;
        shop.sh(1, &format!("{CCS} --expset rm:service:compose start_wait=10 updates=1"))?;
        shop.shows(1, "journalctl -q -u rgmanager", "the container shop-web-1 is unhealthy")
    })
}
