//! `ldirectord.cf`: the virtual services of a load balancer (LVS) and their real servers.
//!
//! The text is the source of truth: edits replace individual lines and preserve anything unrecognized. Used by the
//! import, by the checks of cluster.conf and by the console. Reads lines as ldirectord 4.12 does.

mod change;
mod fault;
mod lines;
mod passwords;

use std::collections::BTreeSet;
use std::ops::Range;

pub use change::{Change, change, repair};
pub use fault::{Fault, Problem};
pub use passwords::find_passwords;

use lines::{Kind, Line, lines, name_and_value};

/// How packets reach a real server.
pub const METHODS: [&str; 3] = ["gate", "masq", "ipip"];

/// A parsed file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Director {
    /// Global settings.
    pub settings: Vec<Setting>,
    pub services: Vec<VirtualService>,
    pub faults: Vec<Fault>,
}

/// `name = value`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// One-based.
    pub line: u32,
    pub name: String,
    /// Without quotes.
    pub value: String,
}

/// The section of a `virtual` line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VirtualService {
    pub line: u32,
    /// `192.0.2.80:80`, or the number of a firewall mark.
    pub address: String,
    /// All settings except the real servers.
    pub settings: Vec<Setting>,
    pub servers: Vec<RealServer>,
}

/// A `real` line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RealServer {
    pub line: u32,
    /// `192.0.2.11:80`, or a range of addresses.
    pub address: String,
    /// One of [`METHODS`].
    pub method: String,
    /// With 0, the server gets no new connections.
    pub weight: u32,
    /// The text after the weight: the request and response of its check, and thresholds.
    pub options: String,
    /// The line is commented out, so the server is not used.
    pub is_out: bool,
}

impl Director {
    /// The value of a global setting.
    pub fn setting(&self, name: &str) -> Option<&str> {
        last(&self.settings, name)
    }
}

impl VirtualService {
    /// The value of a setting of this service.
    pub fn setting(&self, name: &str) -> Option<&str> {
        last(&self.settings, name)
    }

    fn protocol(&self) -> &str {
        let is_dns = self.address.ends_with(":53") || self.address.ends_with(":domain");
        self.setting("protocol").unwrap_or(if is_dns { "udp" } else { "tcp" })
    }
}

/// As in ldirectord, the last one applies.
fn last<'s>(settings: &'s [Setting], name: &str) -> Option<&'s str> {
    settings.iter().rev().find(|setting| setting.name == name).map(|setting| setting.value.as_str())
}

/// Settings that are valid only in the section of a virtual service.
const OF_SERVICE: &[&str] = &[
    "real",
    "real6",
    "checktype",
    "service",
    "checkcommand",
    "checkport",
    "request",
    "receive",
    "httpmethod",
    "virtualhost",
    "login",
    "passwd",
    "database",
    "secret",
    "load",
    "scheduler",
    "schedflags",
    "persistent",
    "netmask",
    "protocol",
    "ops",
    "monitorfile",
    "servicename",
    "comment",
];

/// Settings that are valid everywhere.
const OF_BOTH: &[&str] = &[
    "checktimeout",
    "negotiatetimeout",
    "checkinterval",
    "checkcount",
    "failurecount",
    "fallback",
    "fallback6",
    "fallbackcommand",
    "quiescent",
    "cleanstop",
    "emailalert",
    "emailalertfreq",
    "emailalertstatus",
    "smtp",
];

/// Settings that are valid only outside of sections.
const GLOBAL: &[&str] = &[
    "autoreload",
    "callback",
    "logfile",
    "execute",
    "supervised",
    "fork",
    "readdquiescent",
    "maintenancedir",
    "emailalertfrom",
];

/// Obsolete settings that prevent ldirectord from starting.
const REPLACED: &[&str] = &["timeout", "connecttimeout"];

/// Settings that are `yes` or `no`.
const SWITCHES: &[&str] = &["autoreload", "supervised", "fork", "quiescent", "readdquiescent", "cleanstop", "ops"];

/// Settings that allow nothing after the value.
const EXACT: &[&str] = &["netmask"];

/// Settings for which ldirectord reads the first number, word or quoted string and ignores the rest.
const TOLERANT: &[&str] = &[
    "checktimeout",
    "negotiatetimeout",
    "checkinterval",
    "checkcount",
    "failurecount",
    "emailalertfreq",
    "smtp",
    "logfile",
    "callback",
];

/// Settings whose values must be in quotes.
const QUOTED: &[&str] = &["request", "receive", "login", "passwd", "database", "secret", "load", "logfile", "callback"];

/// Settings with a fixed set of allowed values.
const VALUES: &[(&str, &[&str])] = &[
    ("checktype", &["connect", "external", "external-perl", "negotiate", "off", "on", "ping"]),
    ("httpmethod", &["GET", "HEAD", "get", "head"]),
    ("protocol", &["tcp", "udp", "fwm"]),
    (
        "service",
        &[
            "dns",
            "ftp",
            "http",
            "https",
            "http_proxy",
            "imap",
            "imaps",
            "ldap",
            "ldaps",
            "mysql",
            "nntp",
            "none",
            "oracle",
            "pgsql",
            "pop",
            "pops",
            "radius",
            "simpletcp",
            "sip",
            "smtp",
            "submission",
        ],
    ),
];

/// Whether a line is a setting, even if its `=` is missing.
fn is_setting(text: &str) -> bool {
    let first = text.split_whitespace().next().unwrap_or_default();
    let known = [OF_SERVICE, OF_BOTH, GLOBAL, REPLACED, &["virtual", "virtual6"]];
    text.contains('=') || known.iter().any(|names| names.contains(&first))
}

fn wants_quotes(name: &str) -> bool {
    QUOTED.contains(&name)
}

/// Whether quotes are where ldirectord needs them.
fn is_quoted(name: &str, value: &str) -> bool {
    !wants_quotes(name) || value.strip_prefix('"').is_some_and(|value| value.contains('"'))
}

/// Whether ldirectord ignores what follows the value.
fn tolerates(line: &Line<'_>) -> bool {
    let name = name_and_value(line.text).0;
    let rest = line.rest();
    let is_exact = SWITCHES.contains(&name) || EXACT.contains(&name);
    match line.kind {
        _ if rest.is_empty() => true,
        Kind::Global if rest.contains('#') => TOLERANT.contains(&name) && !rest.contains('"'),
        // In sections, ldirectord strips comments but not the white space before them.
        _ => rest.starts_with('#') || !is_exact,
    }
}

/// Whether ldirectord 4.12 accepts the value. It reads only the first word.
fn is_known_value(name: &str, value: &str) -> bool {
    let Some((_, values)) = VALUES.iter().find(|(known, _)| *known == name) else { return true };
    let is_end = |c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '-');
    let is_number = name == "checktype" && value.contains(|c: char| c.is_ascii_digit());
    is_number || values.contains(&value.split(is_end).next().unwrap_or_default())
}

/// Reads a file.
pub fn parse(text: &str) -> Director {
    let mut director = Director::default();
    for line in lines(text) {
        match line.kind {
            Kind::Blank => {}
            Kind::Comment => director.read_comment(&line),
            Kind::Remark => director.note(&line, Some(Problem::Remark { text: line.text.to_owned() })),
            Kind::Virtual => {
                let (name, address) = name_and_value(line.text);
                director.note(&line, line.is_misplaced.then(|| Problem::Misplaced { name: name.to_owned() }));
                let is_valid = is_service_address(address);
                director.note(&line, (!is_valid).then(|| Problem::Address { address: address.to_owned() }));
                let address = address.to_owned();
                let settings = Vec::new();
                let servers = Vec::new();
                director.services.push(VirtualService { line: line.number, address, settings, servers });
            }
            Kind::OfService | Kind::Global => director.read_setting(&line),
        }
    }
    director.note_duplicates();
    director
}

impl Director {
    fn note(&mut self, line: &Line<'_>, problem: Option<Problem>) {
        self.faults.extend(problem.map(|problem| Fault { line: line.number, problem }));
    }

    /// DNS, for example, has a service for TCP and another one for UDP at the same address.
    fn note_duplicates(&mut self) {
        let mut known = BTreeSet::new();
        let valid = self.services.iter().filter(|service| is_service_address(&service.address));
        let twice = valid.filter(|service| !known.insert((service.protocol(), &service.address)));
        let fault = |service: &VirtualService| {
            let problem = Problem::Twice { address: service.address.clone() };
            Fault { line: service.line, problem }
        };
        let mut twice: Vec<Fault> = twice.map(fault).collect();
        for service in &self.services {
            let mut known = BTreeSet::new();
            let servers = service.servers.iter().filter(|server| !server.is_out);
            let again = servers.filter(|server| !known.insert(&server.address));
            twice.extend(again.map(|server| {
                let problem = Problem::ServerTwice { address: server.address.clone() };
                Fault { line: server.line, problem }
            }));
        }
        self.faults.extend(twice);
        self.faults.sort_by_key(|fault| fault.line);
    }

    /// Parses a commented-out real server.
    fn read_comment(&mut self, line: &Line<'_>) {
        let (name, value) = name_and_value(line.text);
        if let Some(service) = self.services.last_mut()
            && matches!(name, "real" | "real6")
        {
            service.servers.extend(read_server(line.number, value, true));
        }
    }

    fn read_setting(&mut self, line: &Line<'_>) {
        let (name, value) = name_and_value(line.text);
        let named = || name.to_owned();
        if line.is_misplaced {
            self.note(line, Some(Problem::Misplaced { name: named() }));
        }
        if !tolerates(line) {
            let has_comment = !line.rest().trim().is_empty();
            let problem = if has_comment && line.kind == Kind::Global {
                Problem::CommentInValue { name: named() }
            } else {
                Problem::BlanksAfterValue { name: named() }
            };
            self.note(line, Some(problem));
        }
        let (valid, elsewhere) = if line.kind == Kind::OfService { (OF_SERVICE, GLOBAL) } else { (GLOBAL, OF_SERVICE) };
        let problem = match name {
            _ if REPLACED.contains(&name) => Some(Problem::Replaced { name: named() }),
            _ if elsewhere.contains(&name) => Some(Problem::NotHere { name: named() }),
            _ if !valid.contains(&name) && !OF_BOTH.contains(&name) => Some(Problem::Unknown { name: named() }),
            // Without a value, `supervised` means yes.
            _ if SWITCHES.contains(&name) && !matches!(value, "yes" | "no") && line.text != "supervised" => {
                Some(Problem::NotYesOrNo { name: named() })
            }
            _ if !is_quoted(name, value) => Some(Problem::Unquoted { name: named(), value: value.to_owned() }),
            _ if !is_known_value(name, value) => Some(Problem::UnknownValue { name: named(), value: value.to_owned() }),
            _ => None,
        };
        self.note(line, problem);
        let setting = Setting { line: line.number, name: named(), value: value.trim_matches('"').to_owned() };
        let service = self.services.last_mut().filter(|_| line.kind == Kind::OfService);
        match (service, name) {
            (None, _) => self.settings.push(setting),
            (Some(service), "real" | "real6") => match read_server(line.number, value, false) {
                Some(server) => service.servers.push(server),
                None => self.note(line, Some(Problem::Server { value: value.to_owned() })),
            },
            (Some(service), _) => service.settings.push(setting),
        }
    }
}

fn read_server(line: u32, value: &str, is_out: bool) -> Option<RealServer> {
    // A server that is out of use still has its comment.
    let (address, rest) = value.split('#').next()?.split_once(char::is_whitespace)?;
    let (method, rest) = METHODS.iter().find_map(|method| Some((*method, rest.trim_start().strip_prefix(method)?)))?;
    let (weight, options) = match weight_in(rest) {
        Some(digits) => (rest[digits.clone()].parse().ok()?, &rest[digits.end..]),
        None => (1, rest),
    };
    let is_valid = !rest.starts_with(char::is_alphanumeric) && are_server_options(options);
    let address = address.to_owned();
    let method = method.to_owned();
    let options = options.trim().to_owned();
    is_valid.then_some(RealServer { line, address, method, weight, options, is_out })
}

/// Finds the weight in the text after the method. ldirectord takes the first number after white space and skips all
/// text before it, so the `-w 5` of ipvsadm works.
fn weight_in(text: &str) -> Option<Range<usize>> {
    let is_start = |pair: &[u8]| pair[0].is_ascii_whitespace() && pair[1].is_ascii_digit();
    let start = text.as_bytes().windows(2).position(is_start)? + 1;
    Some(start..start + text[start..].bytes().take_while(u8::is_ascii_digit).count())
}

/// `"REQUEST", "RECEIVE"`, then the thresholds `l:N` and `u:N`; each is optional. ldirectord skips text before an
/// option and refuses text after the last one.
fn are_server_options(text: &str) -> bool {
    let rest = if text.matches('"').count() >= 4 { text.rsplit('"').next().unwrap_or_default() } else { text };
    rest.split_whitespace().next_back().is_none_or(|last| {
        last.strip_prefix("l:").or(last.strip_prefix("u:")).is_some_and(|number| number.parse::<u64>().is_ok())
    })
}

/// `ADDRESS:PORT`, `HOST:PORT`, or a number.
fn is_service_address(text: &str) -> bool {
    let is_name = |part: &str, others: &[char]| {
        !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(&c))
    };
    match text.rsplit_once(':') {
        Some((host, port)) => {
            let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
            is_name(host, &['.', '_', '-', '+', ':']) && is_name(port, &['-', '_'])
        }
        None => !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(text: &str) -> Vec<(u32, &'static str)> {
        parse(text).faults.into_iter().map(|fault| (fault.line, fault.problem.rule())).collect()
    }

    #[test]
    fn services_and_their_servers_are_read() {
        let text = "# Load balancer\nchecktimeout = 3\nquiescent=yes\n\nvirtual = 192.0.2.80:80\n    \
            real = 192.0.2.11:80 masq\n    #real=192.0.2.12:80 masq 4\n    # another\n\trequest = \"ok.html\"\n\
            virtual6=[2001:db8::80]:443\n    real6=[2001:db8::11]:443 gate 2 \"/ok\", \"yes\"\nvirtual=7\n";
        let director = parse(text);
        assert_eq!(director.faults, []);
        assert_eq!((director.setting("checktimeout"), director.setting("quiescent")), (Some("3"), Some("yes")));
        let server = |server: &RealServer| {
            format!(
                "{} {} {} {}",
                server.address,
                server.method,
                server.weight,
                if server.is_out { "out" } else { "in" }
            )
        };
        let services: Vec<(&str, Vec<String>)> = director
            .services
            .iter()
            .map(|service| (service.address.as_str(), service.servers.iter().map(server).collect()))
            .collect();
        let expected = [
            ("192.0.2.80:80", vec!["192.0.2.11:80 masq 1 in".to_owned(), "192.0.2.12:80 masq 4 out".to_owned()]),
            ("[2001:db8::80]:443", vec!["[2001:db8::11]:443 gate 2 in".to_owned()]),
            ("7", vec![]),
        ];
        assert_eq!(services, expected);
        assert_eq!(director.services[0].setting("request"), Some("ok.html"));
    }

    #[test]
    fn weight_is_read_as_ldirectord_reads_it() {
        let table = [
            ("gate -w 5", Some(5)),
            ("masq\tweight 7 \"/ok\", \"yes\"", Some(7)),
            ("gate \"/ok\" \"yes\"", Some(1)),
            ("ipip 2 l:10 u:20", Some(2)),
            ("gate weight=5", None),
            ("gate 5 backup", None),
            ("gate 2.5", None),
            ("gateway 5", None),
        ];
        for (flags, weight) in table {
            let director = parse(&format!("virtual=a:80\n    real=b:80 {flags}"));
            assert_eq!(director.services[0].servers.first().map(|server| server.weight), weight, "{flags}");
            assert_eq!(director.faults.is_empty(), weight.is_some(), "{flags}");
        }
        let changed = change("virtual=a:80\n    real=b:80 gate -w 5 # 2 disks", 2, Change::Weight(0));
        assert_eq!(changed.as_deref(), Some("virtual=a:80\n    real=b:80 gate -w 0 # 2 disks"));
    }

    #[test]
    fn what_ldirectord_refuses_is_named() {
        let table: [(&str, &[(u32, &str)]); 24] = [
            (
                "checktimeout=3 # s\nlogfile=\"/x\" # log\nvirtual=a:80 # web\n    quiescent=yes# x\n    service=http # x",
                &[],
            ),
            ("logfile=\"/x\" # \"log\"", &[(1, "ldirectord-comment")]),
            ("fallback=127.0.0.1:80 # here", &[(1, "ldirectord-comment")]),
            ("quiescent=yes ", &[(1, "ldirectord-blanks")]),
            (
                "virtual=a:80\n    quiescent=yes # x\n    netmask=255.255.255.255 ",
                &[(2, "ldirectord-blanks"), (3, "ldirectord-blanks")],
            ),
            (
                "virtual=a:80\n    request=ok.html\n    receive=\"a#b\"",
                &[(2, "ldirectord-quotes"), (3, "ldirectord-quotes")],
            ),
            (
                "[web]\nvirtual=a:80\n    health checks:\n    service=http",
                &[(1, "ldirectord-remark"), (3, "ldirectord-remark")],
            ),
            ("virtual=a:22\n    service=ssh\n    checktype=tcp", &[(2, "ldirectord-value"), (3, "ldirectord-value")]),
            ("virtual=a:80\n    service=http, 1\n    checktype=5\n    httpmethod=head", &[]),
            ("virtual=a:80\n    real=b:80 gate\n    real=b:80 gate", &[(3, "ldirectord-server-twice")]),
            ("virtual=a:80\n    real=b:80 gate\n    #real=b:80 gate\n    real=b:81 gate", &[]),
            ("virtual=a:80\n    real b:80 gate", &[(2, "ldirectord-unknown")]),
            ("virtual=a:53\n    protocol=tcp\nvirtual=a:53\n    service=dns", &[]),
            ("virtual=a:53\n    protocol=tcp\nvirtual=a:53\n    protocol=tcp", &[(3, "ldirectord-twice")]),
            ("virtual=a:80\n    service=http\n\n    request=\"/\"", &[(4, "ldirectord-misplaced")]),
            ("virtual=a:80\n  real=b:80 gate", &[(2, "ldirectord-misplaced")]),
            ("autoreload=yes # x", &[(1, "ldirectord-comment")]),
            ("autoreload=on", &[(1, "ldirectord-value")]),
            ("novelty=1", &[(1, "ldirectord-unknown")]),
            ("real=a:80 gate", &[(1, "ldirectord-not-here")]),
            ("virtual=a:80\n    fork=yes", &[(2, "ldirectord-not-here")]),
            ("timeout=3", &[(1, "ldirectord-replaced")]),
            ("virtual=a\nvirtual=b:80\nvirtual=b:80", &[(1, "ldirectord-address"), (3, "ldirectord-twice")]),
            ("virtual=a:80\n    real=b:80 5", &[(2, "ldirectord-server")]),
        ];
        for (text, expected) in table {
            assert_eq!(problems(text), expected, "{text:?}");
        }
    }
}
