//! The list of routes in `docs/reference/api.md` must match the route table. `UPDATE_EXPECT=1` rewrites the list; the
//! text above it is written by hand.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use expect_test::expect_file;
use luci::http::{AccessRule, routes};

const DOCUMENT: &str = "../docs/reference/api.md";
const HEADING: &str = "## Routes\n";
const BASE: &str = "/api/v1/";

#[test]
fn reference_lists_every_route_of_the_api() {
    let written = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(DOCUMENT)).unwrap();
    let (head, _) = written.split_once(HEADING).unwrap();
    let mut text = format!("{head}{HEADING}");
    let mut groups: BTreeMap<String, BTreeMap<(&str, String), String>> = BTreeMap::new();
    for route in routes() {
        let (Some(doc), Some(path)) = (&route.doc, route.path.strip_prefix(BASE)) else { continue };
        let needs = match route.rule {
            AccessRule::Open => "no login",
            AccessRule::Entering | AccessRule::Account => "any account",
            AccessRule::Owner => "any account, unlimited token",
            AccessRule::Luci(_) => "administrator of luci",
            AccessRule::Service(_) | AccessRule::SomeServices(_) => "operator, also by tag",
            AccessRule::OwnTask => "administrator, or its operator",
            AccessRule::Cluster(role) | AccessRule::Task(role) => role.name(),
        };
        let group = match path.strip_prefix("clusters/{cluster}/") {
            Some(rest) => format!("clusters/{{cluster}}/{}", rest.split('/').next().unwrap()),
            None => path.split('/').next().unwrap().to_owned(),
        };
        let line = format!("- `{} {path}` ({needs})\n  {}\n", route.method, doc.summary);
        groups.entry(group).or_default().insert((path, route.method.to_string()), line);
    }
    for (group, lines) in groups {
        write!(text, "\n### {group}\n\n").unwrap();
        text.extend(lines.into_values());
    }
    expect_file!["../../../docs/reference/api.md"].assert_eq(&text);
}
