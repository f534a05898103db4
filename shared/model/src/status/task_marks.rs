//! Which tasks hold a claim. ricci renews the mark with the task's lease and removes it at its end. It is an
//! attribute of the cluster, so it outlasts the program and the machine of the task.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::attributes::{AttributeChange, Scope, Values, plain_value};
use crate::ids::{NodeName, ServiceName, Time};
use crate::rhel6_text::ServiceState;
use crate::status::{ClusterStatus, Reason, ServiceStatus};

const PREFIX: &str = "#task:";
/// The reason why a service is disabled does not outlast a restart of the cluster, so rgmanager notes the service.
const SERVICE_PREFIX: &str = "#task-service:";
/// How often ricci renews a mark. Every member saves each renewal.
pub const RENEW_MS: u64 = 20_000;
/// The program of a task has gone if its mark is older.
const LIFE_MS: u64 = 3 * RENEW_MS;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskMark {
    /// The node that it takes away.
    pub node: Option<NodeName>,
    /// The service that it has disabled.
    pub service: Option<ServiceName>,
    pub id: String,
    /// In English.
    pub title: String,
    /// Who started it, and with which program.
    pub origin: String,
    pub since: Time,
    pub is_running: bool,
}

impl TaskMark {
    /// The change that removes the mark of a task.
    pub fn end(id: &str) -> AttributeChange {
        AttributeChange { scope: Scope::Cluster, name: format!("{PREFIX}{id}"), value: None }
    }

    pub fn renewal(&self, now: Time) -> AttributeChange {
        let node = self.node.as_ref().map_or("", NodeName::as_str);
        let origin = self.origin.replace('|', " ");
        let value = format!("{}|{}|{node}|{origin}|{}", now.0, self.since.0, self.title);
        AttributeChange { value: Some(plain_value(&value)), ..Self::end(&self.id) }
    }

    /// Those in the attributes of the cluster.
    pub fn all(values: &Values, now: Time) -> Vec<Self> {
        let read = |(name, value): (&String, &String)| {
            let id = name.strip_prefix(PREFIX)?.to_owned();
            let [seen, since, node, origin, title] =
                Vec::from_iter(value.splitn(5, '|').map(str::to_owned)).try_into().ok()?;
            let is_running = now.since_ms(Time(seen.parse().ok()?)) <= LIFE_MS;
            let service = values.get(&format!("{SERVICE_PREFIX}{id}")).map(|name| ServiceName::parse(name));
            let node = (!node.is_empty()).then_some(NodeName(node));
            Some(Self { node, service, id, title, origin, since: Time(since.parse().ok()?), is_running })
        };
        values.iter().filter_map(read).collect()
    }

    /// Its node, while that is in standby.
    pub fn left_in_standby(&self, status: &ClusterStatus) -> Option<&NodeName> {
        self.node.as_ref().filter(|name| status.node(name).is_some_and(|node| node.standby))
    }

    /// The service that it has disabled, while that lasts.
    pub fn left_disabled<'a>(&self, status: &'a ClusterStatus) -> Option<&'a ServiceName> {
        let is_by_task = |service: &ServiceStatus| {
            service.last_transition >= Some(self.since)
                && matches!(&service.reason, Reason::Requested { origin, .. } if *origin == self.origin)
        };
        let mut disabled =
            status.services.iter().filter(|it| self.node.is_none() && it.state == ServiceState::Disabled);
        disabled.find(|it| self.service.as_ref() == Some(&it.name) || is_by_task(it)).map(|it| &it.name)
    }

    /// The changes that note disabled services, and that remove the marks of stopped tasks that have left nothing.
    pub fn upkeep(values: &Values, status: &ClusterStatus) -> Vec<AttributeChange> {
        let marks = Self::all(values, status.at);
        let note = |id: &str, service: Option<&ServiceName>| AttributeChange {
            scope: Scope::Cluster,
            name: format!("{SERVICE_PREFIX}{id}"),
            value: service.map(ToString::to_string),
        };
        let noted = values.keys().filter_map(|name| name.strip_prefix(SERVICE_PREFIX));
        let mut changes =
            Vec::from_iter(noted.filter(|id| marks.iter().all(|mark| mark.id != *id)).map(|id| note(id, None)));
        for mark in &marks {
            let service = mark.left_disabled(status);
            if service != mark.service.as_ref() {
                changes.push(note(&mark.id, service));
            } else if !mark.is_running && service.is_none() && mark.left_in_standby(status).is_none() {
                changes.push(Self::end(&mark.id));
            }
        }
        changes.retain(|change| change.check().is_ok());
        changes
    }

    /// In every release, luci's IDs are UUIDs with hyphens. Nodes accept only letters and digits in those of ccs.
    pub fn is_of_ccs(&self) -> bool {
        !self.id.contains('-')
    }
}
