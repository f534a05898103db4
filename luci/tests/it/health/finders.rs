//! Each fault has one finder (decisions.md#each-fault-has-one-finder). The test reads which code creates it.

use std::collections::BTreeSet;

use management::health::checks::Check;
use model::status::{CheckCode, Prober};

use crate::support::sources::{files, root};

const ALARMS: &str = "alarms";
const LUCI: &str = "luci";

/// The finder to which a source file belongs; the first match counts. `None`: it only passes results on, or shows them.
const FINDERS: [(&str, Option<&str>); 17] = [
    ("shared/management/src/health/checks/members.rs", None),
    ("shared/management/src/health/checks/", Some(LUCI)),
    ("shared/management/src/health/diagnosis/latent.rs", Some("Hazards")),
    ("shared/management/src/health/diagnosis/network.rs", Some("Hazards")),
    ("shared/management/src/health/fence_hazards.rs", Some("Hazards")),
    ("shared/management/src/health/local_data.rs", Some("Hazards")),
    ("shared/management/src/health/slow_devices.rs", Some("FenceQuery")),
    ("shared/management/src/health/survives.rs", Some("Trial")),
    ("shared/management/", None),
    ("ricci/rgmanager/src/readiness/", Some("Trial")),
    ("ricci/rgmanager/src/daemon/driver/evidence.rs", Some("Trial")),
    ("ricci/rgmanager/", Some(ALARMS)),
    ("ricci/node/", Some(ALARMS)),
    ("engine/", Some(ALARMS)),
    ("ricci/commands/", Some("clustat")),
    ("ricci/src/", Some("ricci")),
    ("luci/", Some(LUCI)),
];

/// The finder and the code of each source file, without its tests.
fn sources() -> Vec<(&'static str, String)> {
    let folders = ["engine/src", "ricci", "shared/management/src", "luci/src", "luci/backend/src", "luci/views/src"];
    let read = |path: std::path::PathBuf| {
        let name = path.strip_prefix(root()).ok()?.to_str().filter(|name| !name.contains("tests"))?;
        let finder = FINDERS.iter().find(|(folder, _)| name.starts_with(folder))?.1?;
        Some((finder, std::fs::read_to_string(&path).ok()?.split("#[cfg(test)]").next()?.to_owned()))
    };
    folders.into_iter().flat_map(|folder| files(folder, "rs")).filter_map(read).collect()
}

/// The finders that use this variant for more than a comparison, in a file that makes such records.
fn creators(sources: &[(&'static str, String)], variant: &str, constructors: &[&str]) -> BTreeSet<&'static str> {
    let creates = |line: &str| {
        let is_named = line.split(variant).skip(1).any(|rest| !rest.starts_with(char::is_alphanumeric));
        is_named && !["==", "!=", "matches!", "const "].iter().any(|word| line.contains(word))
    };
    let makes_records = |code: &str| constructors.iter().any(|name| code.contains(name));
    sources
        .iter()
        .filter(|(_, code)| makes_records(code) && code.lines().any(creates))
        .map(|(finder, _)| *finder)
        .collect()
}

#[test]
fn each_fault_has_exactly_one_finder() {
    let sources = sources();
    let text = std::fs::read_to_string(root().join("shared/model/src/status/alarms.rs")).expect("the alarms");
    let kinds = text.split("pub enum AlarmKind {").nth(1).and_then(|rest| rest.split("\n}").next()).expect("the kinds");
    let kinds = Vec::from_iter(kinds.lines().map(str::trim).filter(|line| line.starts_with(char::is_uppercase)));
    assert!(kinds.len() > 20, "{kinds:?}");
    for kind in kinds {
        let found = creators(&sources, &format!("AlarmKind::{}", kind.trim_end_matches(',')), &["Alarm::new("]);
        assert_eq!(found.len(), 1, "{kind} {found:?}");
        assert!(!found.contains(LUCI) && !found.contains("clustat"), "{kind} {found:?}");
    }
    // `FenceEvidence::check` converts the answer of a device, and `Other` stands for the codes of other releases.
    for code in CheckCode::all().filter(|code| !matches!(code, CheckCode::FenceDevice | CheckCode::Other)) {
        let prober: Prober = code.row().prober;
        let found = creators(&sources, &format!("CheckCode::{code:?}"), &["Check", "Hazard"]);
        assert!(found.len() <= 1 && found.iter().all(|finder| *finder == format!("{prober:?}")), "{code:?} {found:?}");
    }
    for check in Check::ALL {
        let found = creators(&sources, &format!("Check::{check:?}"), &["fn about(", "Finding {"]);
        assert_eq!(Vec::from_iter(found), Vec::from_iter((check != Check::Links).then_some(LUCI)), "{check:?}");
    }
}
