//! The other hosts that the settings of a resource name. If the owner resolves one and has a route to it, a standby must
//! too. Nothing connects to them: MariaDB, for one, locks out a host after 100 connections without a login.

use std::collections::BTreeSet;

use machine::netlink;
use node::corosync::conf;

use super::Trial;
use super::as_user::shell;

const HOSTS_MAX: usize = 8;
const NAME_MAX: usize = 253;
/// Arguments: patterns. Prints the settings among these files. Keys, certificates, data and programs are none.
pub(super) const SETTINGS: &str = r#"IFS=; for path in $@; do case $path in
    *.conf|*.cfg|*.cnf|*.env|*.ini|*.toml|*.yaml|*.yml|/etc/default/*|/etc/sysconfig/*|*/sites-enabled/*) echo "$path"
esac; done | xargs -rd '\n' grep -IhsE -d skip -D skip -m 3000 '^\s*[^#;[:space:]]' --"#;
/// Arguments: hosts. Prints those with an address and a route.
const ROUTED: &str = r#"for host; do
    for address in $(timeout 8 getent ahosts "$host" | sed -n 's/ *STREAM.*//p'); do
        ip route get "$address" >/dev/null && echo "$host" && break
    done &
done 2>/dev/null; wait"#;

/// In the URLs of other schemes, a token can take the place of the host.
const SCHEMES: &str = "ajp amqp amqps fcgi ftp grpc grpcs http https imap imaps ldap ldaps mariadb memcached mongodb \
    mqtt mqtts mysql nats postgres postgresql redis rediss smtp smtps sqlserver tcp udp uwsgi valkey ws wss";
/// The last words of the names of settings with a host.
const KEYS: [&str; 6] = ["host", "server", "dbhost", "dbserver", "pghost", "relayhost"];
/// Parts of the names of settings whose value is never taken for a host.
const SECRETS: [&str; 5] = ["passw", "pwd", "secret", "token", "key"];

/// Of a URL, or of a setting such as `DB_HOST=db` or `server db:80`. DNS sees the result, so a line is skipped if any
/// reading of it makes that a part of a login.
fn host(line: &str) -> Option<&str> {
    let (name, value) = match line.split_once("://") {
        Some((name, value)) => {
            let scheme = name.rsplit(|letter: char| !letter.is_ascii_alphanumeric() && letter != '+').next()?;
            SCHEMES.split(' ').find(|known| scheme.split('+').next() == Some(*known))?;
            let authority = value.split(['/', '?', '#', ';', ',', ' ', '\t', '"', '\'']).next()?;
            (name, &value[authority.find('@').map_or(0, |at| at + 1)..])
        }
        None => {
            let (name, value) = line.trim().split_once([' ', '\t', '=', ':'])?;
            let last = name.trim_matches(['"', '\'']).rsplit(['_', '-', '.']).next()?;
            KEYS.iter().find(|key| last.eq_ignore_ascii_case(key))?;
            (name, value.trim_start_matches([' ', '\t', '=', ':', '"', '\'']))
        }
    };
    let address = value.split(|letter: char| letter.is_whitespace() || "/?;,\"'".contains(letter)).next()?;
    let (host, port) = address.split_once(':').unwrap_or((address, "0"));
    let is_plain = host.chars().all(|letter| letter.is_ascii_alphanumeric() || ".-_".contains(letter));
    let is_secret = SECRETS.iter().any(|part| name.to_lowercase().contains(part));
    if !is_plain || is_secret || port.parse::<u16>().is_err() || value.contains('@') || name.contains(" #") {
        return None;
    }
    let is_own = ["localhost", "0.0.0.0"].contains(&host) || host.starts_with("127.");
    (!is_own && host.len() <= NAME_MAX && host.starts_with(char::is_alphanumeric)).then_some(host)
}

pub(super) fn named(settings: &str) -> BTreeSet<String> {
    settings.lines().filter_map(host).map(str::to_owned).collect()
}

pub(super) async fn routed(hosts: &BTreeSet<String>) -> Option<BTreeSet<String>> {
    Some(shell(None, ROUTED, hosts.iter().take(HOSTS_MAX).collect()).await?.lines().map(str::to_owned).collect())
}

impl Trial {
    /// Settings often name the node that they are on.
    pub(super) fn is_node(&self, host: &str) -> bool {
        let names = self.conf.nodes.iter().map(|node| node.name.to_string()).chain([conf::hostname()]);
        let addresses = netlink::addresses().unwrap_or_default().into_iter().map(|it| it.address.to_string());
        names.chain(addresses).any(|own| is_same_host(&own, host))
    }
}

fn is_same_host(one: &str, other: &str) -> bool {
    let is_short_for =
        |short: &str, full: &str| full.split('.').next().is_some_and(|it| it.eq_ignore_ascii_case(short));
    one.eq_ignore_ascii_case(other) || is_short_for(one, other) || is_short_for(other, one)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_hides_no_host_that_only_contains_its_name() {
        assert!(is_same_host("db", "DB.example.com") && is_same_host("10.0.0.1", "10.0.0.1"));
        assert!(!is_same_host("db", "db2") && !is_same_host("10.0.0.1", "10.0.0.15"));
    }

    #[test]
    fn hosts_are_found_without_their_logins() {
        for (line, expected) in [
            ("location / { proxy_pass http://10.9.0.1:9000; }", Some("10.9.0.1")),
            ("URL=postgres://shop:p%40ss@db.example.com/shop", Some("db.example.com")),
            ("URL=jdbc:postgresql://db:5432/shop?user=shop&password=rest", Some("db")),
            ("URL=jdbc:postgresql://db/shop?user=shop&password=P@rest", None),
            ("URL=sqlserver://db;password=P@rest", None),
            ("URL=postgres://shop:p@ss/1@db/shop", None),
            ("URL='redis://:p@ss #1@db'", None),
            ("URL=redis://shop:rest", None),
            ("URL=pover://user@TOKEN", None),
            ("DB=Server=db;Password=http://rest", None),
            ("Server=db;Password=P@rest", None),
            ("PASSWORD_OF_SERVER=rest", None),
            ("observer: rest", None),
            ("  \"DB_HOST\" : \"db\",\r", Some("db")),
            ("server api:80 weight=2;", Some("api")),
            ("password = abc:123", None),
            ("server {", None),
            ("host=--help", None),
            ("return 301 https://$host;", None),
        ] {
            assert_eq!(host(line), expected, "{line}");
        }
    }
}
