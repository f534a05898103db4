//! The import of the keepalived.conf of all nodes.

use imports::Import;
use imports::keepalived::{self, NodeFiles};
use imports::report::Outcome::{Changed, NotTranslated, Translated};

use crate::{answers, assert_line, assert_values, conf, not_started, rules, values};

const FIRST: &str = include_str!("../fixtures/keepalived/lb1.conf");
const SECOND: &str = include_str!("../fixtures/keepalived/lb2.conf");

fn import(first: &str, second: &str) -> Import {
    keepalived::import(&[NodeFiles::single("lb1", first), NodeFiles::single("lb2", second)], &answers(&[]))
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
    let pair = import(&FIRST.replacen("rise 2", "interval 7", 1), SECOND);
    assert_line(&pair, "lb1: interval 7", Changed, "no effect: interval");
}

#[test]
fn different_interfaces_are_reported() {
    let file =
        |interface| format!("vrrp_instance a {{\n interface {interface}\n virtual_ipaddress {{\n 192.0.2.9\n }}\n}}\n");
    let is_reported =
        |second| format!("{:?}", import(&file("eth0"), &file(second)).report).contains("different network interfaces");
    assert_eq!(["eth0", "ens3"].map(is_reported), [false, true]);
}

/// One instance with these lines in `track_script`, after the definitions.
fn instance(priority: u8, definitions: &str, tracked: &str) -> String {
    format!(
        "{definitions}\nvrrp_instance site {{\ninterface eth0\npriority {priority}\n\
         virtual_ipaddress {{ 192.0.2.80/24 }}\ntrack_script {{\n{tracked}\n}}\n}}\n"
    )
}

fn script(name: &str, command: &str, more: &str) -> String {
    format!("vrrp_script {name} {{\nscript \"{command}\"\n{more}\n}}\n")
}

fn alike(definitions: &str, tracked: &str) -> Import {
    import(&instance(100, definitions, tracked), &instance(90, definitions, tracked))
}

const TARGET: &str = "rm/connectivity/target";

#[test]
fn check_with_a_weight_is_a_preference_and_no_condition() {
    for (command, more, line, weight) in [
        ("curl -sf http://192.0.2.80/", "weight 20\ninterval 3\nfall 4", "up", "20"),
        ("killall -0 haproxy", "interval 3\nweight -30\nfall 4", "up", "30"),
        ("ping -c1 192.0.2.1", "weight 2\ninterval 2\ntimeout 3\nfall 6", "up weight 7", "7"),
    ] {
        let pair = alike(&script("up", command, more), line);
        assert_values(
            &pair,
            &[
                (TARGET, "command", &[command]),
                (TARGET, "weight", &[weight]),
                ("rm/connectivity", "interval", &["3"]),
                ("rm/connectivity", "lost_after", &["12"]),
                ("rm/service", "targets", &["up"]),
                ("rm/service", "needs", &[""]),
                ("rm/service", "autostart", &["1"]),
                ("rm/service/ocf", "check", &[]),
            ],
        );
    }
    let required = alike(&script("up", "/bin/ok", "weight 20"), "up weight 0");
    assert_values(&required, &[("rm/service/ocf", "check", &["/bin/ok"]), (TARGET, "name", &[])]);
}

#[test]
fn weights_that_exclude_each_other_keep_their_order_and_a_required_ping_outweighs_them() {
    let scripts = [("first", "role primary"), ("second", "role replica"), ("router", "ping -c1 192.0.2.1")];
    let scripts = scripts.map(|(name, command)| script(name, command, "")).concat();
    let pair = alike(&scripts, "first weight 5\nsecond weight 10\nrouter");
    assert_values(
        &pair,
        &[(TARGET, "weight", &["10000", "5", "10"]), ("rm/service", "targets", &["ping-192.0.2.1,first,second"])],
    );
}

#[test]
fn harmless_differences_are_reported_and_the_service_starts() {
    for (from, to) in [
        ("interval 2", "interval 4"),
        ("fall 3", "fall 1\ntimeout 9"),
        ("192.0.2.80/24", "192.0.2.80"),
        ("delay_loop 6", "delay_loop 10"),
        ("connect_timeout 3", "connect_timeout 5"),
        ("        no_maintenance", "no_maintenance\n}\ntrack_interface {\neth2 weight -5"),
    ] {
        assert!(SECOND.contains(from), "{from}");
        let pair = import(FIRST, &SECOND.replace(from, to));
        conf(&pair);
        assert_eq!(not_started(&pair), [""; 0], "{to}");
        assert!(
            pair.report.lines_with(Changed).iter().any(|line| line.reason.contains("prefix lengths configured on")),
            "{to}"
        );
    }
    let spaced = SECOND.replace("test ! -e", "test  ! -e").replace("no_maintenance", "other_name");
    assert_eq!(conf(&import(FIRST, &spaced)), conf(&import(FIRST, SECOND)));
    // Each node checks something else, so no check can run on both.
    let of = |peer| instance(100, &script("peer", &format!("check {peer}"), "weight 5"), "peer");
    assert_eq!(not_started(&import(&of("lb2"), &of("lb1"))), ["site"]);
}

#[test]
fn script_user_runs_every_script_without_a_user_of_its_own() {
    let scripts = script("a", "/bin/a", "") + &script("b", "/bin/b", "user www") + &script("c", "/bin/c", "weight 1");
    let file = instance(100, &scripts, "a\nb\nc\n}\nnotify_master /bin/d\nnotify_backup /bin/e root\ntrack_script {");
    let with_user = format!("{file}global_defs {{\nscript_user nobody\n}}\n");
    let pair = import(&with_user, &with_user);
    assert_values(
        &pair,
        &[
            ("rm/service/ocf", "user", &["nobody"]),
            ("rm/service/ocf/ocf", "user", &["www"]),
            ("rm/service/ocf/ocf/ocf", "user", &["nobody", ""]),
            (TARGET, "user", &["nobody"]),
        ],
    );
    assert_eq!((rules(&pair), rules(&import(&file, &file))), (vec![], vec!["script-user"]));
}

#[test]
fn line_that_stands_for_other_text_leaves_the_rest_translated() {
    for line in ["include /etc/keepalived/conf.d/*.conf", "$TOKEN=hunter2"] {
        let pair = import(FIRST, &format!("{SECOND}{line}\n"));
        assert_eq!((pair.report.lines_with(NotTranslated).len(), not_started(&pair)), (1, vec![]), "{line}");
        assert!(pair.report.has_errors() && !format!("{:?}", pair.report).contains("hunter2"));
    }
    for (from, blocked) in [("nopreempt", "front"), ("fall 3", "front"), ("lb_algo rr", "mail")] {
        assert_eq!(not_started(&import(FIRST, &SECOND.replace(from, "include more.conf"))), [blocked], "{from}");
    }
}

fn with_folder(main: &str, others: &[(&str, &str)]) -> Import {
    let others = Some(others.iter().map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect());
    let files = [NodeFiles::single("lb1", FIRST), NodeFiles { others, ..NodeFiles::single("lb2", main) }];
    keepalived::import(&files, &answers(&[]))
}

#[test]
fn included_files_give_the_same_configuration() {
    let (head, rest) = SECOND.split_at(SECOND.find("vrrp_instance").unwrap());
    let rest = rest.replace("protocol TCP", "include ./parts/tcp");
    let others = [
        ("conf.d/.old.conf", "}"),
        ("conf.d/a.conf", &*rest),
        ("conf.d/a.conf.bak", "}"),
        ("conf.d/parts/tcp", "protocol TCP"),
    ];
    let pair = with_folder(&format!("{head}include /etc/keepalived/conf.d/*.conf\ninclude none/*"), &others);
    assert_eq!(conf(&pair), conf(&import(FIRST, SECOND)));
    assert_line(&pair, "lb2, conf.d/parts/tcp: protocol TCP", Translated, "");
    for (line, rule) in [("include a", "syntax"), ("include b", "not-expanded"), ("include /opt/*", "not-expanded")] {
        assert!(rules(&with_folder(line, &[("a", "include a\ninclude a")])).contains(&rule), "{line}");
    }
}

#[test]
fn one_file_with_conditions_serves_all_nodes() {
    let file = instance(1, "", "").replace("priority 1", "@lb2 priority 150\n@^lb2 priority 100");
    assert_eq!(import(&file, &file).groups[0].home, Some("lb2".into()));
}
