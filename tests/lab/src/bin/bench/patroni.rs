//! Debian's Patroni with etcd on three hosts, with `synchronous_mode`. A callback moves the service's address
//! with the same agent that rgmanager uses.

use anyhow::{Context, Result};
use lab::cluster::SERVICE_ADDRESS;
use lab::database::{PASSWORD, USER};
use lab::{Endpoint, Lab, LabOptions, Nic, host_name, image_has, wait_for};

use crate::database::{LIMIT, Suite};

const HOSTS: [usize; 3] = [1, 2, 3];

/// The defaults, and the lowest values that Patroni's manual allows ("Dynamic configuration settings").
pub(crate) const TIMEOUTS: [(&str, &str); 2] = [
    ("Patroni", "ttl: 30, loop_wait: 10, retry_timeout: 10"),
    ("Patroni, tuned", "ttl: 20, loop_wait: 1, retry_timeout: 3"),
];

/// The driver `testing` writes the timeout to the device, because the lab's watchdog has no ioctls. Patroni's default
/// is 5 s less than `ttl`.
const WATCHDOG: &str = "watchdog: {mode: required, driver: testing, device: /dev/watchdog0}\n";

const DROP_IN: &str = "[Unit]\nWants=callback.socket\n[Service]\nExecStartPre=-+/bin/chown postgres /dev/watchdog0\n";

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
            replication: {{username: replicator, password: lab}}\n  \
          callbacks: {{on_start: /usr/local/bin/relay, on_stop: /usr/local/bin/relay, \
            on_role_change: /usr/local/bin/relay}}\n"
    )
}

impl Patroni {
    pub(crate) fn boot(timeouts: &str, has_watchdog: bool) -> Result<Self> {
        let agent = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2";
        let address = format!(
            "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart={agent} start\nExecStop={agent} stop\n\
            Environment=OCF_ROOT=/usr/lib/ocf OCF_RESKEY_ip={SERVICE_ADDRESS} OCF_RESKEY_cidr_netmask=24 \
            OCF_RESKEY_arp_bg=true OCF_RESOURCE_INSTANCE=address\n"
        );
        let socket = "[Socket]\nListenStream=/run/callback.socket\nSocketUser=postgres\nSocketMode=0600\nAccept=yes\n";
        let callback =
            "[Service]\nStandardInput=socket\nExecStart=/bin/sh -c 'read words; /usr/local/bin/callback $$words'\n";
        let options = LabOptions::hosts(3).without_bmcs().powered_off().mask("corosync.service").mask("ricci.service");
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
            let watchdog = if has_watchdog { WATCHDOG } else { "" };
            lab.put(host, "/etc/patroni/config.yml", configuration(host, timeouts) + watchdog, 0o644)?;
        }
        lab.power_on_all()?;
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

    fn switch(&self, to: usize) -> Result<()> {
        let (from, to) = (host_name(self.settled()?.0), host_name(to));
        let request =
            format!("curl -sSf localhost:8008/switchover -d '{{\"leader\":\"{from}\",\"candidate\":\"{to}\"}}'");
        self.0.sh_ok(Endpoint::Host(1), &request).map(drop)
    }
}
