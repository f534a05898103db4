//! The newest Patroni of PyPI with etcd on three hosts, with `synchronous_mode`. Either a callback moves the service's address
//! with the same agent that rgmanager uses, or HAProxy on a fourth host has that address.

use anyhow::{Context, Result};
use lab::cluster::SERVICE_ADDRESS;
use lab::database::{PASSWORD, USER};
use lab::{Endpoint, Lab, LabOptions, Nic, host_name, image_has, wait_for};

use crate::database::{LIMIT, Suite};
use crate::peers::Peer;

const HOSTS: [usize; 3] = [1, 2, 3];
/// Never fails, so the figures with HAProxy leave out the failover of HAProxy itself.
const PROXY_HOST: usize = 4;

const DEFAULT_TIMEOUTS: &str = "ttl: 30, loop_wait: 10, retry_timeout: 10";
/// The lowest values that Patroni's manual allows ("Dynamic configuration settings").
const SHORTEST_TIMEOUTS: &str = "ttl: 20, loop_wait: 1, retry_timeout: 3";

/// The driver `testing` writes the timeout to the device, because the lab's watchdog has no ioctls. Patroni's default
/// is 5 s less than `ttl`.
const WATCHDOG: &str = "watchdog: {mode: required, driver: testing, device: /dev/watchdog0}\n";

const DROP_IN: &str = "[Unit]\nWants=callback.socket\n[Service]\nExecStartPre=-+/bin/chown postgres /dev/watchdog0\n\
    ExecStartPre=+/usr/bin/python3 -m zipfile -e /opt/patroni.whl /opt/patroni\nEnvironment=PYTHONPATH=/opt/patroni\n\
    ExecStart=\nExecStart=/usr/bin/python3 -m patroni /etc/patroni/config.yml\n";

/// Continues the section `postgresql`.
const CALLBACKS: &str = "  callbacks: {on_start: /usr/local/bin/relay, on_stop: /usr/local/bin/relay, \
    on_role_change: /usr/local/bin/relay}\n";

const CALLBACK: &str = "#!/bin/sh
case $1:$2 in on_stop:*) verb=stop ;; *:master | *:primary) verb=start ;; *) verb=stop ;; esac
exec systemctl $verb service-address
";

/// Patroni's callbacks run as postgres. polkit is not installed, so a socket runs them as root.
const RELAY: &str = "#!/usr/bin/python3
import socket, sys
relay = socket.socket(socket.AF_UNIX)
relay.connect('/run/callback.socket')
relay.sendall(' '.join(sys.argv[1:3]).encode() + b'\\n')
relay.recv(1)
";

pub(crate) fn installed() -> bool {
    image_has("/usr/bin/patroni") && image_has("/usr/bin/etcd")
}

/// Debian's package provides the unit and the libraries, but its Patroni is years old.
fn newest_wheel() -> Result<Vec<u8>> {
    let folder = tempfile::tempdir()?;
    let mut pip = std::process::Command::new("python3");
    pip.args(["-m", "pip", "download", "--quiet", "--no-deps", "--only-binary=:all:", "patroni", "--dest"]);
    anyhow::ensure!(pip.arg(folder.path()).status()?.success(), "pip cannot download Patroni");
    let wheel = std::fs::read_dir(folder.path())?.next().transpose()?;
    let wheel = wheel.ok_or_else(|| anyhow::anyhow!("pip has downloaded nothing"))?;
    println!("{}", wheel.file_name().display());
    Ok(std::fs::read(wheel.path())?)
}

pub(crate) struct Patroni(Lab);

fn configuration(host: usize, timeouts: &str) -> String {
    let (name, address) = (host_name(host), Nic::Ring0.address(host));
    let version = lab::database::postgresql_program("postgres");
    let bin = version.trim_end_matches("/postgres");
    format!(
        "scope: lab\nname: {name}\nrestapi: {{listen: '0.0.0.0:8008', connect_address: '{address}:8008'}}\n\
        etcd3: {{hosts: '{address}:2379'}}\n\
        bootstrap:\n  dcs: {{{timeouts}, synchronous_mode: true, postgresql: {{use_pg_rewind: true}}}}\n  \
          initdb: [{{locale: C.UTF-8}}]\n\
        postgresql:\n  listen: '0.0.0.0:5432'\n  connect_address: '{address}:5432'\n  \
          data_dir: /var/lib/postgresql/patroni\n  bin_dir: {bin}\n  \
          pg_hba: ['local all all peer', 'host all,replication all all scram-sha-256']\n  \
          basebackup: {{checkpoint: fast}}\n  \
          authentication:\n    superuser: {{username: postgres, password: lab}}\n    \
            replication: {{username: replicator, password: lab}}\n"
    )
}

/// The checks and timeouts are those of the `haproxy.cfg` that Patroni ships.
fn start_proxy(lab: &Lab) -> Result<()> {
    let server = |host| format!("server node{host} {}:5432 maxconn 100 check port 8008\n", Nic::Ring0.address(host));
    let settings = format!(
        "global\nmaxconn 100\n\
         defaults\nmode tcp\nretries 2\ntimeout client 30m\ntimeout connect 4s\ntimeout server 30m\ntimeout check 5s\n\
         listen stats\nmode http\nbind *:7000\nstats enable\nstats uri /\n\
         listen primary\nbind {SERVICE_ADDRESS}:5432\noption httpchk\nhttp-check expect status 200\n\
         default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions\n{}",
        HOSTS.map(server).concat()
    );
    lab.put(PROXY_HOST, "/etc/haproxy/haproxy.cfg", settings, 0o644)?;
    let script =
        format!("systemctl stop etcd && ip address add {SERVICE_ADDRESS}/24 dev eth0 && systemctl start haproxy");
    lab.sh_ok(Endpoint::Host(PROXY_HOST), &script).map(drop)
}

impl Patroni {
    pub(crate) fn boot(peer: Peer, has_watchdog: bool) -> Result<Self> {
        let timeouts = if peer == Peer::PatroniTuned { SHORTEST_TIMEOUTS } else { DEFAULT_TIMEOUTS };
        let has_proxy = peer == Peer::PatroniHaproxy;
        let agent = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2";
        let address = format!(
            "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart={agent} start\nExecStop={agent} stop\n\
            Environment=OCF_ROOT=/usr/lib/ocf OCF_RESKEY_ip={SERVICE_ADDRESS} OCF_RESKEY_cidr_netmask=24 \
            OCF_RESKEY_arp_bg=true OCF_RESOURCE_INSTANCE=address\n"
        );
        let socket = "[Socket]\nListenStream=/run/callback.socket\nSocketUser=postgres\nSocketMode=0600\nAccept=yes\n";
        let callback =
            "[Service]\nStandardInput=socket\nExecStart=/bin/sh -c 'read words; /usr/local/bin/callback $$words'\n";
        let hosts = if has_proxy { PROXY_HOST } else { HOSTS.len() };
        let options =
            LabOptions::hosts(hosts).without_bmcs().powered_off().mask("corosync.service").mask("ricci.service");
        let lab = Lab::create(
            options
                .file("/etc/systemd/system/service-address.service", address, 0o644)
                .file("/etc/systemd/system/callback.socket", socket, 0o644)
                .file("/etc/systemd/system/callback@.service", callback, 0o644)
                .file("/etc/systemd/system/patroni.service.d/lab.conf", DROP_IN, 0o644)
                .file("/usr/local/bin/callback", CALLBACK, 0o755)
                .file("/usr/local/bin/relay", RELAY, 0o755)
                .enable("etcd.service")
                .enable("patroni.service"),
        )?;
        let wheel = newest_wheel()?;
        let peer = |host: usize| format!("http://{}:2380", Nic::Ring0.address(host));
        let members = HOSTS.map(|host| format!("{}={}", host_name(host), peer(host))).join(",");
        for host in HOSTS {
            let (name, peer, client) =
                (host_name(host), peer(host), format!("http://{}:2379", Nic::Ring0.address(host)));
            let etcd = format!(
                "ETCD_NAME={name}\nETCD_INITIAL_CLUSTER={members}\nETCD_LISTEN_PEER_URLS={peer}\n\
                ETCD_INITIAL_ADVERTISE_PEER_URLS={peer}\nETCD_LISTEN_CLIENT_URLS={client}\n\
                ETCD_ADVERTISE_CLIENT_URLS={client}\n"
            );
            lab.put(host, "/etc/default/etcd", etcd, 0o644)?;
            lab.put(host, "/opt/patroni.whl", &wheel, 0o644)?;
            let watchdog = if has_watchdog { WATCHDOG } else { "" };
            let callbacks = if has_proxy { "" } else { CALLBACKS };
            lab.put(host, "/etc/patroni/config.yml", configuration(host, timeouts) + callbacks + watchdog, 0o644)?;
        }
        lab.power_on_all()?;
        if has_proxy {
            start_proxy(&lab)?;
        }
        let patroni = Self(lab);
        let account = format!(
            "cd /; runuser -u postgres -- psql -c \"create role {USER} login password '{PASSWORD}'\" \
            -c 'create database {USER} owner {USER}'"
        );
        patroni.0.sh_ok(Endpoint::Host(patroni.settled()?.0), &account)?;
        Ok(patroni)
    }

    /// The primary and its synchronous standby, if both standbys stream.
    fn roles(&self) -> Option<(usize, usize)> {
        let query = "cd /; setpriv --reuid postgres --reset-env psql -XAtc \"select application_name from \
            pg_stat_replication where state = 'streaming' and replay_lsn > pg_current_wal_lsn() - 1000000 \
            order by sync_state = 'sync' desc\"; curl -sm 2 localhost:8008/cluster";
        HOSTS.into_iter().find_map(|host| {
            let output = self.0.sh(Endpoint::Host(host), query).ok()?.stdout;
            let [standby, _, cluster] = output.lines().collect::<Vec<_>>()[..] else { return None };
            let cluster: serde_json::Value = serde_json::from_str(cluster).ok()?;
            let members = cluster["members"].as_array()?;
            let is_known = members.iter().any(|it| it["name"] == standby && it["role"] == "sync_standby");
            is_known.then_some((host, standby.strip_prefix("node")?.parse().ok()?))
        })
    }
}

impl Suite for Patroni {
    fn lab(&self) -> &Lab {
        &self.0
    }

    fn settled(&self) -> Result<(usize, usize)> {
        let roles = wait_for("Patroni to have two standbys", LIMIT, || self.roles());
        roles.with_context(|| {
            HOSTS.map(|host| self.0.journal(Endpoint::Host(host), "patroni").unwrap_or_default()).concat()
        })
    }

    /// HAProxy starts with all servers up, and uses a former primary until three of its checks have failed.
    fn wait_routed(&self) -> Result<()> {
        if self.0.hosts() < PROXY_HOST {
            return Ok(());
        }
        let wanted = host_name(self.settled()?.0);
        let script = "curl -sf 'localhost:7000/;csv' | awk -F, '$2 ~ /^node/ && $18 ~ /^UP/ { print $2 }'";
        let is_routed = || self.0.sh_ok(Endpoint::Host(PROXY_HOST), script).is_ok_and(|up| up.trim() == wanted);
        wait_for("HAProxy to use only the primary", LIMIT, || is_routed().then_some(()))
    }

    fn switch(&self, to: usize) -> Result<()> {
        let (from, to) = (host_name(self.settled()?.0), host_name(to));
        let request =
            format!("curl -sSf localhost:8008/switchover -d '{{\"leader\":\"{from}\",\"candidate\":\"{to}\"}}'");
        self.0.sh_ok(Endpoint::Host(1), &request).map(drop)
    }
}
