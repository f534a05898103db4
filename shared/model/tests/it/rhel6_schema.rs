//! Anything that the RHEL 6 schema (cluster.rng) rejects must produce a finding. Each row breaks one schema rule in an
//! otherwise valid file.

use model::conf::{Severity, load};

/// A file without findings that the schema accepts.
const SOUND: &str = "<cluster name='c' config_version='5'>
<cman port='5405'/><totem token='3000'><interface ringnumber='0'/></totem>
<fence_daemon post_join_delay='6'/><logging><logging_daemon name='corosync'/></logging>
<clusternodes>
<clusternode name='n1' nodeid='1'><altname name='m1'/><fence><method name='m'><device name='ipmi' port='1'/></method></fence></clusternode>
<clusternode name='n2' nodeid='2'><altname name='m2'/><fence><method name='m'><device name='ipmi' port='2'/></method></fence></clusternode>
<clusternode name='n3' nodeid='3'><altname name='m3'/><fence><method name='m'><device name='ipmi' port='3'/></method></fence></clusternode>
</clusternodes>
<fencedevices><fencedevice name='ipmi' agent='fence_ipmilan'/></fencedevices>
<rm log_level='6'>
<failoverdomains><failoverdomain name='east' ordered='1'><failoverdomainnode name='n1' priority='1'/></failoverdomain></failoverdomains>
<resources><ip address='10.0.0.1/24'/><service name='both'><script name='b' file='/etc/init.d/b'/></service></resources>
<service name='web' domain='east'><ip ref='10.0.0.1/24'/><script name='s' file='/etc/init.d/s'/></service>
<vm name='guest' xmlfile='/etc/guest.xml'/>
</rm>
</cluster>";

/// Original text and its replacement.
const REFUSED: &[(&str, &str)] = &[
    // The whole file.
    ("<cluster name='c'", "<cluster"),
    (" config_version='5'", ""),
    ("config_version='5'", "config_version='5' alias='x'"),
    ("config_version='5'", "config_version='5' xmlns='http://example.com'"),
    ("config_version='5'", "config_version='5' xmlns:a='http://example.com' a:owner='x'"),
    ("<cman port='5405'/>", "<cman port='5405'/><cman/>"),
    ("<cman port='5405'/>", "<cman port='5405'/>text"),
    ("<cman port='5405'/>", "<cman port='5405'/><inventory/>"),
    ("<rm log_level='6'>", "<rm/><rm log_level='6'>"),
    // Numbers.
    ("port='5405'", "port=''"),
    ("port='5405'", "port='x'"),
    ("port='5405'", "port='-1'"),
    ("port='5405'", "expected_votes='0'"),
    ("port='5405'", "expected_votes='three'"),
    ("port='5405'", "disallowed='no'"),
    ("port='5405'", "quorum_dev_poll='5s'"),
    ("port='5405'", "shutdown_timeout=''"),
    ("port='5405'", "ccsd_poll='x'"),
    ("port='5405'", "cluster_id='x'"),
    ("nodeid='1'", "nodeid=''"),
    ("nodeid='1'", "nodeid='0'"),
    ("nodeid='1'", "nodeid='1' votes='0'"),
    ("nodeid='1'", "nodeid='1' votes=''"),
    ("log_level='6'", "log_level=''"),
    ("log_level='6'", "log_level='debug'"),
    ("log_level='6'", "status_child_max='many'"),
    ("log_level='6'", "status_poll_interval='10s'"),
    ("log_level='6'", "transition_throttling=''"),
    ("log_level='6'", "central_processing='yes'"),
    ("log_level='6'", "disabled='no'"),
    // Keywords.
    ("port='5405'", "transport='tcp'"),
    ("port='5405'", "transport=''"),
    // Names that the schema requires.
    ("<altname name='m1'/>", "<altname/>"),
    ("<method name='m'><device name='ipmi' port='1'/>", "<method><device name='ipmi' port='1'/>"),
    ("<device name='ipmi' port='1'/>", "<device port='1'/>"),
    ("<device name='ipmi' port='1'/>", "<device name='impi' port='1'/>"),
    ("<logging_daemon name='corosync'/>", "<logging_daemon/>"),
    ("<fencedevice name='ipmi' agent='fence_ipmilan'/>", "<fencedevice name='ipmi'/>"),
    ("<failoverdomain name='east'", "<failoverdomain"),
    ("<failoverdomainnode name='n1'", "<failoverdomainnode"),
    ("<service name='web'", "<service"),
    ("<vm name='guest'", "<vm"),
    // Names of fence devices are XML identifiers.
    ("</fencedevices>", "<fencedevice name='1a' agent='fence_apc'/></fencedevices>"),
    ("</fencedevices>", "<fencedevice name='a b' agent='fence_apc'/></fencedevices>"),
    ("</fencedevices>", "<fencedevice name='-a' agent='fence_apc'/></fencedevices>"),
    ("</fencedevices>", "<fencedevice name='ipmi' agent='fence_apc'/></fencedevices>"),
    // Attributes that an element does not have.
    ("port='5405'", "__max_restarts='1'"),
    ("port='5405'", "token='1'"),
    ("token='3000'", "token='3000' port='1'"),
    ("ringnumber='0'", "ringnumber='0' port='1'"),
    ("post_join_delay='6'", "post_join='6'"),
    ("<logging>", "<logging level='7'>"),
    ("<logging_daemon name='corosync'/>", "<logging_daemon name='corosync' level='7'/>"),
    ("<clusternodes>", "<clusternodes count='3'>"),
    ("nodeid='1'", "nodeid='1' ip='10.0.0.9'"),
    ("<altname name='m1'/>", "<altname name='m1' nodeid='1'/>"),
    (
        "<fence><method name='m'><device name='ipmi' port='1'/>",
        "<fence a='0'><method name='m'><device name='ipmi' port='1'/>",
    ),
    ("<method name='m'><device name='ipmi' port='1'/>", "<method name='m' a='0'><device name='ipmi' port='1'/>"),
    ("<device name='ipmi' port='1'/>", "<device name='ipmi' prot='1'/>"),
    ("agent='fence_ipmilan'", "agent='fence_ipmilan' ipadr='10.0.0.9'"),
    ("<fencedevices>", "<fencedevices a='0'>"),
    ("<failoverdomains>", "<failoverdomains a='0'>"),
    ("ordered='1'", "ordered='1' failback='0'"),
    ("priority='1'", "priority='1' votes='0'"),
    ("<resources>", "<resources a='0'>"),
    ("domain='east'", "domain='east' restart='0'"),
    ("domain='east'", "domain='east' __restarts='0'"),
    ("name='guest'", "name='guest' ram='0'"),
    ("file='/etc/init.d/s'", "file='/etc/init.d/s' user='0'"),
    ("file='/etc/init.d/s'", "file='/etc/init.d/s' __restarts='0'"),
    // A reference allows no other attributes.
    ("<ip ref='10.0.0.1/24'/>", "<ip ref='10.0.0.1/24' monitor_link='0'/>"),
    ("<vm name='guest'", "<service ref='both' domain='east'/><vm name='guest'"),
    // Elements in the wrong place.
    ("<cman port='5405'/>", "<cman port='5405'><totem/></cman>"),
    ("<cman port='5405'/>", "<cman port='5405'/><method name='m'/>"),
    ("<cman port='5405'/>", "<cman port='5405'/><service name='x'/>"),
    ("<altname name='m1'/>", "<altname name='m1'/><altname name='o1'/>"),
    ("<altname name='m1'/>", "<altname name='m1'/><device name='ipmi'/>"),
    ("<fencedevices>", "<fencedevices><device name='ipmi'/>"),
    ("<failoverdomains>", "<failoverdomains><failoverdomainnode name='n1'/>"),
    ("<resources>", "<resources><failoverdomain name='x'/>"),
    ("<script name='s'", "<failoverdomain name='x'/><script name='s'"),
    ("<script name='s'", "<service name='inner'/><script name='s'"),
    ("<ip ref='10.0.0.1/24'/>", "<ip ref='10.0.0.1/24'><action name='status' time='1'/></ip>"),
    ("<ip ref='10.0.0.1/24'/>", "<ip ref='10.0.0.1/24'><action interval='1m'/></ip>"),
    // Elements that are now ignored, regardless of content.
    ("<cman port='5405'/>", "<cman port='5405'/><quorumd lable='x'/>"),
    ("<cman port='5405'/>", "<cman port='5405'/><dlm><lockspace/></dlm>"),
    ("<cman port='5405'/>", "<cman port='5405'><multicast address='x'/></cman>"),
];

#[test]
fn rhel_6_schema_violations_have_findings() {
    let sound = load(SOUND).findings;
    assert!(sound.is_empty(), "{sound:#?}");
    let mut silent = Vec::new();
    for (from, to) in REFUSED {
        assert!(SOUND.contains(from), "{from}");
        if load(&SOUND.replacen(from, to, 1)).findings.is_empty() {
            silent.push(to);
        }
    }
    assert!(silent.is_empty(), "accepted without a finding: {silent:#?}");
}

#[test]
fn missing_required_attribute_is_an_error() {
    for (from, to, text) in [
        ("<altname name='m1'/>", "<altname/>", "<altname> has no name attribute"),
        (
            "<ip ref='10.0.0.1/24'/>",
            "<ip ref='10.0.0.1/24'><action interval='1m'/></ip>",
            "<action> has no name attribute",
        ),
    ] {
        let findings = load(&SOUND.replacen(from, to, 1)).findings;
        let found = findings.iter().find(|finding| finding.text == text);
        assert!(found.is_some_and(|finding| finding.severity == Severity::Error), "{to}: {findings:#?}");
    }
}

#[test]
fn table_defaults_match_effective_defaults() {
    let default = |path: &str, name: &str| model::conf::elements::row(path, name).default.to_owned();
    let text = SOUND.replace("<fence_daemon post_join_delay='6'/>", "<qdevice host='q'/>").replace("token='3000'", "");
    let conf = load(&text).conf.unwrap();
    let (fence, qdevice, service) = (conf.fence_daemon, conf.qdevice.unwrap(), &conf.services[0]);
    for (path, name, counts) in [
        ("/cluster/cman", "port", conf.cman.port.to_string()),
        ("/cluster/totem", "token", conf.totem.token_ms.to_string()),
        ("/cluster/totem", "rrp_mode", conf.totem.link_mode.name().to_owned()),
        ("/cluster/fence_daemon", "post_join_delay", fence.post_join_delay_s.unwrap().to_string()),
        ("/cluster/fence_daemon", "post_fail_delay", fence.post_fail_delay_s.to_string()),
        ("/cluster/fence_daemon", "override_time", fence.override_time_s.to_string()),
        ("/cluster/fence_daemon", "witness_timeout", fence.witness_timeout_s.to_string()),
        ("/cluster/qdevice", "port", qdevice.port.to_string()),
        ("/cluster/qdevice", "algorithm", qdevice.algorithm.name().to_owned()),
        ("/cluster/clusternodes/clusternode", "votes", conf.nodes[0].votes.to_string()),
        ("/cluster/rm/service", "autostart", u8::from(service.autostart).to_string()),
        ("/cluster/rm/service", "recovery", service.recovery.name().to_owned()),
    ] {
        assert_eq!(default(path, name), counts, "{name} of {path}");
    }
}
