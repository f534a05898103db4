//! Timing of the simulated world. Drawn per seed (swarm testing), because uniform runs find few bugs.

use crate::rng::Rng;

/// A range in milliseconds, both ends included.
pub type Range = (u64, u64);

/// Timing.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Params {
    pub two_node: bool,
    /// Snapshots for joiners are split into pieces of this length.
    pub piece_bytes: usize,
    /// Messages are encoded and decoded.
    pub wire: bool,
    pub token_ms: Range,
    pub receive_ms: Range,
    pub take_ms: Range,
    /// How long a stalled daemon waits before it handles its events.
    pub stall_ms: Range,
    pub quorum_ms: Range,
    pub token_loss_ms: Range,
    pub merge_ms: Range,
    pub run_ms: Range,
    /// Declared timeout of agents.
    pub timeout_ms: u64,
    pub fence_ms: Range,
    pub reboot_ms: Range,
    /// Delay from power-on to corosync, and from corosync to the daemon.
    pub start_ms: Range,
    pub store_ms: Range,
    /// How long the connections on the old node last after a planned move.
    pub connections_ms: Range,
    /// The kernel reports dead resources.
    pub notices: bool,
    /// The kernel's reports of lost addresses and mounts are conclusive.
    pub notices_certain: bool,
    /// Fence devices report the power status.
    pub power_status: bool,
}

impl Params {
    /// Fixed timing.
    pub fn calm(two_node: bool) -> Self {
        Self {
            two_node,
            piece_bytes: engine::SNAPSHOT_PIECE_BYTES,
            wire: true,
            token_ms: (1, 1),
            receive_ms: (1, 1),
            take_ms: (1, 1),
            stall_ms: (0, 0),
            quorum_ms: (5, 5),
            token_loss_ms: (3000, 3000),
            merge_ms: (100, 100),
            run_ms: (200, 200),
            timeout_ms: 20_000,
            fence_ms: (2000, 2000),
            reboot_ms: (20_000, 20_000),
            start_ms: (500, 500),
            store_ms: (10, 10),
            connections_ms: (5000, 5000),
            notices: true,
            notices_certain: false,
            power_status: false,
        }
    }

    /// Parameters drawn from the seed.
    pub fn draw(two_node: bool, rng: &mut Rng) -> Self {
        let mut scale = |small: u64, large: u64| -> Range {
            let high = match rng.below(3) {
                0 => small,
                1 => (small + large) / 2,
                _ => large,
            };
            (0, high)
        };
        let (token_ms, receive_ms, take_ms) = (scale(1, 10), scale(1, 20), scale(1, 30));
        let (quorum_ms, merge_ms, store_ms) = (scale(5, 400), scale(50, 1500), scale(5, 300));
        let (run_ms, fence_ms, start_ms) = (scale(20, 3000), scale(200, 6000), scale(100, 3000));
        Self {
            two_node,
            piece_bytes: if rng.chance(300) { 3000 } else { engine::SNAPSHOT_PIECE_BYTES },
            wire: rng.chance(60),
            token_ms,
            receive_ms,
            take_ms,
            stall_ms: (100, 4000),
            quorum_ms,
            token_loss_ms: (300, 300 + rng.below(4000)),
            merge_ms,
            run_ms,
            timeout_ms: 20_000,
            fence_ms,
            reboot_ms: (500, 2000 + rng.below(30_000)),
            start_ms,
            store_ms,
            // Beyond the default limit, as with a driver that does not answer.
            connections_ms: (0, 12 * run_ms.1),
            notices: rng.chance(500),
            notices_certain: rng.chance(500),
            power_status: rng.chance(500),
        }
    }
}
