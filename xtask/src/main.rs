//! The build and test commands of the project: `cargo xtask COMMAND`. Each command installs the Debian packages that
//! it needs (`packages`). Nothing here is part of the product.
// SPDX-License-Identifier: MIT OR Apache-2.0

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command line program")]

mod bench;
mod checks;
mod demo;
mod gate;
mod hosts;
#[path = "../../ricci/node/libraries.rs"]
mod libraries;
#[path = "../../tests/lab/src/not_begun.rs"]
mod not_begun;
mod packages;
mod packaging;
mod progress;
mod python;
mod release;
mod run;
mod testing;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};
use hosts::image::Suite;
use hosts::profiles::HostProfile;
use packaging::build::{ARCHITECTURES, Build, Profile};

#[derive(Parser)]
#[command(name = "cargo xtask", about = "Build and test commands")]
struct Arguments {
    /// Debian release of the lab's hosts.
    #[arg(long, global = true, value_enum, default_value_t)]
    debian: Suite,
    /// Install the optimised build on the hosts of `test`, `long-run`, `image`, `lab`, `chaos` and `browser`.
    #[arg(long, global = true)]
    optimised: bool,
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Install the Debian packages that the other commands need (root).
    Setup,
    /// Run a three-host lab with a working cluster and luci until Ctrl-C, then clean up.
    Demo(demo::Options),
    /// Take the pictures of the documents from the running product (root, Chromium).
    Pictures,
    /// Run the quick tests and, as root, the main story on hosts.
    Test(testing::selection::Selection),
    /// Run new seeds of the simulator and of chaos, and the tests on hosts that have waited longest (root).
    LongRun(testing::long_run::Options),
    /// Check formatting, lints, documentation and project conventions; does not need root.
    Check,
    /// Check only the project conventions: dependency table, module docs, leftovers.
    Tidy,
    /// Run the simulator with the given arguments (`--seeds N`, `--seed S --trace`, `--break-law K`).
    Sim {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Measure the engine's line and branch coverage by scenarios and simulation; fails below 95 %.
    Coverage,
    /// Fuzz every parser with libFuzzer: `--minutes N` for each; names select some.
    Fuzz(testing::fuzz::Selection),
    /// Build the Debian image for lab hosts, with our packages installed; commands that use hosts do this first (root).
    Image {
        /// Also build the image of hosts with the habits of this distribution, for `lab up --like`.
        #[arg(long, value_enum)]
        like: Option<HostProfile>,
    },
    /// Build the earlier releases, for the tests of mixed clusters and upgrades.
    Releases,
    /// Run the tests on namespace-based hosts (root).
    Lab {
        /// Run the tests for QEMU hosts with their own kernels instead.
        #[arg(long)]
        kernel: bool,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Inject random faults on hosts, or run generated `--operations`: `--minutes N`, `--seed S` (root).
    Chaos {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run the browser tests (root, Chromium): end-to-end tests on a lab, and every page and action of luci.
    Browser {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Build Debian packages for the nodes and the console in target/debian.
    Package {
        /// Package the debug build that the tests use: quick to build, slow to run.
        #[arg(long, conflicts_with = "rpm")]
        debug: bool,
        /// Build RPM packages for Enterprise Linux 9 and 10, and their source package, in target/rpm.
        #[arg(long)]
        rpm: bool,
        /// Build for this processor instead of that of this machine.
        #[arg(long, conflicts_with = "debug", value_parser = ARCHITECTURES)]
        architecture: Option<String>,
    },
    /// Install the files of a package on this machine, without a package manager (root).
    Install {
        #[command(flatten)]
        part: packaging::install::Part,
        /// Compile nothing, and take the programs from this folder, such as ~/.cargo/bin.
        #[arg(long)]
        programs: Option<std::path::PathBuf>,
    },
    /// Stop and remove what `install` has installed; data and cluster.conf stay (root).
    Uninstall(packaging::install::Part),
    /// Add this commit to a folder for a web server: signed apt and dnf repositories, checksums, notes, the manual.
    Release(release::Options),
    /// Run a benchmark: `failover`, `keepalived`, `half-broken`, `relocate`, `detect`, `services`, `database`,
    /// `application`, `folder`, `commands`, `console`, `engine`. `failover`, `services` and `database` also take
    /// `--release COMMIT`.
    Bench {
        /// Use debug builds on the hosts: ready sooner, but the times are longer.
        #[arg(long)]
        debug: bool,
        what: String,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
}

/// Without a backtrace, which would push the names of failed tests out of the end of a log.
fn main() -> ExitCode {
    let Err(error) = run_task() else { return ExitCode::SUCCESS };
    eprintln!("Error: {error:#}");
    ExitCode::FAILURE
}

fn run_task() -> Result<()> {
    let started_in = std::env::current_dir()?;
    std::env::set_current_dir(run::root())?;
    let Arguments { debian, optimised, task } = Arguments::parse();
    let profile = if optimised { Profile::Optimised } else { Profile::Dev };
    match task {
        Task::Setup => setup(),
        Task::Demo(options) => demo::start(debian, &options),
        Task::Pictures => demo::pictures(debian),
        Task::Test(selection) => testing::test::everything(debian, profile, &selection),
        Task::LongRun(options) => testing::long_run::everything(debian, profile, &options),
        Task::Check => checks::all::everything(),
        Task::Tidy => checks::tidy::everything(),
        Task::Sim { arguments } => sim(&arguments),
        Task::Coverage => testing::coverage::everything(),
        Task::Fuzz(selection) => testing::fuzz::everything(&selection),
        Task::Image { like } => image(debian, profile, like),
        Task::Lab { kernel: true, arguments } => kernel_tests(debian, profile, &arguments),
        Task::Lab { arguments, .. } => lab(debian, profile, &arguments),
        Task::Releases => hosts::earlier_releases::build(),
        Task::Chaos { arguments } => chaos(debian, profile, &arguments),
        Task::Browser { arguments } => browser(debian, profile, &arguments),
        Task::Package { debug, rpm, architecture } => {
            let build = Build::compile(if debug { Profile::Dev } else { Profile::Dist }, architecture.as_deref())?;
            if rpm { packaging::rpm::everything(&build) } else { packaging::deb::everything(&build) }
        }
        Task::Install { part, programs } => {
            packaging::install::install(&part, programs.map(|folder| started_in.join(folder)))
        }
        Task::Uninstall(part) => packaging::install::uninstall(&part),
        Task::Release(options) => release::everything(&options, &started_in),
        Task::Bench { debug, what, arguments } => bench::start(debian, debug, &what, &arguments),
    }
}

fn setup() -> Result<()> {
    packages::install(packages::EVERYTHING)?;
    testing::axe::fetch()
}

fn image(debian: Suite, profile: Profile, like: Option<HostProfile>) -> Result<()> {
    hosts::image::build(debian, profile)?;
    like.map_or(Ok(()), |like| like.install(&packaging::deb::build(profile)?).map(drop))
}

fn chaos(debian: Suite, profile: Profile, arguments: &[String]) -> Result<()> {
    hosts::image::build(debian, profile)?;
    let has = |option| arguments.iter().any(|word| word.split('=').next() == Some(option));
    if has("--operations") || has("--script") || has("--kernel") {
        // A script can ask for virtual machines itself.
        testing::long_run::prepare_chaos(&packaging::deb::build(profile)?, has("--kernel") || has("--script"))?;
    }
    run::cargo(&["build", "--workspace", "--bin", "lab", "--bin", "chaos"])?;
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    run::become_built("chaos", &words)
}

fn lab(debian: Suite, profile: Profile, arguments: &[String]) -> Result<()> {
    packages::install(packages::BUILD)?;
    if arguments.is_empty() || arguments.iter().any(|name| name.contains("release")) {
        hosts::earlier_releases::build()?;
    }
    cargo_test(debian, profile, "lab", arguments)
}

fn browser(debian: Suite, profile: Profile, arguments: &[String]) -> Result<()> {
    testing::axe::fetch()?;
    run::cargo(&["test", "--package", "luci", "--test", "it", "--", "pages::", "actions::", "building::"])?;
    cargo_test(debian, profile, "browser", arguments)
}

fn sim(arguments: &[String]) -> Result<()> {
    packages::install(packages::BUILD)?;
    run::cargo(&["build", "--release", "--package", "sim", "--bin", "sim"])?;
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    run::released("sim", &words)
}

fn cargo_test(debian: Suite, profile: Profile, package: &str, arguments: &[String]) -> Result<()> {
    packages::install(packages::EVERYTHING)?;
    hosts::image::build(debian, profile)?;
    if arguments.is_empty() || arguments.iter().any(|name| name.contains("take") || name.contains("pacemaker")) {
        hosts::image::build_with_rivals(debian, profile)?;
    }
    if package == "lab"
        && (arguments.is_empty()
            || arguments.iter().any(|name| ["guest", "platform", "libvirt"].iter().any(|it| name.contains(it))))
    {
        hosts::image::install_with_libvirt(debian, &packaging::deb::build(profile)?)?;
    }
    if arguments.is_empty() || arguments.iter().any(|name| name.contains("compose") || name.contains("quadlet")) {
        hosts::image::install_with_docker(&packaging::deb::build(profile)?)?;
    }
    for like in HostProfile::of_tests(arguments).filter(|_| package == "lab") {
        like.install(&packaging::deb::build(profile)?)?;
    }
    let mut words = vec!["test", "--package", package, "--test", "hosts", "--"];
    words.extend(arguments.iter().map(String::as_str));
    run::cargo(&words)
}

fn kernel_tests(debian: Suite, profile: Profile, arguments: &[String]) -> Result<()> {
    packages::install(packages::EVERYTHING)?;
    hosts::image::build(debian, profile)?;
    hosts::kernel::build()?;
    if arguments.is_empty() || arguments.iter().any(|name| name.contains("pacemaker")) {
        hosts::kernel::make_disks(&hosts::image::build_with_rivals(debian, profile)?)?;
    }
    if arguments.is_empty() || arguments.iter().any(|name| name.contains("compose")) {
        hosts::kernel::make_disks(&hosts::image::install_with_docker(&packaging::deb::build(profile)?)?)?;
    }
    if arguments.is_empty() || arguments.iter().any(|name| name.contains("release") || name.contains("gfs2")) {
        hosts::earlier_releases::build()?;
    }
    let mut words = vec!["test", "--workspace", "--test", "kernel", "--", "--test-threads", "1"];
    words.extend(arguments.iter().map(String::as_str));
    run::cargo(&words)
}
