//! A replicated database: its copies on the page of its service, and its forms.

use askama::Template;
use backend::app::Principal;
use backend::app::services::databases::digest;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::url::{encode, part};
use management::health::checks::Severity;
use management::setup::databases::{Offer, state_text};
use management::setup::review::Review;
use model::conf::services::databases::{DatabaseKind, ReplicationMode};
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use model::status::{CopyRole, CopyStatus, DatabaseStatus, Protection};

use super::backups::BackupsCard;
use super::connect::ConnectCard;
use crate::components::badge::{Badge, Kind};
use crate::components::fields::{Field, Widget};
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;
use crate::{Shell, time};

/// An entry in the menu of a copy.
#[derive(Debug)]
pub struct CopyAction {
    pub marker: &'static str,
    pub label: &'static str,
    pub url: String,
}

/// One copy.
#[derive(Debug)]
pub struct CopyCard {
    pub node: NodeName,
    pub badge: Badge,
    pub lines: Vec<Text>,
    /// Of a new copy.
    pub percent: Option<u64>,
    /// The delay, on the line from the primary.
    pub lag: String,
    pub is_linked: bool,
    pub actions: Vec<CopyAction>,
}

/// The card with the copies; part of the service's live panel.
#[derive(Debug, Template)]
#[template(path = "services/database_copies.html")]
pub struct CopiesCard {
    pub title: &'static str,
    pub tone: &'static str,
    pub protection: Text,
    pub primary: Option<CopyCard>,
    pub others: Vec<CopyCard>,
    pub can_accept_loss: bool,
    pub can_start_empty: bool,
    /// Some server runs a program that has been replaced.
    pub is_outdated: bool,
    pub connect: Option<ConnectCard>,
    pub backups: Option<BackupsCard>,
    /// The nodes without a copy.
    pub free: Vec<NodeName>,
    /// Path of the service's page.
    pub path: String,
    pub administrator: bool,
}

fn badge(role: CopyRole) -> Badge {
    let kind = match role {
        CopyRole::Primary | CopyRole::Streaming => Kind::Ok,
        CopyRole::CatchingUp | CopyRole::Starting | CopyRole::Copying | CopyRole::Rewinding => Kind::Busy,
        CopyRole::Waiting | CopyRole::Empty => Kind::Warn,
        CopyRole::NeedsDiscard | CopyRole::Failed => Kind::Bad,
        CopyRole::Stopped | CopyRole::Offline => Kind::Off,
    };
    Badge { kind, word: state_text::label(role) }
}

/// What is known about the last commit of a copy.
pub fn last_commit(copy: &CopyStatus) -> Option<Text> {
    let at = time(backend::clock::ms(copy.figures.last_commit?));
    Some(sentence!("last commit {at}", at).into())
}

fn lines(database: &DatabaseStatus, copy: &CopyStatus) -> Vec<Text> {
    // The delay stands on the line from the primary.
    let mut lines = state_text::details(&CopyStatus { lag_us: None, ..copy.clone() });
    match &database.primary {
        Some(primary) if copy.can_take_over && copy.node != *primary => {
            lines.push(sentence!("can take over if {primary} fails", primary).into());
        }
        Some(_) => {}
        None => lines.extend(last_commit(copy)),
    }
    let kept = copy.figures.set_aside.iter();
    lines.extend(
        kept.map(|folder| Text::from(sentence!("the previous data of this instance is kept in {folder}", folder))),
    );
    lines
}

impl CopiesCard {
    pub fn new(
        cluster: &str,
        name: &ServiceName,
        database: &DatabaseStatus,
        conf: Option<&Conf>,
        who: &Principal,
    ) -> Self {
        let path = format!("/clusters/{}/services/{}", part(cluster), part(name.as_str()));
        let administrator = who.may(Role::Administrator);
        let operator = who.may_operate(conf.and_then(|it| it.service(name)));
        let card = |copy: &CopyStatus| {
            let is_standby = database.primary.as_ref().is_some_and(|primary| *primary != copy.node);
            let is_foreign = copy.role == CopyRole::NeedsDiscard;
            let is_online = copy.role != CopyRole::Offline;
            let is_stuck = is_foreign || copy.role == CopyRole::Failed;
            let actions = [
                ("rebuild-copy", "Rebuild…", operator && is_standby && is_online && !is_foreign),
                ("discard-data", "Discard data…", administrator && is_standby && is_stuck),
                ("remove-copy", "Remove replica…", administrator && is_standby && database.copies.len() > 2),
            ];
            let offered = actions.into_iter().filter(|(.., is_offered)| *is_offered).map(|(marker, label, _)| {
                CopyAction { marker, label, url: format!("{path}/{marker}?node={}", encode(copy.node.as_str())) }
            });
            CopyCard {
                node: copy.node.clone(),
                badge: badge(copy.role),
                lines: lines(database, copy),
                percent: state_text::percent_copied(copy),
                lag: copy.lag_us.map(state_text::delay_text).unwrap_or_default(),
                is_linked: matches!(copy.role, CopyRole::Streaming | CopyRole::CatchingUp),
                actions: offered.collect(),
            }
        };
        let is_primary = |copy: &&CopyStatus| database.primary.as_ref() == Some(&copy.node);
        let nodes = conf.into_iter().flat_map(|conf| &conf.nodes).map(|node| node.name.clone());
        Self {
            title: database.kind.title(),
            tone: match database.protection {
                Protection::TwoNodes => "ok",
                Protection::Alone | Protection::Asynchronous => "warn",
                Protection::NoPrimary if database.waits_for.is_none() => "off",
                Protection::CommitsWait | Protection::NoPrimary => "bad",
            },
            protection: sentence!("{^text}.", text = state_text::protection(database)).into(),
            primary: database.copies.iter().find(is_primary).map(card),
            others: database.copies.iter().filter(|copy| !is_primary(copy)).map(card).collect(),
            can_accept_loss: database.can_accept_loss,
            can_start_empty: database.can_start_empty,
            is_outdated: database.copies.iter().any(|copy| copy.figures.replaced_program.is_some()),
            connect: conf.and_then(|conf| ConnectCard::new(conf, name)),
            backups: conf
                .and_then(|conf| BackupsCard::new(&path, conf.service(name)?.database.as_deref()?, database, who)),
            free: nodes.filter(|node| database.copies.iter().all(|copy| copy.node != *node)).collect(),
            path: path.clone(),
            administrator,
        }
    }
}

/// The result of the checks of the nodes.
#[derive(Debug, Template)]
#[template(path = "services/database_review.html")]
pub struct ReviewPart {
    /// Text and remedy.
    pub errors: Vec<(Text, Text)>,
    pub warnings: Vec<(Text, Text)>,
    pub changes: Vec<Text>,
    /// The nodes whose names must be typed, and what was typed.
    pub other_data: String,
    pub replace: String,
    pub digest: String,
    /// Shown if there are no findings.
    pub all_clear: &'static str,
}

impl ReviewPart {
    pub fn new(review: &Review, replace: &str) -> Self {
        let with = |is_error: bool| {
            let findings = review.findings.iter().filter(|it| (it.severity == Severity::Error) == is_error);
            findings.map(|finding| (finding.text.clone(), finding.remedy.clone())).collect()
        };
        Self {
            errors: with(true),
            warnings: with(false),
            changes: review.changes.clone(),
            other_data: review.other_data.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", "),
            replace: replace.to_owned(),
            digest: digest(review),
            all_clear: "Every node is able to run an instance of the database.",
        }
    }
}

pub(super) fn field(name: &str, label: &str, (help, example): (&'static str, &'static str), value: String) -> Field {
    let name = name.to_owned();
    let label = label.to_owned();
    Field { name, label, hides_name: true, help: help.into(), placeholder: example.into(), value, ..Field::default() }
}

fn clients_field(help: &'static str, value: String) -> Field {
    field("clients", "Client networks", (help, "192.0.2.0/24"), value)
}

fn mode_field(offer: &Offer, value: String) -> Field {
    let label = |mode: ReplicationMode| match mode {
        ReplicationMode::Sync => "Synchronous",
        ReplicationMode::Strict => "Always two copies",
        ReplicationMode::Async => "Asynchronous",
    };
    let help = "In “Synchronous” mode, each commit waits for a replica unless none is available; in “Always two \
        copies” mode, commits block until a replica is available. In “Asynchronous” mode, commits never wait, so a \
        failover can lose the most recent ones.";
    let only_async = "This type of database confirms writes without waiting for a replica, so a failover can lose \
        the most recent writes.";
    let help = if offer.kind.is_like_redis() { only_async } else { help };
    Field {
        widget: Widget::Options,
        choices: offer.modes.iter().map(|mode| (mode.name().to_owned(), label(*mode).into())).collect(),
        ..field("mode", "Replication", (help, ""), value)
    }
}

pub(super) const PROBE_HELP: &str = "Lets an external load balancer find the active node in networks where a \
    floating IP is not possible. This port returns HTTP 200 only on the node that runs the service.";

/// The fields of a new database. `value` reads a field of the submitted form.
pub fn new_fields(offer: &Offer, conf: &Conf, value: impl Fn(&str) -> String) -> Vec<Field> {
    let text = |name: &str, label: &str, words| field(name, label, words, value(name));
    let nodes = conf.nodes.iter().map(|node| (node.name.to_string(), node.name.as_str().into()));
    let fields = vec![
        Field { required: true, ..text("name", "Service name", ("", "")) },
        text("address", "IP address", ("This floating IP moves with the primary.", "192.0.2.83/24")),
        clients_field(
            "Clients from these networks can log in with a password. Default: the subnet of the floating IP.",
            value("clients"),
        ),
        mode_field(offer, value("mode")),
        Field {
            widget: Widget::Options,
            choices: [(String::new(), "automatic".into())].into_iter().chain(nodes).collect(),
            ..text(
                "source",
                "Use the data of",
                (
                    "The node whose existing data the database starts with. Default: the only node that has data; if \
                 no node has any, the database starts empty.",
                    "",
                ),
            )
        },
        text(
            "read_address",
            "Address for reading",
            ("Optional. This floating IP moves to a node with an up-to-date replica.", ""),
        ),
        text("probe_port", "Probe port", (PROBE_HELP, "8008")),
    ];
    offered(offer, fields)
}

/// Without the fields that the server has no use for.
fn offered(offer: &Offer, fields: Vec<Field>) -> Vec<Field> {
    let is_used = |field: &Field| match field.name.as_str() {
        "clients" => !offer.kind.is_like_redis(),
        "access" | "poolers" | "pooler_user" | "pooler_password" => offer.kind == DatabaseKind::Postgresql,
        _ => true,
    };
    fields.into_iter().filter(is_used).collect()
}

/// The fields of an existing database.
pub fn settings_fields(offer: &Offer, [clients, mode, settings, access, poolers, user]: [String; 6]) -> Vec<Field> {
    let help =
        "One name = value per line, for all instances. If a setting needs a restart, the instances restart one by one.";
    let settings = field("settings", "Server settings", (help, ""), settings);
    let help = "pg_hba.conf rules for all instances, one per line: type, database, user, address, method. The first \
         matching rule applies, and these rules are checked before the client networks; replication is always \
         allowed.";
    let poolers_help = "The cluster pauses these during a switchover, so that their clients get no errors. Enter HOST or \
         HOST:PORT, separated by commas; localhost stands for the PgBouncer of each node.";
    let password = ("Leave it empty to keep the current password.", "");
    let password = field("pooler_password", "PgBouncer password", password, String::new());
    let fields = vec![
        clients_field("Clients from these networks can log in with a password.", clients),
        mode_field(offer, mode),
        Field { widget: Widget::Lines, ..settings },
        Field { widget: Widget::Lines, ..field("access", "Access rules", (help, ""), access) },
        field("poolers", "PgBouncers", (poolers_help, ""), poolers),
        field("pooler_user", "PgBouncer user", ("A user from PgBouncer's admin_users.", ""), user),
        Field { widget: Widget::Secret, ..password },
    ];
    offered(offer, fields)
}

#[derive(Debug, Template)]
#[template(path = "services/database_new.html")]
pub struct NewDatabasePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub offer: &'static Offer,
    pub fields: Vec<Field>,
    /// Each node, and whether it gets a copy.
    pub nodes: Vec<(NodeName, bool)>,
    pub review: Option<ReviewPart>,
    pub errors: FormErrors,
}

#[derive(Debug, Template)]
#[template(path = "services/database_copy.html")]
pub struct NewCopyPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub service: String,
    pub node: String,
    /// Path of the service's page.
    pub root: String,
    pub review: Option<ReviewPart>,
    pub errors: FormErrors,
}

#[derive(Debug, Template)]
#[template(path = "services/database_settings.html")]
pub struct DatabaseSettingsPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub service: String,
    /// Path of the service's page.
    pub root: String,
    pub fields: Vec<Field>,
    pub base: String,
    pub errors: FormErrors,
}
