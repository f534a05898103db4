//! The fields that add a virtual service or real servers to a load balancer, or remove a server. They add and remove
//! whole lines of `ldirectord.cf`; every other line stays as it is.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use backend::app::AppError;
use management::formats::addresses::foreign_character;
use model::conf::services::ldirectord::{METHODS, VirtualService, parse};
use model::sentence;
use views::resources::balancer::SCHEDULERS;

/// The fields of the form, by their names after `lb-`.
pub type BalancerFields = BTreeMap<String, String>;

/// Maximum number of real servers in one field.
const SERVERS_MAX: usize = 256;

/// The file with the entered changes.
pub fn changed(config: &str, entered: &BalancerFields) -> Result<String, AppError> {
    for (name, value) in entered.iter().filter(|(name, _)| name.starts_with("add") || *name == "servers") {
        if let Some(fault) = foreign_character(value) {
            return Err(AppError::field(format!("lb-{name}"), fault));
        }
    }
    let mut added: BTreeMap<u32, Vec<String>> = BTreeMap::new();
    for service in parse(config).services {
        added.insert(service.servers.last().map_or(service.line, |last| last.line), more_servers(&service, entered)?);
    }
    let mut lines = Vec::new();
    for (number, line) in (1_u32..).zip(config.lines()) {
        if !entered.contains_key(&format!("remove-{number}")) {
            lines.push(line.to_owned());
        }
        lines.extend(added.remove(&number).unwrap_or_default());
    }
    if lines.is_empty() || ["address", "servers"].iter().any(|name| !text(entered, name).is_empty()) {
        lines.extend(new_service(entered)?);
    }
    let is_same = lines.iter().map(String::as_str).eq(config.lines());
    Ok(if is_same { config.to_owned() } else { lines.join("\n") + "\n" })
}

fn text<'e>(entered: &'e BalancerFields, name: &str) -> &'e str {
    entered.get(name).map_or("", |text| text.trim().trim_matches(['"', '\'']))
}

/// New servers get the port of the service and the forwarding method of its other servers.
fn more_servers(service: &VirtualService, entered: &BalancerFields) -> Result<Vec<String>, AppError> {
    let port = service.address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    let method = service.servers.first().map_or("masq", |server| server.method.as_str());
    let servers = addresses(entered, &format!("add-{}", service.line), port)?;
    Ok(servers.into_iter().map(|server| real(server, method)).collect())
}

fn new_service(entered: &BalancerFields) -> Result<Vec<String>, AppError> {
    let address: SocketAddr = text(entered, "address").parse().map_err(|_| {
        AppError::field("lb-address", "enter the IP address and the port that clients use, such as 192.0.2.80:80")
    })?;
    let servers = addresses(entered, "servers", Some(address.port()))?;
    if servers.is_empty() {
        return Err(AppError::field("lb-servers", "enter the IP address of at least one real server"));
    }
    if let Some(server) = servers.iter().find(|server| server.is_ipv6() != address.is_ipv6()) {
        let text = sentence!("{server} and the virtual service must both use IPv4 or both IPv6", server = server.ip());
        return Err(AppError::field("lb-servers", text));
    }
    let method = METHODS.into_iter().find(|method| *method == text(entered, "method")).unwrap_or("masq");
    let scheduler = SCHEDULERS.iter().map(|(name, _)| *name).find(|name| *name == text(entered, "scheduler"));
    let mut lines = vec![format!("virtual{}={address}", family(address))];
    lines.extend(servers.into_iter().map(|server| real(server, method)));
    let mut settings = vec!["protocol=tcp".to_owned(), format!("scheduler={}", scheduler.unwrap_or("wlc"))];
    settings.extend(check(text(entered, "path"), address.port())?);
    lines.extend(settings.iter().map(|setting| indented(setting)));
    Ok(lines)
}

/// The settings of the health check.
fn check(path: &str, port: u16) -> Result<Vec<String>, AppError> {
    if path.is_empty() {
        return Ok(vec!["checktype=connect".to_owned()]);
    }
    // ldirectord ends a line at `#`, even inside quotes.
    if path.contains("://") || path.contains(|letter: char| !letter.is_ascii_graphic() || matches!(letter, '"' | '#')) {
        return Err(AppError::field("lb-path", "enter only the path of the page, such as /health"));
    }
    let service = if port == 443 { "service=https" } else { "service=http" };
    Ok(vec!["checktype=negotiate".to_owned(), service.to_owned(), format!("request=\"{path}\"")])
}

/// The addresses in a field, separated by blanks, commas or semicolons.
fn addresses(entered: &BalancerFields, name: &str, port: Option<u16>) -> Result<Vec<SocketAddr>, AppError> {
    let field = format!("lb-{name}");
    let words = text(entered, name).split(|letter: char| letter.is_whitespace() || matches!(letter, ',' | ';'));
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    if words.len() > SERVERS_MAX {
        return Err(AppError::field(field, sentence!("enter at most {limit} servers at once", limit = SERVERS_MAX)));
    }
    let read = |word: &str| {
        let with_port = || Some(SocketAddr::new(word.parse::<IpAddr>().ok()?, port?));
        word.parse::<SocketAddr>().ok().or_else(with_port).ok_or_else(|| {
            let word = model::conf::finding::short(word);
            AppError::field(field.as_str(), sentence!("{word} is not an address such as 10.0.0.11:80", word))
        })
    };
    words.into_iter().map(read).collect()
}

fn real(server: SocketAddr, method: &str) -> String {
    indented(&[format!("real{}={server}", family(server)), method.to_owned()].join(" "))
}

fn indented(setting: &str) -> String {
    " ".repeat(4) + setting
}

/// The ending of `virtual` and `real` for this kind of address.
fn family(address: SocketAddr) -> &'static str {
    if address.is_ipv6() { "6" } else { "" }
}
