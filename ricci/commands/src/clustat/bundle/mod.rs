//! `clustat --bundle`: writes the support bundle of the cluster. It needs neither luci, rgmanager nor corosync, only the
//! ricci of the other nodes.

pub mod part;
pub mod peers;

use std::path::{Path, PathBuf};

use management::formats::period::{Clock, Period};
use management::health::diagnosis::diagnose;
use management::health::diagnosis::facts::ConfFile;
use management::wire::bundle::{Bundle, BundleFile, BundlePart, LENGTH_US};

use super::diagnosis::peers::addresses_of;
use super::diagnosis::{NodePaths, gather, within};
use crate::VERSION;
use crate::cluster::logs::LocalConf;
use crate::terminal::clock;
use crate::terminal::console::{complain, print};

const EXIT_INCOMPLETE: u8 = 1;
const EXIT_FAILED: u8 = 255;

/// The options of `--bundle`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct BundleOptions {
    /// A file, or a folder for a file with the usual name.
    pub target: Option<String>,
    pub since: String,
    pub until: String,
}

/// Prints the path of the archive and returns the exit code.
pub(super) fn save(order: &BundleOptions) -> u8 {
    match write(order) {
        Ok((path, missing)) => {
            missing.iter().for_each(|line| complain(&format!("clustat: missing from {line}")));
            print(&format!("{}\n", path.display()));
            if missing.is_empty() { 0 } else { EXIT_INCOMPLETE }
        }
        Err(why) => {
            complain(&format!("clustat: {why}"));
            EXIT_FAILED
        }
    }
}

fn write(order: &BundleOptions) -> Result<(PathBuf, Vec<String>), String> {
    // Must come before the first query: local time is unavailable once a thread runs.
    let clock = Clock { now_us: clock::now().0.saturating_mul(1000), offset_s: clock::local_offset_s };
    let period = Period::parse(&order.since, &order.until, LENGTH_US, clock);
    let period = period.map_err(|error| format!("--{}: {}", error.field, error.text))?;
    let target = Path::new(order.target.as_deref().unwrap_or("."));
    if target.symlink_metadata().is_ok() && !target.is_dir() {
        return Err(format!("{} already exists; remove it or choose another name", target.display()));
    }
    if !rustix::process::geteuid().is_root() {
        return Err("Permission denied; run this command as root".into());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot run programs: {error}"))?;
    let bundle = runtime.block_on(Box::pin(collect(&NodePaths::default(), period, clock.now_us)));
    let path = if target.is_dir() { target.join(bundle.file_name()) } else { target.to_owned() };
    let archive = bundle.archive().map_err(|error| format!("cannot create the archive: {error}"))?;
    // A bare file name has no folder that could be synchronised.
    machine::atomic_files::write_atomic(&Path::new(".").join(&path), &archive, 0o600)
        .map_err(|error| model::chain(&error))?;
    Ok((path, bundle.missing()))
}

async fn collect(places: &NodePaths, period: Period, at_us: u64) -> Bundle {
    let facts = Box::pin(gather(places, None)).await;
    let key = places.corosync_key().await;
    let own = facts.local.name();
    let mut asked = Vec::new();
    for other in facts.local.addresses.iter().filter(|other| other.node != own) {
        let part =
            tokio::spawn(peers::ask(addresses_of(other, places.port), key.clone(), places.run_dir.clone(), period));
        asked.push((other.node.clone(), part));
    }
    let mut nodes = vec![(own, Box::pin(part::collect(places, period)).await)];
    for (node, part) in asked {
        nodes.push((node, part.await.unwrap_or_else(|error| BundlePart::failed(error.to_string()))));
    }
    nodes.sort_by(|(one, _), (other, _)| one.cmp(other));
    let conf = places.conf.clone();
    let local = within(move || LocalConf::read(&conf).ok()).await.flatten().unwrap_or_default();
    let cluster = match &facts.local.conf {
        ConfFile::Usable(outline) => outline.cluster.clone(),
        ConfFile::Missing | ConfFile::Broken { .. } => facts.local.hostname.clone(),
    };
    let files = vec![BundleFile::json("diagnosis.json", &diagnose(&facts, None), &local.mask)];
    let collector = format!("clustat {VERSION} on {}", facts.local.hostname);
    Bundle { cluster, collector, at_us, period, files, nodes }
}
