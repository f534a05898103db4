//! The compiled programs that go into packages, for this machine or another processor, with what the packages say
//! about them. An optimised build contains nothing of the folder or the moment in which it was made.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::{packages, run};

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Those of a release, in the words of Debian.
pub(crate) const ARCHITECTURES: [&str; 2] = ["amd64", "arm64"];

/// For packages that are not published.
const LOCAL_MAINTAINER: &str = "Local build <root@localhost>";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Profile {
    /// The debug build that the tests use anyway.
    Dev,
    /// As `Dist`, but without the commit in its version, so that a commit between two runs of tests compiles nothing.
    Optimised,
    /// The optimised build that is shipped.
    Dist,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compression {
    /// For the debug packages on the hosts of tests.
    None,
    Fast,
    Best,
}

pub(crate) struct Build {
    /// The folder with the programs.
    pub(crate) programs: PathBuf,
    pub(crate) architecture: String,
    pub(crate) revision: Revision,
    pub(crate) maintainer: String,
    pub(crate) compression: Compression,
}

/// The revision of a package and the time of its files, in seconds since 1970.
pub(crate) struct Revision {
    pub(crate) name: String,
    pub(crate) time: String,
}

impl Revision {
    /// Debug builds always have this one, so that the same programs make the same archive.
    fn first() -> Self {
        Self { name: "1".to_owned(), time: "1700000000".to_owned() }
    }

    /// From the time of the commit, so that apt takes a later build of the same version as an upgrade.
    pub(crate) fn of_commit() -> Self {
        let commit = |format: &str| {
            let words = ["TZ=UTC", "git", "log", "-1", "--date=format-local:%Y%m%d.%H%M", format];
            run::output("env", &words).ok().map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
        };
        commit("--format=%cd").zip(commit("--format=%ct")).map_or_else(Self::first, |(name, time)| Self { name, time })
    }

    /// `format`: as for date(1).
    pub(crate) fn date(&self, format: &str) -> Result<String> {
        let words = ["LC_ALL=C", "date", "--utc", &format!("--date=@{}", self.time), &format!("+{format}")];
        Ok(run::output("env", &words)?.trim().to_owned())
    }
}

impl Build {
    /// The debug programs that were built last.
    pub(crate) fn debug() -> Result<Self> {
        let architecture = run::output("dpkg", &["--print-architecture"])?.trim().to_owned();
        Ok(Self { architecture, ..Self::unpackaged(run::target().join("debug")) })
    }

    /// Needs no dpkg.
    pub(crate) fn unpackaged(programs: PathBuf) -> Self {
        Self {
            programs,
            architecture: String::new(),
            revision: Revision::first(),
            maintainer: LOCAL_MAINTAINER.to_owned(),
            compression: Compression::None,
        }
    }

    /// Builds the programs of all packages. `architecture`: that of this machine by default.
    pub(crate) fn compile(profile: Profile, architecture: Option<&str>) -> Result<Self> {
        packages::install(packages::BUILD)?;
        let native = Self::debug()?;
        if profile == Profile::Dev {
            return run::cargo(&["build", "--workspace", "--bins"]).map(|()| native);
        }
        let mut cargo = dist()?;
        cargo.args(["--package", "ricci", "--package", "luci", "--bins"]);
        if profile == Profile::Optimised {
            cargo.env("OMIT_COMMIT", "1");
        }
        let architecture = architecture.unwrap_or(&native.architecture).to_owned();
        let programs = if architecture == native.architecture {
            run::command(&mut cargo).map(|()| run::target().join("dist"))?
        } else {
            cross_compile(&mut cargo, &architecture)?
        };
        Ok(Self { programs, architecture, revision: Revision::of_commit(), compression: Compression::Best, ..native })
    }

    pub(crate) fn version(&self) -> String {
        format!("{VERSION}-{}", self.revision.name)
    }
}

/// The name of an architecture for compilers, QEMU and RPM.
pub(crate) fn machine(architecture: &str) -> &str {
    match architecture {
        "amd64" => "x86_64",
        "arm64" => "aarch64",
        "ppc64el" => "ppc64le",
        other => other,
    }
}

/// `cargo build` for the packages.
pub(crate) fn dist() -> Result<Command> {
    let mut cargo = dist_unlocked()?;
    cargo.arg("--locked");
    Ok(cargo)
}

/// Like `dist`, but cargo may change Cargo.lock. Messages of panics name source files, so the folders of this machine
/// get fixed names.
pub(crate) fn dist_unlocked() -> Result<Command> {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from).or_else(|| Some(std::env::home_dir()?.join(".cargo")));
    let compiler = run::output("rustc", &["--version", "--verbose"])?;
    let commit = compiler.lines().find_map(|line| line.strip_prefix("commit-hash: ")).unwrap_or("unknown");
    let library = Path::new(run::output("rustc", &["--print", "sysroot"])?.trim()).join("lib/rustlib/src/rust");
    // The last match wins.
    let folders = [
        (run::root(), ".".to_owned()),
        (home.context("neither CARGO_HOME nor HOME is set")?, "/cargo".to_owned()),
        (std::path::absolute(run::target())?, "/target".to_owned()),
        // As without the component rust-src.
        (library, format!("/rustc/{commit}")),
    ];
    let flags = |option: &str| folders.each_ref().map(|(from, to)| format!("{option}={}={to}", from.display()));
    let mut cargo = Command::new(run::cargo_path());
    cargo.args(["build", "--profile", "dist"]);
    cargo.env("CARGO_ENCODED_RUSTFLAGS", flags("--remap-path-prefix").join("\x1f"));
    // The build scripts of C libraries split this variable at blanks.
    let for_c: Vec<String> = flags("-ffile-prefix-map").into_iter().filter(|flag| !flag.contains(' ')).collect();
    cargo.env("CFLAGS", for_c.join(" "));
    Ok(cargo)
}

/// Returns the folder of the programs, after they have started in an emulator.
fn cross_compile(cargo: &mut Command, architecture: &str) -> Result<PathBuf> {
    let machine = machine(architecture);
    let target = format!("{machine}-unknown-linux-gnu");
    packages::install_cross(architecture, machine)?;
    if !Path::new(run::output("rustc", &["--print", "target-libdir", "--target", &target])?.trim()).is_dir() {
        run::program("rustup", &["target", "add", &target])
            .with_context(|| format!("install Rust's standard library for {target}"))?;
    }
    let linker = format!("target.{target}.linker=\"{machine}-linux-gnu-gcc\"");
    run::command(cargo.args(["--target", &target, "--config", &linker]))?;
    let programs = run::target().join(target).join("dist");
    for program in ["luci", "ricci"] {
        run::command(Command::new(format!("qemu-{machine}")).arg(programs.join(program)).arg("--version"))?;
    }
    Ok(programs)
}
