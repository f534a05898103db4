//! The versions of cluster.conf that a procedure will save, validated before its first step. Changes nothing.
//!
//! Only rules that nobody can override apply here, so it refuses no task that could succeed. Resource agents are not
//! queried: they need what the steps prepare.

use model::conf::Document;
use model::conf::edit::{self, Edit};
use model::ids::ConfVersion;
use model::{feature, sentence};

use crate::runner::cluster::{Cluster, View, check_next, edited, model};
use crate::runner::failure::{Failure, Result};
use crate::runner::procedure::AnyProcedure;

/// Takes the same changes as `Context`, and saves none of them.
pub struct Preview<'a> {
    pub(crate) cluster: &'a dyn Cluster,
    versions: Vec<String>,
}

/// The texts that the procedure would save now, in their order. Fails if one of them is invalid.
pub async fn preview(procedure: &dyn AnyProcedure, cluster: &dyn Cluster) -> Result<Vec<String>> {
    let mut preview = Preview { cluster, versions: Vec::new() };
    procedure.preview(&mut preview).await?;
    Ok(preview.versions)
}

/// The text of `document` as the version after `present`.
pub(crate) fn next_version(present: &str, mut document: Document) -> Result<String> {
    edit::apply(&mut document, &Edit::SetVersion { version: ConfVersion(model(present)?.version.0 + 1) })?;
    Ok(document.print())
}

impl Preview<'_> {
    pub(crate) async fn change_conf(&mut self, make: &(dyn Fn(&str) -> Result<Vec<Edit>> + Sync)) -> Result<()> {
        self.change_document(&|text| edited(text, &make(text)?)).await
    }

    pub(crate) async fn change_document(&mut self, change: &(dyn Fn(&str) -> Result<Document> + Sync)) -> Result<()> {
        let present = match self.versions.last() {
            Some(text) => text.clone(),
            None => self.cluster.conf().await?,
        };
        let document = change(&present)?;
        if document.print() != present {
            let next = next_version(&present, document)?;
            validate(&present, &next, &self.cluster.view().await)?;
            self.versions.push(next);
        }
        Ok(())
    }
}

fn validate(present: &str, next: &str, view: &View) -> Result<()> {
    let conf = check_next(present, next)?;
    let formed = view.live().filter(|status| status.nodes.iter().any(|node| view.is_member(&node.name)));
    let Some(protocol) = formed.and_then(|status| status.protocol) else { return Ok(()) };
    match feature::missing(&conf, protocol) {
        // If the member lacks something already, the task may be its deletion.
        Some(missing) if feature::missing(&model(present)?, protocol).is_none() => Err(Failure::refused(sentence!(
            "a member runs an older release, which does not support the attribute {attribute}; upgrade all nodes, and reload rgmanager on each",
            attribute = missing.attribute
        ))),
        _ => Ok(()),
    }
}
