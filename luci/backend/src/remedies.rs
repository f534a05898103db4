//! Where the console carries out the remedy of a problem. Used for buttons, and for links in notifications.

use management::health::Remedy;
use model::status::Command;

use crate::repo::accounts::users::Role;
use crate::url::{encode, part};

/// A page to open, or a form to submit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Destination {
    pub path: String,
    /// The fields of the form; `None` for a page.
    pub form: Option<Vec<(&'static str, String)>>,
    /// The role that it requires on the cluster; `None`: an administrator of luci.
    pub role: Option<Role>,
}

pub fn destination(cluster: &str, remedy: &Remedy) -> Destination {
    let page = |role, path: String| Destination {
        path: format!("/clusters/{}{path}", part(cluster)),
        form: None,
        role: Some(role),
    };
    let of_node = |role, node: &model::ids::NodeName, rest| page(role, format!("/nodes/{}{rest}", part(node.as_str())));
    let request = |service: &model::ids::ServiceName, ask: &str| Destination {
        form: Some(vec![("ask", ask.into()), ("from", "overview".into()), ("preview", "on".into())]),
        ..page(Role::Operator, format!("/services/{}/request", part(service.as_str())))
    };
    let of_copy = |role, service: &model::ids::ServiceName, node: &model::ids::NodeName, verb: &str| {
        page(role, format!("/services/{}/{verb}?node={}", part(service.as_str()), encode(node.as_str())))
    };
    let of_service = |role, service: &model::ids::ServiceName, rest: &str| {
        page(role, format!("/services/{}/{rest}", part(service.as_str())))
    };
    match remedy {
        Remedy::UseFiles { service, source } => {
            let query = Vec::from_iter(source.fields().map(|(key, value)| format!("{key}={}", encode(value))));
            of_service(Role::Administrator, service, &format!("sync-files?{}", query.join("&")))
        }
        Remedy::EndStandby { node } => of_node(Role::Operator, node, "/unstandby"),
        Remedy::Unfreeze { service } => request(service, "unfreeze"),
        Remedy::Unlock => Destination {
            form: Some(vec![("verb", "unlock".into()), ("preview", "on".into())]),
            ..page(Role::Operator, "/lock".into())
        },
        Remedy::BackUp { service } => {
            Destination { form: Some(Vec::new()), ..of_service(Role::Operator, service, "back-up") }
        }
        Remedy::TestRestore { service } => of_service(Role::Administrator, service, "test-restore"),
        Remedy::Restore { service } => of_service(Role::Administrator, service, "restore"),
        Remedy::EditBackups { service } => of_service(Role::Administrator, service, "backups"),
        Remedy::EditDatabase { service } => of_service(Role::Administrator, service, "database"),
        Remedy::RestartDatabase { service } => of_service(Role::Administrator, service, "rolling-restart"),
        Remedy::UpdateApplication { service } => of_service(Role::Administrator, service, "update-application"),
        Remedy::GrowFolder { service, folder } => {
            of_service(Role::Administrator, service, &format!("grow-folder?folder={}", encode(folder)))
        }
        Remedy::ShowStorage => page(Role::Viewer, "/storage".into()),
        Remedy::AcceptLoss { service } => of_service(Role::Administrator, service, "accept-loss"),
        Remedy::StartEmpty { service } => of_service(Role::Administrator, service, "start-empty"),
        Remedy::RebuildCopy { service, node } => of_copy(Role::Operator, service, node, "rebuild-copy"),
        Remedy::DiscardData { service, node } => of_copy(Role::Administrator, service, node, "discard-data"),
        Remedy::EditFenceDevice { device } => page(Role::Administrator, format!("/fence-devices/{}", part(device))),
        Remedy::AddFenceMethod { node } => of_node(Role::Administrator, node, ""),
        Remedy::TestFencing { node } => of_node(Role::Operator, node, "/fence-test"),
        Remedy::ConfirmOff { node } => of_node(Role::Operator, node, "/acknowledge-fence"),
        Remedy::Join { node } => Destination { form: Some(Vec::new()), ..of_node(Role::Operator, node, "/join") },
        Remedy::Pair { node } => of_node(Role::Administrator, node, "/pair"),
        Remedy::Disable { service } => request(service, "disable"),
        Remedy::Start { service } => request(service, "enable"),
        Remedy::MoveTo { service, node } => {
            request(service, &format!("{} {node}", Command::move_to(service.clone(), node.clone()).verb()))
        }
        Remedy::CheckAgain => Destination { form: Some(Vec::new()), ..page(Role::Operator, "/check-again".into()) },
        Remedy::ShowChecks => page(Role::Viewer, "/checks".into()),
        Remedy::ShowNotifications => Destination { path: "/notifications".into(), form: None, role: None },
    }
}
