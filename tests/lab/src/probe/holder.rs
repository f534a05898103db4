//! Polls which hosts actually hold a resource, and flags simultaneous holders.
//!
//! A host without power holds nothing; a host cut from the network keeps its resources.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use anyhow::{Result, bail};

use crate::handle::Lab;
use crate::probe::holding::ExclusiveResource;
use crate::wait::wait_for;

/// A period in which one host held the resource continuously.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    /// The holder.
    pub host: usize,
    /// The first poll that found the resource.
    pub from: SystemTime,
    /// The first poll that no longer found it; `None` while it is held.
    pub until: Option<SystemTime>,
}

/// Two hosts held the resource at the same moment.
#[derive(Clone, Debug, PartialEq)]
pub struct Overlap {
    /// When it was seen.
    pub at: SystemTime,
    /// The holders.
    pub hosts: Vec<usize>,
}

#[derive(Default)]
struct Record {
    spans: Vec<Span>,
    overlaps: Vec<Overlap>,
    /// Somebody has read an overlap.
    is_reported: bool,
    rounds: u64,
    /// The longest gap between polls, which bounds what may have been missed.
    blind: Duration,
}

/// Monitors one resource until it is dropped. It then panics if it saw two holders and nobody asked.
#[derive(Debug)]
pub struct HolderWatch {
    holding: ExclusiveResource,
    record: Arc<Mutex<Record>>,
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl std::fmt::Debug for Record {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} spans, {} overlaps in {} rounds", self.spans.len(), self.overlaps.len(), self.rounds)
    }
}

impl Lab {
    /// Starts monitoring which host holds an address.
    pub fn watch_address(&self, address: IpAddr) -> HolderWatch {
        self.watch(ExclusiveResource::Address(address))
    }

    /// Starts monitoring which host holds a resource.
    pub fn watch(&self, holding: ExclusiveResource) -> HolderWatch {
        let record = Arc::new(Mutex::new(Record::default()));
        let (stop, stopped) = mpsc::channel();
        let places: Vec<PathBuf> = (1..=self.hosts())
            .map(|host| self.folder().join("hosts").join(crate::host_name(host)).join("init"))
            .collect();
        let shared = Arc::clone(&record);
        let held = holding.clone();
        let thread = std::thread::spawn(move || {
            let mut last = SystemTime::now();
            loop {
                round(&places, &held, &mut lock(&shared), &mut last);
                if stopped.recv_timeout(held.ask_every()) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
        });
        HolderWatch { holding, record, stop: Some(stop), thread: Some(thread) }
    }

    /// Hosts that hold an address now.
    pub fn holders(&self, address: IpAddr) -> Vec<usize> {
        let holding = ExclusiveResource::Address(address);
        (1..=self.hosts()).filter(|host| self.init(*host).is_some_and(|init| holding.is_held_by(init))).collect()
    }
}

impl HolderWatch {
    /// All spans so far, in the order in which they began.
    pub fn history(&self) -> Vec<Span> {
        lock(&self.record).spans.clone()
    }

    /// The monitored resource.
    pub fn holding(&self) -> &ExclusiveResource {
        &self.holding
    }

    /// Moments at which more than one host held it.
    pub fn overlaps(&self) -> Vec<Overlap> {
        let mut record = lock(&self.record);
        record.is_reported |= !record.overlaps.is_empty();
        record.overlaps.clone()
    }

    /// The holders in the last round.
    pub fn holders(&self) -> Vec<usize> {
        lock(&self.record).spans.iter().filter(|span| span.until.is_none()).map(|span| span.host).collect()
    }

    /// The only holder, and since when it has been the only one. For a resource that may have two holders for a while.
    pub fn sole_holder(&self) -> Option<(usize, SystemTime)> {
        let mut record = lock(&self.record);
        record.is_reported = true;
        let mut open = record.spans.iter().filter(|span| span.until.is_none());
        let sole = open.next().filter(|_| open.next().is_none())?;
        let since = record.spans.iter().filter_map(|span| span.until).fold(sole.from, SystemTime::max);
        Some((sole.host, since))
    }

    /// Longest time between two rounds so far.
    pub fn blind(&self) -> Duration {
        lock(&self.record).blind
    }

    /// Waits until exactly this host holds it.
    pub fn wait_holder(&self, host: usize, limit: Duration) -> Result<()> {
        let seen = wait_for(&format!("node{host} to hold {}", self.holding), limit, || {
            (self.holders() == [host]).then_some(())
        });
        if seen.is_err() {
            bail!("node{host} does not hold {} after {limit:?}; history: {:?}", self.holding, self.history());
        }
        Ok(())
    }

    /// Stops monitoring. Fails if two hosts ever held the resource at once.
    pub fn finish(mut self) -> Result<Vec<Span>> {
        self.end();
        if let Some(first) = self.overlaps().first() {
            bail!(
                "{} times more than one host held {}, first {first:?}; {:?}",
                self.overlaps().len(),
                self.holding,
                self.history()
            );
        }
        Ok(self.history())
    }

    fn end(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Drop for HolderWatch {
    fn drop(&mut self) {
        self.end();
        let is_reported = lock(&self.record).is_reported;
        if !is_reported && let Some(first) = self.overlaps().first() {
            let message = format!("more than one host held {}, first {first:?}; {:?}", self.holding, self.history());
            assert!(std::thread::panicking(), "{message}");
            crate::inside::note(&message);
        }
    }
}

fn lock(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().unwrap_or_else(PoisonError::into_inner)
}

fn round(places: &[PathBuf], holding: &ExclusiveResource, record: &mut Record, last: &mut SystemTime) {
    let ask = |host: usize| init_of(&places[host - 1]).is_some_and(|init| holding.is_held_by(init));
    let mut holders: Vec<usize> = (1..=places.len()).filter(|host| ask(*host)).collect();
    if holders.len() > 1 {
        // The resource may have moved between the queries, so check that the earlier hosts still hold it.
        holders.retain(|host| ask(*host));
    }
    let now = SystemTime::now();
    record.blind = record.blind.max(now.duration_since(*last).unwrap_or_default());
    *last = now;
    record.rounds += 1;
    for span in record.spans.iter_mut().filter(|span| span.until.is_none() && !holders.contains(&span.host)) {
        span.until = Some(now);
    }
    for host in &holders {
        if !record.spans.iter().any(|span| span.host == *host && span.until.is_none()) {
            record.spans.push(Span { host: *host, from: now, until: None });
        }
    }
    if holders.len() > 1 {
        record.overlaps.push(Overlap { at: now, hosts: holders });
    }
}

fn init_of(path: &Path) -> Option<u32> {
    fs::read_to_string(path).ok()?.parse().ok()
}
