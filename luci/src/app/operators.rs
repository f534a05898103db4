//! Which requests a user may send. An operator who is limited to tags counts as a viewer everywhere else, so this is
//! the only place that allows such an operator anything.

use std::collections::BTreeSet;

use shared::conf::model::Conf;
use shared::ids::ServiceName;
use shared::status::Command;

use super::access::check_role;
use super::{App, AppError, Who};
use crate::repo::clusters::Cluster;
use crate::repo::users::Role;

impl App {
    /// Fails unless the user can operate the service.
    pub async fn check_service(&self, who: &Who, cluster: &Cluster, service: &ServiceName) -> Result<(), AppError> {
        self.check_services(who, cluster, service, false).await
    }

    /// Fails unless the user can send the request. `App::request` calls it for every request.
    pub async fn check_request(&self, who: &Who, cluster: &Cluster, command: &Command) -> Result<(), AppError> {
        if matches!(command, Command::AcceptLoss { .. } | Command::DiscardData { .. }) {
            return check_role(who.access.on(cluster.id), Role::Administrator);
        }
        let stops = matches!(
            command,
            Command::Disable { .. } | Command::Stop { .. } | Command::Restart { .. } | Command::Relocate { .. }
        );
        if let Command::Relocate { service, .. } | Command::Migrate { service, .. } = command
            && who.access.operator_tags(cluster.id).is_some()
            && let Some(conf) = self.known_conf(cluster.id).await?
        {
            // The services of a `<together>` move with it.
            let partners: Vec<ServiceName> = conf.partners(service).map(|other| other.name.clone()).collect();
            for partner in &partners {
                self.check_services(who, cluster, partner, stops).await?;
            }
        }
        match command.service() {
            Some(service) => self.check_services(who, cluster, service, stops).await,
            None => check_role(who.access.on(cluster.id), Role::Operator),
        }
    }

    /// `stops`: the services that stop with this one need a tag, too.
    async fn check_services(
        &self,
        who: &Who,
        cluster: &Cluster,
        service: &ServiceName,
        stops: bool,
    ) -> Result<(), AppError> {
        let Some(tags) = who.access.operator_tags(cluster.id) else {
            return check_role(who.access.on(cluster.id), Role::Operator);
        };
        let conf = self.known_conf(cluster.id).await?;
        let conf = conf.as_deref();
        let is_tagged = |name: &ServiceName| {
            conf.and_then(|conf| conf.service(name)).is_some_and(|service| !service.tags.is_disjoint(tags))
        };
        let others = conf.filter(|_| stops).map(|conf| stopping_with(conf, service)).unwrap_or_default();
        match std::iter::once(service).chain(others).find(|name| !is_tagged(name)) {
            None => Ok(()),
            Some(name) => Err(AppError::NotTagged { service: name.clone(), tags: shared::conf::tags::write(tags) }),
        }
    }
}

/// The services that cannot run without this one.
fn stopping_with<'a>(conf: &'a Conf, service: &'a ServiceName) -> BTreeSet<&'a ServiceName> {
    let (mut found, mut left) = (BTreeSet::new(), vec![service]);
    while let Some(name) = left.pop() {
        for dependent in conf.dependents(name).iter().filter_map(|dependent| conf.service(dependent)) {
            if (dependent.depend_hard || dependent.needs.contains(name)) && found.insert(&dependent.name) {
                left.push(&dependent.name);
            }
        }
    }
    found
}
