//! Reading, checking and comparing a cluster.conf takes linear time even for invalid input, because viewers can submit
//! any text for checking.

use std::fmt::Write as _;
use std::time::Duration;

use model::conf::changes::{delta, diff};

/// Each case took minutes with pairwise comparison.
const LONGEST: Duration = Duration::from_secs(20);

/// This thread's CPU time, which is independent of machine load.
pub(crate) fn worked() -> Duration {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    Duration::from_nanos(statistics.split(' ').next().unwrap().parse().unwrap())
}

/// A file just below the size limit, built from numbered copies of one fragment.
fn file(begin: &str, piece: impl Fn(usize) -> String, end: &str) -> String {
    let mut text = format!(
        "<cluster name='c' config_version='1'><clusternodes><clusternode name='n' nodeid='1'/></clusternodes>{begin}"
    );
    let mut number = 0;
    while text.len() < model::conf::BYTES_MAX - 1000 && number < model::conf::ELEMENTS_MAX / 3 {
        let _ = write!(text, "{}", piece(number));
        number += 1;
    }
    text + end + "</cluster>"
}

#[test]
fn checking_takes_seconds_for_the_largest_file_whatever_is_wrong_with_it() {
    let resources = "<rm><resources>";
    let files = [
        ("unknown references", file("<rm><service name='s'>", |n| format!("<ip ref='10.0.{n}'/>"), "</service></rm>")),
        ("services", file("<rm>", |n| format!("<service name='s{n}' domain='d{n}' depend='service:t{n}'/>"), "</rm>")),
        (
            "a chain of dependencies",
            file("<rm>", |n| format!("<service name='s{n}' depend='service:s{}'/>", n + 1), "</rm>"),
        ),
        (
            "resources of one service",
            file("<rm><service name='s'>", |n| format!("<script name='s{n}' file='/x{n}'/>"), "</service></rm>"),
        ),
        ("definitions", file(resources, |n| format!("<script name='s{n}' file='/x{n}'/>"), "</resources></rm>")),
        (
            "one resource used again and again",
            file(
                "<rm><resources><script name='s' file='/x'/></resources><service name='s'>",
                |_| "<script ref='s' __independent_subtree='2'/>".to_owned(),
                "</service></rm>",
            ),
        ),
        (
            "fence devices",
            file("<fencedevices>", |n| format!("<fencedevice name='d{n}' agent='fence_apc'/>"), "</fencedevices>"),
        ),
        ("references in one value", file("<rm x='", |_| "&amp;".repeat(12), "'/>")),
        ("nodes", file("", |n| format!("<clusternodes><clusternode name='m{n}' nodeid='{n}'/></clusternodes>"), "")),
        (
            "domain nodes",
            file(
                "<rm><failoverdomains><failoverdomain name='d'>",
                |n| format!("<failoverdomainnode name='m{n}'/>"),
                "</failoverdomain></failoverdomains></rm>",
            ),
        ),
    ];
    for (what, text) in files {
        let begun = worked();
        let loaded = model::conf::load(&text);
        assert!(loaded.document.is_well_formed(), "{what}: {:?}", loaded.findings.first());
        model::conf::agent_validation::questions(&loaded, None);
        let conf = loaded.conf.unwrap();
        diff::diff(&conf, &conf);
        delta::Delta::between(&conf, &conf);
        let taken = worked().saturating_sub(begun);
        assert!(taken < LONGEST, "{what} took {taken:?}");
    }
}
