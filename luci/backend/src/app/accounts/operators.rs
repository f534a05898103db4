//! Which requests a user may send. An operator who is limited to tags counts as a viewer everywhere else, so this is
//! the only place that allows such an operator anything.

use std::collections::BTreeMap;

use model::conf::services::tags;
use model::ids::ServiceName;
use model::placement::why::{Assumption, Prediction};
use model::rhel6_text::ServiceState;
use model::status::{Command, FactKind, Subject};

use super::access::check_role;
use crate::app::{App, AppError, Principal};
use crate::repo::accounts::users::Role;
use crate::repo::clusters::Cluster;

impl App {
    /// Fails unless the user can operate the service.
    pub async fn check_service(
        &self,
        who: &Principal,
        cluster: &Cluster,
        service: &ServiceName,
    ) -> Result<(), AppError> {
        let Some(tags) = who.access.operator_tags(cluster.id) else {
            return check_role(who.access.on(cluster.id), Role::Operator);
        };
        let conf = self.known_conf(cluster.id).await?;
        match conf.as_deref().and_then(|conf| conf.service(service)) {
            Some(configured) if !configured.tags.is_disjoint(tags) => Ok(()),
            _ => Err(AppError::NotTagged { service: service.clone(), tags: tags::write(tags) }),
        }
    }

    /// Fails unless the user can send the request. `App::request` calls it for every request.
    pub async fn check_request(&self, who: &Principal, cluster: &Cluster, command: &Command) -> Result<(), AppError> {
        if matches!(command, Command::AcceptLoss { .. } | Command::StartEmpty { .. } | Command::DiscardData { .. }) {
            return check_role(who.access.on(cluster.id), Role::Administrator);
        }
        let Some(service) = command.service() else { return check_role(who.access.on(cluster.id), Role::Operator) };
        self.check_service(who, cluster, service).await?;
        if who.access.operator_tags(cluster.id).is_some() {
            for other in Box::pin(self.interrupted_by(cluster, service, command)).await? {
                self.check_service(who, cluster, &other).await?;
            }
        }
        Ok(())
    }

    /// The other services that the engine would stop or move because of a request for `service`.
    async fn interrupted_by(
        &self,
        cluster: &Cluster,
        service: &ServiceName,
        command: &Command,
    ) -> Result<Vec<ServiceName>, AppError> {
        let request = command.clone();
        let nothing = Command::Freeze { service: service.clone() };
        let prediction = self.predict(cluster, &Assumption::Request { command: request }).await?.what;
        // Without a predicted effect, the request must not be sent: a moment later, the cluster might accept it.
        if let Some(refusal) = &prediction.refused {
            let text = if refusal.text.is_empty() { refusal.code.text().into() } else { refusal.text.clone() };
            return Err(AppError::Conflict(text));
        }
        let mut interrupted = interruptions(&prediction);
        interrupted.remove(service);
        if !interrupted.is_empty() {
            // A freeze moves nothing, so its prediction shows what is under way in any case.
            let anyway = interruptions(&self.predict(cluster, &Assumption::Request { command: nothing }).await?.what);
            interrupted.retain(|name, count| anyway.get(name).is_none_or(|known| *count > *known));
        }
        Ok(interrupted.into_keys().collect())
    }
}

/// How often each service stops or migrates. The steps also show a service that ends where it began.
fn interruptions(prediction: &Prediction) -> BTreeMap<ServiceName, usize> {
    let mut counts = BTreeMap::new();
    for step in &prediction.steps {
        if let (Subject::Service(name), FactKind::ServiceStopping | FactKind::ServiceMigrating) =
            (&step.subject, step.kind)
        {
            *counts.entry(name.clone()).or_default() += 1;
        }
    }
    // A service with copies has no owner that would report its stop.
    for change in prediction.changes.iter().filter(|change| change.from.0 == ServiceState::Started) {
        counts.entry(change.service.clone()).or_insert(1);
    }
    counts
}
