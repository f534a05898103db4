//! Client checks on hosts, judged by a client.

#![expect(clippy::print_stdout, reason = "the tests print figures")]

use std::time::{Duration, Instant, SystemTime};

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{Endpoint, wait_for};
use model::status::{ClientCheckState, ClientCheckStatus, Reaction, ServiceEvidence};

use crate::support::SOON;

/// A web server that only its client check can find hanging. It listens where /etc/listen.conf says.
fn options(check: &str) -> ClusterOptions {
    let mut options = ClusterOptions::web(2);
    options.rm = format!(
        "<service name=\"web\"><ip address=\"{SERVICE_ADDRESS}/24\"/><systemd name=\"www\" unit=\"www.service\"/>\
         <clientcheck type=\"http\" text=\"hello\" {check}/></service>"
    );
    let unit = "[Service]\nExecStart=/usr/sbin/nginx -c /etc/www.conf\n";
    let server = "daemon off; master_process off; pid /run/www.pid; events { worker_connections 4096; }\n\
        http { access_log off; server { include /etc/listen.conf; return 200 hello; } }\n";
    let files =
        [("/etc/systemd/system/www.service", unit), ("/etc/www.conf", server), ("/etc/listen.conf", "listen 80;")];
    options.files = files.map(|(path, text)| (path.to_owned(), text.to_owned(), 0o644)).to_vec();
    options
}

/// Waits until both nodes show the state.
fn wait_check(cluster: &Cluster, state: ClientCheckState) -> ClientCheckStatus {
    let shown = |host| cluster.service(host, "web")?.checks.into_iter().find(|check| check.state == state);
    let seen = wait_for("the client check", SOON, || shown(1).and(shown(2)));
    assert!(seen.is_ok(), "not {state:?}: {:#?}\n{}\n{}", cluster.service(1, "web"), cluster.log(1), cluster.log(2));
    seen.unwrap()
}

fn is_served(cluster: &Cluster) -> bool {
    let said = cluster.lab.exec(Endpoint::Client, &["curl", "-sm1", &format!("http://{SERVICE_ADDRESS}/")]);
    said.unwrap().stdout == "hello"
}

/// Stops the server's process, and returns how long a client has no answer.
fn hang(cluster: &Cluster, owner: usize) -> Duration {
    wait_check(cluster, ClientCheckState::Passed);
    assert!(is_served(cluster));
    cluster.lab.sh_ok(Endpoint::Host(owner), "systemctl kill -s STOP www").unwrap();
    let begun = Instant::now();
    assert!(!is_served(cluster));
    let repaired = wait_for("the repair", Duration::from_secs(60), || is_served(cluster).then(|| begun.elapsed()));
    assert!(repaired.is_ok(), "{:#?}\n{}", cluster.service(owner, "web"), cluster.log(owner));
    repaired.unwrap()
}

#[test]
fn hanging_server_is_repaired_and_unreachable_one_is_only_reported() {
    let cluster = Cluster::boot(options("interval=\"1\" timeout=\"2\" recover_after=\"3\"")).unwrap();
    let owner = cluster.formed().unwrap();
    let sh = |script: &str| cluster.lab.sh_ok(Endpoint::Host(owner), script).unwrap();
    let problems = || cluster.lab.sh(Endpoint::Host(3 - owner), "clustat --problems").unwrap().stdout;
    let server = || sh("systemctl show -p MainPID www");

    hang(&cluster, owner);
    assert!(cluster.log(owner).contains("client check http failed"), "{}", cluster.log(owner));
    wait_check(&cluster, ClientCheckState::Passed);
    let long = sh("clustat -l");
    assert!(long.contains(&format!("  Client Check    : http ({SERVICE_ADDRESS}:80): passed")), "{long}");

    let before = server();
    sh("nft 'add table inet wall; add chain inet wall input { type filter hook input priority 0; }; \
        add rule inet wall input iifname != lo tcp dport 80 drop'");
    assert_eq!(wait_check(&cluster, ClientCheckState::OwnerOnly).reaction, Some(Reaction::Report));
    assert!(problems().contains("Check that the firewall of"), "{}", problems());
    // Longer than recover_after.
    assert!((0..4).all(|_| !is_served(&cluster)));
    sh("nft delete table inet wall");
    wait_check(&cluster, ClientCheckState::Passed);
    assert_eq!(server(), before);

    sh("echo 'listen 127.0.0.1:80;' > /etc/listen.conf; clusvcadm -R web");
    let before = server();
    wait_check(&cluster, ClientCheckState::LoopbackOnly);
    assert!(problems().contains("web listens only on the loopback address") && !is_served(&cluster), "{}", problems());
    assert_eq!(server(), before);
}

#[test]
fn node_without_the_program_of_a_check_is_a_warning_and_no_outage() {
    let mut options = options("");
    options.rm =
        options.rm.replace("type=\"http\" text=\"hello\"", "type=\"program\" program=\"/opt/ask\" interval=\"1\"");
    let script = "#!/bin/sh\ncurl -sm1 $CHECK_ADDRESS | grep hello\n";
    options.files.push(("/opt/ask".to_owned(), script.to_owned(), 0o755));
    let cluster = Cluster::boot(options).unwrap();
    let owner = cluster.formed().unwrap();
    let problems = || cluster.lab.sh(Endpoint::Host(owner), "clustat --problems").unwrap().stdout;
    let warning = "A node cannot run a client check of web";
    wait_check(&cluster, ClientCheckState::Passed);

    for host in [owner, 3 - owner] {
        cluster.lab.sh_ok(Endpoint::Host(host), "mv /opt/ask /opt/away").unwrap();
        let said = wait_for("the problem", SOON, || Some(problems()).filter(|said| said.contains("/opt/ask"))).unwrap();
        assert!(said.contains(warning) && !said.contains("with an error"), "{said}");
        assert!(is_served(&cluster) && cluster.service(owner, "web").unwrap().is_served());
        cluster.lab.sh_ok(Endpoint::Host(host), "mv /opt/away /opt/ask").unwrap();
        wait_for("the end of the problem", SOON, || (!problems().contains(warning)).then_some(())).unwrap();
    }
}

#[test]
fn default_check_repairs_within_a_minute_and_measures_a_move_as_a_client_does() {
    let cluster = Cluster::boot(options("")).unwrap();
    let owner = cluster.formed().unwrap();
    println!("a hanging server was repaired after {:?}", hang(&cluster, owner));
    wait_check(&cluster, ClientCheckState::Passed);

    // A start that takes two seconds makes the gap longer than the tolerance.
    let slow = "printf 'ExecStartPre=/bin/sleep 2\\n' >> /etc/systemd/system/www.service; systemctl daemon-reload";
    cluster.lab.sh_ok(Endpoint::Host(3 - owner), slow).unwrap();
    let client = cluster.lab.poll_http(format!("{SERVICE_ADDRESS}:80").parse().unwrap(), "/").unwrap();
    let since = client.wait_page(SystemTime::now(), SOON, |_| true).unwrap().sent;
    cluster.lab.sh_ok(Endpoint::Host(owner), "clusvcadm -r web").unwrap();
    client.wait_page(SystemTime::now(), SOON, |_| true).unwrap();
    wait_check(&cluster, ClientCheckState::Passed);
    let gap = wait_for("the end of the gap", SOON, || {
        let gap = cluster.service(1, "web")?.checks.first()?.gap?;
        Some(Duration::from_millis(gap.first_answer?.since_ms(gap.first_failure)))
    });
    let (gap, outage) = (gap.unwrap(), client.outage(since));
    println!("a move took {outage:?} for a client, {gap:?} for the check");
    assert!(gap.abs_diff(outage) <= Duration::from_millis(300));
}

#[test]
#[ignore = "a benchmark; `cargo xtask test --all` runs it"]
fn two_thousand_checks_cost_little() {
    const MEASURED_S: u64 = 20;
    // A machine that is busy with starting 2,000 services must not lose a member.
    let mut cluster = Cluster::boot(ClusterOptions { token_ms: 20_000, ..options("") }).unwrap();
    cluster.formed().unwrap();
    // In hundredths of a second.
    let used = |cluster: &Cluster| -> u64 {
        let script = "awk '{ print $14 + $15 }' /proc/$(systemctl show --value -p MainPID rgmanager)/stat";
        cluster.lab.sh_ok(Endpoint::Host(1), script).unwrap().trim().parse().unwrap()
    };
    let check = format!("<clientcheck type=\"http\" address=\"{SERVICE_ADDRESS}\"/>");
    let web = cluster.options.rm.clone();
    let [few, many] = [(2, 250, 8), (3, 2000, 1)].map(|(version, services, checks)| {
        let service = |number| format!("<service name=\"s{number}\">{}</service>\n", check.repeat(checks));
        cluster.options.rm = web.clone() + &(0..services).map(service).collect::<String>();
        let begun = Instant::now();
        cluster.put_conf(1, version).unwrap();
        let passing = wait_for("all checks to pass", Duration::from_secs(150), || {
            let status = cluster.status(1).filter(|status| status.services.len() > services)?;
            // New services are listed a moment before their checks, and both versions have equally many checks.
            let passes = |check: &ClientCheckStatus| check.state == ClientCheckState::Passed && check.probes.len() == 2;
            status.services.iter().all(|it| !it.checks.is_empty() && it.checks.iter().all(passes)).then_some(())
        });
        let state = "clustat 2>&1 | head -20; top -bn1 | head -12; journalctl -n 30 -u rgmanager -u corosync";
        let state = |host| cluster.lab.sh(Endpoint::Host(host), state).map(|said| said.stdout).unwrap_or_default();
        assert!(passing.is_ok(), "{}\n{}\n{:?}", state(1), state(2), cluster.fencings());
        println!("all checks of {services} services passed after {:.1?}", begun.elapsed());
        // The first trial of each new service costs more than its checks.
        wait_for("the first trials", Duration::from_secs(600), || {
            let is_tried = |it: &ServiceEvidence| {
                it.owner.iter().chain(&it.standbys).filter(|trial| trial.at.is_some()).count() == 2
            };
            cluster.status(1)?.services.iter().all(|it| it.evidence.as_deref().is_some_and(is_tried)).then_some(())
        })
        .unwrap();
        let before = used(&cluster);
        std::thread::sleep(Duration::from_secs(MEASURED_S));
        let percent = (used(&cluster) - before) as f64 / MEASURED_S as f64;
        println!("{services} services with {checks} checks each: rgmanager used {percent:.1} % of a processor");
        // The limit is for the debug build. The optimised one needs a fifth of it.
        assert!(percent < 25.0, "{percent} %");
        percent
    });
    assert!(many < 2.0 * few, "the cost depends on the services, not on the checks");
}
