//! Services that change their name while they run. A renamed service keeps its first name as its `instance`: agents
//! and cgroups use that name, and it identifies the service across any number of versions.

use std::collections::BTreeMap;

use crate::conf::types::{Conf, Service};
use crate::ids::ServiceName;

/// New names, keyed by the old ones.
pub type Renames = BTreeMap<ServiceName, ServiceName>;

/// The services that have another name in `after`.
pub fn between(before: &Conf, after: &Conf) -> Renames {
    towards(after, before.services.iter().map(|service| (&service.name, service.instance())))
}

/// Which of these services, given by name and instance, have another name in `conf`.
pub fn towards<'a>(conf: &Conf, services: impl Iterator<Item = (&'a ServiceName, &'a ServiceName)>) -> Renames {
    let renamed = services.filter_map(|(name, instance)| {
        let now = &conf.service_by_instance(instance)?.name;
        (now != name).then(|| (name.clone(), now.clone()))
    });
    renamed.collect()
}

/// Gives a name its new value, if it has one.
pub fn follow(renames: &Renames, name: &mut ServiceName) {
    if let Some(new) = renames.get(name) {
        name.clone_from(new);
    }
}

impl Service {
    /// The name that its agents and cgroups use. A rename does not change it.
    pub fn instance(&self) -> &ServiceName {
        self.instance.as_ref().unwrap_or(&self.name)
    }

    /// The same service after the renames of itself and of the services that it refers to.
    pub fn renamed(&self, renames: &Renames) -> Self {
        let mut service = self.clone();
        let others = service.depend.iter_mut().chain(&mut service.needs).chain(&mut service.rules.after);
        for name in others.chain([&mut service.name]) {
            follow(renames, name);
        }
        service.instance = Some(self.instance().clone()).filter(|instance| *instance != service.name);
        service
    }
}

impl Conf {
    /// The service that runs under this instance name.
    pub fn service_by_instance(&self, instance: &ServiceName) -> Option<&Service> {
        let renamed = self.index.of(self).instances.get(instance).and_then(|at| self.services.get(*at));
        renamed.or_else(|| self.service(instance).filter(|service| service.instance.is_none()))
    }

    /// The same configuration after the renames, to compare it with the version that has them.
    pub fn renamed(&self, renames: &Renames) -> Self {
        let mut conf =
            Self { services: self.services.iter().map(|service| service.renamed(renames)).collect(), ..self.clone() };
        for name in conf.apart.iter_mut().map(|rule| &mut rule.services).chain(&mut conf.together).flatten() {
            follow(renames, name);
        }
        conf
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::changes::delta::{Delta, ServiceChange};
    use crate::conf::changes::{diff, handover};
    use crate::conf::edit::ServiceSpec;
    use crate::conf::{Document, Edit, apply, load, load_view};

    const TEXT: &str = "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/>\
        </clusternodes><rm><service name='web'><ip address='10.0.0.1'/><script name='s' file='/s'/></service>\
        <service name='shop' depend='web'><ip address='10.0.0.2'/></service><vm name='guest' xmlfile='/g'/></rm></cluster>";

    fn edited(text: &str, edit: &Edit) -> String {
        let mut document = Document::parse(text).0;
        apply(&mut document, edit).unwrap();
        document.print()
    }

    fn rename(name: &str, to: &str) -> Edit {
        Edit::RenameService { name: ServiceName::parse(name), to: to.to_owned() }
    }

    fn instance(text: &str, name: &str) -> String {
        load_view(text).unwrap().service(&ServiceName::parse(name)).unwrap().instance().to_string()
    }

    #[test]
    fn rename_restarts_nothing_and_hands_nothing_over() {
        let text = edited(TEXT, &rename("web", "www"));
        let (before, after) = (load_view(TEXT).unwrap(), load_view(&text).unwrap());
        let delta = Delta::between(&before, &after);
        let [www] = &delta.services[..] else { panic!("{delta:?}") };
        assert_eq!((www.name.bare(), www.change, www.tree.is_quiet()), ("www", ServiceChange::Changed, true));
        let changes: Vec<String> = diff::diff(&before, &after).iter().map(ToString::to_string).collect();
        assert_eq!(changes, ["service www: name web → www"]);
        assert_eq!(handover::refused(TEXT, &text, |_| true), []);
        assert_eq!(after.services[1].depend, [ServiceName::parse("www")]);
    }

    #[test]
    fn instance_is_the_first_name_and_disappears_when_it_returns() {
        let twice = edited(&edited(TEXT, &rename("web", "www")), &rename("www", "site"));
        assert_eq!(instance(&twice, "site"), "service:web");
        assert!(!edited(&twice, &rename("site", "web")).contains("instance"));
    }

    #[test]
    fn new_service_with_a_former_name_gets_its_own_instance() {
        let service =
            ServiceSpec { name: ServiceName::parse("web"), attributes: BTreeMap::new(), resources: Vec::new() };
        let text = edited(&edited(TEXT, &rename("web", "www")), &Edit::AddService { service });
        assert_eq!(instance(&text, "web"), "service:web-2");
        let by_hand = text.replace("web-2", "web");
        let is_duplicate = |text: &str| load(text).findings.iter().any(|found| found.rule == "instance-duplicate");
        assert_eq!((is_duplicate(&text), is_duplicate(&by_hand)), (false, true));
    }

    #[test]
    fn changed_instance_restarts_every_resource() {
        let other = load_view(&TEXT.replace("name='web'", "name='web' instance='other'")).unwrap();
        let tree = Delta::between(&load_view(TEXT).unwrap(), &other).services.remove(0).tree;
        assert_eq!((tree.stop.len(), tree.start.len()), (2, 2));
    }

    #[test]
    fn virtual_machines_and_taken_names_are_refused() {
        let refusal = |edit| apply(&mut Document::parse(TEXT).0, &edit).unwrap_err().to_string();
        assert_eq!(refusal(rename("vm:guest", "other")), "the name of a virtual machine cannot be changed");
        assert_eq!(refusal(rename("web", "shop")), "service shop already exists");
    }
}
