//! Running clusters of Pacemaker and keepalived are taken over under a client, with the commands of the manual.

#![expect(clippy::print_stdout, reason = "shows what the administrator reads")]

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use lab::cluster::SERVICE_ADDRESS;
use lab::pacemaker::device;
use lab::{BMC_PASSWORD, Endpoint, HttpPoller, Lab, LabOptions, host_name, longest_gap, wait_for};

const SOON: Duration = Duration::from_secs(240);
const PASSWORD: &str = "take-over";

struct Site {
    lab: Lab,
}

impl Site {
    fn boot(options: LabOptions) -> Self {
        let site = Self { lab: Lab::create(options).unwrap() };
        for host in 1..=site.lab.hosts() {
            site.lab.put(host, "/var/www/html/index.html", format!("{}\n", host_name(host)), 0o644).unwrap();
            site.run(host, &format!("echo ricci:{PASSWORD} | chpasswd"));
        }
        site
    }

    fn try_run(&self, host: usize, script: &str) -> (bool, String) {
        let done =
            self.lab.exec_within(SOON, Endpoint::Host(host), &["sh", "-ec", &format!("cd /root; {script}")]).unwrap();
        (done.ok(), done.stdout.clone() + &done.stderr)
    }

    fn run(&self, host: usize, script: &str) -> String {
        let (is_ok, said) = self.try_run(host, script);
        assert!(is_ok, "{script}\n{said}\n{}", self.lab.journal(Endpoint::Host(host), "rgmanager").unwrap_or_default());
        said
    }

    fn on_all(&self, script: &str) -> Vec<String> {
        (1..=self.lab.hosts()).map(|host| self.run(host, script)).collect()
    }

    fn refusal(&self, command: &str, expected: &str) {
        let (is_ok, said) = self.try_run(1, command);
        assert!(!is_ok && said.contains(expected), "{command}\n{said}");
    }

    fn wait(&self, host: usize, script: &str) {
        wait_for(script, SOON, || self.try_run(host, script).0.then_some(())).unwrap();
    }

    /// A client that has got its first page.
    fn client(&self, page: &str) -> HttpPoller {
        let target = SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80);
        self.lab.poll_http(target, "/").unwrap().wait_page(SystemTime::now(), SOON, |found| found == page).unwrap();
        self.lab.poll_http_patiently(target, "/", Duration::from_secs(5)).unwrap()
    }

    /// Runs `work`, during which no request may fail and no server may restart.
    fn unnoticed(&self, page: &str, work: impl FnOnce()) {
        // Stateful writes its file whenever its role changes.
        let files = "cat /run/apache2/apache2.pid || true; find /run -name 'Stateful*' -printf '%T@' -exec cat {} ';'";
        let servers = || self.on_all(&format!("exec 2>/dev/null; {files} || true; pidof redis-server corosync"));
        let (client, before) = (self.client(page), servers());
        work();
        client.wait_page(SystemTime::now(), SOON, |found| found == page).unwrap();
        let answers = client.finish();
        assert_eq!(answers.iter().filter(|answer| answer.page() != Some(page)).count(), 0, "of {}", answers.len());
        assert_eq!(servers(), before);
    }

    fn fencings(&self) -> usize {
        self.lab.events().unwrap().matches("bmc: set power").count()
    }
}

#[test]
fn pacemaker_cluster_is_taken_over_survives_a_power_cut_and_is_handed_back() {
    let site = Site::boot(LabOptions::hosts(3).with_pacemaker().unwrap());
    lab::pacemaker::set_up(&site.lab).unwrap();
    site.run(1, "pcs resource create router ocf:pacemaker:ping host_list=10.77.0.200 clone --wait=120");
    site.wait(1, "test $(cibadmin --query --scope status | grep -c 'name=\"pingd\"') = 3");
    site.run(
        1,
        "pcs constraint location web rule score=-INFINITY pingd lt 1 or not_defined pingd; crm_resource --wait",
    );
    let watch = site.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let corosync_conf = site.on_all("cat /etc/corosync/corosync.conf");
    let take_over = format!("ccs -h node1 -p {PASSWORD} --take-over pacemaker");
    site.unnoticed("node2", || {
        site.run(1, "pcs resource create mon ocf:pacemaker:ClusterMon --wait=60");
        site.refusal(&take_over, "mon is running, but could not be imported");
        site.run(1, "pcs resource delete mon; crm_resource --wait");
        site.run(1, "ccs --import-pacemaker /var/lib/pacemaker/cib/cib.xml /etc/corosync/corosync.conf -f new.conf");
        site.run(
            1,
            &format!("sed 's/__instance=\"state\"//' new.conf >a.conf; sed s/{BMC_PASSWORD}/wrong/ new.conf >b.conf"),
        );
        site.refusal(
            &format!("{take_over} -f a.conf"),
            "on node2, but the resource agent reports that it runs on no node",
        );
        site.refusal(&format!("{take_over} -f b.conf"), "the fence device bmc2 of node2 does not answer");
        let table = site.run(1, &format!("{take_over} --dry-run"));
        println!("{table}");
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(table.lines().any(|line| words(line) == "without node2 web node3 node3"), "{table}");
        site.on_all("test ! -e /etc/cluster/cluster.conf");

        // One daemon cannot start. The others must not fence its node, however long it takes.
        site.run(2, "systemctl mask --runtime rgmanager");
        site.refusal(&take_over, "Run the command again");
        assert!(!site.try_run(1, "timeout 20 sh -c 'until clustat -s web; do sleep 1; done'").0);
        site.run(2, "systemctl unmask --runtime rgmanager");
        println!("{}", site.run(1, &take_over));
        site.on_all(&format!("! pidof pacemakerd && ! grep -q '\"{BMC_PASSWORD}\"' /etc/cluster/cluster.conf"));
        // Makes rgmanager replace corosync.conf.
        site.run(1, "ccs --settotem token=4000");
        site.wait(1, "corosync-cmapctl -g totem.token | grep -q 4000");
    });
    assert_eq!(site.fencings(), 0);

    let client = site.client("node2");
    let cut = site.lab.power_off(2).unwrap();
    let logs = || [1, 3].map(|host| site.lab.journal(Endpoint::Host(host), "rgmanager").unwrap_or_default()).concat();
    client.wait_page(cut, SOON, |page| page == "node3").unwrap_or_else(|error| panic!("{error:#}\n{}", logs()));
    site.wait(1, "clustat -m node2 | grep -q 'Online.*rgmanager'");
    site.wait(2, "pidof redis-server && ! pidof pacemakerd");
    site.wait(2, "crm_resource --locate -r role | xargs | grep -v 'Master.*Master' | grep Master | grep -q node2");
    let fencings = site.fencings();
    // The reboot has ended the ping resource on this node.
    site.wait(1, "clusvcadm -r web -m node2");

    site.unnoticed("node2", || {
        site.run(1, "ccs --addservice extra; ccs --addsubservice extra ip address=10.77.0.101/24");
        site.refusal("ccs -h node1 --hand-back", "the resources of service:extra have changed");
        site.run(1, "ccs --rmservice extra");
        site.wait(1, "! clustat | grep -q extra");
        site.on_all("cp -a /var/lib/ricci/take-over record");
        println!("{}", site.run(1, "ccs -h node1 --hand-back"));
        site.on_all("! pidof rgmanager && systemctl is-enabled pacemaker && ! systemctl is-enabled rgmanager");
    });
    assert_eq!((site.on_all("cat /etc/corosync/corosync.conf"), site.fencings()), (corosync_conf, fencings));
    site.run(1, "pcs node standby node2 --wait=60");
    site.client("node3");

    // A hand-back that ends in maintenance mode leaves its record. The next take-over must read the CIB again.
    site.on_all("cp -a record /var/lib/ricci/take-over");
    site.run(1, "pcs node unstandby node2 --wait=60; pcs resource create later ocf:heartbeat:Dummy --wait=60");
    site.run(1, &take_over);
    site.on_all("grep -q later /etc/cluster/cluster.conf");
    watch.finish().unwrap();
}

fn keepalived_conf(priority: u32) -> String {
    format!(
        "vrrp_script web {{\n script \"/usr/bin/systemctl is-active nginx\"\n interval 2\n}}\n\
         vrrp_instance site {{\n interface eth0\n virtual_router_id 51\n priority {priority}\n\
         virtual_ipaddress {{\n {SERVICE_ADDRESS}\n }}\n track_script {{\n web\n }}\n\
         notify_master \"/usr/bin/touch /run/became-master\"\n}}\n"
    )
}

#[test]
fn keepalived_pair_is_taken_over_after_its_fencing_answers() {
    let site = Site::boot(LabOptions::hosts(2));
    for (host, priority) in [(1, 100), (2, 150)] {
        site.lab.put(host, "/etc/keepalived/keepalived.conf", keepalived_conf(priority), 0o644).unwrap();
        site.lab.put(1, format!("/root/node{host}.conf"), keepalived_conf(priority), 0o644).unwrap();
    }
    site.on_all("systemctl start nginx; systemctl enable --now keepalived");
    let client = site.client("node2");
    site.wait(1, &format!("! ip address | grep -q {SERVICE_ADDRESS}/"));
    let watch = site.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    site.run(1, "ccs --import-keepalived node1=node1.conf node2=node2.conf -f new.conf");
    let take_over = format!("ccs -h node1 -p {PASSWORD} -f new.conf --take-over keepalived");
    site.refusal(&take_over, "node1 has no fence method");
    // A client that dies during the pause. The test does not wait for the timer.
    let step = r#"-H 'content-type: application/json' -d '{"step":"pause-keepalived"}'"#;
    site.run(
        1,
        &format!("curl -fk --cert .ccs/cacert.pem --key .ccs/privkey.pem {step} https://node1:11111/v1/take-over/step"),
    );
    let is_paused = "ps -o stat= -C keepalived | grep -q T";
    site.run(
        1,
        &format!("{is_paused}; systemctl is-active keepalived-continue.timer; systemctl start keepalived-continue"),
    );
    site.wait(1, &format!("! {is_paused}"));
    for host in 1..=2 {
        site.run(1, &format!("ccs -f new.conf --addfencedev bmc{host} agent=fence_ipmilan {}", device(host)));
        site.run(1, &format!("ccs -f new.conf --addmethod power node{host}; ccs -f new.conf --addfenceinst bmc{host} node{host} power"));
    }
    println!("{}", site.run(1, &take_over));
    site.on_all("! pidof keepalived && ! systemctl is-enabled keepalived");
    client.wait_page(SystemTime::now(), SOON, |page| page == "node2").unwrap();
    let answers = client.finish();
    println!("longest gap: {:?}", longest_gap(&answers));
    assert_eq!(answers.iter().filter(|answer| answer.page() != Some("node2")).count(), 0);
    assert_eq!(site.fencings(), 0);

    let client = site.client("node2");
    client.wait_page(site.lab.power_off(2).unwrap(), SOON, |page| page == "node1").unwrap();
    site.wait(1, "clustat -m node2 | grep -q 'Online.*rgmanager'");
    watch.finish().unwrap();

    // The way back, as in the manual.
    site.run(1, "ccs -h node1 --stopall");
    site.on_all("systemctl enable --now nginx keepalived");
    site.client("node2");
}

/// The web server runs only on the master. One check asks the shared address, and two exclude each other.
fn weighted_conf(priority: u32, interval: u32) -> String {
    let script =
        |name: &str, command: &str| format!("vrrp_script {name} {{\n script \"{command}\"\n interval {interval}\n}}\n");
    format!(
        "global_defs {{\n script_user nobody\n}}\n{}{}{}\
         vrrp_instance site {{\n interface eth0\n virtual_router_id 51\n priority {priority}\n\
         virtual_ipaddress {{\n {SERVICE_ADDRESS}\n }}\n\
         track_script {{\n answers weight 20\n is_primary weight 5\n is_replica weight 10\n }}\n\
         notify_master \"/usr/bin/systemctl start nginx\" root\n notify_backup \"/usr/bin/systemctl stop nginx\" root\n}}\n",
        script("answers", &format!("/usr/bin/curl -sf http://{SERVICE_ADDRESS}/")),
        script("is_primary", "/usr/local/bin/role primary"),
        script("is_replica", "/usr/local/bin/role replica"),
    )
}

#[test]
fn weighted_checks_of_keepalived_move_the_address_and_never_keep_it_down() {
    let site = Site::boot(LabOptions::hosts(2));
    let role = "#!/bin/sh\ntest \"$(id -un) $1\" = \"nobody $(cat /etc/role)\"\n";
    for (host, priority, interval, own) in [(1, 101, 2, "primary"), (2, 100, 1, "replica")] {
        let conf = weighted_conf(priority, interval);
        site.lab.put(host, "/usr/local/bin/role", role, 0o755).unwrap();
        site.lab.put(host, "/etc/role", own, 0o644).unwrap();
        site.lab.put(host, "/etc/keepalived/keepalived.conf", conf.as_str(), 0o644).unwrap();
        site.run(
            1,
            &format!("mkdir -p {host}/conf.d; echo 'include /etc/keepalived/conf.d/*' >{host}/keepalived.conf"),
        );
        site.lab.put(1, format!("/root/{host}/conf.d/site"), conf, 0o644).unwrap();
    }
    site.on_all("systemctl enable --now keepalived");
    site.client("node2");
    site.wait(1, &format!("! ip address | grep -q {SERVICE_ADDRESS}/"));
    let watch = site.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    site.run(1, "ccs --import-keepalived node1=1 node2=2 -f new.conf");
    for host in 1..=2 {
        site.run(1, &format!("ccs -f new.conf --addfencedev bmc{host} agent=fence_ipmilan {}", device(host)));
        site.run(1, &format!("ccs -f new.conf --addmethod power node{host}; ccs -f new.conf --addfenceinst bmc{host} node{host} power"));
    }
    site.run(1, &format!("ccs -h node1 -p {PASSWORD} -f new.conf --take-over keepalived"));
    site.wait(1, "test $(clustat | grep -c 'Weighted check is_') = 2");
    site.client("node2");
    assert_eq!(watch.history().len(), 1, "{:?}", watch.history());

    site.run(1, "echo replica >/etc/role");
    site.run(2, "echo primary >/etc/role");
    let client = site.client("node1");
    assert_eq!(site.fencings(), 0);
    // On node2, the shared address does not answer now, and is_replica fails.
    client.wait_page(site.lab.power_off(1).unwrap(), SOON, |page| page == "node2").unwrap();
    watch.finish().unwrap();
}

/// nginx listens on port 8080 only, so the import guesses a wrong client check.
#[test]
fn keepalived_pair_without_fencing_gets_its_gateway_a_client_check_and_a_second_address() {
    const GATEWAY: &str = "10.77.0.200";
    const SECOND: &str = "10.77.0.81";
    let site = Site::boot(LabOptions::hosts(2));
    for (host, priority) in [(1, 150), (2, 100)] {
        site.lab.put(host, "/etc/keepalived/keepalived.conf", keepalived_conf(priority), 0o644).unwrap();
        site.lab.put(1, format!("/root/node{host}.conf"), keepalived_conf(priority), 0o644).unwrap();
    }
    site.on_all(&format!(
        "ip route replace default via {GATEWAY}; sed -i 's/80 default_server/8080 default_server/' /etc/nginx/sites-available/default
         systemctl start nginx; systemctl enable --now keepalived"
    ));
    let serves = |address: &str, host: &str| site.wait(2, &format!("curl -sf -m1 {address}:8080 | grep -x {host}"));
    serves(SERVICE_ADDRESS, "node1");
    site.wait(2, &format!("! ip address | grep -q {SERVICE_ADDRESS}/"));
    site.run(1, "ccs --import-keepalived node1=node1.conf node2=node2.conf without-fencing=yes -f new.conf");
    println!("{}", site.run(1, &format!("ccs -h node1 -p {PASSWORD} -f new.conf --take-over keepalived")));
    let conf = model::conf::load_view(&site.run(2, "cat /etc/cluster/cluster.conf")).unwrap();
    let targets = Vec::from_iter(conf.connectivity.targets.iter().map(|it| it.addresses[0].to_string()));
    let checks = conf.services.iter().flat_map(|service| &service.checks);
    let checks = Vec::from_iter(checks.map(|check| format!("{} {}", check.kind.name(), check.target())));
    assert_eq!((targets, checks), (vec![GATEWAY.to_owned()], vec![format!("http {SERVICE_ADDRESS}:8080")]));

    let servers = site.on_all("cat /run/nginx.pid");
    let second = format!("ccs --addfromtemplate second template=nginx address={SECOND}/24 require_fencing=0");
    let said = site.run(1, &second);
    assert!(said.contains("Add a second floating IP address for nginx.service"), "{said}");
    serves(SECOND, "node2");
    site.run(1, "clusvcadm -d second");
    assert_eq!(site.on_all("cat /run/nginx.pid"), servers);
}
