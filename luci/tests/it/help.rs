//! The manual in the console: every link to it and within it leads to a section that exists.

use std::collections::BTreeMap;

use axum::http::{Method, StatusCode};
use backend::repo::accounts::users::Role;
use luci::http::{help_for_route, routes};
use management::health::ProblemKind;

use crate::support::console::{Browser, TestApp};

fn attributes(body: &str, name: &str) -> Vec<String> {
    let mark = format!(" {name}=\"");
    body.split(&mark).skip(1).filter_map(|rest| rest.split('"').next()).map(str::to_owned).collect()
}

async fn viewer(luci: &TestApp) -> Browser {
    luci.login("vera", Role::Viewer).await
}

#[tokio::test]
async fn every_link_of_a_page_a_problem_or_the_manual_leads_to_its_section() {
    let luci = TestApp::new().await;
    let mut browser = viewer(&luci).await;
    let mut waiting: Vec<String> = routes().iter().map(|route| help_for_route(route.path)).collect();
    waiting.extend(ProblemKind::ALL.map(views::manual::of_problem_kind));
    waiting.push("/manual".to_owned());
    let mut anchors: BTreeMap<String, Vec<String>> = BTreeMap::new();
    while let Some(link) = waiting.pop() {
        let (page, anchor) = link.split_once('#').unwrap_or((&link, "content"));
        if !anchors.contains_key(page) {
            let answer = browser.get(page).await;
            assert_eq!(answer.status, StatusCode::OK, "{link}");
            for target in attributes(&answer.body, "href") {
                match target.chars().next() {
                    Some('#') => waiting.push(format!("{page}{target}")),
                    _ if target.starts_with("/manual") => waiting.push(target),
                    _ => assert!(target.starts_with('/') || target.contains("://"), "{page}: {target}"),
                }
            }
            for picture in attributes(&answer.body, "src") {
                assert!(picture.starts_with("/manual/docs/images/"), "{page}: {picture}");
                assert_eq!(browser.head(&picture).await.status, StatusCode::OK, "{page}: {picture}");
            }
            anchors.insert(page.to_owned(), attributes(&answer.body, "id"));
        }
        assert!(anchors[page].iter().any(|id| id == anchor), "{link}");
    }
    assert!(anchors.len() > 100, "{}", anchors.len());
}

#[test]
fn no_page_of_a_cluster_falls_back_to_the_section_on_the_overview() {
    let overview = help_for_route("/clusters/{cluster}");
    let all = routes();
    let pages = all.iter().filter(|route| route.method == Method::GET && !route.path.ends_with("-stream"));
    let without: Vec<&str> = pages.map(|route| route.path).filter(|path| help_for_route(path) == overview).collect();
    assert_eq!(without, ["/clusters/{cluster}"]);
}

#[tokio::test]
async fn page_links_to_its_own_section() {
    let luci = TestApp::new().await;
    let mut browser = viewer(&luci).await;
    for (page, section) in [("/account", "docs/guides/console.md#preferences"), ("/tasks", "docs/guides/tasks.md")] {
        assert!(attributes(&browser.get(page).await.body, "href").contains(&format!("/manual/{section}")), "{page}");
    }
}

#[tokio::test]
async fn search_puts_the_guide_for_a_job_first_and_keeps_the_query_as_text() {
    let luci = TestApp::new().await;
    let mut browser = viewer(&luci).await;
    for (query, guide) in [
        ("Replace+a+dead+node%3F", "replace-a-node"),
        ("LDAP", "ldap"),
        ("%22cron+job%22", "cron-job"),
        ("fencing", "fencing"),
        ("2fa", "console-accounts"),
    ] {
        let links = attributes(&browser.get(&format!("/manual?q={query}")).await.body, "href");
        let first = links.iter().find(|link| link.starts_with("/manual/")).expect("a hit");
        assert!(first.starts_with(&format!("/manual/docs/guides/{guide}.md#")), "{query}: {first}");
    }
    let page = browser.get("/manual?q=%3Cblink%3Exyzzy").await;
    assert!(page.text().contains("No matches for") && !page.body.contains("<blink>"), "{}", page.body);
    for missing in ["/manual/docs/nothing", "/manual/docs/%2e%2e/Cargo.toml", "/manual/docs/man/ccs.8"] {
        assert_eq!(browser.get(missing).await.status, StatusCode::NOT_FOUND, "{missing}");
    }
}
