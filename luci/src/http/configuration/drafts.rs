//! Drafts: create, review, update to a newer version, apply and discard.

use axum::extract::{Query, State};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use model::conf::{Finding, Severity};
use model::sentence;
use views::components::form_errors::FormErrors;
use views::configuration::drafts::ReviewPage;
use views::configuration::versions::FindingLine;
use views::health::survival::DraftWeakPoints;

use super::conf::frame;
use super::origin::Origin;
use super::versions_panel::{diff_rows, readable_commands};
use crate::http::health::predictions_panel::draft_prediction;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, go, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

async fn review_page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    origin: &Origin,
    errors: FormErrors,
) -> Result<ReviewPage, PageError> {
    let mut review = app.review(&who, cluster).await?;
    let (predictions, weak_points, objections) = tokio::join!(
        Box::pin(draft_prediction(app, &who, cluster)),
        Box::pin(app.draft_weak_points(&who, cluster)),
        Box::pin(app.draft_objections(&who, cluster))
    );
    let is_same = |one: &Finding, other: &Finding| one.rule == other.rule && one.place.path == other.place.path;
    let mut objections = objections?;
    objections
        .retain(|objection| !review.findings.iter().any(|it| is_same(it, objection) && it.text == objection.text));
    review.findings.append(&mut objections);
    review.findings.sort_by_key(|finding| finding.severity);
    let before = model::conf::load(&review.before);
    let after = model::conf::load(&review.after);
    let known = [before.findings.clone(), app.agent_differences(cluster, &before).await?].concat();
    let (findings, lesser): (Vec<_>, Vec<_>) = review.findings.iter().partition(|finding| match finding.severity {
        Severity::Error => true,
        Severity::Warning => !known.iter().any(|known| is_same(known, finding)),
        Severity::Info => false,
    });
    let (findings, warnings): (Vec<_>, Vec<_>) =
        findings.into_iter().partition(|it: &&Finding| it.severity == Severity::Error);
    let (shell, head) = frame(app, who, cluster, "configure").await?;
    Ok(ReviewPage {
        shell,
        head,
        cluster: cluster.name.clone(),
        base: review.state,
        origin: origin.path().to_owned(),
        back: origin.address(cluster, after.conf.as_ref()).unwrap_or_else(|| at(cluster, "/configure")),
        steps: review.steps.iter().map(|step| step.said()).collect(),
        rows: diff_rows(&review.before, &review.after),
        commands: readable_commands(&before.document, &after.document),
        words: review.words,
        blocked: backend::app::errors_of(&review.findings).count(),
        findings: findings.into_iter().map(FindingLine::new).collect(),
        warnings: warnings.into_iter().map(FindingLine::new).collect(),
        lesser_findings: lesser.into_iter().map(FindingLine::new).collect(),
        moved: review.moved,
        predictions: predictions?,
        weak_points: DraftWeakPoints::new(weak_points?),
        errors,
    })
}

pub(in crate::http) async fn review(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(origin): Query<Origin>,
) -> Page {
    render(&review_page(&app, who, &cluster, &origin, FormErrors::default()).await?)
}

pub(in crate::http) async fn begin(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    app.begin_draft(&who, &cluster).await?;
    let text = "Draft started. Your changes are collected until you apply them";
    go(&app, &who, &at(&cluster, "/configure"), "ok", text).await
}

pub(in crate::http) async fn discard(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let origin = Origin::of_form(&fields);
    let discarded = app.discard_draft(&who, &cluster, fields.base()?.shown).await;
    let back = origin.address(&cluster, app.known_conf(cluster.id).await?.as_deref());
    let next =
        discarded.map(|()| NextPage::message(back.unwrap_or_else(|| at(&cluster, "/configure")), "Draft discarded"));
    respond(&app, who, next, |who, errors| review_page(&app, who, &cluster, &origin, errors)).await
}

pub(in crate::http) async fn undo(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let origin = Origin::of_form(&fields);
    let undone = app.undo_step(&who, &cluster, fields.base()?.shown).await;
    let next = undone
        .map(|message| NextPage::message(origin.preview_address(&cluster), sentence!("Undone: {message}", message)));
    respond(&app, who, next, |who, errors| review_page(&app, who, &cluster, &origin, errors)).await
}

pub(in crate::http) async fn move_on(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let origin = Origin::of_form(&fields);
    let next = app.move_draft(&who, &cluster, fields.base()?.shown, &fields.choices()).await.map(|version| {
        NextPage::message(
            origin.preview_address(&cluster),
            sentence!("The draft is now based on version {version}. Review it again", version),
        )
    });
    respond(&app, who, next, |who, errors| review_page(&app, who, &cluster, &origin, errors)).await
}

pub(in crate::http) async fn apply(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let origin = Origin::of_form(&fields);
    let applied = async {
        let origin = origin.clone().or_object(app.draft_delta(&who, &cluster).await?.as_ref());
        let done = app.apply_draft(&who, &cluster, fields.base()?.shown, fields.text("message")).await?;
        let back = origin.address(&cluster, app.known_conf(cluster.id).await?.as_deref());
        let to = back.unwrap_or_else(|| at(&cluster, &format!("/configure/versions/{}", done.version)));
        Ok(NextPage::version(to, "Changes applied", done))
    };
    let next = Box::pin(applied).await;
    respond(&app, who, next, |who, errors| review_page(&app, who, &cluster, &origin, errors)).await
}
