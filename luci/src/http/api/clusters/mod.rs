//! The API of clusters as a whole: status and requests, imports, managers, the witness, and planned work on the
//! network.

pub(super) mod heartbeat;
pub(super) mod managers;
pub(super) mod network_work;
pub(super) mod pacemaker;
pub(super) mod routes;
pub(super) mod witness;
