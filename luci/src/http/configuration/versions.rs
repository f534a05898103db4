//! Versions of the configuration: list, comparison, restoration, and editing cluster.conf as text.

use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse, Redirect};
use backend::app::configuration::conf::ChangeOutcome;
use backend::app::configuration::conflicts::words;
use backend::app::configuration::drafts::restore::{restore_obstacle, restore_warnings};
use backend::app::configuration::form_base::FormBase;
use backend::app::{App, AppError, Principal, errors_of};
use backend::repo::accounts::users;
use backend::repo::clusters::Cluster;
use backend::repo::configuration::versions::StoredConf;
use management::formats::secret_marks;
use model::conf::changes::delta::{Delta, ServiceChange, ServiceDelta};
use model::conf::check::services::data::check_data;
use model::conf::secrets::masking;
use model::ids::{ConfVersion, DomainName, ResourceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::ClusterStatus;
use serde::Deserialize;
use views::components::confirm::ConfirmPage;
use views::components::form_errors::{FormErrors, explain};
use views::configuration::drafts::RolloutPanel;
use views::configuration::versions::{ConfigurePage, FindingLine, TextPage, VersionLine, VersionPage};
use views::health::predictions::{is_stopped, resource_title};
use views::layout::header::HeadPanel;

use super::conf::{changed, frame, known};
use super::origin::Origin;
use super::versions_panel::{diff_rows, readable_commands};
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, cluster_shell, form_errors, render, render_refused, snapshot};
use crate::http::lists::panels::moves_panel;
use crate::http::session::PostedForm;

/// A confirmation counts the further ones.
const CHANGES_SHOWN: usize = 8;

async fn configure_page(app: &App, who: Principal, name: &str) -> Result<ConfigurePage, PageError> {
    let mut known = known(app, &who, name).await?;
    let differences = app.agent_differences(&known.cluster, &app.load_conf(&known.stored)).await?;
    known.findings.extend(differences.iter().map(FindingLine::new));
    let versions = app.repo.confs(known.cluster.id).await?;
    let newest = app.repo.newest_digest(known.cluster.id).await?;
    let lines = versions.iter().map(|conf| VersionLine::new(conf, Some(&conf.digest) == newest.as_ref())).collect();
    let (shell, head) = frame(app, who, &known.cluster, "configure").await?;
    let base = known.stored.version.to_string();
    Ok(ConfigurePage {
        shell,
        head,
        cluster: known.cluster.name,
        versions: lines,
        findings: known.findings,
        base,
        keep_days: app.keep_days,
    })
}

pub(in crate::http) async fn configure(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    match configure_page(&app, who.clone(), &cluster.name).await {
        // An invalid file can still be corrected as text.
        Err(PageError::App(AppError::Conflict(_))) => text_form(State(app), who, cluster).await,
        page => render(&page?),
    }
}

async fn stored(app: &App, cluster: &Cluster, version: u64) -> Result<StoredConf, AppError> {
    let found = app.repo.conf(cluster.id, ConfVersion(version)).await?;
    found.ok_or_else(|| AppError::NoSuch { what: "version", name: version.to_string() })
}

/// The failover domains that a version has changed.
async fn changed_domains(app: &App, cluster: &Cluster, conf: &StoredConf) -> Result<Vec<DomainName>, AppError> {
    let before = app.repo.conf(cluster.id, ConfVersion(conf.version.0.saturating_sub(1))).await?;
    let both = before.and_then(|before| model::conf::load_view(&before.text).zip(model::conf::load_view(&conf.text)));
    Ok(both.map(|(old, new)| Delta::between(&old, &new).domains).unwrap_or_default())
}

async fn version_page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    from: Option<StoredConf>,
    to: StoredConf,
) -> Result<VersionPage, PageError> {
    let newest = app.repo.newest_conf(cluster.id).await?;
    let current = newest.as_ref().is_some_and(|newest| newest.digest == to.digest);
    let parse = |text: &str| model::conf::Document::parse(text).0;
    let restoring = newest.as_ref().filter(|_| !current && who.may(users::Role::Administrator));
    let commands = restoring.map(|newest| readable_commands(&parse(&newest.text), &parse(&to.text)));
    let base = FormBase::of(&app.working_conf(&who, cluster).await?.unwrap_or_else(|| to.clone()));
    let snapshot = snapshot(app, cluster);
    let rollout = RolloutPanel::new(to.version, &snapshot);
    let domains = if current { changed_domains(app, cluster, &to).await? } else { Vec::new() };
    let domain = if let [only] = domains.as_slice() { only.as_str() } else { "" };
    let moves = if domains.is_empty() { None } else { Some(moves_panel(app, &who, cluster, domain).await?) };
    let panels = format!("head,rollout,moves&version={}&domain={}", to.version, backend::url::part(domain));
    let head = HeadPanel::new(&cluster.name, &snapshot, &who);
    let shell = cluster_shell(app, who, cluster, "configure", &panels).await?;
    let (rows, words, text) = match &from {
        Some(from) => (diff_rows(&from.text, &to.text), words(&from.text, &to.text), None),
        None => (Vec::new(), Vec::new(), Some(masking::mask_text(&to.text))),
    };
    Ok(VersionPage {
        errors: FormErrors::default(),
        shell,
        head,
        cluster: cluster.name.clone(),
        heading: match &from {
            Some(from) => sentence!("From version {from} to {to}", from = from.version, to = to.version).into(),
            None => sentence!("Version {version}", version = to.version).into(),
        },
        from: from.map_or_else(String::new, |from| from.version.to_string()),
        to: VersionLine::new(&(&to).into(), current),
        words,
        rows,
        commands: commands.unwrap_or_default(),
        text,
        rollout,
        moves,
        base,
    })
}

pub(in crate::http) async fn version(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, version)): Path<(String, u64)>,
) -> Page {
    let to = stored(&app, &cluster, version).await?;
    render(&version_page(&app, who, &cluster, None, to).await?)
}

#[derive(Debug, Deserialize)]
pub(in crate::http) struct Pair {
    from: u64,
    to: u64,
}

pub(in crate::http) async fn compare(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(pair): Query<Pair>,
) -> Page {
    let from = stored(&app, &cluster, pair.from).await?;
    let to = stored(&app, &cluster, pair.to).await?;
    render(&version_page(&app, who, &cluster, Some(from), to).await?)
}

/// What a version would do to the resources of the services.
fn effect(now: &StoredConf, next: &StoredConf, status: Option<&ClusterStatus>) -> Vec<Text> {
    let Some((old, new)) = model::conf::load_view(&now.text).zip(model::conf::load_view(&next.text)) else {
        return Vec::new();
    };
    let of_service = |delta: &ServiceDelta| {
        let service = delta.name.bare();
        let names = |names: &[ResourceName]| Text::list(names.iter().map(resource_title));
        let stop = names(&delta.tree.stop);
        let start = names(&delta.tree.start);
        Some(match delta.change {
            ServiceChange::Removed if is_stopped(status, &delta.name) => {
                sentence!("{service} will be removed.", service)
            }
            ServiceChange::Changed if is_stopped(status, &delta.name) => return None,
            ServiceChange::Removed => sentence!("{service} will stop and be removed.", service),
            ServiceChange::Added { starts: true } => sentence!("{service} will start.", service),
            ServiceChange::Changed if !stop.is_empty() => sentence!("{service} will stop {stop}.", service, stop),
            ServiceChange::Changed if !start.is_empty() => sentence!("{service} will start {start}.", service, start),
            ServiceChange::Added { .. } | ServiceChange::Changed => return None,
        })
    };
    Delta::between(&old, &new).services.iter().filter_map(of_service).map(Text::from).collect()
}

/// The running services that a version would move or stop; `None` without a prediction.
async fn moves(app: &App, cluster: &Cluster, now: &StoredConf, next: &StoredConf) -> Option<Vec<Text>> {
    let prediction = app.predict_version(cluster, now, next).await.ok().filter(|it| it.refused.is_none())?;
    let of_running = prediction.changes.iter().filter(|change| change.from.1.is_some());
    let lines = of_running.filter_map(|change| {
        let service = change.service.bare();
        match &change.to {
            (ServiceState::Uninitialized, _) => None,
            (ServiceState::Started, node) if *node == change.from.1 => None,
            (ServiceState::Started, Some(node)) => Some(sentence!("{service} will move to {node}.", service, node)),
            _ => Some(sentence!("{service} will stop.", service)),
        }
    });
    Some(lines.map(Text::from).collect())
}

/// Adds what happens after the button of the question, and chooses that button. An older version than the previous one
/// gets the full preview if it affects running services.
async fn add_outcome(
    app: &App,
    cluster: &Cluster,
    (now, old): (&StoredConf, &StoredConf),
    is_undo: bool,
    page: &mut ConfirmPage,
) -> Result<(), AppError> {
    match app.restored_draft(&page.shell.who, cluster, old).await {
        Ok(None) => {}
        Ok(Some(_)) => {
            page.paragraphs
                .push("This change is added to your draft. The changes already in the draft are kept.".into());
            page.button = "Preview…".into();
            return Ok(());
        }
        Err(AppError::Conflict(text)) => {
            page.error = Some(text);
            page.action.clear();
            page.back = at(cluster, "/draft");
            return Ok(());
        }
        Err(error) => return Err(error),
    }
    let mut effects = effect(now, old, snapshot(app, cluster).live());
    if !app.disturbs(cluster, &old.text).await? {
        effects.extend(effects.is_empty().then(|| "Nothing restarts.".into()));
    } else if is_undo && let Some(moves) = moves(app, cluster, now, old).await {
        effects.extend(moves);
        page.danger = !effects.is_empty();
        effects.extend(effects.is_empty().then(|| "No service moves.".into()));
        page.hidden.push(("previewed".into(), "yes".into()));
    } else {
        effects.push(
            "Running services may stop or move. You will see a preview of the effects before the change is applied."
                .into(),
        );
        page.button = "Preview…".into();
    }
    page.paragraphs.append(&mut effects);
    Ok(())
}

/// Asks before an earlier version is restored. For the previous one, that undoes the last change.
pub(in crate::http) async fn confirm_bring_back(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, version)): Path<(String, u64)>,
    Query(origin): Query<Origin>,
) -> Page {
    let old = stored(&app, &cluster, version).await?;
    let now = app.current_conf(&cluster).await?.stored;
    let later = app.repo.confs(cluster.id).await?.into_iter().filter(|it| it.accepted && it.version > old.version);
    let later = Vec::from_iter(later.filter(|it| !it.is_bookkeeping()));
    let is_undo = later.len() == 1;
    let (heading, button, back) = match is_undo {
        true => (sentence!("Undo “{change}”?", change = later[0].message), sentence!("Undo"), at(&cluster, "")),
        false => (
            sentence!("Restore version {version}?", version),
            sentence!("Restore version {version}", version),
            at(&cluster, "/configure"),
        ),
    };
    let back = origin.address(&cluster, None).unwrap_or(back);
    let mut changes = words(&now.text, &old.text);
    if changes.len() > CHANGES_SHOWN + 1 {
        let more = changes.split_off(CHANGES_SHOWN).len();
        changes.push(sentence!("{more} more changes", more).into());
    }
    let mut paragraphs = Vec::from_iter(changes.iter().map(|text| Text::from(sentence!("{^text}.", text))));
    paragraphs.extend(changes.is_empty().then(|| "No effective changes.".into()));
    let base = app.working_conf(&who, &cluster).await?.map(|working| FormBase::of(&working).to_string());
    let mut page = ConfirmPage {
        shell: cluster_shell(&app, who, &cluster, "configure", "").await?,
        heading: heading.into(),
        paragraphs,
        action: at(&cluster, &format!("/configure/versions/{version}/bring-back")),
        button: button.into(),
        danger: false,
        way_on: None,
        type_name: None,
        base,
        hidden: vec![("back".into(), Origin::of_page(&cluster, &back).path().into())],
        commands: Vec::new(),
        back,
        error: None,
    };
    let [present, earlier] = [&now, &old].map(|version| app.load_conf(version));
    if let Some((now, old)) = present.conf.as_ref().zip(earlier.conf.as_ref()) {
        let of_data = errors_of(&check_data(&present, &earlier)).next().map(explain);
        if let Some(why) = restore_obstacle(now, old).or(of_data) {
            return render(&page.refused(why));
        }
        page.paragraphs.extend(restore_warnings(now, old));
    }
    Box::pin(add_outcome(&app, &cluster, (&now, &old), is_undo, &mut page)).await?;
    render(&page)
}

pub(in crate::http) async fn bring_back(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, version)): Path<(String, u64)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let old = stored(&app, &cluster, version).await?;
    let back = Origin::of_form(&fields).address(&cluster, None).unwrap_or_else(|| at(&cluster, "/configure"));
    match Box::pin(app.restore_version(&who, &cluster, (fields.base()?, fields.checked("previewed")), old)).await {
        Ok(done) => saved(&app, &who, (&cluster, &back), sentence!("Version {version} restored", version), &done).await,
        Err(error) => {
            let errors = form_errors(error)?;
            let to = stored(&app, &cluster, version).await?;
            // The next attempt would also undo what has changed meanwhile.
            let from = app.repo.newest_conf(cluster.id).await?;
            render_refused(&VersionPage { errors, ..version_page(&app, who, &cluster, from, to).await? })
        }
    }
}

/// Redirects after the whole file was replaced. A draft is previewed first, because its changes can stop services.
async fn saved(
    app: &App,
    who: &Principal,
    (cluster, back): (&Cluster, &str),
    what: impl Into<Text>,
    done: &ChangeOutcome,
) -> Page {
    if done.draft.is_some() {
        return Ok(Redirect::to(&Origin::of_page(cluster, back).preview_address(cluster)).into_response());
    }
    changed(app, who, back, what, done).await
}

pub(in crate::http) async fn text_form(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    let stored = app.working_conf(&who, &cluster).await?;
    let stored =
        stored.ok_or_else(|| AppError::Unreachable("the configuration of this cluster is not available yet".into()))?;
    let findings = app.load_conf(&stored).findings.iter().map(FindingLine::new).collect();
    let (shell, head) = frame(&app, who, &cluster, "configure").await?;
    render(&TextPage {
        shell,
        head,
        cluster: cluster.name,
        text: secret_marks::mark(&stored.text),
        message: String::new(),
        findings,
        base: FormBase::of(&stored),
        errors: FormErrors::default(),
    })
}

pub(in crate::http) async fn text(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let base = fields.base()?;
    // Browsers submit line breaks as CR LF.
    let edited = fields.raw("text").replace("\r\n", "\n");
    let message = fields.text("message").to_owned();
    let done = async {
        let shown = app.page_conf(&who, &cluster).await?.map(|shown| shown.text).unwrap_or_default();
        let text = secret_marks::put_back(&edited, &shown).map_err(|error| AppError::field("text", error))?;
        app.change_text(&who, &cluster, base, &message, text).await
    };
    let done = Box::pin(done).await;
    match done {
        Ok(done) => saved(&app, &who, (&cluster, &at(&cluster, "/configure")), "Configuration saved", &done).await,
        Err(error) => {
            let findings = match &error {
                AppError::Findings(findings) => findings.iter().map(FindingLine::new).collect(),
                _ => Vec::new(),
            };
            let errors = if findings.is_empty() {
                form_errors(error)?
            } else {
                FormErrors(vec![("text".into(), "Not saved. Correct the errors below, then apply again.".into())])
            };
            let (shell, head) = frame(&app, who, &cluster, "configure").await?;
            let page = TextPage {
                shell,
                head,
                cluster: cluster.name,
                text: edited,
                message,
                findings,
                base: base.shown,
                errors,
            };
            Ok(render_refused(&page)?.into_response())
        }
    }
}
