//! Short random runs, and tests that the simulator detects violations.

use clap::ValueEnum as _;
use sim::databases::Shortcut;
use sim::laws;
use sim::random::{Options, Verdict, run_seed};
use sim::rogue::Rogue;

fn first_violation(seeds: std::ops::Range<u64>, options: Options) -> Option<Verdict> {
    seeds.map(|seed| run_seed(seed, options)).find(|verdict| verdict.violation.is_some())
}

fn describe(verdict: &Verdict) -> String {
    let violation = verdict.violation.as_deref().unwrap_or_default();
    format!("seed {}, step {}: {violation}; look at it: sim --seed {0} --trace", verdict.seed, verdict.steps)
}

#[test]
fn cluster_survives_random_faults() {
    if let Some(verdict) = first_violation(0..200, Options::default()) {
        panic!("{}", describe(&verdict));
    }
}

/// A migrating guest satisfies dependencies, and the explanations of its dependents agree.
#[test]
fn explanation_matches_decision_for_dependent_of_migrating_guest() {
    let verdict = run_seed(8137, Options::default());
    assert!(verdict.violation.is_none(), "{}", describe(&verdict));
}

/// Where a service is exclusive, a migration waits for a start that has just been decided.
#[test]
fn a_migration_that_waits_for_a_start_is_not_forgotten() {
    let verdict = run_seed(3940, Options::default());
    assert!(verdict.violation.is_none(), "{}", describe(&verdict));
}

fn assert_passes_with_targets(seed: u64) {
    let verdict = run_seed(seed, Options { targets: true, ..Options::default() });
    assert!(verdict.violation.is_none(), "{}; with --targets", describe(&verdict));
}

#[test]
fn service_does_not_stop_for_a_node_where_an_exclusive_service_is_about_to_start() {
    assert_passes_with_targets(4464);
}

#[test]
fn daemon_restarts_after_a_failed_migration() {
    assert_passes_with_targets(8403);
}

#[test]
fn preferred_node_is_not_skipped_before_it_has_reported_its_targets() {
    assert_passes_with_targets(8422);
}

#[test]
fn timed_move_updates_the_services_that_wait_for_the_same_node() {
    assert_passes_with_targets(10804);
}

#[test]
fn frozen_service_that_was_removed_and_failed_to_stop_can_be_disabled() {
    assert_passes_with_targets(17040);
}

#[test]
fn stopped_parts_are_reported_when_a_new_configuration_changes_them() {
    assert_passes_with_targets(22952);
}

#[test]
fn prepared_move_keeps_its_destination() {
    assert_passes_with_targets(39636);
}

#[test]
fn restart_is_announced_again_after_a_lost_partition() {
    assert_passes_with_targets(38620);
}

#[test]
fn prepared_node_does_not_override_the_domain_after_a_failure() {
    assert_passes_with_targets(98_971);
}

#[test]
fn a_seed_runs_the_same_every_time() {
    for seed in 0..20 {
        let (first, second) = (run_seed(seed, Options::default()), run_seed(seed, Options::default()));
        assert_eq!((first.fingerprint, first.steps), (second.fingerprint, second.steps), "seed {seed}");
    }
}

#[test]
fn faulty_member_is_harmless_under_the_complete_law() {
    let options = Options { rogue: Some(Rogue(None)), ..Options::default() };
    if let Some(verdict) = first_violation(0..100, options) {
        panic!("{}", describe(&verdict));
    }
}

#[test]
fn disabled_rule_of_the_law_is_detected() {
    for rule in 1..=7 {
        let law = laws::broken(rule).unwrap();
        let options = Options { law, rogue: Some(Rogue(u8::try_from(rule).ok())), ..Options::default() };
        assert!(first_violation(0..1000, options).is_some(), "rule {rule} can be taken out and nobody notices");
    }
}

#[test]
fn false_fence_success_is_harmless_with_require_witness() {
    let believed = Options { lying_fences: true, ..Options::default() };
    assert!(first_violation(0..1000, believed).is_some(), "no seed has met a lie; this test shows nothing");
    if let Some(verdict) = first_violation(0..300, Options { require_witness: true, ..believed }) {
        panic!("{}; with --lying-fences --require-witness", describe(&verdict));
    }
}

/// Also checks that services move only to better nodes, and no more often than allowed.
#[test]
fn cluster_survives_flapping_connectivity_targets() {
    if let Some(verdict) = first_violation(0..300, Options { targets: true, ..Options::default() }) {
        panic!("{}; with --targets", describe(&verdict));
    }
}

/// Only one node has an address, even while the rest of its service runs on two.
#[test]
fn cluster_survives_overlapping_moves() {
    if let Some(verdict) = first_violation(0..300, Options { moves: true, ..Options::default() }) {
        panic!("{}; with --moves", describe(&verdict));
    }
}

#[test]
fn request_for_a_removed_service_gets_an_outcome() {
    let verdict = run_seed(771_239_815, Options::default());
    assert!(verdict.violation.is_none(), "{}", describe(&verdict));
}

#[test]
fn cluster_survives_random_faults_with_copies_on_every_node() {
    if let Some(verdict) = first_violation(0..200, Options { copies: true, ..Options::default() }) {
        panic!("{}; with --copies", describe(&verdict));
    }
}

#[test]
fn cluster_survives_random_faults_with_copies_that_need_copies() {
    if let Some(verdict) = first_violation(0..100, Options { copies: true, stacked: true, ..Options::default() }) {
        panic!("{}; with --copies --stacked", describe(&verdict));
    }
}

#[test]
fn copy_that_stops_before_its_users_is_detected() {
    let found = first_violation(0..200, Options { copies: true, hides_needs: true, ..Options::default() });
    let violation = found.and_then(|verdict| verdict.violation).unwrap_or_default();
    assert!(violation.contains("stops its copy of service:store while"), "{violation}");
}

#[test]
fn postponed_start_ends_at_once_when_its_last_node_is_taken() {
    let verdict = run_seed(9908, Options { rules: true, ..Options::default() });
    assert!(verdict.violation.is_none(), "{}; with --rules", describe(&verdict));
}

/// 156: a ready resource no longer needs the copy. 426: a new configuration arrives during a stop request.
#[test]
fn copies_stop_although_the_configuration_changes() {
    for seed in [156, 426] {
        let verdict = run_seed(seed, Options { copies: true, ..Options::default() });
        assert!(verdict.violation.is_none(), "{}; with --copies", describe(&verdict));
    }
}

#[test]
fn cluster_survives_random_faults_with_watchdogs_and_drifting_clocks() {
    if let Some(verdict) = first_violation(0..40, Options { watchdogs: true, ..Options::default() }) {
        panic!("{}; with --watchdogs", describe(&verdict));
    }
}

#[test]
fn too_short_wait_for_a_watchdog_is_detected() {
    let found = first_violation(0..100, Options { watchdogs: true, watchdogs_late_ms: 12_000, ..Options::default() });
    let violation = found.and_then(|verdict| verdict.violation).unwrap_or_default();
    assert!(violation.contains("its watchdog has not reset it"), "{violation}");
}

#[test]
fn databases_lose_no_acknowledged_commit() {
    if let Some(verdict) = first_violation(0..100, Options { databases: true, ..Options::default() }) {
        panic!("{}; with --databases", describe(&verdict));
    }
}

/// The search begins at a seed that is known to show the loss, and continues if a change has altered that run.
#[test]
fn every_shortcut_of_the_database_protocol_loses_a_commit() {
    for &shortcut in Shortcut::value_variants() {
        let options = Options { databases: true, shortcut: Some(shortcut), ..Options::default() };
        let known = match shortcut {
            Shortcut::AcceptFirst => 89,
            Shortcut::NoBarrier => 53,
            Shortcut::SomeWitnesses => 61,
            Shortcut::NoTimeline => 4,
            Shortcut::WipedWitness => 26,
            Shortcut::TrustDisks => 18,
            Shortcut::TrustStrays => 4,
        };
        let mut violations = (known..1_000).filter_map(|seed| run_seed(seed, options).violation);
        assert!(violations.any(|violation| violation.contains("is promoted without")), "{shortcut:?} is not detected");
    }
}

#[test]
fn random_placement_rules_are_never_broken() {
    if let Some(verdict) = first_violation(0..120, Options { rules: true, ..Options::default() }) {
        panic!("{}; with --rules", describe(&verdict));
    }
}

/// 936: two services of a `<together>` are on their way to different nodes. 5808: an exclusive service evicts
/// one that it starts after.
#[test]
fn seeds_that_once_broke_a_placement_rule_pass() {
    for seed in [584, 936, 5808] {
        let verdict = run_seed(seed, Options { rules: true, ..Options::default() });
        assert!(verdict.violation.is_none(), "{}; with --rules", describe(&verdict));
    }
}

#[test]
fn promotable_resource_never_has_two_primaries() {
    if let Some(verdict) = first_violation(0..200, Options { promotions: true, ..Options::default() }) {
        panic!("{}; with --promotions", describe(&verdict));
    }
}
