//! The engine must cope with every cluster.conf that the checks accept.

use std::panic::catch_unwind;

use sim::any_conf::{EVERY_NUMBER, run, samples};
use sim::pieces::FragmentPool;
use sim::rng::Rng;

/// A few seconds. Use `ANY_CONF=1000000` for a long run.
const TEXTS: u64 = 1_500;

#[test]
fn the_cluster_runs_with_each_number_at_its_extremes() {
    let extremes = [0, 1, u32::MAX.into(), u64::MAX / 1000 + 1, u64::MAX / 2, u64::MAX];
    let parts: Vec<&str> = EVERY_NUMBER.split('"').collect();
    let (mut ran, mut failures) = (0, Vec::new());
    for place in (0..parts.len()).filter(|place| parts[*place].parse::<u64>().is_ok()) {
        for value in extremes.map(|value: u64| value.to_string()) {
            let text = [&parts[..place], &[&value], &parts[place + 1..]].concat().join("\"");
            match catch_unwind(|| (0..4).all(|seed| run(&text, seed))) {
                Ok(accepted) => ran += usize::from(accepted),
                Err(_) => failures.push(format!("{}{value}", parts[place - 1])),
            }
        }
    }
    assert_eq!(failures, [""; 0]);
    assert!(ran > 100, "only {ran} configurations were accepted");
}

#[test]
fn the_cluster_runs_with_changed_configurations() {
    let samples = samples();
    for text in &samples {
        assert!(run(text, 0), "{:?}", model::conf::load(text).findings);
    }
    let texts = std::env::var("ANY_CONF").ok().and_then(|count| count.parse().ok()).unwrap_or(TEXTS);
    let (pieces, mut ran) = (FragmentPool::collect(&samples, &[]), 0);
    for seed in 0..texts {
        let mut rng = Rng::new(seed);
        let sample = samples[rng.index(samples.len())].clone();
        let text = (0..=rng.below(3)).fold(sample, |text, _| pieces.change(&mut rng, &text));
        ran += u64::from(run(&text, seed));
    }
    assert!(ran > texts / 10, "only {ran} configurations were accepted");
}
