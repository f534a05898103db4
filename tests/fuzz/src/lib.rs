//! What the fuzz targets have in common.

use sim::pieces::FragmentPool;
use sim::rng::Rng;

/// A target for the parser with this name.
#[macro_export]
macro_rules! parser {
    ($name:literal) => {
        static PARSER: std::sync::LazyLock<parsers::Parser> =
            std::sync::LazyLock::new(|| parsers::Parser::named($name).expect("a parser has this name"));
        libfuzzer_sys::fuzz_target!(|bytes: &[u8]| (PARSER.check)(&String::from_utf8_lossy(bytes)));
        $crate::mutator!(PARSER.all_pieces());
    };
}

/// Makes libFuzzer use `mutate` with these pieces.
#[macro_export]
macro_rules! mutator {
    ($pieces:expr) => {
        static PIECES: std::sync::LazyLock<sim::pieces::FragmentPool> = std::sync::LazyLock::new(|| $pieces);
        libfuzzer_sys::fuzz_mutator!(|bytes: &mut [u8], size: usize, size_max: usize, seed: u32| {
            $crate::mutate(&PIECES, bytes, size, size_max, seed)
        });
    };
}

/// Changes the first `size` bytes and returns their new number. Half of the changes are libFuzzer's own.
pub fn mutate(pieces: &FragmentPool, bytes: &mut [u8], size: usize, size_max: usize, seed: u32) -> usize {
    let mut rng = Rng::new(seed.into());
    let changed = rng.chance(500).then(|| pieces.change(&mut rng, &String::from_utf8_lossy(&bytes[..size])));
    match changed.filter(|text| text.len() <= size_max) {
        Some(text) => {
            bytes[..text.len()].copy_from_slice(text.as_bytes());
            text.len()
        }
        None => libfuzzer_sys::fuzzer_mutate(bytes, size, size_max),
    }
}
