//! Tags of clusters and services. luci stores those of clusters; those of services are in cluster.conf.

use std::collections::BTreeSet;

use model::conf::Edit;
use model::conf::services::tags;
use model::ids::ServiceName;
use model::sentence;

use crate::app::configuration::conf::CurrentConf;
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;

/// The tags in a field.
pub fn parse(field: &str, text: &str) -> Result<BTreeSet<String>, AppError> {
    tags::parse(text).map_err(|why| AppError::field(field, why))
}

/// Whether a filter for the tag lets these tags pass; an empty filter lets all pass.
pub fn matches(filter: &str, tags: &BTreeSet<String>) -> bool {
    tags::read(filter).is_subset(tags)
}

fn stored<'a>(current: &'a CurrentConf, name: &ServiceName) -> Result<&'a BTreeSet<String>, AppError> {
    let service = current.loaded.conf.as_ref().and_then(|conf| conf.service(name));
    service.map(|service| &service.tags).ok_or_else(|| AppError::NoSuch { what: "service", name: name.to_string() })
}

fn edit(current: &CurrentConf, service: &ServiceName, field: &str, all: &BTreeSet<String>) -> Result<Edit, AppError> {
    tags::check(all, stored(current, service)?).map_err(|why| AppError::field(field, why))?;
    let attributes = [("tags".to_owned(), Some(tags::write(all)))].into();
    Ok(Edit::SetService { name: service.clone(), attributes, resources: None })
}

/// The edits that give a service exactly the tags of the field `tags`.
pub fn set(current: &CurrentConf, service: &ServiceName, text: &str) -> Result<Vec<Edit>, AppError> {
    Ok(vec![edit(current, service, "tags", &tags::read(text))?])
}

/// The edits that add tags to several services, and remove others from them.
pub fn change(
    current: &CurrentConf,
    services: &[ServiceName],
    add: &BTreeSet<String>,
    remove: &BTreeSet<String>,
) -> Result<Vec<Edit>, AppError> {
    let of_one = |name: &ServiceName| {
        let all = stored(current, name)?.union(add).filter(|tag| !remove.contains(*tag)).cloned().collect();
        edit(current, name, "add", &all)
    };
    services.iter().map(of_one).collect()
}

impl App {
    /// Replaces the tags of a cluster.
    pub async fn set_cluster_tags(&self, who: &Principal, cluster: &Cluster, text: &str) -> Result<(), AppError> {
        let text = tags::write(&parse("tags", text)?);
        self.audit(who, Some(&cluster.name), "set-tags", &cluster.name, text.as_str(), "done").await?;
        self.repo.set_cluster_tags(cluster.id, &text).await?;
        self.touch(cluster.id);
        Ok(())
    }

    /// The named services and those with the tag, each once. Selecting none is an error.
    pub async fn select_services(
        &self,
        cluster: &Cluster,
        names: &[String],
        tag: &str,
    ) -> Result<Vec<ServiceName>, AppError> {
        /// More than any cluster has.
        const SELECTED_MAX: usize = 2000;
        if names.len() > SELECTED_MAX {
            return Err(AppError::Conflict(sentence!("select at most {max} services", max = SELECTED_MAX).into()));
        }
        let mut all: Vec<ServiceName> = names.iter().map(|name| ServiceName::parse(name)).collect();
        if !tags::read(tag).is_empty()
            && let Some(conf) = self.known_conf(cluster.id).await?
        {
            let tagged = conf.services.iter().filter(|service| matches(tag, &service.tags));
            all.extend(tagged.map(|service| service.name.clone()));
        }
        let mut seen = BTreeSet::new();
        all.retain(|name| seen.insert(name.clone()));
        if all.is_empty() {
            return Err(AppError::Conflict(sentence!("select at least one {name}", name = "service").into()));
        }
        Ok(all)
    }
}
