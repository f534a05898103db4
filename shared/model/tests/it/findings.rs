//! Findings for the sample configurations, and for single errors in an otherwise valid file.

use std::fmt::Write as _;

use expect_test::{Expect, expect};
use model::conf::{self, Finding, check_successor};

use crate::samples::{sample, samples};

fn told(findings: &[Finding]) -> String {
    let mut out = String::new();
    for finding in findings {
        let place = &finding.place;
        let severity = format!("{:?}", finding.severity).to_lowercase();
        writeln!(out, "{}:{} {severity} {} {}", place.line, place.column, finding.rule, place.path).unwrap();
        writeln!(out, "    {}", finding.text).unwrap();
        writeln!(out, "    → {}", finding.hint).unwrap();
    }
    out
}

/// A valid three-node configuration into which tests inject an error.
const SOUND: &str = "<cluster name='c' config_version='5'>
<cman/>
<clusternodes>
<clusternode name='n1' nodeid='1'><fence><method name='m'><device name='ipmi' port='1'/></method></fence></clusternode>
<clusternode name='n2' nodeid='2'><fence><method name='m'><device name='ipmi' port='2'/></method></fence></clusternode>
<clusternode name='n3' nodeid='3'><fence><method name='m'><device name='ipmi' port='3'/></method></fence></clusternode>
</clusternodes>
<fencedevices><fencedevice name='ipmi' agent='fence_ipmilan'/></fencedevices>
<rm>
<failoverdomains><failoverdomain name='east' ordered='1'><failoverdomainnode name='n1' priority='1'/></failoverdomain></failoverdomains>
<resources><ip address='10.0.0.1/24'/></resources>
<service name='web' domain='east'><ip ref='10.0.0.1/24'/></service>
</rm><totem token='3000'/>
</cluster>";

/// The findings after a part of the valid configuration is replaced.
fn with(from: &str, to: &str) -> String {
    assert!(SOUND.contains(from), "{from}");
    told(&conf::load(&SOUND.replace(from, to)).findings)
}

fn check_table(table: &[(&str, &str)], expected: &Expect) {
    let lines: Vec<_> = table.iter().map(|(from, to)| format!("{from} ⇒ {to}\n{}", with(from, to))).collect();
    expected.assert_eq(&lines.join("\n"));
}

/// Like `with`, for devices with another agent.
fn with_agent(agent: &str, from: &str, to: &str) -> String {
    let sound = SOUND.replace("agent='fence_ipmilan'", &format!("agent='{agent}'"));
    told(&conf::load(&sound.replace(from, to)).findings)
}

#[test]
fn duplicate_fence_argument_is_reported_and_rejected_if_fatal_or_ambiguous() {
    let instance = "<device name='ipmi' port='1'/>";
    let both = |value: &str| format!("<device name='ipmi' port='1' plug='{value}'/>");
    expect![[r#"
        4:88 error argument-twice /cluster/clusternodes/clusternode[@name='n1']/fence/method[@name='m']/device[@name='ipmi']/@plug
            port and plug of fence device ipmi set the same parameter
            → remove port; fence_xvm fails if both are set
    "#]]
    .assert_eq(&with_agent("fence_xvm", instance, &both("1")));
    expect![[r#"
        4:88 error argument-twice /cluster/clusternodes/clusternode[@name='n1']/fence/method[@name='m']/device[@name='ipmi']/@plug
            port and plug of fence device ipmi set the same parameter
            → remove port; otherwise it is undefined which value the agent uses
    "#]]
    .assert_eq(&with(instance, &both("2")));
    expect![[r#"
        4:88 warning argument-twice /cluster/clusternodes/clusternode[@name='n1']/fence/method[@name='m']/device[@name='ipmi']/@plug
            port and plug of fence device ipmi set the same parameter
            → remove port
    "#]]
    .assert_eq(&with(instance, &both("1")));
    // An instance overrides its device, under either name of the argument.
    assert_eq!(with("agent='fence_ipmilan'", "agent='fence_ipmilan' plug='7'"), "");
    // Both names on the device itself; agents treat `-` and `_` as equal.
    let told =
        with("agent='fence_ipmilan'", "agent='fence_ipmilan' username='a' login='b' power-wait='1' power_wait='1'");
    assert!(told.contains("username and login of fence device ipmi") && told.contains("remove login;"), "{told}");
    assert!(told.contains("warning argument-twice") && told.contains("power-wait and power_wait"), "{told}");
}

#[test]
fn valid_configuration_has_no_findings() {
    assert_eq!(told(&conf::load(SOUND).findings), "");
}

#[test]
fn samples_have_no_errors_and_changes_since_rhel_6_are_reported() {
    let mut out = String::new();
    for (name, text) in samples() {
        let loaded = conf::load(&text);
        assert!(!loaded.has_errors(), "{name}: {}", told(&loaded.findings));
        writeln!(out, "== {name}\n{}", told(&loaded.findings)).unwrap();
    }
    expect![[r#"
        == byte-order-mark.conf
        2:54 warning node-not-fenced /cluster/clusternodes/clusternode[@name='n1']
            node n1 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node

        == luci-one-line.conf
        2:1 info token-default /cluster
            no token timeout is set, so the RHEL 6 default of 10 s applies: a failed node is detected after about 11 s
            → set token="3000" in <totem> to detect a failed node three times as fast
        2:58 warning node-not-fenced /cluster/clusternodes/clusternode[@name='x1']
            node x1 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        2:114 warning node-not-fenced /cluster/clusternodes/clusternode[@name='x2']
            node x2 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node

        == many-types.conf
        2:1 info token-default /cluster
            no token timeout is set, so the RHEL 6 default of 10 s applies: a failed node is detected after about 21 s
            → set token="3000" in <totem> to detect a failed node three times as fast
        11:78 info attribute-ignored /cluster/rm/resources/apache[@name='www']/@shutdown_wait
            shutdown_wait of <apache> has no effect
            → to set how long stopping may take, use <action name="stop" timeout="…"/> instead
        13:52 info attribute-ignored /cluster/rm/resources/named[@name='dns']/@named_sdb
            named_sdb of <named> has no effect
            → configure the DNS zones in named's own configuration file instead
        15:4 info kind-note /cluster/rm/resources/samba[@name='smb']
            <samba> works differently than it did in RHEL 6
            → this resource starts only smb.service; to start nmb, or a Samba unit with another name, use a <systemd unit="…"> resource for each unit
        15:22 info attribute-ignored /cluster/rm/resources/samba[@name='smb']/@config_file
            config_file of <samba> has no effect
            → smb.service always uses /etc/samba/smb.conf
        16:4 info kind-note /cluster/rm/resources/tomcat-6[@name='tc']
            <tomcat-6> works differently than it did in RHEL 6
            → set catalina_home and java_home if they differ from /usr/share/tomcat and /usr/lib/jvm/default-java
        16:24 info attribute-ignored /cluster/rm/resources/tomcat-6[@name='tc']/@config_file
            config_file of <tomcat-6> has no effect
            → use the attributes catalina_home and java_home instead
        17:4 info kind-note /cluster/rm/resources/oracledb[@name='ORCL']
            <oracledb> works differently than it did in RHEL 6
            → this resource starts only the Oracle database; to start the listener too, add an <oralistener> resource
        21:4 info kind-note /cluster/rm/resources/clusterfs[@name='gfs']
            <clusterfs> works differently than it did in RHEL 6
            → GFS2 needs the package dlm-controld on every node, and lvm2-lockd for a shared volume group

        == minimal.conf
        1:54 warning node-not-fenced /cluster/clusternodes/clusternode[@name='solo']
            node solo has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node

        == nasty-format.conf
        4:1 info token-default /cluster
            no token timeout is set, so the RHEL 6 default of 10 s applies: a failed node is detected after about 21 s
            → set token="3000" in <totem> to detect a failed node three times as fast
        10:15 warning node-not-fenced /cluster/clusternodes/clusternode[@name='n1']
            node n1 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        11:2 warning node-not-fenced /cluster/clusternodes/clusternode[@name='n2']
            node n2 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        13:42 warning node-not-fenced /cluster/clusternodes/clusternode[@name='n3']
            node n3 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        19:5 warning stray-text /cluster/rm/service[@name='ein dienst']
            the text "text that means nothing" in <service> has no effect
            → use an attribute, or turn it into a comment: <!-- … -->
        19:32 warning attribute-unknown /cluster/rm/service[@name='ein dienst']/@comment
            unknown attribute comment of <service>; it has no effect
            → remove it

        == nfs.conf
        2:1 info token-default /cluster
            no token timeout is set, so the RHEL 6 default of 10 s applies: a failed node is detected after about 21 s
            → set token="3000" in <totem> to detect a failed node three times as fast
        16:25 info attribute-ignored /cluster/rm/service[@name='nfs']/@nfslock
            nfslock of <service> has no effect
            → NFS exports release their locks when they stop, and an nfsserver resource moves the clients' locks to the new node
        16:37 info attribute-ignored /cluster/rm/service[@name='nfs']/@nfs_client_cache
            nfs_client_cache of <service> has no effect
            → the status checks of NFS exports query the kernel directly, so no cache is needed

        == qdisk-and-logging.conf
        3:9 warning expected-votes-differ /cluster/cman/@expected_votes
            expected_votes is 5, but the nodes have 3 votes in total
            → remove expected_votes; it is calculated from the nodes' votes
        3:28 info attribute-ignored /cluster/cman/@quorum_dev_poll
            quorum_dev_poll of <cman> has no effect
            → this is a setting of cman, which no longer exists
        4:5 info no-effect /cluster/cman/multicast
            <multicast> has no effect
            → knet sends to each node directly; multicast is not used
        6:40 info attribute-ignored /cluster/totem/@secauth
            secauth of <totem> has no effect
            → cluster traffic uses knet with encryption
        7:3 warning no-effect /cluster/quorumd
            <quorumd> has no effect
            → quorum disks are no longer supported; use <qdevice> instead
        10:3 info no-effect /cluster/dlm
            <dlm> has no effect
            → the lock manager is configured in /etc/dlm/dlm.conf
        15:3 info no-effect /cluster/uidgid
            <uidgid> has no effect
            → put this setting in a file in /etc/corosync/uidgid.d instead
        17:5 warning single-failure /cluster/clusternodes/clusternode[@name='q1']
            if q1 fails, all services stop: the other nodes have 2 votes, but quorum needs 3
            → remove expected_votes; it is calculated from the nodes' votes
        22:63 info secret-plain /cluster/fencedevices/fencedevice[@name='drac']/@passwd
            cluster.conf contains a plain-text password
            → to move passwords to a root-only file on each node, use luci (Fence devices) or ccs --movesecrets
        24:7 info attribute-ignored /cluster/rm/@status_poll_interval
            status_poll_interval of <rm> has no effect
            → each resource is checked at the intervals that its resource agent defines

        == service-in-resources.conf
        2:1 info token-default /cluster
            no token timeout is set, so the RHEL 6 default of 10 s applies: a failed node is detected after about 21 s
            → set token="3000" in <totem> to detect a failed node three times as fast
        4:9 warning node-not-fenced /cluster/clusternodes/clusternode[@name='s1']
            node s1 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        5:9 warning node-not-fenced /cluster/clusternodes/clusternode[@name='s2']
            node s2 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        6:9 warning node-not-fenced /cluster/clusternodes/clusternode[@name='s3']
            node s3 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node

        == three-node-nested.conf
        3:21 info transport-ignored /cluster/cman/@transport
            transport of <cman> has no effect: cluster traffic uses knet with encryption
            → no action needed
        32:84 info secret-plain /cluster/fencedevices/fencedevice[@name='ipmi1']/@passwd
            cluster.conf contains 3 plain-text passwords
            → to move passwords to a root-only file on each node, use luci (Fence devices) or ccs --movesecrets
        45:7 warning domain-empty /cluster/rm/failoverdomains/failoverdomain[@name='anywhere']
            failover domain anywhere has no nodes, so it has no effect
            → add nodes or remove the domain
        48:7 info kind-note /cluster/rm/resources/lvm[@name='vg_data']
            <lvm> works differently than it did in RHEL 6
            → by default, the cluster uses LVM tags to activate the volumes on only one node; set volume_list in lvm.conf on every node, or use vg_access_mode="system_id" instead
        55:106 info attribute-ignored /cluster/rm/service[@name='postgres']/@nfslock
            nfslock of <service> has no effect
            → NFS exports release their locks when they stop, and an nfsserver resource moves the clients' locks to the new node

        == two-node-apache.conf
        2:1 info token-default /cluster
            no token timeout is set, so the RHEL 6 default of 10 s applies: a failed node is detected after about 11 s
            → set token="3000" in <totem> to detect a failed node three times as fast
        23:95 info secret-plain /cluster/fencedevices/fencedevice[@name='ilo-node1']/@passwd
            cluster.conf contains 2 plain-text passwords
            → to move passwords to a root-only file on each node, use luci (Fence devices) or ccs --movesecrets
        34:53 info attribute-ignored /cluster/rm/resources/ip[@address='192.168.1.100/24']/@sleeptime
            sleeptime of <ip> has no effect
            → the cluster no longer pauses after it removes the IP address from a node

        == vendor-elements.conf
        3:1 info token-default /cluster
            no token timeout is set, so the RHEL 6 default of 10 s applies: a failed node is detected after about 21 s
            → set token="3000" in <totem> to detect a failed node three times as fast
        3:46 info attribute-unknown /cluster/@acme:owner
            unknown attribute acme:owner of <cluster>; it has no effect
            → no action needed
        4:3 info unknown-element /cluster/acme:inventory
            unknown element <acme:inventory>
            → the element stays in cluster.conf, but the cluster ignores it
        7:5 warning node-not-fenced /cluster/clusternodes/clusternode[@name='v1']
            node v1 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        7:39 info attribute-unknown /cluster/clusternodes/clusternode[@name='v1']/@acme:serial
            unknown attribute acme:serial of <clusternode>; it has no effect
            → no action needed
        8:5 warning node-not-fenced /cluster/clusternodes/clusternode[@name='v2']
            node v2 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        9:5 warning node-not-fenced /cluster/clusternodes/clusternode[@name='v3']
            node v3 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        10:5 warning node-not-fenced /cluster/clusternodes/clusternode[@name='v4']
            node v4 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node

        == virtual-machines.conf
        2:1 info token-default /cluster
            no token timeout is set, so the RHEL 6 default of 10 s applies: a failed node is detected after about 21 s
            → set token="3000" in <totem> to detect a failed node three times as fast

        == windows-line-ends.conf
        2:1 info token-default /cluster
            no token timeout is set, so the RHEL 6 default of 10 s applies: a failed node is detected after about 21 s
            → set token="3000" in <totem> to detect a failed node three times as fast
        4:5 warning node-not-fenced /cluster/clusternodes/clusternode[@name='w1']
            node w1 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        5:5 warning node-not-fenced /cluster/clusternodes/clusternode[@name='w2']
            node w2 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node
        6:5 warning node-not-fenced /cluster/clusternodes/clusternode[@name='w3']
            node w3 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
            → add a fence device and a method for the node

    "#]].assert_eq(&out);
}

#[test]
fn faults_of_the_cluster_and_its_nodes_are_found() {
    check_table(
        &[
            (" config_version='5'", ""),
            ("config_version='5'", "config_version='five'"),
            ("name='c' ", ""),
            ("name='c'", "name='&lt;script&gt;'"),
            ("name='c'", "name='a&#10;b'"),
            ("nodeid='2'", ""),
            ("nodeid='2'", "nodeid='1'"),
            ("nodeid='2'", "nodeid='0'"),
            ("nodeid='2'", "nodeid='-3'"),
            ("clusternode name='n2'", "clusternode name='N1'"),
            ("clusternode name='n2' ", "clusternode "),
            ("clusternode name='n2'", "clusternode name='n 2'"),
            ("<cman/>", "<cman two_node='1' expected_votes='1'/>"),
            ("<cman/>", "<cman expected_votes='1'/>"),
            ("<cman/>", "<cman expected_votes='9'/>"),
            ("<cman/>", "<cman/><cman/>"),
            ("<cman/>", "<cman transport='udpu'/>"),
            ("<totem token='3000'/>", "<totem token='10s'/>"),
            ("nodeid='1'>", "nodeid='1'><altname name='n1-hb'/>"),
        ],
        &expect![[r#"
             config_version='5' ⇒ 
            1:1 error attribute-missing /cluster
                <cluster> has no config_version attribute
                → add the missing attribute, with a value of 1 or higher

            config_version='5' ⇒ config_version='five'
            1:19 error invalid-number /cluster/@config_version
                config_version="five" is not a valid number
                → enter a whole number without a unit

            name='c'  ⇒ 
            1:1 error name-missing /cluster
                a cluster has no name
                → add name="…"

            name='c' ⇒ name='&lt;script&gt;'
            1:10 error name-invalid /cluster/@name
                invalid name "<script>" of a cluster: contains <
                → use letters, digits, "-", "_" and "."

            name='c' ⇒ name='a&#10;b'
            1:10 error name-invalid /cluster/@name
                invalid name "ab" of a cluster: contains a control character
                → use letters, digits, "-", "_" and "."

            nodeid='2' ⇒ 
            5:1 error attribute-missing /cluster/clusternodes/clusternode[@name='n2']
                <clusternode> has no nodeid attribute
                → add the missing attribute, with a value of 1 or higher

            nodeid='2' ⇒ nodeid='1'
            5:24 error nodeid-duplicate /cluster/clusternodes/clusternode[@name='n2']/@nodeid
                nodes n1 and n2 have the same nodeid 1
                → use a different nodeid for each node

            nodeid='2' ⇒ nodeid='0'
            5:24 error nodeid-zero /cluster/clusternodes/clusternode[@name='n2']/@nodeid
                node n2 has nodeid 0
                → use a node ID of 1 or higher

            nodeid='2' ⇒ nodeid='-3'
            5:24 error invalid-number /cluster/clusternodes/clusternode[@name='n2']/@nodeid
                nodeid="-3" is negative
                → enter a whole number of 0 or higher

            clusternode name='n2' ⇒ clusternode name='N1'
            5:14 error name-duplicate /cluster/clusternodes/clusternode[@name='N1']/@name
                node N1 is already defined in line 4
                → rename or remove one of them

            clusternode name='n2'  ⇒ clusternode 
            5:1 error name-missing /cluster/clusternodes/clusternode[2]
                a node has no name
                → add name="…"

            clusternode name='n2' ⇒ clusternode name='n 2'
            5:14 error node-name-invalid /cluster/clusternodes/clusternode[@name='n 2']/@name
                n 2 is not a valid hostname
                → use a hostname or IP address that the other nodes can reach

            <cman/> ⇒ <cman two_node='1' expected_votes='1'/>
            2:7 error two-node-count /cluster/cman/@two_node
                two_node is set, but the cluster has 3 nodes
                → remove two_node and expected_votes from <cman>

            <cman/> ⇒ <cman expected_votes='1'/>
            2:7 error expected-votes-low /cluster/cman/@expected_votes
                with expected_votes="1", 1 of 3 votes are enough for quorum, so after a network failure both halves of the cluster could run all services
                → remove expected_votes; it is calculated from the nodes' votes

            <cman/> ⇒ <cman expected_votes='9'/>
            2:7 error expected-votes-high /cluster/cman/@expected_votes
                with expected_votes="9", the cluster needs 5 votes but has only 3
                → remove expected_votes; it is calculated from the nodes' votes

            <cman/> ⇒ <cman/><cman/>
            2:8 error element-duplicate /cluster/cman[2]
                <cman> appears more than once
                → merge the duplicate elements into the first one

            <cman/> ⇒ <cman transport='udpu'/>
            2:7 info transport-ignored /cluster/cman/@transport
                transport of <cman> has no effect: cluster traffic uses knet with encryption
                → no action needed

            <totem token='3000'/> ⇒ <totem token='10s'/>
            13:13 error invalid-number /cluster/totem/@token
                token="10s" is not a valid number
                → enter a whole number without a unit

            nodeid='1'> ⇒ nodeid='1'><altname name='n1-hb'/>
            3:1 error altname-missing /cluster/clusternodes
                only some nodes have an altname (1 with one, 2 without)
                → the second link needs an address on every node: add the missing altnames
        "#]],
    );
}

#[test]
fn faults_of_fencing_are_found() {
    check_table(
        &[
            ("<device name='ipmi' port='1'/>", "<device name='impi' port='1'/>"),
            ("<device name='ipmi' port='1'/>", "<device port='1'/>"),
            ("<device name='ipmi' port='1'/>", ""),
            ("<fence><method name='m'><device name='ipmi' port='1'/></method></fence>", ""),
            (
                "<device name='ipmi' port='1'/></method>",
                "<device name='ipmi' port='1'/></method><method name='m'><device name='ipmi'/></method>",
            ),
            ("<fencedevices>", "<fencedevices><fencedevice name='ipmi' agent='fence_apc'/>"),
            ("<fencedevices>", "<fencedevices><fencedevice name='2pdu' agent='fence_apc'/>"),
            (" agent='fence_ipmilan'", ""),
            ("agent='fence_ipmilan'", "agent='../../bin/reboot'"),
            ("agent='fence_ipmilan'", "agent='fence_ipmilan' passwd='a&#10;action=off'"),
        ],
        &expect![[r#"
            <device name='ipmi' port='1'/> ⇒ <device name='impi' port='1'/>
            4:67 error unknown-reference /cluster/clusternodes/clusternode[@name='n1']/fence/method[@name='m']/device[@name='impi']/@name
                fence device impi does not exist
                → add <fencedevice name="impi" …>; did you mean ipmi?

            <device name='ipmi' port='1'/> ⇒ <device port='1'/>
            4:59 error name-missing /cluster/clusternodes/clusternode[@name='n1']/fence/method[@name='m']/device
                a <device> has no name
                → add name="…" with the name of a <fencedevice>

            <device name='ipmi' port='1'/> ⇒ 
            4:42 error method-empty /cluster/clusternodes/clusternode[@name='n1']/fence/method[@name='m']
                fence method m has no devices
                → add a <device> or remove the method

            <fence><method name='m'><device name='ipmi' port='1'/></method></fence> ⇒ 
            4:1 warning node-not-fenced /cluster/clusternodes/clusternode[@name='n1']
                node n1 has no fence method: if it fails, its services stay down until an administrator confirms that the node is off
                → add a fence device and a method for the node

            <device name='ipmi' port='1'/></method> ⇒ <device name='ipmi' port='1'/></method><method name='m'><device name='ipmi'/></method>
            4:106 error name-duplicate /cluster/clusternodes/clusternode[@name='n1']/fence/method[@name='m'][2]/@name
                fence method m is already defined in line 4
                → rename or remove one of them
            4:115 warning fence-address-missing /cluster/clusternodes/clusternode[@name='n1']/fence/method[@name='m'][2]/device[@name='ipmi']
                fence_ipmilan cannot fence n1: fence device ipmi has no address
                → add ipaddr="…" with the address of the BMC or power switch

            <fencedevices> ⇒ <fencedevices><fencedevice name='ipmi' agent='fence_apc'/>
            4:59 warning fence-address-missing /cluster/clusternodes/clusternode[@name='n1']/fence/method[@name='m']/device[@name='ipmi']
                fence_apc cannot fence n1: fence device ipmi has no address
                → add ipaddr="…" with the address of the BMC or power switch
            5:59 warning fence-address-missing /cluster/clusternodes/clusternode[@name='n2']/fence/method[@name='m']/device[@name='ipmi']
                fence_apc cannot fence n2: fence device ipmi has no address
                → add ipaddr="…" with the address of the BMC or power switch
            6:59 warning fence-address-missing /cluster/clusternodes/clusternode[@name='n3']/fence/method[@name='m']/device[@name='ipmi']
                fence_apc cannot fence n3: fence device ipmi has no address
                → add ipaddr="…" with the address of the BMC or power switch
            8:72 error name-duplicate /cluster/fencedevices/fencedevice[@name='ipmi'][2]/@name
                fence device ipmi is already defined in line 8
                → rename or remove one of them

            <fencedevices> ⇒ <fencedevices><fencedevice name='2pdu' agent='fence_apc'/>
            8:15 info unused /cluster/fencedevices/fencedevice[@name='2pdu']
                fence device 2pdu is not used by any node
                → add it to a fence method, or remove it
            8:28 warning device-name-digit /cluster/fencedevices/fencedevice[@name='2pdu']/@name
                the name of fence device 2pdu starts with a digit
                → RHEL 6 tools reject such names; start the name with a letter

             agent='fence_ipmilan' ⇒ 
            8:15 error attribute-missing /cluster/fencedevices/fencedevice[@name='ipmi']
                fence device ipmi has no agent
                → add agent="fence_…"

            agent='fence_ipmilan' ⇒ agent='../../bin/reboot'
            8:40 error agent-invalid /cluster/fencedevices/fencedevice[@name='ipmi']/@agent
                ../../bin/reboot is not a valid fence agent name
                → fence agent names start with fence_, for example fence_ipmilan

            agent='fence_ipmilan' ⇒ agent='fence_ipmilan' passwd='a&#10;action=off'
            8:62 error argument-invalid /cluster/fencedevices/fencedevice[@name='ipmi']/@passwd
                attribute passwd contains a line break
                → remove it
            8:62 info secret-plain /cluster/fencedevices/fencedevice[@name='ipmi']/@passwd
                cluster.conf contains a plain-text password
                → to move passwords to a root-only file on each node, use luci (Fence devices) or ccs --movesecrets
        "#]],
    );
}

#[test]
fn faults_of_domains_and_services_are_found() {
    check_table(
        &[
            ("<failoverdomainnode name='n1' priority='1'/>", "<failoverdomainnode name='n9' priority='1'/>"),
            (
                "<failoverdomainnode name='n1' priority='1'/>",
                "<failoverdomainnode name='n1' priority='1'/><failoverdomainnode name='n1' priority='2'/>",
            ),
            ("<failoverdomainnode name='n1' priority='1'/>", "<failoverdomainnode name='n1' priority='200'/>"),
            ("ordered='1'><failoverdomainnode name='n1' priority='1'/>", "restricted='1'>"),
            ("ordered='1'", "ordered='yes'"),
            (
                "</failoverdomains>",
                "<failoverdomain name='EAST'><failoverdomainnode name='n2'/></failoverdomain></failoverdomains>",
            ),
            ("domain='east'", "domain='esat'"),
            ("domain='east'", "depend='service:db'"),
            ("domain='east'", "depend='service:web'"),
            ("domain='east'", "recovery='restrat'"),
            ("domain='east'", "restart_expire_time='5x'"),
            ("<service name='web'", "<service name=''"),
            ("</rm>", "<service name='web'><script name='s' file='/etc/init.d/s'/></service></rm>"),
            ("</rm>", "<service ref='db'/></rm>"),
        ],
        &expect![[r#"
            <failoverdomainnode name='n1' priority='1'/> ⇒ <failoverdomainnode name='n9' priority='1'/>
            10:78 error unknown-reference /cluster/rm/failoverdomains/failoverdomain[@name='east']/failoverdomainnode[@name='n9']/@name
                node n9 does not exist
                → add the node to the cluster, or remove it from this failover domain; did you mean n1?

            <failoverdomainnode name='n1' priority='1'/> ⇒ <failoverdomainnode name='n1' priority='1'/><failoverdomainnode name='n1' priority='2'/>
            10:122 error name-duplicate /cluster/rm/failoverdomains/failoverdomain[@name='east']/failoverdomainnode[@name='n1'][2]/@name
                failover domain node n1 is already defined in line 10
                → rename or remove one of them

            <failoverdomainnode name='n1' priority='1'/> ⇒ <failoverdomainnode name='n1' priority='200'/>
            10:88 warning priority-invalid /cluster/rm/failoverdomains/failoverdomain[@name='east']/failoverdomainnode[@name='n1']/@priority
                priority="200" is treated as 0, the highest priority
                → use a value from 1 (highest) to 100

            ordered='1'><failoverdomainnode name='n1' priority='1'/> ⇒ restricted='1'>
            10:18 error domain-empty /cluster/rm/failoverdomains/failoverdomain[@name='east']
                restricted failover domain east has no nodes: its services cannot run
                → add nodes or remove restricted="1"

            ordered='1' ⇒ ordered='yes'
            10:46 warning switch-not-a-number /cluster/rm/failoverdomains/failoverdomain[@name='east']/@ordered
                ordered="yes" is treated as off
                → use 1 for on, 0 for off

            </failoverdomains> ⇒ <failoverdomain name='EAST'><failoverdomainnode name='n2'/></failoverdomain></failoverdomains>
            10:135 error name-duplicate /cluster/rm/failoverdomains/failoverdomain[@name='EAST']/@name
                failover domain EAST is already defined in line 10
                → rename or remove one of them

            domain='east' ⇒ domain='esat'
            12:21 error unknown-reference /cluster/rm/service[@name='web']/@domain
                failover domain esat does not exist
                → add the domain or remove the domain attribute; did you mean east?

            domain='east' ⇒ depend='service:db'
            12:21 error unknown-reference /cluster/rm/service[@name='web']/@depend
                service:db does not exist
                → use depend="service:NAME" or depend="vm:NAME"; did you mean service:web?

            domain='east' ⇒ depend='service:web'
            12:21 error dependency-circle /cluster/rm/service[@name='web']/@depend
                service:web depends on itself and cannot start
                → remove one depend attribute to break the loop

            domain='east' ⇒ recovery='restrat'
            12:21 warning recovery-unknown /cluster/rm/service[@name='web']/@recovery
                unknown value recovery="restrat"; using restart
                → use restart, relocate, disable, restart-disable or fence

            domain='east' ⇒ restart_expire_time='5x'
            12:21 error time-invalid /cluster/rm/service[@name='web']/@restart_expire_time
                restart_expire_time="5x" is not a valid duration
                → enter seconds or numbers with a unit (s, m, h, d, w, y): 90, 5m, 1h30m

            <service name='web' ⇒ <service name=''
            12:1 error name-missing /cluster/rm/service
                a service has no name
                → add name="…"

            </rm> ⇒ <service name='web'><script name='s' file='/etc/init.d/s'/></service></rm>
            13:10 error name-duplicate /cluster/rm/service[@name='web'][2]/@name
                service web is already defined in line 12
                → rename or remove one of them

            </rm> ⇒ <service ref='db'/></rm>
            13:10 error unknown-reference /cluster/rm/service[@ref='db']/@ref
                service db is not defined in <resources>
                → define it in <resources>, or use <service name="db">
        "#]],
    );
}

#[test]
fn faults_of_resources_are_found() {
    check_table(
        &[
            ("<ip ref='10.0.0.1/24'/>", "<ip ref='10.0.0.2/24'/>"),
            ("<ip ref='10.0.0.1/24'/>", "<ip ref='10.0.0.1/24' monitor_link='0'/>"),
            ("<ip ref='10.0.0.1/24'/>", "<condor name='x'/>"),
            ("<ip ref='10.0.0.1/24'/>", "<oradg name='x'/>"),
            ("<ip ref='10.0.0.1/24'/>", "<fs name='x' device='/dev/sda1'/>"),
            (
                "<ip ref='10.0.0.1/24'/>",
                "<fs name='x' device='/dev/sda1' mountpoint='/a'/><fs name='y' device='/dev/sda1' mountpoint='/b'/>",
            ),
            (
                "<ip ref='10.0.0.1/24'/>",
                "<fs name='x' device='/dev/sda1' mountpoint='/a' self_fence='1' mount_point='/b'/>",
            ),
            ("<ip ref='10.0.0.1/24'/>", "<script name='x' file='httpd'/><script name='x' file='/etc/init.d/x'/>"),
            ("<ip ref='10.0.0.1/24'/>", "<script name='x' file='/etc/init.d/x'/><script ref='x'/>"),
            ("<ip ref='10.0.0.1/24'/>", "<ip ref='10.0.0.1/24'><nfsexport name='e'/></ip>"),
            ("<ip ref='10.0.0.1/24'/>", "<nfsclient name='c' target='*'/>"),
            ("<ip ref='10.0.0.1/24'/>", "<ip ref='10.0.0.1/24'><action name='status' interval='often'/></ip>"),
            (
                "<resources><ip address='10.0.0.1/24'/>",
                "<resources><ip address='10.0.0.1/24'/><ip address='10.0.0.999'/>",
            ),
            (
                "<resources><ip address='10.0.0.1/24'/>",
                "<resources><ip address='10.0.0.1/24'/><fs device='/dev/sda1' mountpoint='/'/>",
            ),
            ("<resources>", "<resources><ip address='10.0.0.1/24'/>"),
            ("</rm>", "<service name='b'><ip ref='10.0.0.1/24'/></service></rm>"),
            ("</rm>", "<vm name='g'><ip address='10.0.0.7'/></vm></rm>"),
        ],
        &expect![[r#"
            <ip ref='10.0.0.1/24'/> ⇒ <ip ref='10.0.0.2/24'/>
            12:1 info service-empty /cluster/rm/service[@name='web']
                service:web has no resources: it starts but runs nothing
                → add resources
            12:39 error unknown-reference /cluster/rm/service[@name='web']/ip[@ref='10.0.0.2/24']/@ref
                ip 10.0.0.2/24 is not defined in <resources>
                → add it to <resources>; did you mean 10.0.0.1/24?

            <ip ref='10.0.0.1/24'/> ⇒ <ip ref='10.0.0.1/24' monitor_link='0'/>
            12:57 warning attribute-ignored /cluster/rm/service[@name='web']/ip[@ref='10.0.0.1/24']/@monitor_link
                the attribute monitor_link has no effect on an element that refers to a resource with ref
                → set the attribute in the resource's definition in <resources>, or define the resource here instead of using ref

            <ip ref='10.0.0.1/24'/> ⇒ <condor name='x'/>
            12:35 error unknown-kind /cluster/rm/service[@name='web']/condor[@name='x']
                unknown resource type <condor>
                → use <ocf type="…">, <systemd unit="…"> or <script file="…">

            <ip ref='10.0.0.1/24'/> ⇒ <oradg name='x'/>
            12:35 error no-successor /cluster/rm/service[@name='web']/oradg[@name='x']
                <oradg> is no longer supported
                → Data Guard manages failover with its own broker; use orainstance for a single database

            <ip ref='10.0.0.1/24'/> ⇒ <fs name='x' device='/dev/sda1'/>
            12:35 error attribute-missing /cluster/rm/service[@name='web']/fs[@name='x']
                fs:x has no mountpoint attribute
                → add mountpoint="…"

            <ip ref='10.0.0.1/24'/> ⇒ <fs name='x' device='/dev/sda1' mountpoint='/a'/><fs name='y' device='/dev/sda1' mountpoint='/b'/>
            12:97 error value-duplicate /cluster/rm/service[@name='web']/fs[@name='y']/@device
                device="/dev/sda1" is also used in line 12
                → two resources of type fs cannot use the same value; define the resource once in <resources>, and refer to it with ref="…"

            <ip ref='10.0.0.1/24'/> ⇒ <fs name='x' device='/dev/sda1' mountpoint='/a' self_fence='1' mount_point='/b'/>
            12:98 warning attribute-unknown /cluster/rm/service[@name='web']/fs[@name='x']/@mount_point
                unknown attribute mount_point of <fs>; it has no effect
                → remove the attribute, or use an <ocf> resource, which passes any parameter to its resource agent; did you mean mountpoint?

            <ip ref='10.0.0.1/24'/> ⇒ <script name='x' file='httpd'/><script name='x' file='/etc/init.d/x'/>
            12:52 error attribute-invalid /cluster/rm/service[@name='web']/script[@name='x'][1]/@file
                file="httpd" of script:x is not valid
                → enter the full path, for example /etc/init.d/httpd
            12:74 error name-duplicate /cluster/rm/service[@name='web']/script[@name='x'][2]/@name
                script x is already defined in line 12
                → change the name of one of the two resources; to use the same resource twice, define it in <resources> and refer to it with ref="x"

            <ip ref='10.0.0.1/24'/> ⇒ <script name='x' file='/etc/init.d/x'/><script ref='x'/>
            12:82 error unknown-reference /cluster/rm/service[@name='web']/script[@ref='x']/@ref
                script x is defined inside a service (line 12), not in <resources>
                → define the resource once in <resources>, and refer to it with ref="…" in both places

            <ip ref='10.0.0.1/24'/> ⇒ <ip ref='10.0.0.1/24'><nfsexport name='e'/></ip>
            12:57 error nesting-forbidden /cluster/rm/service[@name='web']/ip[@ref='10.0.0.1/24']/nfsexport[@name='e']
                <nfsexport> is not allowed inside <ip>
                → move the inner element up one level, or into the file system resource

            <ip ref='10.0.0.1/24'/> ⇒ <nfsclient name='c' target='*'/>
            12:35 error attribute-missing /cluster/rm/service[@name='web']/nfsclient[@name='c']
                nfsclient:c has no path attribute
                → add path="…"

            <ip ref='10.0.0.1/24'/> ⇒ <ip ref='10.0.0.1/24'><action name='status' interval='often'/></ip>
            12:79 error time-invalid /cluster/rm/service[@name='web']/ip[@ref='10.0.0.1/24']/action[@name='status']/@interval
                interval="often" is not a valid duration
                → enter seconds or numbers with a unit (s, m, h, d, w, y): 90, 5m, 1h30m

            <resources><ip address='10.0.0.1/24'/> ⇒ <resources><ip address='10.0.0.1/24'/><ip address='10.0.0.999'/>
            11:43 error attribute-invalid /cluster/rm/resources/ip[@address='10.0.0.999']/@address
                address="10.0.0.999" of ip:10.0.0.999 is not valid
                → enter an IPv4 or IPv6 address

            <resources><ip address='10.0.0.1/24'/> ⇒ <resources><ip address='10.0.0.1/24'/><fs device='/dev/sda1' mountpoint='/'/>
            11:39 error name-missing /cluster/rm/resources/fs
                a resource of type fs has no name
                → add name="…", or refer to a resource with ref="…"

            <resources> ⇒ <resources><ip address='10.0.0.1/24'/>
            11:43 error name-duplicate /cluster/rm/resources/ip[@address='10.0.0.1/24'][2]/@address
                ip 10.0.0.1/24 is already defined in line 11
                → change the address of one of the two resources; to use the same resource twice, define it in <resources> and refer to it with ref="10.0.0.1/24"

            </rm> ⇒ <service name='b'><ip ref='10.0.0.1/24'/></service></rm>
            13:19 error shared-by-services /cluster/rm/service[@name='b']/ip[@ref='10.0.0.1/24']
                service:web and service:b use the same address 10.0.0.1
                → use this resource in only one of the two services; as long as service:web is enabled, service:b will not start

            </rm> ⇒ <vm name='g'><ip address='10.0.0.7'/></vm></rm>
            13:14 error nesting-forbidden /cluster/rm/vm[@name='g']/ip[@address='10.0.0.7']
                a virtual machine cannot contain <ip>
                → move the resource out of the virtual machine into a separate service
        "#]],
    );
}

#[test]
fn a_successor_has_a_higher_version_and_the_same_name() {
    let old = conf::load(SOUND).accept().unwrap();
    let validate = |from: &str, to: &str| told(&check_successor(&old, &conf::load(&SOUND.replace(from, to))));
    assert_eq!(validate("config_version='5'", "config_version='6'"), "");
    expect![[r#"
        1:19 error version-not-higher /cluster/@config_version
            config_version 5 is not higher than the active version 5
            → set config_version to 6
    "#]]
    .assert_eq(&validate("config_version='5'", "config_version='5'"));
    expect![[r#"
        1:19 error version-not-higher /cluster/@config_version
            config_version 4 is not higher than the active version 5
            → set config_version to 6
        1:10 error cluster-name-changed /cluster/@name
            the cluster name is c, not d
            → an existing cluster cannot be renamed
    "#]]
    .assert_eq(&validate("name='c' config_version='5'", "name='d' config_version='4'"));
}

#[test]
fn a_configuration_with_an_error_is_not_accepted() {
    let text = sample("three-node-nested.conf");
    assert!(conf::load(&text).accept().is_ok());
    let findings = conf::load(&text.replace("ref=\"pgdata\"", "ref=\"pgdata2\"")).accept().unwrap_err();
    assert!(findings.iter().any(|finding| finding.rule == "unknown-reference"), "{}", told(&findings));
}

#[test]
fn ineffective_marks_are_reported() {
    let ip = "<ip ref='10.0.0.1/24'/></service>";
    let marked = |marks: &str| format!("<ip ref='10.0.0.1/24' {marks}/></service>");
    let twice = format!("{}<service name='b'><ip ref='10.0.0.1/24'/></service>", marked("__independent_subtree='2'"));
    let number = marked("__independent_subtree='1' __max_restarts='3'");
    let time = marked("__failure_expire_time='1m'");
    let both = marked("__max_failures='1' __failure_expire_time='1m'");
    check_table(
        &[(ip, &twice), (ip, &number), (ip, &time), (ip, &both)],
        &expect![[r#"
            <ip ref='10.0.0.1/24'/></service> ⇒ <ip ref='10.0.0.1/24' __independent_subtree='2'/></service><service name='b'><ip ref='10.0.0.1/24'/></service>
            12:57 warning isolation-ignored /cluster/rm/service[@name='web']/ip[@ref='10.0.0.1/24']/@__independent_subtree
                ip 10.0.0.1/24 is used more than once and cannot be non-critical
                → define it separately in each service, or remove __independent_subtree
            12:112 error shared-by-services /cluster/rm/service[@name='b']/ip[@ref='10.0.0.1/24']
                service:web and service:b use the same address 10.0.0.1
                → use this resource in only one of the two services; as long as service:web is enabled, service:b will not start

            <ip ref='10.0.0.1/24'/></service> ⇒ <ip ref='10.0.0.1/24' __independent_subtree='1' __max_restarts='3'/></service>
            12:83 warning isolation-ignored /cluster/rm/service[@name='web']/ip[@ref='10.0.0.1/24']/@__max_restarts
                __max_restarts has no effect without __restart_expire_time
                → add __restart_expire_time, or remove __max_restarts

            <ip ref='10.0.0.1/24'/></service> ⇒ <ip ref='10.0.0.1/24' __failure_expire_time='1m'/></service>
            12:57 warning isolation-ignored /cluster/rm/service[@name='web']/ip[@ref='10.0.0.1/24']/@__failure_expire_time
                __failure_expire_time has no effect without __max_failures
                → add __max_failures, or remove __failure_expire_time

            <ip ref='10.0.0.1/24'/></service> ⇒ <ip ref='10.0.0.1/24' __max_failures='1' __failure_expire_time='1m'/></service>
        "#]],
    );
}

#[test]
fn require_witness_with_power_off_is_reported() {
    check_table(
        &[(
            "<fencedevices>",
            "<fence_daemon require_witness='1'/><fencedevices><fencedevice name='pdu' agent='fence_apc' action='off'/>",
        )],
        &expect![[r#"
            <fencedevices> ⇒ <fence_daemon require_witness='1'/><fencedevices><fencedevice name='pdu' agent='fence_apc' action='off'/>
            8:50 info unused /cluster/fencedevices/fencedevice[@name='pdu']
                fence device pdu is not used by any node
                → add it to a fence method, or remove it
            8:92 warning witness-never /cluster/fencedevices/fencedevice[@name='pdu']/@action
                fence device pdu leaves the node powered off, but with require_witness the cluster recovers services only after the fenced node has rebooted
                → use action="reboot"; otherwise, each time the node is fenced, you must power it on or run fence_ack_manual
        "#]],
    );
}

#[test]
fn obsolete_service_attributes_are_reported() {
    check_table(
        &[
            ("domain='east'", "nfslock='1'"),
            ("domain='east'", "nfs_client_cache='yes'"),
            ("domain='east'", "nfslock='0' nfs_client_cache='0' hardrecovery='1' priority='0'"),
            ("domain='east'", "priority='3'"),
            ("<rm>", "<rm central_processing='1'><service name='other' priority='3'/>"),
            ("</rm>", "<vm name='g' migrate='pause'/></rm>"),
            ("</rm>", "<vm name='g' migrate='offline'/></rm>"),
        ],
        &expect![[r#"
            domain='east' ⇒ nfslock='1'
            12:21 info attribute-ignored /cluster/rm/service[@name='web']/@nfslock
                nfslock of <service> has no effect
                → NFS exports release their locks when they stop, and an nfsserver resource moves the clients' locks to the new node

            domain='east' ⇒ nfs_client_cache='yes'
            12:21 info attribute-ignored /cluster/rm/service[@name='web']/@nfs_client_cache
                nfs_client_cache of <service> has no effect
                → the status checks of NFS exports query the kernel directly, so no cache is needed

            domain='east' ⇒ nfslock='0' nfs_client_cache='0' hardrecovery='1' priority='0'

            domain='east' ⇒ priority='3'
            12:21 info attribute-ignored /cluster/rm/service[@name='web']/@priority
                priority has no effect without central_processing="1"
                → set <rm central_processing="1">

            <rm> ⇒ <rm central_processing='1'><service name='other' priority='3'/>
            9:28 info service-empty /cluster/rm/service[@name='other']
                service:other has no resources: it starts but runs nothing
                → add resources

            </rm> ⇒ <vm name='g' migrate='pause'/></rm>

            </rm> ⇒ <vm name='g' migrate='offline'/></rm>
            13:14 warning migrate-unknown /cluster/rm/vm[@name='g']/@migrate
                unknown value migrate="offline"; using live
                → use live or pause
        "#]],
    );
}

#[test]
fn new_tags_must_be_within_the_limits_and_stored_ones_block_nothing() {
    let with = |name: &str, tags: &str| {
        conf::load(&format!(
            "<cluster name='a' config_version='1'><rm><service name='{name}' tags='{tags}'/></rm></cluster>"
        ))
    };
    let many = |count: usize| String::from_iter((0..count).map(|number| format!("t{number} ")));
    for (stored, name, next, is_refused) in [
        ("", "web", "a/b", true),
        ("", "web", &*many(21), true),
        ("a/b", "web", "a/b c/d", true),
        (&*many(22), "web", &*many(23), true),
        ("a/b", "web", "a/b prod", false),
        ("a/b", "renamed", "a/b", false),
        (&*many(22), "web", &*(many(21) + "other"), false),
    ] {
        let findings = check_successor(&with("web", stored).conf.unwrap(), &with(name, next));
        assert_eq!(findings.iter().any(|finding| finding.rule == "tags-invalid"), is_refused, "{stored} to {next}");
    }
}
