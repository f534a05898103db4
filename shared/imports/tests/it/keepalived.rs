//! The import of the keepalived.conf of all nodes.

use imports::report::Outcome::{Changed, NotTranslated};
use imports::{Import, keepalived};

use crate::{answers, assert_line, assert_values, conf, not_started, rules, values};

const FIRST: &str = include_str!("../fixtures/keepalived/lb1.conf");
const SECOND: &str = include_str!("../fixtures/keepalived/lb2.conf");

fn import(first: &str, second: &str) -> Import {
    keepalived::import(&[("lb1".into(), first.to_owned()), ("lb2".into(), second.to_owned())], &answers(&[]))
}

#[test]
fn instances_become_services_with_their_checks_and_virtual_servers() {
    let pair = import(FIRST, SECOND);
    assert_values(
        &pair,
        &[
            ("rm/service", "name", &["haproxy", "front", "mail"]),
            ("rm/service", "needs", &["", "haproxy", ""]),
            ("rm/service/ocf", "check", &["test ! -e /run/maintenance"]),
            ("rm/service/ocf", "__max_failures", &["2"]),
            ("rm/service/ocf/ip", "address", &["192.0.2.80/24"]),
            ("rm/service/ocf/ocf", "iflabel", &["gw", ""]),
            ("rm/service/ocf/ocf", "on_start", &["", "/usr/local/bin/announce up"]),
            ("rm/service/lvs/ip", "address", &["192.0.2.25/32"]),
            ("rm/failoverdomains/failoverdomain/failoverdomainnode", "name", &["lb1", "lb2", "lb2", "lb1"]),
        ],
    );
    assert_eq!(pair.groups.iter().map(|group| group.failback).collect::<Vec<_>>(), [false, true]);
    let config = values(&pair, "rm/service/lvs", "config").concat();
    for line in ["virtual=192.0.2.25:25", "real=192.0.2.31:25 gate 2", "protocol=tcp", "checktype=connect"] {
        assert!(config.contains(line), "{config}");
    }
    assert_line(&pair, "lb1: notification_email", Changed, "luci");
    assert!(pair.report.lines_with(NotTranslated).is_empty() && not_started(&pair).is_empty(), "{:#?}", pair.report);
    assert!(!format!("{:?}", pair.report).contains("hunter2"));
    assert_eq!(pair.report.questions[0].rule, "fencing");
}

#[test]
fn service_with_an_untranslated_or_differing_part_does_not_start() {
    for (from, to, blocked) in [
        ("nopreempt", "use_vmac", "front"),
        ("announce up", "other up", "front"),
        ("fall 3", "weight 5 reverse", "front"),
        ("TCP_CHECK", "MISC_CHECK", "mail"),
    ] {
        let pair = import(FIRST, &SECOND.replace(from, to));
        conf(&pair);
        assert_eq!(not_started(&pair), [blocked], "{to}");
    }
}

#[test]
fn nodes_with_different_interfaces_find_their_own() {
    assert_values(
        &import(FIRST, &SECOND.replace("eth0", "ens3")),
        &[("rm/service/lvs/ip", "address", &["192.0.2.25"]), ("rm/service/lvs/ip", "prefer_interface", &[""])],
    );
}

#[test]
fn file_from_windows_or_a_web_page_gives_the_same_configuration() {
    let pasted = SECOND.replace('\n', "\r\n").replace("    ", "\u{a0}\u{a0}").replace(" \"", " “").replace('"', "”");
    assert_eq!(conf(&import(FIRST, &format!("\u{feff}{pasted}"))), conf(&import(FIRST, SECOND)));
}

#[test]
fn incomplete_files_are_errors() {
    for (text, rule) in [
        ("include conf.d/*.conf", "not-expanded"),
        ("vrrp_instance a {", "syntax"),
        ("}", "syntax"),
        ("", "groups-missing"),
    ] {
        let pair = import(FIRST, text);
        assert!(pair.report.has_errors() && rules(&pair).contains(&rule), "{text}: {:?}", pair.report.mistakes);
    }
}

#[test]
fn interval_of_a_script_that_becomes_a_unit_is_reported_as_unused() {
    let pair = import(&FIRST.replacen("weight 2", "interval 7", 1), SECOND);
    assert_line(&pair, "lb1: interval 7", Changed, "no effect: interval");
}

#[test]
fn different_interfaces_are_reported() {
    let file =
        |interface| format!("vrrp_instance a {{\n interface {interface}\n virtual_ipaddress {{\n 192.0.2.9\n }}\n}}\n");
    let is_reported =
        |second| format!("{:?}", import(&file("eth0"), &file(second)).report).contains("different interfaces");
    assert_eq!(["eth0", "ens3"].map(is_reported), [false, true]);
}
