//! Two-factor authentication: the page for the user's own account with the secret and its QR code, and the
//! administrator's form to turn it off for another account.

use axum::extract::{Path, State};
use backend::app::accounts::factors::Enrolment;
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::url::part;
use model::sentence;
use views::SidePanel;
use views::accounts::factors::{FactorPage, FactorStep};
use views::accounts::users::NewUserForm;
use views::components::form_errors::FormErrors;

use super::users_panel::users_page;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, form_errors, go, render, render_refused, shell};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

const HERE: &str = "/account/second-factor";

async fn factor_page(app: &App, who: Principal, step: FactorStep, errors: FormErrors) -> Result<FactorPage, PageError> {
    let step = match step {
        FactorStep::Off => match app.repo.factor(who.id).await? {
            Some(factor) => FactorStep::On {
                since: views::time(factor.totp_since),
                codes_left: app.repo.recovery_codes_left(who.id).await?,
            },
            None => FactorStep::Off,
        },
        step => step,
    };
    let demanded = matches!(step, FactorStep::Off | FactorStep::Enrol(_)) && app.lacks_factor(&who).await?;
    let mut shell = shell(app, who, "Two-factor authentication", "account").await?;
    if demanded {
        // A user who has entered only the password cannot see any clusters, not even in the menu.
        shell.side = SidePanel { closed: true, ..SidePanel::default() };
        shell.live = None;
    }
    Ok(FactorPage { shell, step, demanded, errors })
}

fn enrolment(enrolment: &Enrolment) -> FactorStep {
    FactorStep::Enrol(enrolment.into())
}

pub(in crate::http) async fn factor(State(app): State<App>, who: Principal) -> Page {
    render(&factor_page(&app, who, FactorStep::Off, FormErrors::default()).await?)
}

/// Responds with the page instead of a redirect: the secret is shown only once.
pub(in crate::http) async fn begin(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    match app.begin_factor(&who, fields.raw("factor-password").to_owned()).await {
        Ok(begun) => render(&factor_page(&app, who, enrolment(&begun), FormErrors::default()).await?),
        Err(error) => render_refused(&factor_page(&app, who, FactorStep::Off, form_errors(error)?).await?),
    }
}

pub(in crate::http) async fn confirm(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    match app.confirm_factor(&who, fields.text("code")).await {
        Ok(codes) => render(&factor_page(&app, who, FactorStep::Codes(codes), FormErrors::default()).await?),
        Err(error) => {
            let step = app.pending_factor(&who).map_or(FactorStep::Off, |begun| enrolment(&begun));
            render_refused(&factor_page(&app, who, step, form_errors(error)?).await?)
        }
    }
}

pub(in crate::http) async fn remove(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    let password = fields.raw("factor-password").to_owned();
    let removed = app.remove_own_factor(&who, password, fields.text("code")).await;
    let next = removed.map(|()| NextPage::message(HERE, "Two-factor authentication is off"));
    respond(&app, who, next, |who, errors| factor_page(&app, who, FactorStep::Off, errors)).await
}

/// Sets who needs a second factor.
pub(in crate::http) async fn demand(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    let from = fields.text("from");
    let role = Role::parse(from);
    if role.is_none() && !from.is_empty() {
        return Err(
            AppError::field("from", "choose which role must use two-factor authentication, or choose nobody").into()
        );
    }
    let next = app.demand_factor(&who, role).await.map(|()| NextPage::message("/users", "Requirement saved"));
    respond(&app, who, next, |who, errors| users_page(&app, who, NewUserForm::default(), errors)).await
}

/// Turns off the second factor for another account.
pub(in crate::http) async fn remove_of(
    State(app): State<App>,
    Path(name): Path<String>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    app.remove_factor(&who, &name).await?;
    let text = sentence!("Two-factor authentication is off for {name}, who is now logged out everywhere", name);
    go(&app, &who, &format!("/users/{}", part(&name)), "ok", text).await
}
