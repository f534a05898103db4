//! `clustat --problems`: the problems in the status, as the console lists them. The console also has the results of its
//! checks and fencing tests.

use management::judgement::health::{Health, Observation, Problem, Records, Severity, health};

use super::facts;
use crate::clock::{self, Zone};
use crate::console::{complain, print};

const EXIT_UNKNOWN: u8 = 255;

/// Returns the exit code: 0 without problems, 1 with warnings only, 2 with errors.
pub(super) fn show(json: bool) -> u8 {
    // Must come before the first query, which can leave a thread behind.
    let zone = Zone::local();
    match read().and_then(|health| Ok((render(&health, zone, json)?, health.severity()))) {
        Ok((text, severity)) => {
            print(&format!("{text}\n"));
            match severity {
                None => 0,
                Some(Severity::Warning) => 1,
                Some(Severity::Error) => 2,
            }
        }
        Err(text) => {
            complain(&format!("clustat: {text}"));
            EXIT_UNKNOWN
        }
    }
}

fn read() -> Result<Health, String> {
    let facts = facts::gather().map_err(|problem| problem.text)?;
    if let Some(gap) = facts.gap {
        return Err(gap);
    }
    Ok(health(&Observation::Live(&facts.status), &[], &Records::default(), clock::now()))
}

fn render(health: &Health, zone: Zone, json: bool) -> Result<String, String> {
    if json {
        let text = serde_json::to_string_pretty(&health.problems);
        return text.map_err(|error| format!("cannot create JSON output: {error}"));
    }
    if health.problems.is_empty() {
        return Ok(format!("No problems. {}", health.headline));
    }
    Ok(health.problems.iter().map(|problem| block(problem, zone)).collect::<Vec<_>>().join("\n\n"))
}

fn block(problem: &Problem, zone: Zone) -> String {
    let services: Vec<&str> = problem.services.iter().map(|service| service.as_str()).collect();
    let fields = [
        ("Services", Some(services.join(", ")).filter(|names| !names.is_empty())),
        ("Cause", problem.cause.as_ref().map(ToString::to_string)),
        ("Since", problem.since.map(|since| zone.ctime(since))),
        ("Next", problem.next.as_ref().map(ToString::to_string)),
        ("What to do", problem.advice.as_ref().map(ToString::to_string)),
    ];
    let word = if problem.severity == Severity::Error { "Error" } else { "Warning" };
    let lines = fields.into_iter().filter_map(|(name, value)| Some(format!("  {name:<12} : {}", value?)));
    std::iter::once(format!("{word}: {}", problem.summary)).chain(lines).collect::<Vec<_>>().join("\n")
}
