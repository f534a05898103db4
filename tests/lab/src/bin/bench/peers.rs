//! The option `--only`, which selects the cluster managers of a comparison.

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};

use crate::{pacemaker, patroni};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Peer {
    /// This build, and those of `--release`.
    Ours,
    Pacemaker,
    /// Pacemaker with the agent `portblock`, which wakes the clients after a failover.
    PacemakerPortblock,
    Keepalived,
    /// keepalived that gives its peer up after as long a pause as an owner survives with rgmanager.
    KeepalivedTuned,
    /// Patroni with a floating IP address.
    Patroni,
    /// The same with the shortest timeouts.
    PatroniTuned,
    /// Patroni behind HAProxy.
    PatroniHaproxy,
}

impl Peer {
    fn is_installed(self) -> bool {
        match self {
            Self::Ours | Self::Keepalived | Self::KeepalivedTuned => true,
            Self::Pacemaker | Self::PacemakerPortblock => pacemaker::installed(),
            Self::Patroni | Self::PatroniTuned | Self::PatroniHaproxy => patroni::installed(),
        }
    }

    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

#[derive(Args)]
pub(crate) struct Peers {
    /// Measure only these cluster managers.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Peer>,
}

impl Peers {
    /// The selected ones among those that a benchmark can measure.
    pub(crate) fn among(&self, offered: &[Peer]) -> Result<Vec<Peer>> {
        for peer in &self.only {
            let names = Vec::from_iter(offered.iter().map(|peer| peer.name())).join(", ");
            ensure!(offered.contains(peer), "this benchmark cannot measure {}; choose from: {names}", peer.name());
        }
        let wanted = offered.iter().filter(|peer| self.only.is_empty() || self.only.contains(peer));
        let (installed, missing): (Vec<Peer>, Vec<Peer>) = wanted.partition(|peer| peer.is_installed());
        for peer in missing {
            println!("The hosts cannot run {}; start the benchmark with: cargo xtask bench", peer.name());
        }
        Ok(installed)
    }
}
