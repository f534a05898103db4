//! `cargo xtask bench`: builds what a benchmark needs, and starts it. The builds are optimised, so that the results
//! reflect what is shipped.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::hosts::image::Suite;
use crate::packaging::build::Profile;
use crate::testing::scratch::Scratch;
use crate::{hosts, packages, packaging, run};

pub(crate) fn start(debian: Suite, debug: bool, what: &str, arguments: &[String]) -> Result<()> {
    match what {
        "console" => console(arguments),
        "engine" => engine(arguments),
        _ => on_hosts(debian, if debug { Profile::Dev } else { Profile::Optimised }, what, arguments),
    }
}

fn on_hosts(debian: Suite, profile: Profile, what: &str, arguments: &[String]) -> Result<()> {
    packages::need_root("the hosts' system is installed in a folder")?;
    packages::install(packages::LAB)?;
    let archives = [packaging::deb::build_for_nodes(profile)?];
    let image = hosts::image::install_with_rivals(debian, &archives)?;
    for commit in releases(arguments) {
        hosts::image::install_release(debian, commit, hosts::earlier_releases::package(commit, profile)?)?;
    }
    if what == "application" {
        hosts::image::install_with_docker(&archives)?;
    } else if what == "folder" {
        hosts::kernel::build()?;
        hosts::kernel::make_disks(&image)?;
    }
    // Only this benchmark times programs outside of the hosts.
    let is_optimised = what == "commands" && profile != Profile::Dev;
    if is_optimised {
        run::cargo(&["build", "--release", "--package", "lab", "--bins"])?;
        run::cargo(&["build", "--release", "--package", "ricci", "--bins"])?;
    } else {
        run::cargo(&["build", "--workspace", "--bin=lab", "--bin=bench"])?;
    }
    let mut bench = Command::new(run::target().join(if is_optimised { "release" } else { "debug" }).join("bench"));
    bench.arg(what).args(arguments).env("LAB_IMAGE", image);
    // All hosts share one disk, and a host is off only when its writes have reached it. That takes seconds.
    let scratch = if what == "database" { Scratch::new()? } else { None };
    let status =
        bench.envs(scratch.as_ref().map(Scratch::environment)).status().context("bench could not be started")?;
    ensure!(status.success(), "bench ended with {status}");
    Ok(())
}

/// The values of the benchmark's option `--release`.
fn releases(arguments: &[String]) -> Vec<&str> {
    let words: Vec<&str> = arguments.iter().flat_map(|word| word.splitn(2, '=')).collect();
    words.windows(2).filter(|pair| pair[0] == "--release").flat_map(|pair| pair[1].split(',')).collect()
}

/// luci alone under the load of a large site; its nodes are simulated, so no root is needed.
fn console(arguments: &[String]) -> Result<()> {
    packages::install(packages::BUILD)?;
    run::command(packaging::build::dist()?.args(["--package", "luci", "--bin", "luci", "--example", "console_load"]))?;
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    run::program(&run::target().join("dist/examples/console_load").to_string_lossy(), &words)
}

/// The engines of simulated clusters; no root is needed.
fn engine(arguments: &[String]) -> Result<()> {
    packages::install(packages::BUILD)?;
    run::cargo(&["build", "--release", "--package", "sim", "--bin", "engine_bench"])?;
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    run::released("engine_bench", &words)
}

#[cfg(test)]
mod tests {
    #[test]
    fn releases_are_found_in_every_form_of_the_option() {
        let arguments = ["--runs", "2", "--release", "a,b", "--release=c", "--release"].map(str::to_owned);
        assert_eq!(super::releases(&arguments), ["a", "b", "c"]);
    }
}
