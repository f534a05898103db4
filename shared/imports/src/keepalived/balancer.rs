//! A `virtual_server` becomes a section of ldirectord.cf, in the group that has its address.

use std::net::{IpAddr, SocketAddr};

use super::groups::Group;
use super::syntax::Statement;
use crate::ledger::Ledger;
use crate::report::Outcome;

/// Keywords of a virtual server, each with its setting in ldirectord.cf.
const SETTINGS: [(&str, &str); 5] = [
    ("delay_loop", "checkinterval"),
    ("persistence_timeout", "persistent"),
    ("persistence_granularity", "netmask"),
    ("protocol", "protocol"),
    ("virtualhost", "virtualhost"),
];

const METHOD: [&str; 2] = ["lb_kind", "lvs_method"];
const SCHEDULER: [&str; 2] = ["lb_algo", "lvs_sched"];

/// `KEYWORD ADDRESS PORT`.
fn endpoint(statement: &Statement) -> Option<SocketAddr> {
    Some(SocketAddr::new(statement.word(1).parse().ok()?, statement.word(2).parse().ok()?))
}

/// The suffix of `virtual`, `real` and `fallback`.
fn family(endpoint: SocketAddr) -> &'static str {
    if endpoint.is_ipv6() { "6" } else { "" }
}

/// Adds the virtual servers of a file to its groups.
pub(super) fn read(file: &[Statement], groups: &mut [Group], ledger: &mut Ledger) {
    for server in file.iter().filter(|statement| statement.word(0) == "virtual_server") {
        let Ok(address) = server.word(1).parse::<IpAddr>() else {
            // It can belong to any address.
            let reason = "virtual servers by firewall mark or group are not supported";
            groups.iter_mut().for_each(|group| group.refuse(server, reason, ledger));
            continue;
        };
        let Some(group) = groups.iter_mut().find(|group| group.has(address)) else {
            server.note_all(Outcome::NotTranslated, "no vrrp_instance has this address", ledger);
            continue;
        };
        match section(server, ledger) {
            Ok(lines) => group.balancer.extend([lines.join("\n    "), "\n".to_owned()]),
            Err(reason) => group.refuse(server, reason, ledger),
        }
    }
}

fn section(server: &Statement, ledger: &mut Ledger) -> Result<Vec<String>, &'static str> {
    const NO_PORT: &str = "a server needs an address and a port";
    if server.has_unread() {
        return Err("it stands for text that is not available");
    }
    let own = endpoint(server).ok_or(NO_PORT)?;
    let method = match server.value(&METHOD).unwrap_or("NAT").to_ascii_uppercase().as_str() {
        "NAT" => "masq",
        "DR" => "gate",
        "TUN" => "ipip",
        _ => return Err("the forwarding method is not supported"),
    };
    let scheduler = server.value(&SCHEDULER).unwrap_or("wlc");
    let mut lines = vec![format!("virtual{}={own}", family(own)), format!("scheduler={scheduler}")];
    let mut checks = Vec::new();
    ledger.translated(server.item, "virtual service");
    for inner in &server.block {
        let keyword = inner.word(0);
        match (keyword, SETTINGS.iter().find(|(known, _)| *known == keyword)) {
            ("real_server", _) => {
                let real = endpoint(inner).ok_or(NO_PORT)?;
                let weight = inner.value(&["weight"]).unwrap_or("1");
                lines.push(format!("real{}={real} {method} {weight}", family(real)));
                checks.push(check(inner, ledger)?);
            }
            ("sorry_server", _) => {
                let fallback = endpoint(inner).ok_or(NO_PORT)?;
                lines.push(format!("fallback{}={fallback} {method}", family(fallback)));
            }
            ("persistence_timeout", _) if inner.word(1) == "0" => {}
            ("persistence_timeout", _) if inner.word(1).is_empty() => lines.push("persistent=360".to_owned()),
            (_, Some((_, setting))) => lines.push(format!("{setting}={}", inner.word(1).to_ascii_lowercase())),
            _ if METHOD.contains(&keyword) || SCHEDULER.contains(&keyword) => {}
            _ => {
                inner.note_all(Outcome::Changed, "no effect; ldirectord's default applies", ledger);
                continue;
            }
        }
        ledger.translated(inner.item, "virtual service setting");
    }
    checks.dedup();
    if checks.len() > 1 {
        return Err("the real servers have different checks; ldirectord has one per virtual service");
    }
    lines.extend(checks.into_iter().flatten());
    Ok(lines)
}

/// The settings for the check of a real server.
fn check(real: &Statement, ledger: &mut Ledger) -> Result<Vec<String>, &'static str> {
    let is_check = |inner: &&Statement| inner.word(0).ends_with("_CHECK") || inner.word(0).ends_with("_GET");
    let checks: Vec<&Statement> = real.block.iter().filter(is_check).collect();
    let quiescent = if real.value(&["inhibit_on_failure"]).is_some() { "yes" } else { "no" };
    let mut lines = vec![format!("quiescent={quiescent}")];
    report(real, ledger);
    let check = match checks.as_slice() {
        [] => return Ok([lines, vec!["checktype=on".to_owned()]].concat()),
        [check] => check,
        _ => return Err("a real server has several checks"),
    };
    let (kind, service) = match check.word(0) {
        "TCP_CHECK" => ("connect", "none"),
        "PING_CHECK" => ("ping", "none"),
        "HTTP_GET" => ("negotiate", "http"),
        "SSL_GET" => ("negotiate", "https"),
        "SMTP_CHECK" => ("negotiate", "smtp"),
        _ => return Err("the check of a real server is not supported"),
    };
    lines.extend([format!("checktype={kind}"), format!("service={service}")]);
    let timeout = if kind == "negotiate" { "negotiatetimeout" } else { "checktimeout" };
    lines.extend(check.value(&["connect_timeout"]).map(|seconds| format!("{timeout}={seconds}")));
    lines.extend(
        check.value(&["connect_port"]).filter(|port| *port != real.word(2)).map(|port| format!("checkport={port}")),
    );
    let url = check.block.iter().find(|inner| inner.word(0) == "url");
    lines.extend(url.map(|url| format!("request=\"{}\"", url.value(&["path"]).unwrap_or("/"))));
    Ok(lines)
}

/// Reports the lines inside a real server.
fn report(holder: &Statement, ledger: &mut Ledger) {
    let mut has_url = false;
    for inner in &holder.block {
        let is_used = match inner.word(0) {
            "weight" | "inhibit_on_failure" | "connect_timeout" | "connect_port" | "path" => true,
            "status_code" => inner.word(1).starts_with('2'),
            "url" => !std::mem::replace(&mut has_url, true),
            word => word.ends_with("_CHECK") || word.ends_with("_GET"),
        };
        if is_used {
            ledger.translated(inner.item, "real server");
            report(inner, ledger);
        } else {
            inner.note_all(Outcome::Changed, "no effect; ldirectord's default applies", ledger);
        }
    }
}
