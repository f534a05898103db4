//! The units with which a distribution starts the same server as a resource agent. `servers` guards them.
//!
//! An agent with a configuration file of its own runs another instance, which may live beside that of the unit.

use super::mapping::{self, Runner};
use crate::conf::types::Resource;

/// A server that an agent of the provider `heartbeat` starts.
struct PackagedServer {
    agent: &'static str,
    /// The parameter that selects the instance.
    parameter: &'static str,
    /// Each unit with a value of the parameter that it uses. An agent without the parameter finds one of them itself.
    units: &'static [(&'static str, &'static str)],
}

const fn server(
    agent: &'static str,
    parameter: &'static str,
    units: &'static [(&'static str, &'static str)],
) -> PackagedServer {
    PackagedServer { agent, parameter, units }
}

const SERVERS: &[PackagedServer] = &[
    server("Squid", "squid_conf", &[("squid", "/etc/squid/squid.conf")]),
    server(
        "apache",
        "configfile",
        &[("apache2", "/etc/apache2/apache2.conf"), ("httpd", "/etc/httpd/conf/httpd.conf")],
    ),
    server("dhcpd", "config", &[("isc-dhcp-server", "/etc/dhcp/dhcpd.conf"), ("dhcpd", "/etc/dhcp/dhcpd.conf")]),
    server("dovecot", "config_file", &[("dovecot", "/etc/dovecot/dovecot.conf")]),
    server("haproxy", "conffile", &[("haproxy", "/etc/haproxy/haproxy.cfg")]),
    server(
        "mysql",
        "config",
        &[
            ("mariadb", "/etc/mysql/my.cnf"),
            ("mariadb", "/etc/mysql/mariadb.cnf"),
            ("mariadb", "/etc/my.cnf"),
            ("mysql", "/etc/mysql/my.cnf"),
            ("mysqld", "/etc/my.cnf"),
        ],
    ),
    server("named", "named_config", &[("named", "/etc/bind/named.conf"), ("named", "/etc/named.conf")]),
    server("nginx", "configfile", &[("nginx", "/etc/nginx/nginx.conf")]),
    server("pgsql", "pgdata", &[("postgresql", "/var/lib/pgsql/data")]),
    server("proftpd", "conffile", &[("proftpd", "/etc/proftpd/proftpd.conf"), ("proftpd", "/etc/proftpd.conf")]),
    server("rsyncd", "conffile", &[("rsync", "/etc/rsyncd.conf"), ("rsyncd", "/etc/rsyncd.conf")]),
    server("slapd", "config", &[("slapd", "/etc/ldap/slapd.d"), ("slapd", "/etc/openldap/slapd.d")]),
    server("varnish", "config", &[("varnish", "/etc/varnish/default.vcl")]),
    server("vsftpd", "conffile", &[("vsftpd", "/etc/vsftpd.conf"), ("vsftpd", "/etc/vsftpd/vsftpd.conf")]),
];

/// Debian has a unit for each instance of PostgreSQL, named after the two folders below these.
fn postgresql_instance(path: &str) -> Option<String> {
    let below = path.strip_prefix("/etc/postgresql/").or_else(|| path.strip_prefix("/var/lib/postgresql/"))?;
    let mut folders = below.split('/');
    let (version, name) = folders.next().zip(folders.next())?;
    let is_plain =
        |word: &str| !word.is_empty() && word.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
    (is_plain(version) && is_plain(name)).then(|| format!("postgresql@{version}-{name}.service"))
}

pub(super) fn of(resource: &Resource) -> Vec<String> {
    let Ok(mapping::MappedResource { runner: Runner::Ocf { provider, agent }, parameters }) = mapping::map(resource)
    else {
        return Vec::new();
    };
    let Some(server) = SERVERS.iter().find(|it| provider == "heartbeat" && it.agent == agent) else {
        return Vec::new();
    };
    let path = |name: &str| parameters.get(name).map(|path| path.trim_end_matches('/')).filter(|it| !it.is_empty());
    if agent == "pgsql"
        && let Some(unit) = ["config", "pgdata"].into_iter().filter_map(path).find_map(postgresql_instance)
    {
        return vec![unit];
    }
    let same = server.units.iter().filter(|(_, usual)| path(server.parameter).is_none_or(|given| given == *usual));
    let mut units = Vec::from_iter(same.map(|(unit, _)| format!("{unit}.service")));
    units.dedup();
    units
}
