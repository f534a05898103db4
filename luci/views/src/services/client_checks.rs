//! The client checks of a service: their results, their list, and their form.

use askama::Template;
use backend::language::filters;
use model::conf::edit::Attributes;
use model::conf::elements::CLIENT_CHECK;
use model::conf::services::client_checks::{CheckKind, defaults, suggested_kind};
use model::conf::services::probe_port;
use model::conf::types::{Resource, Service};
use model::sentence::Text;
use model::status::{ClientCheckState, ClientCheckStatus, ProbeStatus};

use crate::components::badge::{Badge, Kind};
use crate::components::fields::{Field, FieldDefinition, Widget, field};
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;
use crate::{Shell, time};

/// The result of a check.
#[derive(Debug)]
pub struct CheckResult {
    pub name: String,
    pub target: String,
    pub badge: Badge,
    /// The cause of a failure, and what the cluster does about it.
    pub notes: Vec<Text>,
    pub probes: Vec<ProbeLine>,
}

/// The last request of a node.
#[derive(Debug)]
pub struct ProbeLine {
    pub node: String,
    pub at: String,
    pub response: String,
}

impl CheckResult {
    pub fn new(check: &ClientCheckStatus) -> Self {
        let (kind, word) = match check.state {
            ClientCheckState::Idle => (Kind::Off, "not checked"),
            ClientCheckState::Waiting => (Kind::Busy, "waiting for an answer"),
            ClientCheckState::Passed => (Kind::Ok, "passed"),
            ClientCheckState::NoAnswer => (Kind::Bad, "no answer"),
            ClientCheckState::ErrorAnswer => (Kind::Bad, "error answer"),
            ClientCheckState::OwnerOnly => (Kind::Bad, "unreachable from other nodes"),
            ClientCheckState::LoopbackOnly => (Kind::Bad, "listens only on loopback"),
        };
        let probe = |probe: &ProbeStatus| ProbeLine {
            node: probe.node.to_string(),
            at: time(backend::clock::ms(probe.at)),
            response: probe.response_time().unwrap_or_else(|| "–".to_owned()),
        };
        let reaction = check.reaction.map(|it| Text::from(it.sentence()));
        Self {
            name: check.name.clone(),
            target: check.target.clone(),
            badge: Badge { kind, word },
            notes: [check.cause.clone(), reaction, check.unsent.clone()].into_iter().flatten().collect(),
            probes: check.probes.iter().map(probe).collect(),
        }
    }
}

/// The configured checks of a service.
#[derive(Debug)]
pub struct CheckList {
    pub lines: Vec<CheckLine>,
    /// The types for a new check, and whether each is selected.
    pub kinds: Vec<(&'static str, bool)>,
}

#[derive(Debug)]
pub struct CheckLine {
    pub name: String,
    pub kind: &'static str,
    pub target: String,
    pub effect: &'static str,
}

impl CheckList {
    /// `None` for a service that cannot have checks.
    pub fn of(service: &Service) -> Option<Self> {
        let lines = service.checks.iter().map(|check| CheckLine {
            name: check.name.clone(),
            kind: check.kind.name(),
            target: check.target(),
            effect: match (check.recovers, check.recovers_errors) {
                (false, _) => "only report it",
                (true, false) => "recover if there is no answer",
                (true, true) => "recover after any failure",
            },
        });
        let suggested = suggested_kind(&service.tree);
        let kinds = CheckKind::ALL.map(|kind| (kind.name(), Some(kind) == suggested)).to_vec();
        (!service.copies).then(|| Self { lines: lines.collect(), kinds })
    }
}

#[derive(Debug, Template)]
#[template(path = "services/client_check.html")]
pub struct ClientCheckPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub service: String,
    /// Path of the service's page.
    pub root: String,
    /// Empty for a new check.
    pub check: String,
    pub kind: &'static str,
    pub has_password: bool,
    pub fields: Vec<Field>,
    pub advanced: Vec<Field>,
    pub base: String,
    pub errors: FormErrors,
}

impl ClientCheckPage {
    /// For templates, which pass a slice on.
    pub fn main(&self) -> &[Field] {
        &self.fields
    }

    pub fn others(&self) -> &[Field] {
        &self.advanced
    }
}

const ON_FAILURE: Widget = Widget::Choice(&[("", "recover the service"), ("report", "only report it")]);
const ON_ERROR: Widget = Widget::Choice(&[("", "only report it"), ("recover", "recover the service")]);

/// The help comes from the table of cluster.conf.
const LABELS: &[FieldDefinition] = &[
    ("address", "Address", "", "", Widget::Text),
    ("port", "Port", "", "", Widget::Number),
    ("path", "Path", "", "", Widget::Text),
    ("host", "Host name", "", "", Widget::Text),
    ("status", "Status codes", "", "", Widget::Text),
    ("text", "Expected text", "", "", Widget::Text),
    ("verify", "Verify certificate", "", "", Widget::Switch),
    ("user", "User", "", "", Widget::Text),
    ("password", "Password", "", "", Widget::Secret),
    ("database", "Database", "", "", Widget::Text),
    ("query", "Name to resolve", "", "", Widget::Text),
    ("program", "Program", "", "", Widget::Text),
    ("on_failure", "If there is no answer", "", "", ON_FAILURE),
    ("on_error", "If the answer is an error", "", "", ON_ERROR),
    ("interval", "Interval", "", "", Widget::Text),
    ("timeout", "Timeout", "", "", Widget::Text),
    ("recover_after", "Recover after", "", "", Widget::Text),
    ("name", "Name", "", "", Widget::Text),
];

/// The fields for a check of this type: the usual ones, and the advanced ones.
pub fn form_fields(kind: CheckKind, attributes: &Attributes, tree: &[Resource]) -> (Vec<Field>, Vec<Field>) {
    let (address, port) = defaults(kind, tree);
    let rows = LABELS.iter().filter(|row| kind.has(row.0)).filter_map(|row| CLIENT_CHECK.attribute(row.0));
    let fields = rows.map(|row| {
        let placeholder = match row.name {
            "address" => address.map(|address| address.to_string()).unwrap_or_default(),
            "port" => port.map(|port| port.to_string()).unwrap_or_default(),
            "name" => kind.name().to_owned(),
            _ => row.default.to_owned(),
        };
        let is_required = match kind {
            CheckKind::Program => row.name == "program",
            _ if row.name == "address" && probe_port::port(tree).is_some() => false,
            _ => matches!(row.name, "address" | "port") && placeholder.is_empty(),
        };
        let mut field = field(LABELS, row.name, attributes, is_required);
        match field.widget {
            Widget::Choice(_) => field.value.make_ascii_lowercase(),
            _ => field.help = row.effect.into(),
        }
        field.unit = if matches!(row.name, "interval" | "timeout" | "recover_after") { "s" } else { "" };
        Field { placeholder: placeholder.into(), ..field }
    });
    fields.partition(|field| field.unit.is_empty() && field.name != "name")
}
