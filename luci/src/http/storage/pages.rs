//! The Storage page: log in to iSCSI targets on all nodes, create and enlarge volumes, and set up DRBD and SBD.

use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Redirect};
use backend::app::storage::plans::{PlanOutcome, Warnings};
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use management::setup::storage::sbd::{self, NewSbd};
use management::setup::storage::{FileSystem, NewDrbd, NodeFacts, Plan, parse_size_mb};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use serde::Deserialize;
use views::layout::header::HeadPanel;
use views::storage::drbd::DrbdForm;
use views::storage::pages::{StoragePage, VolumeForm, refused};
use views::storage::sbd::SbdForm;

use super::panels::storage_panel;
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, cluster_shell, known_conf, render, render_refused, snapshot};
use crate::http::session::PostedForm;

#[derive(Deserialize)]
pub(in crate::http) struct StorageQuery {
    /// Search this portal for targets.
    #[serde(default)]
    portal: String,
    /// Show the form for a volume on this disk.
    #[serde(default)]
    disk: String,
    /// Show the form for a DRBD resource.
    #[serde(default)]
    drbd: bool,
    /// Show the form for SBD.
    #[serde(default)]
    sbd: bool,
}

pub(in crate::http) async fn storage(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(wanted): Query<StorageQuery>,
) -> Page {
    let may_change = who.may(Role::Administrator);
    let targets = match wanted.portal.trim() {
        "" => None,
        portal if may_change => Some(app.storage_targets(&cluster, portal).await?),
        _ => None,
    };
    let form =
        VolumeForm { disk: wanted.disk, volume: "data".into(), file_system: "ext4".into(), ..Default::default() };
    let form = Some(form).filter(|form| may_change && !form.disk.is_empty());
    let page = page(&app, who, &cluster, form).await?;
    let drbd_form = if wanted.drbd && may_change { Some(drbd_form(&app, &cluster, None).await?) } else { None };
    let sbd_form = if wanted.sbd && may_change { Some(sbd_form(&app, &cluster, None).await?) } else { None };
    render(&StoragePage { drbd_form, sbd_form, portal: wanted.portal, targets, ..page })
}

/// The base page, without the results of any request.
async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    form: Option<VolumeForm>,
) -> Result<StoragePage, PageError> {
    app.refresh_storage(cluster).await?;
    let form = match form {
        Some(form) => Some(complete(app, cluster, form).await?),
        None => None,
    };
    Ok(StoragePage {
        head: HeadPanel::new(&cluster.name, &snapshot(app, cluster), &who),
        panel: storage_panel(app, &who, cluster).await?,
        shell: cluster_shell(app, who, cluster, "storage", "head,storage").await?,
        refused: Vec::new(),
        resend: Vec::new(),
        portal: String::new(),
        user: String::new(),
        targets: None,
        form,
        drbd_form: None,
        sbd_form: None,
    })
}

/// Fills in the form's options from the nodes and the configuration.
async fn complete(app: &App, cluster: &Cluster, form: VolumeForm) -> Result<VolumeForm, PageError> {
    let seen = app.seen_storage(cluster).await?;
    let storages = seen.iter().filter_map(|node| node.facts.storage.as_ref().ok());
    let form = form.for_nodes(storages);
    Ok(VolumeForm { services: services(app, cluster).await?, ..form })
}

async fn services(app: &App, cluster: &Cluster) -> Result<Vec<String>, PageError> {
    let conf = known_conf(app, cluster).await?;
    Ok(conf.iter().flat_map(|conf| &conf.services).map(|service| service.name.to_string()).collect())
}

async fn drbd_form(app: &App, cluster: &Cluster, entered: Option<&NewDrbd>) -> Result<DrbdForm, PageError> {
    Ok(DrbdForm::new(&app.seen_storage(cluster).await?, services(app, cluster).await?, entered))
}

async fn sbd_form(app: &App, cluster: &Cluster, entered: Option<&NewSbd>) -> Result<SbdForm, PageError> {
    let facts: Vec<NodeFacts> = app.seen_storage(cluster).await?.into_iter().map(|node| node.facts).collect();
    Ok(SbdForm::new(&facts, entered))
}

pub(in crate::http) async fn change_storage(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let plan = plan(&fields)?;
    let form = matches!(plan, Plan::CreateVolume { .. }).then(|| entered(&fields));
    let password = Some(fields.raw("password").to_owned()).filter(|password| !password.is_empty());
    let warnings = if fields.checked("accept") { Warnings::Accept } else { Warnings::Ask };
    let (findings, resend) = match app.begin_storage(&who, &cluster, plan.clone(), password, warnings).await? {
        PlanOutcome::Task(task, _) => return Ok(Redirect::to(&format!("/tasks/{task}")).into_response()),
        PlanOutcome::Refused(findings) => (findings, Vec::new()),
        PlanOutcome::Warned(findings) => {
            let fields = fields.pairs().iter().filter(|(name, _)| !matches!(name.as_str(), "csrf" | "password"));
            (findings, fields.cloned().collect())
        }
    };
    let page = page(&app, who, &cluster, form).await?;
    let portal = fields.text("portal").to_owned();
    let target = fields.text("target").to_owned();
    let targets = (!portal.is_empty()).then(|| vec![target]);
    let user = fields.text("user").to_owned();
    let drbd_form = match &plan {
        Plan::CreateDrbd(new) => Some(drbd_form(&app, &cluster, Some(new)).await?),
        _ => None,
    };
    let sbd_form = match &plan {
        Plan::SetUpSbd(new) => Some(sbd_form(&app, &cluster, Some(new)).await?),
        _ => None,
    };
    render_refused(&StoragePage {
        drbd_form,
        sbd_form,
        refused: refused(findings),
        resend,
        portal,
        targets,
        user,
        ..page
    })
}

fn entered(fields: &Fields) -> VolumeForm {
    let text = |name: &str| fields.text(name).to_owned();
    VolumeForm {
        disk: text("disk"),
        group: text("group"),
        volume: text("volume"),
        size: text("size"),
        file_system: text("file-system"),
        mountpoint: text("mountpoint"),
        service: text("service"),
        mmp: fields.checked("mmp"),
        ..VolumeForm::default()
    }
}

fn plan(fields: &Fields) -> Result<Plan, AppError> {
    let text = |name: &str| fields.text(name).to_owned();
    let size = |name: &str| {
        let size = parse_size_mb(fields.text(name));
        size.ok_or_else(|| AppError::field(name, "enter a size such as 500M or 20G"))
    };
    let file_system = FileSystem::parse(fields.text("file-system")).unwrap_or(FileSystem::Ext4);
    let confirm = fields.optional("confirm");
    Ok(match fields.text("plan") {
        "log-in" => Plan::LogIn { portal: text("portal"), target: text("target"), user: fields.optional("user") },
        "grow-volume" => Plan::GrowVolume { group: text("group"), volume: text("volume"), add_mb: size("add")? },
        "add-nodes" => Plan::AddNodes { group: text("group"), volume: text("volume") },
        "convert-group" => Plan::ConvertGroup { group: text("group"), shared: text("access") == "shared", confirm },
        "resolve-split-brain" => {
            Plan::ResolveSplitBrain { resource: text("resource"), discard: NodeName(text("discard")), confirm }
        }
        "set-up-sbd" => Plan::SetUpSbd(NewSbd {
            disks: fields.all("disk"),
            timeout_s: fields.number("timeout", sentence!("Watchdog timeout (seconds)"))?.unwrap_or(sbd::TIMEOUT_S),
            erase: sbd::split_ids(fields.text("erase")),
            softdog: fields.checked("softdog"),
        }),
        "create-drbd" => {
            let disks = fields.prefixed("disk-").into_iter().filter(|(_, disk)| !disk.is_empty());
            Plan::CreateDrbd(NewDrbd {
                resource: text("resource"),
                disks: disks.map(|(node, disk)| (NodeName(node), disk)).collect(),
                file_system,
                mountpoint: text("mountpoint"),
                service: ServiceName::parse(fields.text("service")),
                erase: fields.all("erase"),
            })
        }
        _ => Plan::CreateVolume {
            disk: text("disk"),
            group: text("group"),
            volume: text("volume"),
            size_mb: if fields.text("size").is_empty() { None } else { Some(size("size")?) },
            file_system,
            mountpoint: text("mountpoint"),
            service: fields.optional("service").map(|name| ServiceName::parse(&name)),
            erase: fields.optional("erase"),
            mmp: fields.checked("mmp"),
        },
    })
}
