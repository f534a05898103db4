//! Debian packages: `ricci` for cluster nodes, `luci` for the console, `heartbeat-compat` for the habits of Heartbeat,
//! `cluster-witness` for a quorum device, `pacemaker-compat` for programs that call Pacemaker's tools. All are made from
//! one build. The control files and maintainer scripts are in `packaging/debian`; the list of installed files is here.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

use crate::packaging::build::{Build, Compression, Profile};
use crate::packaging::manual;
use crate::run;

pub(crate) struct Package {
    pub(crate) name: &'static str,
    /// Each comes with its manual page and its completions, if it has options.
    pub(crate) programs: &'static [&'static str],
    pub(crate) programs_go_to: &'static str,
    pub(crate) units: &'static [&'static str],
    /// File or folder in the project, folder in the package.
    pub(crate) others: &'static [(&'static str, &'static str)],
    /// Symbolic link in the package, its target.
    pub(crate) links: &'static [(&'static str, &'static str)],
}

/// The program behind the commands, in the package `ricci`.
pub(crate) const COMMANDS: &str = "cluster-commands";

/// All other programs are symbolic links to [`COMMANDS`].
pub(crate) const DAEMONS: [&str; 3] = ["luci", "ricci", "rgmanager"];

impl Package {
    /// Its control file, with the placeholders that depend on the build.
    pub(crate) fn control(&self) -> Result<String> {
        // Enterprise Linux has no agent for Proxmox VE.
        let agents = FENCE_AGENTS.iter().chain(&["pve"]).map(|agent| format!("fence-agents-{agent} | fence-agents"));
        let agents = agents.collect::<Vec<_>>().join(", ");
        Ok(fs::read_to_string(format!("packaging/debian/{}/control", self.name))?.replace("${Fence agents}", &agents))
    }

    /// The compiled files: name and path in the package.
    pub(crate) fn binaries(&self) -> Vec<(&'static str, String)> {
        let daemons = self.programs.iter().filter(|program| DAEMONS.contains(program));
        let commands = (self.name == "ricci").then(|| (COMMANDS, format!("usr/libexec/ricci/{COMMANDS}")));
        daemons.map(|daemon| (*daemon, format!("{}/{daemon}", self.programs_go_to))).chain(commands).collect()
    }
}

pub(crate) const PACKAGES: [Package; 5] = [
    Package {
        name: "ricci",
        programs: &[
            "ricci",
            "rgmanager",
            "clustat",
            "clusvcadm",
            "ccs",
            "ccs_config_validate",
            "cman_tool",
            "fence_node",
            "fence_tool",
            "fence_check",
            "fence_ack_manual",
            "rg_test",
        ],
        programs_go_to: "usr/sbin",
        units: &["ricci.service", "rgmanager.service"],
        others: &[
            ("packaging/pam.d/ricci", "etc/pam.d"),
            ("packaging/logrotate/ricci", "etc/logrotate.d"),
            ("packaging/needrestart/ricci.conf", "etc/needrestart/conf.d"),
            ("packaging/apt/51ricci-unattended-upgrades", "etc/apt/apt.conf.d"),
            ("packaging/corosync/ricci.conf", "usr/lib/systemd/system/corosync.service.d"),
            ("packaging/sleep/ricci.conf", "usr/lib/systemd/system/sleep.target.d"),
            ("packaging/dlm/ricci.conf", "usr/lib/systemd/system/dlm.service.d"),
            ("packaging/dlm/fence_dlm", "usr/libexec/ricci"),
            ("packaging/drbd/ricci.conf", "usr/lib/systemd/system/drbd@.service.d"),
            ("packaging/drbd/fence_drbd", "usr/libexec/ricci"),
            ("packaging/drbd/folder_space", "usr/libexec/ricci"),
            ("packaging/ipmi/ipmitool", "usr/libexec/ricci"),
            ("packaging/pacemaker", "usr/libexec/ricci/pacemaker"),
            ("packaging/agents", "usr/lib/ocf/resource.d/ricci"),
        ],
        links: &[],
    },
    Package {
        name: "luci",
        programs: &["luci"],
        programs_go_to: "usr/bin",
        units: &["luci.service"],
        others: &[
            ("packaging/monitoring", "usr/share/doc/luci/monitoring"),
            ("static/inter-licence.txt", "usr/share/doc/luci"),
        ],
        links: &[],
    },
    Package {
        name: "heartbeat-compat",
        programs: &["cl_status", "ha_log", "hb_standby", "hb_takeover"],
        programs_go_to: "usr/sbin",
        units: &["ha-log.service"],
        others: &[("packaging/heartbeat/init.d", "etc/init.d"), ("packaging/heartbeat/logrotate.d", "etc/logrotate.d")],
        // Where Heartbeat had them.
        links: &[
            ("usr/bin/cl_status", "../sbin/cl_status"),
            ("usr/share/heartbeat/hb_standby", "../../sbin/hb_standby"),
            ("usr/share/heartbeat/hb_takeover", "../../sbin/hb_takeover"),
            ("usr/lib/systemd/system/heartbeat.service", "rgmanager.service"),
        ],
    },
    Package {
        name: "cluster-witness",
        programs: &[],
        programs_go_to: "usr/sbin",
        units: &["cluster-witness.socket", "cluster-witness@.service"],
        others: &[
            ("packaging/witness/cluster-witness", "usr/sbin"),
            ("packaging/witness/cluster-witness.8", "usr/share/man/man8"),
            ("packaging/witness/cluster-witness.conf", "usr/lib/systemd/system/corosync-qnetd.service.d"),
        ],
        links: &[],
    },
    Package {
        name: "pacemaker-compat",
        programs: &[],
        programs_go_to: "usr/sbin",
        units: &[],
        others: &[],
        links: &[],
    },
];

/// The stand-ins for Pacemaker's tools. `ricci` has them in a folder for agents, and `pacemaker-compat` in their usual
/// place.
pub(crate) const CRM_TOOLS: [&str; 7] =
    ["attrd_updater", "cibadmin", "crm_attribute", "crm_master", "crm_mon", "crm_node", "crm_resource"];

/// Fence agents that are installed with a node unless the administrator declines: those that need nothing large. Debian
/// 12 has all agents in one package; elsewhere each has its own, and those for clouds bring hundreds of megabytes.
pub(crate) const FENCE_AGENTS: [&str; 29] = [
    "apc",
    "apc-snmp",
    "bladecenter",
    "brocade",
    "cisco-mds",
    "cisco-ucs",
    "drac5",
    "eaton-snmp",
    "eps",
    "hpblade",
    "ibmblade",
    "ifmib",
    "ilo-mp",
    "ilo-ssh",
    "ilo2",
    "intelmodular",
    "ipdu",
    "ipmilan",
    "kdump",
    "lpar",
    "redfish",
    "rhevm",
    "rsa",
    "rsb",
    "scsi",
    "virsh",
    "vmware-rest",
    "vmware-soap",
    "wti",
];

/// `cargo xtask package`
pub(crate) fn everything(build: &Build) -> Result<()> {
    for archive in pack_built(build)? {
        println!("{}", archive.display());
    }
    Ok(())
}

/// Builds the packages for this machine and returns the paths of the archives.
pub(crate) fn build(profile: Profile) -> Result<Vec<PathBuf>> {
    pack_built(&Build::compile(profile, None)?)
}

/// Packs only the package `ricci`, for the hosts of benchmarks. Returns the path of the archive.
///
/// luci is compiled too. Without it, cargo would select other features of shared crates than for a release.
pub(crate) fn build_for_nodes(profile: Profile) -> Result<PathBuf> {
    let build = Build { compression: Compression::None, ..Build::compile(profile, None)? };
    pack(&PACKAGES[0], &build, &build.programs.join("debian-for-nodes"))
}

/// Replaces the packages in the target directory.
pub(crate) fn pack_built(build: &Build) -> Result<Vec<PathBuf>> {
    let is_debug = build.compression == Compression::None;
    pack_into(&run::target().join(if is_debug { "debug/debian" } else { "debian" }), build)
}

pub(crate) fn pack_into(archives: &Path, build: &Build) -> Result<Vec<PathBuf>> {
    PACKAGES.iter().map(|package| pack(package, build, archives)).collect()
}

fn pack(package: &Package, build: &Build, archives: &Path) -> Result<PathBuf> {
    let tree = archives.join(package.name);
    if tree.exists() {
        fs::remove_dir_all(&tree)?;
    }
    fs::create_dir_all(&tree)?;
    fs::set_permissions(&tree, fs::Permissions::from_mode(0o755))?;
    fill(package, &tree, build)?;
    if build.compression == Compression::None {
        strip(package, &tree)?;
    }
    write_control(package, &tree, build)?;
    remove_older(archives, package.name)?;
    let archive = archives.join(format!("{}_{}_{}.deb", package.name, build.version(), build.architecture));
    let compression: &[&str] = match build.compression {
        Compression::None => &["-Znone"],
        Compression::Fast => &["-Zgzip", "-z1"],
        Compression::Best => &["-Zxz"],
    };
    let mut dpkg = Command::new("dpkg-deb");
    dpkg.args(["--build", "--root-owner-group"]).args(compression).args([&tree, &archive]);
    run::command(dpkg.env("SOURCE_DATE_EPOCH", &build.revision.time).stdout(Stdio::null()))?;
    fs::remove_dir_all(&tree)?;
    Ok(archive)
}

/// The documents name the archive as `ricci_*.deb`.
fn remove_older(archives: &Path, package: &str) -> Result<()> {
    for entry in fs::read_dir(archives)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if name.starts_with(&format!("{package}_")) && name.ends_with(".deb") {
            fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// Puts all files of a package below `tree`.
pub(crate) fn fill(package: &Package, tree: &Path, build: &Build) -> Result<()> {
    install_files(package, tree, &build.programs)?;
    if manual::PACKAGES.contains(&package.name) {
        for file in manual::files()? {
            put(&file, tree, &format!("usr/share/doc/{}/{}", package.name, file.display()), 0o644)?;
        }
    }
    install_notices(package, tree, build)
}

fn install_files(package: &Package, tree: &Path, programs: &Path) -> Result<()> {
    for (name, path) in package.binaries() {
        put(&programs.join(name), tree, &path, 0o755)?;
    }
    for program in package.programs {
        if !DAEMONS.contains(program) {
            link(tree, &format!("{}/{program}", package.programs_go_to), &format!("../libexec/ricci/{COMMANDS}"))?;
        }
        put(Path::new(&format!("docs/man/{program}.8")), tree, &format!("usr/share/man/man8/{program}.8"), 0o644)?;
        run::program("gzip", &["-9n", &tree.join(format!("usr/share/man/man8/{program}.8")).to_string_lossy()])?;
        for (shell, file, folder) in completions(program) {
            let source = format!("packaging/completions/{shell}/{file}");
            if Path::new(&source).exists() {
                put(Path::new(&source), tree, &format!("{folder}/{file}"), 0o644)?;
            }
        }
    }
    for unit in package.units {
        let source = format!("packaging/systemd/{unit}");
        put(Path::new(&source), tree, &format!("usr/lib/systemd/system/{unit}"), 0o644)?;
    }
    for (source, folder) in package.others {
        for file in files(Path::new(source))? {
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            let is_program = fs::metadata(&file)?.permissions().mode() & 0o100 != 0;
            put(&file, tree, &format!("{folder}/{name}"), if is_program { 0o755 } else { 0o644 })?;
            if folder.ends_with("man8") {
                run::program("gzip", &["-9n", &tree.join(format!("{folder}/{name}")).to_string_lossy()])?;
            }
        }
    }
    for (path, target) in package.links {
        link(tree, path, target)?;
    }
    for tool in CRM_TOOLS {
        match package.name {
            "ricci" => link(tree, &format!("usr/libexec/ricci/pacemaker/{tool}"), &format!("../{COMMANDS}"))?,
            "pacemaker-compat" => link(tree, &format!("usr/sbin/{tool}"), &format!("../libexec/ricci/{COMMANDS}"))?,
            _ => {}
        }
    }
    Ok(())
}

/// The files that Debian's policy requires of every package.
fn install_notices(package: &Package, tree: &Path, build: &Build) -> Result<()> {
    let (name, documents) = (package.name, format!("usr/share/doc/{}", package.name));
    put(Path::new("packaging/debian/copyright"), tree, &format!("{documents}/copyright"), 0o644)?;
    let overrides = PathBuf::from(format!("packaging/lintian/{name}"));
    if overrides.exists() {
        put(&overrides, tree, &format!("usr/share/lintian/overrides/{name}"), 0o644)?;
    }
    put(Path::new("CHANGELOG.md"), tree, &format!("{documents}/changelog"), 0o644)?;
    let (version, maintainer, date) = (build.version(), &build.maintainer, build.revision.date("%a, %d %b %Y %T %z")?);
    let own = tree.join(format!("{documents}/changelog.Debian"));
    let entry = "  * New upstream release; see changelog.gz.";
    fs::write(&own, format!("{name} ({version}) stable; urgency=medium\n\n{entry}\n\n -- {maintainer}  {date}\n"))?;
    fs::set_permissions(&own, fs::Permissions::from_mode(0o644))?;
    run::command(Command::new("gzip").arg("-9n").args([own.with_extension(""), own]))
}

/// The files of a folder, or the file itself.
fn files(source: &Path) -> Result<Vec<PathBuf>> {
    if source.is_file() {
        return Ok(vec![source.to_path_buf()]);
    }
    let entries = fs::read_dir(source).with_context(|| format!("cannot read {}", source.display()))?;
    entries.map(|entry| Ok(entry?.path())).collect()
}

/// Shell, file name and folder in the package.
fn completions(program: &str) -> [(&'static str, String, &'static str); 3] {
    [
        ("bash", program.to_owned(), "usr/share/bash-completion/completions"),
        ("zsh", format!("_{program}"), "usr/share/zsh/vendor-completions"),
        ("fish", format!("{program}.fish"), "usr/share/fish/vendor_completions.d"),
    ]
}

fn put(source: &Path, tree: &Path, path: &str, mode: u32) -> Result<()> {
    let target = tree.join(path);
    make_folders(tree, path)?;
    fs::copy(source, &target).with_context(|| format!("cannot copy {} to {}", source.display(), target.display()))?;
    fs::set_permissions(&target, fs::Permissions::from_mode(mode))?;
    Ok(())
}

fn link(tree: &Path, path: &str, target: &str) -> Result<()> {
    make_folders(tree, path)?;
    symlink(target, tree.join(path)).with_context(|| format!("cannot create the link {path}"))
}

/// The folders above `path`. They get mode 755 whatever the umask is: dpkg sets the modes of the archive.
fn make_folders(tree: &Path, path: &str) -> Result<()> {
    let mut folder = tree.to_path_buf();
    for part in Path::new(path).parent().into_iter().flat_map(Path::components) {
        folder.push(part);
        if !folder.exists() {
            fs::create_dir_all(&folder)?;
            fs::set_permissions(&folder, fs::Permissions::from_mode(0o755))?;
        }
    }
    Ok(())
}

/// Debug information makes an archive five times as large. Function names stay, for backtraces.
fn strip(package: &Package, tree: &Path) -> Result<()> {
    let strip = |path: &str| run::program("strip", &["--strip-debug", &tree.join(path).to_string_lossy()]);
    package.binaries().iter().try_for_each(|(_, path)| strip(path))
}

/// In KiB, as dpkg-gencontrol counts. The result of `du` depends on the file system.
fn installed_size(path: &Path) -> Result<u64> {
    let metadata = fs::symlink_metadata(path)?;
    if !metadata.is_dir() {
        return Ok(metadata.len().div_ceil(1024));
    }
    fs::read_dir(path)?.try_fold(1, |sum, entry| Ok(sum + installed_size(&entry?.path())?))
}

/// The control file and maintainer scripts in `packaging/debian/PACKAGE`.
fn write_control(package: &Package, tree: &Path, build: &Build) -> Result<()> {
    let source = Path::new("packaging/debian").join(package.name);
    let size = installed_size(tree)?.to_string();
    for entry in fs::read_dir(&source)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let is_script = !["control", "conffiles"].contains(&name.as_str());
        put(&source.join(&name), tree, &format!("DEBIAN/{name}"), if is_script { 0o755 } else { 0o644 })?;
        let file = tree.join("DEBIAN").join(&name);
        fs::write(&file, fs::read_to_string(&file)?.replace("@CRM_TOOLS@", &CRM_TOOLS.join(" ")))?;
    }
    // After the loop: dpkg-shlibdeps finds the package's root by its DEBIAN folder.
    let libraries = libraries(package, tree, &build.architecture)?;
    let control = package
        .control()?
        .replace("${Version}", &build.version())
        .replace("${Maintainer}", &build.maintainer)
        .replace("${Architecture}", &build.architecture)
        .replace("${Installed-Size}", &size)
        .replace("${Libraries}", &libraries);
    fs::write(tree.join("DEBIAN/control"), control)?;
    Ok(())
}

/// The packages of the shared libraries that the programs are linked with, with the versions they need.
fn libraries(package: &Package, tree: &Path, architecture: &str) -> Result<String> {
    if package.binaries().is_empty() {
        return Ok(String::new());
    }
    let scratch = tree.with_extension("shlibdeps");
    fs::create_dir_all(scratch.join("debian"))?;
    fs::write(
        scratch.join("debian/control"),
        format!("Source: {0}\n\nPackage: {0}\nArchitecture: any\n", package.name),
    )?;
    let output = Command::new("dpkg-shlibdeps")
        .arg("-O")
        .args(package.binaries().iter().map(|(_, path)| tree.join(path)))
        .env("DEB_HOST_ARCH", architecture)
        .current_dir(&scratch)
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start dpkg-shlibdeps")?;
    fs::remove_dir_all(&scratch)?;
    if !output.status.success() {
        bail!("dpkg-shlibdeps ended with {}", output.status);
    }
    let text = String::from_utf8(output.stdout).context("dpkg-shlibdeps printed something else than UTF-8")?;
    Ok(text.trim().strip_prefix("shlibs:Depends=").context("dpkg-shlibdeps found no libraries")?.to_owned())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use super::PACKAGES;
    use crate::run::root;

    /// Names of the files in a folder, without `cut` at both ends.
    fn names(folder: &str, cut: (&str, &str)) -> BTreeSet<String> {
        let entries = fs::read_dir(root().join(folder)).expect("a folder").map(|entry| entry.expect("an entry"));
        let name = |entry: fs::DirEntry| entry.file_name().into_string().expect("UTF-8");
        entries.map(name).filter_map(|name| Some(name.strip_prefix(cut.0)?.strip_suffix(cut.1)?.to_owned())).collect()
    }

    #[test]
    fn every_program_manual_completion_and_unit_is_in_a_package() {
        let packaged = |of: fn(&super::Package) -> &'static [&'static str]| -> BTreeSet<String> {
            PACKAGES.iter().flat_map(of).map(|name| (*name).to_owned()).collect()
        };
        let programs = packaged(|package| package.programs);
        let mut built = names("ricci/src/bin", ("", ".rs"));
        // Records what corosync does, for tests.
        assert!(built.remove("cpg_trace"));
        assert!(built.remove(super::COMMANDS));
        built.insert("luci".to_owned());
        assert_eq!(programs, built);
        assert_eq!(programs, names("docs/man", ("", ".8")));
        let mut completed = programs;
        // A daemon without options.
        assert!(completed.remove("rgmanager"));
        for (shell, cut) in [("bash", ("", "")), ("zsh", ("_", "")), ("fish", ("", ".fish"))] {
            assert_eq!(completed, names(&format!("packaging/completions/{shell}"), cut), "{shell}");
        }
        assert_eq!(packaged(|package| package.units), names("packaging/systemd", ("", "")));
    }
}
