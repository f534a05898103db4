//! Import of Heartbeat's files: four published configurations with their mistakes, groups of all kinds, and random
//! files.

use std::path::Path;
use std::time::Duration;

use imports::heartbeat::{Folder, GROUPS_MAX, RESOURCES_MAX, import};
use imports::report::Outcome;
use imports::{BYTES_MAX, Import};
use model::conf::services::ldirectord;
use model::conf::types::{Conf, Resource};
use model::conf::{LoadedConf, load};

use crate::size::worked;

fn folder(name: &str) -> Folder {
    let read = |file: &str| {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/heartbeat").join(name).join(file);
        Some(std::fs::read_to_string(path).unwrap())
    };
    let (ha_cf, authkeys, haresources) = (read("ha.cf"), read("authkeys"), read("haresources"));
    Folder { ha_cf, authkeys, authkeys_mode: Some(0o600), haresources, ..Folder::default() }
}

/// Two nodes and these groups.
fn with_groups(haresources: &str) -> Folder {
    let ha_cf = "node a b\nbcast eth0\nauto_failback on\ndeadtime 30\ninitdead 60\n";
    Folder { ha_cf: Some(ha_cf.to_owned()), haresources: Some(haresources.to_owned()), ..Folder::default() }
}

fn loaded(import: &Import) -> LoadedConf {
    load(&import.document.as_ref().unwrap().print())
}

/// The configuration, which must have no errors.
fn conf(import: &Import) -> Conf {
    loaded(import).accept().unwrap()
}

fn mistakes(import: &Import) -> Vec<String> {
    import.report.mistakes.iter().map(|mistake| format!("{} {}", mistake.place, mistake.rule)).collect()
}

fn questions(import: &Import) -> Vec<String> {
    // That offer has its tests in the crate `imports`.
    let questions = import.report.questions.iter().filter(|question| question.rule != "without-fencing");
    questions.map(|question| format!("{} {}", question.place, question.rule)).collect()
}

/// `service:web home-a: ip:10.0.0.1 > systemd:nginx`, in the order in which the resources start.
fn services(conf: &Conf) -> Vec<String> {
    fn chain(resources: &[Resource], names: &mut Vec<String>) {
        for resource in resources {
            names.push(resource.name.0.clone());
            chain(&resource.children, names);
        }
    }
    let draw = |service: &model::conf::types::Service| {
        let mut names = Vec::new();
        chain(&service.tree, &mut names);
        let domain = service.domain.as_ref().map_or("anywhere", |domain| domain.as_str());
        let by_hand = if service.autostart { "" } else { " (by hand)" };
        format!("{} {domain}{by_hand}: {}", service.name, names.join(" > "))
    };
    conf.services.iter().map(draw).collect()
}

fn domains(conf: &Conf) -> Vec<String> {
    let draw = |domain: &model::conf::types::Domain| {
        let nodes: Vec<String> = domain.nodes.iter().map(|(node, priority)| format!("{node}={priority}")).collect();
        assert!(domain.ordered && domain.restricted);
        format!("{} {}{}", domain.name, nodes.join(" "), if domain.nofailback { " nofailback" } else { "" })
    };
    conf.domains.iter().map(draw).collect()
}

/// Token, interval and timeout of the link, delay before a missing node is fenced.
fn times(conf: &Conf) -> (u64, Option<u64>, Option<u64>, Option<u64>) {
    let link = &conf.totem.links[0];
    (conf.totem.token_ms, link.ping_interval_ms, link.ping_timeout_ms, conf.fence_daemon.post_join_delay_s)
}

#[test]
fn a_pair_for_mysql_with_one_unicast_line() {
    let import = import(&folder("mysql"));
    let expected = [
        "ha.cf:9 directive-unknown",
        "ha.cf:12 ucast-one-way",
        "ha.cf:13 setting-late",
        "ha.cf:22 directive-unknown",
        "ha.cf:23 directive-unknown",
        "ha.cf:25 directive-unknown",
        "authkeys:2 key-weak",
        "haresources:1 label-dropped",
    ];
    assert_eq!(mistakes(&import), expected);
    let expected = [
        "ha.cf fencing",
        "ha.cf:7 lone-start",
        "ha.cf:12 second-link",
        "ha.cf:17 ping",
        "haresources interface-name",
        "haresources:1 resource",
        "haresources:1 unit-name",
        "haresources:1 resource",
    ];
    assert_eq!(questions(&import), expected);
    let conf = conf(&import);
    assert_eq!(conf.nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>(), ["ha1", "ha2"]);
    assert!(conf.cman.two_node);
    assert_eq!(times(&conf), (9090, Some(2000), Some(4545), Some(120)));
    assert_eq!(conf.logging.all.syslog_facility.as_deref(), Some("local0"));
    assert_eq!(domains(&conf), ["home-ha1 ha1=1 ha2=2 nofailback"]);
    let service = "service:grp-192.168.0.4 home-ha1: ip:192.168.0.4/24 > systemd:mariadb > systemd:keepalived";
    assert_eq!(services(&conf), [service]);
    assert_eq!(conf.services[0].tree[0].attributes["prefer_interface"], "eth0");
}

#[test]
fn a_pair_for_nginx_whose_node_names_are_wrong() {
    let mut folder = folder("nginx");
    let as_it_is = import(&folder);
    let others = ["ha.cf:9 slash-comment", "ha.cf:9 ucast-one-way", "ha.cf:13 slash-comment"];
    let expected = [&others[..], &["haresources:1 node-unknown", "haresources:1 prefix-missing"]].concat();
    assert_eq!(mistakes(&as_it_is), expected);
    assert!(as_it_is.report.has_errors());
    assert_eq!(
        services(&conf(&as_it_is)),
        ["service:grp-192.168.122.100 anywhere (by hand): ip:192.168.122.100 > systemd:nginx"]
    );

    folder.renamed = [("master", "web1"), ("slave", "web2")].map(|(old, new)| (old.to_owned(), new.to_owned())).into();
    let renamed = import(&folder);
    assert_eq!(mistakes(&renamed), [&others[..], &["haresources:1 prefix-missing"]].concat());
    assert!(!renamed.report.has_errors());
    let expected = ["ha.cf fencing", "ha.cf:7 lone-start", "ha.cf:9 second-link", "haresources interface-name"];
    assert_eq!(questions(&renamed), expected);
    let conf = conf(&renamed);
    assert_eq!(times(&conf), (13_636, Some(2000), Some(6818), Some(60)));
    assert_eq!(targets(&conf), "move after 30000 + 4000 ms: 192.168.122.1 [192.168.122.1]");
    assert_eq!(domains(&conf), ["home-web1 web1=1 web2=2"]);
    assert_eq!(services(&conf), ["service:grp-192.168.122.100 home-web1: ip:192.168.122.100 > systemd:nginx"]);
}

#[test]
fn a_home_that_ha_cf_does_not_name_can_be_renamed() {
    let names = [("master", "n1"), ("slave", "n2"), ("web1", "n1")];
    let mut folder = folder("nginx");
    folder.renamed = names.map(|(old, new)| (old.to_owned(), new.to_owned())).into();
    let renamed = import(&folder);
    assert!(!renamed.report.has_errors(), "{:?}", renamed.report.mistakes);
    assert_eq!(services(&conf(&renamed)), ["service:grp-192.168.122.100 home-n1: ip:192.168.122.100 > systemd:nginx"]);
    folder.renamed = [("web9".to_owned(), "n1".to_owned())].into();
    assert!(mistakes(&import(&folder)).contains(&"ha.cf node-unknown".to_owned()));
}

#[test]
fn a_pair_with_a_serial_cable() {
    let import = import(&folder("serial"));
    let expected = ["ha.cf failback-missing", "ha.cf:4 setting-late", "ha.cf:9 setting-late", "authkeys:2 key-words"];
    assert_eq!(mistakes(&import), expected);
    let expected = ["ha.cf fencing", "ha.cf:3 second-link", "ha.cf:7 lone-start", "haresources:1 unit-name"];
    assert_eq!(questions(&import), expected);
    let conf = conf(&import);
    assert_eq!(times(&conf), (2272, Some(568), Some(1136), Some(30)));
    assert_eq!(domains(&conf), ["home-ha1.bogus.sh.cn ha1.bogus.sh.cn=1 ha2.bogus.sh.cn=2"]);
    assert_eq!(services(&conf), ["service:grp-192.168.2.3 home-ha1.bogus.sh.cn: ip:192.168.2.3 > systemd:apache2"]);
}

#[test]
fn nodes_that_get_new_names_keep_their_services() {
    let mut folder = folder("serial");
    let names = [("ha1.bogus.sh.cn", "web1"), ("ha2.bogus.sh.cn", "web2")];
    folder.renamed = names.map(|(old, new)| (old.to_owned(), new.to_owned())).into();
    let import = import(&folder);
    assert!(!import.report.has_errors(), "{:?}", import.report.mistakes);
    let conf = conf(&import);
    assert_eq!(domains(&conf), ["home-web1 web1=1 web2=2"]);
    assert_eq!(services(&conf), ["service:grp-192.168.2.3 home-web1: ip:192.168.2.3 > systemd:apache2"]);
}

#[test]
fn a_pair_of_directors() {
    let import = import(&folder("directors"));
    assert_eq!(mistakes(&import), Vec::<String>::new());
    let expected = [
        "ha.cf fencing",
        "ha.cf lone-start",
        "ha.cf:4 second-link",
        "ha.cf:8 ping",
        "haresources interface-name",
        "haresources:1 resource",
    ];
    assert_eq!(questions(&import), expected);
    let conf = conf(&import);
    assert_eq!(times(&conf), (13_636, Some(2000), Some(6818), Some(30)));
    assert_eq!(targets(&conf), "watch after 30000 + 4000 ms: 192.168.1.1 [192.168.1.1]");
    assert_eq!(domains(&conf), ["home-node1 node1=1 node2=2"]);
    let service = "service:grp-192.168.1.200 home-node1: ip:192.168.1.200/24 > ip:192.168.2.200/24 > ocf:ldirectord";
    assert_eq!(services(&conf), [service]);
}

/// The connectivity targets that services follow, and their timeout.
fn targets(conf: &Conf) -> String {
    let rules = &conf.connectivity;
    let targets = rules.targets.iter().map(|target| format!("{} {:?}", target.name, target.addresses));
    let action = if rules.moves_services { "move" } else { "watch" };
    format!("{action} after {} + {} ms: {}", rules.lost_after_ms, rules.hold_ms, targets.collect::<Vec<_>>().join(", "))
}

#[test]
fn each_line_that_says_something_has_its_fate() {
    let import = import(&folder("mysql"));
    let fates: Vec<String> =
        import.report.lines.iter().map(|line| format!("{} {}", line.place, line.outcome.name())).collect();
    let of_ha_cf = [
        (2, "dropped"),
        (3, "used"),
        (4, "translated"),
        (5, "dropped"),
        (6, "translated"),
        (7, "translated"),
        (9, "dropped"),
        (12, "translated"),
        (13, "dropped"),
        (14, "translated"),
        (15, "used"),
        (16, "used"),
        (17, "translated"),
        (18, "dropped"),
        (19, "translated"),
        (22, "dropped"),
        (23, "dropped"),
        (25, "dropped"),
    ];
    let expected: Vec<String> = of_ha_cf.iter().map(|(line, fate)| format!("ha.cf:{line} {fate}")).collect();
    let others = ["authkeys:1 translated", "authkeys:2 dropped", "haresources:1 translated"].map(str::to_owned);
    assert_eq!(fates, [&expected[..], &others].concat());
}

#[test]
fn groups_start_their_resources_from_left_to_right() {
    let haresources = "a 10.0.0.1/24 LVM::data Filesystem::/dev/data/web::/srv/www::ext4::noatime MailTo::root::web nginx\n\
                       b IPaddr2::10.0.0.2/24/eth0 SendArp::10.0.0.2/eth0 postfix\n\
                       b apache::/etc/apache2/b.conf\n";
    let import = import(&with_groups(haresources));
    let conf = conf(&import);
    assert_eq!(domains(&conf), ["home-a a=1 b=2", "home-b b=1 a=2"]);
    let expected = [
        "service:grp-10.0.0.1 home-a: ip:10.0.0.1/24 > lvm:data > fs:srv-www > ocf:MailTo > systemd:nginx",
        "service:grp-10.0.0.2 home-b: ip:10.0.0.2/24 > systemd:postfix",
        "service:grp-apache-etc-apache2-b.conf home-b: apache:apache",
    ];
    assert_eq!(services(&conf), expected);
    assert_eq!(mistakes(&import), ["haresources:2 resource-dropped"]);
    let file_system = &conf.services[0].tree[0].children[0].children[0].attributes;
    let expected = [
        ("device", "/dev/data/web"),
        ("force_unmount", "1"),
        ("fstype", "ext4"),
        ("mountpoint", "/srv/www"),
        ("name", "srv-www"),
        ("options", "noatime"),
        ("self_fence", "1"),
    ];
    assert_eq!(file_system.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect::<Vec<_>>(), expected);
}

#[test]
fn a_program_can_be_in_two_groups_but_an_address_cannot() {
    let import = import(&with_groups("a 10.0.0.1 httpd\nb 10.0.0.2 httpd\nb 10.0.0.1 nginx\n"));
    let expected = [
        "service:grp-10.0.0.1 home-a: ip:10.0.0.1 > systemd:apache2",
        "service:grp-10.0.0.2 home-b: ip:10.0.0.2 > systemd:apache2",
        "service:grp-10.0.0.1-2 home-b (by hand): systemd:nginx",
    ];
    assert_eq!(services(&conf(&import)), expected);
    assert_eq!(mistakes(&import), ["haresources:3 resource-shared"]);
    assert!(questions(&import).contains(&"haresources:2 program-shared".to_owned()));
}

#[test]
fn a_group_that_lacks_something_does_not_start_by_itself() {
    for (group, rule) in [
        ("a drbdupper::r0 Filesystem::/dev/drbd0::/srv::ext4", "haresources:1 resource-missing"),
        ("a 10.0.0.1 backup::daily", "haresources:1 resource-missing"),
        ("a Filesystem::/dev/sdb1", "haresources:1 resource-missing"),
    ] {
        let import = import(&with_groups(group));
        assert!(!import.report.has_errors(), "{group}");
        assert!(questions(&import).contains(&rule.to_owned()), "{group}: {:?}", questions(&import));
        assert!(!conf(&import).services[0].autostart, "{group}");
    }
    for (group, rule) in [
        ("c 10.0.0.1", "haresources:1 node-unknown"),
        ("a # only a node", "haresources:1 group-empty"),
        ("a 10.0.0.1 Filesystem::/dev/sdb1::data", "haresources:1 mount-point-relative"),
        ("a 10.0.0.300", "haresources:1 address-invalid"),
        ("a 1.2.3.4.5", "haresources:1 address-invalid"),
        ("a IPaddr:10.0.0.1", "haresources:1 script-invalid"),
    ] {
        let import = import(&with_groups(group));
        assert!(mistakes(&import).contains(&rule.to_owned()), "{group}: {:?}", mistakes(&import));
        assert!(import.report.has_errors() && !conf(&import).services[0].autostart, "{group}");
    }
}

#[test]
fn drbddisk_becomes_a_drbd_resource_with_what_needs_it_inside() {
    let import = import(&with_groups("a drbddisk::r0 Filesystem::/dev/drbd0::/srv::ext4"));
    let conf = conf(&import);
    let drbd = &conf.services[0].tree[0];
    assert_eq!((drbd.kind.as_str(), drbd.attributes["resource"].as_str()), ("drbd", "r0"));
    assert_eq!(drbd.children[0].kind, "fs");
    assert!(conf.services[0].autostart && questions(&import).contains(&"haresources:1 resource".to_owned()));
}

#[test]
fn a_shipped_script_is_found_whatever_its_capitals() {
    let import = import(&with_groups("a IPAddr::10.0.0.1/24/eth0 filesystem::/dev/sdb1::/srv xinetd"));
    assert_eq!(mistakes(&import), ["haresources:1 script-case", "haresources:1 script-case"]);
    let expected = ["service:grp-10.0.0.1 home-a: ip:10.0.0.1/24 > fs:srv > systemd:xinetd"];
    assert_eq!(services(&conf(&import)), expected);
    let own = Folder { scripts: vec!["mailto".to_owned()], ..with_groups("a mailto::root") };
    assert_eq!(mistakes(&imports::heartbeat::import(&own)), Vec::<String>::new());
}

#[test]
fn scripts_of_the_folder_win_over_units() {
    let import = import(&Folder { scripts: vec!["nginx".to_owned()], ..with_groups("a nginx") });
    let conf = conf(&import);
    assert_eq!(services(&conf), ["service:grp-nginx home-a: script:nginx"]);
    assert_eq!(conf.services[0].tree[0].attributes["file"], "/etc/ha.d/resource.d/nginx");
}

#[test]
fn a_script_that_nobody_may_execute_is_named() {
    let names = || vec!["backup".to_owned()];
    let import = import(&Folder { scripts: names(), idle_scripts: names(), ..with_groups("a backup") });
    assert_eq!(mistakes(&import), ["haresources:1 script-permission"]);
    assert_eq!(services(&conf(&import)), ["service:grp-backup home-a: script:backup"]);
}

#[test]
fn a_group_is_named_after_its_address_wherever_that_stands() {
    let import = import(&with_groups("a MailTo::root drbddisk::r0 IPaddr::10.0.0.1/24 mysql\nb iptables"));
    let names: Vec<String> = conf(&import).services.iter().map(|service| service.name.to_string()).collect();
    assert_eq!(names, ["service:grp-10.0.0.1", "service:grp-iptables"]);
    let about_tables = import.report.questions.iter().filter(|question| question.text.contains("InnoDB"));
    assert_eq!(about_tables.count(), 1, "mysql is the same server as mysqld");
}

/// The rule IDs of errors and questions about links and ping nodes, and the outcome of the last line.
fn about_network(ha_cf: &str) -> (Vec<String>, String) {
    let mut folder = with_groups("a 10.0.0.1");
    folder.ha_cf = Some(format!("node a b\nauto_failback on\n{ha_cf}"));
    let import = import(&folder);
    let all = [mistakes(&import), questions(&import)].concat();
    let known = ["ha.cf fencing", "ha.cf lone-start"];
    let fate = import.report.lines.iter().rfind(|line| line.place.to_string().starts_with("ha.cf")).unwrap();
    (all.into_iter().filter(|one| !known.contains(&one.as_str())).collect(), fate.outcome.name().to_owned())
}

#[test]
fn a_broadcast_reaches_the_node_that_has_no_unicast_line() {
    let table: [(&str, &[&str]); 4] = [
        ("ucast eth0 10.0.0.2", &["ha.cf:3 ucast-one-way", "ha.cf:3 second-link"]),
        ("ucast eth0 10.0.0.2\nbcast eth0", &["ha.cf:3 second-link"]),
        ("ucast eth0 10.0.0.2\nudp eth1", &["ha.cf:4 second-link"]),
        ("ucast eth0 10.0.0.2\nucast eth0 10.0.0.3", &["ha.cf:3 second-link"]),
    ];
    for (ha_cf, expected) in table {
        assert_eq!(about_network(ha_cf).0, expected, "{ha_cf}");
    }
}

#[test]
fn ipfail_and_ping_nodes_are_explained_as_they_worked() {
    const IPFAIL: &str = "respawn hacluster /usr/lib/heartbeat/ipfail";
    let table: [(&str, &[&str], &str); 5] = [
        (IPFAIL, &[], "dropped"),
        ("ping 10.0.0.254\nrespawn hacluster /usr/lib/heartbeat/ipfail", &[], "translated"),
        (
            "auto_failback legacy\nping 10.0.0.254\nrespawn hacluster /usr/lib/heartbeat/ipfail",
            &["ha.cf:5 ping"],
            "dropped",
        ),
        ("ping gateway", &["ha.cf:4 ping-address"], "dropped"),
        ("ping gateway 10.0.0.254", &["ha.cf:4 ping-address", "ha.cf:4 ping"], "translated"),
    ];
    for (ha_cf, expected, fate) in table {
        let (mut found, last) = about_network(&format!("bcast eth0\n{ha_cf}"));
        found.retain(|one| !one.ends_with("second-link"));
        assert_eq!((found, last.as_str()), (expected.iter().map(|one| (*one).to_owned()).collect(), fate), "{ha_cf}");
    }
}

#[test]
fn an_address_must_be_free_and_in_the_network_of_its_interface() {
    let mut folder = with_groups("a 10.0.0.2/24/eth0\na 10.0.9.1/24/eth0\na 10.0.0.9/24/eth0\na 10.0.9.2/32/eth0");
    folder.ha_cf = Some("node a b\nucast eth0 10.0.0.1\nucast eth0 10.0.0.2\nauto_failback on".to_owned());
    assert_eq!(mistakes(&import(&folder)), ["haresources:1 address-taken", "haresources:2 address-subnet"]);
}

#[test]
fn files_that_do_not_describe_the_cluster_are_refused() {
    for (line, rule) in [
        ("crm on", "cib.xml file-missing"),
        ("crm respawn", "cib.xml file-missing"),
        ("autojoin any", "ha.cf:2 autojoin"),
    ] {
        let mut folder = with_groups("a 10.0.0.1");
        folder.ha_cf = Some(format!("node a b\n{line}\nbcast eth0\nauto_failback on"));
        let import = import(&folder);
        assert_eq!(mistakes(&import), [rule]);
        assert_eq!(conf(&import).services.is_empty(), line.starts_with("crm"), "{line}");
    }
    let nothing = import(&Folder::default());
    assert!(nothing.document.is_none() && nothing.report.has_errors());
}

#[test]
fn with_crm_on_the_groups_come_from_cib_xml() {
    let cib = r##"<cib epoch="7">
  <configuration>
    <crm_config><cluster_property_set id="options"><attributes>
      <nvpair id="stay" name="default-resource-stickiness" value="INFINITY"/>
    </attributes></cluster_property_set></crm_config>
    <nodes/>
    <resources>
      <group id="group_1">
        <primitive id="ip_1" class="ocf" provider="heartbeat" type="IPaddr">
          <operations><op id="ip_1_mon" name="monitor" interval="5s" timeout="5s"/></operations>
          <instance_attributes id="ip_1_attributes"><attributes>
            <nvpair id="ip_1_0" name="ip" value="10.0.0.1"/>
            <nvpair id="ip_1_1" name="cidr_netmask" value="24"/>
            <nvpair id="ip_1_2" name="nic" value="eth0"/>
          </attributes></instance_attributes>
        </primitive>
        <primitive id="fs_2" class="ocf" provider="heartbeat" type="Filesystem">
          <instance_attributes id="fs_2_attributes"><attributes>
            <nvpair id="fs_2_0" name="directory" value="/srv"/>
            <nvpair id="fs_2_1" name="device" value="/dev/sdb1"/>
            <nvpair id="fs_2_2" name="target_role" value="started"/>
          </attributes></instance_attributes>
        </primitive>
        <primitive id="web_3" class="lsb" provider="heartbeat" type="nginx"/>
      </group>
      <primitive id="db" class="ocf" provider="heartbeat" type="mysql">
        <instance_attributes id="db_a"><nvpair id="db_0" name="datadir" value="/srv/db"/></instance_attributes>
      </primitive>
      <clone id="everywhere"><primitive id="d" class="lsb" type="d"/></clone>
    </resources>
    <constraints>
      <rsc_location id="home" rsc="group_1"><rule id="r" score="100">
        <expression id="e" attribute="#uname" operation="eq" value="B"/>
      </rule></rsc_location>
      <rsc_order id="first" from="db" type="after" to="group_1"/>
    </constraints>
  </configuration>
</cib>
"##;
    let mut folder = Folder { cib: Some(cib.to_owned()), ..with_groups("a 10.0.0.9") };
    folder.ha_cf = Some("node a b\ncrm on\nbcast eth0".to_owned());
    let import = import(&folder);
    assert_eq!(mistakes(&import), ["cib.xml:29 clone"]);
    assert!(questions(&import).contains(&"cib.xml:35 constraint".to_owned()), "{:?}", questions(&import));
    let conf = conf(&import);
    assert_eq!(domains(&conf), ["home-b b=1 a=2 nofailback"]);
    let expected = [
        "service:grp-10.0.0.1 home-b: ip:10.0.0.1/24 > fs:srv > systemd:nginx",
        "service:grp-ocf-heartbeat-mysql anywhere: ocf:mysql",
    ];
    assert_eq!(services(&conf), expected);
    assert_eq!(conf.services[1].tree[0].attributes["datadir"], "/srv/db");
}

#[test]
fn passwords_of_fence_devices_are_not_shown() {
    let mut folder = with_groups("a 10.0.0.1");
    folder.ha_cf = Some("node a b\nbcast eth0\nstonith_host * external/ipmi b 10.0.0.9 admin geheim lan".to_owned());
    let import = import(&folder);
    assert!(!format!("{:?}", import.report).contains("geheim"));
    let question = import.report.questions.iter().find(|question| question.rule == "fencing").unwrap();
    assert_eq!(&*question.text, "How should the new cluster power off a failed node? ha.cf has no fence device for a.");
}

/// A small seeded generator, so that files are reproducible.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 >> 33).unwrap() % end
    }

    fn pick<'w>(&mut self, words: &[&'w str]) -> &'w str {
        words[self.below(words.len())]
    }

    fn text(&mut self, starts: &[&str], words: &[&str]) -> String {
        let mut text = String::new();
        for _ in 0..self.below(12) {
            text.push_str(self.pick(starts));
            for _ in 0..self.below(6) {
                text.push_str(self.pick(&[" ", " ", " ", "\t", ",", "::", "/", "\u{3000}", ""]));
                text.push_str(self.pick(words));
            }
            text.push_str(self.pick(&["\n", "\n", "\n", "\r\n", " \\\n", "\\\n", " # x\n", ""]));
        }
        text
    }
}

const DIRECTIVES: &[&str] = &[
    "node a b",
    "node",
    "keepalive",
    "deadtime",
    "initdead",
    "warntime",
    "ucast eth0",
    "bcast",
    "mcast",
    "serial",
    "udpport",
    "auto_failback",
    "ping",
    "ping_group",
    "respawn hacluster",
    "stonith_host",
    "stonith_host * external/ipmi a",
    "cluster",
    "crm",
    "logfacility",
    "watchdog",
    "\u{feff}node a",
    "NODE",
    "＃",
    "cluster <&\">",
];
const VALUES: &[&str] = &[
    "a",
    "b",
    "A",
    "1",
    "0.5",
    "500ms",
    "99999999999999999999",
    "off",
    "on",
    "eth0",
    "10.0.0.1",
    "2001:db8::1",
    "local0",
    "/usr/lib/heartbeat/ipfail",
    "//x",
    "“b”",
    "中文",
    "\u{0}",
    "<",
    "*",
    "ssh",
];
const GROUPS: &[&str] =
    &["a", "b", "A", "c", "", "a 10.0.0.1", "b IPaddr::10.0.0.2/24/eth0", "//", "#", "a Filesystem"];
const RESOURCES: &[&str] = &[
    "httpd",
    "nginx",
    "10.0.0.1",
    "10.0.0.1/24/eth0:1",
    "1.2.3.4.5",
    "IPaddr",
    "IPv6addr",
    "2001:db8::1",
    "Filesystem",
    "/dev/sdb1",
    "/srv",
    "ext4",
    "drbddisk",
    "db2",
    "apache",
    "OCF",
    "Delay",
    "MailTo",
    "a<b&c",
    "中",
    "\u{1}",
    "{",
    "::",
    "own",
];

#[test]
fn random_files_give_a_valid_configuration_or_a_reason() {
    for seed in 1..=1500_u64 {
        let mut random = Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let folder = Folder {
            ha_cf: Some(random.text(DIRECTIVES, VALUES)),
            authkeys: Some(random.text(&["auth 1", "1 crc", "1 sha1", "auth", "x"], VALUES)),
            authkeys_mode: Some(0o644),
            haresources: Some(random.text(GROUPS, RESOURCES)),
            scripts: vec!["own".to_owned()],
            ..Folder::default()
        };
        let import = import(&folder);
        let is_valid = import.document.is_some() && !loaded(&import).has_errors();
        assert!(is_valid || import.report.has_errors(), "seed {seed}: {folder:#?}");
        let was_explained = |rule: &str| import.report.mistakes.iter().any(|mistake| mistake.rule == rule);
        assert_eq!(
            import.document.is_none(),
            was_explained("nodes-missing") || was_explained("not-created"),
            "seed {seed}"
        );
    }
}

/// Quadratic work on 64 KiB would take minutes.
#[test]
fn the_largest_files_are_read_at_once() {
    let fill = |piece: &str| piece.repeat(BYTES_MAX / piece.len());
    let distinct: String = (0..GROUPS_MAX + 5)
        .map(|group| {
            let resources: String = (0..RESOURCES_MAX).map(|resource| format!(" s{group}x{resource}")).collect();
            format!("a{resources}\n")
        })
        .collect();
    let texts = [
        "a\n",
        "node x,y\n",
        "node ",
        "ucast eth0 10.0.0.1\n",
        "\\\n",
        "a \\\n",
        "a httpd\n",
        "a 10.0.0.1\n",
        "::",
        "“",
        "＃",
        " ",
        "1",
        "1 sha1 k\n",
        "a::",
        ".",
        "1.",
    ];
    for text in texts.map(fill).into_iter().chain([distinct[..distinct.len().min(BYTES_MAX)].to_owned()]) {
        let start = worked();
        import(&Folder { ha_cf: Some(text.clone()), authkeys: Some(text.clone()), ..with_groups(&text) });
        import(&with_groups(&text));
        let shown: String = text.chars().take(20).collect();
        let taken = worked() - start;
        assert!(taken < Duration::from_secs(20), "{shown:?} took {taken:?}");
    }
    let import = import(&with_groups(&"a".repeat(BYTES_MAX + 1)));
    assert_eq!(mistakes(&import), ["haresources file-too-large"]);
}

#[test]
fn outcomes_have_names_for_reports() {
    assert_eq!(
        [Outcome::Used, Outcome::Translated, Outcome::Dropped].map(Outcome::name),
        ["used", "translated", "dropped"]
    );
}

#[test]
fn a_load_balancer_is_imported_with_its_file() {
    let file = include_str!("../fixtures/heartbeat/directors/ldirectord.cf");
    let directors = [("ldirectord.cf".to_owned(), file.to_owned())].into();
    let import = import(&Folder { directors, ..folder("directors") });
    let conf = conf(&import);
    let service = "service:grp-192.168.1.200 home-node1: ip:192.168.1.200/24 > ip:192.168.2.200/24 > lvs:lvs";
    assert_eq!(services(&conf), [service]);
    let of_file = |place: &String| place.starts_with("ldirectord.cf");
    let mistakes: Vec<String> = mistakes(&import).into_iter().filter(of_file).collect();
    let misplaced = [18, 19, 20].map(|line| format!("ldirectord.cf:{line} ldirectord-misplaced"));
    assert_eq!(mistakes, [&["ldirectord.cf:4 ldirectord-comment".to_owned()], &misplaced[..]].concat());
    let asked: Vec<String> = questions(&import).into_iter().filter(|one| one.ends_with("connections")).collect();
    assert_eq!(asked, ["haresources:1 connections"], "it starts last, as before");
    let config = &conf.services[0].tree[0].children[0].children[0].attributes["config"];
    assert_eq!(ldirectord::parse(config).faults, []);
    assert!(config.contains("\nautoreload=yes\n") && config.contains("    scheduler = rr\n    # persistent=600\n"));
}

#[test]
fn control_character_in_the_file_of_a_load_balancer_is_left_out_and_its_line_is_named() {
    let file = include_str!("../fixtures/heartbeat/directors/ldirectord.cf");
    let directors = [("ldirectord.cf".to_owned(), format!("# one\n# two \x1b[A\n{file}"))].into();
    let import = import(&Folder { directors, ..folder("directors") });
    assert!(mistakes(&import).contains(&"ldirectord.cf:2 encoding".to_owned()), "{:?}", mistakes(&import));
    assert!(conf(&import).services[0].tree[0].children[0].children[0].attributes["config"].contains("# two [A\n"));
}

#[test]
fn settings_of_a_load_balancer_are_kept_and_secrets_are_not_shown() {
    let file = "novelty=1\nvirtual=192.0.2.80:3306\n    real=192.0.2.11:3306 masq 5\n    passwd=\"geheim\"\n";
    let directors = [("db.cf".to_owned(), file.to_owned())].into();
    let import = import(&Folder { directors, ..with_groups("a 192.0.2.80 ldirectord::/etc/ha.d/db.cf") });
    assert!(mistakes(&import).contains(&"ldirectord.cf:1 ldirectord-unknown".to_owned()));
    assert!(questions(&import).contains(&"ldirectord.cf quiescent".to_owned()));
    assert!(questions(&import).contains(&"ldirectord.cf:4 ldirectord-password".to_owned()));
    assert!(import.report.lines.iter().all(|line| !line.text.contains("geheim")));
    let config = &conf(&import).services[0].tree[0].children[0].attributes["config"];
    assert_eq!(*config, format!("# {file}"), "the unknown setting is a comment");
}

#[test]
fn a_load_balancer_copied_from_a_web_page_runs() {
    let file = "\u{feff}[web]\r\nautoreload=no\r\nvirtual=192.0.2.80:80\r\n\u{a0}\u{a0}\u{a0}\u{a0}real=192.0.2.11:80\u{a0}masq\r\n\
                \u{a0}\u{a0}\u{a0}\u{a0}request=“ok.html”\r\n    receive=好\r\n";
    let directors = [("ldirectord.cf".to_owned(), file.to_owned())].into();
    let import = import(&Folder { directors, ..with_groups("a ldirectord 192.0.2.80") });
    let expected = "# [web]\nautoreload=no\nvirtual=192.0.2.80:80\n    real=192.0.2.11:80 masq\n    request=\"ok.html\"\n    \
                    receive = \"好\"\n";
    assert_eq!(conf(&import).services[0].tree[0].attributes["config"], expected);
    assert!(!questions(&import).contains(&"haresources:1 connections".to_owned()), "it starts first");
    let fate = import.report.lines.iter().find(|line| line.text == "autoreload = no").unwrap();
    assert_eq!(fate.outcome, Outcome::Dropped);
}

#[test]
fn homes_that_ha_cf_does_not_name_are_found() {
    let homes = imports::heartbeat::unknown_homes("node A b", "a httpd\nWeb1 httpd\nweb1 nginx\nB x");
    assert_eq!(homes, ["web1"]);
}
