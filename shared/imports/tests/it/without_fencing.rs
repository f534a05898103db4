//! Each import offers `require_fencing="0"`, and sets it only after an answer.

use imports::heartbeat::{self, HeartbeatFiles};
use imports::keepalived::{self, NodeFiles};
use imports::pacemaker::{self, Input, PacemakerFiles};
use imports::{Import, could_do_without_fencing};
use model::conf::load_view;

use crate::{answers, assert_values, conf, rules, values};

const ALL: (&str, &str) = ("without-fencing", "yes");

fn from_heartbeat(haresources: &str, pairs: &[(&str, &str)]) -> Import {
    let ha_cf = "deadtime 20\ninitdead 120\nauto_failback off\nnode a b\n".to_owned();
    let files = HeartbeatFiles { ha_cf, haresources: haresources.to_owned(), ..HeartbeatFiles::default() };
    heartbeat::import_with(&files.into(), &answers(pairs))
}

fn from_keepalived(nodes: &[&str], setting: &str, pairs: &[(&str, &str)]) -> Import {
    let text =
        format!("vrrp_instance www {{\n interface eth0\n {setting}\n virtual_ipaddress {{ 192.0.2.80/24 }}\n}}\n");
    keepalived::import(&Vec::from_iter(nodes.iter().map(|node| NodeFiles::single(node, &text))), &answers(pairs))
}

/// `web` and `mail` have an address each, and `data` is a file system.
fn from_pacemaker(constraints: &str, pairs: &[(&str, &str)]) -> Import {
    let primitive = |id: &str, agent: &str, values: &[(&str, &str)]| {
        let pair = |(name, value): &(&str, &str)| format!("<nvpair id='{id}-{name}' name='{name}' value='{value}'/>");
        format!(
            "<primitive id='{id}' class='ocf' provider='heartbeat' type='{agent}'>\
             <instance_attributes id='{id}-values'>{}</instance_attributes></primitive>",
            String::from_iter(values.iter().map(pair))
        )
    };
    let resources = [
        primitive("web", "IPaddr2", &[("ip", "192.0.2.80"), ("cidr_netmask", "24")]),
        primitive("mail", "IPaddr2", &[("ip", "192.0.2.81"), ("cidr_netmask", "24")]),
        primitive("data", "Filesystem", &[("device", "/dev/sdb"), ("directory", "/srv"), ("fstype", "ext4")]),
    ];
    let cib_xml = format!(
        "<cib><configuration><crm_config/><nodes><node id='1' uname='a'/><node id='2' uname='b'/></nodes>\
         <resources>{}</resources><constraints>{constraints}</constraints></configuration></cib>",
        resources.concat()
    );
    let files = PacemakerFiles { cib_xml, ..PacemakerFiles::default() };
    pacemaker::import(&Input { files, answers: answers(pairs), ..Input::default() })
}

/// The keys of the offer.
fn offered(import: &Import) -> Vec<&str> {
    let questions = import.report.questions.iter().filter(|question| question.rule == "without-fencing");
    questions.flat_map(|question| &question.controls).map(|control| control.key.as_str()).collect()
}

fn without_fencing(import: &Import) -> Vec<String> {
    let conf = load_view(&conf(import)).expect("a configuration");
    conf.services_without_fencing().map(|service| service.name.bare().to_owned()).collect()
}

fn default_of<'i>(import: &'i Import, rule: &str) -> &'i str {
    import.report.questions.iter().find(|question| question.rule == rule).map_or("", |question| &question.default)
}

#[test]
fn heartbeat_keeps_its_times_and_starts_alone_after_initdead() {
    let plain = from_heartbeat("a 192.0.2.80/24 nginx", &[]);
    assert_eq!(offered(&plain), ["without-fencing"]);
    assert!(without_fencing(&plain).is_empty() && !conf(&plain).contains("start_alone_after"));
    assert_eq!(conf(&from_heartbeat("a 192.0.2.80/24 nginx", &[("without-fencing", "no")])), conf(&plain));

    let chosen = from_heartbeat("a 192.0.2.80/24 nginx", &[ALL]);
    assert_eq!(without_fencing(&chosen), ["grp-192.0.2.80"]);
    assert_values(&chosen, &[("rm", "start_alone_after", &["120"]), ("totem", "token", &["9090"])]);
    assert_eq!(rules(&chosen), rules(&plain));
    assert_eq!(default_of(&chosen, "fencing"), "no fence method; no service waits for fencing");
    assert!(default_of(&chosen, "lone-start").contains("waits 120 s"), "{:#?}", chosen.report.questions);
}

#[test]
fn service_with_a_disk_keeps_its_fencing_and_the_report_says_why() {
    let groups = "a 192.0.2.80/24 nginx\na 192.0.2.81/24 Filesystem::/dev/sdb1::/srv::ext4\n";
    for answer in [ALL, ("without-fencing-grp-192.0.2.81", "yes")] {
        let import = from_heartbeat(groups, &[answer]);
        assert_eq!(without_fencing(&import), Vec::from_iter((answer == ALL).then_some("grp-192.0.2.80")));
        let mut mistakes = import.report.mistakes.iter();
        assert!(mistakes.any(|it| it.text.starts_with("grp-192.0.2.81 needs fencing: fs:")), "{:#?}", import.report);
        assert!(default_of(&import, "fencing").contains("fence_ack_manual"));
        assert!(!could_do_without_fencing(&load_view(&conf(&import)).unwrap()));
    }
}

#[test]
fn incomplete_service_needs_an_answer_of_its_own() {
    let group = "a 192.0.2.80/24 attach-disk::sdb";
    let all = from_heartbeat(group, &[ALL]);
    assert!(!all.groups[0].autostart && rules(&all).contains(&"fencing-required"), "{:#?}", all.report);
    assert_eq!(values(&all, "rm/service", "require_fencing"), [""]);
    let own = from_heartbeat(group, &[("without-fencing-grp-192.0.2.80", "yes")]);
    assert_eq!(values(&own, "rm/service", "require_fencing"), ["0"]);
    assert!(!rules(&own).contains(&"answer-unused"));
}

#[test]
fn token_follows_the_advertisements_of_keepalived() {
    let plain = from_keepalived(&["a", "b"], "", &[]);
    assert_values(&plain, &[("totem", "token", &["3000"]), ("rm/service", "require_fencing", &[""])]);
    assert!(could_do_without_fencing(&load_view(&conf(&plain)).unwrap()));
    for (nodes, setting, token) in [
        (&["a", "b"][..], "", "1500"),
        (&["a", "b"], "advert_int 3", "4500"),
        (&["a", "b"], "advert_int 0.5", "750"),
        (&["a", "b"], "advert_int .01", "500"),
        (&["a", "b"], "advert_int soon", "1500"),
        (&["a", "b", "c"], "advert_int 1", "800"),
    ] {
        let chosen = from_keepalived(nodes, setting, &[ALL]);
        assert_values(&chosen, &[("totem", "token", &[token]), ("rm/service", "require_fencing", &["0"])]);
    }
    // With a short token, a watchdog would reset a node that pauses.
    let fenced = from_keepalived(&["a", "b", "c"], "", &[ALL, ("watchdog", "yes")]);
    assert_values(&fenced, &[("totem", "token", &["3000"]), ("rm/service", "require_fencing", &["0"])]);
    assert!(offered(&from_keepalived(&["a", "b", "c"], "", &[("watchdog", "yes")])).is_empty());
}

#[test]
fn each_service_of_pacemaker_has_its_own_answer() {
    let plain = from_pacemaker("", &[]);
    assert_eq!(offered(&plain), ["without-fencing", "without-fencing-web", "without-fencing-mail"]);
    assert!(without_fencing(&plain).is_empty());
    assert_eq!(without_fencing(&from_pacemaker("", &[ALL])), ["web", "mail"]);
    assert_eq!(without_fencing(&from_pacemaker("", &[ALL, ("without-fencing-web", "no")])), ["mail"]);
    assert_eq!(without_fencing(&from_pacemaker("", &[("without-fencing-web", "on")])), ["web"]);
    let wrong = from_pacemaker("", &[("without-fencing", "maybe")]);
    assert!(without_fencing(&wrong).is_empty() && rules(&wrong).contains(&"answer-unused"));
}

#[test]
fn service_that_is_tied_to_a_disk_through_another_is_not_offered() {
    let order = |first: &str, then: &str| format!("<rsc_order id='{first}-{then}' first='{first}' then='{then}'/>");
    let import = from_pacemaker(&(order("data", "mail") + &order("mail", "web")), &[ALL]);
    assert!(offered(&import).is_empty() && without_fencing(&import).is_empty(), "{}", conf(&import));
}

#[test]
fn service_that_starts_after_a_disk_is_not_offered() {
    let import = from_pacemaker("<rsc_order id='o' first='data' then='mail' kind='Optional'/>", &[ALL]);
    assert_eq!(without_fencing(&import), ["web"], "{}", conf(&import));
}

const GATEWAY: (&str, &str) = ("gateway", "192.0.2.254");

/// The import of a keepalived pair whose instance tracks this script.
fn tracking(script: &str, weight: &str, pairs: &[(&str, &str)]) -> Import {
    let text = format!(
        "vrrp_script up {{\n script \"{script}\"\n {weight}\n}}\n\
         vrrp_instance www {{\n interface eth0\n track_script {{ up }}\n virtual_ipaddress {{ 192.0.2.80/24 }}\n}}\n\
         vrrp_instance mail {{\n interface eth0\n virtual_ipaddress {{ 192.0.2.81/24 }}\n}}\n"
    );
    keepalived::import(&["a", "b"].map(|node| NodeFiles::single(node, &text)), &answers(pairs))
}

#[test]
fn known_server_gets_a_client_check_and_the_report_names_the_services_without_one() {
    let nginx = "/usr/bin/systemctl is-active nginx";
    for import in [tracking(nginx, "", &[ALL]), from_heartbeat("a 192.0.2.80/24 nginx", &[ALL])] {
        assert_values(&import, &[("rm/service/clientcheck", "type", &["http"])]);
        assert_eq!(default_of(&import, "client-check"), "a client check of the type http on port 80");
    }
    assert!(!conf(&tracking(nginx, "", &[])).contains("clientcheck"));
    let unknown = from_pacemaker("", &[ALL]);
    assert!(!conf(&unknown).contains("clientcheck") && default_of(&unknown, "client-check").starts_with("no client"));
}

#[test]
fn every_format_takes_the_gateway_as_an_answer() {
    let pairs = [ALL, GATEWAY];
    let imports = [
        from_keepalived(&["a", "b"], "", &pairs),
        from_heartbeat("a 192.0.2.80/24", &pairs),
        from_pacemaker("", &pairs),
    ];
    for import in imports {
        assert_values(&import, &[("rm/connectivity/target", "address", &["192.0.2.254"])]);
        assert!(!rules(&import).contains(&"answer-unused"));
    }
    for (pairs, is_unused) in [
        (&[ALL][..], false),
        (&[ALL, ("gateway", "none")], false),
        (&[ALL, ("gateway", "gw")], true),
        (&[GATEWAY], true),
    ] {
        let import = from_keepalived(&["a", "b"], "", pairs);
        assert!(!conf(&import).contains("<target"), "{pairs:?}");
        assert_eq!(rules(&import).contains(&"answer-unused"), is_unused, "{pairs:?}");
    }
}

#[test]
fn gateway_joins_weighted_checks_but_not_a_ping() {
    let weighted = tracking("/usr/local/bin/role", "weight 20", &[ALL, GATEWAY]);
    assert_values(
        &weighted,
        &[
            ("rm/connectivity/target", "command", &["/usr/local/bin/role", ""]),
            ("rm/connectivity/target", "weight", &["20", ""]),
            ("rm/service", "targets", &["up,gateway", "gateway"]),
        ],
    );
    let pinging = tracking("/bin/ping -c1 192.0.2.1", "", &[ALL]);
    assert_eq!(
        (values(&pinging, "rm/connectivity/target", "address"), default_of(&pinging, "gateway")),
        (vec!["192.0.2.1".to_owned()], "")
    );
}
