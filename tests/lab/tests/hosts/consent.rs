//! Commands that would lose, hide or expose data change nothing until that is accepted.

use lab::LabOptions;

use crate::fresh::FreshHosts;

const ADD: &str = "ccs --addfromtemplate";
const ADDRESS: &str = "address=10.77.0.100/24";

fn cluster() -> FreshHosts {
    let fresh = FreshHosts::boot(2, LabOptions::hosts(2).without_bmcs());
    fresh.sh(1, &fresh.setup("fencing=none"));
    fresh.sh(1, "ccs --settotem token=10000");
    fresh
}

#[test]
fn template_refuses_a_database_without_its_data_and_reports_an_existing_one() {
    let fresh = cluster();
    for (template, directory) in [
        ("postgresql", "/var/lib/postgresql/"),
        ("mariadb", "/var/lib/mysql"),
        ("redis", "/var/lib/redis"),
        ("samba", "/srv/db"),
    ] {
        let line = format!("{ADD} db template={template} {ADDRESS} require_fencing=0 accept=local-data");
        fresh.refuses(1, &line, &format!("add local={directory}"));
    }
    fresh.refuses(1, &format!("{ADD} files template=nfs {ADDRESS} size=64M"), "target=HOST");

    // The larger directory is an old copy.
    fresh.sh(1, "systemctl start redis-server; redis-cli set order 1");
    fresh.sh(2, "systemctl stop redis-server; head -c 1M /dev/zero >/var/lib/redis/old.rdb");
    fresh.refuses(1, &format!("{ADD} db template=redis {ADDRESS} size=64M"), "add source=NODE");
    fresh.sh(1, "! grep '<service' /etc/cluster/cluster.conf && redis-cli get order | grep -x 1");

    fresh.sh(1, &format!("{ADD} db template=redis {ADDRESS} require_fencing=0 local=/var/lib/redis"));
    let problem = "The data of db is only on node1";
    assert!(!fresh.run(1, "clustat --problems").1.contains(problem));
    // Now it is the service that release 0.6.0 has created.
    let server = fresh.sh(1, "ccs --setservice db local_data= >/dev/null 2>&1; pgrep -x redis-server");
    fresh.shows(2, "clustat --problems", problem);
    fresh.shows(2, "clustat --problems", "ccs --addfolder db mountpoint=/var/lib/redis");
    assert_eq!(fresh.sh(1, "pgrep -x redis-server"), server);
}

#[test]
fn loss_needs_its_word_or_an_answer_at_a_terminal() {
    let fresh = cluster();
    let unit = "[Service]\\nExecStart=/bin/sleep infinity\\nStateDirectory=notes\\n";
    for host in [1, 2] {
        fresh.sh(host, &format!("printf '{unit}' >/etc/systemd/system/notes.service; systemctl daemon-reload"));
    }
    fresh.sh(1, "systemctl start notes");
    let add = format!("{ADD} notes template=systemd unit=notes.service {ADDRESS}");
    let at_terminal = |answer: &str| format!("echo {answer} | script -qec '{add}' /dev/null");
    let option = "accept=local-data";
    fresh.refuses(1, &add, "The data in /var/lib/notes stays on the local disk");
    fresh.refuses(1, &format!("echo yes | {add}"), option);
    fresh.refuses(1, &format!("{add} accept=hidden-files"), option);
    fresh.refuses(1, &format!("{add} -o json"), "\"loss\": \"local-data\"");
    fresh.refuses(1, &at_terminal("n"), "Continue anyway");
    assert!(fresh.sh(1, &format!("{add} --dry-run")).contains(option));
    fresh.sh(1, "! grep notes /etc/cluster/cluster.conf && systemctl is-active notes");

    for line in [at_terminal("y"), format!("{add} accept=hidden-files,local-data")] {
        fresh.sh(1, &line);
        fresh.sh(1, "ip -o address | grep -F 10.77.0.100/ && ccs --rmservice notes");
        fresh.shows(1, "ip -o address | grep -F 10.77.0.100/ || echo stopped", "stopped");
    }
}
