//! What only one crate may do: `ricci/machine` alone touches the operating system, and the code of
//! `ricci/rgmanager` runs in the daemon. Called by `tidy`.

use std::path::Path;

/// A text that the product's code in a folder must not contain, and what to use instead.
struct Rule {
    folder: &'static str,
    text: &'static str,
    instead: &'static str,
}

const MACHINE: &str = "ricci/machine";
/// It uses only the standard library, so that it links in a moment.
const LAUNCHER: &str = "ricci/src/launcher.rs";

const OF_MACHINE: [Rule; 8] = [
    Rule { folder: "", text: "Command::new(", instead: "machine::process" },
    // The other crates name the program in advice, and find it in imported files.
    Rule { folder: "ricci", text: "\"systemctl\"", instead: "machine::systemd::systemctl" },
    Rule { folder: "ricci", text: "/systemctl\"", instead: "machine::systemd::systemctl" },
    Rule { folder: "", text: "\"/var/lib/dpkg", instead: "machine::packages" },
    Rule { folder: "", text: "\"/var/lib/rpm", instead: "machine::packages" },
    Rule { folder: "", text: "\"/sys/fs/cgroup", instead: "machine::cgroup" },
    Rule { folder: "", text: "\"cgroup.procs\"", instead: "machine::cgroup" },
    Rule { folder: "", text: "AddressFamily::NETLINK", instead: "machine::netlink" },
];

/// The libraries that depend on the daemon's crate, and all that they may take from it.
const USERS_OF_DAEMON: [&str; 2] = ["ricci/src", "ricci/commands/src"];
const MAIN_OF_DAEMON: &str = "ricci/src/bin/rgmanager.rs";
const LENT_BY_DAEMON: [&str; 4] =
    ["resources::without_cluster", "BackupWork", "{BackupRequest, BackupWork}", "reindex"];

pub(super) fn check(path: &Path, text: &str, complaints: &mut Vec<String>) {
    if is_product(path) {
        check_machine(path, text, complaints);
        check_daemon(path, text, complaints);
    }
}

fn check_daemon(path: &Path, text: &str, complaints: &mut Vec<String>) {
    if !USERS_OF_DAEMON.iter().any(|folder| path.starts_with(folder)) || path == Path::new(MAIN_OF_DAEMON) {
        return;
    }
    for (number, line) in code(text) {
        let mut imports = line.split("rgmanager::").skip(1);
        if imports.any(|import| !LENT_BY_DAEMON.iter().any(|lent| import.starts_with(lent))) {
            let place = format!("{}:{number}", path.display());
            complaints.push(format!("{place}: this code belongs to the daemon; move what both need to ricci/node"));
        }
    }
}

fn check_machine(path: &Path, text: &str, complaints: &mut Vec<String>) {
    if path.starts_with(MACHINE) || path == Path::new(LAUNCHER) {
        return;
    }
    for (number, line) in code(text) {
        for rule in OF_MACHINE.iter().filter(|rule| path.starts_with(rule.folder) && line.contains(rule.text)) {
            let place = format!("{}:{number}", path.display());
            complaints.push(format!("{place}: {} is only allowed in {MACHINE}; use {}", rule.text, rule.instead));
        }
    }
}

fn is_product(path: &Path) -> bool {
    let is_test = path.iter().any(|part| ["tests", "tests.rs", "layout_test.rs"].iter().any(|name| part == *name));
    let is_tool = ["tests", "xtask"].iter().any(|folder| path.starts_with(folder));
    path.iter().any(|part| part == "src") && !is_test && !is_tool
}

/// The numbered lines before the tests of a file, without comments.
fn code(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    (1..).zip(lines).filter(|(_, line)| !line.trim_start().starts_with("//"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(path: &str, text: &str) -> Vec<String> {
        let mut complaints = Vec::new();
        check(Path::new(path), text, &mut complaints);
        complaints
    }

    #[test]
    fn only_the_machine_crate_starts_programs() {
        let start = "fn f() {\n    Command::new(\"ip\");\n}\n";
        assert_eq!(
            complaints("ricci/src/leave.rs", start),
            ["ricci/src/leave.rs:2: Command::new( is only allowed in ricci/machine; use machine::process"]
        );
        for path in ["ricci/machine/src/process/mod.rs", "ricci/tests/cli/main.rs", "tests/lab/src/lib.rs"] {
            assert_eq!(complaints(path, start).len(), 0, "{path}");
        }
        assert_eq!(complaints("ricci/src/leave.rs", &format!("mod tests {{\n{start}}}\n")).len(), 0);
    }

    #[test]
    fn only_its_main_takes_the_inside_of_the_daemon() {
        let import = "use rgmanager::daemon::log;";
        assert_eq!(complaints("ricci/commands/src/clustat/mod.rs", import).len(), 1);
        assert_eq!(complaints("ricci/src/bin/rgmanager.rs", import).len(), 0);
        assert_eq!(complaints("ricci/src/leave.rs", "use rgmanager::resources::without_cluster;").len(), 0);
    }

    #[test]
    fn systemctl_and_dpkg_are_refused_in_code_but_not_in_advice() {
        for (line, expected) in [
            ("run(\"systemctl\", &[])", 1),
            ("capture(\"/usr/bin/systemctl\", &[])", 1),
            ("read(\"/var/lib/dpkg/status\")", 1),
            ("sentence!(\"run: systemctl start ricci\")", 0),
            ("// run(\"systemctl\", &[])", 0),
        ] {
            assert_eq!(complaints("ricci/node/src/secrets.rs", line).len(), expected, "{line}");
        }
    }
}
