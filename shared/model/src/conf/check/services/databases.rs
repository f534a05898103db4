//! Rules for replicated databases.

use std::collections::BTreeSet;

use super::domains_and_services::services;
use crate::agents::footprint::parse_address;
use crate::conf::check::spelling::hint_of;
use crate::conf::check::{Context, Rule};
use crate::conf::cluster::connectivity::words;
use crate::conf::document::ElementId;
use crate::conf::duration::parse_duration_ms;
use crate::conf::elements::{DATABASE, DATABASE_POOLER};
use crate::conf::secrets::masking;
use crate::conf::services::backups::{self, Backup};
use crate::conf::services::data_id::DATA_ID;
use crate::conf::services::databases::{
    Database, DatabaseKind, ELEMENT, ReplicationMode, SETTING, SWITCHOVER_LAG, is_valid_name,
};
use crate::conf::services::{database_access, overlap, poolers};
use crate::conf::types::{Conf, Service};
use crate::conf::{Finding, LoadedConf, Severity};
use crate::ids::ServiceName;
use crate::sentence;
use crate::sentence::Sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_elements, check_services, check_drains];

const RULE: &str = "database";

fn check_elements(ctx: &mut Context<'_>) {
    let document = ctx.document;
    let mut databases = Vec::new();
    for rm in document.select("/cluster/rm") {
        for element in document.descendants(rm) {
            let name = document.name(element);
            let parent = document.parent(element).unwrap_or(rm);
            let is_in_place = match name {
                ELEMENT => document.name(parent) == "service" && document.parent(parent) == Some(rm),
                _ => {
                    matches!(name, SETTING | database_access::ELEMENT | poolers::ELEMENT)
                        == (document.name(parent) == ELEMENT)
                }
            };
            if !is_in_place {
                let text = sentence!("<{name}> cannot be inside <{parent}>", name, parent = document.name(parent));
                let hint = sentence!(
                    "put <database> directly under a <service> in <rm>; it can contain only <setting>, \
                         <access> and <pooler>"
                );
                ctx.error(RULE, document.place(element), text, hint);
            } else if name == ELEMENT && document.child(parent, ELEMENT) != Some(element) {
                let text = sentence!("a service can have only one database");
                ctx.error(RULE, document.place(element), text, sentence!("add a service for each database"));
            } else if name == ELEMENT {
                check_attributes(ctx, element);
                check_settings(ctx, element);
                check_access(ctx, element);
                check_poolers(ctx, element);
                check_backup(ctx, element);
                databases.push(element);
            }
        }
    }
    ctx.check_names("database", &databases, "name", crate::conf::check::without_case);
}

fn check_attributes(ctx: &mut Context<'_>, element: ElementId) {
    let document = ctx.document;
    if ctx.text(element, "type").is_none() {
        let text = sentence!("<{element}> has no {name} attribute", element = ELEMENT, name = "type");
        ctx.error(
            "attribute-missing",
            document.place(element),
            text,
            sentence!("use postgresql, mariadb, redis or valkey"),
        );
    }
    let is_redis = ctx.text(element, "type").and_then(DatabaseKind::parse).is_some_and(DatabaseKind::is_like_redis);
    for (name, value) in document.attributes(element) {
        let place = document.attribute_place(element, name);
        if DATABASE.attribute(name).is_none() && !name.contains(':') {
            let text = sentence!("unknown attribute {name} of <{element}>; it has no effect", name, element = ELEMENT);
            let hint = ctx.suggest("remove it", name, DATABASE.attributes.iter().map(|known| known.name));
            ctx.warning("attribute-unknown", place, text, hint);
        } else if let Some(hint) = fault(name, value.trim(), is_redis) {
            let value = masking::shown(name, value);
            let text = sentence!("{name}=\"{value}\" is not valid for <{element}>", name, value, element = ELEMENT);
            ctx.error(RULE, place, text, hint);
        }
    }
}

/// What to enter instead, if the value is invalid. Values become lines in the configuration files of the server.
fn fault(name: &str, value: &str, is_redis: bool) -> Option<Sentence> {
    let values = DATABASE.attribute(name).filter(|_| !value.is_empty())?.values;
    let (is_valid, hint) = match name {
        _ if value.chars().any(char::is_control) => (false, sentence!("remove the line break")),
        "name" => (is_valid_name(value), sentence!("use up to 48 letters, digits, dots, hyphens and underscores")),
        "type" => (DatabaseKind::parse(value).is_some(), hint_of(values)),
        "mode" if is_redis => (
            ReplicationMode::parse(value) == Some(ReplicationMode::Async),
            sentence!("Redis and Valkey replicate only asynchronously; use async"),
        ),
        "mode" => (ReplicationMode::parse(value).is_some(), hint_of(values)),
        backups::RESTORED => (
            value.parse::<u64>().is_ok(),
            sentence!("keep the value that the cluster set when the database was restored"),
        ),
        DATA_ID => {
            (value.parse::<u64>().is_ok(), sentence!("remove this attribute; the cluster sets it automatically"))
        }
        "port" => (value != "0", hint_of(values)),
        "clients" if is_redis => {
            (false, sentence!("Redis and Valkey cannot limit the networks of clients; use a firewall instead"))
        }
        "clients" => (words(value).all(is_network), sentence!("enter addresses or networks, such as 192.0.2.0/24")),
        _ => (values.fit(value), hint_of(values)),
    };
    (!is_valid).then_some(hint)
}

fn is_network(text: &str) -> bool {
    let (address, prefix) = text.split_once('/').unwrap_or((text, "0"));
    let most = parse_address(address).map(|address| if address.is_ipv4() { 32 } else { 128 });
    prefix.parse::<u8>().ok().zip(most).is_some_and(|(prefix, most)| prefix <= most)
}

fn check_settings(ctx: &mut Context<'_>, database: ElementId) {
    let document = ctx.document;
    let mut names = BTreeSet::new();
    for setting in document.children_named(database, SETTING) {
        let name = ctx.text(setting, "name").unwrap_or_default();
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_' | '.');
        let hint = if name.is_empty() || !name.chars().all(is_plain) {
            sentence!("enter the setting's name as it appears in the database server's manual, such as work_mem")
        } else if ctx.text(setting, "value").is_some_and(|value| value.chars().any(char::is_control)) {
            sentence!("remove the line break")
        } else if !names.insert(name.to_ascii_lowercase()) {
            sentence!("the setting appears twice; remove one of the two")
        } else {
            continue;
        };
        ctx.error(RULE, document.place(setting), sentence!("the setting \"{name}\" is not valid", name), hint);
    }
}

fn check_access(ctx: &mut Context<'_>, database: ElementId) {
    let document = ctx.document;
    let kind = ctx.text(database, "type").and_then(DatabaseKind::parse).unwrap_or_default();
    for element in document.children_named(database, database_access::ELEMENT) {
        let hint = match database_access::parse(ctx.text(element, "rule").unwrap_or_default()) {
            _ if kind != DatabaseKind::Postgresql => sentence!("only PostgreSQL has access rules"),
            Ok(rule) if rule.is_empty() => sentence!("{parameter} is required", parameter = "rule"),
            Ok(_) => continue,
            Err(hint) => hint,
        };
        ctx.error(RULE, document.place(element), sentence!("the access rule is not valid"), hint);
    }
}

fn check_poolers(ctx: &mut Context<'_>, database: ElementId) {
    let document = ctx.document;
    let kind = ctx.text(database, "type").and_then(DatabaseKind::parse).unwrap_or_default();
    for element in document.children_named(database, poolers::ELEMENT) {
        let missing = ["host", "user"].into_iter().find(|name| ctx.text(element, name).is_none());
        let unknown = document.attributes(element).iter().find(|(name, _)| DATABASE_POOLER.attribute(name).is_none());
        let hint = if kind != DatabaseKind::Postgresql {
            sentence!("PgBouncer works only with PostgreSQL")
        } else if let Some((name, _)) = unknown {
            sentence!("remove the attribute {name}; use host, port, user and password", name)
        } else if let Some(parameter) = missing {
            sentence!("{parameter} is required", parameter)
        } else if !ctx.text(element, "host").is_some_and(poolers::is_host) || ctx.text(element, "port") == Some("0") {
            sentence!("enter a host name or an IP address as the host, and a port from 1 to 65535")
        } else {
            continue;
        };
        ctx.error(RULE, document.place(element), sentence!("the PgBouncer entry is not valid"), hint);
    }
}

/// Services have the attribute `drain`, too.
fn check_drains(ctx: &mut Context<'_>) {
    let document = ctx.document;
    for element in
        ["/cluster/rm/service", "/cluster/rm/service/database"].into_iter().flat_map(|it| document.select(it))
    {
        for name in [overlap::DRAIN, SWITCHOVER_LAG] {
            let Some(value) = ctx.text(element, name) else { continue };
            // In a duration of RHEL 6, `5ms` is five minutes.
            if value.to_ascii_lowercase().contains("ms") || parse_duration_ms(value) > overlap::DRAIN_MAX_MS {
                let text = sentence!("{name}=\"{value}\" is not allowed", name, value);
                let hint = sentence!("enter whole seconds or minutes up to 10 minutes, such as 30s or 5m");
                ctx.error("drain", document.attribute_place(element, name), text, hint);
            }
        }
    }
}

fn check_backup(ctx: &mut Context<'_>, database: ElementId) {
    let document = ctx.document;
    let is_taken = |name: &&str| backups::ARCHIVE_SETTINGS.iter().any(|taken| name.eq_ignore_ascii_case(taken));
    let taken = document.children_named(database, SETTING).filter_map(|it| ctx.text(it, "name")).find(is_taken);
    let kind = ctx.text(database, "type").and_then(DatabaseKind::parse);
    let (name, hint) = match (Backup::read(&document.attributes(database).iter().cloned().collect()), taken) {
        (Ok(None), _) => return,
        _ if kind != Some(DatabaseKind::Postgresql) => {
            (backups::REPOSITORY.to_owned(), sentence!("the cluster can back up only PostgreSQL databases"))
        }
        (Err(fault), _) => (format!("{}{}", backups::PREFIX, fault.field), fault.hint),
        (Ok(_), Some(name)) => (
            name.to_owned(),
            sentence!("the backup configuration controls this setting; remove the setting, or turn off backups"),
        ),
        (Ok(_), None) => return,
    };
    ctx.error(
        RULE,
        document.place(database),
        sentence!("the backups of this database cannot use the setting {name} as it is", name),
        hint,
    );
}

/// With a lower number, a node that was off during the restore would count its former data as a copy.
pub(in crate::conf) fn check_restores(old: &Conf, new: &LoadedConf) -> Vec<Finding> {
    let (Some(conf), Some(root)) = (&new.conf, new.document.root()) else { return Vec::new() };
    let undone = |earlier: &Database| {
        let name = &earlier.name;
        let number = earlier.restored();
        let mut databases = conf.services.iter().filter_map(|service| service.database.as_deref());
        databases.find(|it| it.name == *name && it.restored() < number && conf.version >= old.version)?;
        let text = sentence!(
            "the database {name} has been restored from a backup since this version of the configuration was saved",
            name
        );
        let hint = sentence!(
            "keep restored=\"{number}\" in the <database> element; a restore can be undone only by another \
                 restore",
            number
        );
        Some(Finding::new(RULE, Severity::Error, new.document.place(root), text, hint))
    };
    old.services.iter().filter_map(|service| service.database.as_deref()).filter_map(undone).collect()
}

fn check_services(ctx: &mut Context<'_>) {
    let document = ctx.document;
    let reading = ctx.reading;
    let Some(conf) = &reading.conf else { return };
    for parent in services(ctx) {
        let Some(element) = document.child(parent, ELEMENT) else { continue };
        let bare = ctx.text(parent, "ref").or(ctx.text(parent, "name")).unwrap_or_default();
        let service = conf.service(&ServiceName::from(format!("service:{bare}")));
        if let Some((text, hint)) = service.and_then(|service| conflict(conf, service)) {
            ctx.error(RULE, document.place(element), text, hint);
        }
    }
}

fn conflict(conf: &Conf, service: &Service) -> Option<(Sentence, Sentence)> {
    let name = &service.name;
    let database = service.database.as_ref()?;
    if service.copies {
        let text = sentence!(
            "{name} runs on every node, so it cannot use the attribute or element {attribute}",
            name,
            attribute = ELEMENT
        );
        return Some((text, sentence!("remove copies or {attribute}", attribute = ELEMENT)));
    }
    // A restarted daemon recognizes a running service by its resources.
    if service.tree.is_empty() {
        let text = sentence!("{name} contains a database, but no IP address for clients to connect to", name);
        return Some((text, sentence!("add a floating IP address to the service, for clients to connect to")));
    }
    let shares_node =
        |other: &Service| conf.copy_nodes(other).any(|it| conf.copy_nodes(service).any(|own| own.id == it.id));
    let has_port = |other: &Service| other.database.as_ref().is_some_and(|it| it.port == database.port);
    let mut earlier = conf.services.iter().take_while(|other| other.name != *name);
    let other = &earlier.find(|other| has_port(other) && shares_node(other))?.name;
    let text = sentence!("the databases of {name} and {other} both use port {port}", name, other, port = database.port);
    Some((
        text,
        sentence!(
            "give one of the databases another port, or put the two services in failover domains that have no node in \
         common"
        ),
    ))
}

#[cfg(test)]
mod tests {
    use crate::conf::finding::Severity;
    use crate::conf::services::databases::{DatabaseKind, ReplicationMode};
    use crate::conf::{LoadedConf, load};

    fn loaded(inside: &str) -> LoadedConf {
        load(&format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'/></clusternodes>\
             <rm><service name='db'><ip address='10.0.0.9'/>{inside}</service></rm></cluster>"
        ))
    }

    fn errors(inside: &str) -> Vec<String> {
        let findings = loaded(inside).findings;
        findings.iter().filter(|it| it.severity == Severity::Error).map(|it| it.text.to_string()).collect()
    }

    #[test]
    fn database_is_read_with_its_settings_and_needs_a_new_release() {
        let inside = "<database name='db' type=' Postgres' mode='STRICT' clients='10.0.0.0/24, fd00::1'>\
            <setting name='work_mem' value='64MB'/></database>";
        assert_eq!(errors(inside), [""; 0]);
        let conf = loaded(inside).conf.unwrap();
        let database = conf.services[0].database.as_ref().unwrap();
        assert_eq!((database.kind, database.mode), (DatabaseKind::Postgresql, ReplicationMode::Strict));
        assert_eq!((database.port, database.clients.len(), &*database.settings["work_mem"]), (5432, 2, "64MB"));
        assert_eq!(conf.services[0].tree.len(), 1);
    }

    #[test]
    fn restore_is_not_undone_by_an_earlier_configuration() {
        let with = |attribute: &str| loaded(&format!("<database name='db' type='postgresql' {attribute}/>"));
        let present = with("restored='7'").document.print();
        let is_accepted = |attribute| with(attribute).accept_after(&present).is_ok();
        assert_eq!(["", "restored='6'", "restored='7'", "restored='8'"].map(is_accepted), [false, false, true, true]);
        assert!(loaded("").accept_after(&present).is_ok());
    }

    #[test]
    fn invalid_databases_are_refused() {
        for (inside, error) in [
            ("<database name='db'/>", "<database> has no type attribute"),
            ("<database name='db' type='oracle'/>", "type=\"oracle\" is not valid"),
            ("<database name='d+b' type='redis'/>", "name=\"d+b\" is not valid"),
            ("<database name='db' type='redis' mode='sync'/>", "mode=\"sync\" is not valid"),
            ("<database name='db' type='mariadb' clients='10.0.0.0/33'/>", "clients=\"10.0.0.0/33\" is not valid"),
            ("<database name='db' type='valkey' clients='10.0.0.0/24'/>", "clients=\"10.0.0.0/24\" is not valid"),
            ("<database name='db' type='redis'><setting name='a' value='1&#10;b'/></database>", "the setting \"a\""),
            ("<database name='db' type='postgresql'><access rule='host all'/></database>", "the access rule"),
            ("<database name='db' type='mariadb'><access rule='local all all peer'/></database>", "the access rule"),
            (
                "<database name='db' type='redis' backup_repository='/b'/>",
                "the backups of this database cannot use the setting backup_repository",
            ),
            (
                "<database name='db' type='postgresql' backup_repository='s3://b'/>",
                "the backups of this database cannot use the setting backup_endpoint",
            ),
            (
                "<database name='db' type='postgresql' backup_repository='/b'><setting name='archive_mode'/></database>",
                "the backups of this database cannot use the setting archive_mode",
            ),
            ("<setting name='a' value='1'/>", "<setting> cannot be inside <service>"),
            ("<database name='a' type='redis'/><database name='b' type='redis'/>", "a service can have only one"),
            (
                "<database name='a' type='redis'/></service>\
                 <service name='b'><ip address='10.0.0.8'/><database name='b' type='redis'/>",
                "the databases of service:b and service:db both use port 6379",
            ),
        ] {
            assert!(matches!(&errors(inside)[..], [only] if only.starts_with(error)), "{:?}", errors(inside));
        }
    }
}
