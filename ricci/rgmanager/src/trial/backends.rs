//! The other hosts that the settings of a resource name. If the owner resolves one and has a route to it, a standby must
//! too. Nothing connects to them: MariaDB, for one, locks out a host after 100 connections without a login.

use std::collections::BTreeSet;

use shared::sentence;

use super::inputs::shell;
use super::{Step, Weight};

const HOSTS_MAX: usize = 8;
const NAME_MAX: usize = 253;
/// Arguments: hosts. Prints those with an address and a route.
const ROUTED: &str = r#"for host; do
    for address in $(timeout 8 getent ahosts "$host" | sed -n 's/ *STREAM.*//p'); do
        ip route get "$address" >/dev/null && echo "$host" && break
    done &
done 2>/dev/null; wait"#;

/// Of a URL, or of a setting such as `DB_HOST=db` or `server db:80`. Never a part of a login, which DNS would see.
fn host(line: &str) -> Option<&str> {
    let value = match line.split_once("://") {
        Some((_, rest)) => rest.rsplit('@').next()?,
        None => {
            let (key, value) = line.trim().split_once([' ', '\t', '=', ':'])?;
            let key = key.trim_matches(['"', '\'']).to_lowercase();
            (key.ends_with("host") || key.ends_with("server")).then_some(())?;
            value.rsplit('@').next()?.trim_start_matches([' ', '\t', '=', ':', '"', '\''])
        }
    };
    let host = value.split(|letter: char| !letter.is_ascii_alphanumeric() && !".-_".contains(letter)).next()?;
    let is_own = ["localhost", "0.0.0.0"].contains(&host) || host.starts_with("127.");
    (!is_own && host.len() <= NAME_MAX && host.starts_with(char::is_alphanumeric)).then_some(host)
}

pub(super) fn named(settings: &str) -> BTreeSet<String> {
    settings.lines().filter_map(|line| host(line.split(" #").next()?)).map(str::to_owned).collect()
}

pub(super) async fn routed(hosts: &BTreeSet<String>) -> Option<BTreeSet<String>> {
    Some(shell(None, ROUTED, hosts.iter().take(HOSTS_MAX).collect()).await?.lines().map(str::to_owned).collect())
}

impl Step<'_> {
    pub(super) async fn backends(&mut self, wanted: &BTreeSet<String>) -> Option<()> {
        for host in wanted.difference(&routed(wanted).await?) {
            self.find(
                Weight::Difference,
                sentence!("{host} does not resolve or has no route, unlike on the owner", host),
            );
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_found_without_their_logins() {
        for (line, expected) in [
            ("location / { proxy_pass http://10.9.0.1:9000; }", Some("10.9.0.1")),
            ("URL=postgres://shop:p@ss/1@db.example.com/shop", Some("db.example.com")),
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
