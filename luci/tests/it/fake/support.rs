//! Hardware, usage, logs and bundle parts of the fake nodes. Their journal has the cluster's events and the lines that a test
//! adds; the product's own code selects and masks them.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use management::formats::masking::Mask;
use management::formats::period::Period;
use management::setup::guests::{Guest, GuestList, GuestQuery};
use management::wire::api::{FenceHardware, FileSystem, RunningTimes, path};
use management::wire::bundle::{BundleFile, BundlePart};
use management::wire::logs::{JournalRecord, LINES_MAX, LogEntry, LogLevel, LogQuery, NodeLog, Selection};
use management::wire::usage::{LinkLatency, Load, NodeUsage};
use model::conf::load_view;
use model::status::FactSeverity;

use super::{NodeState, Server, World, no_path};

pub(super) fn routes() -> Router<Server> {
    Router::new()
        .route(path::FENCE_HARDWARE, get(fence_hardware))
        .route(path::FENCE_GUESTS, post(guests))
        .route(path::COROSYNC_TIMES, get(times))
        .route(path::USAGE, get(usage))
        .route(path::LOGS, post(logs))
        .route(path::BUNDLE, post(bundle))
}

/// node3 has no watchdog, and cannot read its board.
async fn fence_hardware(State(server): State<Server>) -> Json<FenceHardware> {
    let has_both = server.name != "node3";
    Json(FenceHardware {
        board: has_both.then(|| server.name.replace("node", "192.0.2.")),
        has_watchdog: has_both,
        ..FenceHardware::default()
    })
}

/// A hypervisor with a self-signed certificate, whose login cannot stop the fourth guest. The HA manager has the fifth.
async fn guests(Json(query): Json<GuestQuery>) -> Json<GuestList> {
    let pin = format!("sha256//{}=", "k".repeat(43));
    if query.attributes.get("ssl_pin") != Some(&pin) {
        return Json(GuestList {
            guests: Vec::new(),
            problem: Some(model::sentence!("the certificate is not trusted")),
            certificate: Some(management::setup::guests::DeviceCertificate { fingerprint: "AB:CD".into(), pin }),
        });
    }
    let guest = |n| Guest {
        plug: format!("10{n}"),
        name: format!("node{n}"),
        host: Some("pve1".into()),
        missing_right: (n == 4).then(|| "VM.PowerMgmt".into()),
        ha_resource: (n == 5).then(|| "vm:105".into()),
    };
    Json(GuestList { guests: (1..=5).map(guest).collect(), ..GuestList::default() })
}

async fn times(State(server): State<Server>) -> Json<RunningTimes> {
    let text = server.fake.change(|world| world.nodes[&server.name].conf.clone()).expect("a configuration");
    Json(RunningTimes { token_ms: load_view(&text).expect("valid").totem.token_ms })
}

/// A line of a unit in the journal.
pub fn line(at_ms: u64, unit: &str, level: LogLevel, text: &str) -> JournalRecord {
    let entry = LogEntry { at_us: at_ms * 1000, program: unit.to_owned(), level, text: text.to_owned() };
    JournalRecord { entry, unit: format!("{unit}.service"), cgroup: String::new() }
}

/// The figures of a node never change, so that they cause no live updates.
async fn usage(State(server): State<Server>) -> Response {
    let world = server.fake.world.lock().expect("lock");
    let node = &world.nodes[&server.name];
    if node.is_old {
        return no_path(path::USAGE);
    }
    let number = u64::from(server.name.chars().last().and_then(|last| last.to_digit(10)).unwrap_or(0));
    let conf = node.conf.as_deref().filter(|_| node.running).and_then(load_view);
    let others = conf.iter().flat_map(|conf| &conf.nodes).filter(|other| other.name.as_str() != server.name);
    let links = others.map(|other| {
        let connected = world.nodes.get(other.name.as_str()).is_some_and(|other| other.running && !other.hung);
        let latency_us = connected.then_some(200 + 100 * number + 10 * u64::from(other.id.0));
        LinkLatency { node_id: other.id, number: 0, connected, latency_us }
    });
    let rates = [40_000, 900_000, 2_000_000, 7_000_000].map(|rate| rate * number);
    let load = Load::from_values([90 * number + 100, 40 * number + 400, 500, rates[0], rates[1], rates[2], rates[3]]);
    let disk = FileSystem { paths: vec!["/".into()], size_bytes: 40 << 30, free_bytes: 20 << 30, read_only: false };
    Json(NodeUsage { load, processors: 8, memory_bytes: 32 << 30, disk, links: links.collect() }).into_response()
}

fn mask(node: &NodeState) -> Mask {
    let stored: Vec<String> = node.secrets.values().cloned().collect();
    Mask::of_conf(node.conf.as_deref().unwrap_or_default(), &stored)
}

fn read(world: &World, node: &NodeState, query: &LogQuery) -> NodeLog {
    let events = world.facts.iter().map(|fact| {
        let level = match fact.severity {
            FactSeverity::Info => LogLevel::Info,
            FactSeverity::Warning => LogLevel::Warning,
            FactSeverity::Error => LogLevel::Error,
        };
        line(fact.at.0, "rgmanager", level, &fact.text)
    });
    let mut journal: Vec<JournalRecord> = events.chain(node.journal.iter().cloned()).collect();
    journal.sort_by_key(|record| record.entry.at_us);
    let mut selection = Selection::new(query, node.conf.as_deref().and_then(load_view).as_ref(), mask(node));
    let _complete = journal.into_iter().rev().all(|record| selection.take(record));
    selection.finish()
}

async fn logs(State(server): State<Server>, Json(query): Json<LogQuery>) -> Response {
    let world = server.fake.world.lock().expect("lock");
    let node = &world.nodes[&server.name];
    if node.is_old { no_path(path::LOGS) } else { Json(read(&world, node, &query)).into_response() }
}

async fn bundle(State(server): State<Server>, Json(period): Json<Period>) -> Response {
    let world = server.fake.world.lock().expect("lock");
    let node = &world.nodes[&server.name];
    if node.is_old {
        return no_path(path::BUNDLE);
    }
    let mut files = vec![BundleFile::json("status.json", &world.status(&server.name), &mask(node))];
    files.extend(node.conf.as_deref().map(|text| BundleFile::new("cluster.conf", mask(node).hide_in_conf(text))));
    let log = read(&world, node, &LogQuery { period, lines: LINES_MAX, ..LogQuery::default() });
    Json(BundlePart { files, log, missing: Vec::new() }).into_response()
}
