//! Replicated databases as users see them: the checks before a database or a copy is added, the changes of
//! cluster.conf, and the state of the copies in words. luci and `ccs` ask the nodes and carry out the steps.

pub mod backups;
pub mod edits;
mod facts;
mod findings;
pub(super) mod input;
pub mod progress;
mod review;
pub mod state_text;

use model::conf::services::client_checks::CheckKind;
use model::conf::services::databases::{DatabaseKind, ReplicationMode};

use crate::wire::servers::Server;

pub use facts::{Contents, CopyFacts, CopyQuery, InstalledServer, Report};
pub use input::{Invalid, NewDatabase, NewDatabaseSpec};
pub use review::{CopyPlan, Creation, new_copy_query, review_copy, review_database};

/// What differs between the servers that can be replicated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offer {
    pub kind: DatabaseKind,
    pub server: Server,
    pub check: CheckKind,
    /// The default first.
    pub modes: &'static [ReplicationMode],
    /// Clients get a user and a database, not only a password.
    pub has_user: bool,
}

/// The servers that have a driver.
pub const OFFERS: &[Offer] = &[
    Offer {
        kind: DatabaseKind::Postgresql,
        server: Server::Postgresql,
        check: CheckKind::Postgresql,
        modes: &ReplicationMode::ALL,
        has_user: true,
    },
    Offer {
        kind: DatabaseKind::Mariadb,
        server: Server::Mariadb,
        check: CheckKind::Mysql,
        modes: &ReplicationMode::ALL,
        has_user: true,
    },
    Offer {
        kind: DatabaseKind::Redis,
        server: Server::Redis,
        check: CheckKind::Redis,
        modes: &[ReplicationMode::Async],
        has_user: false,
    },
    Offer {
        kind: DatabaseKind::Valkey,
        server: Server::Valkey,
        check: CheckKind::Redis,
        modes: &[ReplicationMode::Async],
        has_user: false,
    },
];

impl Offer {
    /// `None` if the server has no driver.
    pub fn of(kind: DatabaseKind) -> Option<&'static Self> {
        OFFERS.iter().find(|offer| offer.kind == kind)
    }
}

#[cfg(test)]
mod tests;
