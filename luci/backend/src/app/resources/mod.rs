//! Validation of a resource before it is saved: finds its agent, checks the type's and the agent's parameters for each
//! field, and can run the agent's `validate-all` on a node. Changes no configuration.
//!
//! The other files of this folder have the metadata of agents, the resource tree of a service, and load balancers.

pub mod agents;
pub mod balancers;
pub mod tree;

use std::time::Duration;

use futures_util::future::join_all;
use management::wire::api::{AgentOutput, ProblemCode, ValidateAgentResponse};
use model::agents::kinds::Runs;
use model::agents::mapping::{self, MappedResource, Runner};
use model::agents::metadata::{AgentClass, AgentSchema};
use model::conf::Document;
use model::conf::edit::Attributes;
use model::conf::secrets::masking::MASK;
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;

use super::{App, AppError};
use crate::repo::clusters::Cluster;

pub use procedures::runner::entries::{ResourceInput, nodes_of};

/// How long to wait for the agent; ricci stops it earlier.
const ASK_DEADLINE: Duration = Duration::from_secs(45);

/// The agent of a resource, `ocf:heartbeat:IPaddr2`; `None` if there is no agent or if it has no metadata.
pub fn agent_of(kind: &str, attributes: &Attributes) -> Option<String> {
    match mapping::kind(kind)?.runs {
        Runs::Ocf { provider, agent } => Some(format!("ocf:{provider}:{agent}")),
        Runs::OcfByAttributes => {
            let given = |name: &str| attributes.get(name).map(String::as_str).filter(|value| !value.is_empty());
            Some(format!("ocf:{}:{}", given("provider").unwrap_or("heartbeat"), given("type")?))
        }
        Runs::OcfByName => {
            let (provider, agent) = mapping::split_agent(attributes.get("agent")?)?;
            Some(format!("ocf:{provider}:{agent}"))
        }
        _ => None,
    }
}

/// Names of the services that refer to a shared resource.
pub fn users_of(document: &Document, conf: &Conf, kind: &str, name: &str) -> Vec<String> {
    let uses = |id| document.name(id) == kind && document.attribute(id, "ref") == Some(name);
    let services = conf.services.iter().filter(|service| {
        let (element, bare) = service.name.as_str().split_once(':').unwrap_or(("service", service.name.as_str()));
        let elements = document.select(&format!("/cluster/rm/{element}"));
        let its = elements.into_iter().filter(|id| document.attribute(*id, "name") == Some(bare));
        its.flat_map(|id| document.descendants(id)).any(uses)
    });
    services.map(|service| service.name.to_string()).collect()
}

/// Result of a validation on one node, ordered best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ValidationStatus {
    Fine,
    /// The agent does not support validation.
    NotOffered,
    /// The node did not respond, or the agent timed out.
    Silent,
    /// The agent accepts the settings, but its output reports a problem.
    Doubtful,
    NotInstalled,
    Refused,
}

/// The agent's result on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeValidation {
    pub node: NodeName,
    pub verdict: ValidationStatus,
    /// `None` if the agent was not run.
    pub said: Option<AgentOutput>,
}

impl NodeValidation {
    fn new(node: NodeName, said: Option<AgentOutput>) -> Self {
        let verdict = match &said {
            None => ValidationStatus::NotOffered,
            Some(AgentOutput { code: None, .. }) => ValidationStatus::Silent,
            Some(AgentOutput { code: Some(0), output, .. }) if output.lines().all(is_harmless) => {
                ValidationStatus::Fine
            }
            Some(AgentOutput { code: Some(0), .. }) => ValidationStatus::Doubtful,
            Some(_) => ValidationStatus::Refused,
        };
        Self { node, verdict, said }
    }

    fn without_agent(node: NodeName, verdict: ValidationStatus) -> Self {
        Self { node, verdict, said: None }
    }
}

/// Agents can report problems even when they accept the settings.
fn is_harmless(line: &str) -> bool {
    line.trim().is_empty() || line.contains("INFO:") || line.contains("DEBUG:")
}

/// The agent's results on all nodes that were asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentValidation {
    pub agent: String,
    /// The worst first.
    pub words: Vec<NodeValidation>,
}

impl AgentValidation {
    /// Nodes with this verdict.
    pub fn nodes(&self, verdict: ValidationStatus) -> Vec<&str> {
        self.words.iter().filter(|word| word.verdict == verdict).map(|word| word.node.as_str()).collect()
    }
}

impl App {
    /// Metadata of a resource's agent; `None` if there is no agent or no node has reported it.
    pub async fn resource_schema(
        &self,
        cluster: &Cluster,
        kind: &str,
        attributes: &Attributes,
    ) -> Result<Option<AgentSchema>, AppError> {
        match agent_of(kind, attributes) {
            Some(agent) => self.agent_schema(cluster, AgentClass::Resource, &agent).await,
            None => Ok(None),
        }
    }

    /// Rejects an invalid resource with errors for its fields.
    pub async fn check_resource(&self, cluster: &Cluster, sketch: ResourceInput<'_>) -> Result<(), AppError> {
        let schema = self.resource_schema(cluster, sketch.kind, sketch.attributes).await?;
        let fields = sketch.faults(schema.as_ref());
        if !fields.is_empty() {
            return Err(AppError::Invalid { fields });
        }
        match sketch.attributes.get("unit").filter(|_| sketch.kind == "systemd" && !sketch.is_reference) {
            Some(unit) => Box::pin(self.check_program(cluster, "a-unit", unit.trim())).await,
            None => Ok(()),
        }
    }

    /// Runs the agent's validation on these nodes at the same time. Starts and saves nothing.
    pub async fn ask_agent(
        &self,
        cluster: &Cluster,
        sketch: ResourceInput<'_>,
        nodes: &[NodeName],
    ) -> Result<AgentValidation, AppError> {
        let mapped = sketch.mapped().map_err(|error| AppError::field("form", error.sentence()))?;
        let Some(MappedResource { runner: Runner::Ocf { provider, agent }, parameters }) = mapped else {
            let text = "this resource cannot be validated on its own; it is checked when you review the draft";
            return Err(AppError::Conflict(text.into()));
        };
        let agent = format!("ocf:{provider}:{agent}");
        let schema = self.agent_schema(cluster, AgentClass::Resource, &agent).await?;
        let given: Vec<(String, String)> = parameters.into_iter().collect();
        let rows = self.repo.nodes_of(cluster.id).await?;
        let rows = &rows;
        let name = &agent;
        let given = &given;
        let schema = schema.as_ref();
        let asked = nodes.iter().map(|node| async move {
            let paired = rows.iter().find(|row| row.name == *node).map(|row| self.clients.paired(row));
            let Some(Ok(ricci)) = paired else {
                return Ok(NodeValidation::without_agent(node.clone(), ValidationStatus::Silent));
            };
            let asked = management::wire::api::ValidateAgent { parameters: given.to_vec() };
            match tokio::time::timeout(ASK_DEADLINE, ricci.call(calls::VALIDATE_AGENT.of(name), &asked)).await {
                Ok(Ok(ValidateAgentResponse { said, .. })) => {
                    let said = said.map(|said| masked(said, schema, given));
                    Ok(NodeValidation::new(node.clone(), said))
                }
                Ok(Err(error)) if error.problem().is_some_and(|problem| problem.code == ProblemCode::NotFound) => {
                    Ok(NodeValidation::without_agent(node.clone(), ValidationStatus::NotInstalled))
                }
                Ok(Err(error)) if !error.is_about_the_node() => Err(AppError::Ricci(error)),
                Ok(Err(_)) | Err(_) => Ok(NodeValidation::without_agent(node.clone(), ValidationStatus::Silent)),
            }
        });
        let mut words = join_all(asked).await.into_iter().collect::<Result<Vec<NodeValidation>, AppError>>()?;
        words.sort_by_key(|word| std::cmp::Reverse(word.verdict));
        if words.iter().all(|word| word.verdict == ValidationStatus::Silent && word.said.is_none()) {
            return Err(no_member(cluster));
        }
        Ok(AgentValidation { agent, words })
    }
}

fn no_member(cluster: &Cluster) -> AppError {
    AppError::Unreachable(sentence!("cannot validate: no node of {cluster} responded", cluster = cluster.name).into())
}

/// ricci masks parameters with typical names of secrets; this also masks parameters that the agent declares as secret.
fn masked(mut said: AgentOutput, schema: Option<&AgentSchema>, given: &[(String, String)]) -> AgentOutput {
    let secret = |name: &str| schema.and_then(|schema| schema.parameter(name)).is_some_and(|known| known.secret);
    for (_, value) in given.iter().filter(|(name, value)| secret(name) && !value.is_empty()) {
        said.output = said.output.replace(value.as_str(), MASK);
    }
    said
}

#[cfg(test)]
mod tests {
    use model::agents::metadata::parse;
    use model::ids::ServiceName;

    use super::*;

    fn attributes(given: &[(&str, &str)]) -> Attributes {
        given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn faults(kind: &str, given: &[(&str, &str)], schema: Option<&AgentSchema>) -> Vec<(String, String)> {
        let attributes = attributes(given);
        let sketch = ResourceInput { kind, attributes: &attributes, actions: &[], is_reference: false };
        sketch.faults(schema).into_iter().map(|fault| (fault.field, fault.text.into())).collect()
    }

    fn schema() -> AgentSchema {
        let text = r#"<resource-agent name="thing"><parameters>
<parameter name="name" required="1"><content type="string"/></parameter>
<parameter name="port"><content type="integer"/></parameter>
<parameter name="directory"><content type="string"/></parameter>
<parameter name="fstype" required="1"><content type="string"/></parameter></parameters></resource-agent>"#;
        parse(AgentClass::Resource, text).unwrap()
    }

    #[test]
    fn missing_and_invalid_values_are_reported_at_their_fields() {
        let schema = schema();
        assert_eq!(
            faults("fs", &[("name", "d"), ("device", "/dev/sdb")], None),
            [("a-mountpoint".into(), "mountpoint is required".into())]
        );
        assert_eq!(faults("ip", &[("address", "10.0.0.999")], None)[0].0, "a-address");
        let ocf = [("name", "t"), ("type", "thing"), ("port", "x"), ("fstype", "y")];
        let found = faults("ocf", &ocf, Some(&schema));
        assert_eq!(found[0].0, "a-OCF_RESKEY_name", "the agent's own parameter, not the resource's name");
        assert_eq!(found[1], ("a-port".into(), "port=\"x\" is not valid: enter a whole number".into()));
        // Assigns a missing required parameter to the attribute that sets it.
        let fs = [("name", "d"), ("mountpoint", "/srv"), ("device", "/dev/sdb"), ("force_unmount", "1")];
        assert!(faults("fs", &fs, Some(&schema)).contains(&("a-fstype".into(), "fstype is required".into())));
    }

    #[test]
    fn a_mount_point_is_a_full_path() {
        let fs = |path| [("name", "d"), ("device", "/dev/sdb"), ("mountpoint", path)];
        let told = [("a-mountpoint".into(), "enter the full path, for example /srv/data".into())];
        assert_eq!(faults("fs", &fs("srv/data"), None), told);
        assert_eq!(faults("fs", &fs("/srv/data"), None), []);
    }

    #[test]
    fn an_agent_that_accepts_settings_and_reports_a_problem_is_not_fine() {
        let verdict = |code, output: &str| {
            NodeValidation::new("n".into(), Some(AgentOutput { code, output: output.into(), duration_ms: 1 })).verdict
        };
        assert_eq!(verdict(Some(0), ""), ValidationStatus::Fine);
        assert_eq!(verdict(Some(0), "Filesystem(d)[7]: INFO: Running validate-all"), ValidationStatus::Fine);
        assert_eq!(verdict(Some(0), "INFO: x\nERROR: Couldn't find device [/dev/sdz9]"), ValidationStatus::Doubtful);
        assert_eq!(verdict(Some(5), ""), ValidationStatus::Refused);
        assert_eq!(verdict(None, ""), ValidationStatus::Silent);
    }

    #[test]
    fn only_nodes_that_can_run_the_service_are_asked() {
        let text = "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/><clusternode \
                    name='b' nodeid='2'/><clusternode name='c' nodeid='3'/></clusternodes><rm><failoverdomains>\
                    <failoverdomain name='d' restricted='1'><failoverdomainnode name='b'/></failoverdomain><failoverdomain \
                    name='e'><failoverdomainnode name='a'/></failoverdomain></failoverdomains><service name='x' domain='d'/>\
                    <service name='y' domain='e'/></rm></cluster>";
        let conf = model::conf::load(text).conf.unwrap();
        let asked = |services: &[&str]| {
            let services: Vec<ServiceName> = services.iter().map(|name| ServiceName::parse(name)).collect();
            nodes_of(&conf, &services).iter().map(NodeName::to_string).collect::<Vec<_>>().join(" ")
        };
        assert_eq!((asked(&["x"]), asked(&["y"]), asked(&[])), ("b".into(), "a b c".into(), "a b c".into()));
    }

    #[test]
    fn inherited_attributes_are_not_required() {
        assert_eq!(faults("nfsclient", &[("name", "c"), ("target", "*")], None), []);
        assert_eq!(faults("systemd", &[("unit", "nginx.service")], None), []);
    }

    #[test]
    fn times_and_numbers_are_checked_where_they_are_entered() {
        let attributes = attributes(&[("__max_restarts", "many"), ("__restart_expire_time", "5m")]);
        let actions = [
            [("name".to_owned(), "stop".to_owned()), ("timeout".to_owned(), "soon".to_owned())].into(),
            [("timeout".to_owned(), "5".to_owned()), ("depth".to_owned(), "*".to_owned())].into(),
        ];
        let sketch = ResourceInput { kind: "ip", attributes: &attributes, actions: &actions, is_reference: true };
        let fields: Vec<String> = sketch.faults(None).into_iter().map(|fault| fault.field).collect();
        assert_eq!(fields, ["a-__max_restarts", "action-0-timeout", "action-1-name"]);
    }

    #[test]
    fn the_agent_of_a_resource_is_found_by_its_type_or_its_attributes() {
        let of = |kind: &str, given: &[(&str, &str)]| agent_of(kind, &attributes(given));
        assert_eq!(of("ip", &[]).as_deref(), Some("ocf:heartbeat:IPaddr2"));
        assert_eq!(of("ocf", &[("type", "ping"), ("provider", "pacemaker")]).as_deref(), Some("ocf:pacemaker:ping"));
        assert_eq!(of("ocf", &[("type", "Dummy")]).as_deref(), Some("ocf:heartbeat:Dummy"));
        assert_eq!(of("ocf", &[]), None);
        assert_eq!(of("script", &[("file", "/x")]), None);
    }
}
