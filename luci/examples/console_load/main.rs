//! Load test of one luci at a large site, with simulated clusters (real TLS, loopback only) and open browsers. Measures
//! every page and the latency of events, then repeats while one cluster's nodes hang. Started by
//! `cargo xtask bench console`. Bounded in count and time; leaves nothing behind.

#![expect(clippy::print_stdout, reason = "prints the results")]

mod browsers;
mod cluster;
#[path = "../../tests/it/fake/mod.rs"]
mod fake;
mod history;
mod report;
mod stage;

use std::time::Duration;

use anyhow::{Result, bail};
use clap::Parser;
use tokio::sync::mpsc;

use browsers::Marks;
use cluster::Size;
use report::{Sample, Table};
use stage::Stage;

/// Timeout of the whole measurement.
const LONGEST: Duration = Duration::from_secs(900);
/// Event interval; the total rate equals that of a continuous failover.
const EVENT_EVERY: Duration = Duration::from_millis(250);
/// Browsers that are opening their page at the same time.
const AT_ONCE: usize = 8;
/// How long to wait for the last event of a round to reach the browsers.
const LAST_EVENT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, Parser)]
#[command(name = "console_load", about = "Measures luci under the load of a large site")]
struct LoadOptions {
    #[arg(long, default_value_t = 50)]
    clusters: usize,
    #[arg(long, default_value_t = 16)]
    nodes: usize,
    #[arg(long, default_value_t = 100)]
    services: usize,
    #[arg(long, default_value_t = 200)]
    browsers: usize,
    /// Events per round.
    #[arg(long, default_value_t = 200)]
    events: usize,
    /// How often each page is asked for, per round.
    #[arg(long, default_value_t = 100)]
    times: usize,
    /// Events that luci has stored before.
    #[arg(long, default_value_t = 0)]
    old_events: i64,
    /// Versions of a cluster.conf that luci has stored before.
    #[arg(long, default_value_t = 0)]
    old_versions: i64,
    /// Serve one simulated cluster until standard input ends: the one that is made to hang.
    #[arg(long, hide = true)]
    hanging: bool,
}

impl LoadOptions {
    fn size(self) -> Size {
        Size { nodes: self.nodes, services: self.services }
    }
}

fn main() -> Result<()> {
    let wanted = LoadOptions::parse();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        if wanted.hanging {
            return stage::serve_one(wanted.size()).await;
        }
        match tokio::time::timeout(LONGEST, measure(wanted)).await {
            Ok(result) => result,
            Err(_) => bail!("not done within {} s", LONGEST.as_secs()),
        }
    })
}

async fn measure(wanted: LoadOptions) -> Result<()> {
    println!(
        "{} clusters of {} nodes and {} services, {} open browsers",
        wanted.clusters, wanted.nodes, wanted.services, wanted.browsers
    );
    let stage = Box::pin(Stage::set(wanted)).await?;
    stage.wait_until_all_are_followed().await?;
    let idle = stage.memory()?;
    let marks = Marks::default();
    open_browsers(&stage, wanted, &marks).await?;
    let calm = round(&stage, wanted, &marks, 0).await?;
    stage.hang()?;
    stage.wait_until_one_is_lost().await?;
    let hung = round(&stage, wanted, &marks, wanted.events).await?;
    let memory = stage.memory()?;
    let table = Table { calm, hung, idle, memory, has_history: wanted.old_events > 0 };
    println!("{table}");
    stage.end().await?;
    if !table.holds() {
        println!("at least one figure misses its target");
    }
    Ok(())
}

/// All browsers have a cluster's page open, spread over the clusters. The first cluster is the one that will hang.
async fn open_browsers(stage: &Stage, wanted: LoadOptions, marks: &Marks) -> Result<()> {
    let (ready, mut begun) = mpsc::channel(wanted.browsers);
    let mut open = 0;
    for place in 0..wanted.browsers {
        // Real users do not all arrive at once.
        if place >= AT_ONCE {
            if begun.recv().await.is_none() {
                bail!("only {open} of {} browsers are open", wanted.browsers);
            }
            open += 1;
        }
        let browser = stage.browser(place)?;
        let path = format!("/clusters/{}", stage::cluster_name(place % wanted.clusters));
        let (marks, ready) = (marks.clone(), ready.clone());
        tokio::spawn(async move {
            if let Err(error) = browser.watch(path, marks, ready).await {
                println!("a browser closed: {error:#}");
            }
        });
    }
    drop(ready);
    while open < wanted.browsers {
        if begun.recv().await.is_none() {
            bail!("only {open} of {} browsers are open", wanted.browsers);
        }
        open += 1;
    }
    Ok(())
}

/// Sends events to all clusters but the first in turn, while reading all pages sequentially.
async fn round(stage: &Stage, wanted: LoadOptions, marks: &Marks, first_mark: usize) -> Result<Sample> {
    let cpu = stage.cpu()?;
    let began = std::time::Instant::now();
    let (pages, ()) = tokio::try_join!(stage.read_pages(wanted.times), send_events(stage, wanted, marks, first_mark))?;
    tokio::time::sleep(LAST_EVENT).await;
    let events = marks.take();
    let share = (stage.cpu()? - cpu).as_secs_f64() / began.elapsed().as_secs_f64();
    Ok(Sample { pages, events, events_wanted: stage::readers(wanted), share })
}

async fn send_events(stage: &Stage, wanted: LoadOptions, marks: &Marks, first: usize) -> Result<()> {
    let mut beat = tokio::time::interval(EVENT_EVERY);
    for number in first..first + wanted.events {
        beat.tick().await;
        let mark = format!("mark-{number}");
        marks.send(&mark);
        let cluster = 1 + number % (wanted.clusters - 1);
        stage.clusters[cluster - 1].move_service(number % wanted.services, &mark, wanted.size());
    }
    Ok(())
}
