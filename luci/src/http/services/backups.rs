//! The forms for the backups of a PostgreSQL database: set them up, turn them off, make one, restore, and test that.

use axum::extract::{Path, State};
use axum::http::Uri;
use axum::response::{IntoResponse, Redirect};
use backend::app::services::databases::{digest, model};
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use management::formats::commands;
use management::setup::databases::backups::{self, BackupEntries, RestoreEntries, RestoreReview, state_text};
use model::conf::services::databases::Database;
use model::conf::types::Service;
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Text;
use views::components::confirm::ConfirmPage;
use views::components::form_errors::FormErrors;
use views::services::backups::{BackupsPage, RepositoryFields, RestorePage, restore_fields, schedule_fields};
use views::services::databases::ReviewPart;

use crate::http::auth::{AccessRule, Route, get, post};
use crate::http::configuration::conf::{WorkingConf, changed, frame, known};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, form_errors, form_shell, render, render_refused, snapshot};
use crate::http::resources::form::at_fields;
use crate::http::services::panels::service_address;
use crate::http::session::PostedForm;

type ServicePath = Path<(String, String)>;

pub(in crate::http) fn routes() -> Vec<Route> {
    const ADMIN: AccessRule = AccessRule::Cluster(Role::Administrator);
    vec![
        get("/clusters/{cluster}/services/{service}/backups", ADMIN, settings_form),
        post("/clusters/{cluster}/services/{service}/backups", ADMIN, save_settings),
        get("/clusters/{cluster}/services/{service}/turn-off-backups", ADMIN, remove_form),
        post("/clusters/{cluster}/services/{service}/turn-off-backups", ADMIN, remove),
        post("/clusters/{cluster}/services/{service}/back-up", AccessRule::Cluster(Role::Operator), back_up),
        get("/clusters/{cluster}/services/{service}/restore", ADMIN, restore_form),
        post("/clusters/{cluster}/services/{service}/restore", ADMIN, restore),
        get("/clusters/{cluster}/services/{service}/test-restore", ADMIN, restore_form),
        post("/clusters/{cluster}/services/{service}/test-restore", ADMIN, restore),
    ]
}

fn find<'a>(known: &'a WorkingConf, name: &ServiceName) -> Result<(&'a Service, &'a Database), AppError> {
    backups::find(&known.conf, name).map_err(|_| AppError::NoSuch { what: "service", name: name.bare().to_owned() })
}

fn to_task(task: &str) -> axum::response::Response {
    Redirect::to(&format!("/tasks/{task}")).into_response()
}

fn entries(fields: &Fields) -> BackupEntries {
    let text = |name: &str| fields.text(&format!("a-{name}")).to_owned();
    BackupEntries {
        repository: text("repository"),
        schedule: text("schedule"),
        keep: text("keep"),
        test: text("test"),
        encrypt: text("encrypt"),
        passphrase: text("passphrase"),
        endpoint: text("endpoint"),
        region: text("region"),
        key_id: text("key_id"),
        secret: text("secret"),
        ca_file: text("ca_file"),
        replace_archive_command: fields.checked("replace_archive_command"),
    }
}

/// The form still shows the login of the present bucket when a folder or a host is entered, and the present retention
/// when a repository with older backups is entered.
fn without_present_login(mut entries: BackupEntries, database: &Database) -> BackupEntries {
    let present = BackupEntries::of(database);
    for (entered, known) in [
        (&mut entries.keep, present.keep),
        (&mut entries.endpoint, present.endpoint),
        (&mut entries.region, present.region),
        (&mut entries.key_id, present.key_id),
        (&mut entries.ca_file, present.ca_file),
    ] {
        if *entered == known {
            entered.clear();
        }
    }
    entries
}

async fn settings_page(
    app: &App,
    who: Principal,
    known: &WorkingConf,
    name: &ServiceName,
    sent: Option<&BackupEntries>,
) -> Result<BackupsPage, PageError> {
    let (_, database) = find(known, name)?;
    let present = BackupEntries::of(database);
    let (shell, head) = frame(app, who, &known.cluster, "services").await?;
    Ok(BackupsPage {
        shell,
        head,
        service: name.bare().to_owned(),
        root: service_address(&known.cluster, name.as_str()),
        is_set_up: database.backup().is_some(),
        repository: RepositoryFields::new(sent.unwrap_or(&present), &present),
        schedule: schedule_fields(sent.unwrap_or(&present), &present),
        review: None,
        errors: FormErrors::default(),
    })
}

async fn settings_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service)): ServicePath,
) -> Page {
    render(&settings_page(&app, who, &known, &ServiceName::parse(&service), None).await?)
}

async fn save_settings(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): ServicePath,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let known = known(&app, &who, &cluster.name).await?;
    let sent = entries(&fields);
    let changed = without_present_login(sent.clone(), find(&known, &name)?.1);
    let (review, errors) = match Box::pin(app.set_backups(&who, &cluster, &name, &changed)).await {
        Ok((_, Some(task))) => return Ok(to_task(&task)),
        Ok((review, None)) => (Some(ReviewPart::new(&review, "")), FormErrors::default()),
        Err(error) => (None, at_fields(form_errors(error)?)),
    };
    let mut page = settings_page(&app, who, &known, &name, Some(&sent)).await?;
    page.repository.offer_replacement(review.as_ref());
    render_refused(&BackupsPage { review, errors, ..page })
}

async fn remove_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service)): ServicePath,
) -> Page {
    let name = ServiceName::parse(&service);
    backups::removal(&known.document, &known.conf, &name).map_err(|invalid| AppError::Conflict(invalid.text.into()))?;
    let back = service_address(&known.cluster, name.as_str());
    let heading = Text::from(sentence!("Turn off the backups of {name}", name = name.bare()));
    render(&ConfirmPage {
        shell: form_shell(&app, who, &known.cluster, &heading, "services").await?,
        button: heading.clone(),
        heading,
        paragraphs: vec![
            "Data written from now on cannot be restored from a backup. Existing backups remain in the repository."
                .into(),
        ],
        action: format!("{back}/turn-off-backups"),
        danger: true,
        way_on: None,
        type_name: None,
        base: Some(known.base()),
        commands: vec![commands::line(["ccs", "--rmbackup", name.bare()])],
        hidden: Vec::new(),
        back,
        error: None,
    })
}

async fn remove(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): ServicePath,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let message = sentence!("backups of {name} turned off", name = name.bare());
    let done = app.change_conf(&who, &cluster, fields.base()?, &message, |current| {
        Ok(backups::removal(&current.loaded.document, model(current)?, &name)?)
    });
    let done = done.await?;
    changed(&app, &who, &service_address(&cluster, name.as_str()), &message, &done).await
}

async fn back_up(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): ServicePath,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    Ok(to_task(&app.back_up_now(&who, &cluster, &ServiceName::parse(&service)).await?))
}

/// The routes differ in their last part.
fn is_test(uri: &Uri) -> bool {
    uri.path().ends_with("/test-restore")
}

async fn restore_page(
    app: &App,
    who: Principal,
    known: &WorkingConf,
    (name, is_test): (&ServiceName, bool),
    entries: &RestoreEntries,
) -> Result<RestorePage, PageError> {
    let (service, database) = find(known, name)?;
    let snapshot = snapshot(app, &known.cluster);
    let periods = snapshot.live().and_then(|status| state_text::restorable(status.service(name)?.database.as_deref()?));
    let (shell, head) = frame(app, who, &known.cluster, "services").await?;
    Ok(RestorePage {
        shell,
        head,
        service: name.bare().to_owned(),
        root: service_address(&known.cluster, name.as_str()),
        is_test,
        is_clone: entries.clone,
        periods,
        fields: restore_fields(entries, known.conf.copy_nodes(service), is_test),
        is_set_up: database.backup().is_some(),
        repository: RepositoryFields::new(&entries.backup, &BackupEntries::of(database)),
        review: None,
        errors: FormErrors::default(),
    })
}

async fn restore_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    uri: Uri,
    Path((_, service)): ServicePath,
) -> Page {
    let asked = (&ServiceName::parse(&service), is_test(&uri));
    let stay = uri.query().and_then(|query| query.strip_prefix("stay=")).unwrap_or_default().to_owned();
    render(&restore_page(&app, who, &known, asked, &RestoreEntries { stay, ..RestoreEntries::default() }).await?)
}

/// A test starts at once. A restore starts when its review was shown, is still the same, and the name is typed.
async fn restore(
    State(app): State<App>,
    cluster: Cluster,
    uri: Uri,
    Path((_, service)): ServicePath,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let is_test = is_test(&uri);
    let backup = entries(&fields);
    let mut entries = RestoreEntries {
        time: fields.text("a-time").into(),
        node: fields.text("a-node").into(),
        stay: fields.text("a-stay").into(),
        clone: fields.checked("clone"),
        backup,
    };
    let mut errors = FormErrors::default();
    let mut shown = None;
    match app.review_restore(&cluster, &name, &entries, is_test).await {
        Ok((RestoreReview { review, periods, .. }, plan)) => {
            let is_accepted = fields.text("accept") == digest(&review);
            let wrong_name = fields.name_error(name.bare()).filter(|_| is_accepted);
            // An age would name a later time with every click.
            if let Some(target_us) = plan.as_ref().and_then(|plan| plan.target_us) {
                entries.time = state_text::exact_time(target_us);
            }
            if let Some(plan) = plan.filter(|_| is_test || (is_accepted && wrong_name.is_none())) {
                return Ok(to_task(&Box::pin(app.start_restore(&who, &cluster, (&review, plan), &entries)).await?));
            }
            errors.0.extend(wrong_name.map(|text| ("type-name".to_owned(), text)));
            let part = ReviewPart {
                all_clear: "The backup repository contains a backup that covers this point in time.",
                ..ReviewPart::new(&review, "")
            };
            shown = Some((part, (!periods.is_empty()).then(|| state_text::periods(&periods))));
        }
        Err(error) => errors = at_fields(form_errors(error)?),
    }
    let known = known(&app, &who, &cluster.name).await?;
    let mut page = restore_page(&app, who, &known, (&name, is_test), &entries).await?;
    if let Some((review, periods)) = shown {
        page.review = Some(review);
        page.periods = periods;
    }
    page.repository.offer_replacement(page.review.as_ref());
    page.errors = errors;
    if page.is_ready() && !page.errors.any() { render(&page) } else { render_refused(&page) }
}
