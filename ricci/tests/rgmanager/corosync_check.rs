//! corosync itself reads the files that are rendered from cluster.conf: `corosync -t` with everything that the console
//! can set.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use model::conf::cluster::corosync::{RenderOptions, render_corosync_conf};
use model::conf::elements::{Values, find};
use model::conf::types::{Conf, Node};

const NODES: &str = "<clusternodes><clusternode name='a' nodeid='1'><altname name='a2'/></clusternode>\
                     <clusternode name='b' nodeid='2'><altname name='b2'/></clusternode></clusternodes>";

/// corosync's error for the generated file; `None` if it accepts the file.
fn refused(folder: &Path, inside: &str, change: impl Fn(String) -> String) -> Option<String> {
    let text = format!("<cluster name='c' config_version='1'>{inside}{NODES}</cluster>");
    refusal(folder, &model::conf::load(&text).conf.unwrap(), change)
}

fn refusal(folder: &Path, conf: &Conf, change: impl Fn(String) -> String) -> Option<String> {
    // corosync would try to resolve the names, which do not exist.
    let of_node = |(number, node): (usize, &Node)| {
        let links = 0..=usize::from(node.altname.is_some());
        (node.name.clone(), links.map(|link| format!("127.{}.{}.{}", number / 200, number % 200, link + 1)).collect())
    };
    let addresses = conf.nodes.iter().enumerate().map(of_node).collect();
    let logfile = folder.join("corosync.log").display().to_string();
    let rendered = render_corosync_conf(conf, &RenderOptions { addresses, logfile, ..RenderOptions::default() });
    let key = folder.join("key");
    std::fs::write(&key, [7; 256]).unwrap();
    let rendered = rendered.replacen("totem {\n", &format!("totem {{\n    keyfile: {}\n", key.display()), 1);
    let path = folder.join("corosync.conf");
    std::fs::write(&path, change(rendered)).unwrap();
    let ran = Command::new("corosync").arg("-t").arg("-c").arg(&path).output().expect("corosync is installed");
    let said = format!("{}{}", String::from_utf8_lossy(&ran.stdout), String::from_utf8_lossy(&ran.stderr));
    (!ran.status.success()).then_some(said)
}

#[test]
fn corosync_takes_every_setting_of_the_console() {
    let folder = tempfile::tempdir().unwrap();
    let samples = [
        "",
        "<cman two_node='1' expected_votes='1'/>",
        "<cman two_node='1' expected_votes='1' wait_for_all='0'/>",
        "<cman expected_votes='2' wait_for_all='1' port='6000'/>",
        "<totem token='3000' consensus='4000' join='100' token_retransmits_before_loss_const='10' rrp_mode='active'/>",
        "<totem token='400' consensus='10' token_retransmits_before_loss_const='20' rrp_mode='rr'/>",
        "<totem><interface ringnumber='0' knet_link_priority='255' knet_ping_interval='500' knet_ping_timeout='1000' \
         knet_pong_count='3'/><interface ringnumber='1' mcastport='7000' knet_ping_interval='9'/></totem>",
        "<qdevice host='w'/>",
        "<qdevice host='w' port='5500' algorithm='lms' tie_breaker='2' tls='off' timeout='9000' sync_timeout='12000' heuristics='on'>\
         <heuristic name='gateway' program='/usr/bin/ping -c1 -w1 10.0.0.254'/></qdevice>",
        "<logging to_syslog='no' to_logfile='yes' syslog_facility='local7' syslog_priority='emerg' logfile_priority='debug' debug='on'>\
         <logging_daemon name='corosync' syslog_priority='warning'/><logging_daemon name='corosync' subsys='KNET' debug='off'/>\
         <logging_daemon name='rgmanager' debug='on'/></logging>",
    ];
    for sample in samples {
        assert_eq!(refused(folder.path(), sample, |text| text), None, "{sample}");
    }
}

#[test]
fn corosync_rejects_what_validation_reports_as_an_error() {
    let folder = tempfile::tempdir().unwrap();
    for sample in ["<logging syslog_facility='local9'/>", "<logging syslog_priority='loud'/>"] {
        assert!(refused(folder.path(), sample, |text| text).is_some(), "{sample}");
    }
    // The invalid value is replaced by the default. Written verbatim, it would prevent corosync from starting.
    assert_eq!(refused(folder.path(), "<totem rrp_mode='fast'/>", |text| text), None);
    assert!(refused(folder.path(), "", |text| text.replace("link_mode: passive", "link_mode: fast")).is_some());
}

/// The elements whose attributes reach corosync.conf.
const ELEMENTS: [&str; 7] =
    ["cman", "totem", "totem/interface", "qdevice", "logging", "logging/logging_daemon", "clusternodes/clusternode"];

/// A cluster with all `ELEMENTS`, in which one of them has this attribute.
fn with_attribute(element: &str, name: &str, value: &str) -> String {
    let attributes = |of: &str, usual: &[(&str, &str)]| {
        let all: BTreeMap<_, _> = usual.iter().copied().chain((of == element).then_some((name, value))).collect();
        all.iter().map(|(name, value)| format!(" {name}='{value}'")).collect::<Vec<_>>().concat()
    };
    format!(
        "<cluster name='c' config_version='1'><cman{}/><totem{}><interface{}/></totem><qdevice{}/>\
         <logging{}><logging_daemon{}/></logging><clusternodes><clusternode{}><altname name='a2'/></clusternode>\
         <clusternode name='b' nodeid='2'><altname name='b2'/></clusternode></clusternodes></cluster>",
        attributes("cman", &[]),
        attributes("totem", &[]),
        attributes("totem/interface", &[("knet_ping_interval", "500"), ("knet_ping_timeout", "1000")]),
        attributes("qdevice", &[("host", "w")]),
        attributes("logging", &[]),
        attributes("logging/logging_daemon", &[("name", "corosync")]),
        attributes("clusternodes/clusternode", &[("name", "a"), ("nodeid", "1")]),
    )
}

#[test]
fn corosync_takes_every_extreme_value_that_validation_accepts() {
    let folder = tempfile::tempdir().unwrap();
    let numbers = [0, 1, 255, 256, 65_535, 65_536, 1_000_000_000, u32::MAX.into(), 1 << 32, u64::MAX];
    let texts = [63, 64, 128, 255].map(|length| "A".repeat(length));
    let values: Vec<String> = numbers.iter().map(u64::to_string).chain(texts).collect();
    let (mut tried, mut failures) = (Vec::new(), Vec::new());
    for element in ELEMENTS {
        let attributes = find(&format!("/cluster/{element}")).unwrap().attributes;
        // ricci checks paths on the node.
        for attribute in attributes.iter().filter(|attribute| attribute.values != Values::Path) {
            for value in &values {
                let loaded = model::conf::load(&with_attribute(element, attribute.name, value));
                let Some(conf) = loaded.accept().ok().filter(|conf| !tried.contains(conf)) else { continue };
                if let Some(said) = refusal(folder.path(), &conf, |text| text) {
                    failures.push(format!("{element} {}={value}: {said}", attribute.name));
                }
                tried.push(conf);
            }
        }
    }
    assert!(tried.len() > 80, "only {} configurations were accepted", tried.len());
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn corosync_takes_any_number_of_subsystems() {
    let daemons = (0..40).map(|number| format!("<logging_daemon name='corosync' subsys='S{number}' debug='on'/>"));
    let logging = format!("<logging>{}</logging>", daemons.collect::<Vec<_>>().concat());
    assert_eq!(refused(tempfile::tempdir().unwrap().path(), &logging, |text| text), None);
}
