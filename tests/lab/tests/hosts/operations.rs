//! Scripts of generated operations that are kept as tests; `cargo xtask chaos --operations` draws new ones.

#![expect(clippy::print_stdout, reason = "the output helps to diagnose a failure")]

use anyhow::{Result, ensure};
use lab::chaos::operations::play;

/// Another test runs beside this one.
const TOKEN_MS: u64 = 5000;

fn holds(script: &str) -> Result<()> {
    let findings = play(&script.parse()?, Some(TOKEN_MS), &|line| println!("{line}"))?.findings;
    findings.iter().for_each(|finding| println!("{}", finding.state));
    ensure!(findings.is_empty(), "{:?}: {}", findings[0].audit, findings[0].text);
    Ok(())
}

#[test]
fn web_server_passes_the_audits_of_a_move_a_late_retry_and_a_power_cut() -> Result<()> {
    holds(
        "cluster devices template
        create-web web owner 1
        relocate web standby 1
        rehearse web owner 1 INT=1500
        repair
        power-off web owner 1
        repair
        retry web owner 1
        repair",
    )
}

#[test]
fn settings_pass_the_audits_of_edits_a_late_retry_and_a_power_cut() -> Result<()> {
    holds(
        "cluster devices template
        create-web web owner 1
        sync-files web owner 1
        edit-settings web owner 2
        relocate web standby 1
        edit-standby web standby 3
        repair
        restore-files web owner 1
        sync-files web standby 1 INT=1500
        edit-settings web owner 4
        power-off web owner 1
        repair
        retry web owner 1
        repair",
    )
}

#[test]
fn cluster_without_fencing_passes_the_audits_of_a_split_a_rebuild_and_a_power_cut() -> Result<()> {
    holds(
        "cluster template without-fencing rebuild
        create-web web owner 1
        sync-files web owner 1
        edit-settings web owner 2
        isolate web owner 1
        repair
        rebuild-cluster web owner 1 INT=1500
        power-off web owner 1
        repair",
    )
}

#[test]
fn application_is_handed_back_and_added_again_after_a_power_cut() -> Result<()> {
    holds(
        "cluster devices application
        create-application shop owner 637
        power-off shop owner 1
        repair
        remove-application shop owner 1
        repair",
    )
}

#[test]
fn console_tells_of_a_blackout_with_and_without_luci() -> Result<()> {
    holds(
        "cluster devices console template
        create-console web owner 1
        create-web web owner 1
        power-off-all-and-one-on web standby 1
        wait web owner 200
        repair
        stop-luci web owner 1
        power-off-all web owner 1
        wait web owner 0
        repair",
    )
}

#[test]
fn prediction_knows_a_silent_board_and_a_broken_standby_and_late_messages_keep_their_order() -> Result<()> {
    holds(
        "cluster devices console template
        create-console web owner 1
        create-web web owner 1
        refuse-messages web owner 1
        silence-board web owner 1
        power-off web owner 1
        wait web owner 600
        repair
        mask-unit web standby 1
        power-off web owner 1
        repair",
    )
}
