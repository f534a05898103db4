//! Audits what luci and `clustat` say about the web server: a client on another host notes each of its outages, and a
//! webhook keeps each message. Needs the parts `console` and `template`.

use std::net::{IpAddr, SocketAddrV4};
use std::time::{Duration, SystemTime};

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};

use super::audits::Audit;
use super::clients::Service;
use super::play::Run;
use super::site::{ResolvedOperation, Site, items};
use crate::{BmcMode, Endpoint, HttpPoller, epoch_s, host_name, wait_for};

/// Shorter outages need no record, and the recorded times may differ by this much.
const TOLERANCE_MS: i64 = 2_000;
/// luci holds the first message of an incident back for 20 s.
const MESSAGE_AFTER_MS: i64 = 25_000;
const WEB: &str = "service:web";

const ADD_CHANNEL: &str = r#"touch messages; systemd-run --unit channel python3 /root/channel.py
    call POST notifications '{"name":"ops","severity":"error",
        "target":{"kind":"webhook","url":"http://127.0.0.1:8099/","format":"json"}}'"#;

/// In milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Span {
    from: i64,
    until: i64,
}

impl Span {
    fn of(value: &Value, from: &str, until: &str) -> Option<Self> {
        Some(Self { from: value[from].as_i64()?, until: value[until].as_i64().unwrap_or(i64::MAX) })
    }

    fn overlaps(self, other: Self) -> bool {
        self.from < other.until && other.from < self.until
    }

    fn ms(self) -> i64 {
        self.until - self.from
    }
}

/// An outage in an incident.
#[derive(Debug, Clone, Copy)]
struct RecordedOutage {
    span: Span,
    /// The latest beginning, if the incident states a range.
    began_by: i64,
}

/// What luci says.
#[derive(Debug, Default)]
struct Records {
    outages: Vec<RecordedOutage>,
    /// The downtimes that are planned or unknown.
    excused: Vec<Span>,
    messages: Vec<Value>,
}

/// The client, and what it has not been compared with yet.
pub(super) struct Witness {
    client: HttpPoller,
    since: i64,
    /// When faults have struck.
    pub(super) faults: Vec<i64>,
}

pub(super) fn ms(at: SystemTime) -> i64 {
    (epoch_s(at) * 1000.0) as i64
}

impl Witness {
    pub(super) fn start(site: &Site) -> Result<Self> {
        let program = format!("cat >channel.py <<'END'\n{}END\n{ADD_CHANNEL}", include_str!("channel.py"));
        let done = site.administer(Endpoint::Luci, &program)?;
        ensure!(done.ok(), "cannot add the channel: {}", done.stdout);
        let IpAddr::V4(address) = Service::Web.address() else { bail!("the web server has no IPv4 address") };
        let client = site.lab.poll_http_one_by_one(SocketAddrV4::new(address, 80), "/", Duration::from_millis(300))?;
        Ok(Self { client, since: ms(SystemTime::now()), faults: Vec::new() })
    }

    /// The times between two answers.
    fn gaps(&self) -> Vec<Span> {
        let answered = self.client.answers().into_iter().filter(|answer| answer.ok()).map(|answer| ms(answer.ended));
        let answered = Vec::from_iter(answered.filter(|at| *at >= self.since));
        let gaps = answered.array_windows().map(|&[from, until]| Span { from, until });
        gaps.filter(|gap| gap.ms() > TOLERANCE_MS / 4).collect()
    }
}

fn read_records(site: &Site, since: i64) -> Option<Records> {
    let ask = |route: &str| {
        let done =
            site.administer(Endpoint::Luci, &format!("call GET clusters/lab/{route}; echo \"$response\"")).ok()?;
        serde_json::from_str::<Value>(&done.stdout).ok()
    };
    let mut records = Records::default();
    for incident in items(&ask("incidents")?) {
        let began_by = items(&incident["losses"]).filter_map(|loss| loss["began_by"].as_i64()).max();
        let own = items(&incident["outages"]).filter(|outage| outage["service"] == WEB);
        let spans = own.filter_map(|outage| Span::of(outage, "from", "until")).filter(|span| span.until > since);
        records.outages.extend(spans.map(|span| RecordedOutage { span, began_by: began_by.unwrap_or(span.from) }));
    }
    let availability = ask("availability?days=2")?;
    let excused = items(&availability["downtimes"]).filter(|downtime| downtime["kind"] != "unplanned");
    records.excused = excused.filter_map(|downtime| Span::of(downtime, "from_at", "until_at")).collect();
    let lines = site.lab.sh(Endpoint::Luci, "cat /root/messages").ok()?.stdout;
    records.messages = lines.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    Some(records)
}

/// The first thing in which the records differ from what the client has seen.
fn untruth(gaps: &[Span], faults: &[i64], records: &Records) -> Option<String> {
    for &gap in gaps.iter().filter(|gap| gap.ms() > TOLERANCE_MS) {
        let outages = Vec::from_iter(records.outages.iter().filter(|outage| outage.span.overlaps(gap)));
        let excused = Vec::from_iter(records.excused.iter().filter(|span| span.overlaps(gap)));
        if outages.is_empty() {
            let is_of_fault = faults.iter().any(|at| (at - gap.from).abs() <= TOLERANCE_MS);
            if is_of_fault || excused.is_empty() {
                return Some(format!("the outage {gap:?} of {} ms has no incident", gap.ms()));
            }
            continue;
        }
        let begins = |from: i64, by: i64| (from - TOLERANCE_MS..=by + TOLERANCE_MS).contains(&gap.from);
        let ends = |span: &Span| span.until.abs_diff(gap.until) <= TOLERANCE_MS.unsigned_abs();
        let has_begin = outages.iter().any(|it| begins(it.span.from, it.began_by))
            || excused.iter().any(|span| span.from <= gap.from + TOLERANCE_MS);
        if !has_begin || !(outages.iter().any(|it| ends(&it.span)) || excused.iter().any(|span| ends(span))) {
            return Some(format!("the outage {gap:?} is recorded as {outages:?}"));
        }
    }
    for outage in records.outages.iter().filter(|outage| outage.span.ms() > TOLERANCE_MS) {
        if !gaps.iter().any(|gap| gap.overlaps(outage.span)) {
            return Some(format!("the client was served during {outage:?}"));
        }
        let tells = |message: &Value| {
            message["at"].as_i64() >= Some(outage.span.from)
                && message["text"].as_str().is_some_and(|it| it.contains("web"))
        };
        if outage.span.ms() > MESSAGE_AFTER_MS && !records.messages.iter().any(tells) {
            return Some(format!("no message tells of {outage:?}"));
        }
    }
    if !records.messages.is_sorted_by_key(|message| message["id"].as_i64()) {
        return Some("the messages have arrived out of order".to_owned());
    }
    let last = records.messages.last().filter(|message| message["kind"] == "begun")?;
    Some(format!("web is served, and the last message is: {}", last["title"]))
}

impl Run<'_> {
    /// After a repair.
    pub(super) fn audit_truth(&mut self) {
        let Some(witness) = self.witness.as_mut() else { return };
        let mut found = None;
        let mut gaps = Vec::new();
        // Messages are retried, and the end of an incident can be held back.
        let _ = wait_for("true records", self.site.patience, || {
            gaps = witness.gaps();
            found = match read_records(self.site, witness.since) {
                Some(records) => untruth(&gaps, &witness.faults, &records),
                None => Some("luci does not answer".to_owned()),
            };
            found.is_none().then_some(())
        });
        witness.since = ms(SystemTime::now());
        (self.say)(&format!("    # outages of web in ms: {:?}", Vec::from_iter(gaps.iter().map(|gap| gap.ms()))));
        found.into_iter().for_each(|text| self.report(Audit::Truth, text));
    }

    /// Whether *What if* promises that the web server survives this power cut. *Will it survive?* must agree.
    pub(super) fn is_recovery_predicted(&mut self, placed: &ResolvedOperation) -> bool {
        let site = self.site;
        if self.witness.is_none() || placed.operation.step.name != "power-off" || !self.is_steady() {
            return false;
        }
        let node = host_name(placed.node);
        let hosts = site.lab.state().map(|state| state.hosts).unwrap_or_default();
        let is_silent = hosts.iter().any(|host| host.host == placed.node && host.bmc == BmcMode::Silent);
        site.any_clustat(&["--ready", "--try"]);
        // A device counts as silent after two queries.
        let is_known = |status: &Value| {
            items(&status["evidence"]["fencing"]).any(|it| it["node"] == *node && it["state"] == "silent")
        };
        let _ =
            wait_for("the silence", site.patience, || site.any_clustat(&[]).filter(|it| !is_silent || is_known(it)));
        let Some((course, survival)) =
            site.any_clustat(&["--what-if-lost", &node]).zip(site.any_clustat(&["--survival"]))
        else {
            return false;
        };
        let recovers = items(&course["changes"]).all(|change| change["service"] != WEB || change["to"][0] == "started");
        let is_weak = |point: &Value| {
            point["failure"] == json!({"kind": "node", "node": node}) && items(&point["services"]).any(|it| it == WEB)
        };
        (self.say)(&format!("    # predicted: web {}", if recovers { "recovers" } else { "stays down" }));
        if recovers == items(&survival["weak_points"]).any(is_weak) {
            self.report(Audit::Prediction, format!("--what-if-lost and --survival disagree: {course}\n{survival}"));
        }
        recovers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_must_match_the_client() {
        let gap = Span { from: 10_000, until: 50_000 };
        let recorded = |from, began_by, until| vec![RecordedOutage { span: Span { from, until }, began_by }];
        let message = |id: i64, kind: &str| json!({"id": id, "kind": kind, "at": 60_000, "text": "web", "title": "t"});
        let over = vec![message(1, "over")];
        for (outages, messages, expected) in [
            (recorded(9_000, 9_000, 51_000), over.clone(), ""),
            (recorded(3_000, 30_000, 51_000), over.clone(), ""),
            (recorded(3_000, 3_000, 51_000), over.clone(), "is recorded as"),
            (recorded(9_000, 9_000, 55_000), over.clone(), "is recorded as"),
            (Vec::new(), over.clone(), "has no incident"),
            ([recorded(9_000, 9_000, 51_000), recorded(60_000, 60_000, 65_000)].concat(), over, "was served"),
            (recorded(9_000, 9_000, 51_000), Vec::new(), "no message"),
            (recorded(9_000, 9_000, 51_000), vec![message(2, "over"), message(1, "begun")], "out of order"),
            (recorded(9_000, 9_000, 51_000), vec![message(1, "begun")], "last message"),
        ] {
            let found =
                untruth(&[gap], &[10_000], &Records { outages, excused: Vec::new(), messages }).unwrap_or_default();
            assert!(found.contains(expected) && found.is_empty() == expected.is_empty(), "{found}");
        }
        let planned = Records { excused: vec![gap], ..Records::default() };
        assert!(untruth(&[gap], &[], &planned).is_none() && untruth(&[gap], &[10_000], &planned).is_some());
    }
}
