//! `cargo xtask demo` and `cargo xtask pictures`: the running product, to try and to show.

use anyhow::Result;

use crate::hosts::image::{self, Purpose, Suite};
use crate::packaging::build::{Build, Profile};
use crate::packaging::deb;
use crate::{packages, run};

/// Options of `cargo xtask demo`.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Number of hosts.
    #[arg(long, default_value_t = 3)]
    hosts: usize,
    /// Port of luci on 127.0.0.1.
    #[arg(long, default_value_t = 8084)]
    port: u16,
    /// Simulate three nodes instead of booting hosts; the default without root or namespaces.
    #[arg(long, conflicts_with = "hosts")]
    simulated: bool,
}

pub(crate) fn start(debian: Suite, options: &Options) -> Result<()> {
    let port = options.port.to_string();
    if !options.simulated {
        let Some(obstacle) = image::obstacle() else {
            println!("Step 1 of 3: compiling, and installing Debian for the hosts; the first time takes some minutes");
            image::while_installing(packages::DEMO, Some((debian, Purpose::Demo)), compile)?;
            println!("Step 2 of 3: packaging the programs");
            image::install_for_demo(debian, &deb::pack_built(&Build::debug()?)?)?;
            println!("Step 3 of 3: starting the cluster");
            return run::become_built("demo", &["--hosts", &options.hosts.to_string(), "--port", &port]);
        };
        println!("{obstacle}\nStarting the console with simulated nodes instead.");
    }
    // With the features of the whole workspace, so that the tests share the build.
    run::cargo(&["build", "--workspace", "--example", "simulated_demo"])?;
    run::become_built("examples/simulated_demo", &[&port])
}

/// Only the programs of the demo, with the features of the whole workspace.
fn compile() -> Result<()> {
    let programs = deb::DAEMONS.into_iter().chain([deb::COMMANDS, "lab", "demo"]);
    let words = ["build", "--workspace"].into_iter().chain(programs.flat_map(|program| ["--bin", program]));
    run::cargo(&Vec::from_iter(words))
}

/// Rewrites the pictures in docs/images. The tests that visit these pages take them.
pub(crate) fn pictures(debian: Suite) -> Result<()> {
    packages::install(packages::EVERYTHING)?;
    image::build(debian, Profile::Dev)?;
    let cargo = run::cargo_path();
    let mut words = vec!["UPDATE_EXPECT=1", &cargo, "test", "--package", "browser", "--test", "hosts", "--"];
    words.extend(["--include-ignored", "tour::", "walkthrough::", "databases::one_form"]);
    run::program("env", &words)
}
