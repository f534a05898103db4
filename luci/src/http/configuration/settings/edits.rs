//! Converts a submitted settings form to edits of cluster.conf.

use backend::app::AppError;
use backend::app::configuration::conf::CurrentConf;
use model::conf::duration::parse_duration_ms;
use model::conf::edit::{AttributeChanges, Edit, HeuristicSpec, TargetSpec};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use views::configuration::settings::{
    CMAN, CONNECTIVITY, FENCE_DAEMON, LINK, LOG_ALL, LOG_COROSYNC, LOG_LEVEL, LOG_RGMANAGER, PORT, QDEVICE, RM,
    Setting, TOTEM,
};

use super::sections::{LINKS, sent_targets};
use crate::http::layout::forms::Fields;

/// Converts a value to the unit of cluster.conf: `10s` is accepted for milliseconds.
fn in_unit(setting: &Setting, field: &str, text: &str) -> Result<String, AppError> {
    let Some(unit_ms) = setting.unit_ms() else { return Ok(text.to_owned()) };
    if text.is_empty() || text.parse::<i64>().is_ok() {
        return Ok(text.to_owned());
    }
    let wrong = || {
        AppError::field(
            field,
            sentence!("{text} is not a valid duration; enter a number, or a value such as 10s or 2m", text),
        )
    };
    let split = text.find(|c: char| !c.is_ascii_digit()).ok_or_else(wrong)?;
    let digits = &text[..split];
    let word = text[split..].trim();
    let number: u64 = digits.parse().map_err(|_| wrong())?;
    let ms = match word {
        "ms" => number,
        "s" | "m" | "h" => number.checked_mul(parse_duration_ms(&format!("1{word}"))).ok_or_else(wrong)?,
        _ => return Err(wrong()),
    };
    if ms % unit_ms == 0 { Ok((ms / unit_ms).to_string()) } else { Err(wrong()) }
}

/// Changed attributes of a group; fields missing in the form are not changed.
fn changes(fields: &Fields, prefix: &str, settings: &[Setting]) -> Result<AttributeChanges, AppError> {
    let mut changes = AttributeChanges::new();
    for setting in settings {
        let field = format!("a-{prefix}{}", setting.name);
        if fields.checked(&field) {
            let value = in_unit(setting, &field, fields.text(&field))?;
            changes.insert(setting.name.to_owned(), Some(value).filter(|value| !value.is_empty()));
        }
    }
    Ok(changes)
}

fn node_rows(fields: &Fields) -> Vec<(NodeName, String)> {
    let rows = (0..fields.rows("node")).map(|row| {
        (NodeName::from(fields.text(&format!("node-{row}-name"))), fields.text(&format!("node-{row}-value")).to_owned())
    });
    rows.filter(|(name, _)| !name.0.is_empty()).collect()
}

/// Changed node votes; the default of one vote is not written.
fn vote_edits(fields: &Fields, current: &CurrentConf) -> Vec<Edit> {
    let stored = |name: &NodeName| current.loaded.conf.as_ref().and_then(|conf| conf.node(name)).map(|node| node.votes);
    let rows = node_rows(fields).into_iter();
    let differing = rows.filter(|(name, value)| {
        stored(name).is_some_and(|votes| value.parse() != Ok(votes) && !(value.is_empty() && votes == 1))
    });
    differing
        .map(|(name, value)| {
            let value = Some(value).filter(|value| !value.is_empty() && value != "1");
            Edit::SetNode { name, attributes: [("votes".to_owned(), value)].into(), altname: None }
        })
        .collect()
}

/// Addresses of the second link: all nodes must have one, or none.
fn address_edits(fields: &Fields) -> Vec<Edit> {
    let rows = node_rows(fields).into_iter();
    rows.map(|(name, value)| Edit::SetNode { name, attributes: AttributeChanges::new(), altname: Some(value) })
        .collect()
}

fn qdevice_edits(fields: &Fields) -> Result<Vec<Edit>, AppError> {
    if fields.checked("remove") {
        return Ok(vec![Edit::RemoveQdevice]);
    }
    let rows = (0..fields.rows("heuristic")).map(|row| HeuristicSpec {
        name: fields.text(&format!("heuristic-{row}-name")).to_owned(),
        program: fields.text(&format!("heuristic-{row}-program")).to_owned(),
    });
    let heuristics = rows.filter(|row| !row.program.is_empty()).collect();
    if fields.text("a-host").is_empty() {
        return Err(AppError::field("a-host", "enter the host that runs corosync-qnetd"));
    }
    Ok(vec![Edit::SetQdevice { attributes: changes(fields, "", QDEVICE)?, heuristics: Some(heuristics) }])
}

fn connectivity_edits(fields: &Fields) -> Result<Vec<Edit>, AppError> {
    if fields.checked("remove") {
        return Ok(vec![Edit::SetConnectivity { attributes: AttributeChanges::new(), targets: Some(Vec::new()) }]);
    }
    let mut targets = Vec::new();
    for (row, target) in sent_targets(fields).into_iter().enumerate() {
        if target.name.is_empty() && target.address.is_empty() {
            continue;
        }
        let field = format!("target-{row}-port");
        let arp = target.port.eq_ignore_ascii_case("arp");
        let port = Some(target.port.as_str()).filter(|port| !port.is_empty() && !arp).map(str::parse).transpose();
        let port =
            port.map_err(|_| AppError::field(&field, "enter a port from 1 to 65535, or leave the field empty"))?;
        // A target without a name is named after its address.
        let name = if target.name.is_empty() { target.address.replace([',', ' '], "-") } else { target.name };
        targets.push(TargetSpec { name, address: target.address, port, arp, ..TargetSpec::default() });
    }
    if targets.is_empty() {
        return Err(AppError::field("target-0-address", "enter the address of a router or server"));
    }
    Ok(vec![Edit::SetConnectivity { attributes: changes(fields, "", CONNECTIVITY)?, targets: Some(targets) }])
}

fn logging_edits(fields: &Fields) -> Result<Vec<Edit>, AppError> {
    let of = |daemon: &str, subsys: Option<&str>, attributes| Edit::SetLogging {
        daemon: Some(daemon.to_owned()),
        subsys: subsys.map(str::to_owned),
        attributes,
    };
    let mut edits = vec![
        Edit::SetLogging { daemon: None, subsys: None, attributes: changes(fields, "all-", LOG_ALL)? },
        of("corosync", None, changes(fields, "corosync-", LOG_COROSYNC)?),
        of("rgmanager", None, changes(fields, "rgmanager-", LOG_RGMANAGER)?),
        Edit::SetRm { attributes: changes(fields, "rm-", LOG_LEVEL)? },
    ];
    for (name, value) in fields.prefixed("a-sub-") {
        let Some(subsystem) = name.strip_suffix("-debug") else { continue };
        let value = Some(value).filter(|value| !value.is_empty());
        edits.push(of("corosync", Some(subsystem), [("debug".to_owned(), value)].into()));
    }
    Ok(edits)
}

/// The edits from a form, and the text for the version's message.
pub(super) fn edits(fields: &Fields, current: &CurrentConf) -> Result<Vec<Edit>, AppError> {
    let edits = match fields.text("section") {
        "cman" => vec![Edit::SetCman { attributes: changes(fields, "", CMAN)? }],
        "votes" => vote_edits(fields, current),
        "qdevice" => qdevice_edits(fields)?,
        "connectivity" => connectivity_edits(fields)?,
        "totem" => vec![Edit::SetTotem { attributes: changes(fields, "", TOTEM)? }],
        "addresses" => address_edits(fields),
        "links" => {
            let mut edits = vec![Edit::SetCman { attributes: changes(fields, "", PORT)? }];
            for number in 0..LINKS {
                edits.push(Edit::SetLink { number, attributes: changes(fields, &format!("link{number}-"), LINK)? });
            }
            edits
        }
        "logging" => logging_edits(fields)?,
        "fence_daemon" => vec![Edit::SetFenceDaemon { attributes: changes(fields, "", FENCE_DAEMON)? }],
        "rm" => vec![Edit::SetRm { attributes: changes(fields, "", RM)? }],
        section => return Err(AppError::NoSuch { what: "section", name: section.to_owned() }),
    };
    Ok(edits.into_iter().filter(|edit| !says_nothing(edit, current)).collect())
}

/// Whether an edit would only create an empty element: submitting an unchanged form must not change the file.
fn says_nothing(edit: &Edit, current: &CurrentConf) -> bool {
    let (element, attributes) = match edit {
        Edit::SetCman { attributes } => ("cman", attributes),
        Edit::SetTotem { attributes } => ("totem", attributes),
        Edit::SetFenceDaemon { attributes } => ("fence_daemon", attributes),
        Edit::SetRm { attributes } => ("rm", attributes),
        Edit::SetLogging { daemon: None, attributes, .. } => ("logging", attributes),
        _ => return false,
    };
    attributes.values().all(Option::is_none)
        && current.loaded.document.select(&format!("/cluster/{element}")).is_empty()
}

pub(super) fn message(section: &str, fields: &Fields) -> Sentence {
    match section {
        "cman" => sentence!("quorum settings changed"),
        "votes" => sentence!("votes changed"),
        "qdevice" if fields.checked("remove") => sentence!("quorum device removed"),
        "qdevice" => sentence!("quorum device changed"),
        "connectivity" if fields.checked("remove") => sentence!("connectivity targets removed"),
        "connectivity" => sentence!("connectivity targets changed"),
        "totem" => sentence!("corosync timeouts changed"),
        "addresses" => sentence!("second link addresses changed"),
        "links" => sentence!("links changed"),
        "logging" => sentence!("logging changed"),
        "fence_daemon" => sentence!("fence daemon settings changed"),
        _ => sentence!("resource manager settings changed"),
    }
}
