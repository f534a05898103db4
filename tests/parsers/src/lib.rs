//! Every parser of external input, and the properties for any input: no panic, and written values read back unchanged.
//!
//! `tests/damaged.rs` feeds a fixed number of damaged texts to each parser, the program `parsers` runs for minutes, and
//! `cargo xtask fuzz` runs the targets in `fuzz/`. Messages between members are tested in `sim::nonsense`.

mod conf;
mod heartbeat;
mod kernel;
mod ldirectord;
mod lines;
mod secrets;
mod values;

use std::path::Path;

use sim::nonsense::spoil;
use sim::rng::Rng;

/// A parser and the texts to try it with.
#[derive(Debug, Clone, Copy)]
pub struct Parser {
    pub name: &'static str,
    /// Parses a text and panics if the result violates a property.
    pub check: fn(&str),
    /// Valid texts, to be damaged.
    samples: fn() -> Vec<String>,
    /// A text with the given number of parts. Ten times the parts may take about ten times the work.
    pub large: fn(usize) -> String,
}

/// All parsers.
pub const PARSERS: [Parser; 11] = [
    Parser { name: "cluster-conf", check: conf::check, samples: conf::samples, large: conf::large },
    Parser { name: "corosync-conf", check: conf::check_digest, samples: conf::corosync_samples, large: conf::large },
    Parser { name: "heartbeat", check: heartbeat::check, samples: heartbeat::samples, large: heartbeat::large },
    Parser { name: "ldirectord", check: ldirectord::check, samples: ldirectord::samples, large: ldirectord::large },
    Parser {
        name: "agent-metadata",
        check: lines::check_metadata,
        samples: lines::metadata,
        large: lines::large_metadata,
    },
    Parser {
        name: "ricci-message",
        check: lines::check_message,
        samples: lines::messages,
        large: lines::large_message,
    },
    Parser { name: "program-output", check: lines::check_output, samples: lines::outputs, large: lines::large_output },
    Parser {
        name: "socket-line",
        check: lines::check_socket,
        samples: lines::socket_lines,
        large: lines::large_socket,
    },
    Parser { name: "secret-marks", check: secrets::check, samples: conf::samples, large: secrets::large },
    Parser { name: "kernel-tables", check: kernel::check, samples: kernel::samples, large: kernel::large },
    Parser { name: "values", check: values::check, samples: values::samples, large: values::large },
];

/// Tokens that are significant to at least one parser.
pub const WORDS: [&str; 28] = [
    "\"",
    "'",
    "<",
    ">",
    "/>",
    "=",
    "&#10;",
    "&#0;",
    "&amp;",
    "<!--",
    "-->",
    "<![CDATA[",
    "]]>",
    "<?x ?>",
    "{",
    "}",
    "\n",
    "\r",
    "\\\n",
    "\t",
    "::",
    "#",
    "\u{feff}",
    "\u{3000}",
    "secret:",
    "[secret 1]",
    "ü",
    "99999999999999999999",
];

/// Feeds fuzzer input to the named parser.
pub fn check(name: &str, bytes: &[u8]) {
    if let Some(parser) = PARSERS.iter().find(|parser| parser.name == name) {
        (parser.check)(&String::from_utf8_lossy(bytes));
    }
}

impl Parser {
    /// The valid samples, which must exist.
    pub fn samples(&self) -> Vec<Vec<u8>> {
        (self.samples)().into_iter().map(String::into_bytes).collect()
    }
}

/// A sample with random damage.
pub fn damage(rng: &mut Rng, samples: &[Vec<u8>]) -> String {
    let mut text = String::from_utf8_lossy(&spoil(rng, samples)).into_owned();
    for _ in 0..rng.below(4) {
        let at = text.floor_char_boundary(rng.index(text.len() + 1));
        text.insert_str(at, WORDS[rng.index(WORDS.len())]);
    }
    text
}

/// The text files of a folder of the repository, in the order of their names.
fn files(folder: &str, ending: &str) -> Vec<String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(folder);
    let mut paths: Vec<_> =
        std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| path.to_string_lossy().ends_with(ending));
    paths.sort();
    paths.iter().filter_map(|path| std::fs::read_to_string(path).ok()).collect()
}
