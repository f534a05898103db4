//! Where Apache and nginx listen, and where their pages are. Their configuration is never changed.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use management::wire::servers::Settings;

use super::config::{self, ALL_ADDRESSES, Directive, Syntax};
use super::disk;

const PAGES: &str = "/var/www";

pub(super) async fn apache() -> Settings {
    let (root, file) = if Path::new("/etc/apache2/apache2.conf").exists() {
        ("/etc/apache2", "/etc/apache2/apache2.conf")
    } else {
        ("/etc/httpd", "/etc/httpd/conf/httpd.conf")
    };
    let directives = config::read(Path::new(file), Path::new(root), Syntax::Lines);
    settings(file, listening(&directives, &ALL_ADDRESSES), first(&directives, "documentroot")).await
}

pub(super) async fn nginx() -> Settings {
    let file = "/etc/nginx/nginx.conf";
    let directives = config::read(Path::new(file), Path::new("/etc/nginx"), Syntax::Blocks);
    settings(file, listening(&directives, &[Ipv4Addr::UNSPECIFIED.into()]), first(&directives, "root")).await
}

async fn settings(file: &str, (port, addresses): (u16, Vec<IpAddr>), pages: Option<&str>) -> Settings {
    let pages = Path::new(pages.unwrap_or(PAGES));
    let mountpoint = if pages.starts_with(PAGES) { Path::new(PAGES) } else { pages };
    let data = Some(disk::data(pages, mountpoint, None).await);
    Settings { config: file.to_owned(), port, addresses, data, ..Settings::default() }
}

/// The first full path without variables in a setting with this name.
fn first<'a>(directives: &'a [Directive], name: &str) -> Option<&'a str> {
    let values = directives.iter().filter(|directive| directive[0] == name).filter_map(|directive| directive.get(1));
    values.map(String::as_str).find(|path| path.starts_with('/') && !path.contains('$'))
}

/// Port 80 if it is used, otherwise the first port; and its addresses. `all`: the addresses of a port alone.
fn listening(directives: &[Directive], all: &[IpAddr]) -> (u16, Vec<IpAddr>) {
    let socket = |word: &String| match (word.parse::<u16>(), word.rsplit_once(':')) {
        (Ok(port), _) => Some((port, all.to_vec())),
        (_, Some((address, port))) if !word.ends_with(']') => Some((port.parse().ok()?, config::addresses(address))),
        _ => Some((80, config::addresses(word))),
    };
    let sockets: Vec<(u16, Vec<IpAddr>)> =
        directives.iter().filter(|it| it[0] == "listen").filter_map(|it| socket(it.get(1)?)).collect();
    let Some(port) = sockets.iter().map(|(port, _)| *port).min_by_key(|port| *port != 80) else {
        return (80, all.to_vec());
    };
    (port, sockets.into_iter().filter(|(own, _)| *own == port).flat_map(|(_, addresses)| addresses).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_and_addresses_are_read_from_listen() {
        for (text, expected) in [
            ("listen 80 default_server; listen [::]:80;", "80 [0.0.0.0, ::]"),
            ("listen 443 ssl; listen 127.0.0.1:80;", "80 [127.0.0.1]"),
            ("listen unix:/run/a.sock; listen 192.0.2.1:8080; listen 9090;", "8080 [192.0.2.1]"),
            ("listen [::1];", "80 [::1]"),
            ("", "80 [0.0.0.0]"),
        ] {
            let (port, addresses) = listening(&config::directives(text, Syntax::Blocks), &ALL_ADDRESSES[..1]);
            assert_eq!(format!("{port} {addresses:?}"), expected, "{text}");
        }
    }
}
