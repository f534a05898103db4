//! A model of corosync's quorum service. Every node has one vote, as in all our configurations.
//!
//! tests/cpg_traces checks these assumptions: each process receives quorum notifications in ring order, over a separate
//! connection, and thus before or after the ring event itself. Each notification names its ring. A short-lived ring may
//! get none; the last ring always gets one.

/// Whether a ring of this size is quorate. `two_node`: a half is enough. `seen_all`: whether one of its members has
/// seen all nodes together since it started, which `wait_for_all` requires (and `two_node` implies).
pub fn is_quorate(members: usize, nodes: usize, two_node: bool, seen_all: bool) -> bool {
    let needed = if two_node { nodes / 2 } else { nodes / 2 + 1 };
    members >= needed && seen_all
}
