//! `clustat --survival`: the failures after which a service would stay down. Changes nothing.

use std::time::Duration;

use model::control_socket::{Reply, SocketRequest};
use model::detection::forecast::slowest;
use model::status::legacy_texts::INVALID_REQUEST;
use model::survival::{Survival, SurvivalQuery, WeakPoint};

use crate::cluster::client::ask_once;
use crate::terminal::console::{complain, print};

/// Longer than rgmanager's own limit.
const LIMIT: Duration = Duration::from_secs(20);
const EXIT_UNKNOWN: u8 = 255;

/// Returns the exit code: 0 without weak points, 1 with.
pub(super) fn show(pairs: bool, json: bool) -> u8 {
    match ask(pairs).and_then(|survival| Ok((render(&survival, json)?, survival))) {
        Ok((text, survival)) => {
            print(&format!("{text}\n"));
            u8::from(!survival.weak_points.is_empty())
        }
        Err(text) => {
            complain(&format!("clustat: {text}"));
            EXIT_UNKNOWN
        }
    }
}

fn ask(pairs: bool) -> Result<Survival, String> {
    let ask = SocketRequest::Survival { query: SurvivalQuery { pairs, conf: None } };
    match ask_once(&ask, LIMIT).map_err(|error| model::chain(&error))? {
        Reply::Survival { survival } => match &survival.refused {
            Some(refusal) => Err(refusal.text.to_string()),
            None => Ok(*survival),
        },
        Reply::PermissionDenied => Err("Permission denied; run this command as root".into()),
        Reply::Error { text } if !text.starts_with(INVALID_REQUEST) => Err(text),
        _ => Err("rgmanager is older than this command; run: systemctl reload rgmanager".into()),
    }
}

fn render(survival: &Survival, json: bool) -> Result<String, String> {
    if json {
        return serde_json::to_string_pretty(survival).map_err(|error| format!("cannot create JSON output: {error}"));
    }
    let mut blocks: Vec<String> = survival.weak_points.iter().map(block).collect();
    if survival.single().next().is_none() {
        blocks.insert(0, format!("{}.", survival.headline()));
    }
    let survived: Vec<String> = survival.survived.iter().map(|fault| format!("\n  {}", fault.sentence())).collect();
    if survival.services > 0 && !survived.is_empty() {
        blocks.push(format!("{}:{}", survival.survived_heading(), survived.concat()));
    }
    let times = slowest(&survival.forecasts).into_iter().map(|one| {
        let how = one.recovery.as_ref().map(|recovery| format!(" ({})", recovery.how())).unwrap_or_default();
        format!("\n  {:<13}: {}{how}", one.failure.title().text(), one.time())
    });
    let times: String = times.collect();
    if !times.is_empty() {
        blocks.push(format!("If a node fails now, recovery begins after:{times}"));
    }
    Ok(blocks.join("\n\n"))
}

fn block(point: &WeakPoint) -> String {
    let services: Vec<&str> = point.services.iter().map(|service| service.as_str()).collect();
    format!(
        "{}\n  Services     : {}\n  Cause        : {}\n  What to do   : {}",
        point.summary(),
        services.join(", "),
        point.why(),
        point.remedy()
    )
}
