//! The forms of the settings pages, with the values of cluster.conf.

use model::conf::Document;
use model::conf::edit::Attributes;
use model::conf::types::Conf;
use views::components::fields::Group;
use views::configuration::settings::{
    CONNECTIVITY, LINK, LOG_ALL, LOG_COROSYNC, LOG_LEVEL, LOG_RGMANAGER, PORT, QDEVICE, SUBSYSTEMS, SectionForm,
    TargetRow,
};

use crate::http::layout::forms::Fields;

/// Number of links that cluster.conf can describe: node names and altnames.
pub(super) const LINKS: u32 = 2;

/// Empty rows for new connectivity targets.
const MORE_TARGETS: usize = 2;

/// Empty rows for new heuristics.
const MORE_PROGRAMS: usize = 2;

pub(super) fn votes(conf: &Conf) -> SectionForm {
    let nodes = conf.nodes.iter().map(|node| (node.name.to_string(), node.votes.to_string())).collect();
    let form = SectionForm::new("votes", "Node votes", "Use one vote per node for nearly all clusters.", Vec::new());
    SectionForm { nodes, of_node: "Votes", ..form }
}

pub(super) fn addresses(conf: &Conf) -> SectionForm {
    let nodes =
        conf.nodes.iter().map(|node| (node.name.to_string(), node.altname.clone().unwrap_or_default())).collect();
    let form = SectionForm::new(
        "addresses",
        "Second link",
        "Cluster traffic uses knet and is encrypted. The first link uses the node names. For a second link, enter \
            another hostname or address for every node. To use one link only, leave all of them empty.",
        Vec::new(),
    );
    SectionForm { nodes, of_node: "Hostname or address on the second link", ..form }
}

pub(super) fn links(document: &Document, cman: &Attributes) -> SectionForm {
    let mut groups = vec![Group::new("", "", PORT, cman)];
    for number in 0..LINKS {
        let interfaces = document.select("/cluster/totem/interface");
        let said = interfaces
            .into_iter()
            .find(|id| document.attribute(*id, "ringnumber").map_or("0", str::trim) == number.to_string());
        let values = said.map(|id| document.attributes(id).iter().cloned().collect()).unwrap_or_default();
        let group = Group::new("Link", &format!("link{number}-"), LINK, &values);
        groups.push(Group { of: number.to_string(), ..group });
    }
    SectionForm::new("links", "Links", "", groups)
}

pub(super) fn qdevice(document: &Document, values: &Attributes) -> SectionForm {
    let heuristics = document.select("/cluster/qdevice/heuristic").into_iter().map(|id| {
        let text = |name: &str| document.attribute(id, name).unwrap_or_default().to_owned();
        (text("name"), text("program"))
    });
    let mut programs: Vec<(String, String)> = heuristics.collect();
    programs.extend(vec![Default::default(); MORE_PROGRAMS]);
    let form = SectionForm::new(
        "qdevice",
        "Quorum device",
        "A quorum device is a host outside the cluster that runs corosync-qnetd and casts the deciding vote \
             if the cluster splits; it replaces the quorum disk. Every node needs corosync-qdevice, and after you \
             add the device you must restart the cluster software on each node, one at a time, to start it.",
        vec![Group::new("", "", QDEVICE, values)],
    );
    SectionForm { programs: Some(programs), removable: !document.select("/cluster/qdevice").is_empty(), ..form }
}

pub(super) fn connectivity(document: &Document, values: &Attributes) -> SectionForm {
    let targets = document.select("/cluster/rm/connectivity/target").into_iter().map(|id| {
        let text = |name: &str| document.attribute(id, name).unwrap_or_default().to_owned();
        let port = if text("probe").eq_ignore_ascii_case("arp") { text("probe") } else { text("port") };
        TargetRow { name: text("name"), address: text("address"), port }
    });
    let mut targets: Vec<TargetRow> = targets.collect();
    let removable = !targets.is_empty();
    targets.extend(vec![TargetRow::default(); MORE_TARGETS]);
    let form = SectionForm::new(
        "connectivity",
        "Connectivity targets",
        "Routers or servers outside the cluster that every node should be able to reach. If a node cannot \
             reach one of them, its services move to a node that can; if no node can, the services stay where \
             they are.",
        vec![Group::new("", "", CONNECTIVITY, values)],
    );
    SectionForm { targets: Some(targets), removable, ..form }
}

/// The submitted rows, including empty ones.
pub(super) fn sent_targets(fields: &Fields) -> Vec<TargetRow> {
    let text = |row: usize, name: &str| fields.text(&format!("target-{row}-{name}")).to_owned();
    let row = |row| TargetRow { name: text(row, "name"), address: text(row, "address"), port: text(row, "port") };
    (0..fields.rows("target")).map(row).collect()
}

pub(super) fn logging(document: &Document, all: &Attributes, rm: &Attributes, conf: &Conf) -> SectionForm {
    let of = |name: &str, subsystem: Option<&str>| -> Attributes {
        let daemons = document.select("/cluster/logging/logging_daemon");
        let found = daemons
            .into_iter()
            .find(|id| document.attribute(*id, "name") == Some(name) && document.attribute(*id, "subsys") == subsystem);
        found.map(|id| document.attributes(id).iter().cloned().collect()).unwrap_or_default()
    };
    let others: Vec<String> = conf
        .logging
        .subsystems
        .iter()
        .map(|(name, _)| name.clone())
        .filter(|name| !SUBSYSTEMS.contains(&name.as_str()))
        .collect();
    let mut rgmanager = Group::new("rgmanager and fencing", "rgmanager-", LOG_RGMANAGER, &of("rgmanager", None));
    rgmanager.fields.extend(Group::new("", "rm-", LOG_LEVEL, rm).fields);
    SectionForm::new(
        "logging",
        "Logging",
        "corosync logs to syslog and to a log file. rgmanager, which also handles fencing, logs to the journal. \
            Logging of luci and ricci is configured in their systemd units.",
        vec![
            Group::new("All daemons", "all-", LOG_ALL, all),
            Group::new("corosync", "corosync-", LOG_COROSYNC, &of("corosync", None)),
            rgmanager,
            Group::subsystems(|name| of("corosync", Some(name)), &others),
        ],
    )
}
