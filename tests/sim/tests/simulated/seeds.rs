//! A short run of the simulation, and tests that it detects violations.

use std::collections::BTreeSet;

use clap::ValueEnum as _;
use sim::checks::survival::FailureSample;
use sim::databases::Shortcut;
use sim::random::{Defect, FalseAssumption, Options, SeedResult, run_seed};
use sim::swarm::{FEATURES, Restriction, rows};

fn passing(seed: u64, options: &Options) -> SeedResult {
    let verdict = run_seed(seed, options);
    let with: String = options.restriction.with.iter().map(|name| format!(" --with {name}")).collect();
    assert_eq!(verdict.violation, None, "look at it: sim{with} --seed {seed} --trace");
    verdict
}

fn is_detected(options: &Options, seeds: std::ops::Range<u64>, text: &str) -> bool {
    seeds.filter_map(|seed| run_seed(seed, options).violation).any(|violation| violation.contains(text))
}

fn pairs() -> impl Iterator<Item = [&'static str; 2]> {
    (0..FEATURES.len()).flat_map(|at| FEATURES[..at].iter().map(move |other| [other.name, FEATURES[at].name]))
}

#[test]
fn seeds_draw_every_pair_of_features_and_faults_and_also_none_of_the_features() {
    let names = |seed| Restriction::default().draw(seed).iter().map(|row| row.name).collect();
    // A fault that needs two features meets the rarest others less than once in 5,000 seeds.
    let seeds: Vec<BTreeSet<&str>> = (0..30_000).map(names).collect();
    for (one, other) in rows().flat_map(|one| rows().map(|other| (one.name, other.name))) {
        assert!(seeds.iter().any(|drawn| drawn.contains(one) && drawn.contains(other)), "{one} never meets {other}");
    }
    assert!(seeds.iter().any(|drawn| FEATURES.iter().all(|row| !drawn.contains(row.name))));
}

/// What the first seeds lack by chance must occur in seeds that are restricted to it.
#[test]
fn cluster_survives_while_every_fault_and_every_pair_of_features_takes_effect() {
    let mut seen: Vec<_> = (0..150).map(|seed| passing(seed, &Options::default()).effects).collect();
    // A voter replaces the quorum device, and needs this release on all members.
    let is_possible = |names: &[&str; 2]| ![["quorum-device", "voter"], ["voter", "older-members"]].contains(names);
    for names in pairs().filter(is_possible).chain(rows().map(|row| [row.name; 2])) {
        let has_both = |effects: &BTreeSet<&str>| names.iter().all(|name| effects.contains(name));
        if !seen.iter().any(has_both) {
            let found = (0..300).map(|seed| passing(seed, &Options::with(&names)).effects).find(has_both);
            seen.push(found.unwrap_or_else(|| panic!("{names:?} never take effect together")));
        }
    }
}

#[test]
fn restriction_changes_only_what_it_names() {
    let names = |restriction: &Restriction, seed| BTreeSet::from_iter(restriction.draw(seed).iter().map(|it| it.name));
    let restriction = Restriction { with: ["stacked"].into(), without: ["targets"].into(), only: false };
    for seed in 0..100 {
        let (free, restricted) = (names(&Restriction::default(), seed), names(&restriction, seed));
        assert!(restricted.contains("stacked") && restricted.contains("copies"));
        assert!(!restricted.contains("targets") && !restricted.contains("lost-target"));
        let may_differ = ["stacked", "copies", "copies-toggled", "targets", "lost-target"];
        assert!(free.symmetric_difference(&restricted).all(|name| may_differ.contains(name)), "seed {seed}");
    }
}

#[test]
fn a_seed_runs_the_same_every_time() {
    for seed in 0..20 {
        let first = run_seed(seed, &Options::default());
        let second = run_seed(seed, &Options { trace: true, ..Options::default() });
        assert_eq!((first.fingerprint, first.effects), (second.fingerprint, second.effects), "seed {seed}");
    }
}

#[test]
fn faulty_member_is_harmless_under_the_complete_law() {
    (0..40).for_each(|seed| drop(passing(seed, &Options::with(&["rogue-member"]))));
}

#[test]
fn disabled_rule_of_the_law_is_detected() {
    for rule in 1..=7 {
        let options = Options::default().plant(Defect::Law(rule));
        let intact = Options { defect: None, ..options.clone() };
        let is_due_to_it =
            |seed| run_seed(seed, &options).violation.is_some() && run_seed(seed, &intact).violation.is_none();
        assert!((0..1000).any(is_due_to_it), "rule {rule} can be taken out and nobody notices");
    }
}

#[test]
fn false_fence_success_is_harmless_only_with_require_witness() {
    let mut options = Options::with(&["lying-fences"]);
    (0..40).for_each(|seed| drop(passing(seed, &options)));
    options.restriction.without.insert("require-witness");
    assert!(is_detected(&options, 0..1000, "while it runs on"), "no seed has met a lie");
}

#[test]
fn copy_that_stops_before_its_users_is_detected() {
    assert!(is_detected(
        &Options::default().plant(Defect::HiddenNeeds),
        0..200,
        "stops its copy of service:store while"
    ));
}

#[test]
fn failover_of_a_disk_without_fencing_is_detected() {
    assert!(is_detected(&Options::default().plant(Defect::UnfencedDisks), 0..300, "while it runs on"));
}

#[test]
fn each_false_assumption_of_the_countdown_is_detected() {
    for assumption in [FalseAssumption::OpenWatchdog, FalseAssumption::LastToken, FalseAssumption::ShortVote] {
        let options = Options::default().plant(Defect::Countdown(assumption));
        assert!(is_detected(&options, 0..400, "its watchdog has not reset it"), "{assumption:?}");
    }
}

#[test]
fn too_short_wait_for_a_watchdog_is_detected() {
    let options = Options::default().plant(Defect::LateWatchdogs(12_000));
    assert!(is_detected(&options, 0..100, "its watchdog has not reset it"));
}

#[test]
fn prediction_that_ignores_a_stopped_hypervisor_is_detected() {
    let options = Options { failures: FailureSample::All, ..Options::default() }.plant(Defect::IgnoredQueries);
    let intact = Options { defect: None, ..options.clone() };
    let is_false_yes = |seed: &u64| is_detected(&options, *seed..seed + 1, "but was predicted to survive");
    let seed = (0..100).find(is_false_yes).expect("a seed stops the hypervisor's API");
    passing(seed, &intact);
}

/// In this seed, the hypervisor's method is disproved, and only the watchdog is left.
#[test]
fn prediction_of_a_split_does_not_rely_on_the_watchdog_of_a_guest() {
    passing(616_290, &Options::with(&["without-fencing"]));
}

#[test]
fn comparison_with_the_prediction_does_not_change_a_seed() {
    for seed in 0..10 {
        let run = |failures| passing(seed, &Options { failures, ..Options::default() }).fingerprint;
        assert_eq!(run(FailureSample::All), run(FailureSample::None), "seed {seed}");
    }
}

#[test]
fn every_shortcut_of_the_database_protocol_loses_a_commit() {
    for &shortcut in Shortcut::value_variants() {
        let options = Options::default().plant(Defect::Shortcut(shortcut));
        assert!(is_detected(&options, 0..2000, "is promoted without"), "{shortcut:?} is not detected");
    }
}

#[test]
fn clients_are_served_beside_a_half_broken_node() {
    let options = Options { half_broken: true, ..Options::default() };
    // In the last two, a weighted check draws the service back to a lossy port, and an alarm ends late.
    for seed in (0..300).chain([3_015_197, 3_000_002]) {
        assert_eq!(run_seed(seed, &options).violation, None, "look at it: sim --half-broken --seed {seed} --trace");
    }
}
