//! The user's own account: preferences, password, sessions and tokens.

use askama::Template;
use backend::language::{Language, filters};
use backend::repo::accounts::users::{Role, Theme};

use super::sessions::{SessionLine, TokenRow};
use super::users::choice;
use crate::Shell;
use crate::components::form_errors::FormErrors;

#[derive(Debug, Template)]
#[template(path = "account/account.html")]
pub struct AccountPage {
    pub shell: Shell,
    /// The account uses its system password, which luci cannot change.
    pub pam: bool,
    pub has_factor: bool,
    pub sessions: Vec<SessionLine>,
    pub tokens: Vec<TokenRow>,
    /// Clusters that a token can be restricted to.
    pub clusters: Vec<String>,
    /// Rows per page: minimum, current value, maximum.
    pub lines: (i64, i64, i64),
    /// The new token; it is shown only once.
    pub secret: Option<String>,
    pub form: NewTokenForm,
    pub errors: FormErrors,
}

impl AccountPage {
    /// Languages for a select field: tag, native name and whether the language is selected.
    pub fn languages(&self) -> Vec<(&'static str, &'static str, bool)> {
        let chosen = self.shell.who.preferences.language;
        Language::ALL.into_iter().map(|each| (each.tag(), each.own_name(), chosen == Some(each))).collect()
    }

    pub fn themes(&self) -> Vec<(&'static str, &'static str, bool)> {
        Theme::ALL
            .into_iter()
            .map(|theme| {
                let text = match theme {
                    Theme::Auto => "System default",
                    Theme::Light => "Light",
                    Theme::Dark => "Dark",
                };
                (theme.name(), text, theme == self.shell.who.preferences.theme)
            })
            .collect()
    }

    pub fn roles(&self) -> Vec<(&'static str, &'static str, bool)> {
        choice(Some(self.form.role))
    }
}

/// The form for a new token; keeps its values after an error.
#[derive(Debug, Clone)]
pub struct NewTokenForm {
    pub name: String,
    pub role: Role,
    /// The only cluster that the token can access; empty for all.
    pub cluster: String,
}

impl Default for NewTokenForm {
    fn default() -> Self {
        Self { name: String::new(), role: Role::Viewer, cluster: String::new() }
    }
}
