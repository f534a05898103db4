//! A short run of random faults; `cargo xtask chaos` does longer ones.

#![expect(clippy::print_stderr, reason = "the output helps to diagnose a failure")]

use std::time::Duration;

const SEED: u64 = 1;

#[test]
fn random_faults_cause_no_double_holder_and_services_recover() {
    let report = lab::chaos::run(SEED, Duration::from_secs(120), |line| eprintln!("{line}")).unwrap();
    assert!(report.total() > 0, "{report:?}");
}
