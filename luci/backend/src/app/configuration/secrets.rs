//! Keeps secrets out of the configuration. An entered value is stored on the nodes under a new name; cluster.conf,
//! drafts and versions contain only the name. While a node is away, the value stays in cluster.conf instead, so that
//! this node gets it, too (decisions.md#secrets).

use std::collections::BTreeMap;

use model::agents::mapping;
use model::agents::metadata::{AgentClass, AgentSchema};
use model::conf::secrets::sealed::{self, SecretLocation};
use model::conf::{Document, ElementId};
use model::sentence;
use model::sentence::Text;
use procedures::secrets::store_on_all_nodes;

use super::conf::{ChangeOutcome, ConfChange};
use crate::app::{App, AppError, Principal};
use crate::ids::ClusterId;
use crate::repo::clusters::Cluster;
use crate::repo::configuration::versions::StoredConf;

/// Secrets extracted from a text.
#[derive(Debug, Default)]
pub(crate) struct ExtractedSecrets {
    pub(crate) text: String,
    /// Attribute, value and replacement reference.
    pub(crate) replaced: Vec<(String, String, String)>,
    /// Why the passwords have stayed in the text.
    pub(crate) obstacle: Option<Text>,
}

/// Attributes that the agents' metadata declares as secrets although their names do not suggest it.
struct DeclaredSecrets(BTreeMap<(AgentClass, String), AgentSchema>);

/// The agent of an element in cluster.conf.
fn agent_of(document: &Document, element: ElementId) -> Option<(AgentClass, String)> {
    match document.name(element) {
        "fencedevice" => Some((AgentClass::Fence, document.attribute(element, "agent")?.to_owned())),
        "device" => {
            let name = document.attribute(element, "name")?;
            let devices = document.select("/cluster/fencedevices/fencedevice");
            let device = devices.into_iter().find(|device| document.attribute(*device, "name") == Some(name))?;
            agent_of(document, device)
        }
        "ocf" => {
            let provider = document.attribute(element, "provider").unwrap_or("heartbeat");
            Some((AgentClass::Resource, format!("ocf:{provider}:{}", document.attribute(element, "type")?)))
        }
        "replicated" => {
            let (provider, agent) = mapping::split_agent(document.attribute(element, "agent")?)?;
            Some((AgentClass::Resource, format!("ocf:{provider}:{agent}")))
        }
        kind => match &mapping::kind(kind)?.runs {
            model::agents::kinds::Runs::Ocf { provider, agent } => {
                Some((AgentClass::Resource, format!("ocf:{provider}:{agent}")))
            }
            _ => None,
        },
    }
}

impl DeclaredSecrets {
    fn says(&self, document: &Document, element: ElementId, attribute: &str) -> bool {
        let schema = agent_of(document, element).and_then(|agent| self.0.get(&agent));
        let parameter = match mapping::kind(document.name(element)) {
            Some(kind) => mapping::parameter_of(kind, attribute),
            None => Some(attribute),
        };
        let known = parameter.and_then(|parameter| schema?.parameter(parameter));
        known.is_some_and(|parameter| parameter.secret)
    }
}

impl App {
    async fn metadata_of(&self, cluster: ClusterId, document: &Document) -> Result<DeclaredSecrets, AppError> {
        let mut known = BTreeMap::new();
        let Some(root) = document.root() else { return Ok(DeclaredSecrets(known)) };
        for element in document.descendants(root) {
            let Some(agent) = agent_of(document, element) else { continue };
            if known.contains_key(&agent) {
                continue;
            }
            if let Some(schema) = self.repo.schema(cluster, agent.0, &agent.1).await? {
                known.insert(agent, schema);
            }
        }
        Ok(DeclaredSecrets(known))
    }

    /// Moves secrets that are in `after` but not in `before` to the nodes. Existing plain-text secrets stay until the
    /// user moves them.
    pub(crate) async fn seal(
        &self,
        cluster: &Cluster,
        before: &str,
        after: &str,
    ) -> Result<ExtractedSecrets, AppError> {
        let mut document = Document::parse(after).0;
        if !document.is_well_formed() {
            return Ok(ExtractedSecrets { text: after.to_owned(), ..ExtractedSecrets::default() });
        }
        let metadata = self.metadata_of(cluster.id, &document).await?;
        let old = Document::parse(before).0;
        let known: Vec<SecretLocation> =
            sealed::plain(&old, |document, element, name| metadata.says(document, element, name));
        let mut plain = sealed::plain(&document, |document, element, name| metadata.says(document, element, name));
        plain.retain(|found| !known.iter().any(|old| old.attribute == found.attribute && old.value == found.value));
        self.seal_found(cluster, after, &mut document, plain).await
    }

    async fn seal_found(
        &self,
        cluster: &Cluster,
        text: &str,
        document: &mut Document,
        plain: Vec<SecretLocation>,
    ) -> Result<ExtractedSecrets, AppError> {
        if let Some(found) = plain.iter().find(|found| !sealed::is_value(&found.value)) {
            return Err(AppError::field(
                format!("a-{}", found.attribute),
                sentence!(
                    "a password must be a single line of at most {value_bytes_max} bytes",
                    value_bytes_max = sealed::VALUE_BYTES_MAX
                ),
            ));
        }
        let mut named: Vec<(SecretLocation, String)> = Vec::new();
        for found in plain {
            // Equal values in several devices get separate names, unless they were entered as one secret.
            let name = format!("{}.{:08x}", sealed::stem(document, &found), uuid::Uuid::new_v4().as_fields().0);
            named.push((found, name));
        }
        if named.is_empty() {
            return Ok(ExtractedSecrets { text: text.to_owned(), ..ExtractedSecrets::default() });
        }
        let secrets = Vec::from_iter(named.iter().map(|(found, name)| (name.clone(), found.value.clone())));
        if let Err(failure) = Box::pin(store_on_all_nodes(&self.reach(cluster), &secrets)).await {
            return Ok(ExtractedSecrets {
                text: text.to_owned(),
                replaced: Vec::new(),
                obstacle: Some(failure.text()),
            });
        }
        let mut replaced = Vec::new();
        for (found, name) in named {
            sealed::replace(document, &found, &name);
            replaced.push((found.attribute, found.value, sealed::reference(&name)));
        }
        Ok(ExtractedSecrets { text: document.print(), replaced, obstacle: None })
    }

    /// Moves all plain-text secrets from the configuration to the nodes, as one new version.
    pub async fn move_secrets(&self, who: &Principal, cluster: &Cluster) -> Result<ChangeOutcome, AppError> {
        if self.repo.draft(cluster.id, who.id).await?.is_some() {
            return Err(AppError::Conflict(
                "apply or discard your draft before you move the passwords out of cluster.conf".into(),
            ));
        }
        let current = self.current_conf(cluster).await?;
        let sealed = self.sealed_whole(cluster, &current.stored).await?;
        if let Some(why) = sealed.obstacle {
            let text = sentence!("the passwords stay in cluster.conf until all nodes can store them: {why}", why);
            return Err(AppError::Conflict(text.into()));
        }
        let message = match sealed.replaced.len() {
            0 => return Err(AppError::Conflict("cluster.conf contains no plain-text passwords".into())),
            1 => sentence!("1 secret moved out of the configuration"),
            count => sentence!("{count} secrets moved out of the configuration", count),
        };
        let message = Text::from(message);
        let base = Some(current.stored.version);
        let change = ConfChange { cluster, user: &who.name, who: Some(who), message: message.clone(), base };
        let result =
            change.carry_out(self, |current| super::conf::raise_version(&sealed.text, current.stored.version)).await;
        self.audit_failure(who, cluster, &message, &result).await?;
        result
    }

    async fn sealed_whole(&self, cluster: &Cluster, stored: &StoredConf) -> Result<ExtractedSecrets, AppError> {
        let mut document = Document::parse(&stored.text).0;
        let metadata = self.metadata_of(cluster.id, &document).await?;
        let plain = sealed::plain(&document, |document, element, name| metadata.says(document, element, name));
        self.seal_found(cluster, &stored.text, &mut document, plain).await
    }
}

/// Replaces secrets with references in the edits of a draft.
pub(crate) fn in_edits<T: serde::Serialize + serde::de::DeserializeOwned>(
    edits: &T,
    replaced: &[(String, String, String)],
) -> Result<T, AppError> {
    let internal = |error: serde_json::Error| AppError::Internal(error.to_string());
    let mut value = serde_json::to_value(edits).map_err(internal)?;
    for (attribute, secret, reference) in replaced {
        replace(&mut value, attribute, secret, reference);
    }
    serde_json::from_value(value).map_err(internal)
}

fn replace(value: &mut serde_json::Value, attribute: &str, secret: &str, reference: &str) {
    use serde_json::Value;
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                if name == attribute && field.as_str() == Some(secret) {
                    *field = Value::String(reference.to_owned());
                } else {
                    replace(field, attribute, secret, reference);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| replace(item, attribute, secret, reference)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use model::conf::edit::Edit;

    use super::*;

    #[test]
    fn a_draft_keeps_the_reference_and_not_the_secret() {
        let attributes = [("passwd", "geheim"), ("login", "geheim")];
        let attributes = attributes.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let edits = vec![Edit::AddFenceDevice { name: "bmc".into(), agent: "fence_ipmilan".into(), attributes }];
        let replaced = [("passwd".to_owned(), "geheim".to_owned(), "secret:bmc.passwd.1".to_owned())];
        let edits: Vec<Edit> = in_edits(&edits, &replaced).unwrap();
        let Edit::AddFenceDevice { attributes, .. } = &edits[0] else { panic!("another edit") };
        assert_eq!((attributes["passwd"].as_str(), attributes["login"].as_str()), ("secret:bmc.passwd.1", "geheim"));
    }
}
