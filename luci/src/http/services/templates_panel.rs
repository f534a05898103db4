//! The form and the review of a template.

use axum::extract::State;
use axum::response::{IntoResponse, Redirect};
use backend::app::services::rename_and_copy::check_name as check_service_name;
use backend::app::services::templates::{
    Cloud, Review, RunningServers, ServiceFromTemplate, ServiceTemplate, TemplateOutcome, TemplateSubmission,
};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::ids::NodeName;
use model::sentence;
use views::components::form_errors::FormErrors;
use views::resources::proposals::shared_disks;
use views::services::templates::{ENTRIES, ReviewPanel, ServiceTemplatePage, template_fields};

use super::panels::service_address;
use crate::http::configuration::conf::{changed, frame, known};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, form_errors, render, render_refused};
use crate::http::session::PostedForm;

fn found(id: &str) -> Result<ServiceTemplate, AppError> {
    ServiceTemplate::parse(id).ok_or_else(|| AppError::NoSuch { what: "template", name: id.to_owned() })
}

async fn page(
    app: &App,
    who: Principal,
    cluster: &str,
    template: ServiceTemplate,
    sent: Option<&Fields>,
) -> Result<ServiceTemplatePage, PageError> {
    let known = known(app, &who, cluster).await?;
    let (shell, head) = frame(app, who, &known.cluster, "services").await?;
    let text = |name: &str| sent.map(|fields| fields.text(name).to_owned()).unwrap_or_default();
    let [main, more] = template_fields(template, !known.conf.has_fence_methods(), text);
    let (mut data, main): (Vec<_>, Vec<_>) = main.into_iter().partition(|field| field.name.starts_with("fs-"));
    if let Some(disk) = data.first_mut() {
        disk.choices = shared_disks(&app.seen_storage(&known.cluster).await?);
    }
    Ok(ServiceTemplatePage {
        shell,
        head,
        template,
        name: text("name"),
        domain: text("domain"),
        domains: known.conf.domains.iter().map(|domain| domain.name.to_string()).collect(),
        main,
        data,
        more,
        base: known.base(),
        save: text("save"),
        cluster: known.cluster.name,
        errors: FormErrors::default(),
        review: None,
        running: RunningServers::default(),
    })
}

pub(in crate::http) async fn form(app: &App, who: Principal, cluster: &Cluster, id: &str, unit: Option<&str>) -> Page {
    let mut page = page(app, who, &cluster.name, found(id)?, None).await?;
    if page.template == ServiceTemplate::Systemd {
        page.propose(Box::pin(app.running_servers(cluster)).await, unit);
    }
    render(&page)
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
        "Templates do not accept {names}, because the nodes report these settings. To set them, create the service without a template.",
        names
    );
    Err(AppError::field("form", text))
}

fn wanted(template: ServiceTemplate, fields: &Fields) -> Result<ServiceFromTemplate, AppError> {
    check_service_name(fields.text("name"))?;
    refuse_unknown_entries(fields)?;
    let unknown_cloud = || AppError::field("cloud", "unknown cloud");
    Ok(ServiceFromTemplate {
        template,
        name: fields.text("name").to_owned(),
        domain: fields.optional("domain"),
        address: fields.optional("a-ip-address"),
        interface: fields.optional("a-ip-interface"),
        cloud: fields.optional("a-ip-cloud").map(|id| Cloud::parse(&id).ok_or_else(unknown_cloud)).transpose()?,
        route_table: fields.optional("a-ip-route-table"),
        probe_port: fields.number("a-ip-probe-port", "the port")?,
        device: fields.optional("a-fs-device"),
        size: fields.optional("a-fs-size"),
        space: fields.optional("a-folder-space"),
        mountpoint: fields.optional("a-fs-mountpoint"),
        source: fields.optional("source").map(NodeName::from),
        unit: fields.optional("a-program-unit"),
        units: fields.optional("a-program-units"),
        files: fields.optional("a-program-files"),
        files_from: fields.optional("a-program-files-from"),
        file: fields.optional("a-program-file"),
        port: fields.number("a-program-port", "the port")?,
        page: fields.optional("a-program-page"),
        target: fields.optional("a-client-target"),
        options: fields.optional("a-client-options"),
        xmlfile: fields.optional("a-vm-xmlfile"),
        require_fencing: (fields.text("a-ip-require-fencing") == "0").then_some(false),
        gateway: fields.optional("a-ip-gateway"),
        accept: false,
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
        let form = TemplateSubmission { base: fields.base_of_tree()?, accepted: fields.text("accept") };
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
    let page = page(&app, who, &cluster.name, template, Some(&fields)).await?;
    let page = ServiceTemplatePage { errors, review: review.as_deref().map(ReviewPanel::new), ..page };
    if review.is_some_and(|review| !review.has_errors()) { render(&page) } else { render_refused(&page) }
}
