//! A short run of random faults; `cargo xtask chaos` does longer ones.

#![expect(clippy::print_stderr, reason = "what happened is shown when the test fails")]

use std::time::Duration;

const SEED: u64 = 1;

#[test]
fn random_faults_cause_no_double_holder_and_services_recover() {
    let report = lab::chaos::run(SEED, Duration::from_secs(120), |line| eprintln!("{line}")).unwrap();
    assert!(report.total() > 0, "{report:?}");
}
