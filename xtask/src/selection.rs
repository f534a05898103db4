//! Which tests belong to `cargo xtask test`, and which to an area of `cargo xtask test --slow`.

use clap::{Args, ValueEnum};

use crate::lanes::Program;

/// A group of slow tests.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Area {
    /// Many seeds, and the exhaustive search.
    Simulation,
    /// Every page and action of luci in Chromium, with simulated nodes.
    Console,
    /// Clusters on hosts.
    Hosts,
    /// luci in Chromium, with clusters on hosts.
    Browser,
    /// Hosts with their own kernels. Emulation is slow, so `--slow` alone leaves them out.
    Kernel,
}

/// The options of `cargo xtask test`.
#[derive(Args, Clone, Copy)]
pub(crate) struct Selection {
    /// Run the slow tests instead, or those of one area.
    #[arg(long, value_name = "AREA", num_args = 0..=1)]
    slow: Option<Option<Area>>,
    /// Run the quick and the slow tests, and the longest ones, which are not needed for a merge.
    #[arg(long, conflicts_with = "slow")]
    pub(crate) all: bool,
}

/// Which tests of a program are slow, by parts of their names.
enum Slow {
    Only(&'static [&'static str]),
    AllBut(&'static [&'static str]),
}

/// Package, test program, its slow tests and their area. All other tests are quick.
const SLOW: [(&str, &str, Slow, Area); 6] = [
    ("sim", "simulated", Slow::Only(&["exhaustive::"]), Area::Simulation),
    ("luci", "it", Slow::Only(&["pages::every_page", "actions::every_action", "building::"]), Area::Console),
    ("lab", "hosts", Slow::AllBut(&[]), Area::Hosts),
    ("browser", "hosts", Slow::AllBut(&["story::"]), Area::Browser),
    ("lab", "kernel", Slow::AllBut(&[]), Area::Kernel),
    ("browser", "kernel", Slow::AllBut(&[]), Area::Kernel),
];

impl Selection {
    pub(crate) fn has_quick(self) -> bool {
        self.slow.is_none()
    }

    pub(crate) fn has(self, area: Area) -> bool {
        self.all || self.slow.is_some_and(|wanted| wanted.map_or(area != Area::Kernel, |wanted| wanted == area))
    }

    pub(crate) fn needs_hosts(self) -> bool {
        self.has_quick() || [Area::Hosts, Area::Browser, Area::Kernel].into_iter().any(|area| self.has(area))
    }

    /// The arguments that select the tests of a program; `None` if it has nothing to run.
    pub(crate) fn filter(self, program: &Program) -> Option<Vec<&'static str>> {
        let row = SLOW.iter().find(|(package, name, ..)| (*package, *name) == (program.package(), &program.name));
        let Some((_, _, slow, area)) = row else { return self.has_quick().then(Vec::new) };
        match (self.has_quick(), self.has(*area), slow) {
            (true, true, _) => Some(Vec::new()),
            (false, false, _) => None,
            (true, false, Slow::AllBut(names)) | (false, true, Slow::Only(names)) => {
                (!names.is_empty()).then(|| names.to_vec())
            }
            (true, false, Slow::Only(names)) | (false, true, Slow::AllBut(names)) => {
                Some(names.iter().flat_map(|name| ["--skip", name]).collect())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quick_and_slow_tests_complement_each_other() {
        let quick = Selection { slow: None, all: false };
        let slow = |area| Selection { slow: Some(area), all: false };
        for (package, name, selection, expected) in [
            ("shared", "it", quick, Some("")),
            ("shared", "it", slow(None), None),
            ("sim", "simulated", quick, Some("--skip exhaustive::")),
            ("sim", "simulated", slow(None), Some("exhaustive::")),
            ("browser", "hosts", quick, Some("story::")),
            ("browser", "hosts", slow(None), Some("--skip story::")),
            ("browser", "hosts", slow(Some(Area::Hosts)), None),
            ("browser", "hosts", Selection { slow: None, all: true }, Some("")),
            ("lab", "hosts", quick, None),
            ("lab", "kernel", slow(None), None),
            ("lab", "kernel", slow(Some(Area::Kernel)), Some("")),
            ("lab", "hosts", slow(Some(Area::Hosts)), Some("")),
        ] {
            let program = Program {
                name: name.into(),
                path: name.into(),
                folder: package.into(),
                all: false,
                filter: Vec::new(),
            };
            assert_eq!(selection.filter(&program).map(|words| words.join(" ")).as_deref(), expected, "{package}");
        }
    }
}
