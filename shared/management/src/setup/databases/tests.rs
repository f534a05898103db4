//! Entries and reports in; findings, configurations and problems out.

use std::collections::BTreeMap;

use model::conf::edit::apply_all;
use model::conf::types::Conf;
use model::conf::{Edit, load};
use model::ids::{NodeName, ServiceName, Time};
use model::status::{CopyRole, CopyStatus, DatabaseStatus};

use super::edits::{self, SettingsChange};
use super::progress::{CopyWait, Progress};
use super::*;

const EMPTY: &str = "<cluster name='c' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'/>\
    <clusternode name='n2' nodeid='2'/><clusternode name='n3' nodeid='3'/></clusternodes>\
    <rm><service name='web'><ip address='10.0.0.5'/></service></rm></cluster>";

fn conf(text: &str) -> Conf {
    load(text).accept_after(EMPTY).unwrap_or_else(|findings| panic!("{findings:?}\n{text}")).0
}

fn edited(text: &str, edits: &[Edit]) -> String {
    let mut document = load(text).document;
    apply_all(&mut document, edits).unwrap();
    document.print()
}

fn entries() -> NewDatabase {
    let (name, kind, address) = ("db".into(), " Postgres".into(), "\"10.0.0.9/24\" ".into());
    NewDatabase { name, kind, address, ..NewDatabase::default() }
}

fn report(node: &NodeName, change: impl Fn(&str, &mut InstalledServer)) -> Report {
    let mut installed = InstalledServer {
        version: "15".into(),
        directory: "/data".into(),
        contents: Contents::Fresh,
        bytes: 40 << 20,
        free_bytes: 9 << 30,
        port: 5432,
        ..InstalledServer::default()
    };
    change(node.as_str(), &mut installed);
    let facts = CopyFacts { installed: Some(installed), network: Some("10.0.0.0/24".into()), ..CopyFacts::default() };
    Report { node: node.clone(), facts: Ok(facts) }
}

fn review(entries: &NewDatabase, change: impl Fn(&str, &mut InstalledServer)) -> (Vec<String>, Option<Creation>) {
    let wanted = entries.parse(&conf(EMPTY)).unwrap();
    let reports: Vec<Report> = wanted.nodes.iter().map(|node| report(node, &change)).collect();
    let (review, creation) = review_database(&wanted, &conf(EMPTY), &reports, 7);
    (review.findings.iter().map(|finding| finding.text.to_string()).collect(), creation)
}

#[test]
fn invalid_entries_name_their_option() {
    type Case = (fn(&mut NewDatabase), &'static str);
    let cases: [Case; 9] = [
        (|it| it.name = "my db".into(), "name"),
        (|it| it.name = "web".into(), "name"),
        (|it| it.kind = "oracle".into(), "type"),
        (|it| it.address = "10.0.0.300".into(), "address"),
        (|it| it.read_address = "10.0.0.9".into(), "read_address"),
        (|it| it.clients = "10.0.0.0/24, 10.1.0.0/33".into(), "clients"),
        (|it| it.nodes = "N1".into(), "nodes"),
        (|it| (it.nodes, it.source) = ("n1 n2".into(), "n3".into()), "source"),
        (|it| it.mode = "fast".into(), "mode"),
    ];
    for (change, field) in cases {
        let mut wrong = entries();
        change(&mut wrong);
        assert_eq!(wrong.parse(&conf(EMPTY)).map_err(|error| error.field), Err(field), "{wrong:?}");
    }
}

#[test]
fn redis_and_valkey_record_the_accepted_loss_and_get_a_password_but_no_client_networks() {
    for kind in ["redis", "valkey"] {
        let wanted = NewDatabase { kind: kind.to_uppercase(), ..entries() };
        let text = edited(EMPTY, &review(&wanted, |_, _| ()).1.unwrap().edits);
        let added = edits::find(&conf(&text), &ServiceName::parse("db")).unwrap().1.clone();
        assert_eq!(
            (added.kind.name(), added.attribute("mode"), added.attribute("clients")),
            (kind, Some("async"), None)
        );
        assert!(added.attribute("user_password").is_some_and(|it| it.starts_with("secret:")), "{text}");
        let refused = |wrong: NewDatabase| wrong.parse(&conf(EMPTY)).err().map(|error| error.field);
        assert_eq!(refused(NewDatabase { mode: "sync".into(), ..wanted.clone() }), Some("mode"));
        assert_eq!(refused(NewDatabase { clients: "10.0.0.0/24".into(), ..wanted }), Some("clients"));
    }
}

#[test]
fn faults_of_a_node_prevent_the_database() {
    type Case = (fn(&mut InstalledServer), &'static str);
    let cases: [Case; 5] = [
        (|it| it.version = "17".into(), "The nodes have different versions: 15 (n1, n3), 17 (n2)"),
        (|it| it.version_needed = Some("15".into()), "PostgreSQL on n2 is too old"),
        (|it| it.free_bytes = 100 << 20, "n2 has 100 MB free, but a replica needs 552 MB"),
        (|it| it.is_mounted = true, "/data on n2 is a mount point or on a shared file system"),
        (|it| it.port = 5433, "The nodes use different ports: 5432 (n1, n3), 5433 (n2)"),
    ];
    for (change, expected) in cases {
        let (findings, creation) = review(&entries(), |node, it| {
            if node == "n2" {
                change(it)
            }
        });
        assert_eq!((findings, creation), (vec![expected.to_owned()], None));
    }
}

#[test]
fn other_data_is_set_aside_only_if_its_node_is_named() {
    let with_data = |nodes: &'static str| {
        move |node: &str, it: &mut InstalledServer| {
            it.contents = if nodes.contains(node) { Contents::Data } else { Contents::Fresh }
        }
    };
    let only = review(&entries(), with_data("n2")).1.unwrap();
    assert_eq!((only.nodes[0].as_str(), only.set_aside.len()), ("n2", 0));
    assert_eq!(
        review(&entries(), with_data("n2 n3")),
        (vec!["Several nodes have data: n2 (40 MB), n3 (40 MB)".into()], None)
    );
    let chosen = NewDatabase { source: "n3".into(), replace: "n1".into(), ..entries() };
    assert_eq!(review(&chosen, with_data("n2 n3")), (vec!["/data on n2 contains other data (40 MB)".into()], None));
    let typed = review(&NewDatabase { replace: "n2".into(), ..chosen }, with_data("n2 n3")).1.unwrap();
    assert_eq!((typed.nodes[0].as_str(), typed.set_aside), ("n3", vec!["n2".into()]));
}

#[test]
fn database_is_added_changed_and_removed() {
    let wanted = NewDatabase { nodes: "n1,n2".into(), read_address: "10.0.0.10".into(), ..entries() };
    let mut text = edited(EMPTY, &review(&wanted, |_, _| ()).1.unwrap().edits);
    let name = ServiceName::parse("db");
    let nodes = |text: &str| {
        let conf = conf(text);
        conf.copy_nodes(conf.service(&name).unwrap()).map(|node| node.name.to_string()).collect::<Vec<_>>().join(" ")
    };
    let database = |text: &str| edits::find(&conf(text), &name).unwrap().1.clone();
    assert_eq!((nodes(&text), database(&text).clients), ("n1 n2".into(), vec!["10.0.0.0/24".to_owned()]));
    assert_eq!(conf(&text).service(&ServiceName::parse("db-read")).unwrap().needs, std::slice::from_ref(&name));

    let settings = BTreeMap::from([("work_mem".to_owned(), Some("64MB".to_owned()))]);
    let change = SettingsChange { mode: Some("strict".into()), settings, ..SettingsChange::default() };
    text = edited(&text, &[edits::change(&load(&text).document, &conf(&text), &name, &change).unwrap()]);
    assert_eq!((database(&text).mode.name(), &*database(&text).settings["work_mem"]), ("strict", "64MB"));

    let remove = |text: &str, node, primary: &str| {
        edits::remove_copy(&load(text).document, &conf(text), (&name, node), Some(&primary.into()))
    };
    assert!(remove(&text, "n1", "n2").unwrap_err().text.text().contains("needs at least two instances"));
    // Another service in the domain keeps its nodes.
    text = text.replace("<service name='web'", "<service domain='db-copies' name='web'");
    text = edited(&text, &edits::add_copy(&load(&text).document, &conf(&text), &name, &"n3".into()).unwrap());
    assert_eq!((nodes(&text), conf(&text).domain(&"db-copies".into()).unwrap().nodes.len()), ("n1 n2 n3".into(), 2));
    assert!(remove(&text, "n1", "n1").unwrap_err().text.text().contains("the primary runs on"));
    text = edited(&text, &remove(&text, "n1", "n2").unwrap());
    assert_eq!(nodes(&text), "n2 n3");

    let left = conf(&edited(&text, &edits::remove(&conf(&text), &name).unwrap()));
    assert_eq!((left.services.len(), left.domains.len()), (1, 1));
}

#[test]
fn settings_are_read_as_they_are_pasted() {
    let read = edits::read_settings("# tuning\r\n work_mem=64MB # more\nsearch_path = '\"$user\", it''s #1'\nport 1\n")
        .unwrap();
    let values: Vec<&str> = read.values().map(String::as_str).collect();
    assert_eq!(values, ["1", "\"$user\", it's #1", "64MB"]);
    assert_eq!(edits::read_settings(&edits::write_settings(&read)), Ok(read));
    for wrong in ["work_mem", "= 1", "a = 'open", "a = 'b' c", "a = 1\na = 2"] {
        assert!(edits::read_settings(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn copy_that_keeps_failing_ends_the_wait_with_its_cause() {
    let status = |role, failure: Option<&str>| DatabaseStatus {
        primary: Some("n1".into()),
        copies: vec![CopyStatus { node: "n2".into(), role, failure: failure.map(Into::into), ..CopyStatus::default() }],
        ..DatabaseStatus::default()
    };
    let (failed, mut follower) = (status(CopyRole::Failed, Some("disk full")), CopyWait::new("n2".into(), Time(0)));
    assert!(matches!(follower.observe(Some(&failed), Time(0)), Progress::Changed(_)));
    assert_eq!(follower.observe(Some(&failed), Time(1000)), Progress::Unchanged);
    assert!(matches!(
        follower.clone().observe(Some(&status(CopyRole::Streaming, None)), Time(40_000)),
        Progress::Done(_)
    ));
    assert!(matches!(follower.observe(Some(&status(CopyRole::Starting, None)), Time(20_000)), Progress::Changed(_)));
    assert!(
        matches!(follower.observe(Some(&failed), Time(30_000)), Progress::Failed(text) if text.contains("disk full"))
    );
}

#[test]
fn short_gap_in_the_status_does_not_end_the_wait() {
    let copying = DatabaseStatus {
        primary: Some("n1".into()),
        copies: vec![CopyStatus { node: "n2".into(), role: CopyRole::Copying, ..CopyStatus::default() }],
        ..DatabaseStatus::default()
    };
    let mut follower = CopyWait::new("n2".into(), Time(0));
    for (database, at) in [(None, 0), (Some(&copying), 40_000), (None, 41_000)] {
        assert!(matches!(follower.observe(database, Time(at)), Progress::Changed(_)), "{at}");
    }
    assert!(matches!(follower.observe(None, Time(70_000)), Progress::Failed(_)));
}
