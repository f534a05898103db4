//! Every parser must survive damaged input. The seed is fixed, so that every run tries the same texts.

use parsers::{PARSERS, damage};
use sim::rng::Rng;

/// Some seconds for all parsers together.
const TEXTS: usize = 800;

#[test]
fn every_parser_survives_damaged_text_and_reads_back_what_was_written() {
    for parser in PARSERS {
        let samples = parser.samples();
        assert!(
            !samples.is_empty() && samples.iter().all(|sample| !sample.is_empty()),
            "{} has no samples",
            parser.name
        );
        for sample in &samples {
            (parser.check)(&String::from_utf8_lossy(sample));
        }
        let (pieces, mut rng) = (parser.pieces(), Rng::new(17));
        for _ in 0..TEXTS {
            (parser.check)(&damage(&mut rng, &samples, &pieces));
        }
    }
}
