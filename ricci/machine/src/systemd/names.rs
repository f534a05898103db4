//! Which unit a name stands for: aliases, init scripts, and the units of the node itself.

use std::fs;
use std::path::Path;

pub use model::agents::servers::unit_of_script;

const UNIT_FOLDERS: [&str; 3] = ["/etc/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system"];

/// Without their suffix and instance.
const OF_NODE: &str = "rgmanager ricci ha-log corosync corosync-qdevice sbd dlm lvmlockd lvmlocks drbd iscsid iscsi \
    open-iscsi multipathd dbus dbus-broker networking network ifup NetworkManager ssh sshd docker containerd libvirtd \
    libvirtd-ro libvirtd-admin libvirt-guests virtqemud virtlogd virtlockd getty serial-getty console-getty \
    container-getty user";

/// Such a unit is never a part of a server, and its processes are never killed.
pub fn is_needed_by_node(unit: &str) -> bool {
    let name = unit.rsplit_once('.').map_or(unit, |(name, _)| name);
    let name = name.split('@').next().unwrap_or(name);
    let is_of_systemd = name.starts_with("systemd-") && name != "systemd-nspawn";
    is_of_systemd || OF_NODE.split(' ').any(|own| own == name) || is_boot_target(unit)
}

/// Whether the script only passes its arguments to systemctl, as the distribution's functions for init scripts do.
pub fn redirects(script: &Path) -> bool {
    // The functions resolve links. A script elsewhere may be on storage that does not respond.
    let is_installed = |path: &Path| unit_of_script(&path.to_string_lossy()).is_some();
    if !is_installed(script) || fs::read_link(script).is_ok_and(|to| !is_installed(&script.with_file_name(to))) {
        return false;
    }
    let read = |path: &Path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
    // The script of Debian's PostgreSQL loads them through a library of its own.
    let text = read(script);
    let libraries =
        text.lines().filter_map(|line| line.trim().strip_prefix(". ")).filter(|path| path.starts_with("/usr/"));
    loads_redirection(&libraries.fold(text.clone(), |all, path| all + "\n" + &read(Path::new(path))))
}

/// Whether the unit in this file is the group of the instances of its name, as Debian's postgresql.service is.
pub fn groups_instances(unit: &str, file: &str) -> bool {
    let template = file.strip_suffix(".service").and_then(|name| fs::read_to_string(format!("{name}@.service")).ok());
    template.is_some_and(|text| text.lines().any(|line| line.trim().strip_prefix("PartOf=") == Some(unit)))
}

fn loads_redirection(script: &str) -> bool {
    let code = || script.lines().map(str::trim).filter(|line| !line.starts_with('#') || line.starts_with("#!"));
    let has = |words: &str| code().any(|line| line.contains(words));
    ["lsb/init-functions", "init-d-script", "init.d/functions"].into_iter().any(has) && !has("SYSTEMCTL_SKIP_REDIRECT=")
}

/// The only unit that has this alias while it is enabled. `systemctl disable` deletes the link.
pub(super) fn real_name(alias: &str) -> Option<String> {
    let files = UNIT_FOLDERS.iter().flat_map(fs::read_dir).flatten().flatten();
    let mut names: Vec<String> = files
        .filter(|file| file.file_type().is_ok_and(|kind| kind.is_file()))
        .filter(|file| fs::read_to_string(file.path()).is_ok_and(|text| declares_alias(&text, alias)))
        .filter_map(|file| file.file_name().into_string().ok())
        .filter(|name| Path::new(name).extension() == Path::new(alias).extension())
        .collect();
    names.dedup();
    names.pop().filter(|_| names.is_empty())
}

pub(super) fn declares_alias(unit_file: &str, alias: &str) -> bool {
    let mut settings = unit_file.lines().filter_map(|line| line.split_once('='));
    settings.any(|(key, names)| key.trim() == "Alias" && names.split_whitespace().any(|name| name == alias))
}

/// Every usual boot reaches these (bootup(7)).
const BOOT_TARGETS: [&str; 10] =
    ["default", "graphical", "multi-user", "basic", "sysinit", "sockets", "timers", "paths", "local-fs", "remote-fs"];

pub(super) fn is_boot_target(unit: &str) -> bool {
    unit.strip_suffix(".target").is_some_and(|name| BOOT_TARGETS.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_scripts_that_load_the_functions_redirect() {
        for (script, expected) in [
            ("#!/bin/sh\n. /lib/lsb/init-functions\n", true),
            ("#!/usr/bin/env /lib/init/init-d-script\nDAEMON=/bin/a\n", true),
            ("#!/bin/sh\n  # . /lib/lsb/init-functions\n", false),
            ("SYSTEMCTL_SKIP_REDIRECT=1\n. /etc/init.d/functions\n", false),
        ] {
            assert_eq!(loads_redirection(script), expected, "{script}");
        }
    }

    #[test]
    fn units_of_the_node_are_recognized_by_their_whole_name() {
        for unit in ["ssh.socket", "ifup@eth0.service", "systemd-journald.service", "multi-user.target"] {
            assert!(is_needed_by_node(unit), "{unit}");
        }
        for unit in ["docker-registry.service", "sshguard.service", "user.portal.service", "app.target"] {
            assert!(!is_needed_by_node(unit), "{unit}");
        }
    }
}
