//! The import of Pacemaker's CIB and corosync.conf.

use imports::Import;
use imports::pacemaker::{self, Input, PacemakerFiles};
use imports::report::Outcome::{Changed, NotTranslated, Translated};
use model::conf::Document;

use crate::{answers, assert_line, assert_values, conf, not_started, rules, values};

const SHOP: &str = include_str!("../fixtures/pacemaker/shop.xml");
const GUESTS: &str = include_str!("../fixtures/pacemaker/guests.xml");
const REPLICAS: &str = include_str!("../fixtures/pacemaker/replicas.xml");
const COROSYNC: &str = include_str!("../fixtures/pacemaker/corosync.conf");

fn input(cib: &str, corosync: &str) -> Input {
    let files = PacemakerFiles { cib_xml: cib.to_owned(), corosync_conf: corosync.to_owned() };
    Input { files, keeps_node_ids: true, ..Input::default() }
}

fn import(cib: &str) -> Import {
    pacemaker::import(&input(cib, ""))
}

fn dummy(id: &str) -> String {
    format!("<primitive id='{id}' class='ocf' provider='heartbeat' type='Dummy'/>")
}

/// Three nodes, the resources a, b and c, and the clone k.
fn small(constraints: &str) -> Import {
    import(&small_with("", constraints))
}

fn small_with(more: &str, constraints: &str) -> String {
    let nodes = "<node id='1' uname='n1'/><node id='2' uname='n2'/><node id='3' uname='n3'/>";
    let resources = format!("{}<clone id='k'>{}</clone>{more}", ["a", "b", "c"].map(dummy).concat(), dummy("copy"));
    format!(
        "<configuration><nodes>{nodes}</nodes><resources>{resources}</resources><constraints>{constraints}</constraints>\
         </configuration>"
    )
}

fn primitive(id: &str, agent: &str, parameters: &[(&str, &str)]) -> String {
    let class = if agent.starts_with("fence_") { "stonith" } else { "ocf" };
    let pairs =
        String::from_iter(parameters.iter().map(|(name, value)| format!("<nvpair name='{name}' value='{value}'/>")));
    format!(
        "<primitive id='{id}' class='{class}' provider='heartbeat' type='{agent}'>\
         <instance_attributes>{pairs}</instance_attributes></primitive>"
    )
}

fn assert_whole(import: &Import) {
    assert!(
        import.report.lines_with(NotTranslated).is_empty() && not_started(import).is_empty(),
        "{:#?}",
        import.report
    );
}

#[test]
fn only_properties_that_affect_resources_or_access_count_as_not_translated() {
    for (name, value, outcome) in [
        ("pe-input-series-max", "100", Changed),
        ("dc_deadtime", "15s", Changed),
        ("enable-acl", "false", Translated),
        ("enable-acl", "true", NotTranslated),
        ("node-health-strategy", "none", Translated),
        ("node-health-strategy", "only-green", NotTranslated),
        ("migration-limit", "1", Changed),
        ("batch-limit", "30", Changed),
        ("stonith-timeout", "150s", Changed),
        ("shutdown-lock", "true", NotTranslated),
    ] {
        let set = format!("<cluster_property_set><nvpair name='{name}' value='{value}'/></cluster_property_set>");
        let cib = small_with("", "").replace("<nodes>", &format!("<crm_config>{set}</crm_config><nodes>"));
        assert_line(&import(&cib), "property ", outcome, "");
    }
}

#[test]
fn groups_clones_and_constraints_become_services_domains_and_rules() {
    let shop = import(SHOP);
    assert_eq!(shop.groups[0].resources, ["ip:192.0.2.81/24", "lvm:db-vg", "fs:db-fs", "systemd:db-server"]);
    assert_values(
        &shop,
        &[
            ("rm/service", "name", &["db", "web", "cache", "reports"]),
            ("rm/service", "autostart", &["1", "1", "1", "1"]),
            ("rm/service", "copies", &["", "", "all", ""]),
            ("rm/service", "needs", &["", "service:cache", "", ""]),
            ("rm/service", "depend", &["", "service:db", "", ""]),
            ("rm/service", "after", &["", "", "", "service:web"]),
            ("rm/service", "targets", &["none", "gateway", "", "none"]),
            ("rm/service", "recovery", &["restart", "restart", "", "fence"]),
            ("rm/service", "max_restarts", &["", "2", "", ""]),
            ("rm/service", "restart_expire_time", &["", "600", "", ""]),
            ("rm/service", "hardrecovery", &["1", "1", "", "1"]),
            ("rm/service/ip/lvm/fs", "force_unmount", &["true"]),
            ("rm/service/ip/lvm/fs/systemd", "__independent_subtree", &["1"]),
            ("rm/service/ip/lvm/fs/systemd/action", "interval", &["15"]),
            ("rm/service/ocf", "iflabel", &["web", ""]),
            ("rm/service/ocf", "__instance", &["web-ip", "reports"]),
            ("rm/apart", "always", &["1"]),
            ("rm/connectivity/target", "address", &["192.0.2.1,192.0.2.2"]),
            // The stickiness of db is 4 × 100, less than the difference of its scores.
            ("rm/failoverdomains/failoverdomain", "name", &["db", "web"]),
            (
                "rm/failoverdomains/failoverdomain/failoverdomainnode",
                "name",
                &["node1", "node2", "node2", "node1", "node3"],
            ),
        ],
    );
    let fails_back: Vec<bool> = shop.groups.iter().map(|group| group.failback).collect();
    assert_eq!(fails_back, [true, false, false, false]);
    assert_line(&shop, "rsc_location cli-prefer-reports", Changed, "manual move");
    assert_line(&shop, "property no-quorum-policy", Changed, "stops its services");
    assert!(shop.report.lines_with(NotTranslated).is_empty() && shop.report.questions.is_empty(), "{:#?}", shop.report);
}

#[test]
fn fencing_levels_become_methods_and_no_password_is_reported() {
    let shop = import(SHOP);
    let of_node3 =
        |attribute: &str| values(&shop, "clusternodes/clusternode/fence/method/device", attribute).split_off(10);
    assert_eq!(of_node3("name"), ["bmc3", "pdu-a", "pdu-b", "pdu-a", "pdu-b"]);
    assert_eq!(of_node3("action"), ["", "off", "off", "on", "on"]);
    assert_eq!(of_node3("plug"), ["", "3,4", "3,4", "3,4", "3,4"]);
    assert_eq!(values(&shop, "clusternodes/clusternode/fence/method/device", "delay")[0], "5");
    assert!(conf(&shop).contains("hunter1") && !format!("{:?}", shop.report).contains("hunter"));
}

#[test]
fn corosync_conf_gives_the_name_ids_links_and_effective_token() {
    let shop = pacemaker::import(&input(SHOP, COROSYNC));
    assert!(conf(&shop).contains("name=\"shop\""));
    assert_values(
        &shop,
        &[
            ("totem", "token", &["5650"]),
            ("clusternodes/clusternode", "nodeid", &["1", "2", "7"]),
            ("clusternodes/clusternode/altname", "name", &["198.51.100.1", "198.51.100.2", "198.51.100.3"]),
        ],
    );
    assert_line(&shop, "nodelist.node.ring0_addr: 192.0.2.22", Changed, "resolves");
    for (damaged, rule) in
        [(COROSYNC.replace("ring1", "ring2"), "too-many-links"), (COROSYNC.replace("}\n\n", ""), "syntax")]
    {
        assert!(rules(&pacemaker::import(&input(SHOP, &damaged))).contains(&rule), "{rule}");
    }
}

#[test]
fn guests_keep_their_migration_capacity_and_shared_file_system() {
    let guests = import(GUESTS);
    assert_values(
        &guests,
        &[
            ("rm/service/clusterfs", "mountpoint", &["/srv/images"]),
            ("rm/service", "name", &["images"]),
            ("rm/vm", "name", &["app", "proxy", "mail"]),
            ("rm/vm", "needs", &["service:images"; 3]),
            ("rm/vm", "memory", &["4096M"; 3]),
            ("rm/vm", "autostart", &["1"; 3]),
            ("rm/apart", "always", &[""]),
            ("clusternodes/clusternode", "cpus", &["8"; 3]),
            ("clusternodes/clusternode/unfence/device", "action", &["on"; 3]),
            // The cluster is opt-in.
            (
                "rm/failoverdomains/failoverdomain/failoverdomainnode",
                "name",
                &["host1", "host2", "host1", "host2", "host3", "host1"],
            ),
        ],
    );
    assert_eq!(values(&guests, "rm/together", "services").len(), 1);
    assert_line(&guests, "primitive dlm", Changed, "not needed");
    assert_line(&guests, "tag machines", Translated, "");
}

#[test]
fn service_with_an_untranslated_part_does_not_start() {
    let replicas = import(REPLICAS);
    assert_values(&replicas, &[("rm/service/drbd/fs/ip", "address", &["192.0.2.90"])]);
    assert_eq!(not_started(&replicas), ["batch", "site", "old"]);
    assert_line(&replicas, "rsc_location", NotTranslated, "time rules");
    assert_line(&replicas, "rsc_ticket", NotTranslated, "tickets");
    assert_line(&replicas, "alert mail", Changed, "luci");
    let broken = import(&REPLICAS.replace("\"left right\"", "\"lrm://\""));
    assert_line(&broken, "primitive pg", NotTranslated, "cibsecret");
    assert!(broken.report.mistakes.iter().any(|mistake| mistake.text == "shop does not start: it relies on pg-ip"));
}

#[test]
fn promotable_resource_keeps_its_agent_and_the_address_follows_its_primary() {
    assert_values(
        &import(REPLICAS),
        &[
            ("rm/service/replicated", "agent", &["ocf:heartbeat:pgsql"]),
            ("rm/service/replicated", "node_list", &["left right"]),
            ("rm/service/replicated/action", "name", &["start", "stop", "promote", "demote", "notify", "status"]),
            ("rm/service/replicated/action", "interval", &["", "", "", "", "", "29"]),
            ("rm/service/replicated/ip", "address", &["192.0.2.91"]),
        ],
    );
}

#[test]
fn every_resource_constraint_and_property_has_one_line_with_a_reason() {
    for cib in [SHOP, GUESTS, REPLICAS] {
        let (document, report) = (Document::parse(cib).0, import(cib).report);
        let properties = document.select("/cib/configuration/crm_config/cluster_property_set/nvpair");
        let is_listed = |name: &str| {
            ["node", "primitive", "group", "clone", "fencing-level"].contains(&name) || name.starts_with("rsc_")
        };
        let all = document.descendants(document.root().unwrap()).into_iter();
        for element in
            all.filter(|id| is_listed(document.name(*id)) && document.name(*id) != "rsc_defaults").chain(properties)
        {
            let number = document.place(element).line;
            let lines: Vec<_> = report.lines.iter().filter(|line| line.place.line == number).collect();
            assert!(matches!(lines[..], [line] if line.reason != "no equivalent"), "line {number}: {lines:?}");
        }
    }
}

#[test]
fn cluster_without_fencing_gets_the_question_and_can_answer_it() {
    let answered =
        |pairs: &[(&str, &str)]| pacemaker::import(&Input { answers: answers(pairs), ..input(REPLICAS, "") });
    assert_eq!(answered(&[]).report.questions[0].rule, "fencing");
    let alone = answered(&[("watchdog", "yes")]);
    assert!(rules(&alone).contains(&"watchdog-two-nodes") && !conf(&alone).contains("fence_watchdog"));
    assert_values(
        &answered(&[("watchdog", "yes"), ("quorum-device", "192.0.2.5")]),
        &[("qdevice", "host", &["192.0.2.5"]), ("clusternodes/clusternode/fence/method", "name", &["watchdog"; 2])],
    );
}

#[test]
fn host_name_of_a_ping_resource_needs_an_address() {
    let cib = SHOP.replace("192.0.2.1 192.0.2.2", "router");
    assert_eq!(not_started(&import(&cib)), ["web"]);
    let answered =
        pacemaker::import(&Input { answers: answers(&[("address-of-router", "192.0.2.9")]), ..input(&cib, "") });
    assert_values(&answered, &[("rm/connectivity/target", "address", &["192.0.2.9"])]);
    assert!(not_started(&answered).is_empty());
}

#[test]
fn old_and_new_spellings_give_the_same_configuration() {
    let old = REPLICAS.replace("Promoted", "Master").replace("<clone ", "<master ").replace("</clone>", "</master>");
    let old = old.replace("name=\"promotable\"", "name=\"master_max\"");
    assert_eq!(conf(&import(&old)), conf(&import(REPLICAS)));
    assert_eq!(conf(&import(&REPLICAS.replace("stonith-enabled", "fencing-enabled"))), conf(&import(REPLICAS)));
    let heartbeat =
        small("<rsc_colocation id='x' from='a' to='b' score='INFINITY'/><rsc_order id='y' from='a' to='b'/>");
    assert_eq!(heartbeat.groups[0].resources, ["ocf:b", "ocf:a"]);
}

#[test]
fn mandatory_constraint_without_an_equivalent_blocks_its_resource() {
    let set = |ids: [&str; 2]| ids.map(|id| format!("<resource_ref id='{id}'/>")).concat();
    let table: &[(&str, &[&str])] = &[
        ("<rsc_order first='a' then='b'/><rsc_order id='x' first='b' then='a'/>", &["a", "b"]),
        ("<rsc_colocation id='x' rsc='k' with-rsc='a' score='INFINITY'/>", &["copy"]),
        ("<rsc_order id='x' first='a' then='b' then-action='stop' symmetrical='false'/>", &["b"]),
        ("<rsc_order id='x' first='a' then='b' kind='Serialize'/>", &["a", "b"]),
        ("<rsc_order id='x' first='a' then='b' then-action='stop'/>", &["b"]),
        ("<rsc_order id='x' first='gone' then='b'/>", &["b"]),
        ("<rsc_colocation id='x' rsc='a' with-rsc='k' score='-INFINITY'/>", &["a"]),
        ("<rsc_colocation id='x' rsc='a' with-rsc='b' score='INFINITY' node-attribute='site'/>", &["a"]),
        (
            "<rsc_location id='x' rsc='c'><rule score='1'><expression attribute='up' operation='defined'/></rule></rsc_location>",
            &["c"],
        ),
        ("<rsc_location id='x' rsc-pattern='a|b' node='n1' score='-INFINITY'/>", &["a", "b", "c", "copy"]),
        (
            &format!("<rsc_ticket id='x' ticket='t'><resource_set>{}</resource_set></rsc_ticket>", set(["a", "c"])),
            &["a", "c"],
        ),
    ];
    for (constraints, blocked) in table.iter().copied() {
        let import = small(constraints);
        conf(&import);
        assert_eq!(not_started(&import), blocked, "{constraints}");
        let refused: Vec<&str> =
            import.report.lines_with(NotTranslated).iter().map(|line| line.text.as_str()).collect();
        assert!(matches!(refused[..], [line] if line.ends_with(" x")), "{constraints}: {refused:?}");
    }
}

#[test]
fn other_files_are_refused_with_the_command_that_exports_the_cib() {
    for text in ["", "primitive ip IPaddr2 params ip=192.0.2.1", "<cluster name='a'/>", &SHOP[..2000]] {
        let import = import(text);
        assert!(
            import.blocker().is_some_and(|mistake| mistake.hint.contains("cibadmin --query")),
            "{:?}",
            import.report
        );
    }
}

#[test]
fn templates_tags_and_references_are_resolved() {
    let cib = "<configuration><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources>\
        <template id='t' class='ocf' provider='heartbeat' type='Dummy'><instance_attributes id='set'>\
        <nvpair name='1' value='first'/><nvpair name='name' value='second'/></instance_attributes></template>\
        <primitive id='a' template='t'/>\
        <primitive id='b' class='ocf' provider='heartbeat' type='Dummy'><instance_attributes id-ref='set'/></primitive>\
        </resources><constraints><rsc_location id='x' rsc='both' node='n1' score='-INFINITY'/></constraints>\
        <tags><tag id='both'><obj_ref id='a'/><obj_ref id='b'/></tag></tags></configuration>";
    assert_values(
        &import(cib),
        &[
            ("rm/service/ocf", "OCF_RESKEY_1", &["first"; 2]),
            ("rm/service/ocf", "OCF_RESKEY_name", &["second"; 2]),
            ("rm/failoverdomains/failoverdomain/failoverdomainnode", "name", &["n2"; 2]),
        ],
    );
}

#[test]
fn recovery_settings_of_a_clone_are_reported_as_unused() {
    assert_line(&import(SHOP), "primitive cache", Translated, "");
    let cib = SHOP.replace("id=\"cache-monitor", "on-fail=\"fence\" id=\"cache-monitor");
    assert_line(&import(&cib), "primitive cache", Changed, "no effect: on-fail");
}

#[test]
fn unused_parameters_of_a_stonith_plugin_are_reported() {
    let cib = "<configuration><nodes><node id='1' uname='n1'/></nodes><resources>\
        <primitive id='bmc' class='stonith' type='external/ipmi'><instance_attributes>\
        <nvpair name='hostname' value='n1'/><nvpair name='ipaddr' value='192.0.2.11'/>\
        <nvpair name='priv' value='OPERATOR'/></instance_attributes></primitive></resources></configuration>";
    assert_line(&import(cib), "primitive bmc", Changed, "no effect: priv");
}

#[test]
fn constraints_with_another_effect_are_reported_as_changed() {
    let order = |id: &str, first: &str, rest: &str| format!("<rsc_order id='{id}' first='{first}' then='c' {rest}/>");
    for (constraints, reason) in [
        (order("x", "a", "first-action='stop' then-action='stop' symmetrical='false'"), "sets the start order as well"),
        (order("x", "a", "symmetrical='false'") + &order("y", "b", ""), "applies to stopping as well as starting"),
        ("<rsc_location id='x' rsc='a' node='n1' score='-10'/>".to_owned(), "negative score is excluded"),
    ] {
        let changed = small(&constraints).report.lines_with(Changed).iter().any(|line| line.reason.contains(reason));
        assert!(changed, "{constraints}");
    }
}

#[test]
fn values_that_are_dropped_are_named() {
    let pairs = |set: &str, name: &str, value: &str| format!("<{set}><nvpair name='{name}' value='{value}'/></{set}>");
    let parameter = |name: &str, value: &str| pairs("instance_attributes", name, value);
    let hosts: String = (1..200).map(|number| format!("192.0.2.{number} ")).collect();
    let cib = format!(
        "<configuration><crm_config>{}</crm_config><nodes><node id='1' uname='n1'>{}</node></nodes><resources>\
         <primitive id='vm' class='ocf' provider='heartbeat' type='VirtualDomain'>{}{}</primitive>\
         <primitive id='gw' class='ocf' provider='pacemaker' type='ping'>{}{}{}</primitive>\
         <clone id='k'><primitive id='copy' class='systemd' type='copy'>{}</primitive></clone></resources></configuration>",
        pairs("cluster_property_set", "placement-strategy", "utilization"),
        parameter("site", "east"),
        parameter("config", "/vm.xml"),
        parameter("autoset_utilization_cpu", "true"),
        parameter("host_list", &hosts),
        parameter("dampen", "5s"),
        pairs("meta_attributes", "target-role", "Stopped"),
        pairs("utilization", "cpu", "1"),
    );
    let import = import(&cib);
    for (line, reason) in [
        ("node", "failover domains: site"),
        ("primitive vm", "can be migrated"),
        ("primitive vm", "no effect: autoset_utilization_cpu"),
        ("primitive gw", "no effect: dampen"),
        ("primitive gw", "was stopped in Pacemaker"),
        ("primitive gw", "hosts are imported"),
        ("primitive copy", "utilization values of a clone"),
    ] {
        assert_line(&import, line, Changed, reason);
    }
}

#[test]
fn address_that_stops_after_the_demotion_contains_the_promotable_resource() {
    let order = |id: &str, first: &str, then: &str| {
        format!(
            "<rsc_order id='{id}' first='pg-clone' first-action='{first}' then='pg-ip' then-action='{then}' \
             symmetrical='false'/>\n"
        )
    };
    let orders = order("up", "promote", "start") + &order("down", "demote", "stop") + "</constraints>";
    let imported = import(&REPLICAS.replace("</constraints>", &orders));
    assert_values(&imported, &[("rm/service/ip/replicated", "name", &["pg"])]);
    assert_line(&imported, "rsc_order up", Changed, "before the instance is promoted");
    assert_eq!(not_started(&imported), ["batch", "site", "old"]);
}

#[test]
fn clone_keeps_its_order_its_colocation_with_another_clone_and_its_link_rule() {
    let monitor = primitive("link", "ethmonitor", &[("interface", "ib0")]);
    let clones = format!("<clone id='l'>{monitor}</clone><clone id='m'>{}</clone>", dummy("pool"));
    let import = import(&small_with(
        &clones,
        "<rsc_order first='a' then='m'/><rsc_colocation rsc='m' with-rsc='k' score='INFINITY'/>\
         <rsc_location rsc='m' node='n3' score='-INFINITY'/><rsc_order id='x' first='l' then='k'/>\
         <rsc_location rsc='k'><rule score='-INFINITY' boolean-op='or'>\
         <expression attribute='ethmonitor-ib0' operation='not_defined'/>\
         <expression attribute='ethmonitor-ib0' operation='eq' value='0'/></rule></rsc_location>",
    ));
    assert_whole(&import);
    assert_values(
        &import,
        &[
            ("rm/service", "name", &["a", "b", "c", "copy", "link", "pool"]),
            ("rm/service", "depend", &["", "", "", "service:link", "", "service:a"]),
            ("rm/service", "needs", &["", "", "", "", "", "service:copy"]),
            ("rm/service/require", "at_least", &["1"]),
        ],
    );
    assert_line(&import, "rsc_order x", Changed, "only one instance of link");
}

#[test]
fn stop_after_the_start_of_an_avoided_resource_is_part_of_apart() {
    let import = small(
        "<rsc_order id='x' first='a' then='b' then-action='stop' symmetrical='false'/>\
         <rsc_colocation rsc='b' with-rsc='a' score='-5000'/>",
    );
    assert_whole(&import);
    assert_values(&import, &[("rm/apart", "services", &["service:a, service:b"]), ("rm/apart", "always", &[""])]);
    assert_line(&import, "rsc_order x", Translated, "when a moves to the node of b, it starts there first");
}

#[test]
fn cloned_volume_group_is_shared_only_with_clvmd() {
    let group = format!("<clone id='v'>{}</clone>", primitive("vg", "LVM", &[("volgrpname", "data")]));
    assert_line(&import(&small_with(&group, "")), "primitive vg", NotTranslated, "several nodes");
    let locked = import(&small_with(&format!("{group}<clone id='w'>{}</clone>", primitive("locks", "clvm", &[])), ""));
    assert_whole(&locked);
    assert_values(&locked, &[("rm/service/ocf", "activation_mode", &["", "", "", "", "shared", ""])]);
}

#[test]
fn disks_and_ping_hosts_that_the_cib_lacks_are_asked_for() {
    let rule = "<rsc_location rsc='a'><rule score='-INFINITY'><expression attribute='pingd' operation='not_defined'/>\
                </rule></rsc_location>";
    let cib = small_with(&(primitive("pill", "fence_sbd", &[]) + &primitive("ilo", "fence_ilo4", &[])), rule);
    let open = import(&cib);
    assert_line(&open, "primitive pill", NotTranslated, "disks");
    assert_line(&open, "primitive ilo", Changed, "no parameters");
    assert_eq!(not_started(&open), ["a"]);
    let answers = answers(&[("sbd-disks", "\"/dev/sdb;/dev/sdc\""), ("ping-hosts", "192.0.2.1, 192.0.2.2")]);
    let answered = pacemaker::import(&Input { answers, ..input(&cib, "") });
    assert_whole(&answered);
    assert_values(
        &answered,
        &[
            ("fencedevices/fencedevice", "devices", &["/dev/sdb,/dev/sdc"]),
            ("rm/connectivity/target", "address", &["192.0.2.1,192.0.2.2"]),
            ("rm/service", "targets", &["pingd", "none", "none", ""]),
        ],
    );
}

#[test]
fn current_name_of_an_option_wins_over_the_old_one_in_any_order() {
    let pair = |name: &str, value: &str| format!("<nvpair name='{name}' value='{value}'/>");
    let (old, new) = (pair("stonith-enabled", "false"), pair("fencing-enabled", "true"));
    let roles = pair("target-role", "Started") + &pair("target_role", "Stopped");
    let last = dummy("d").replace("/>", &format!("><meta_attributes>{roles}</meta_attributes></primitive>"));
    for pairs in [format!("{old}{new}"), format!("{new}{old}")] {
        let set = format!("<crm_config><cluster_property_set>{pairs}</cluster_property_set></crm_config><nodes>");
        let import = import(&small_with(&last, "").replace("<nodes>", &set));
        assert_values(&import, &[("rm/service[@name='a']", "hardrecovery", &["1"])]);
        assert_line(&import, "property stonith-enabled", Translated, "no effect in Pacemaker either");
        assert_whole(&import);
    }
}

#[test]
fn parameter_with_a_hyphen_is_kept() {
    let import = import(&small_with(&primitive("app", "shop", &[("base-url", "a"), ("log.level", "b")]), ""));
    assert!(conf(&import).contains(r#"base-url="a" log.level="b" type="shop""#), "{}", conf(&import));
    assert_whole(&import);
}

#[test]
fn parameter_that_a_known_agent_cannot_read_is_left_out_and_its_resource_stays() {
    let address = primitive("vip", "IPaddr2", &[("ip", "192.0.2.80"), ("migration-threshold", "2")]);
    let import = import(&small_with(&address, ""));
    assert_values(&import, &[("rm/service/ip", "address", &["192.0.2.80"])]);
    assert_line(&import, "primitive vip", Changed, "cannot read their names: migration-threshold");
    assert_whole(&import);
}

#[test]
fn template_that_a_set_names_still_gives_its_values() {
    let more = "<template id='t' class='ocf' provider='heartbeat' type='Dummy'/><primitive id='d' template='t'/>";
    let set =
        "<rsc_location id='l' node='n1' score='5'><resource_set><resource_ref id='t'/></resource_set></rsc_location>";
    assert_whole(&import(&small_with(more, set)));
}

/// `count` resources from a template with a parameter of this size.
fn from_template(count: usize, bytes: usize, constraints: &str) -> String {
    let template = primitive("t", "Dummy", &[("fake", &"x".repeat(bytes))]).replace("primitive", "template");
    let users = String::from_iter((0..count).map(|number| format!("<primitive id='r{number}' template='t'/>")));
    small_with(&(template + &users), constraints)
}

#[test]
fn what_would_expand_beyond_cluster_conf_is_refused() {
    let large =
        format!("<meta_attributes><nvpair name='description' value='{}'/></meta_attributes>", "x".repeat(50_000));
    let defaults = format!("<rsc_defaults>{large}</rsc_defaults><nodes>");
    let apart = "<rsc_colocation id='x' rsc='t' with-rsc='t' score='-INFINITY'/>";
    for (cib, rule, text) in [
        (from_template(490, 900_000, ""), "too-large", "larger than 1024 KiB"),
        (from_template(490, 1, "").replace("<nodes>", &defaults), "too-large", "larger than 1024 KiB"),
        (from_template(490, 3_000, ""), "not-created", "larger than 1024 KiB"),
        (from_template(490, 1, apart), "too-many-constraints", "too many constraints"),
    ] {
        let import = import(&cib);
        assert!(import.blocker().is_some_and(|it| it.rule == rule && it.text.contains(text)), "{:?}", rules(&import));
        assert!(import.document.is_none());
    }
}

/// Quadratic growth would give 100. The best of several runs is compared, because other tests run beside it.
#[test]
fn time_grows_with_the_number_of_resources() {
    let time = |count: usize| {
        let rules = (1..count).map(|number| {
            let (own, other) = (format!("r{number}"), format!("r{}", number - 1));
            format!(
                "<rsc_location id='l{own}' rsc='{own}' node='n1' score='5'/>\
                 <rsc_order id='o{own}' first='{other}' then='{own}' kind='Optional'/>\
                 <rsc_colocation id='c{own}' rsc='{own}' with-rsc='{other}' score='-5'/>"
            )
        });
        let cib = from_template(count, 10, &String::from_iter(rules));
        // Both sizes run equally long, so that a busy machine slows them alike.
        let run = |_| {
            let begun = std::time::Instant::now();
            (0..490 / count).for_each(|_| assert_eq!(import(&cib).groups.len(), count + 4));
            begun.elapsed().as_secs_f64()
        };
        (0..3).map(run).fold(f64::MAX, f64::min)
    };
    let growth = 10.0 * time(490) / time(49);
    assert!(growth < 40.0, "{growth}");
}
