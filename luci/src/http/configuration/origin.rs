//! The page on which a change began. The user returns there after the preview.

use backend::repo::clusters::Cluster;
use backend::url::{encode, part};
use model::conf::changes::delta::{Delta, ServiceChange};
use model::conf::types::Conf;
use serde::Deserialize;

use crate::http::layout::forms::Fields;
use crate::http::layout::page::at;

/// The query of a preview, and a hidden field of its forms.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(in crate::http) struct Origin {
    /// The path below the cluster; `/` for its overview, and empty if it is unknown.
    back: String,
}

impl Origin {
    pub(in crate::http) fn of_page(cluster: &Cluster, address: &str) -> Self {
        let rest = address.strip_prefix(&at(cluster, "")).unwrap_or_default();
        Self { back: if rest.is_empty() { "/" } else { rest }.to_owned() }
    }

    pub(super) fn of_form(fields: &Fields) -> Self {
        Self { back: fields.text("back").to_owned() }
    }

    /// Without an origin, a change of a single service or failover domain has the page of that object.
    pub(super) fn or_object(self, delta: Option<&Delta>) -> Self {
        let Some(delta) = delta.filter(|_| self.path().is_empty()) else { return self };
        let back = match (delta.services.as_slice(), delta.domains.as_slice()) {
            ([service], []) if service.change == ServiceChange::Removed => "/services".to_owned(),
            ([service], []) => format!("/services/{}", part(service.name.as_str())),
            ([], [domain]) => format!("/failover-domains/{}", part(domain.as_str())),
            _ => String::new(),
        };
        Self { back }
    }

    /// Empty if it is unknown, or not a path.
    pub(super) fn path(&self) -> &str {
        let is_path = self.back.starts_with('/') && self.back.chars().all(|letter| letter.is_ascii_graphic());
        if is_path { &self.back } else { "" }
    }

    pub(in crate::http) fn preview_address(&self, cluster: &Cluster) -> String {
        match self.path() {
            "" => at(cluster, "/draft"),
            path => at(cluster, &format!("/draft?back={}", encode(path))),
        }
    }

    /// The address of the page, or of its list if `conf` does not have its object.
    pub(super) fn address(&self, cluster: &Cluster, conf: Option<&Conf>) -> Option<String> {
        let path = match self.path() {
            "" => return None,
            "/" => "",
            path => path,
        };
        let services = conf.iter().flat_map(|conf| &conf.services).map(|service| part(service.name.as_str()));
        let domains = conf.iter().flat_map(|conf| &conf.domains).map(|domain| part(domain.name.as_str()));
        let lists = [("/services", Vec::from_iter(services)), ("/failover-domains", Vec::from_iter(domains))];
        let list = lists.into_iter().find_map(|(list, names)| {
            let name = path.strip_prefix(list)?.strip_prefix('/')?;
            names.iter().all(|known| known != name).then_some(list)
        });
        Some(at(cluster, list.unwrap_or(path)))
    }
}
