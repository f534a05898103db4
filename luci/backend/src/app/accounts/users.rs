//! Accounts: creation, roles, removal, sessions, tokens and preferences.

use std::collections::BTreeMap;

use model::conf::check::is_invisible;
use model::sentence;
use model::sentence::{Sentence, Text};

use super::login::{check_password, check_user_name, hash_password};
use crate::app::clusters::tags;
use crate::app::{App, AppError, Principal};
use crate::ids::{ClusterId, SessionId, TokenId, UserId};
use crate::repo::RepoError;
use crate::repo::accounts::access::NewApiToken;
use crate::repo::accounts::users::{Preferences, Role, User};
use crate::repo::tags::TagGrants;
use crate::tokens;

/// Maximum number of rows per page in the preferences.
pub const LINES_MAX: i64 = 500;
/// Minimum number.
pub const LINES_MIN: i64 = 10;
/// Prefix of every API token, so that scanners can detect leaked tokens.
const TOKEN_START: &str = "luci_";
/// Maximum length of a token name.
const TOKEN_NAME_MAX: usize = 64;

/// Roles of an account: on all clusters, and on single clusters by name.
#[derive(Debug, Clone, Default)]
pub struct Roles {
    pub everywhere: Option<Role>,
    pub clusters: BTreeMap<String, Role>,
    /// By cluster: the tags of the services that the account can operate, separated by commas.
    pub operator_tags: BTreeMap<String, String>,
}

impl Roles {
    /// Text for the audit log.
    fn text(&self) -> Text {
        let everywhere =
            self.everywhere.map_or_else(|| sentence!("no global role (for all clusters)"), role_everywhere);
        let clusters = self.clusters.iter().map(|(cluster, role)| role_on(*role, cluster));
        let tagged = self.operator_tags.iter().filter(|(_, tags)| !tags.is_empty());
        let tagged =
            tagged.map(|(cluster, tags)| sentence!("operator for services tagged {tags} on {cluster}", tags, cluster));
        Text::clauses(std::iter::once(everywhere).chain(clusters).chain(tagged).map(Text::from))
    }
}

/// Audit log text for an account that logs in with PAM.
const BY_PAM: &str = "with PAM";

fn role_everywhere(role: Role) -> Sentence {
    sentence!("role {role} on all clusters", role = role.name())
}

fn role_on(role: Role, cluster: &str) -> Sentence {
    sentence!("role {role} on {cluster}", role = role.name(), cluster)
}

/// An account in a list.
#[derive(Debug)]
pub struct AccountSummary {
    pub user: User,
    /// Roles on single clusters.
    pub grants: BTreeMap<ClusterId, Role>,
    pub tags: TagGrants,
    pub has_factor: bool,
}

impl App {
    /// All accounts by name; always four queries, regardless of their number.
    pub async fn accounts(&self) -> Result<Vec<AccountSummary>, RepoError> {
        let mut grants = self.repo.grants().await?;
        let factors = self.repo.users_with_factor().await?;
        let mut tags = self.repo.tag_grants().await?;
        let listed = |user: User| AccountSummary {
            tags: tags.remove(&user.id).unwrap_or_default(),
            grants: grants.remove(&user.id).unwrap_or_default(),
            has_factor: factors.contains(&user.id),
            user,
        };
        Ok(self.repo.users().await?.into_iter().map(listed).collect())
    }

    /// The account with this name.
    pub async fn account(&self, name: &str) -> Result<User, AppError> {
        let user = self.repo.user_by_name(name).await?;
        user.ok_or_else(|| AppError::NoSuch { what: "account", name: name.to_owned() })
    }

    async fn cluster_roles(&self, roles: &Roles) -> Result<BTreeMap<ClusterId, Role>, AppError> {
        let mut found = BTreeMap::new();
        for (name, role) in &roles.clusters {
            found.insert(self.cluster(name).await?.id, *role);
        }
        Ok(found)
    }

    async fn operator_tags(&self, roles: &Roles) -> Result<TagGrants, AppError> {
        let mut found = TagGrants::new();
        for (name, text) in &roles.operator_tags {
            let field = format!("tags-{name}");
            let tags = tags::parse(&field, text)?;
            if tags.is_empty() {
                continue;
            }
            // The account would not be limited, although its page says so.
            if roles.everywhere.max(roles.clusters.get(name).copied()) >= Some(Role::Operator) {
                let text = sentence!(
                    "this account cannot be limited to tagged services, because its role already lets it \
                         operate all services of {name}; change its role to viewer first",
                    name
                );
                return Err(AppError::field(field, text));
            }
            found.insert(self.cluster(name).await?.id, tags);
        }
        Ok(found)
    }

    /// Creates an account.
    pub async fn add_user(&self, who: &Principal, name: &str, password: String, roles: &Roles) -> Result<(), AppError> {
        check_user_name(name)?;
        check_password(&password)?;
        let clusters = self.cluster_roles(roles).await?;
        let tags = self.operator_tags(roles).await?;
        let hash = hash_password(password).await?;
        if !self.repo.add_user(name, &hash, roles.everywhere).await? {
            return Err(AppError::field("name", sentence!("an account named {name} already exists", name)));
        }
        let user = self.account(name).await?;
        self.repo.set_roles(user.id, roles.everywhere, &clusters).await?;
        self.repo.set_tag_grants(user.id, &tags).await?;
        Ok(self.audit(who, None, "add-user", name, &roles.text(), "done").await?)
    }

    /// Creates an account that logs in with PAM. Its name must match the system user; its roles are managed in luci.
    pub async fn add_pam_user(&self, who: &Principal, name: &str, roles: &Roles) -> Result<(), AppError> {
        check_user_name(name)?;
        if !self.has_pam() {
            return Err(AppError::field("login", "PAM login is disabled; set LUCI_PAM_SERVICE to enable it"));
        }
        let clusters = self.cluster_roles(roles).await?;
        let tags = self.operator_tags(roles).await?;
        if !self.repo.add_pam_user(name, roles.everywhere).await? {
            return Err(AppError::field("name", sentence!("an account named {name} already exists", name)));
        }
        let user = self.account(name).await?;
        self.repo.set_roles(user.id, roles.everywhere, &clusters).await?;
        self.repo.set_tag_grants(user.id, &tags).await?;
        Ok(self.audit(who, None, "add-user", name, &format!("{BY_PAM}; {}", roles.text()), "done").await?)
    }

    /// Sets the roles of an account; open pages are updated immediately. Users cannot change their own roles, so at
    /// least one administrator remains.
    pub async fn set_roles(&self, who: &Principal, name: &str, roles: &Roles) -> Result<(), AppError> {
        let user = self.account(name).await?;
        if user.id == who.id {
            return Err(AppError::Conflict("you cannot change the roles of your own account".into()));
        }
        let clusters = self.cluster_roles(roles).await?;
        let tags = self.operator_tags(roles).await?;
        self.repo.set_roles(user.id, roles.everywhere, &clusters).await?;
        self.repo.set_tag_grants(user.id, &tags).await?;
        self.watchers.touch_rights();
        Ok(self.audit(who, None, "set-roles", &user.name, &roles.text(), "done").await?)
    }

    /// Sets the password of another account and ends its sessions.
    pub async fn reset_password(&self, who: &Principal, name: &str, password: String) -> Result<(), AppError> {
        check_password(&password)?;
        let user = self.account(name).await?;
        let hash = hash_password(password).await?;
        self.repo.set_password(&user.name, &hash).await?;
        self.watchers.touch_rights();
        Ok(self.audit(who, None, "reset-password", &user.name, "", "done; all sessions were logged out").await?)
    }

    /// Disables or enables an account. A disabled one is logged out, and its tokens are refused.
    pub async fn set_disabled(&self, who: &Principal, name: &str, is_disabled: bool) -> Result<(), AppError> {
        let user = self.account(name).await?;
        if user.id == who.id {
            return Err(AppError::Conflict("you cannot disable your own account".into()));
        }
        self.repo.set_disabled(user.id, is_disabled).await?;
        if is_disabled {
            self.repo.end_sessions_of(user.id).await?;
        }
        self.watchers.touch_rights();
        let action = if is_disabled { "disable-user" } else { "enable-user" };
        Ok(self.audit(who, None, action, &user.name, "", "done").await?)
    }

    /// Removes an account with its sessions and tokens. Users cannot remove their own account, so at least one
    /// administrator remains.
    pub async fn remove_user(&self, who: &Principal, name: &str) -> Result<(), AppError> {
        let user = self.account(name).await?;
        if user.id == who.id {
            return Err(AppError::Conflict("you cannot remove your own account".into()));
        }
        self.repo.remove_user(&user.name).await?;
        self.watchers.touch_rights();
        Ok(self.audit(who, None, "remove-user", &user.name, "", "done").await?)
    }

    /// Ends a session of an account.
    pub async fn revoke_session(&self, who: &Principal, of: &User, session: SessionId) -> Result<(), AppError> {
        if !self.repo.revoke_session(of.id, session).await? {
            return Err(AppError::Conflict("this session has already ended".into()));
        }
        self.watchers.touch_rights();
        Ok(self.audit(who, None, "end-session", &of.name, "", "done").await?)
    }

    /// Creates a token for the user's own account. The secret is returned once and never stored.
    pub async fn add_api_token(
        &self,
        who: &Principal,
        name: &str,
        role: Role,
        cluster: Option<&str>,
    ) -> Result<String, AppError> {
        if name.is_empty() || name.chars().count() > TOKEN_NAME_MAX || name.chars().any(is_invisible) {
            return Err(AppError::field("token-name", "enter a name for the token (up to 64 characters)"));
        }
        let cluster = match cluster {
            Some(name) => Some(self.cluster(name).await?),
            None => None,
        };
        if let Some(cluster) = &cluster
            && who.access.on(cluster.id).is_none()
        {
            return Err(AppError::NoSuch { what: "cluster", name: cluster.name.clone() });
        }
        // A token does not prove the second factor: it may be older than the factor or stored elsewhere.
        if who.session().is_none() && self.repo.factor(who.id).await?.is_some() {
            let text = "this account uses two-factor authentication; create tokens in the browser";
            return Err(AppError::field("token-name", text));
        }
        let id = cluster.as_ref().map(|cluster| cluster.id);
        if !who.access.may_hand_on(role, id) {
            return Err(AppError::field(
                "token-role",
                "the new API token cannot have more rights than the token that you are using to create it",
            ));
        }
        let secret = format!("{TOKEN_START}{}", tokens::random());
        let token_hash = tokens::hash(&secret);
        if !self
            .repo
            .add_api_token(NewApiToken { token_hash: &token_hash, user: who.id, name, role, cluster: id })
            .await?
        {
            return Err(AppError::field("token-name", sentence!("you already have a token named {name}", name)));
        }
        let cluster = cluster.map(|cluster| cluster.name);
        let detail = cluster.as_deref().map_or_else(|| role_everywhere(role), |cluster| role_on(role, cluster));
        self.audit(who, cluster.as_deref(), "add-token", name, &detail, "done").await?;
        Ok(secret)
    }

    /// Revokes a token of an account.
    pub async fn revoke_api_token(&self, who: &Principal, of: &User, token: TokenId) -> Result<(), AppError> {
        let name = self.repo.revoke_api_token(of.id, token).await?;
        let name = name.ok_or_else(|| AppError::Conflict("this token is already revoked".into()))?;
        self.watchers.touch_rights();
        Ok(self.audit(who, None, "revoke-token", &name, sentence!("token of {user}", user = of.name), "done").await?)
    }

    /// The user's own account.
    pub async fn own_account(&self, who: &Principal) -> Result<User, AppError> {
        let user = self.repo.user(who.id).await?;
        user.ok_or_else(|| AppError::NoSuch { what: "account", name: who.name.clone() })
    }

    /// Saves the user's preferences.
    pub async fn set_preferences(&self, user: UserId, preferences: &Preferences) -> Result<(), AppError> {
        if !(LINES_MIN..=LINES_MAX).contains(&preferences.lines) {
            return Err(AppError::field(
                "lines",
                sentence!("enter a number from {min} to {max}", min = LINES_MIN, max = LINES_MAX),
            ));
        }
        Ok(self.repo.set_preferences(user, preferences).await?)
    }
}
