//! The environment of agents that expect Pacemaker. It leads them to the stand-ins for its tools, also if Pacemaker is
//! installed.

use machine::process::SEARCH_PATH;

use crate::other_managers::STAND_INS;

/// With a later one, resource-agents 4.15 and 4.16 build a broken `crm_mon` call. `pgsqlms` needs more than 3.0.9.
const FEATURE_SET: &str = "3.0.14";

pub fn variables() -> Vec<(String, String)> {
    vec![
        ("HA_SBIN_DIR".to_owned(), STAND_INS.to_owned()),
        ("PATH".to_owned(), format!("{STAND_INS}:{SEARCH_PATH}")),
        // The agents' library gives this shell a command with process substitution.
        ("SHELL".to_owned(), "/bin/bash".to_owned()),
        ("OCF_RESKEY_crm_feature_set".to_owned(), FEATURE_SET.to_owned()),
    ]
}

/// A meta attribute, as agents receive it.
pub fn meta(name: &str, value: impl ToString) -> (String, String) {
    (format!("OCF_RESKEY_CRM_meta_{name}"), value.to_string())
}

/// The meta attributes of a promotable clone, under their old and new names.
pub fn clone_variables((copies, primaries): (usize, usize)) -> Vec<(String, String)> {
    let counts = [
        ("clone_max", copies),
        ("clone_node_max", 1),
        ("master_max", primaries),
        ("master_node_max", 1),
        ("promoted_max", primaries),
        ("promoted_node_max", 1),
    ];
    let switches = [("promotable", true), ("notify", true), ("globally_unique", false)];
    counts.map(|(name, count)| meta(name, count)).into_iter().chain(switches.map(|(name, on)| meta(name, on))).collect()
}
