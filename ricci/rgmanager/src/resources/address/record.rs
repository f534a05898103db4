//! Records on which link a start has put an address. IPaddr2 finds the link by a route that can be gone at the stop,
//! and the kernel does not show whether an address on `lo` belongs to a service or to the administrator.
//!
//! Used by `agents` around each run, and by `remove`. The files outlast rgmanager, but not a boot.

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use engine::Operation;
use machine::atomic_files;
use machine::cgroup::file_name;
use machine::netlink::{self, OwnAddress};
use serde::{Deserialize, Serialize};

use super::{probe, remove};
use crate::resources::run::{OCF_ERR_GENERIC, OCF_NOT_RUNNING, OCF_SUCCESS, RunResult, RunSpec};

pub(super) const FOLDER: &str = "/run/cluster/addresses";

/// One of the places at which a node can have the same address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Place {
    /// The index of the link.
    link: u32,
    prefix: u8,
}

impl From<&OwnAddress> for Place {
    fn from(own: &OwnAddress) -> Self {
        Self { link: own.index, prefix: own.prefix }
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Record {
    /// Saved before the start, because rgmanager can crash before it sees the result.
    Starting {
        foreign: Vec<Place>,
    },
    Started {
        own: Vec<Place>,
    },
}

impl Record {
    fn load(spec: &RunSpec, address: IpAddr) -> Self {
        let saved = std::fs::read(path(spec, address)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        saved.unwrap_or(Self::Started { own: Vec::new() })
    }

    fn save(&self, spec: &RunSpec, address: IpAddr) -> io::Result<()> {
        let path = path(spec, address);
        if matches!(self, Self::Started { own } if own.is_empty()) {
            return atomic_files::remove(&path).map(drop).map_err(io::Error::other);
        }
        std::fs::create_dir_all(FOLDER)?;
        atomic_files::write_atomic(&path, &serde_json::to_vec(self)?, 0o644).map_err(io::Error::other)
    }

    fn includes(&self, own: &OwnAddress) -> bool {
        match self {
            Self::Starting { foreign } => !foreign.contains(&own.into()),
            Self::Started { own: places } => places.contains(&own.into()),
        }
    }
}

fn path(spec: &RunSpec, address: IpAddr) -> PathBuf {
    let namespace = remove::namespace(spec).map(file_name).unwrap_or_default();
    Path::new(FOLDER).join(format!("{address}{namespace}"))
}

/// Whether a start has put the address at this place.
pub(super) fn includes(spec: &RunSpec, own: &OwnAddress) -> bool {
    Record::load(spec, own.address).includes(own)
}

/// Notes the places at which the node has the address without the cluster.
pub(crate) fn before_start(spec: &RunSpec) {
    update(spec, |record, present| {
        let foreign = present.iter().filter(|own| !record.includes(own));
        Record::Starting { foreign: foreign.map(Place::from).collect() }
    });
}

/// Notes the places of the address after a start or a probe. A probe fails if its agent overlooks the address, so that
/// the service is stopped here before it starts elsewhere.
pub(crate) fn after_run(spec: &RunSpec, finished: RunResult) -> RunResult {
    if spec.operation != Operation::Start && !spec.is_probe() {
        return finished;
    }
    let mut is_present = false;
    update(spec, |record, present| {
        let mut own = Vec::from_iter(present.iter().filter(|own| record.includes(own)));
        let fitting = Vec::from_iter(present.iter().filter(|own| remove::has_prefix(spec, own.prefix)));
        // The agent has found an address of an earlier release or of another cluster manager.
        if own.is_empty() && fitting.len() == 1 && finished.code == Some(OCF_SUCCESS) {
            own.clone_from(&fitting);
        }
        is_present = own.iter().any(|own| fitting.contains(own));
        Record::Started { own: own.into_iter().map(Place::from).collect() }
    });
    if is_present && spec.is_probe() && finished.code == Some(OCF_NOT_RUNNING) {
        return spec.refused(OCF_ERR_GENERIC, "the node still has the address, but has lost its route".to_owned());
    }
    finished
}

/// Forgets the places that no longer have the address.
pub(crate) fn after_stop(spec: &RunSpec) {
    update(spec, |record, present| {
        let left = present.iter().filter(|own| record.includes(own));
        Record::Started { own: left.map(Place::from).collect() }
    });
}

/// `next` gets the record and the present places of the address. An error is only logged, because most addresses are
/// found without their record.
fn update(spec: &RunSpec, next: impl FnOnce(&Record, &[OwnAddress]) -> Record) {
    let Some(address) = probe::address_of(spec) else { return };
    let saved = remove::in_namespace(spec, netlink::addresses).and_then(|mut present| {
        present.retain(|own| own.address == address);
        next(&Record::load(spec, address), &present).save(spec, address)
    });
    if let Err(error) = saved {
        tracing::warn!("cannot record the link of {address}: {}", model::chain(&error));
    }
}
