//! For tests that do what an administrator does: read what a command shows, and follow its advice.

#![expect(clippy::print_stdout, reason = "a failed test shows the advice that it has followed")]

use std::time::Duration;

use lab::cluster::Cluster;
use lab::{Endpoint, host_name, wait_for};
use serde_json::Value;

pub(crate) const SOON: Duration = Duration::from_secs(90);

/// Runs a line that must succeed, and returns its output.
pub(crate) fn sh(cluster: &Cluster, host: usize, line: &str) -> String {
    let done = cluster.lab.sh(Endpoint::Host(host), line).unwrap();
    assert!(done.ok(), "{line} on node{host}: {}{}\n{}", done.stdout, done.stderr, cluster.log(host));
    done.stdout
}

/// Waits until the output of a line passes a test.
fn output<T>(cluster: &Cluster, host: usize, (line, what): (&str, &str), test: impl Fn(&str) -> Option<T>) -> T {
    let mut last = String::new();
    let found = wait_for(&format!("{line} on node{host} to show {what:?}"), SOON, || {
        let done = cluster.lab.sh(Endpoint::Host(host), line).ok()?;
        last = done.stdout + &done.stderr;
        test(&last).or_else(|| {
            // The commands would otherwise take the processor from the cluster.
            std::thread::sleep(Duration::from_millis(300));
            None
        })
    });
    found.unwrap_or_else(|error| panic!("{error}: {last}\n{}", cluster.log(host)))
}

pub(crate) fn shows(cluster: &Cluster, host: usize, line: &str, text: &str) {
    output(cluster, host, (line, text), |said| said.contains(text).then_some(()));
}

/// Waits until `clustat --diagnose` names this cause first.
pub(crate) fn cause(cluster: &Cluster, host: usize, code: &str) -> Value {
    output(cluster, host, ("clustat --diagnose -o json", code), |said| {
        Some(serde_json::from_str::<Value>(said).ok()?.pointer_mut("/causes/0")?.take())
            .filter(|cause| cause["code"] == code)
    })
}

/// Runs the command that `clustat --diagnose` gives for this cause.
pub(crate) fn follow(cluster: &Cluster, host: usize, code: &str) {
    let cause = cause(cluster, host, code);
    let on = (1..=cluster.options.hosts).find(|&host| cause["run_on"] == host_name(host).as_str()).unwrap_or(host);
    println!("following the advice on node{on}: {cause}");
    sh(cluster, on, cause["command"].as_str().unwrap_or_else(|| panic!("no command: {cause}")));
}

/// Waits until no node shows a problem.
pub(crate) fn no_problem(cluster: &Cluster) {
    for host in 1..=cluster.options.hosts {
        shows(cluster, host, "clustat --problems", "No problems.");
        shows(cluster, host, "clustat --diagnose", "No problem found");
    }
}

/// The blocks of commands in the section of a page of the manual that begins with this heading.
pub(crate) fn commands_of(page: &str, heading: &str) -> Vec<String> {
    let text = std::fs::read_to_string(format!("{}/../../docs/guides/{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let section = text.split("\n## ").find(|section| section.starts_with(heading)).unwrap();
    section.split("\n\n").filter(|block| block.starts_with("    ")).map(|block| format!("set -e\n{block}")).collect()
}
