//! Collects this node's part of a support bundle, for `clustat --bundle` and for ricci. Every source has a time limit,
//! and one that fails is named in the part. Key files and the folder of secrets are never copied.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use management::formats::masking::Mask;
use management::formats::period::{Period, time_text};
use management::wire::bundle::{BundleFile, BundlePart};
use management::wire::logs::{LINES_MAX, LogQuery, Selection};
use model::control_socket::{Reply, SocketRequest};
use model::status::{Fact, StreamItem};
use node::corosync::{Value, query};

use crate::clustat::diagnosis::{LIMIT, NodePaths, examine, within};
use crate::cluster::client::Client;
use crate::cluster::logs::{self, LocalConf};

/// For each of two reads. ricci responds within 40 s.
const JOURNAL_LIMIT: Duration = Duration::from_secs(15);

type SourceResult = Result<String, String>;

/// Works whether or not corosync and rgmanager run.
pub async fn collect(places: &NodePaths, period: Period) -> BundlePart {
    let conf = places.conf.clone();
    let local = match limited(move || LocalConf::read(&conf).map_err(|error| model::chain(&error))).await {
        Ok(local) => local,
        Err(why) => {
            return BundlePart::failed(format!("nothing was collected, because secrets cannot be masked: {why}"));
        }
    };
    let selection = local.selection(&LogQuery { period, lines: LINES_MAX, ..LogQuery::default() });
    let socket = places.socket.clone();
    let corosync_conf = places.corosync_dir.join("corosync.conf");
    let (log, (mut facts, _), events, corosync_conf, runtime) = tokio::join!(
        logs::read(selection, JOURNAL_LIMIT),
        Box::pin(examine(places)),
        limited(move || events(&socket, period)),
        limited(move || std::fs::read_to_string(corosync_conf).map_err(|error| error.to_string())),
        corosync_runtime(),
    );
    let mut part = BundlePart::default();
    let mask = &local.mask;
    match local.masked_conf() {
        Some(text) => part.files.push(BundleFile::new("cluster.conf", text)),
        None => part.missing.push(format!("cluster.conf: {} does not exist", places.conf.display())),
    }
    match facts.status.take() {
        Some(status) => part.files.push(BundleFile::json("status.json", &status, mask)),
        None => part.missing.push("status.json: rgmanager does not respond".to_owned()),
    }
    part.files.push(BundleFile::json("system.json", &facts, mask));
    add(&mut part, "events.log", events, mask);
    add(&mut part, "corosync.conf", corosync_conf, mask);
    add(&mut part, "corosync-runtime.txt", runtime, mask);
    match log {
        Ok(log) => part.log = log,
        Err(error) => part.missing.push(format!("journal: {}", model::chain(&error))),
    }
    add_older_lines(&mut part, period, mask).await;
    part
}

/// A service that logs a lot must not displace the lines of the cluster software, so these have a limit of their own.
async fn add_older_lines(part: &mut BundlePart, period: Period, mask: &Mask) {
    let Some(older_us) = part.log.older_us else { return };
    let query =
        LogQuery { period: Period { until_us: Some(older_us), ..period }, lines: LINES_MAX, ..LogQuery::default() };
    if let Ok(older) = logs::read(Selection::of_daemons(&query, mask.clone()), JOURNAL_LIMIT).await {
        part.missing.push(format!(
            "journal: the lines of services and the kernel before {} exceed the limit",
            time_text(older_us)
        ));
        part.log.entries.extend(older.entries);
        part.log.older_us = older.older_us;
    }
}

fn add(part: &mut BundlePart, name: &str, collected: SourceResult, mask: &Mask) {
    match collected {
        Ok(text) => part.files.push(BundleFile::new(name, mask.hide(&text))),
        Err(why) => part.missing.push(format!("{name}: {why}")),
    }
}

async fn limited<T: Send + 'static>(work: impl FnOnce() -> Result<T, String> + Send + 'static) -> Result<T, String> {
    within(work).await.unwrap_or_else(|| Err(format!("no response within {} seconds", LIMIT.as_secs())))
}

/// The events of the period that rgmanager still has in memory. The journal has older ones.
fn events(socket: &Path, period: Period) -> SourceResult {
    let watch =
        Client::connect(socket, LIMIT).and_then(|mut client| client.ask(&SocketRequest::Watch { since: None }, LIMIT));
    let Reply::Stream { stream: StreamItem::Whole { facts, .. } } = watch.map_err(|error| error.to_string())? else {
        return Err("rgmanager sent no events".to_owned());
    };
    let at_us = |fact: &Fact| fact.at.0.saturating_mul(1000);
    let line = |fact: &Fact| {
        let reason = fact.reason.as_ref().map(|reason| format!(" ({})", reason.text())).unwrap_or_default();
        format!("{} {}{reason}\n", time_text(at_us(fact)), fact.text)
    };
    Ok(facts.iter().filter(|fact| period.contains(at_us(fact))).map(line).collect())
}

/// Members, timeouts and link statistics of the running corosync.
async fn corosync_runtime() -> SourceResult {
    let asked = tokio::try_join!(query::values("runtime.", LIMIT), query::statistics("stats.knet.node", LIMIT));
    let (values, statistics) = asked.map_err(|error| error.to_string())?;
    let mut text = String::new();
    for (key, value) in values.into_iter().chain(statistics) {
        let shown = match value {
            Value::Text(value) => Some(value),
            other => other.as_u64().map(|number| number.to_string()),
        };
        if let Some(shown) = shown {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{key} = {shown}");
        }
    }
    Ok(text)
}
