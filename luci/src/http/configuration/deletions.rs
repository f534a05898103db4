//! The questions before an entry of a list is deleted. Each form goes to the handler of its kind, at the same address.

use axum::extract::{Path, State};
use axum::http::Uri;
use backend::app::resources::users_of;
use backend::app::{App, AppError, Principal};
use model::conf::types::Node;
use views::configuration::deletions::{Deletion, DeletionPage};
use views::lists::domains::users;
use views::lists::fence_devices::device_users;

use super::conf::WorkingConf;
use crate::http::layout::page::{Page, at, cluster_shell, render};

async fn ask(app: &App, who: Principal, known: &WorkingConf, uri: &Uri, entry: Deletion) -> Page {
    let shell = cluster_shell(app, who, &known.cluster, entry.tab, "").await?.about(&entry.name);
    let back = at(&known.cluster, &format!("/{}", entry.tab));
    render(&DeletionPage { shell, entry, action: uri.path().to_owned(), back, base: known.base() })
}

pub(in crate::http) async fn fence_device(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, name)): Path<(String, String)>,
    uri: Uri,
) -> Page {
    if known.conf.fence_devices.iter().all(|device| device.name != name) {
        return Err(AppError::NoSuch { what: "fence device", name }.into());
    }
    let has_no_other = |node: &&Node| {
        !node.methods.is_empty() && node.methods.iter().flat_map(|method| &method.devices).all(|it| it.device == name)
    };
    let entry = Deletion {
        tab: "fence-devices",
        used_by: device_users(&known.conf, &name),
        consequence: "fence methods that are left without a device are also deleted",
        unprotected: known
            .conf
            .nodes
            .iter()
            .filter(|_| known.conf.needs_fencing())
            .filter(has_no_other)
            .map(|node| node.name.to_string())
            .collect(),
        name,
    };
    ask(&app, who, &known, &uri, entry).await
}

pub(in crate::http) async fn domain(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, name)): Path<(String, String)>,
    uri: Uri,
) -> Page {
    let Some(domain) = known.conf.domain(&name.as_str().into()) else {
        return Err(AppError::NoSuch { what: "failover domain", name }.into());
    };
    let used_by = users(&known.conf, &domain.name).iter().map(ToString::to_string).collect();
    let consequence = "the services that use this domain can then run on any node";
    let entry = Deletion { tab: "failover-domains", name, used_by, consequence, unprotected: Vec::new() };
    ask(&app, who, &known, &uri, entry).await
}

pub(in crate::http) async fn resource(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, kind, name)): Path<(String, String, String)>,
    uri: Uri,
) -> Page {
    if !known.conf.resources.iter().any(|resource| resource.kind == kind && resource.name == name) {
        return Err(AppError::NoSuch { what: "resource", name: format!("{kind}:{name}") }.into());
    }
    let used_by = users_of(&known.document, &known.conf, &kind, &name);
    let consequence = "child resources move up one level";
    let entry = Deletion { tab: "resources", name, used_by, consequence, unprotected: Vec::new() };
    ask(&app, who, &known, &uri, entry).await
}
