//! Accounts, and the one-time link for creating the first account.

use serde::{Deserialize, Serialize};

use crate::clock;
use crate::ids::UserId;
use crate::language::Language;
use crate::repo::{Repo, Result};

/// The permissions of an account. Each role includes the previous one.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, sqlx::Type, schemars::JsonSchema,
)]
#[sqlx(type_name = "TEXT", rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Read-only access.
    Viewer,
    /// Also starts, stops and moves services, and acts on nodes.
    Operator,
    /// Also changes configurations, clusters and accounts.
    Administrator,
}

impl Role {
    /// The name of the role.
    pub fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Administrator => "administrator",
        }
    }

    /// All roles, lowest first.
    pub const ALL: [Self; 3] = [Self::Viewer, Self::Operator, Self::Administrator];

    /// The role with this name.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.name() == text)
    }
}

/// An account.
#[derive(Debug, Clone, sqlx::FromRow)]
pub struct User {
    pub id: UserId,
    pub name: String,
    /// Matches no password if the account logs in with PAM.
    pub password_hash: String,
    pub login: LoginMethod,
    /// The role on every cluster and on luci itself; `None` if the account has only per-cluster roles.
    pub everywhere: Option<Role>,
    pub created_at: i64,
    pub is_disabled: bool,
    #[sqlx(flatten)]
    pub preferences: Preferences,
}

/// How an account's password is verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, sqlx::Type, schemars::JsonSchema)]
#[sqlx(type_name = "TEXT", rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "LoginBy")]
pub enum LoginMethod {
    /// Against the hash that luci stores.
    Password,
    /// By the system, with PAM.
    Pam,
}

/// Display preferences of an account.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct Preferences {
    pub theme: Theme,
    /// `None` for the browser's language.
    pub language: Option<Language>,
    /// Rows per page.
    pub lines: i64,
}

/// Colours of the pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, sqlx::Type)]
#[sqlx(type_name = "TEXT", rename_all = "lowercase")]
pub enum Theme {
    /// Follows the user's system setting.
    Auto,
    Light,
    Dark,
}

impl Theme {
    /// All themes, for a select field.
    pub const ALL: [Self; 3] = [Self::Auto, Self::Light, Self::Dark];

    /// The name of the theme.
    pub fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Light => "light",
            Self::Dark => "dark",
        }
    }

    /// The theme with this name.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|theme| theme.name() == text)
    }
}

impl Repo {
    /// The account with this name, ignoring case.
    pub async fn user_by_name(&self, name: &str) -> Result<Option<User>> {
        Ok(self
            .query_as("SELECT * FROM users WHERE lower(name) = lower($1)")
            .bind(name)
            .fetch_optional(&self.pool)
            .await?)
    }

    pub async fn user(&self, id: UserId) -> Result<Option<User>> {
        Ok(self.query_as("SELECT * FROM users WHERE id = $1").bind(id).fetch_optional(&self.pool).await?)
    }

    pub async fn users(&self) -> Result<Vec<User>> {
        Ok(self.query_as("SELECT * FROM users ORDER BY lower(name)").fetch_all(&self.pool).await?)
    }

    /// Adds an account with a luci password; false if the name is taken.
    pub async fn add_user(&self, name: &str, password_hash: &str, everywhere: Option<Role>) -> Result<bool> {
        self.insert_user(name, password_hash, LoginMethod::Password, everywhere).await
    }

    /// Adds an account that logs in with PAM; false if the name is taken.
    pub async fn add_pam_user(&self, name: &str, everywhere: Option<Role>) -> Result<bool> {
        self.insert_user(name, "", LoginMethod::Pam, everywhere).await
    }

    async fn insert_user(&self, name: &str, hash: &str, login: LoginMethod, everywhere: Option<Role>) -> Result<bool> {
        let done = self.query(
            "INSERT INTO users (name, password_hash, login, everywhere, created_at) VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING",
        )
        .bind(name)
        .bind(hash)
        .bind(login)
        .bind(everywhere)
        .bind(clock::now_ms())
        .execute(&self.pool)
        .await?;
        Ok(done.rows_affected() == 1)
    }

    /// Stores a new hash of the same password; sessions stay valid.
    pub async fn rehash_password(&self, user: UserId, password_hash: &str) -> Result<()> {
        self.query("UPDATE users SET password_hash = $2 WHERE id = $1")
            .bind(user)
            .bind(password_hash)
            .execute(&self.pool)
            .await?;
        Ok(())
    }

    /// Stores the preferences of an account.
    pub async fn set_preferences(&self, user: UserId, preferences: &Preferences) -> Result<()> {
        self.query("UPDATE users SET theme = $2, lines = $3, language = $4 WHERE id = $1")
            .bind(user)
            .bind(preferences.theme)
            .bind(preferences.lines)
            .bind(preferences.language)
            .execute(&self.pool)
            .await?;
        Ok(())
    }

    /// Sets a luci password, switches the account to password login and ends its sessions; false if the account does
    /// not exist.
    pub async fn set_password(&self, name: &str, password_hash: &str) -> Result<bool> {
        let mut tx = self.pool.begin().await?;
        let done = self
            .query("UPDATE users SET password_hash = $2, login = 'password' WHERE lower(name) = lower($1)")
            .bind(name)
            .bind(password_hash)
            .execute(&mut tx)
            .await?;
        self.query("DELETE FROM sessions WHERE user_id IN (SELECT id FROM users WHERE lower(name) = lower($1))")
            .bind(name)
            .execute(&mut tx)
            .await?;
        tx.commit().await?;
        Ok(done.rows_affected() == 1)
    }

    pub async fn set_disabled(&self, user: UserId, is_disabled: bool) -> Result<()> {
        self.query("UPDATE users SET is_disabled = $2 WHERE id = $1")
            .bind(user)
            .bind(is_disabled)
            .execute(&self.pool)
            .await?;
        Ok(())
    }

    /// False if there is no such account.
    pub async fn remove_user(&self, name: &str) -> Result<bool> {
        let done = self.query("DELETE FROM users WHERE lower(name) = lower($1)").bind(name).execute(&self.pool).await?;
        Ok(done.rows_affected() == 1)
    }

    pub async fn has_users(&self) -> Result<bool> {
        let (count,): (i64,) = self.query_as("SELECT count(*) FROM users").fetch_one(&self.pool).await?;
        Ok(count > 0)
    }

    /// Replaces the one-time link.
    pub async fn set_setup_link(&self, token_hash: &str) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        self.query("DELETE FROM setup_links").execute(&mut tx).await?;
        self.query("INSERT INTO setup_links (token_hash, created_at) VALUES ($1, $2)")
            .bind(token_hash)
            .bind(clock::now_ms())
            .execute(&mut tx)
            .await?;
        tx.commit().await?;
        Ok(())
    }

    pub async fn is_setup_link(&self, token_hash: &str) -> Result<bool> {
        let row: Option<(i64,)> = self
            .query_as("SELECT created_at FROM setup_links WHERE token_hash = $1")
            .bind(token_hash)
            .fetch_optional(&self.pool)
            .await?;
        Ok(row.is_some())
    }

    /// Consumes the one-time link and creates the first administrator in one transaction.
    pub async fn use_setup_link(&self, token_hash: &str, name: &str, password_hash: &str) -> Result<bool> {
        let mut tx = self.pool.begin().await?;
        let used =
            self.query("DELETE FROM setup_links WHERE token_hash = $1").bind(token_hash).execute(&mut tx).await?;
        if used.rows_affected() != 1 {
            return Ok(false);
        }
        self.query("INSERT INTO users (name, password_hash, everywhere, created_at) VALUES ($1, $2, $3, $4)")
            .bind(name)
            .bind(password_hash)
            .bind(Role::Administrator)
            .bind(clock::now_ms())
            .execute(&mut tx)
            .await?;
        tx.commit().await?;
        Ok(true)
    }
}
