//! RPM packages for Enterprise Linux 9 and 10, with the programs of the Debian packages, and a source package that
//! rpmbuild compiles there without a network. `packaging/rpm/luci.spec` describes them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::packaging::build::{Build, Compression, VERSION, machine};
use crate::packaging::deb::{CRM_TOOLS, FENCE_AGENTS, PACKAGES, Package};
use crate::{packages, run};

/// Enterprise Linux 9 has glibc 2.34.
const GLIBC: (u32, u32) = (2, 34);

/// `cargo xtask package --rpm`
pub(crate) fn everything(build: &Build) -> Result<()> {
    packages::install(packages::RPM)?;
    let folder = run::target().join("rpm");
    let mut archives = pack_into(&folder, build)?;
    archives.push(build_source(&folder, build)?);
    for archive in archives {
        println!("{}", archive.display());
    }
    Ok(())
}

/// The spec file, filled in with the metadata shared with the Debian packages.
fn spec(build: &Build) -> Result<String> {
    let programs = |name: &str| -> Result<String> {
        let package = PACKAGES.iter().find(|package| package.name == name).context("no such package")?;
        Ok(package.programs.join(" "))
    };
    let units: Vec<&str> = PACKAGES.iter().flat_map(|package| package.units).copied().collect();
    let text = fs::read_to_string("packaging/rpm/luci.spec")?
        .replace("${Version}", VERSION)
        .replace("${Release}", &build.revision.name)
        .replace("${Maintainer}", &build.maintainer.replace('%', "%%"))
        .replace("${Date}", &build.revision.date("%a %b %d %Y")?)
        .replace(
            "${Fence agents}",
            &FENCE_AGENTS.map(|agent| format!("Recommends:     fence-agents-{agent}")).join("\n"),
        )
        .replace("${luci programs}", &programs("luci")?)
        .replace("${ricci programs}", &programs("ricci")?)
        .replace("${heartbeat-compat programs}", &programs("heartbeat-compat")?)
        .replace("${crm tools}", &CRM_TOOLS.join(" "))
        .replace("${units}", &units.join(" "));
    Ok(text)
}

fn write_spec(folder: &Path, build: &Build) -> Result<String> {
    fs::create_dir_all(folder)?;
    let path = folder.join("luci.spec");
    fs::write(&path, spec(build)?)?;
    Ok(path.to_string_lossy().into_owned())
}

/// Packages compiled programs.
pub(crate) fn pack_into(folder: &Path, build: &Build) -> Result<Vec<PathBuf>> {
    let (spec, machine, revision) = (write_spec(folder, build)?, machine(&build.architecture), &build.revision.name);
    let compression = match build.compression {
        Compression::None => "w.ufdio",
        Compression::Fast => "w1.zstdio",
        Compression::Best => "w19.zstdio",
    };
    let definitions = [
        &format!("_topdir {}", folder.display()),
        &format!("programs {}", build.programs.display()),
        &format!("_binary_payload {compression}"),
        // Nothing of this machine or this moment gets into the packages.
        "_buildhost reproducible",
        "use_source_date_epoch_as_buildtime 1",
        "clamp_mtime_to_source_date_epoch 1",
    ];
    let mut rpmbuild = Command::new("rpmbuild");
    rpmbuild.args(["-bb", "--quiet", "--build-in-place", "--nodeps", "--target", &format!("{machine}-linux")]);
    rpmbuild.args(definitions.into_iter().flat_map(|definition| ["--define", definition])).arg(spec);
    run::command(rpmbuild.env("SOURCE_DATE_EPOCH", &build.revision.time))?;
    let path = |package: &Package| {
        let machine = if package.binaries().is_empty() { "noarch" } else { machine };
        folder.join(format!("RPMS/{machine}/{}-{VERSION}-{revision}.{machine}.rpm", package.name))
    };
    let archives: Vec<PathBuf> = PACKAGES.iter().map(path).collect();
    for archive in &archives {
        check_glibc(&run::output("rpm", &["--query", "--requires", "--package", &archive.to_string_lossy()])?)?;
    }
    Ok(archives)
}

/// Programs that were compiled on a newer system do not start on an older one.
fn check_glibc(requires: &str) -> Result<()> {
    for line in requires.lines() {
        let Some((_, version)) = line.split_once("(GLIBC_") else { continue };
        let mut parts = version.trim_end_matches("(64bit)").trim_end_matches(')').split('.').map(str::parse::<u32>);
        let (Some(Ok(major)), Some(Ok(minor))) = (parts.next(), parts.next()) else { continue };
        if (major, minor) > GLIBC {
            bail!(
                "these programs need glibc {major}.{minor}, and Enterprise Linux 9 has 2.34; build the packages on Debian 12"
            );
        }
    }
    Ok(())
}

/// The committed source with all crates.
fn build_source(folder: &Path, build: &Build) -> Result<PathBuf> {
    let name = format!("luci-{VERSION}");
    let (stage, sources) = (folder.join("stage"), folder.join("SOURCES"));
    if stage.exists() {
        fs::remove_dir_all(&stage)?;
    }
    let tree = stage.join(&name);
    fs::create_dir_all(&tree)?;
    fs::create_dir_all(&sources)?;
    let (tar, tree_text) = (stage.join("source.tar"), tree.to_string_lossy().into_owned());
    let tar = tar.to_string_lossy();
    run::program("git", &["archive", "--output", &tar, "HEAD"])?;
    run::program("tar", &["--extract", "--file", &tar, "--directory", &tree_text])?;
    run::output(
        &run::cargo_path(),
        &["vendor", "--quiet", "--locked", "--versioned-dirs", &format!("{tree_text}/vendor")],
    )?;
    let config = tree.join(".cargo/config.toml");
    let mut text = fs::read_to_string(&config).unwrap_or_default();
    text.push_str("\n[source.crates-io]\nreplace-with = \"vendored-sources\"\n\n[source.vendored-sources]\ndirectory = \"vendor\"\n");
    fs::create_dir_all(tree.join(".cargo"))?;
    fs::write(config, text)?;
    let archive = sources.join(format!("{name}.tar.xz"));
    let (stage_text, archive) = (stage.to_string_lossy(), archive.to_string_lossy());
    let owner = ["--owner=0", "--group=0", "--sort=name", "--use-compress-program=xz -T0 -3"];
    let words = ["--create", "--file", &archive, "--directory", &stage_text];
    run::program("tar", &[&words[..], &owner[..], &[name.as_str()][..]].concat())?;
    fs::remove_dir_all(&stage)?;
    let (spec, topdir) = (write_spec(folder, build)?, format!("_topdir {}", folder.display()));
    run::program("rpmbuild", &["-bs", "--quiet", "--nodeps", "--define", &topdir, &spec])?;
    Ok(folder.join(format!("SRPMS/{name}-{}.src.rpm", build.revision.name)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::packaging::deb;
    use crate::run::output;

    fn package_fake_programs() -> Vec<String> {
        std::env::set_current_dir(run::root()).unwrap();
        let folder = run::target().join("rpm-test");
        let programs = folder.join("programs");
        fs::create_dir_all(&programs).unwrap();
        for program in ["luci", "ricci", "rgmanager", deb::COMMANDS] {
            fs::copy("/bin/true", programs.join(program)).unwrap();
        }
        let built = pack_into(&folder, &Build { programs, ..Build::debug().unwrap() }).unwrap();
        built.into_iter().map(|path| path.to_string_lossy().into_owned()).collect()
    }

    #[test]
    fn packages_hold_every_program_with_dependencies_and_scriptlets_of_enterprise_linux() {
        let built = package_fake_programs();
        let ask = |package: usize, what: &str| -> BTreeSet<String> {
            let text = output("rpm", &["--query", what, "--package", &built[package]]).unwrap();
            text.lines().map(|line| line.trim().to_owned()).collect()
        };
        let (node, console, compat) = (0, 1, 2);
        let files = ask(node, "--list");
        for program in PACKAGES[node].programs {
            assert!(files.contains(&format!("/usr/sbin/{program}")), "{program}");
            assert!(files.contains(&format!("/usr/share/man/man8/{program}.8.gz")), "{program}");
        }
        for file in [
            "/usr/libexec/ricci/ricci",
            "/usr/libexec/ricci/pacemaker/crm_attribute",
            "/usr/lib/systemd/system/rgmanager.service",
            "/usr/lib/firewalld/services/ricci.xml",
            "/usr/lib/systemd/system/corosync.service.d/ricci.conf",
            "/usr/lib/systemd/system/dlm.service.d/ricci.conf",
            "/usr/lib/systemd/system/drbd@.service.d/ricci.conf",
            "/usr/libexec/ricci/fence_dlm",
            "/usr/libexec/ricci/fence_drbd",
            "/usr/libexec/ricci/ipmitool",
            "/usr/lib/ocf/resource.d/ricci/Filesystem",
            "/usr/lib/ocf/resource.d/ricci/drbd",
            "/etc/pam.d/ricci",
            "/usr/share/selinux/packages/luci_ricci.cil",
            "/usr/share/zsh/site-functions/_clustat",
        ] {
            assert!(files.contains(file), "{file}");
        }
        assert_eq!(ask(node, "--configfiles"), BTreeSet::from(["/etc/pam.d/ricci".to_owned()]));
        assert!(ask(console, "--list").contains("/usr/bin/luci"));
        let files = ask(compat, "--list");
        for file in ["/usr/sbin/hb_standby", "/usr/bin/cl_status", "/usr/lib/systemd/system/heartbeat.service"] {
            assert!(files.contains(file), "{file}");
        }
        let witness = 3;
        for file in ["/usr/sbin/cluster-witness", "/usr/lib/systemd/system/cluster-witness.socket"] {
            assert!(ask(witness, "--list").contains(file), "{file}");
        }
        assert!(ask(witness, "--requires").contains("corosync-qnetd"));
        let requires = ask(node, "--requires");
        for package in [
            "corosync >= 3.1",
            "resource-agents",
            "fence-agents-common",
            "iproute",
            "nftables",
            "procps-ng",
            "shadow-utils",
        ] {
            assert!(requires.contains(package), "{package}: {requires:?}");
        }
        assert!(ask(node, "--recommends").contains("fence-agents-ipmilan"));
        // An upgrade restarts ricci and luci, and never rgmanager.
        let scripts: Vec<String> = ask(node, "--scripts").into_iter().collect();
        let restarted: Vec<&String> = scripts.iter().filter(|line| line.contains("mark-restart")).collect();
        assert!(restarted.len() == 1 && !restarted[0].contains("rgmanager"), "{restarted:?}");
    }

    #[test]
    fn selinux_module_compiles_and_opens_no_port_by_default() {
        let source = run::root().join("packaging/selinux/luci_ricci.te");
        let folder = run::target().join("selinux-test");
        fs::create_dir_all(&folder).unwrap();
        let module = folder.join("luci_ricci.cil");
        output("checkmodule", &["-M", "-m", "-C", "-o", &module.to_string_lossy(), &source.to_string_lossy()]).unwrap();
        let rules = fs::read_to_string(module).unwrap();
        let (always, optional) = rules.split_once("(booleanif").unwrap();
        assert!(always.contains("(boolean cluster_postgresql_archive false)"), "{rules}");
        assert!(!always.contains("name_connect") && optional.contains("name_connect"), "{rules}");
    }

    #[test]
    fn programs_for_a_newer_glibc_are_refused() {
        assert!(check_glibc("libc.so.6(GLIBC_2.34)(64bit)\nlibm.so.6(GLIBC_2.2.5)(64bit)\nshadow-utils\n").is_ok());
        assert!(check_glibc("libc.so.6(GLIBC_2.36)(64bit)\n").unwrap_err().to_string().contains("glibc 2.36"));
    }
}
