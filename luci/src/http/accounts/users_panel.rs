//! The page of the users.

use backend::app::accounts::users::AccountSummary;
use backend::app::{App, Principal};
use views::accounts::users::{NewUserForm, UserLine, UsersPage};
use views::components::form_errors::FormErrors;

use crate::http::layout::error::PageError;
use crate::http::layout::page::shell;

pub(in crate::http) async fn users_page(
    app: &App,
    who: Principal,
    form: NewUserForm,
    errors: FormErrors,
) -> Result<UsersPage, PageError> {
    let clusters = app.repo.clusters().await?;
    let line = |account: &AccountSummary| UserLine::new(account, &clusters);
    let users = app.accounts().await?.iter().map(line).collect();
    Ok(UsersPage {
        demanded_from: app.repo.factor_demanded_from().await?,
        lacking: app.without_demanded_factor().await?,
        shell: shell(app, who, "Users", "users").await?,
        users,
        form,
        pam: app.has_pam(),
        errors,
    })
}
