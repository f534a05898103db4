//! The form and the review of a template.

use axum::extract::State;
use axum::response::{IntoResponse, Redirect};
use backend::app::services::rename_and_copy::check_name as check_service_name;
use backend::app::services::templates::{
    Cloud, Review, RunningServers, ServiceFromTemplate, ServiceTemplate, TemplateOutcome, TemplateSubmission,
};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::conf::services::overlap::{OVERLAP, Overlap};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use procedures::service_files::PROPOSED;
use views::components::fields::Field;
use views::components::form_errors::FormErrors;
use views::resources::proposals::shared_disks;
use views::services::reviewed::source_nodes;
use views::services::templates::{
    DataChoice, ENTRIES, FilesChoice, ReviewPanel, ServiceTemplatePage, template_field, template_fields,
};

use super::panels::service_address;
use crate::http::configuration::conf::{changed, frame, known};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, form_errors, render, render_refused};
use crate::http::session::PostedForm;

fn found(id: &str) -> Result<ServiceTemplate, AppError> {
    ServiceTemplate::parse(id).ok_or_else(|| AppError::NoSuch { what: "template", name: id.to_owned() })
}

/// The place of the data as it was sent. Forms of earlier releases have only the fields for the size and the disk.
fn chosen_data(template: ServiceTemplate, sent: &Fields) -> &str {
    match sent.text("data") {
        "" if !sent.text("a-fs-device").is_empty() => "disk",
        "" if !sent.text("a-fs-size").is_empty() || template == ServiceTemplate::Nfs => "folder",
        "" => "local",
        chosen => chosen,
    }
}

/// `unit`: the server that the user has chosen from the list.
async fn page(
    app: &App,
    who: Principal,
    cluster: &str,
    (template, unit): (ServiceTemplate, Option<&str>),
    sent: Option<&Fields>,
) -> Result<ServiceTemplatePage, PageError> {
    let known = known(app, &who, cluster).await?;
    let (shell, head) = frame(app, who, &known.cluster, "services").await?;
    let mut proposed = Fields::default();
    // The other templates are for servers that keep data.
    let can_skip_fencing = matches!(
        template,
        ServiceTemplate::Apache | ServiceTemplate::Nginx | ServiceTemplate::Systemd | ServiceTemplate::Script
    );
    if can_skip_fencing && known.conf.is_set_up_without_fencing() {
        proposed.set("a-ip-require-fencing", "0".into());
    }
    let fields = sent.unwrap_or(&proposed);
    let text = |name: &str| fields.text(name).to_owned();
    let field = |key: &str| Vec::from_iter(template_field(template, key, text));
    let [main, more] = template_fields(template, !known.conf.has_fence_methods(), text);
    let offers = Box::pin(app.template_offers(&known.cluster, template, unit)).await?;
    let mut data = None;
    if template != ServiceTemplate::Vm {
        let mut disks = shared_disks(&app.seen_storage(&known.cluster).await?);
        let chosen = chosen_data(template, fields).to_owned();
        // The disk may have left the list, which the preview then explains.
        if chosen.starts_with('/') && disks.iter().all(|(path, _)| *path != chosen) {
            disks.push((chosen.clone(), Text::default()));
        }
        data = Some(DataChoice { chosen, disks, size: field("size"), device: field("device") });
    }
    // The settings of a web server change often, and are the same on all nodes.
    let is_usual = matches!(template, ServiceTemplate::Apache | ServiceTemplate::Nginx);
    let files = offers.files.clone().map(|paths| {
        let is_chosen = sent.map_or(is_usual && !paths.is_empty(), |sent| sent.checked("sync-settings"));
        let from = field("files_from").into_iter().map(|field| Field { choices: source_nodes(&known.conf), ..field });
        FilesChoice { is_chosen, paths, from: from.collect() }
    });
    let mut page = ServiceTemplatePage {
        shell,
        head,
        template,
        name: text("name"),
        domain: text("domain"),
        domains: known.conf.domains.iter().map(|domain| domain.name.to_string()).collect(),
        main,
        data,
        files,
        units: Vec::new(),
        overlaps: template.has_back_ends().then(|| fields.checked(OVERLAP)),
        more,
        base: known.base(),
        cluster: known.cluster.name,
        errors: FormErrors::default(),
        review: None,
        running: RunningServers::default(),
    };
    page.offer(&offers, sent.map(|sent| sent.all("further-unit")).as_deref());
    if template == ServiceTemplate::Systemd && sent.is_none() {
        page.list_servers(offers.running, unit);
    }
    Ok(page)
}

pub(in crate::http) async fn form(app: &App, who: Principal, cluster: &Cluster, id: &str, unit: Option<&str>) -> Page {
    let template = found(id)?;
    let unit = unit.filter(|_| template == ServiceTemplate::Systemd);
    render(&Box::pin(page(app, who, &cluster.name, (template, unit), None)).await?)
}

/// The size of the replicated folder and the shared disk. The field of an answer that is not chosen is hidden.
fn size_and_device(fields: &Fields) -> Result<(Option<String>, Option<String>), AppError> {
    let size = fields.optional("a-fs-size");
    let device = fields.optional("a-fs-device");
    match fields.text("data") {
        "" => Ok((size, device)),
        "local" => Ok((None, None)),
        "folder" if size.is_none() => Err(AppError::field("size", "enter the size of the replicated folder")),
        "folder" => Ok((size, None)),
        "disk" if device.is_none() => Err(AppError::field("device", "enter the path of the shared disk")),
        "disk" => Ok((None, device)),
        listed => Ok((None, Some(listed.to_owned()))),
    }
}

/// The ticked values and the typed ones as one list.
fn joined(ticked: impl IntoIterator<Item = String>, typed: Option<String>) -> Option<String> {
    ticked.into_iter().chain(typed).reduce(|all, one| format!("{all},{one}"))
}

/// The forms of earlier releases had fields for paths, which the nodes now report. A script may still send them.
fn refuse_unknown_entries(fields: &Fields) -> Result<(), AppError> {
    let mut unknown = fields.prefixed("a-");
    unknown.retain(|(name, value)| !value.is_empty() && ENTRIES.iter().all(|(_, known, _)| *known != name.as_str()));
    if unknown.is_empty() {
        return Ok(());
    }
    let names = Vec::from_iter(unknown.iter().map(|(name, _)| format!("a-{name}"))).join(", ");
    let text = sentence!(
        "You cannot set {names} in a template, because these settings are detected on the nodes. To set them \
             yourself, create the service without a template.",
        names
    );
    Err(AppError::field("form", text))
}

fn wanted(template: ServiceTemplate, fields: &Fields) -> Result<ServiceFromTemplate, AppError> {
    check_service_name(fields.text("name"))?;
    refuse_unknown_entries(fields)?;
    let unknown_cloud = || AppError::field("cloud", "unknown cloud");
    let (size, device) = size_and_device(fields)?;
    let files =
        joined(fields.checked("sync-settings").then(|| PROPOSED.to_owned()), fields.optional("a-program-files"));
    // Without the box, the node alone selects the proposed files.
    let has_source = files.is_some() || !fields.checked("data");
    let skips_fencing = fields.text("a-ip-require-fencing") == "0";
    Ok(ServiceFromTemplate {
        template,
        name: fields.text("name").to_owned(),
        domain: fields.optional("domain"),
        address: fields.optional("a-ip-address"),
        interface: fields.optional("a-ip-interface"),
        cloud: fields.optional("a-ip-cloud").map(|id| Cloud::parse(&id).ok_or_else(unknown_cloud)).transpose()?,
        route_table: fields.optional("a-ip-route-table"),
        probe_port: fields.number("a-ip-probe-port", "the port")?,
        device,
        size,
        space: fields.optional("a-folder-space"),
        mountpoint: fields.optional("a-fs-mountpoint"),
        source: fields.optional("source").filter(|_| fields.text("data") != "local").map(NodeName::from),
        local: fields.optional("a-fs-local"),
        unit: fields.optional("a-program-unit"),
        units: joined(fields.all("further-unit"), fields.optional("a-program-units")),
        files,
        files_from: fields.optional("a-program-files-from").filter(|_| has_source),
        file: fields.optional("a-program-file"),
        port: fields.number("a-program-port", "the port")?,
        page: fields.optional("a-program-page"),
        target: fields.optional("a-client-target"),
        options: fields.optional("a-client-options"),
        xmlfile: fields.optional("a-vm-xmlfile"),
        require_fencing: skips_fencing.then_some(false),
        overlap: fields.checked(OVERLAP).then(|| Overlap::usual(skips_fencing)),
        gateway: fields.optional("a-ip-gateway"),
        accept: false,
        is_from_console: true,
    })
}

/// Moves errors from the fields of `ServiceFromTemplate` to those of the form.
fn in_form(mut errors: FormErrors) -> FormErrors {
    for (field, _) in &mut errors.0 {
        if let Some((_, name, _)) = ENTRIES.iter().find(|(key, ..)| *key == field.as_str()) {
            *field = format!("a-{name}");
        }
    }
    errors
}

pub(in crate::http) async fn create(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let template = found(fields.text("template"))?;
    let created = async {
        let mut base = fields.base_of_tree()?;
        let wants_preview = fields.wants_preview();
        base.to_draft &= !wants_preview || fields.checked("accept-draft");
        let accepted = fields.text(if fields.checked("accept-draft") { "accept-draft" } else { "accept" });
        let form = TemplateSubmission { base, accepted, wants_preview };
        Box::pin(app.create_service(&who, &cluster, wanted(template, &fields)?, Some(form))).await
    };
    let created = created.await;
    let (review, errors): (Option<Box<Review>>, _) = match created {
        Ok(TemplateOutcome::Task(task, _)) => return Ok(Redirect::to(&format!("/tasks/{task}")).into_response()),
        Ok(TemplateOutcome::Saved(service, done)) => {
            let to =
                if done.draft.is_some() { at(&cluster, "/draft") } else { service_address(&cluster, service.as_str()) };
            return changed(&app, &who, &to, sentence!("Service {bare} created", bare = service.bare()), &done).await;
        }
        Ok(TemplateOutcome::Review(review)) => (Some(review), FormErrors::default()),
        Err(error) => (None, in_form(form_errors(error)?)),
    };
    let unit = fields.optional("a-program-unit");
    let page = Box::pin(page(&app, who, &cluster.name, (template, unit.as_deref()), Some(&fields))).await?;
    let page = ServiceTemplatePage { errors, review: review.as_deref().map(ReviewPanel::new), ..page };
    if review.is_some_and(|review| !review.has_errors()) { render(&page) } else { render_refused(&page) }
}
