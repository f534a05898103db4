//! Import of Heartbeat's files: no argument, line or fence device is lost without a word, in any encoding.

use imports::heartbeat::{Folder, import};
use imports::report::Outcome;
use imports::{Import, decode};
use model::conf::load;

const HA_CF: &str = "node web1 web2\nbcast eth1\nauto_failback off\n";
const DIRECTOR: &str = "virtual=198.51.100.8:443\n    real=198.51.100.21:443 masq -w 7\n    \
    real=198.51.100.22:443 masq 3 \"/up\", \"OK\"\n";

fn folder(more: &str, haresources: &str) -> Folder {
    let directors = [("ldirectord.cf".to_owned(), DIRECTOR.to_owned())].into();
    Folder {
        ha_cf: Some(format!("{HA_CF}{more}")),
        haresources: Some(haresources.into()),
        directors,
        ..Folder::default()
    }
}

fn text(import: &Import) -> String {
    let text = import.document.as_ref().unwrap().print();
    assert!(!load(&text).has_errors(), "{text}");
    text
}

fn mistakes(import: &Import) -> Vec<String> {
    import.report.mistakes.iter().map(|it| format!("{} {}: {}", it.place, it.rule, it.text)).collect()
}

fn fencing_question(import: &Import) -> Option<&str> {
    import.report.questions.iter().find(|question| question.rule == "fencing").map(|question| &*question.text)
}

#[test]
fn real_servers_are_reported_with_the_weight_that_ldirectord_uses() {
    let import = import(&folder("", "web1 198.51.100.8 ldirectord"));
    let servers = import.report.lines.iter().map(|line| line.text.as_str()).filter(|text| text.starts_with("real"));
    let expected = ["real = 198.51.100.21:443 masq 7", "real = 198.51.100.22:443 masq 3 \"/up\", \"OK\""];
    assert_eq!(servers.collect::<Vec<_>>(), expected);
}

#[test]
fn every_argument_is_translated_or_reported() {
    for (resource, translated, reported) in [
        ("IPaddr2::198.51.100.8::26::bond0", "\"198.51.100.8/26\" prefer_interface=\"bond0\"", "198.51.100.8/26/bond0"),
        (
            "Filesystem::/dev/vdb::/srv::xfs::noatime::inode64::ro",
            "options=\"noatime,inode64,ro\"",
            "noatime,inode64,ro",
        ),
        ("LVM::data::logs", "vg_name=\"data\"", "logs"),
        ("Delay::3::4::55", "stopdelay=\"4\"", "55"),
        ("ldirectord::ldirectord.cf::verbose", "<lvs ", "verbose"),
        ("198.51.100.8/24/eth0/198.51.100.127", "\"198.51.100.8/24\"", "198.51.100.127"),
        ("198.51.100.8/24/eth0/198.51.100.255/eth1", "prefer_interface=\"eth0\"", "eth1"),
        ("198.51.100.8/24/eth0,eth1", "\"198.51.100.8/24\"", "eth0,eth1"),
    ] {
        let import = import(&folder("", &format!("web1 {resource}")));
        assert!(text(&import).contains(translated), "{resource}: {}", text(&import));
        let found: Vec<String> = import.report.mistakes.iter().map(|it| format!("{} {}", it.text, it.hint)).collect();
        assert!(found.len() == 1 && found[0].contains(reported), "{resource}: {found:?}");
    }
    let import = import(&folder("cluster shop east", "web1 nginx"));
    assert_eq!(mistakes(&import), ["ha.cf:4 argument-dropped: cluster has values that are not imported: east"]);
}

#[test]
fn parameters_in_cib_xml_without_a_successor_are_reported() {
    let pairs = [("device", "/dev/vdb"), ("directory", "/srv"), ("run_fsck", "force")];
    let pairs = pairs.map(|(name, value)| format!("<nvpair name='{name}' value='{value}'/>")).concat();
    let cib = format!(
        "<cib><configuration><resources><primitive id='fs' class='ocf' type='Filesystem'><instance_attributes>{pairs}\
         </instance_attributes></primitive></resources></configuration></cib>"
    );
    let import = import(&Folder { cib: Some(cib), ..folder("crm on", "") });
    assert_eq!(mistakes(&import), ["cib.xml:1 argument-dropped: these parameters of fs are not imported: run_fsck"]);
}

#[test]
fn wrapped_line_is_named_as_the_cause_and_joined() {
    let whole = |rest: &str| text(&import(&folder("", &format!("web1 198.51.100.8 {rest}"))));
    for rest in ["Filesystem::/dev/vdb::/srv::xfs nginx", "198.51.100.9/24", "httpd mysqld", "tomcat"] {
        let import = import(&folder("", &format!("web1 198.51.100.8\n{rest}")));
        let first = rest.split(' ').next().unwrap();
        let expected = format!(
            "haresources:2 line-wrapped: the line begins with {first} and not with a node, so it probably continues line 1"
        );
        assert_eq!((mistakes(&import), text(&import)), (vec![expected], whole(rest)));
    }
}

#[test]
fn file_without_groups_gets_a_warning() {
    for haresources in ["", "\n\n", "# web1 198.51.100.8\n"] {
        let import = import(&folder("", haresources));
        let expected = "haresources groups-missing: haresources defines no resources, so the cluster has no services";
        assert_eq!(mistakes(&import), [expected]);
    }
}

#[test]
fn load_balancer_without_virtual_services_gets_a_warning() {
    let directors = [("ldirectord.cf".to_owned(), "\n".to_owned())].into();
    let import = import(&Folder { directors, ..folder("", "web1 198.51.100.8 ldirectord") });
    assert!(
        mistakes(&import).iter().any(|it| it.starts_with("ldirectord.cf services-missing")),
        "{:?}",
        mistakes(&import)
    );
}

#[test]
fn complete_stonith_lines_become_fence_devices() {
    let lines = "stonith_host web1 external/ipmi WEB2 198.51.100.102 ADMIN it's,sécret lanplus\n\
        stonith_host * ipmilan web1 198.51.100.101 623 straight admin root geheim\n\
        stonith_host web2 ipmilan web1 198.51.100.101 623 straight admin root geheim\n";
    let renamed = [("web2".to_owned(), "shop2".to_owned())].into();
    let import = import(&Folder { renamed, ..folder(lines, "web1 nginx") });
    let conf = load(&text(&import)).accept().unwrap();
    let methods: Vec<_> = conf.nodes.iter().map(|node| (node.name.as_str(), node.methods.len())).collect();
    assert_eq!(methods, [("web1", 1), ("shop2", 1)]);
    for device in [
        r#"name="bmc-shop2" agent="fence_ipmilan" ip="198.51.100.102" lanplus="1" password="it's,sécret" username="ADMIN""#,
        r#"auth="password" ip="198.51.100.101" ipport="623" password="geheim" privlvl="administrator" username="root""#,
    ] {
        assert!(text(&import).contains(device), "{}", text(&import));
    }
    assert_eq!((mistakes(&import), fencing_question(&import)), (vec![], None));
    let report = format!("{:?}", import.report);
    assert!(!report.contains("geheim") && !report.contains("cret"), "{report}");
}

#[test]
fn incomplete_stonith_lines_are_dropped_with_the_reason() {
    for (line, reason) in [
        ("stonith_host * apcmaster 198.51.100.5 apc geheim", "fence_apc needs parameters"),
        ("stonith_host * external/ipmi web2 198.51.100.102 geheim", "fence_ipmilan needs parameters"),
        ("stonith_host * external/ipmi web3 198.51.100.102 root geheim", "is not a node"),
        ("stonith_host * external/ipmi web2 198.51.100.102 root geheim open", "this value for interface"),
        ("stonith_host * external/ipmi web2 198.51.100.102 root geheim\u{fffd}", "password contains an unreadable"),
        ("stonith external/ipmi /etc/ha.d/ipmi.cfg", "in a separate file"),
        ("stonith_host * ssh web1 web2", "cannot prove"),
    ] {
        let import = import(&folder(line, "web1 nginx"));
        let fate = import.report.lines.iter().find(|fate| fate.text.starts_with("stonith")).unwrap();
        assert!(fate.outcome == Outcome::Dropped && fate.reason.contains(reason), "{line}: {}", fate.reason);
        assert!(!text(&import).contains("<fencedevice ") && fencing_question(&import).is_some(), "{line}");
        assert!(!format!("{:?}", import.report).contains("geheim"), "{line}");
    }
}

#[test]
fn damaged_stonith_lines_do_not_show_their_password() {
    for start in ["stonith_hots", "stonith-host", "Stonith_Host", "stonith host", "“stonith_host”", "stonith_host\n"]
    {
        let line = format!("{start} * external/ipmi web2 198.51.100.102 root geheim lanplus");
        let report = format!("{:?}", import(&folder(&line, "web1 nginx")).report);
        assert!(!report.contains("geheim"), "{line}: {report}");
    }
}

#[test]
fn line_ends_and_encodings_do_not_change_the_result() {
    let clean = folder("# 主节点\ndeadtime 20\n", "web1 198.51.100.8 \\\n  ldirectord\nweb2 nginx\n");
    let expected = import(&clean);
    let encodings: [fn(&str) -> Vec<u8>; 4] = [
        |text| text.into(),
        |text| format!("\u{feff}{text}").into(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    for line_end in ["\n", "\r\n", "\r", "\r\r\n", "\u{85}", "\u{2028}"] {
        for (number, encode) in encodings.iter().enumerate() {
            let saved = |text: &str| decode(&encode(&text.replace('\n', line_end))).unwrap();
            let import = import(&Folder {
                ha_cf: clean.ha_cf.as_deref().map(saved),
                haresources: clean.haresources.as_deref().map(saved),
                directors: [("ldirectord.cf".to_owned(), saved(DIRECTOR))].into(),
                ..Folder::default()
            });
            assert_eq!((&import.report, text(&import)), (&expected.report, text(&expected)), "{line_end:?} {number}");
        }
    }
}

#[test]
fn value_in_another_encoding_is_reported() {
    let import = import(&folder("", &decode(b"# M\xfcller\nweb1 Filesystem::/dev/vdb::/srv/b\xfccher::xfs").unwrap()));
    assert_eq!(mistakes(&import), ["haresources:2 encoding: the line contains characters that are not UTF-8"]);
}
