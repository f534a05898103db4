//! Every request in every state of a service. `sim --crossings` runs the cases that this leaves out.

use std::path::Path;

use sim::crossings::situations;

use crate::sample::sample;

/// A prime, so that the sample does not follow the number of requests.
const EVERY: usize = 211;

#[test]
fn every_request_ends_truthfully_whatever_crosses_it() {
    let confs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/conf");
    // The quick tests are not optimised, and take a sample of the sample.
    for situation in sample(sample(situations())) {
        let found = situation.search(&confs, EVERY).unwrap();
        assert!(found.cases > 0, "{situation:?} accepts no request");
        assert!(found.failures.is_empty(), "{}", found.failures.join("\n"));
    }
}
