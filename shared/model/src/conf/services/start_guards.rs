//! Writes `guard_starts` into the services that need it (systemd-units.md#only-the-cluster-starts-it).
//!
//! A service without the attribute has no guard, so that an upgrade changes no existing service. Everything that saves
//! a new version therefore calls `add`, and rgmanager does so for a version that has arrived in another way.

use std::collections::BTreeSet;

use crate::agents::servers::{GUARD_STARTS, with_those_of_agents};
use crate::conf::document::Document;
use crate::conf::edit::{Edit, apply};
use crate::conf::types::{Conf, Service};
use crate::conf::{load_view, view};
use crate::ids::{ConfVersion, ServiceName};

/// The services that have a unit to guard, and do not have the attribute.
pub fn undecided(conf: &Conf) -> Vec<&Service> {
    let servers = with_those_of_agents(conf).into_iter().filter(|server| server.can_be_guarded);
    let names: BTreeSet<ServiceName> = servers.flat_map(|server| server.services).collect();
    conf.services.iter().filter(|it| !it.guards_starts && !it.declines_guard && names.contains(&it.name)).collect()
}

pub fn edit(service: &Service, is_guarded: bool) -> Edit {
    let attributes = [(GUARD_STARTS.to_owned(), Some(u8::from(is_guarded).to_string()))].into();
    Edit::SetService { name: service.name.clone(), attributes, resources: None }
}

/// Guards the undecided services of `next`, except those that already were undecided in the text `present`. Returns
/// the edits that it has made.
pub fn add_in(present: &str, next: &mut Document) -> Vec<Edit> {
    let Some(conf) = view::read(next).0 else { return Vec::new() };
    let mut services = undecided(&conf);
    // Parsing a large configuration takes time.
    if !services.is_empty()
        && let Some(present) = load_view(present)
    {
        let known = BTreeSet::from_iter(undecided(&present).into_iter().flat_map(|it| [&it.name, it.instance()]));
        services.retain(|service| !known.contains(service.instance()));
    }
    services.into_iter().map(|service| edit(service, true)).filter(|edit| apply(next, edit).is_ok()).collect()
}

/// `add_in` for a text. A malformed text stays as it is.
pub fn add(present: &str, next: &str) -> String {
    let mut document = Document::parse(next).0;
    if add_in(present, &mut document).is_empty() { next.to_owned() } else { document.print() }
}

/// The version after `active` that adds the guards. `None`: it lacks none.
pub fn successor(before: &str, active: &str, version: ConfVersion) -> Option<String> {
    let mut document = Document::parse(active).0;
    add_in(before, &mut document).first()?;
    apply(&mut document, &Edit::SetVersion { version: ConfVersion(version.0.checked_add(1)?) }).ok()?;
    Some(document.print())
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIT: &str = "<systemd unit='app.service'/>";

    fn conf(attributes: &str, resources: &str) -> String {
        format!("<cluster name='c' config_version='1'><rm><service {attributes}>{resources}</service></rm></cluster>")
    }

    fn guarded(present: &str, next: &str) -> String {
        let servers = with_those_of_agents(&load_view(&add(present, next)).unwrap());
        Vec::from_iter(servers.into_iter().filter(|it| it.is_guarded).map(|it| it.unit)).join(" ")
    }

    #[test]
    fn new_service_guards_the_units_that_start_its_server() {
        for (resources, expected) in [
            (UNIT, "app.service"),
            ("<script name='s' file='/etc/init.d/old'/>", "old.service"),
            ("<script name='s' file='/opt/run'/>", ""),
            ("<systemd unit='app.service' __overlap='move'/>", ""),
            ("<apache name='w'/>", "apache2.service httpd.service"),
            ("<apache name='w' server_root='/etc/apache2' config_file='apache2.conf'/>", "apache2.service"),
            ("<apache name='w' config_file='/srv/second.conf'/>", ""),
            ("<apache name='w' __overlap='always'/>", ""),
            ("<ocf name='n' type='nginx'/>", "nginx.service"),
            ("<ocf name='n' provider='site' type='nginx'/>", ""),
            ("<ocf name='p' type='pgsql' pgdata='/var/lib/postgresql/15/main/'/>", "postgresql@15-main.service"),
            ("<postgres-8 name='p'/>", "postgresql.service"),
            ("<replicated name='p' agent='ocf:heartbeat:pgsql'/>", ""),
        ] {
            let next = conf("name='web'", resources);
            assert_eq!(guarded("", &next), expected, "{resources}");
            assert_eq!(add("", &next) == next, expected.is_empty(), "{resources}");
        }
    }

    #[test]
    fn only_a_choice_or_an_earlier_release_leaves_a_service_without_its_guard() {
        let plain = conf("name='web'", UNIT);
        for (present, next, is_guarded) in [
            (conf("name='web'", ""), &plain, true),
            (conf("name='other'", UNIT), &plain, true),
            (conf("name='web' guard_starts='1'", UNIT), &plain, true),
            (conf("name='web' guard_starts='0'", UNIT), &plain, true),
            (plain.clone(), &plain, false),
            (plain.clone(), &conf("name='www' instance='web'", UNIT), false),
            (String::new(), &conf("name='web' guard_starts='0'", UNIT), false),
            (String::new(), &conf("name='web' copies='all'", UNIT), false),
            (String::new(), &conf("name='web' overlap='move'", UNIT), true),
            (String::new(), &conf("name='web' overlap='always'", UNIT), false),
        ] {
            assert_eq!(!guarded(&present, next).is_empty(), is_guarded, "{present} {next}");
        }
    }

    #[test]
    fn same_file_gives_the_same_version_again() {
        let file = conf("name='web'", UNIT);
        let first = add("", &file);
        assert_eq!(add(&first, &file), first);
        assert_eq!(add("", "<cluster"), "<cluster");
        assert_eq!(successor("", &file, ConfVersion(1)), Some(first.replace("version='1'", "version='2'")));
        assert_eq!(successor("", &first, ConfVersion(1)), None);
    }
}
