//! Drafts: create, review, update to a newer version, apply and discard.

use axum::extract::State;
use backend::app::configuration::drafts::Choices;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use model::sentence;
use views::components::form_errors::FormErrors;
use views::configuration::drafts::ReviewPage;
use views::configuration::versions::FindingLine;
use views::health::survival::DraftWeakPoints;

use super::conf::frame;
use super::versions_panel::diff_rows;
use crate::http::health::predictions_panel::draft_prediction;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, go, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

async fn review_page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    errors: FormErrors,
) -> Result<ReviewPage, PageError> {
    let review = app.review(&who, cluster).await?;
    let (predictions, weak_points) =
        tokio::join!(Box::pin(draft_prediction(app, &who, cluster)), Box::pin(app.draft_weak_points(&who, cluster)));
    let predictions = predictions?;
    let weak_points = DraftWeakPoints::new(weak_points?);
    let (shell, head) = frame(app, who, cluster, "configure").await?;
    let parse = |text: &str| model::conf::Document::parse(text).0;
    Ok(ReviewPage {
        shell,
        head,
        cluster: cluster.name.clone(),
        base: review.draft.base.to_string(),
        steps: review.draft.steps.iter().map(|step| step.said()).collect(),
        rows: diff_rows(&review.before, &review.after),
        commands: management::formats::commands::of_change(&parse(&review.before), &parse(&review.after)),
        words: review.words,
        blocked: backend::app::errors_of(&review.findings).count(),
        findings: review.findings.iter().map(FindingLine::new).collect(),
        moved: review.moved,
        predictions,
        weak_points,
        errors,
    })
}

pub(in crate::http) async fn review(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&review_page(&app, who, &cluster, FormErrors::default()).await?)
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
    PostedForm { who, .. }: PostedForm,
) -> Page {
    app.discard_draft(&who, &cluster).await?;
    go(&app, &who, &at(&cluster, "/configure"), "ok", "Draft discarded").await
}

pub(in crate::http) async fn undo(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    let undone = app.undo_step(&who, &cluster).await;
    let next = undone.map(|message| NextPage::message(at(&cluster, "/draft"), sentence!("Undone: {message}", message)));
    respond(&app, who, next, |who, errors| review_page(&app, who, &cluster, errors)).await
}

pub(in crate::http) async fn move_on(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    // For each conflicting object, `keep-N` is `mine`, `theirs` or `both`, and `subject-N` is its name.
    let kept = |choice: &str| {
        let subjects = fields.prefixed("subject-").into_iter();
        let chosen = subjects.filter(|(number, _)| fields.text(&format!("keep-{number}")) == choice);
        chosen.map(|(_, subject)| subject).collect()
    };
    let choices = Choices { theirs: kept("theirs"), both: kept("both") };
    let next = app.move_draft(&who, &cluster, &choices).await.map(|version| {
        NextPage::message(
            at(&cluster, "/draft"),
            sentence!("The draft is now based on version {version}. Review it again", version),
        )
    });
    respond(&app, who, next, |who, errors| review_page(&app, who, &cluster, errors)).await
}

pub(in crate::http) async fn apply(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let next = app.apply_draft(&who, &cluster, fields.text("message")).await.map(|done| {
        let to = at(&cluster, &format!("/configure/versions/{}", done.version));
        NextPage::version(to, "Draft applied", done)
    });
    respond(&app, who, next, |who, errors| review_page(&app, who, &cluster, errors)).await
}
