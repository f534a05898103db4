//! Which tests belong to `cargo xtask test`, and which to `cargo xtask test --slow` and its areas.

use clap::{Args, ValueEnum};

use crate::programs::Program;

/// A group of slow tests.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Area {
    /// Many seeds, and the exhaustive search.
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
    /// Run the slow tests instead, those on hosts until --minutes have passed; or all tests of one area.
    #[arg(long, value_name = "AREA", num_args = 0..=1)]
    slow: Option<Option<Area>>,
    /// The time for --slow. The tests without hosts and the stories about safety always run.
    #[arg(long, default_value_t = 30, requires = "slow")]
    minutes: u64,
    /// Run the tests on hosts of one row of docs/reference/tested.md.
    #[arg(long, value_name = "NAME")]
    capability: Option<String>,
    /// Run the tests on hosts whose names contain this text.
    #[arg(long, value_name = "TEXT")]
    matching: Option<String>,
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
    Matching(String),
    Capability(String),
    All,
}

/// Package, test program, parts of the names of its slow tests, and their area.
const SLOW: [(&str, &str, &[&str], Area); 2] =
    [("sim", "simulated", &["exhaustive::"], Area::Simulation), ("luci", "it", IN_CHROMIUM, Area::Console)];

const IN_CHROMIUM: &[&str] = &[
    "actions::every_action",
    "building::",
    "database_backups::pages_of",
    "everyday::",
    "link::",
    "overview::seven_nodes",
    "overview::sixteen_nodes",
    "overview::thirty_services",
    "pages::every_page",
    "pages::overview_on_a_phone",
    "pages::the_pages_of_a_second_factor",
    "states::pages",
];

impl Selection {
    pub(crate) fn has_quick(&self) -> bool {
        !self.list && self.slow.is_none() && self.capability.is_none() && self.matching.is_none()
    }

    pub(crate) fn has(&self, area: Area) -> bool {
        !self.list && (self.all || self.slow.is_some_and(|wanted| wanted.is_none_or(|wanted| wanted == area)))
    }

    pub(crate) fn hosts(&self) -> Hosts {
        let matching = |part: &str| Hosts::Matching(part.to_owned());
        match (self.slow, &self.capability, &self.matching) {
            (Some(None), ..) => Hosts::Budget(self.minutes),
            (Some(Some(Area::Simulation | Area::Console)), ..) => Hosts::None,
            (Some(Some(Area::Hosts)), ..) => matching("lab/hosts/"),
            (Some(Some(Area::Browser)), ..) => matching("browser/hosts/"),
            (Some(Some(Area::Kernel)), ..) => matching("/kernel/"),
            (Some(Some(Area::Debian13)), ..) => matching("(Debian 13)"),
            (None, Some(key), _) => Hosts::Capability(key.clone()),
            (None, None, Some(part)) => matching(part),
            (None, None, None) if self.all => Hosts::All,
            (None, None, None) => Hosts::MainStory,
        }
    }

    /// The arguments that select the tests of a program without hosts; `None` if it has nothing to run.
    pub(crate) fn filter(&self, program: &Program) -> Option<Vec<&'static str>> {
        let row = SLOW.iter().find(|(package, name, ..)| (*package, *name) == (program.package(), &program.name));
        match row {
            _ if program.needs_hosts() || self.list => None,
            _ if self.all => Some(vec!["--include-ignored"]),
            None => self.has_quick().then(Vec::new),
            Some((_, _, slow, _)) if self.has_quick() => Some(slow.iter().flat_map(|name| ["--skip", name]).collect()),
            Some((_, _, slow, area)) => self.has(*area).then(|| slow.to_vec()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quick_and_slow_tests_complement_each_other() {
        let quick = Selection::default;
        let slow = |area| Selection { slow: Some(area), ..quick() };
        for (package, name, selection, expected) in [
            ("shared", "it", quick(), Some("")),
            ("shared", "it", slow(None), None),
            ("sim", "simulated", quick(), Some("--skip exhaustive::")),
            ("sim", "simulated", slow(None), Some("exhaustive::")),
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
