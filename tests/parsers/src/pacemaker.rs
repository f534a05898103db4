//! The files of Pacemaker. One text holds the CIB and corosync.conf, so that both are damaged together.

use imports::Import;
use imports::pacemaker::{Input, PacemakerFiles, RESOURCES_MAX, import};
use imports::take_over::{PacemakerStatus, agent_attributes};
use model::conf::Document;

const SEPARATOR: &str = "\u{1c}";
const FOLDER: &str = "shared/imports/tests/fixtures/pacemaker";

/// Small enough that much of its damage leaves the XML well-formed.
const SMALL: &str = r##"<configuration><nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes><resources>
<primitive id="p" class="lsb" type="p"/><clone id="c"><primitive id="q" class="systemd" type="q"/></clone></resources>
<constraints><rsc_order first="c" then="p"/><rsc_colocation score="INFINITY"><resource_set><resource_ref id="c"/>
<resource_ref id="p"/></resource_set></rsc_colocation><rsc_location rsc-pattern="^p"><rule score="-5">
<expression attribute="#uname" operation="eq" value="a"/></rule></rsc_location></constraints></configuration>"##;

/// The output of `crm_mon`.
const STATUS: &str = r#"<pacemaker-result><summary><cluster_options maintenance-mode="false"/></summary>
<nodes><node name="a" online="true"/></nodes><resources><clone id="c"><resource id="q:0" active="true" failed="true">
<node name="a"/></resource></clone></resources></pacemaker-result>"#;

/// The attributes of agents in the output of `cibadmin`.
const ATTRIBUTES: &str = r#"<cib><status><node_state uname="a"><transient_attributes><instance_attributes>
<nvpair name="master-q" value="10"/></instance_attributes></transient_attributes></node_state></status></cib>"#;

pub(crate) fn samples() -> Vec<String> {
    let with_corosync = [SMALL, &crate::files(FOLDER, "corosync.conf").concat()].join(SEPARATOR);
    crate::files(FOLDER, "replicas.xml")
        .into_iter()
        .chain([SMALL.to_owned(), STATUS.to_owned(), ATTRIBUTES.to_owned(), with_corosync])
        .collect()
}

pub(crate) fn check(text: &str) {
    let (cib, corosync) = text.split_once(SEPARATOR).unwrap_or((text, ""));
    if let Some(status) = PacemakerStatus::parse(cib) {
        assert!(status.running.values().all(|nodes| !nodes.is_empty()), "a resource runs on no node");
    }
    assert!(agent_attributes(cib, "a").iter().all(|change| change.check().is_ok()), "an attribute would be refused");
    let files = PacemakerFiles { cib_xml: cib.to_owned(), corosync_conf: corosync.to_owned() };
    check_result(&import(&Input { files, keeps_node_ids: true, ..Input::default() }));
}

/// An import gives a cluster.conf that can be read again, or says why it does not.
pub(crate) fn check_result(import: &Import) {
    assert!(import.report.lines.iter().all(|line| !line.reason.is_empty()), "a line has no reason");
    let Some(document) = &import.document else { return assert!(import.blocker().is_some(), "no error") };
    let printed = document.print();
    assert!(Document::parse(&printed).0.is_well_formed(), "the new cluster.conf cannot be read:\n{printed}");
}

pub(crate) fn large(parts: usize) -> String {
    // 1,000 parts are a tenth of the resources that an import accepts.
    let primitive = |number: usize| format!("<primitive id='r{number}' class='lsb' type='r{number}'/>");
    let resources: String = (0..parts * RESOURCES_MAX / 10_000).map(primitive).collect();
    SMALL.replace("</resources>", &format!("{resources}</resources>"))
}
