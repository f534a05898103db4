//! Tests of clusters as a whole: their life, imports, keys, the witness, and planned work.

mod cluster_life;
mod guide;
mod heartbeat;
mod keys;
mod killed;
mod maintenance;
mod network_work;
mod pacemaker;
mod power_off;
mod witness;
