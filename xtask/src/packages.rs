//! The Debian packages that xtask commands need. Installed packages are left alone, and no services are started or
//! enabled.

use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::{progress, run};

const INSTALL: &str = include_str!("packages/install.sh");

/// Needed for building.
pub(crate) const BUILD: &[&[&str]] = &[TOOLCHAIN];

/// Needed to run a cluster of hosts on this machine.
pub(crate) const DEMO: &[&[&str]] = &[TOOLCHAIN, OUTSIDE];

/// Needed for tests and benchmarks on hosts.
pub(crate) const LAB: &[&[&str]] = &[TOOLCHAIN, OUTSIDE, HOSTS];

/// Needed for hosts with their own kernels and an iSCSI disk.
pub(crate) const KERNEL: &[&[&str]] =
    &[&["qemu-system-x86", "busybox-static", "cpio", "kmod", "libnfs-utils", "tgt", "xz-utils"]];

/// Needed for `cargo xtask test`.
pub(crate) const QUICK: &[&[&str]] = &[TOOLCHAIN, OUTSIDE, HOSTS, SERVERS, BROWSER, READERS];

/// All packages, including the browser.
pub(crate) const EVERYTHING: &[&[&str]] = &[TOOLCHAIN, OUTSIDE, HOSTS, SERVERS, BROWSER, READERS, LINTERS, SLOW];

/// libFuzzer is written in C++.
pub(crate) const FUZZ: &[&[&str]] = &[TOOLCHAIN, &["g++"]];

/// Needed to build RPM packages.
pub(crate) const RPM: &[&[&str]] = &[TOOLCHAIN, &["rpm", "checkpolicy", "xz-utils", "git"]];

/// Needed for a release, beside the compiler: its signatures, and each of its parts.
pub(crate) const SIGNING: &[&str] = &["gnupg", "git"];
pub(crate) const APT_REPOSITORY: &[&str] = &["apt-utils", "dpkg-dev"];
pub(crate) const DNF_REPOSITORY: &[&str] = &["rpm", "checkpolicy", "createrepo-c"];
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

/// What runs outside of the hosts: their installer, BMCs and network, and a client.
const OUTSIDE: &[&str] = &["mmdebstrap", "openipmi", "iproute2", "nftables", "util-linux", "procps", "curl"];

/// Programs of hosts that tests also run on this machine.
const HOSTS: &[&str] = &[
    "python3-venv",
    "corosync",
    "resource-agents",
    "fence-agents",
    "fence-virt",
    "fence-virtd",
    "ipmitool",
    // modprobe, which the file system agent requires.
    "kmod",
    "e2fsprogs",
    "xfsprogs",
    "apache2",
    "psmisc",
    "rsync",
    // A bus for tests that mock systemd.
    "dbus-daemon",
    "passwd",
    "openssh-client",
    "acl",
    "libcap2-bin",
    // Runs beside the clients of a database.
    "pgbouncer",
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

/// The tools that build RPMs and their SELinux module, shells for testing completions, and formatters for testing
/// manual pages.
const READERS: &[&str] = &["rpm", "checkpolicy", "zsh", "fish", "groff-base", "mandoc"];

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
    progress::step("updating apt's lists", Command::new("apt-get").args(["update", "-q"]))?;
    progress::step(
        "installing packages on this machine",
        Command::new("bash").args(["-c", INSTALL, "install"]).args(missing),
    )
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_services_are_not_enabled_however_apt_ends() {
        let script = include_str!("packages/install_test.sh");
        let done =
            Command::new("unshare").args(["--mount", "--net", "bash", "-c", script, "test", INSTALL]).output().unwrap();
        assert_eq!(
            String::from_utf8_lossy(&done.stdout),
            "new: exit 0, policy 101\ninterrupted: exit 130, policy 101\nfailed: exit 100, policy 101\n\
             etc/systemd/system/multi-user.target.wants/sample-old.service\netc/rc2.d/S01sample-old\n",
            "{}",
            String::from_utf8_lossy(&done.stderr)
        );
    }
}
