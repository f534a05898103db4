//! Administration of accounts: roles, sessions and tokens.

use crate::http::layout::confirmation::{overwrites, unconfirmed};
use axum::extract::{Path, State};
use backend::app::accounts::users::Roles;
use backend::app::{App, Principal};
use backend::ids::{SessionId, TokenId};
use backend::repo::accounts::users::{LoginMethod, Role};
use backend::url::part;
use model::conf::services::tags;
use model::sentence;
use model::sentence::{Sentence, Text};
use views::accounts::sessions::{SessionLine, TokenRow};
use views::accounts::users::{ClusterRole, NewUserForm, UserPage};
use views::components::confirm::ConfirmPage;
use views::components::form_errors::FormErrors;

use super::users_panel::users_page;
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, go, render, render_refused, shell};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

pub(in crate::http) async fn users(State(app): State<App>, who: Principal) -> Page {
    render(&users_page(&app, who, NewUserForm::default(), FormErrors::default()).await?)
}

pub(in crate::http) async fn add_user(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    let name = fields.text("name").to_owned();
    let everywhere = Role::parse(fields.text("everywhere"));
    let by_pam = fields.text("login") == "pam";
    let roles = Roles { everywhere, ..Roles::default() };
    let added = if by_pam {
        app.add_pam_user(&who, &name, &roles).await
    } else {
        app.add_user(&who, &name, fields.raw("password").to_owned(), &roles).await
    };
    let text = sentence!("{name} was added. You can now set roles for individual clusters", name);
    let next = added.map(|()| NextPage::message(format!("/users/{}", part(&name)), text));
    let form = NewUserForm { name, everywhere, by_pam };
    respond(&app, who, next, |who, errors| users_page(&app, who, form, errors)).await
}

async fn user_page(app: &App, who: Principal, name: &str, errors: FormErrors) -> Result<UserPage, PageError> {
    let user = app.account(name).await?;
    let clusters = app.repo.clusters().await?;
    let grants = app.repo.grants_of(user.id).await?;
    let tags = app.repo.tag_grants_of(user.id).await?;
    let own_session = who.session().map(str::to_owned);
    let sessions = app.repo.sessions_of(user.id).await?;
    let tokens = app.repo.api_tokens_of(user.id).await?;
    Ok(UserPage {
        own: user.id == who.id,
        is_disabled: user.is_disabled,
        pam: user.login == LoginMethod::Pam,
        factor_since: app.repo.factor(user.id).await?.map(|factor| views::time(factor.totp_since)),
        everywhere: user.everywhere,
        roles: clusters
            .iter()
            .map(|cluster| ClusterRole {
                name: cluster.name.clone(),
                role: grants.get(&cluster.id).copied(),
                tags: tags.get(&cluster.id).map(tags::write).unwrap_or_default(),
            })
            .collect(),
        sessions: sessions.iter().map(|session| SessionLine::new(session, own_session.as_deref())).collect(),
        tokens: tokens.iter().map(|token| TokenRow::new(token, &clusters)).collect(),
        shell: shell(app, who, &user.name, "users").await?,
        name: user.name,
        errors,
    })
}

pub(in crate::http) async fn user(State(app): State<App>, who: Principal, Path(name): Path<String>) -> Page {
    render(&user_page(&app, who, &name, FormErrors::default()).await?)
}

/// Roles from the form: `everywhere`, and `role-CLUSTER` and `tags-CLUSTER` for each cluster.
fn sent_roles(fields: &Fields) -> Roles {
    let clusters = fields.prefixed("role-").into_iter();
    Roles {
        everywhere: Role::parse(fields.text("everywhere")),
        clusters: clusters.filter_map(|(cluster, role)| Some((cluster, Role::parse(&role)?))).collect(),
        operator_tags: fields.prefixed("tags-").into_iter().collect(),
    }
}

/// Redirects to the account's page with a message, or shows the errors.
async fn done(
    app: &App,
    who: Principal,
    name: &str,
    result: Result<(), backend::app::AppError>,
    text: Sentence,
) -> Page {
    let next = result.map(|()| NextPage::message(format!("/users/{}", part(name)), text));
    respond(app, who, next, |who, errors| user_page(app, who, name, errors)).await
}

pub(in crate::http) async fn set_roles(
    State(app): State<App>,
    Path(name): Path<String>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let stored = user_page(&app, who.clone(), &name, FormErrors::default()).await?;
    if let Some(errors) = overwrites(&stored.roles_digest(), &fields) {
        return render_refused(&UserPage { errors, ..stored });
    }
    let result = app.set_roles(&who, &name, &sent_roles(&fields)).await;
    done(&app, who, &name, result, sentence!("roles of {name} updated", name)).await
}

pub(in crate::http) async fn reset_password(
    State(app): State<App>,
    Path(name): Path<String>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let result = app.reset_password(&who, &name, fields.raw("password").to_owned()).await;
    done(&app, who, &name, result, sentence!("password of {name} changed, all sessions ended", name)).await
}

pub(in crate::http) async fn end_session(
    State(app): State<App>,
    Path((name, session)): Path<(String, i64)>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    let user = app.account(&name).await?;
    let result = app.revoke_session(&who, &user, SessionId(session)).await;
    done(&app, who, &name, result, sentence!("session of {name} ended", name)).await
}

pub(in crate::http) async fn revoke_token(
    State(app): State<App>,
    Path((name, token)): Path<(String, i64)>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    let user = app.account(&name).await?;
    let result = app.revoke_api_token(&who, &user, TokenId(token)).await;
    done(&app, who, &name, result, sentence!("token of {name} revoked", name)).await
}

pub(in crate::http) async fn set_disabled(
    State(app): State<App>,
    Path(name): Path<String>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let is_disabled = fields.checked("disable");
    let result = app.set_disabled(&who, &name, is_disabled).await;
    let text =
        if is_disabled { sentence!("{name} is disabled", name) } else { sentence!("{name} can log in again", name) };
    done(&app, who, &name, result, text).await
}

async fn removal_page(app: &App, who: Principal, name: &str) -> Result<ConfirmPage, PageError> {
    let user = app.account(name).await?;
    let heading = Text::from(sentence!("Remove the account {name}", name = user.name));
    let mut paragraphs: Vec<Text> =
        vec!["This deletes the account with its roles and drafts. To block it for a while, disable it instead.".into()];
    let names = Vec::from_iter(app.repo.api_tokens_of(user.id).await?.into_iter().map(|token| token.name)).join(", ");
    paragraphs.extend((!names.is_empty()).then(|| sentence!("These API tokens stop working: {names}.", names).into()));
    let back = format!("/users/{}", part(name));
    let shell = shell(app, who, &heading, "users").await?;
    let page = ConfirmPage::new(shell, heading, paragraphs, format!("{back}/remove"), back);
    Ok(ConfirmPage { hidden: vec![("created".into(), user.created_at.to_string())], ..page })
}

pub(in crate::http) async fn removal_form(State(app): State<App>, who: Principal, Path(name): Path<String>) -> Page {
    render(&removal_page(&app, who, &name).await?)
}

pub(in crate::http) async fn remove_user(
    State(app): State<App>,
    Path(name): Path<String>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if let Some(question) = unconfirmed(removal_page(&app, who.clone(), &name).await?, &fields) {
        return question;
    }
    app.remove_user(&who, &name).await?;
    go(&app, &who, "/users", "ok", sentence!("{name} was removed", name)).await
}
