//! The Debian packages that xtask commands need. Installed packages are left alone, and no services are started.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::run;

/// Needed for building.
pub(crate) const BUILD: &[&[&str]] = &[TOOLCHAIN];

/// Needed to run a cluster of hosts on this machine.
pub(crate) const LAB: &[&[&str]] = &[TOOLCHAIN, HOSTS];

/// Needed for hosts with their own kernels and an iSCSI disk.
pub(crate) const KERNEL: &[&[&str]] =
    &[&["qemu-system-x86", "busybox-static", "cpio", "kmod", "libnfs-utils", "tgt", "xz-utils"]];

/// Needed for `cargo xtask test`.
pub(crate) const QUICK: &[&[&str]] = &[TOOLCHAIN, HOSTS, SERVERS, BROWSER, READERS];

/// All packages, including the browser.
pub(crate) const EVERYTHING: &[&[&str]] = &[TOOLCHAIN, HOSTS, SERVERS, BROWSER, READERS, LINTERS, SLOW];

/// libFuzzer is written in C++.
pub(crate) const FUZZ: &[&[&str]] = &[TOOLCHAIN, &["g++"]];

/// Needed to build RPM packages.
pub(crate) const RPM: &[&[&str]] = &[TOOLCHAIN, &["rpm", "xz-utils", "git"]];

/// Needed for a release, beside the compiler: its signatures, and each of its parts.
pub(crate) const SIGNING: &[&str] = &["gnupg", "git"];
pub(crate) const APT_REPOSITORY: &[&str] = &["apt-utils", "dpkg-dev"];
pub(crate) const DNF_REPOSITORY: &[&str] = &["rpm", "createrepo-c"];
pub(crate) const PACKAGE_LINTERS: &[&str] = &["lintian", "rpmlint"];
pub(crate) const MANUAL: &[&str] = &["python3-venv", "mandoc"];

const TOOLCHAIN: &[&str] = &[
    "gcc",
    "pkg-config",
    "libc6-dev",
    "libcpg-dev",
    "libcfg-dev",
    "libcmap-dev",
    "libquorum-dev",
    "libvotequorum-dev",
    "libpam0g-dev",
    // dpkg-shlibdeps, for packages.
    "dpkg-dev",
];

const HOSTS: &[&str] = &[
    "mmdebstrap",
    "python3-venv",
    "corosync",
    "resource-agents",
    "fence-agents",
    "fence-virt",
    "fence-virtd",
    "openipmi",
    "ipmitool",
    // modprobe, which the file system agent requires.
    "kmod",
    "e2fsprogs",
    "apache2",
    "iproute2",
    "nftables",
    "util-linux",
    "procps",
    "psmisc",
    "rsync",
    "curl",
    // A bus for tests that mock systemd.
    "dbus-daemon",
    "passwd",
    "openssh-client",
];

/// Servers that the tests run as services.
const SERVERS: &[&str] = &["ldirectord", "mariadb-server", "nginx-light", "postgresql", "redis-server"];

const BROWSER: &[&str] = &["chromium", "chromium-driver", "chromium-headless-shell", "fonts-dejavu-core", "openssl"];

/// Only slow tests need these.
const SLOW: &[&str] = &["ansible-core", "fonts-noto-cjk", "prometheus"];

/// Needed to check Python and shell code.
pub(crate) const CHECKS: &[&[&str]] = &[LINTERS];

const LINTERS: &[&str] = &["python3-venv", "shellcheck"];

/// Needed to fetch axe-core if npm is not installed.
pub(crate) const NPM: &[&[&str]] = &[&["npm"]];

/// Shells for testing completions and formatters for testing manual pages.
const READERS: &[&str] = &["rpm", "zsh", "fish", "groff-base", "mandoc"];

/// Fails with a clear message unless run as root.
pub(crate) fn need_root(why: &str) -> Result<()> {
    let me = Command::new("id").arg("-u").output().context("id could not be started")?;
    if String::from_utf8_lossy(&me.stdout).trim() != "0" {
        bail!("root is needed: {why}; run it as root, for example with sudo");
    }
    Ok(())
}

/// Installs the missing packages.
pub(crate) fn install(wanted: &[&[&str]]) -> Result<()> {
    let missing: Vec<&str> =
        wanted.iter().copied().flatten().copied().filter(|package| !is_installed(package)).collect();
    if missing.is_empty() {
        return Ok(());
    }
    println!("installing {}", missing.join(" "));
    need_root("Debian packages have to be installed")?;
    let policy = Policy::no_services()?;
    run::program("apt-get", &["update", "-q"])?;
    let mut words = vec!["install", "-q", "-y", "--no-install-recommends"];
    words.extend(&missing);
    let installed = Command::new("apt-get").args(&words).env("DEBIAN_FRONTEND", "noninteractive").status()?;
    drop(policy);
    if !installed.success() {
        bail!("apt-get {} ended with {installed}", words.join(" "));
    }
    Ok(())
}

/// Installs a C compiler for another processor, its libraries beside those of this machine, and an emulator.
pub(crate) fn install_cross(architecture: &str, machine: &str) -> Result<()> {
    if !run::output("dpkg", &["--print-foreign-architectures"])?.lines().any(|known| known == architecture) {
        need_root("dpkg has to accept packages of another architecture")?;
        run::program("dpkg", &["--add-architecture", architecture])?;
    }
    let libraries = TOOLCHAIN.iter().filter(|package| package.starts_with("lib"));
    let mut names: Vec<String> = libraries.map(|package| format!("{package}:{architecture}")).collect();
    names.extend([format!("gcc-{}-linux-gnu", machine.replace('_', "-")), "qemu-user".to_owned()]);
    install(&[&names.iter().map(String::as_str).collect::<Vec<_>>()])
}

/// A library has one line for each of its architectures.
fn is_installed(package: &str) -> bool {
    let query = Command::new("dpkg-query").args(["-W", "-f", "${db:Status-Status}\n", package]).output();
    query.is_ok_and(|output| output.stdout.split(|byte| *byte == b'\n').any(|line| line == b"installed"))
}

/// Prevents newly installed packages from starting their services until it is dropped.
struct Policy {
    ours: bool,
}

const POLICY: &str = "/usr/sbin/policy-rc.d";

impl Policy {
    fn no_services() -> Result<Self> {
        if Path::new(POLICY).exists() {
            return Ok(Self { ours: false });
        }
        fs::write(POLICY, "#!/bin/sh\nexit 101\n").with_context(|| format!("{POLICY} could not be written"))?;
        fs::set_permissions(POLICY, fs::Permissions::from_mode(0o755))?;
        Ok(Self { ours: true })
    }
}

impl Drop for Policy {
    fn drop(&mut self) {
        if self.ours
            && let Err(error) = fs::remove_file(POLICY)
        {
            eprintln!("{POLICY} could not be removed: {error}; remove it by hand");
        }
    }
}
