//! Users and their permissions: roles on all clusters and on single clusters, restricted by the token in use. Only
//! `http::auth` and `operators` reject requests because of a missing role.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::conf::types::Service;

use crate::app::configuration::form_base::SubmittedForm;
use crate::app::error::AppError;
use crate::ids::{ClusterId, UserId};
use crate::repo::accounts::users::{Preferences, Role};
use crate::repo::tags::TagGrants;
use crate::repo::tasks::Task;

/// The roles of an account or token.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Access {
    everywhere: Option<Role>,
    clusters: BTreeMap<ClusterId, Role>,
    limit: Option<Limit>,
    /// On these clusters the account is at least a viewer, and an operator of the services with one of the tags.
    tags: TagGrants,
}

/// Restrictions of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    /// The maximum role.
    pub role: Role,
    /// The only permitted cluster.
    pub cluster: Option<ClusterId>,
}

impl Access {
    pub fn new(everywhere: Option<Role>, clusters: BTreeMap<ClusterId, Role>, limit: Option<Limit>) -> Self {
        Self { everywhere, clusters, limit, tags: TagGrants::new() }
    }

    #[must_use]
    pub fn with_tags(self, tags: TagGrants) -> Self {
        Self { tags, ..self }
    }

    /// The tags of the services that the user can operate, if the user cannot operate all of them.
    pub fn operator_tags(&self, cluster: ClusterId) -> Option<&BTreeSet<String>> {
        let is_limited = self.on(cluster) == Some(Role::Viewer);
        self.tags.get(&cluster).filter(|_| is_limited && self.limit.is_none_or(|limit| limit.role >= Role::Operator))
    }

    /// The highest role of the account on anything.
    fn highest_own(&self) -> Option<Role> {
        let by_tag = (!self.tags.is_empty()).then_some(Role::Operator);
        self.everywhere.max(self.clusters.values().copied().max()).max(by_tag)
    }

    /// Whether a token with this role and scope has no more rights than the user who creates it.
    pub fn may_hand_on(&self, role: Role, cluster: Option<ClusterId>) -> bool {
        self.limit.is_none_or(|own| role <= own.role && (own.cluster.is_none() || own.cluster == cluster))
    }

    /// Whether the token in use has all rights of the account.
    pub fn is_whole(&self) -> bool {
        let own = self.highest_own();
        self.limit.is_none_or(|limit| limit.cluster.is_none() && Some(limit.role) >= own)
    }

    /// The role on luci itself and on future clusters.
    pub fn everywhere(&self) -> Option<Role> {
        match self.limit {
            Some(Limit { cluster: Some(_), .. }) => None,
            Some(limit) => self.everywhere.map(|role| role.min(limit.role)),
            None => self.everywhere,
        }
    }

    /// The role on one cluster; `None` if the cluster is not visible.
    pub fn on(&self, cluster: ClusterId) -> Option<Role> {
        // `None` is lower than any role, so the higher of the two applies.
        let own = self.everywhere.max(self.clusters.get(&cluster).copied());
        let own = own.max(self.tags.contains_key(&cluster).then_some(Role::Viewer));
        match self.limit {
            Some(Limit { cluster: Some(only), .. }) if only != cluster => None,
            Some(limit) => own.map(|role| role.min(limit.role)),
            None => own,
        }
    }

    /// The highest role on anything.
    pub fn highest(&self) -> Option<Role> {
        let anywhere = self.highest_own();
        self.limit.map_or(anywhere, |limit| anywhere.map(|role| role.min(limit.role)))
    }

    /// The role for a task: on its cluster, or on luci itself if there is no cluster yet.
    pub fn on_task(&self, task: &Task) -> Option<Role> {
        self.on_cluster_or_luci(task.cluster_id)
    }

    /// The role on a cluster, or on luci itself.
    pub fn on_cluster_or_luci(&self, cluster: Option<ClusterId>) -> Option<Role> {
        cluster.map_or_else(|| self.everywhere(), |cluster| self.on(cluster))
    }
}

/// How the user was authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proof {
    /// A browser session: hash of the session token, and the CSRF token.
    Session { token_hash: String, csrf: String },
    /// An API token, by name.
    Token { token_hash: String, name: String },
}

/// The subject of a request, which determines the required role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// luci itself.
    Luci,
    Cluster(ClusterId),
}

/// The authenticated user or token.
#[derive(Debug, Clone)]
pub struct Principal {
    pub id: UserId,
    pub name: String,
    pub access: Access,
    /// The subject of the request.
    pub scope: Scope,
    /// IP address of the client.
    pub address: String,
    pub proof: Proof,
    pub preferences: Preferences,
    /// Set while a form that edits cluster.conf is handled.
    pub form: Option<Arc<SubmittedForm>>,
}

impl Principal {
    /// The role on the subject.
    pub fn role(&self) -> Option<Role> {
        match self.scope {
            Scope::Luci => self.access.everywhere(),
            Scope::Cluster(cluster) => self.access.on(cluster),
        }
    }

    /// Whether the role on the subject is sufficient; used to show or hide buttons.
    pub fn may(&self, needs: Role) -> bool {
        self.role() >= Some(needs)
    }

    /// The tags to which the user's role of an operator is limited on the subject.
    pub fn operator_tags(&self) -> Option<&BTreeSet<String>> {
        match self.scope {
            Scope::Luci => None,
            Scope::Cluster(cluster) => self.access.operator_tags(cluster),
        }
    }

    /// Whether to show the buttons of a service; `None`: it is not configured. `App::check_request` decides.
    pub fn may_operate(&self, service: Option<&Service>) -> bool {
        let tagged = self.operator_tags().zip(service);
        self.may(Role::Operator) || tagged.is_some_and(|(tags, service)| !service.tags.is_disjoint(tags))
    }

    /// The name of the role, for the page frame.
    pub fn role_name(&self) -> &'static str {
        self.role().map_or("some clusters", Role::name)
    }

    /// The CSRF token; empty for API tokens.
    pub fn csrf(&self) -> &str {
        match &self.proof {
            Proof::Session { csrf, .. } => csrf,
            Proof::Token { .. } => "",
        }
    }

    /// The session, if any.
    pub fn session(&self) -> Option<&str> {
        match &self.proof {
            Proof::Session { token_hash, .. } => Some(token_hash),
            Proof::Token { .. } => None,
        }
    }

    /// The user's name for the audit log.
    pub fn audit_name(&self) -> String {
        match &self.proof {
            Proof::Session { .. } => self.name.clone(),
            Proof::Token { name, .. } => format!("{} (token {name})", self.name),
        }
    }

    /// The user's name for the cluster's log.
    pub fn origin(&self) -> String {
        format!("{} via luci", self.name)
    }
}

/// Fails unless the role is sufficient. Without any role on a cluster, the error does not reveal that the cluster
/// exists.
pub fn check_role(role: Option<Role>, needs: Role) -> Result<(), AppError> {
    if role >= Some(needs) { Ok(()) } else { Err(AppError::NotAllowed { needs }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALPHA: ClusterId = ClusterId(1);
    const BETA: ClusterId = ClusterId(2);

    #[test]
    fn higher_role_applies_and_token_only_restricts() {
        let grants = BTreeMap::from([(ALPHA, Role::Administrator)]);
        let account = Access::new(Some(Role::Viewer), grants.clone(), None);
        assert_eq!(account.on(ALPHA), Some(Role::Administrator));
        assert_eq!(account.on(BETA), Some(Role::Viewer));
        assert_eq!(account.everywhere(), Some(Role::Viewer));

        let limit = |role, cluster| Access::new(Some(Role::Viewer), grants.clone(), Some(Limit { role, cluster }));
        assert_eq!(limit(Role::Operator, None).on(ALPHA), Some(Role::Operator));
        assert_eq!(limit(Role::Operator, None).on(BETA), Some(Role::Viewer));
        let only_beta = limit(Role::Administrator, Some(BETA));
        assert_eq!((only_beta.on(ALPHA), only_beta.on(BETA)), (None, Some(Role::Viewer)));
        assert_eq!(only_beta.everywhere(), None);
        assert!(account.is_whole() && limit(Role::Administrator, None).is_whole());
        assert!(!limit(Role::Operator, None).is_whole() && !only_beta.is_whole());
    }

    #[test]
    fn only_granted_clusters_are_visible_without_global_role() {
        let account = Access::new(None, BTreeMap::from([(ALPHA, Role::Operator)]), None);
        assert_eq!((account.on(ALPHA), account.on(BETA)), (Some(Role::Operator), None));
        assert!(check_role(account.on(BETA), Role::Viewer).is_err());
        assert!(check_role(account.on(ALPHA), Role::Operator).is_ok());
        assert!(check_role(account.on(ALPHA), Role::Administrator).is_err());
    }
}
