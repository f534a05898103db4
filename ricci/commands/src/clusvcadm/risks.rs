//! `clusvcadm --accept-risk` and `--reopen-risk`.

use management::health::{Observation, Records, health, risks_of_checks};
use model::control_socket::{Reply, SocketRequest};
use model::status::risks::{AcceptedRisk, DAYS_MAX, meant};

use super::options::Output;
use crate::cluster::client::ACCEPT_LIMIT;
use crate::cluster::request::{ConnectError, RequestError, ask_status, connect};
use crate::terminal::clock;
use crate::terminal::console::print;

const DAYS_DEFAULT: u64 = 30;
const DAY_MS: u64 = 24 * 3600 * 1000;

/// The options, as they were typed.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RiskOptions {
    /// The key of the problem, and whether it is accepted or reopened.
    pub(super) risk: Option<(String, bool)>,
    pub(super) reason: String,
    pub(super) days: Option<String>,
}

pub(super) fn run(RiskOptions { risk, reason, days }: RiskOptions, output: Output) -> Result<u8, RequestError> {
    let fail = |text: &str| RequestError(format!("clusvcadm: {text}"));
    let (key, accepts) = risk.ok_or_else(|| fail("--reason and --days require --accept-risk"))?;
    let days =
        days.map_or(Some(DAYS_DEFAULT), |days| days.trim().parse().ok()).filter(|it| (1..=DAYS_MAX).contains(it));
    let days = days.ok_or_else(|| fail(&format!("--days requires a number from 1 to {DAYS_MAX}")))?;
    if accepts && reason.trim().is_empty() {
        return Err(fail("--accept-risk requires --reason TEXT"));
    }
    let denied = || fail("Permission denied; run this command as root");
    let mut client = connect().map_err(|error| match error {
        ConnectError::Forbidden => denied(),
        ConnectError::Other(failed) => failed,
    })?;
    let status = ask_status(&mut client)?;
    let now = clock::now();
    let key = key.trim().to_owned();
    let problems = health(&Observation::Live(&status), &[], &Records::of_members(&status), now).problems;
    let open = problems.iter().filter(|it| accepts && it.kind.can_be_accepted()).map(|it| &it.key);
    let accepted = status.evidence.iter().flat_map(|it| &it.accepted).map(|it| &it.key);
    let of_checks = if accepts { risks_of_checks(&status) } else { Vec::new() };
    let mut keys = meant(&key, accepted.chain(open).chain(&of_checks));
    if keys.is_empty() {
        return Err(fail(&format!("unknown risk '{key}'; use the line \"Risk\" of: clustat --ready")));
    }
    // What an earlier release has accepted is not renewed with its wider scope.
    if accepts && keys.len() > 1 {
        keys.remove(&key);
    }
    let until = now.plus_ms(if accepts { days * DAY_MS } else { 0 });
    let risk = AcceptedRisk { key, by: crate::operator(), reason: reason.trim().to_owned(), until };
    for change in keys.into_iter().flat_map(|key| AcceptedRisk { key, ..risk.clone() }.changes(now)) {
        match client
            .ask(&SocketRequest::SetAttribute { change }, ACCEPT_LIMIT)
            .map_err(|error| fail(&model::chain(&error)))?
        {
            Reply::Done => {}
            Reply::Error { text } => return Err(fail(&text)),
            _ => return Err(denied()),
        }
    }
    match output {
        Output::Text => {
            print(&format!("{} risk {}...Success\n", if accepts { "Accepting" } else { "Reopening" }, risk.key))
        }
        Output::Json => print(&format!("{:#}\n", serde_json::json!(risk))),
        Output::Nothing => {}
    }
    Ok(0)
}
