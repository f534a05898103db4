//! A short run of random faults; `cargo xtask chaos` does longer ones.

#![expect(clippy::print_stderr, reason = "the output helps to diagnose a failure")]

use std::time::Duration;

use lab::chaos::without_fencing::Faults;
use lab::cluster::Fencing;

const SEED: u64 = 1;

#[test]
fn random_faults_cause_no_double_holder_and_services_recover() {
    let report = lab::chaos::run(SEED, Duration::from_secs(120), Fencing::Device, |line| eprintln!("{line}")).unwrap();
    assert!(report.total() > 0, "{report:?}");
}

#[test]
fn pulled_plugs_cause_no_double_holder_with_watchdogs() {
    let report = lab::chaos::run(SEED, Duration::from_secs(180), Fencing::Both, |line| eprintln!("{line}")).unwrap();
    assert!(report.faults.keys().any(|kind| kind.contains("plug") || kind.contains("BMC")), "{report:?}");
}

#[test]
fn fifty_faults_without_fencing_leave_one_holder_and_never_mount_the_disk_twice() {
    let report =
        lab::chaos::without_fencing::run(SEED, Faults::All, |rounds| rounds < 50, |line| eprintln!("{line}")).unwrap();
    assert!(["split", "pause", "pulled plug"].iter().all(|kind| report.faults.contains_key(kind)), "{report:?}");
}

#[test]
fn fifty_faults_of_half_broken_ports_leave_one_holder_and_the_clients_served() {
    let say = |line: &str| eprintln!("{line}");
    let report = lab::chaos::without_fencing::run(SEED, Faults::HalfBroken, |rounds| rounds < 50, say).unwrap();
    assert!(["deaf port", "mute port", "heavy loss"].iter().all(|kind| report.faults.contains_key(kind)), "{report:?}");
}
