//! `editing` against a file and against a stand-in for this node's rgmanager: effect on cluster.conf, lines, exit
//! codes.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use crate::fake::{CommandOutput, FakeResponse, FakeRgmanager, run};
use model::conf::{digest, load};
use model::control_socket::{PutConfResult, Reply, SocketRequest};
use model::ids::ConfVersion;

/// A folder with a file, and no daemon.
struct ConfFolder {
    directory: tempfile::TempDir,
}

impl ConfFolder {
    fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap() }
    }

    fn with(text: &str) -> Self {
        let desk = Self::new();
        std::fs::write(desk.file(), text).unwrap();
        desk
    }

    fn file(&self) -> PathBuf {
        self.directory.path().join("cluster.conf")
    }

    fn text(&self) -> String {
        std::fs::read_to_string(self.file()).unwrap()
    }

    /// Runs `ccs -f` with the arguments split at spaces.
    fn ccs(&self, words: &str) -> CommandOutput {
        let file = self.file().display().to_string();
        let mut arguments = vec!["-f", file.as_str()];
        arguments.extend(words.split_whitespace());
        run("ccs", &arguments, &self.directory.path().join("rgmanager.sk"), "")
    }

    fn silent(&self, words: &str) {
        let ran = self.ccs(words);
        assert_eq!((ran.code, ran.out.as_str(), ran.err.as_str()), (0, "", ""), "{words}");
    }

    /// Expects this exit code and message, and an unchanged file.
    fn refused(&self, words: &str, code: i32, sentence: &str) {
        let before = std::fs::read(self.file()).ok();
        let ran = self.ccs(words);
        assert_eq!((ran.code, ran.out.as_str()), (code, ""), "{words}");
        assert!(ran.err.starts_with(&format!("ccs: {sentence}")), "{words}: {}", ran.err);
        assert_eq!(std::fs::read(self.file()).ok(), before, "{words}");
    }
}

/// The example from the RHEL 6 manual page.
fn three_nodes() -> ConfFolder {
    let desk = ConfFolder::new();
    desk.silent("--createcluster mycluster");
    for node in ["host1", "host2", "host3"] {
        desk.ccs(&format!("--addnode {node}")).expect(0, &format!("Node {node} added.\n"));
        desk.ccs(&format!("--addmethod primary {node}")).expect(0, &format!("Method primary added to {node}.\n"));
    }
    desk.silent("--addfencedev myfence agent=fence_apc ipaddr=192.168.0.200 login=apc passwd=apc");
    for (node, port) in [("host1", 1), ("host2", 2), ("host3", 3)] {
        desk.silent(&format!("--addfenceinst myfence {node} primary port={port}"));
    }
    desk
}

#[test]
fn the_example_of_the_manual_makes_a_cluster_that_checks_clean() {
    let desk = three_nodes();
    let expected = "\
<?xml version=\"1.0\"?>
<cluster config_version=\"11\" name=\"mycluster\">
  <totem token=\"3000\"/>
  <clusternodes>
    <clusternode name=\"host1\" nodeid=\"1\">
      <fence>
        <method name=\"primary\">
          <device name=\"myfence\" port=\"1\"/>
        </method>
      </fence>
    </clusternode>
    <clusternode name=\"host2\" nodeid=\"2\">
      <fence>
        <method name=\"primary\">
          <device name=\"myfence\" port=\"2\"/>
        </method>
      </fence>
    </clusternode>
    <clusternode name=\"host3\" nodeid=\"3\">
      <fence>
        <method name=\"primary\">
          <device name=\"myfence\" port=\"3\"/>
        </method>
      </fence>
    </clusternode>
  </clusternodes>
  <fencedevices>
    <fencedevice name=\"myfence\" agent=\"fence_apc\" ipaddr=\"192.168.0.200\" login=\"apc\" passwd=\"apc\"/>
  </fencedevices>
  <rm>
    <failoverdomains/>
    <resources/>
  </rm>
</cluster>
";
    assert_eq!(desk.text(), expected);
    assert!(!load(&desk.text()).has_errors());
    desk.ccs("--getconf").expect(0, expected);
    desk.ccs("--lsnodes").expect(0, "host1: nodeid=1\nhost2: nodeid=2\nhost3: nodeid=3\n");
    desk.ccs("--lsfencedev").expect(0, "myfence: agent=fence_apc, ipaddr=192.168.0.200, login=apc, passwd=(secret)\n");
    desk.ccs("--lsfenceinst host2").expect(0, "host2\n  primary\n    myfence: port=2\n");
}

#[test]
fn versions_are_read_set_and_raised_by_one() {
    let desk = ConfFolder::new();
    desk.silent("--createcluster mycluster");
    desk.ccs("--getversion").expect(0, "1\n");
    desk.silent("--setversion 50");
    desk.ccs("--incversion").expect(0, "51\n");
    desk.ccs("--getversion").expect(0, "51\n");
    desk.refused("--setversion x", 1, "invalid version 'x'");
}

#[test]
fn lowest_free_node_id_is_used_and_two_node_mode_is_set() {
    let desk = ConfFolder::new();
    desk.silent("--createcluster mycluster");
    desk.ccs("--addnode node1");
    assert!(!desk.text().contains("two_node"));
    desk.ccs("--addnode node2");
    assert!(desk.text().contains("<cman expected_votes=\"1\" two_node=\"1\"/>"), "{}", desk.text());
    desk.ccs("--addnode node3 --nodeid 7");
    assert!(!desk.text().contains("two_node"), "{}", desk.text());
    desk.silent("--rmnode node1");
    desk.ccs("--addnode node4 --votes 2");
    desk.ccs("--lsnodes").expect(0, "node2: nodeid=2\nnode3: nodeid=7\nnode4: nodeid=1, votes=2\n");
    desk.refused("--addnode node2", 1, "Node 'node2' already exists in cluster.conf");
    desk.refused("--addnode node9 --nodeid 7", 1, "Nodeid '7' already exists in cluster.conf");
    desk.refused("--addnode node9 --votes b", 1, "--votes requires a number, not 'b'");
    desk.refused("--rmnode nodex", 1, "Unable to find node nodex");
    desk.silent("--addalt node2 node2-b");
    assert!(desk.text().contains("<altname name=\"node2-b\"/>"));
    desk.refused("--rmalt node2 other", 1, "Alternate name other does not exist for node2.");
}

#[test]
fn fencing_errors_use_rhel6_messages() {
    let desk = three_nodes();
    for (words, sentence) in [
        ("--addmethod m host9", "Node 'host9' does not currently exist in cluster.conf."),
        ("--addmethod primary host1", "Method 'primary' already exists in cluster.conf."),
        ("--rmmethod m host9", "Node host9 does not exist in cluster.conf."),
        ("--rmmethod m host1", "Method m is not present for host1."),
        ("--addfencedev myfence agent=fence_apc", "Fence device 'myfence' already exists in cluster.conf."),
        ("--addfencedev other ipaddr=1", "fence device 'other' requires agent=fence_"),
        ("--addfencedev other agent", "Invalid option: agent"),
        ("--rmfencedev other", "Fence device 'other' does not exist in cluster.conf."),
        ("--rmfencedev myfence", "fence device myfence is still used by "),
        ("--addfenceinst other host1 primary", "Fence device 'other' not found."),
        ("--addfenceinst myfence host1 m", "Method 'm' not found in node 'host1'."),
        (
            "--rmfenceinst myfence host1 m",
            "Fence instance 'myfence' for node 'host1' in method 'm' does not exist in cluster.conf.",
        ),
        (
            "--rmunfenceinst myfence host1",
            "Unfence instance 'myfence' for node 'host1' does not exist in cluster.conf.",
        ),
        ("--addunfenceinst myfence host9", "Node 'host9' does not currently exist in cluster.conf."),
        ("--lsfenceinst host9", "Node 'host9' does not currently exist in cluster.conf."),
    ] {
        desk.refused(words, 1, sentence);
    }
    desk.ccs("--rmmethod primary host1").expect(0, "Method primary removed from host1.\n");
    desk.silent("--rmfenceinst myfence host2 primary");
    desk.silent("--rmfenceinst myfence host3 primary");
    desk.silent("--rmfencedev myfence");
}

#[test]
fn fence_devices_get_a_new_password_under_the_name_that_they_have_for_it() {
    let desk = three_nodes();
    desk.silent("--addfencedev old agent=fence_apc ipaddr=10.0.0.8 passwd=first ssh=1");
    desk.silent("--addfencedev new agent=fence_apc ip=10.0.0.9 password=first");
    desk.refused("--setfencedev old,other password=second", 1, "there is no fence device 'other'");
    desk.silent("--setfencedev old,new password=second ssh=");
    let text = desk.text();
    assert!(text.contains("ipaddr=\"10.0.0.8\" passwd=\"second\"/>"), "{text}");
    assert!(text.contains("ip=\"10.0.0.9\" password=\"second\"/>"), "{text}");
}

#[test]
fn storage_fence_agent_gets_a_mirrored_unfence_device() {
    let desk = three_nodes();
    desk.silent("--addfencedev scsi agent=fence_scsi");
    desk.ccs("--addmethod disk host1");
    desk.silent("--addfenceinst scsi host1 disk port=1");
    let unfence = "      <unfence>\n        <device name=\"scsi\" action=\"on\" port=\"1\"/>\n      </unfence>\n";
    assert!(desk.text().contains(unfence), "{}", desk.text());
    desk.ccs("--addmethod disk host2");
    desk.silent("--addfenceinst scsi host2 disk --nounfence");
    assert_eq!(desk.text().matches("<unfence>").count(), 1);
    desk.ccs("--lsfenceinst host1").expect(
        0,
        "host1\n  primary\n    myfence: port=1\n  disk\n    scsi: port=1\n  <unfence>\n    scsi: action=on, port=1\n",
    );
    let ran = desk.ccs("--rmfenceinst scsi host1 disk");
    assert_eq!(
        (ran.code, ran.err.as_str()),
        (0, "ccs: warning: host1 still uses scsi for unfencing; remove that with --rmunfenceinst scsi host1\n")
    );
    desk.silent("--rmunfenceinst scsi host1");
    assert!(!desk.text().contains("unfence"), "{}", desk.text());
}

#[test]
fn failover_domains_are_made_filled_and_listed() {
    let desk = three_nodes();
    desk.silent("--addfailoverdomain east restricted ordered");
    desk.silent("--addfailoverdomainnode east host1 1");
    desk.silent("--addfailoverdomainnode east host2 50");
    desk.silent("--addfailoverdomainnode east host2 2");
    desk.ccs("--lsfailoverdomain")
        .expect(0, "east: ordered=1, restricted=1, nofailback=0\n  host1: priority=1\n  host2: priority=2\n");
    desk.refused("--addfailoverdomain east", 1, "Failover domain 'east' already exists.");
    desk.refused("--addfailoverdomainnode west host1", 1, "Unable to find failoverdomain 'west'");
    desk.refused("--addfailoverdomainnode east host1 0", 2, "Priority must be between 1 and 100\n");
    desk.refused("--addfailoverdomainnode east host1 priority=5", 2, "Priority must be an integer between 1 and 100\n");
    desk.refused("--rmfailoverdomainnode east host3", 1, "Unable to find node 'host3' in failover domain 'east'.");
    desk.refused("--addfailoverdomainnode east host9", 1, "nothing was changed: ");
    desk.silent("--addservice web domain=east");
    desk.refused("--rmfailoverdomain east", 1, "failover domain east is still used by ");
    desk.silent("--rmservice web");
    desk.silent("--rmfailoverdomainnode east host2");
    desk.silent("--rmfailoverdomain east");
    desk.refused("--rmfailoverdomain east", 1, "Unable to find failover domain 'east' in cluster.conf file.");
}

#[test]
fn pasted_addresses_are_converted_or_their_character_is_named() {
    let desk = three_nodes();
    desk.silent("--addresource ip address=１０。0。0。10\u{200b}/255.255.255.0");
    desk.silent("--addservice web");
    desk.silent("--addsubservice web ip ref=10。0。0。10/255.255.255.0");
    desk.silent("--addfencedev pdu agent=fence_apc ip=10．0．0．9 login=ａ passwd=x");
    let conf = desk.ccs("--getconf").out;
    for part in ["address=\"10.0.0.10/24\"", "ref=\"10.0.0.10/24\"", "ip=\"10.0.0.9\"", "login=\"ａ\""] {
        assert!(conf.contains(part), "{part}: {conf}");
    }
    desk.refused("--addresource ip address=10.0.0.1о", 1, "10.0.0.1о contains “о” (U+043E)");
}

#[test]
fn client_check_is_added_like_a_resource() {
    let desk = three_nodes();
    desk.silent("--addservice web");
    desk.silent("--addsubservice web ip address=10.0.0.10");
    desk.refused("--addsubservice web clientcheck type=tcp", 1, "nothing was changed: ");
    desk.silent("--addsubservice web clientcheck type=http path=/health");
    assert!(desk.ccs("--lsservices").out.contains("\n  clientcheck: type=http, path=/health\n"));
    desk.silent("--rmsubservice web clientcheck[0]");
    assert!(!desk.ccs("--lsservices").out.contains("clientcheck"));
}

#[test]
fn services_are_trees_addressed_by_type_and_number() {
    let desk = three_nodes();
    desk.silent("--addresource ip address=10.0.0.10");
    desk.silent("--addservice web autostart=0 recovery=relocate");
    desk.silent("--addsubservice web ip ref=10.0.0.10");
    desk.silent("--addsubservice web fs name=a device=/dev/sda1 mountpoint=/a fstype=ext4");
    desk.silent("--addsubservice web fs name=b device=/dev/sdb1 mountpoint=/b fstype=ext4");
    desk.silent("--addsubservice web fs[1]:script name=app file=/etc/init.d/app");
    desk.silent("--addaction web status interval=30");
    desk.silent("--addvm guest migrate=live");
    let services = "\
service: name=web, autostart=0, recovery=relocate, guard_starts=1
  ip: ref=10.0.0.10
  fs: name=a, device=/dev/sda1, mountpoint=/a, fstype=ext4
  fs: name=b, device=/dev/sdb1, mountpoint=/b, fstype=ext4
    script: name=app, file=/etc/init.d/app
  action: name=status, interval=30
vm: name=guest, migrate=live
resources: \n  ip: address=10.0.0.10\n";
    desk.ccs("--lsservices").expect(0, services);
    for (words, sentence) in [
        ("--addservice web", "Service 'web' already exists in cluster.conf."),
        ("--rmservice other", "Unable to find service: other"),
        ("--addsubservice other ip ref=1", "Unable to find service: other"),
        ("--addsubservice web fs[2]:script name=x", "Unable to find service fs[2]"),
        ("--addsubservice web <x> name=x", "invalid element name '<x>'"),
        ("--rmsubservice web fs:script", "Unable to find service fs:script"),
        ("--addsubservice web ip ref=10.0.0.99", "nothing was changed: "),
        ("--addresource fly name=x", "nothing was changed: "),
        ("--rmresource ip address=10.0.0.10", "resource ip:10.0.0.10 is still used by "),
        ("--rmresource ip address=1", "Unable to find matching resource: ip, address=1"),
        ("--rmaction web start", "Unable to find a matching action of web: start"),
    ] {
        desk.refused(words, 1, sentence);
    }
    desk.silent("--rmaction web");
    desk.silent("--rmsubservice web fs[1]:script");
    desk.silent("--rmsubservice web fs[0]");
    desk.silent("--rmsubservice web ip");
    desk.silent("--rmresource ip address=10.0.0.10");
    desk.silent("--rmvm guest");
    desk.ccs("--lsservices").expect(
        0,
        "service: name=web, autostart=0, recovery=relocate, guard_starts=1\n  \
         fs: name=b, device=/dev/sdb1, mountpoint=/b, fstype=ext4\n\
         resources: \n",
    );
}

#[test]
fn setting_a_section_replaces_its_previous_settings() {
    let desk = three_nodes();
    desk.silent("--settotem token=20000 join=60");
    desk.silent("--settotem token=30000");
    desk.silent("--setcman port=5407");
    desk.silent("--setmulticast 239.1.1.1");
    desk.silent("--setrm log_level=6");
    desk.silent("--setfencedaemon post_join_delay=20");
    desk.silent("--setdlm log_debug=1");
    desk.silent("--setlogging debug=on to_syslog=yes");
    desk.silent("--setlogging debug=off");
    desk.silent("--addlogging name=rgmanager debug=on");
    desk.silent("--setuidgid uid=nobody");
    desk.silent("--setquorumd label=q");
    desk.silent("--addheuristic program=/bin/true");
    desk.ccs("--lsmisc").expect(
        0,
        "Totem: token=30000\nUID/GID: uid=nobody\nDLM: log_debug=1\nResource Manager: log_level=6\nCMAN: port=5407\n\
         Multicast: addr=239.1.1.1\nFence Daemon: post_join_delay=20\nLogging: debug=off\n  \
         Logging Daemon: name=rgmanager, debug=on\n",
    );
    desk.ccs("--lsquorum").expect(0, "Quorumd: label=q\n  heuristic: program=/bin/true\n");
    desk.refused("--rmheuristic program=x", 1, "Unable to find matching heuristic: program=x");
    desk.refused("--rmlogging name=x", 1, "Unable to find matching logging_daemon: name=x");
    desk.refused("--setuidgid uid=nobody", 1, "uidgid uid=nobody already exists in cluster.conf.");
    desk.refused("--setuidgid", 1, "--setuidgid requires uid=, gid= or both");
    for words in
        ["--rmheuristic program=/bin/true", "--rmlogging name=rgmanager", "--rmuidgid uid=nobody", "--setmulticast"]
    {
        desk.silent(words);
    }
    desk.ccs("--lsquorum").expect(0, "Quorumd: label=q\n");
    desk.silent("--exp clvmd interface=lo");
    assert!(desk.text().contains("\n  <clvmd interface=\"lo\"/>\n"), "{}", desk.text());
    desk.silent("--exprm clvmd");
    desk.refused("--exprm clvmd", 1, "Unable to find clvmd");
}

const WITH_COMMENTS: &str = "<!-- ours -->\n<cluster config_version=\"7\" name='prod' x-note=\"keep\">\n\t<clusternodes>\n\t\t\
    <clusternode   nodeid='1' name='a'/> <!-- first -->\n\t\t<clusternode nodeid='2' name='b'/>\n\t\t\
    <clusternode nodeid='3' name='c'/>\n\t</clusternodes>\n\t<unknown><![CDATA[<x>]]></unknown>\n\t\
    <rm><service name='web'/></rm>\n</cluster>\n";

#[test]
fn comments_and_unknown_content_survive_every_change() {
    let desk = ConfFolder::with(WITH_COMMENTS);
    desk.silent("--setlogging debug=on");
    desk.silent("--addaction web status interval=30");
    desk.silent("--rmaction web");
    desk.silent("--settotem token=20000");
    let changed = WITH_COMMENTS.replace("config_version=\"7\"", "config_version=\"11\"").replace(
        "<rm><service name='web'/></rm>\n",
        "<rm><service name='web'>\n</service></rm>\n\t<logging debug=\"on\"/>\n\t<totem token=\"20000\"/>\n",
    );
    let plain = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ").replace("> </", "></");
    assert_eq!(plain(&desk.text()), plain(&changed), "{}", desk.text());
    for kept in [
        "<!-- ours -->",
        "<!-- first -->",
        "x-note=\"keep\"",
        "<clusternode   nodeid='1' name='a'/>",
        "<![CDATA[<x>]]>",
    ] {
        assert!(desk.text().contains(kept), "{kept}");
    }
}

#[test]
fn values_cannot_inject_xml() {
    let desk = three_nodes();
    desk.silent("--setlogging logfile=/a\"/><evil/>&");
    desk.ccs("--lsmisc").expect(0, "Totem: token=3000\nResource Manager: \nLogging: logfile=/a\"/><evil/>&\n");
    desk.refused("--setlogging a\"b=c", 1, "Invalid option: a\"b=c");
}

#[test]
fn ignore_writes_what_the_checks_refuse_and_old_errors_do_not_block_other_changes() {
    let desk = three_nodes();
    desk.refused("--addservice web domain=nowhere", 1, "nothing was changed: ");
    desk.silent("-i --addservice web domain=nowhere");
    assert!(desk.text().contains("domain=\"nowhere\""));
    desk.silent("--addservice mail");
    let ran = desk.ccs("--checkconf");
    assert_eq!((ran.code, ran.out.as_str()), (1, ""));
    assert!(ran.err.contains("error: ") && ran.err.ends_with("has errors; correct them first\n"), "{}", ran.err);
}

#[test]
fn a_file_keeps_its_mode_and_a_new_one_is_private() {
    use std::os::unix::fs::PermissionsExt as _;
    let mode = |desk: &ConfFolder| std::fs::metadata(desk.file()).unwrap().permissions().mode() & 0o777;
    let desk = ConfFolder::new();
    desk.silent("--createcluster x");
    assert_eq!(mode(&desk), 0o600);
    std::fs::set_permissions(desk.file(), std::fs::Permissions::from_mode(0o644)).unwrap();
    desk.ccs("--addnode a");
    assert_eq!(mode(&desk), 0o644);
    assert_eq!(std::fs::read_dir(desk.directory.path()).unwrap().count(), 1, "nothing half-written is left");
}

#[test]
fn wrong_command_lines_change_nothing_and_say_so() {
    let desk = three_nodes();
    for words in ["", "--fly", "--addmethod m", "--addnode a b", "--lsnodes --getconf", "-k", "--setconf --x"] {
        desk.refused(words, 2, "");
    }
    for (words, sentence) in
        [("--getschema", "--getschema is not supported; "), ("--start", "--start requires -h HOST")]
    {
        desk.refused(words, 1, sentence);
    }
    desk.refused("--lsfenceopts", 2, "--lsfenceopts lists installed agents and cannot be used with -f");
    let nothing = ConfFolder::new();
    nothing.refused("--lsnodes", 1, "Unable to open file: ");
    let garbage = ConfFolder::with("<cluster");
    garbage.refused("--addnode a", 1, "invalid cluster.conf: line 1: ");
    let help = desk.ccs("--help");
    assert!(help.code == 0 && help.out.starts_with("usage: ccs ") && help.err.is_empty());
    assert!(help.out.lines().all(|line| line.len() < 80), "fits a terminal");
}

#[test]
fn the_types_of_resources_and_their_attributes_are_listed() {
    let desk = ConfFolder::new();
    let kinds = desk.ccs("--lsresourceopts");
    assert!(kinds.code == 0 && kinds.out.lines().any(|line| line.starts_with("ip - ")), "{}", kinds.out);
    let ip = desk.ccs("--lsresourceopts ip");
    assert!(ip.out.contains("\n  Required Options:\n    address\n  Optional Options:\n"), "{}", ip.out);
    let service = desk.ccs("--lsserviceopts service");
    assert!(service.out.contains("    recovery\n"), "{}", service.out);
    desk.refused("--lsresourceopts fly", 1, "unknown type 'fly'");
}

const IN_FORCE: &str = "<cluster name=\"prod\" config_version=\"7\">\n  <clusternodes>\n    \
    <clusternode name=\"a\" nodeid=\"1\"/>\n    <clusternode name=\"b\" nodeid=\"2\"/>\n    \
    <clusternode name=\"c\" nodeid=\"3\"/>\n  </clusternodes>\n  \
    <fencedevices><fencedevice name=\"d\" agent=\"fence_apc\" ipaddr=\"pdu\"/></fencedevices>\n</cluster>\n";

/// An rgmanager with this active configuration that accepts every new one.
fn running(in_force: &Arc<Mutex<String>>) -> FakeRgmanager {
    let in_force = Arc::clone(in_force);
    FakeRgmanager::start(move |ask| {
        let mut text = in_force.lock().unwrap();
        let version = |text: &str| load(text).conf.map_or(ConfVersion(0), |conf| conf.version);
        match ask {
            SocketRequest::Conf => {
                FakeResponse::Reply(Reply::Conf { version: version(&text), digest: digest(&text), text: text.clone() })
            }
            SocketRequest::PutConf { text: new, .. } => {
                new.clone_into(&mut text);
                let result =
                    PutConfResult::Accepted { version: version(&text), digest: digest(&text), findings: Vec::new() };
                FakeResponse::Reply(Reply::PutConf { result })
            }
            _ => FakeResponse::HangUp,
        }
    })
}

#[test]
fn without_f_and_h_the_cluster_of_this_node_is_changed_as_a_whole() {
    let in_force = Arc::new(Mutex::new(IN_FORCE.to_owned()));
    let fake = running(&in_force);
    fake.run("ccs", &["--addservice", "web"]).expect(0, "");
    let expected = IN_FORCE
        .replace("config_version=\"7\"", "config_version=\"8\"")
        .replace("</fencedevices>\n", "</fencedevices>\n  <rm>\n    <service name=\"web\"/>\n  </rm>\n");
    assert_eq!(*in_force.lock().unwrap(), expected);
    let origin = fake.asked().into_iter().find_map(|ask| match ask {
        SocketRequest::PutConf { origin, .. } => Some(origin),
        _ => None,
    });
    assert!(origin.unwrap().starts_with("alice with ccs on "));
    fake.run("ccs", &["--getversion"]).expect(0, "8\n");
    let ran = fake.run("ccs", &["--addservice", "mail", "domain=nowhere"]);
    assert!(ran.code == 1 && ran.err.starts_with("ccs: nothing was changed: "), "{}", ran.err);
    assert_eq!(*in_force.lock().unwrap(), expected);
}

#[test]
fn checkconf_of_this_node_names_the_member_that_has_another_version() {
    let status = crate::fake::three_nodes();
    let mut behind = status.clone();
    behind.nodes[1].conf_version = Some(ConfVersion(41));
    let (mut whole, mut only_corosync) = (status.clone(), status.clone());
    whole.nodes.truncate(2);
    only_corosync.nodes[2].online = true;
    let left_out = "ccs: warning: only members were compared, not node3\n";
    for (status, code, out, err) in [
        (whole, 0, "All nodes in sync.\n", ""),
        (status, 0, "All members in sync.\n", left_out),
        (only_corosync, 0, "All members in sync.\n", left_out),
        (behind, 1, "", "ccs: Node: node2 does not match\n"),
    ] {
        let fake = FakeRgmanager::start(move |ask| match ask {
            SocketRequest::Status => FakeResponse::Reply(Reply::Status { status: Box::new(status.clone()) }),
            _ => FakeResponse::Reply(Reply::Conf {
                version: ConfVersion(7),
                digest: digest(IN_FORCE),
                text: IN_FORCE.into(),
            }),
        });
        let ran = fake.run("ccs", &["--checkconf"]);
        // Warnings about nodes without fencing come first.
        assert_eq!((ran.code, ran.out.as_str()), (code, out));
        assert!(ran.err.ends_with(err) && (code == 0) != ran.err.contains("does not match"), "{}", ran.err);
    }
}

#[test]
fn mistyped_value_is_reported_when_written() {
    for (words, text) in [
        ("--addservice web autostrat=0", "unknown attribute autostrat of <service>"),
        ("--addservice web autostart=off", "autostart=\"off\" is treated as on"),
        ("--addservice web recovery=relocat", "unknown value recovery=\"relocat\""),
        ("--setrm central_processing=yes", "central_processing=\"yes\" is treated as off"),
        ("--addfencedev f agent=fence_ipmlan", "fence device f uses fence_ipmlan"),
        ("--addfencedev f agent=fence_ipmilan user=x", "fence_ipmilan has no parameter user"),
        ("--addresource ip address=127.0.0.1", "clients cannot reach the loopback address"),
        ("--addresource fs name=d device=/dev/d mountpoint=/d fstype=ext5", "unknown file system ext5"),
    ] {
        let desk = ConfFolder::with(IN_FORCE);
        let ran = desk.ccs(words);
        assert_eq!((ran.code, ran.out.as_str()), (0, ""), "{words}: {}", ran.err);
        assert!(ran.err.contains(text), "{words}: {}", ran.err);
        assert_eq!(ran.err.matches("warning: ").count(), 1, "{words}: {}", ran.err);
    }
}

#[test]
fn incomplete_configuration_stays_a_draft_until_complete() {
    let in_force = Arc::new(Mutex::new(IN_FORCE.to_owned()));
    let fake = running(&in_force);
    let ran = fake.run("ccs", &["--addmethod", "power", "a"]);
    assert_eq!((ran.code, ran.out.as_str()), (0, "Method power added to a.\n"));
    assert!(ran.err.starts_with("ccs: not sent to this node yet, kept in "), "{}", ran.err);
    assert!(ran.err.ends_with("fence method power has no devices\n"), "{}", ran.err);
    assert_eq!(*in_force.lock().unwrap(), IN_FORCE);
    fake.run("ccs", &["--addfenceinst", "d", "a", "power", "port=1"]).expect(0, "");
    assert!(in_force.lock().unwrap().contains("<device name=\"d\" port=\"1\"/>"));
    fake.run("ccs", &["--getversion"]).expect(0, "9\n");

    fake.run("ccs", &["--addmethod", "power", "b"]);
    *in_force.lock().unwrap() = IN_FORCE.replace("\"7\"", "\"20\"");
    let ran = fake.run("ccs", &["--addfenceinst", "d", "b", "power"]);
    assert_eq!((ran.code, ran.out.as_str()), (1, ""));
    assert!(ran.err.contains("has changed since the draft "), "{}", ran.err);
    assert_eq!(*in_force.lock().unwrap(), IN_FORCE.replace("\"7\"", "\"20\""));
}

#[test]
fn watchdog_is_added_to_every_node_stays_last_and_is_removed() {
    let desk = three_nodes();
    let methods = || -> Vec<String> {
        let nodes = load(&desk.text()).conf.unwrap().nodes;
        nodes.iter().map(|node| node.methods.iter().map(|it| it.name.as_str()).collect::<Vec<_>>().join(" ")).collect()
    };
    desk.silent("--addwatchdog");
    desk.ccs("--addnode host4").expect(0, "Node host4 added.\n");
    desk.silent("--addwatchdog timeout=10");
    desk.ccs("--addmethod second host1").expect(0, "Method second added to host1.\n");
    assert_eq!(methods(), ["primary second watchdog", "primary watchdog", "primary watchdog", "watchdog"]);
    assert_eq!(load(&desk.text()).conf.unwrap().nodes[3].watchdog().unwrap().timeout_s, 10);
    let (before, ran) = (desk.text(), desk.ccs("--addwatchdog timeout=5000"));
    assert!(ran.code != 0 && ran.err.contains("enter 3 to 600 seconds") && desk.text() == before, "{}", ran.err);
    desk.silent("--rmwatchdog");
    assert_eq!(methods(), ["primary second", "primary", "primary", ""]);
    desk.refused("--rmwatchdog", 1, "cluster.conf has no watchdog as a fence method");
}

#[test]
fn examples_that_reboot_every_node_name_a_host() {
    for (command, words) in [("--rollingmaintenance", "update reboot"), ("--runfencetest", "node1,node2 powercycle")] {
        let help = ConfFolder::new().ccs(&format!("{command} --help")).out;
        assert!(help.contains(&format!("ccs -h node1 {command} {words}")), "{help}");
    }
}
