//! Which tests belong to `cargo xtask test`, and which to `cargo xtask test --slow` and its areas.

use std::time::Instant;

use clap::{Args, ValueEnum};

use crate::testing::programs::{Compiler, HostTestScope, Program, SIMULATOR, Targets};

/// A group of slow tests.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Area {
    /// The optimised simulator: its tests, many seeds, and the exhaustive search.
    Simulation,
    /// luci in Chromium, with simulated nodes.
    Console,
    /// Clusters on hosts.
    Hosts,
    /// luci in Chromium, with clusters on hosts.
    Browser,
    /// Hosts with their own kernels.
    Kernel,
    /// One story of each capability on Debian 13.
    Debian13,
}

/// The options of `cargo xtask test`.
#[derive(Args, Clone, Default)]
#[command(group = clap::ArgGroup::new("choice").args(["slow", "all", "capability", "matching"]))]
pub(crate) struct Selection {
    /// Run the lints and the slow tests instead, those on hosts until --minutes have passed; or all tests of one area.
    #[arg(long, value_name = "AREA", num_args = 0..=1)]
    slow: Option<Option<Area>>,
    /// The time for --slow. The tests without hosts and the stories about safety always run.
    #[arg(long, default_value_t = 30, requires = "slow")]
    minutes: u64,
    /// With --slow: also run the quick tests, from the same build.
    #[arg(long, requires = "slow")]
    with_quick: bool,
    /// Run the tests on hosts of one row of docs/reference/tested.md.
    #[arg(long, value_name = "NAME")]
    capability: Option<String>,
    /// Run the tests on hosts whose names contain one of these texts.
    #[arg(long, value_name = "TEXT", num_args = 1..)]
    matching: Option<Vec<String>>,
    /// Run every test, also benchmarks and runs of more than ten minutes. This takes hours.
    #[arg(long)]
    all: bool,
    /// Only print the tests on hosts in their order, each with its reason.
    #[arg(long)]
    pub(crate) list: bool,
}

/// The tests on hosts that are wanted.
pub(crate) enum Hosts {
    None,
    MainStory,
    /// As many as fit into these minutes.
    Budget(u64),
    /// Those that have waited longest, also ignored ones, until this time.
    Waiting(Instant),
    Matching(Vec<String>),
    Capability(String),
    All,
}

/// Parts of the names of luci's slow tests.
const IN_CHROMIUM: &[&str] = &[
    "actions::every_action",
    "building::",
    "database_backups::pages_of",
    "everyday::",
    "link::",
    "overview::sizes::seven_nodes",
    "overview::sizes::sixteen_nodes",
    "overview::sizes::thirty_services",
    "pages::every_page",
    "pages::overview_on_a_phone",
    "pages::the_pages_of_a_second_factor",
    "states::pages",
];

/// They repeat a story of the console in further languages and themes, and are not part of the sample.
const REPETITIONS: &[&str] = &["with_script_in_simplified_chinese", "without_script_in_english"];

impl Selection {
    pub(crate) fn has_quick(&self) -> bool {
        !self.list && (self.slow.is_none() || self.with_quick) && self.capability.is_none() && self.matching.is_none()
    }

    /// All cases take too long for the merge gate, except in the optimised simulator.
    pub(crate) fn takes_sample(&self, program: &Program) -> bool {
        let is_optimised = program.package() == SIMULATOR && self.has(Area::Simulation);
        !self.all && !is_optimised && self.slow.flatten().is_none()
    }

    /// Whether no simulation uses the processors while tests wait.
    pub(crate) fn leaves_idle_time(&self) -> bool {
        self.slow.is_none() && !self.all
    }

    /// Always the same seeds, so that a merge does not depend on luck. The long run takes new ones.
    pub(crate) fn seeds(&self) -> &'static str {
        if self.slow == Some(None) { "2000" } else { "5000" }
    }

    pub(crate) fn has_checks(&self) -> bool {
        !self.list && (self.all || self.slow == Some(None))
    }

    fn compiler(&self) -> Compiler {
        if self.has_checks() { Compiler::Clippy } else { Compiler::Rustc }
    }

    pub(crate) fn targets(&self, has_hosts: bool) -> Targets {
        let on_hosts = match self.hosts() {
            _ if self.list => HostTestScope::All,
            _ if !has_hosts => HostTestScope::None,
            Hosts::MainStory => HostTestScope::MainStory,
            _ => HostTestScope::All,
        };
        Targets { compiler: self.compiler(), without_hosts: self.has_quick() || self.has(Area::Console), on_hosts }
    }

    /// Whether it may pass on a machine that cannot run hosts. The merge gate must not.
    pub(crate) fn works_without_hosts(&self) -> bool {
        self.list || matches!(self.hosts(), Hosts::None | Hosts::MainStory)
    }

    pub(crate) fn has(&self, area: Area) -> bool {
        !self.list && (self.all || self.slow.is_some_and(|wanted| wanted.is_none_or(|wanted| wanted == area)))
    }

    pub(crate) fn hosts(&self) -> Hosts {
        let matching = |part: &str| Hosts::Matching(vec![part.to_owned()]);
        match (self.slow, &self.capability, &self.matching) {
            (Some(None), ..) => Hosts::Budget(self.minutes),
            (Some(Some(Area::Simulation | Area::Console)), ..) => Hosts::None,
            (Some(Some(Area::Hosts)), ..) => matching("lab/hosts/"),
            (Some(Some(Area::Browser)), ..) => matching("browser/hosts/"),
            (Some(Some(Area::Kernel)), ..) => matching("/kernel/"),
            (Some(Some(Area::Debian13)), ..) => matching("(Debian 13)"),
            (None, Some(key), _) => Hosts::Capability(key.clone()),
            (None, None, Some(parts)) => Hosts::Matching(parts.clone()),
            (None, None, None) if self.all => Hosts::All,
            (None, None, None) => Hosts::MainStory,
        }
    }

    /// The arguments that select the tests of a program without hosts; `None` if it has nothing to run.
    pub(crate) fn filter(&self, program: &Program) -> Option<Vec<&'static str>> {
        if program.needs_hosts() || self.list {
            return None;
        }
        match (program.package(), program.name.as_str()) {
            _ if self.all => Some(vec!["--include-ignored"]),
            (SIMULATOR, _) if self.has(Area::Simulation) => Some(Vec::new()),
            // The others are too slow without the optimised build.
            (SIMULATOR, "simulated") => self.has_quick().then(|| vec!["scenarios::"]),
            ("luci", "it") => match (self.has_quick(), self.has(Area::Console)) {
                (true, true) => Some(skip(REPETITIONS)),
                (true, false) => Some(skip(IN_CHROMIUM)),
                (false, true) if self.takes_sample(program) => Some([IN_CHROMIUM, &skip(REPETITIONS)].concat()),
                (false, true) => Some(IN_CHROMIUM.to_vec()),
                (false, false) => None,
            },
            _ => self.has_quick().then(Vec::new),
        }
    }
}

fn skip(names: &[&'static str]) -> Vec<&'static str> {
    names.iter().flat_map(|name| ["--skip", name]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gate_runs_everything_from_one_build_and_insists_on_hosts() {
        let (quick, gate) =
            (Selection::default(), Selection { slow: Some(None), with_quick: true, ..Selection::default() });
        assert_eq!(
            (quick.compiler(), quick.has(Area::Simulation), quick.works_without_hosts()),
            (Compiler::Rustc, false, true)
        );
        assert_eq!(
            (gate.compiler(), gate.has(Area::Simulation), gate.works_without_hosts()),
            (Compiler::Clippy, true, false)
        );
        let program =
            |package: &str, name: &str| Program { name: name.into(), path: name.into(), folder: package.into() };
        for (package, name, takes_sample) in
            [("sim", "simulated", false), ("sim", "sim", false), ("ricci", "cli", true)]
        {
            let program = program(package, name);
            assert_eq!((gate.filter(&program), gate.takes_sample(&program)), (Some(Vec::new()), takes_sample));
            assert!(quick.takes_sample(&program));
        }
        let (luci, console) = (program("luci", "it"), Selection { slow: Some(Some(Area::Console)), ..quick });
        assert_eq!((gate.filter(&luci), gate.takes_sample(&luci)), (Some(skip(REPETITIONS)), true));
        assert_eq!((console.filter(&luci), console.takes_sample(&luci)), (Some(IN_CHROMIUM.to_vec()), false));
    }

    #[test]
    fn only_programs_that_will_run_are_built() {
        let quick = Selection::default;
        for (selection, has_hosts, expected) in [
            (quick(), true, (true, HostTestScope::MainStory)),
            (quick(), false, (true, HostTestScope::None)),
            (Selection { slow: Some(None), ..quick() }, true, (true, HostTestScope::All)),
            (Selection { all: true, ..quick() }, true, (true, HostTestScope::All)),
            (Selection { matching: Some(vec!["split".into()]), ..quick() }, true, (false, HostTestScope::All)),
            (Selection { list: true, ..quick() }, false, (false, HostTestScope::All)),
        ] {
            let targets = selection.targets(has_hosts);
            assert_eq!((targets.without_hosts, targets.on_hosts), expected);
        }
    }

    #[test]
    fn quick_and_slow_tests_complement_each_other() {
        let quick = Selection::default;
        let slow = |area| Selection { slow: Some(area), ..quick() };
        for (package, name, selection, expected) in [
            ("model", "it", quick(), Some("")),
            ("model", "it", slow(None), None),
            ("sim", "simulated", quick(), Some("scenarios::")),
            ("sim", "simulated", slow(None), Some("")),
            ("sim", "simulated", slow(Some(Area::Console)), None),
            ("sim", "simulated", Selection { all: true, ..quick() }, Some("--include-ignored")),
            ("lab", "hosts", quick(), None),
            ("lab", "lab", quick(), Some("")),
        ] {
            let program = Program { name: name.into(), path: name.into(), folder: package.into() };
            assert_eq!(selection.filter(&program).map(|words| words.join(" ")).as_deref(), expected, "{package}");
        }
    }
}
