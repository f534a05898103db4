//! The page of the users.

use crate::app::users::Listed;
use crate::app::{App, Who};
use crate::http::error::PageError;
use crate::http::pages::shell;
use crate::views::form_errors::FormErrors;
use crate::views::users::{NewUserForm, UserLine, UsersPage};

pub(in crate::http) async fn users_page(
    app: &App,
    who: Who,
    form: NewUserForm,
    errors: FormErrors,
) -> Result<UsersPage, PageError> {
    let clusters = app.repo.clusters().await?;
    let line = |account: &Listed| UserLine::new(account, &clusters);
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
