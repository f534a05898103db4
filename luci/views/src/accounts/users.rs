//! Accounts: the list, and a single account.

use askama::Template;
use backend::app::accounts::users::AccountSummary;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use model::conf::services::tags;

use super::sessions::{SessionLine, TokenRow};
use crate::Shell;
use crate::components::form_errors::FormErrors;

/// Roles for a select field: value and label.
const ROLES: &[(&str, &str)] = &[
    ("viewer", "Viewer: read-only"),
    ("operator", "Operator: can also start, stop, move and fence"),
    ("administrator", "Administrator: can also change the configuration"),
];

/// Roles for a select field: value, label and whether the role is selected.
pub(crate) fn choice(chosen: Option<Role>) -> Vec<(&'static str, &'static str, bool)> {
    ROLES.iter().map(|(value, text)| (*value, *text, chosen.is_some_and(|role| role.name() == *value))).collect()
}

/// An account in the list.
#[derive(Debug)]
pub struct UserLine {
    pub name: String,
    pub everywhere: &'static str,
    /// Each cluster with the role on it.
    pub clusters: Vec<(String, &'static str)>,
    pub is_disabled: bool,
    pub factor: bool,
}

impl UserLine {
    pub fn new(account: &AccountSummary, clusters: &[Cluster]) -> Self {
        let &AccountSummary { ref user, ref grants, ref tags, has_factor: factor } = account;
        let named = clusters.iter().filter_map(|cluster| {
            if let Some(tags) = tags.get(&cluster.id) {
                return Some((format!("{} ({})", cluster.name, tags::write(tags)), Role::Operator.name()));
            }
            let role = grants.get(&cluster.id)?;
            Some((cluster.name.clone(), role.name()))
        });
        Self {
            name: user.name.clone(),
            everywhere: user.everywhere.map_or("none", Role::name),
            clusters: named.collect(),
            is_disabled: user.is_disabled,
            factor,
        }
    }
}

/// The form for a new user; keeps its values after an error.
#[derive(Debug, Clone)]
pub struct NewUserForm {
    pub name: String,
    /// Role on all clusters.
    pub everywhere: Option<Role>,
    /// Logs in with the system password.
    pub by_pam: bool,
}

impl Default for NewUserForm {
    fn default() -> Self {
        Self { name: String::new(), everywhere: Some(Role::Viewer), by_pam: false }
    }
}

#[derive(Debug, Template)]
#[template(path = "admin/users.html")]
pub struct UsersPage {
    pub shell: Shell,
    pub users: Vec<UserLine>,
    pub form: NewUserForm,
    /// PAM login is enabled.
    pub pam: bool,
    /// The lowest role that requires a second factor.
    pub demanded_from: Option<Role>,
    /// Accounts that must set up a second factor first.
    pub lacking: Vec<String>,
    pub errors: FormErrors,
}

impl UsersPage {
    /// Options for who needs a second factor: value, label and whether the option is selected.
    pub fn demands(&self) -> Vec<(&'static str, &'static str, bool)> {
        let now = self.demanded_from.map_or("", Role::name);
        [
            ("", "Nobody (optional)"),
            ("administrator", "Administrators"),
            ("operator", "Operators and administrators"),
            ("viewer", "All users with a role"),
        ]
        .map(|(value, words)| (value, words, value == now))
        .to_vec()
    }

    pub fn lacks(&self, name: &str) -> bool {
        self.lacking.iter().any(|lacking| lacking == name)
    }

    pub fn roles(&self) -> Vec<(&'static str, &'static str, bool)> {
        choice(self.form.everywhere)
    }
}

/// The role of an account on one cluster.
#[derive(Debug)]
pub struct ClusterRole {
    pub name: String,
    pub role: Option<Role>,
    /// The tags of the services that it can operate.
    pub tags: String,
}

impl ClusterRole {
    pub fn tags_id(&self) -> String {
        format!("tags-{}", self.name)
    }

    pub fn roles(&self) -> Vec<(&'static str, &'static str, bool)> {
        choice(self.role)
    }
}

#[derive(Debug, Template)]
#[template(path = "admin/user.html")]
pub struct UserPage {
    pub shell: Shell,
    pub name: String,
    /// The user's own account, whose role the user cannot change.
    pub own: bool,
    /// The account logs in with PAM.
    pub pam: bool,
    /// When the second factor was set up.
    pub factor_since: Option<String>,
    pub everywhere: Option<Role>,
    pub roles: Vec<ClusterRole>,
    pub is_disabled: bool,
    pub sessions: Vec<SessionLine>,
    pub tokens: Vec<TokenRow>,
    pub errors: FormErrors,
}

impl UserPage {
    pub fn everywhere_roles(&self) -> Vec<(&'static str, &'static str, bool)> {
        choice(self.everywhere)
    }

    /// Identifies the roles that the form shows.
    pub fn roles_digest(&self) -> String {
        model::conf::digest(&format!("{:?} {:?}", self.everywhere, self.roles)).0
    }

    /// Base path of this account's forms.
    pub fn root(&self) -> String {
        format!("/users/{}", self.name)
    }
}
