//! Every parser of external input, and the properties for any input: no panic, and written values read back unchanged.
//!
//! `tests/damaged.rs` feeds a fixed number of damaged texts to each parser, the program `parsers` runs for minutes, and
//! `cargo xtask fuzz` runs the targets in `tests/fuzz/`. Messages between members are tested in `sim::nonsense`.

mod answers;
mod certificate;
mod cluster_archive;
mod compose;
mod conf;
mod crm;
mod heartbeat;
mod keepalived;
mod kernel;
mod ldirectord;
mod lines;
mod logs;
mod pacemaker;
mod secrets;
mod servers;
mod values;
mod witness;

use std::path::Path;

use sim::nonsense::spoil;
use sim::pieces::{FragmentPool, literals};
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
    /// Files and folders of the repository with the parser and its tests.
    sources: &'static [&'static str],
}

/// All parsers.
pub const PARSERS: [Parser; 21] = [
    Parser {
        name: "cluster-conf",
        check: conf::check,
        samples: conf::samples,
        large: conf::large,
        sources: &["shared/model/src/conf", "shared/model/src/agents", "shared/model/tests/it"],
    },
    Parser {
        name: "corosync-conf",
        check: conf::check_digest,
        samples: conf::corosync_samples,
        large: conf::large,
        sources: &["shared/model/src/conf/cluster/corosync.rs"],
    },
    Parser {
        name: "heartbeat",
        check: heartbeat::check,
        samples: heartbeat::samples,
        large: heartbeat::large,
        sources: &["shared/imports/src/heartbeat", "shared/model/tests/it/heartbeat.rs"],
    },
    Parser {
        name: "pacemaker",
        check: pacemaker::check,
        samples: pacemaker::samples,
        large: pacemaker::large,
        sources: &["shared/imports/src/pacemaker", "shared/imports/src/take_over"],
    },
    Parser {
        name: "crm-call",
        check: crm::check,
        samples: crm::samples,
        large: crm::large,
        sources: &["ricci/commands/src/crm", "shared/model/src/attributes.rs"],
    },
    Parser {
        name: "keepalived",
        check: keepalived::check,
        samples: keepalived::samples,
        large: keepalived::large,
        sources: &["shared/imports/src/keepalived"],
    },
    Parser {
        name: "ldirectord",
        check: ldirectord::check,
        samples: ldirectord::samples,
        large: ldirectord::large,
        sources: &["shared/model/src/conf/services/ldirectord"],
    },
    Parser {
        name: "agent-metadata",
        check: lines::check_metadata,
        samples: lines::metadata,
        large: lines::large_metadata,
        sources: &["shared/model/src/agents/metadata", "shared/model/tests/it/metadata.rs"],
    },
    Parser {
        name: "ricci-message",
        check: lines::check_message,
        samples: lines::messages,
        large: lines::large_message,
        sources: &["ricci/src/legacy"],
    },
    Parser {
        name: "program-output",
        check: lines::check_output,
        samples: lines::outputs,
        large: lines::large_output,
        sources: &[
            "ricci/src/host/log.rs",
            "ricci/machine/src/systemd/unit.rs",
            "ricci/rgmanager/src/resources/kernel_events",
        ],
    },
    Parser {
        name: "socket-line",
        check: lines::check_socket,
        samples: lines::socket_lines,
        large: lines::large_socket,
        sources: &[
            "shared/model/src/control_socket.rs",
            "shared/model/src/status/mod.rs",
            "shared/model/src/placement/why.rs",
        ],
    },
    Parser {
        name: "secret-marks",
        check: secrets::check,
        samples: secrets::samples,
        large: secrets::large,
        sources: &["shared/management/src/formats/secret_marks.rs", "shared/model/src/conf", "shared/model/src/agents"],
    },
    Parser {
        name: "kernel-tables",
        check: kernel::check,
        samples: kernel::samples,
        large: kernel::large,
        sources: &[
            "shared/management/src/setup/storage/drbd",
            "shared/management/src/setup/storage/sbd.rs",
            "shared/management/src/setup/balancer/table.rs",
        ],
    },
    Parser {
        name: "server-config",
        check: servers::check,
        samples: servers::samples,
        large: servers::large,
        sources: &["ricci/src/servers/config.rs", "shared/management/src/setup/databases/edits.rs"],
    },
    Parser {
        name: "server-answer",
        check: answers::check,
        samples: answers::samples,
        large: answers::large,
        sources: &["ricci/node/src/client_checks"],
    },
    Parser {
        name: "logs",
        check: logs::check,
        samples: logs::samples,
        large: logs::large,
        sources: &[
            "shared/management/src/wire/logs.rs",
            "shared/management/src/formats/masking.rs",
            "shared/management/src/formats/period.rs",
        ],
    },
    Parser {
        name: "witness-certificate",
        check: witness::check,
        samples: witness::samples,
        large: witness::large,
        sources: &["shared/management/src/setup/witness.rs"],
    },
    Parser {
        name: "cluster-archive",
        check: cluster_archive::check,
        samples: cluster_archive::samples,
        large: cluster_archive::large,
        sources: &["ricci/commands/src/ccs/rebuild/archive"],
    },
    Parser {
        name: "server-certificate",
        check: certificate::check,
        samples: certificate::samples,
        large: certificate::large,
        sources: &["shared/pinning/src"],
    },
    Parser {
        name: "compose-project",
        check: compose::check,
        samples: compose::samples,
        large: compose::large,
        sources: &["shared/management/src/setup/applications"],
    },
    Parser {
        name: "values",
        check: values::check,
        samples: values::samples,
        large: values::large,
        sources: &[
            "shared/management/src/formats/addresses.rs",
            "shared/model/src/conf/duration.rs",
            "shared/model/src/agents/footprint.rs",
            "shared/model/src/conf/secrets/sealed.rs",
        ],
    },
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

impl Parser {
    /// The parser with this name.
    pub fn named(name: &str) -> Option<Self> {
        PARSERS.into_iter().find(|parser| parser.name == name)
    }

    /// The pieces of the samples. A seeded test uses only these, so that other changes of the code keep its texts.
    pub fn pieces(&self) -> FragmentPool {
        FragmentPool::collect(&(self.samples)(), &[])
    }

    /// The pieces of the samples and of the string literals in the sources.
    pub fn all_pieces(&self) -> FragmentPool {
        FragmentPool::collect(&(self.samples)(), &literals(self.sources))
    }

    /// The valid samples, which must exist.
    pub fn samples(&self) -> Vec<Vec<u8>> {
        (self.samples)().into_iter().map(String::into_bytes).collect()
    }
}

/// A sample with random damage to its bytes or its pieces.
pub fn damage(rng: &mut Rng, samples: &[Vec<u8>], pieces: &FragmentPool) -> String {
    if rng.chance(500) {
        let sample = String::from_utf8_lossy(&samples[rng.index(samples.len())]).into_owned();
        return (0..=rng.below(4)).fold(sample, |text, _| pieces.change(rng, &text));
    }
    let mut text = String::from_utf8_lossy(&spoil(rng, samples)).into_owned();
    for _ in 0..rng.below(4) {
        let at = text.floor_char_boundary(rng.index(text.len() + 1));
        text.insert_str(at, WORDS[rng.index(WORDS.len())]);
    }
    text
}

/// The text files of a folder of the repository, in the order of their names.
pub fn files(folder: &str, ending: &str) -> Vec<String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(folder);
    let mut paths: Vec<_> =
        std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| path.to_string_lossy().ends_with(ending));
    paths.sort();
    paths.iter().filter_map(|path| std::fs::read_to_string(path).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_sources_exist() {
        for path in PARSERS.iter().flat_map(|parser| parser.sources) {
            assert!(!literals(&[path]).is_empty(), "{path}");
        }
    }
}
