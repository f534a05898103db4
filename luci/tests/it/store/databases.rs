//! luci on SQLite and on PostgreSQL: every function in `repo` behaves the same on both, the schemas have the same
//! tables and columns, and a console moves from one to the other by backup and restore.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::path::{Path, PathBuf};

use crate::fake::{Fake, PASSWORD};
use crate::health::survival;
use crate::support::console::TestApp;
use crate::support::postgres::Postgres;
use axum::http::StatusCode;
use backend::ids::{ClusterId, NodeRow, UserId};
use backend::language::Language;
use backend::repo::accounts::access::NewApiToken;
use backend::repo::accounts::sessions::SessionOrigin;
use backend::repo::accounts::users::{Preferences, Role, Theme};
use backend::repo::clusters::{ClusterState, StoredStatus};
use backend::repo::configuration::drafts::{Step as DraftStep, StepContent};
use backend::repo::configuration::versions::{ConfOrigin, StoredConf};
use backend::repo::fence_tests::{ProofCard, ProofVerdict, Rung, RungResult, RungVerdict};
use backend::repo::health::checks::{KEPT_DAYS, StoredFinding};
use backend::repo::health::problems::ReportedProblem;
use backend::repo::history::audit::{AuditFilter, NewAudit};
use backend::repo::history::audit_files::AuditFile;
use backend::repo::history::availability::{Changes, Downtime, DowntimeKind, TrackedPeriod};
use backend::repo::history::events::{self, EventFilter, ReceivedEvents};
use backend::repo::history::incidents::{IncidentChanges, StoredIncident};
use backend::repo::history::notifications::{NewNotice, NoticeKind, PlannedWork, Severity, Target, Webhook};
use backend::repo::history::usage::UsagePoint;
use backend::repo::idempotency::StoredAnswer;
use backend::repo::nodes::NewNode;
use backend::repo::requests::{RequestState, StoredRequest};
use backend::repo::tasks::{StepState, Task, TaskKind, TaskState};
use backend::repo::{Repo, health};
use luci::backup;
use luci::options::Store;
use management::health::{Acceptance, checks};
use management::wire::api::{AgentSummary, DaemonState, NodeReport};
use management::wire::usage::Load;
use model::agents::metadata::{AgentClass, parse};
use model::ids::{BootId, ConfVersion, NodeName, RequestId, ServiceName, Time};
use model::status::{Command, FactKind, Subject};

/// The result of each call. Times are omitted because they vary between runs. IDs are renumbered in order of appearance
/// because PostgreSQL skips one when it rejects a row.
#[derive(Default)]
struct Transcript {
    lines: Vec<String>,
    ids: BTreeMap<String, usize>,
}

impl Transcript {
    fn say(&mut self, call: &str, answer: impl Debug) {
        let text = format!("{call}: {answer:?}");
        let mut plain = String::new();
        let mut digits = String::new();
        for letter in text.chars().chain(['\n']) {
            if letter.is_ascii_digit() {
                digits.push(letter);
                continue;
            }
            let id = ["UserId(", "ClusterId(", "NodeRow(", "TokenId(", "ChannelId("]
                .into_iter()
                .find(|id| plain.ends_with(id));
            match id.filter(|_| !digits.is_empty()) {
                Some(id) => {
                    let next = self.ids.len();
                    let number = *self.ids.entry(format!("{id}{digits}")).or_insert(next);
                    plain.push_str(&number.to_string());
                }
                // A Unix time in milliseconds has thirteen digits.
                None => plain.push_str(if digits.len() == 13 { "TIME" } else { &digits }),
            }
            digits.clear();
            plain.push(letter);
        }
        self.lines.push(plain.trim_end().to_owned());
    }
}

/// `said!(transcript, repo.call(…))`: records the call and its result.
macro_rules! said {
    ($transcript:ident, $repo:ident.$call:ident($($argument:expr),* $(,)?)) => {{
        let answer = $repo.$call($($argument),*).await.unwrap_or_else(|error| panic!("{}: {}", stringify!($call), model::chain(&error)));
        $transcript.say(stringify!($call), &answer);
        answer
    }};
}

async fn accounts(repo: &Repo, out: &mut Transcript) -> UserId {
    said!(out, repo.check_empty());
    assert!(!said!(out, repo.has_users()));
    said!(out, repo.set_setup_link("link"));
    assert!(said!(out, repo.is_setup_link("link")));
    said!(out, repo.can_write());
    assert!(said!(out, repo.use_setup_link("link", "Admin", "hash")));
    assert!(!said!(out, repo.use_setup_link("link", "Other", "hash")));
    assert!(said!(out, repo.add_user("bob", "hash", None)));
    // Names are case-insensitive.
    assert!(!said!(out, repo.add_user("BOB", "hash", None)));
    assert!(said!(out, repo.add_pam_user("Carol", Some(Role::Viewer))));
    let bob = said!(out, repo.user_by_name("Bob")).expect("whatever the case").id;
    said!(out, repo.rehash_password(bob, "better"));
    let preferences = Preferences { theme: Theme::Dark, language: Some(Language::Traditional), lines: 20 };
    said!(out, repo.set_preferences(bob, &preferences));
    assert!(said!(out, repo.set_password("carol", "own")));
    said!(out, repo.set_disabled(bob, false));
    said!(out, repo.user(bob));
    let names: Vec<String> = said!(out, repo.users()).into_iter().map(|user| user.name).collect();
    assert_eq!(names, ["Admin", "bob", "Carol"]);
    let hashes = ["one".to_owned(), "two".to_owned()];
    let from = SessionOrigin { address: "::1", browser: "Browser/1.0" };
    said!(out, repo.open_session("kept", bob, "csrf", from));
    said!(out, repo.open_session("other", bob, "csrf", from));
    said!(out, repo.set_factor(bob, "SECRET", 7, &hashes, Some("kept")));
    assert!(repo.factor(bob).await.expect("factor").is_some_and(|factor| factor.totp_secret == "SECRET"));
    assert!(said!(out, repo.users_with_factor()).contains(&bob));
    assert!(!said!(out, repo.use_step(bob, 7)), "used at the enrolment");
    assert!(said!(out, repo.use_step(bob, 8)));
    assert_eq!(said!(out, repo.use_recovery_code(bob, "one")), Some(1));
    assert_eq!(said!(out, repo.use_recovery_code(bob, "one")), None);
    said!(out, repo.recovery_codes_left(bob));
    for from in [None, Some(Role::Operator), Some(Role::Viewer), None, Some(Role::Administrator)] {
        said!(out, repo.demand_factor(from));
        assert_eq!(said!(out, repo.factor_demanded_from()), from);
    }
    said!(out, repo.session("other", None));
    said!(out, repo.session("kept", Some("Browser/1.0")));
    said!(out, repo.session("kept", Some("Other/1.0")));
    said!(out, repo.set_flash("kept", "said"));
    said!(out, repo.take_flash("kept"));
    said!(out, repo.take_flash("kept"));
    let sessions = repo.sessions_of(bob).await.expect("sessions");
    assert_eq!(sessions.len(), 1);
    assert!(said!(out, repo.revoke_session(bob, sessions[0].id)));
    assert!(said!(out, repo.remove_factor(bob)));
    for token in ["first", "second"] {
        said!(out, repo.open_session(token, bob, "csrf", from));
    }
    said!(out, repo.close_session("first"));
    said!(out, repo.end_sessions_of(bob));
    said!(out, repo.end_all_sessions());
    said!(out, repo.remove_user("CAROL"));
    assert!(!said!(out, repo.is_known_address(bob, "10.0.0.1")));
    said!(out, repo.remember_address(bob, "10.0.0.1"));
    said!(out, repo.remember_address(bob, "10.0.0.1"));
    assert!(said!(out, repo.is_known_address(bob, "10.0.0.1")));
    bob
}

async fn rights(repo: &Repo, out: &mut Transcript, bob: UserId, cluster: ClusterId) {
    said!(out, repo.set_roles(bob, Some(Role::Viewer), &BTreeMap::from([(cluster, Role::Operator)])));
    said!(out, repo.grants_of(bob));
    said!(out, repo.grants());
    for (name, cluster) in [("backup", None), ("Backup", Some(cluster))] {
        let token = NewApiToken { token_hash: name, user: bob, name, role: Role::Viewer, cluster };
        assert!(said!(out, repo.add_api_token(token)));
    }
    let again = NewApiToken { token_hash: "third", user: bob, name: "backup", role: Role::Viewer, cluster: None };
    assert!(!said!(out, repo.add_api_token(again)), "the name is taken");
    let token = said!(out, repo.api_token("backup")).expect("token");
    said!(out, repo.api_token("backup"));
    said!(out, repo.api_tokens_of(bob));
    said!(out, repo.revoke_api_token(bob, token.id));
    said!(out, repo.begin_once(bob, "key", "fingerprint"));
    said!(out, repo.begin_once(bob, "key", "fingerprint"));
    said!(out, repo.begin_once(bob, "key", "other"));
    let answer = StoredAnswer { status: 201, kind: "json".into(), location: None, body: "{}".into() };
    said!(out, repo.end_once(bob, "key", &answer));
    said!(out, repo.begin_once(bob, "key", "fingerprint"));
    said!(out, repo.forget_once(bob, "key"));
    said!(out, repo.begin_once(bob, "key", "other"));
}

async fn trail(repo: &Repo, out: &mut Transcript) {
    for (user, cluster) in [("Admin", None), ("bob", Some("alpha")), ("BOB", Some("beta"))] {
        let entry = NewAudit {
            user,
            address: "::1",
            cluster,
            action: "act",
            object: "x",
            detail: "".into(),
            result: "done".into(),
        };
        said!(out, repo.add_audit(entry));
    }
    let count = |filter: AuditFilter| async move { repo.audit(&filter, 10).await.expect("audit").len() };
    assert_eq!(count(AuditFilter::default()).await, 3);
    assert_eq!(count(AuditFilter { user: Some("Bob".into()), ..AuditFilter::default() }).await, 2);
    assert_eq!(count(AuditFilter { cluster: Some("beta".into()), ..AuditFilter::default() }).await, 1);
    assert_eq!(count(AuditFilter { before: Some(2), ..AuditFilter::default() }).await, 1);
    assert_eq!(count(AuditFilter { visible: Some(vec![]), ..AuditFilter::default() }).await, 0);
    let some = Some(vec!["alpha".to_owned(), "gamma".to_owned()]);
    assert_eq!(count(AuditFilter { visible: some, ..AuditFilter::default() }).await, 1);
    said!(out, repo.audit(&AuditFilter::default(), 2));
    let oldest = said!(out, repo.audit_before(i64::MAX, 1)).remove(0);
    assert!(said!(out, repo.audit_before(0, 9)).is_empty());
    let file = AuditFile { first_id: oldest.id, last_id: oldest.id, name: "file".into(), sha256: "00".into() };
    let (user, action) = ("luci", "move-audit-entries");
    let entry = NewAudit {
        user,
        address: "local",
        cluster: None,
        action,
        object: "file",
        detail: "".into(),
        result: "done".into(),
    };
    said!(out, repo.remove_audit(&file, &entry));
    assert_eq!(repo.audit_before(i64::MAX, 1).await.expect("audit")[0].id, oldest.id + 1);
}

fn report() -> NodeReport {
    let daemon = DaemonState { installed: true, running: true, enabled_at_boot: true, version: None };
    NodeReport {
        hostname: "node1".into(),
        boot_id: BootId("boot".into()),
        ricci_version: "0.1.0".into(),
        uptime_s: 1,
        corosync: daemon.clone(),
        rgmanager: daemon,
        conf: None,
        has_corosync_key: true,
        secrets_missing: Vec::new(),
        operation: None,
        watches: Vec::new(),
        fence_key: None,
        distribution: Default::default(),
        other_cluster: None,
        pauses: None,
    }
}

async fn clusters(repo: &Repo, out: &mut Transcript) -> (ClusterId, NodeRow) {
    for name in ["beta", "Zeta", "alpha"] {
        assert!(said!(out, repo.add_cluster(name, ClusterState::Creating)).is_some());
    }
    assert!(said!(out, repo.add_cluster("alpha", ClusterState::Creating)).is_none());
    let names: Vec<String> = said!(out, repo.clusters()).into_iter().map(|cluster| cluster.name).collect();
    assert_eq!(names, ["Zeta", "alpha", "beta"], "by their bytes");
    let cluster = said!(out, repo.cluster_by_name("alpha")).expect("cluster").id;
    said!(out, repo.set_cluster_state(cluster, ClusterState::Managed));
    said!(out, repo.cluster(cluster));
    said!(out, repo.stored_status(cluster));
    let status = Fake::new().status("node1");
    said!(out, repo.store_status(cluster, &StoredStatus { status, at: 5, from: "node1".into() }));
    assert!(repo.stored_status(cluster).await.expect("status").is_some());
    let new = NewNode { name: "node1".into(), host: "10.0.0.1".into(), port: 60_000 };
    let node = said!(out, repo.add_node(None, &new)).expect("node");
    said!(out, repo.set_node_cluster(node, cluster, &NodeName::from("node1".to_owned())));
    assert!(said!(out, repo.add_node(Some(cluster), &new)).is_none(), "it has one of this name");
    for is_voter in [true, false] {
        said!(out, repo.set_voter(cluster, &new.name, is_voter));
        let machines = said!(out, repo.machines_of(cluster));
        assert_eq!(machines.len() - repo.nodes_of(cluster).await.expect("nodes").len(), usize::from(is_voter));
    }
    said!(out, repo.set_fingerprint(node, "print"));
    said!(out, repo.set_paired(node, 5));
    let paired = repo.node(node).await.expect("read").expect("a node");
    said!(out, repo.set_endpoint(&paired));
    said!(out, repo.store_report(node, &report(), 6));
    said!(out, repo.node(node));
    said!(out, repo.store_silence(node, 7, "not responding"));
    said!(out, repo.store_silence(node, 8, "still none"));
    let point = |value| UsagePoint { at: 9, load: Load::from_values([value; 7]) };
    for mean in [point(1), point(1 << 40)] {
        said!(out, repo.store_usage(node, &mean));
    }
    assert_eq!(said!(out, repo.usage_of(node, 10)), [point(1 << 40)], "a mean replaces the one of its time");
    said!(out, repo.nodes_of(cluster));
    said!(out, repo.node_counts());
    said!(out, repo.move_node(node, "10.0.0.2", 11_111));
    said!(out, repo.node(node));
    (cluster, node)
}

async fn history(repo: &Repo, out: &mut Transcript, cluster: ClusterId, bob: UserId) {
    let conf = |version, accepted| StoredConf {
        version: ConfVersion(version),
        digest: format!("digest{version}").into(),
        text: "<cluster/>".into(),
        author: Some("bob".into()),
        message: "changed".into(),
        origin: ConfOrigin::Luci,
        at: 5,
        accepted,
    };
    for (version, accepted) in [(1, true), (2, false), (3, false)] {
        said!(out, repo.store_conf(cluster, &conf(version, accepted)));
    }
    // A known entry that was accepted stays accepted.
    said!(out, repo.store_conf(cluster, &conf(1, false)));
    said!(out, repo.newest_conf(cluster));
    said!(out, repo.accept_conf(cluster, &"digest2".to_owned().into()));
    assert_eq!(said!(out, repo.newest_digest(cluster)).expect("digest").as_str(), "digest2");
    said!(out, repo.drop_unaccepted_conf(cluster, &"digest2".to_owned().into()));
    said!(out, repo.drop_unaccepted_conf(cluster, &"digest3".to_owned().into()));
    said!(out, repo.conf(cluster, ConfVersion(1)));
    said!(out, repo.conf_by_digest(cluster, &"digest3".to_owned().into()));
    assert_eq!(said!(out, repo.confs(cluster)).len(), 2);
    assert_eq!(said!(out, repo.latest_confs(cluster, 1)).len(), 1);
    let StoredConf { version, digest, text, .. } = conf(2, true);
    let document = serde_json::from_value(serde_json::json!({ "version": version, "digest": digest, "text": text }));
    let found = repo.store_found_conf(cluster, document.expect("a document"), &"node1".into()).await.expect("stored");
    assert_eq!(found.message.as_str(), "changed outside luci; read from node1");
    said!(out, repo.begin_draft(cluster, bob, ConfVersion(2)));
    said!(out, repo.begin_draft(cluster, bob, ConfVersion(3)));
    let content = StepContent::Text("<cluster/>".into());
    let steps = [DraftStep { message: "text".into(), sentence: None, content }];
    said!(out, repo.set_draft(cluster, bob, ConfVersion(2), &steps));
    said!(out, repo.draft(cluster, bob));
    assert_eq!(said!(out, repo.drafted(cluster)).len(), 1);
    said!(out, repo.remove_draft(cluster, bob));
    let fake = Fake::new();
    let facts = fake.change(|world| {
        world.fact(Subject::Cluster, FactKind::NodeLeft, "one left");
        world.fact(Subject::Service(ServiceName::parse("web")), FactKind::ServiceStarted, "web started");
        world.facts.clone()
    });
    assert_eq!(said!(out, repo.store_facts(cluster, &facts, &mut ReceivedEvents::default())), 2);
    assert_eq!(
        said!(out, repo.store_facts(cluster, &facts, &mut ReceivedEvents::default())),
        0,
        "told by another member"
    );
    let only = EventFilter { subject: Some(("service", facts[1].subject_name())), ..EventFilter::default() };
    assert_eq!(said!(out, repo.events(cluster, &only, 10)).len(), 1);
    let problems = EventFilter { problems_only: true, ..EventFilter::default() };
    assert_eq!(said!(out, repo.events(cluster, &problems, 10)).len(), 0);
    assert_eq!(said!(out, repo.events(cluster, &EventFilter::default(), 1)).len(), 1);
    let kinds = EventFilter { kinds: vec!["fenced".into(), "node-left".into()], ..EventFilter::default() };
    assert_eq!(said!(out, repo.events(cluster, &kinds, 10)).len(), 1);
    let before = EventFilter { before: Some(1), ..EventFilter::default() };
    said!(out, repo.events(cluster, &before, 10));
    assert_eq!(said!(out, repo.events_until(cluster, &["fenced", "node-left"], i64::MAX, 10)).len(), 1);
    assert_eq!(said!(out, repo.search_events(cluster, &kinds, 10)).events.len(), 1);
    let words = EventFilter { words: vec!["É".into()], ..only };
    said!(out, repo.search_events(cluster, &words, 10));
    said!(out, repo.last_event(cluster));
    assert_eq!(said!(out, repo.conf_digests(cluster)).len(), 2);
    assert_eq!(said!(out, repo.digests(cluster)).len(), 2);
    assert_eq!(said!(out, repo.remove_older(cluster, 0)), 0);
    said!(out, repo.remove_older_tasks(0));
}

async fn availability(repo: &Repo, out: &mut Transcript, cluster: ClusterId) {
    let row = |from_at, until_at| Downtime { service: "web".into(), kind: DowntimeKind::Unplanned, from_at, until_at };
    let followed = |since_at| TrackedPeriod { service: "web".into(), since_at, until_at: None };
    let put = vec![row(10, Some(20)), row(30, None), row(50, Some(60))];
    let changes = Changes { followed: vec![followed(5)], gone: Vec::new(), put };
    said!(out, repo.change_downtimes(cluster, &changes));
    let changes = Changes { gone: vec![row(50, Some(60))], put: vec![row(30, Some(40))], ..Changes::default() };
    said!(out, repo.change_downtimes(cluster, &changes));
    assert_eq!(said!(out, repo.downtimes(cluster, 20)), [row(30, Some(40))]);
    // Going from down to unknown does not count as up.
    said!(out, repo.trim_downtimes(cluster, 1));
    assert_eq!(said!(out, repo.downtimes(cluster, 0)), [row(30, Some(40))]);
    assert_eq!(said!(out, repo.followed(cluster)), [followed(21)]);
}

async fn incidents(repo: &Repo, out: &mut Transcript, cluster: ClusterId) {
    let row = |id, until_at, settled, data: &str| StoredIncident {
        id,
        last_event: id + 2,
        until_at,
        settled,
        data: data.into(),
    };
    let put = vec![row(1, 50, true, "first"), row(4, 70, false, "second"), row(7, i64::MAX, false, "third")];
    let mut events = said!(out, repo.events_after(cluster, 0, 1));
    events[0].kind = "clients-served".into();
    let newest = said!(out, repo.last_event(cluster));
    said!(out, repo.change_incidents(cluster, &IncidentChanges { put, events, ..IncidentChanges::default() }));
    assert_eq!(repo.events_after(cluster, newest, 9).await.expect("events")[0].kind, "clients-served");
    // A settled incident is neither changed nor removed.
    let put = vec![row(1, 60, false, "other"), row(7, 90, false, "over")];
    said!(
        out,
        repo.change_incidents(cluster, &IncidentChanges { put, gone: vec![1, 4], ..IncidentChanges::default() })
    );
    assert_eq!(said!(out, repo.unsettled_incidents(cluster)), [row(7, 90, false, "over")]);
    assert_eq!(said!(out, repo.incidents_since(cluster, 50, 9)), ["over", "first"]);
    assert_eq!(said!(out, repo.incidents_since(cluster, 51, 9)), ["over"]);
    assert_eq!(said!(out, repo.incidents_around(cluster, &[3, 5, 10])), ["first"]);
    said!(out, repo.remove_older(cluster, 100));
    assert_eq!(said!(out, repo.incidents_since(cluster, 0, 9)), ["over"]);
}

async fn notifications(repo: &Repo, out: &mut Transcript, cluster: ClusterId) {
    let target = Target::Webhook(Webhook { url: "https://hook".into(), ..Webhook::default() });
    let add = async |id, name, cluster| repo.set_channel(id, name, &target, cluster, Severity::Error).await;
    let all = add(None, "all", None).await.expect("added").expect("new");
    let one = add(None, "one", Some(cluster)).await.expect("added").expect("new");
    assert_eq!(add(None, "one", None).await.expect("answer"), None, "the name is taken");
    assert_eq!(add(Some(all), "one", None).await.expect("answer"), None, "the name is taken");
    assert_eq!(add(Some(all), "All", None).await.expect("answer"), Some(all));
    let names: Vec<String> = repo.channels().await.expect("channels").into_iter().map(|one| one.name).collect();
    assert_eq!(names, ["All", "one"]);
    let notice = |incident| NewNotice {
        cluster: "alpha".into(),
        incident,
        kind: NoticeKind::Over,
        severity: Severity::Error,
        title: "web was down".into(),
        text: String::new(),
        link: String::new(),
        topics: Vec::new(),
    };
    for incident in [Some(7), Some(7), Some(8), None] {
        said!(out, repo.add_notice(&[all, one], &notice(incident)));
    }
    assert_eq!(said!(out, repo.noticed("alpha", 7)).len(), 4, "none is written twice");
    let mut next = Vec::new();
    for (channel, _) in repo.due_channels().await.expect("channels") {
        next.push(repo.pending_notices(channel).await.expect("messages").remove(0));
    }
    assert_eq!(next.len(), 2, "one for each channel");
    let last = repo.recent_notices(1).await.expect("messages").remove(0).id;
    said!(out, repo.set_outdated(last));
    assert!(!said!(out, repo.resend_notice(last)), "it is outdated");
    said!(out, repo.end_try(next[0].id, "refused", None));
    assert!(said!(out, repo.resend_notice(next[0].id)));
    assert!(!said!(out, repo.resend_notice(next[0].id)), "it is due already");
    said!(out, repo.end_try(next[1].id, "", None));
    let sent = repo.recent_notices(9).await.expect("messages").into_iter().filter(|notice| notice.sent_at.is_some());
    assert_eq!(sent.map(|notice| notice.id).collect::<Vec<_>>(), [next[1].id]);
    said!(out, repo.set_sent_by_other(next[0].id));
    assert!(repo.recent_notices(9).await.expect("messages").iter().any(|notice| notice.sent_by_other));
    said!(out, repo.set_delivered(next[0].id, &["a@example.org".into(), "b@example.org".into()]));
    for (error, changes, fails) in [("refused", true, true), ("refused", false, true), ("", true, false)] {
        assert_eq!(said!(out, repo.set_channel_error(all, error)), changes);
        assert_eq!(repo.channels().await.expect("channels")[0].failing_since.is_some(), fails);
    }
    let reported = [ReportedProblem {
        name: "ricci/n1".into(),
        severity: Severity::Warning,
        summary: "silent".into(),
        since_at: 5,
    }];
    said!(out, repo.report_problems(cluster, &reported, &[]));
    assert_eq!(said!(out, repo.reported_problems(cluster)), reported);
    let acceptance = Acceptance { by: "anna".into(), reason: "ordered".into(), until: Time(1 << 50) };
    said!(out, repo.set_acceptance(cluster, "check/disk", Some(&acceptance)));
    assert_eq!(said!(out, repo.acceptances(cluster, 0))["check/disk"], acceptance);
    assert!(said!(out, repo.acceptances(cluster, 1 << 50)).is_empty());
    said!(out, repo.set_event_data(0, &events::EventData::default()));
    assert!(said!(out, repo.remove_channel(all)));
    assert!(!said!(out, repo.remove_channel(all)));
    for until_at in [20, 30] {
        let work = PlannedWork { from_at: 10, until_at, user_name: "anna".into() };
        said!(out, repo.set_planned_work(cluster, &work));
        assert_eq!(said!(out, repo.planned_work(cluster)), Some(work));
    }
}

async fn check_results(repo: &Repo, out: &mut Transcript, cluster: ClusterId) {
    assert_eq!(said!(out, repo.check_schedule(cluster)), None);
    for due_at in [4, 5] {
        said!(out, repo.schedule_check(cluster, due_at));
        said!(out, repo.check_schedule(cluster));
    }
    let finding = |node: &str| checks::Finding {
        check: checks::Check::Disk,
        node: Some(node.into()),
        subject: "/".into(),
        severity: checks::Severity::Error,
        text: "full".into(),
        remedy: "delete files".into(),
    };
    let stored = |node, since_at, ended_at| StoredFinding {
        finding: finding(node),
        since_at,
        ended_at,
        told: health::checks::NotificationState::Begun,
    };
    let both = [stored("n1", 5, None), stored("n2", 6, None)];
    said!(out, repo.end_check(cluster, &both, &[], 6, Some(90)));
    assert_eq!(said!(out, repo.check_findings(cluster)), [both[1].clone(), both[0].clone()]);
    said!(out, repo.end_check(cluster, &[stored("n1", 5, Some(7))], &[], 7, None));
    // Findings resolved long ago are removed; open ones are kept.
    let later = (KEPT_DAYS + 1) * 24 * 3600 * 1000;
    said!(out, repo.end_check(cluster, &[], &[], later, Some(later + 1)));
    assert_eq!(said!(out, repo.check_findings(cluster)), [both[1].clone()]);
    let schedule = said!(out, repo.check_schedule(cluster)).expect("a schedule");
    assert_eq!((schedule.due_at, schedule.ended_at), (later + 1, Some(later)));
}

/// The subject of a fact.
trait SubjectName {
    fn subject_name(&self) -> String;
}

impl SubjectName for model::status::Fact {
    fn subject_name(&self) -> String {
        match &self.subject {
            Subject::Cluster => String::new(),
            Subject::Node(name) => name.to_string(),
            Subject::Service(name) => name.to_string(),
        }
    }
}

async fn work(repo: &Repo, out: &mut Transcript, cluster: ClusterId, node: NodeRow) {
    let request = StoredRequest {
        id: RequestId("request".into()),
        cluster,
        command: Command::Standby { node: "node1".to_owned().into() },
        user: "bob".into(),
        at: 5,
        state: RequestState::Sending,
        member: None,
        text: None,
        ended_at: None,
    };
    said!(out, repo.add_request(&request));
    said!(out, repo.open_requests());
    said!(out, repo.set_request(&request.id, RequestState::Accepted, Some(&"node1".to_owned().into()), None, None));
    said!(out, repo.set_request(&request.id, RequestState::Done, None, Some(&"done".into()), Some(9)));
    said!(out, repo.request(&request.id));
    said!(out, repo.recent_requests(cluster, 5));
    let task = |id: &str, state| Task {
        id: id.into(),
        kind: TaskKind::ProveFencing,
        cluster_id: None,
        input: "{}".into(),
        state,
        confirmed_at: None,
        user_name: "bob".into(),
        at: 5,
        ended_at: None,
    };
    said!(
        out,
        repo.add_task(
            &task("task", TaskState::Confirm),
            &[(1, node, "drain"), (0, NodeRow(0), "fence-test"), (2, node, "standby")]
        )
    );
    said!(out, repo.add_task(&task("ended", TaskState::GivenUp), &[]));
    said!(out, repo.set_task_cluster("task", cluster));
    assert!(said!(out, repo.confirm_task("task")));
    assert!(!said!(out, repo.confirm_task("task")));
    assert!(!said!(out, repo.is_stop_requested("task")));
    assert!(said!(out, repo.request_stop("task")) && !said!(out, repo.request_stop("ended")));
    assert!(said!(out, repo.is_stop_requested("task")));
    assert_eq!(said!(out, repo.step_memo("task", node, "standby")), "");
    said!(out, repo.set_step_memo("task", node, "standby", "{}"));
    assert_eq!(said!(out, repo.step_memo("task", node, "standby")), "{}");
    said!(out, repo.leave_running("ended", TaskState::Failed));
    said!(out, repo.set_step_text("task", 2, node, &"waits".into()));
    assert_eq!(said!(out, repo.steps("task")).pop().expect("a step").text, "waits");
    said!(out, repo.set_step("task", 1, node, StepState::Running, &"drains".into()));
    said!(out, repo.set_step("task", 1, node, StepState::Failed, &"cannot".into()));
    said!(out, repo.set_task_state("task", TaskState::Failed));
    let failed = said!(out, repo.task("task")).expect("task");
    let corrected = said!(out, repo.node(node)).expect("node");
    let first = said!(out, repo.newest_conf(cluster));
    assert!(said!(out, repo.correct_task_nodes(&failed, &[&corrected], first.as_ref())));
    assert!(said!(out, repo.retry_task("task")));
    assert!(!said!(out, repo.correct_task_nodes(&failed, &[&corrected], None)));
    assert!(!said!(out, repo.retry_task("task")));
    said!(out, repo.steps("task"));
    said!(out, repo.running_tasks());
    said!(out, repo.open_tasks());
    said!(out, repo.recent_tasks(9));
    said!(out, repo.set_task_state("task", TaskState::Done));
    said!(out, repo.task("task"));
}

async fn devices(repo: &Repo, out: &mut Transcript, cluster: ClusterId, node: NodeRow) {
    let mut rung = RungResult {
        node: "node1".into(),
        tester: "node2".into(),
        method: "power".into(),
        device: "apc".into(),
        rung: Rung::WrongPlug,
        verdict: RungVerdict::Failed,
        code: None,
        output: String::new(),
        duration_ms: 3,
        at: 5,
        methods: "digest".into(),
    };
    said!(out, repo.store_rung(cluster, &rung));
    (rung.verdict, rung.code) = (RungVerdict::NotApplicable, Some(1));
    said!(out, repo.store_rung(cluster, &rung));
    assert_eq!(said!(out, repo.rungs(cluster, "node1")), [rung]);
    let mut card = ProofCard {
        task_id: "task".into(),
        cluster_id: cluster,
        node: "node1".into(),
        user_name: "bob".into(),
        methods: "digest".into(),
        standby: true,
        boot_before: "one".into(),
        fenced_before: None,
        asked_at: 5,
        lost_at: None,
        method: None,
        fencer: None,
        answer: String::new(),
        fenced_at: None,
        boot_after: None,
        back_at: None,
        verdict: ProofVerdict::UnderWay,
    };
    said!(out, repo.store_proof(&card));
    (card.standby, card.lost_at, card.verdict) = (false, Some(6), ProofVerdict::Proven);
    said!(out, repo.store_proof(&card));
    assert_eq!(said!(out, repo.proof("task", &card.node)), Some(card.clone()));
    assert_eq!(said!(out, repo.newest_proofs(cluster)), [card]);
    let list = |digest: &str| {
        vec![AgentSummary {
            name: "fence_apc".into(),
            short: "a device".into(),
            version: None,
            digest: Some(digest.into()),
            problem: None,
        }]
    };
    said!(out, repo.store_agents(node, AgentClass::Fence, &list("one")));
    said!(out, repo.store_agents(node, AgentClass::Fence, &list("two")));
    said!(out, repo.agents(cluster, AgentClass::Fence));
    let schema =
        parse(AgentClass::Fence, "<resource-agent name=\"fence_apc\"><parameters/><actions/></resource-agent>");
    let schema = schema.expect("metadata");
    said!(out, repo.store_schema(cluster, AgentClass::Fence, "fence_apc", "one", &schema));
    said!(out, repo.store_schema(cluster, AgentClass::Fence, "fence_apc", "two", &schema));
    assert!(repo.schema(cluster, AgentClass::Fence, "fence_apc").await.expect("schema").is_some());
    assert_eq!(said!(out, repo.schema_digests(cluster, AgentClass::Fence))["fence_apc"], "two");
}

async fn drills(repo: &Repo, out: &mut Transcript, cluster: ClusterId) {
    use backend::repo::health::drills::DrillResult;
    let mut drill = survival::sample(cluster);
    said!(out, repo.add_drill(&drill));
    assert!(said!(out, repo.mark_drill_caused(&drill.id)));
    assert!(!said!(out, repo.mark_drill_caused(&drill.id)));
    drill.report.detected_ms = Some(5);
    said!(out, repo.set_drill_report(&drill.id, &drill.report));
    assert!(said!(out, repo.end_drill(&drill.id, DrillResult::Aborted)));
    assert!(!said!(out, repo.end_drill(&drill.id, DrillResult::Failed)));
    said!(out, repo.add_drill(&drill));
    assert_eq!(said!(out, repo.drill(&drill.id)).expect("drill").report, drill.report);
    assert_eq!(said!(out, repo.drills(cluster, 5)).len(), 1);
    assert_eq!(said!(out, repo.last_drill(cluster)), Some((drill.id, drill.at, DrillResult::Aborted)));
}

/// Runs each of luci's database operations once.
async fn exercise(repo: &Repo) -> Vec<String> {
    let mut transcript = Transcript::default();
    let out = &mut transcript;
    let bob = accounts(repo, out).await;
    let (cluster, node) = clusters(repo, out).await;
    rights(repo, out, bob, cluster).await;
    trail(repo, out).await;
    history(repo, out, cluster, bob).await;
    availability(repo, out, cluster).await;
    notifications(repo, out, cluster).await;
    check_results(repo, out, cluster).await;
    work(repo, out, cluster, node).await;
    devices(repo, out, cluster, node).await;
    drills(repo, out, cluster).await;
    incidents(repo, out, cluster).await;
    tags_and_renames(repo, out, bob, cluster).await;
    transcript.lines
}

async fn tags_and_renames(repo: &Repo, out: &mut Transcript, bob: UserId, cluster: ClusterId) {
    let grants = BTreeMap::from([(cluster, BTreeSet::from(["shop".to_owned(), "生产".to_owned()]))]);
    said!(out, repo.set_tag_grants(bob, &grants));
    assert_eq!(said!(out, repo.tag_grants_of(bob)), grants);
    said!(out, repo.tag_grants());
    said!(out, repo.set_cluster_tags(cluster, "berlin,prod"));

    let progress = Some(r#"{"down":["service:web","service:web2"]}"#.to_owned());
    let changes = IncidentChanges { progress, gone: vec![], put: vec![], events: vec![] };
    said!(out, repo.change_incidents(cluster, &changes));
    assert_eq!(said!(out, repo.named_by(cluster)), None);
    said!(out, repo.rename_services(cluster, &[("service:web".into(), "service:www".into())], &"abc".into()));
    assert_eq!(said!(out, repo.named_by(cluster)), Some("abc".into()));
    assert_eq!(said!(out, repo.incident_progress(cluster)), r#"{"down":["service:www","service:web2"]}"#);
    assert!(said!(out, repo.downtimes(cluster, 0)).iter().all(|downtime| downtime.service != "service:web"));

    let doomed = repo.add_cluster("doomed", ClusterState::Managed).await.expect("answer").expect("cluster");
    said!(out, repo.remove_destroyed_cluster(doomed, "no such task"));
    assert!(said!(out, repo.cluster(doomed)).is_none());
}

#[tokio::test]
async fn every_function_of_the_store_does_the_same_on_both_databases() {
    let server = Postgres::start();
    let folder = tempfile::tempdir().expect("folder");
    let sqlite = Repo::open(&folder.path().join("luci.db")).await.expect("SQLite");
    let url = server.database("same").await;
    let postgres = Repo::connect(&url).await.expect("PostgreSQL");
    let (left, right) = (exercise(&sqlite).await, exercise(&postgres).await);
    for (left, right) in left.iter().zip(&right) {
        assert_eq!(left, right);
    }
    assert_eq!(left.len(), right.len());

    assert_eq!(sqlite.tables().await.expect("tables"), postgres.tables().await.expect("tables"));
    for table in sqlite.tables().await.expect("tables") {
        let (left, mut right) =
            (sqlite.columns_of(&table).await.expect("columns"), postgres.columns_of(&table).await.expect("columns"));
        right.retain(|column| column != "rowid");
        assert_eq!(left, right, "columns of {table}");
    }

    // Deletion cascades to dependent rows, but not to the audit trail.
    for repo in [&sqlite, &postgres] {
        let cluster = repo.cluster_by_name("alpha").await.expect("answer").expect("cluster");
        let nodes = repo.nodes_of(cluster.id).await.expect("nodes");
        repo.remove_node(nodes[0].id).await.expect("removed");
        repo.remove_cluster(cluster.id).await.expect("removed");
        assert!(repo.task("task").await.expect("answer").is_none());
        assert_eq!(repo.audit(&AuditFilter::default(), 10).await.expect("audit").len(), 3);
    }
    let mut connection = <sqlx::PgConnection as sqlx::Connection>::connect(&url).await.expect("connection");
    for statement in ["UPDATE audit SET result = 'other'", "DELETE FROM audit", "TRUNCATE audit"] {
        let refused = sqlx::query(statement).execute(&mut connection).await.expect_err(statement);
        assert!(refused.to_string().contains("the audit trail is kept"), "{refused}");
    }
    sqlite.close().await;
    postgres.close().await;
}

/// The files in a source directory, excluding subdirectories.
fn files(folder: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(folder);
    let entries = std::fs::read_dir(&folder).expect("a folder of the tree");
    entries.map(|entry| entry.expect("entry").path()).filter(|path| path.is_file()).collect()
}

#[test]
fn no_function_of_the_store_and_no_migration_is_forgotten_here() {
    let own = include_str!("databases.rs");
    // Used by the other test of this file, or by every test of luci.
    let mut missing = BTreeSet::new();
    for path in crate::support::sources::files("luci/backend/src/repo", "rs") {
        let text = std::fs::read_to_string(&path).expect("source");
        for after in text.split("pub async fn ").skip(1) {
            let name = after.split('(').next().expect("a name");
            if !own.contains(&format!("repo.{name}("))
                && !own.contains(&format!(".{name}("))
                && !["copy_to", "take_over"].contains(&name)
            {
                missing.insert(name.to_owned());
            }
        }
    }
    missing.remove("open");
    missing.remove("connect");
    assert!(missing.is_empty(), "not exercised on both databases: {missing:?}");
    let names = |folder: &str| -> BTreeSet<String> {
        files(folder)
            .into_iter()
            .filter_map(|path| Some(path.file_name()?.to_str()?.to_owned()))
            .filter(|name| name.as_str() > "0008")
            .collect()
    };
    assert_eq!(names("migrations"), names("migrations/postgres"), "a migration stands in both folders");
}

#[tokio::test]
async fn a_console_moves_to_postgresql_and_back_by_backup_and_restore() {
    let server = Postgres::start();
    let fake = Fake::new();
    let node = fake.node("node1").await;
    let luci = TestApp::new().await;
    let mut admin = luci.login("admin", Role::Administrator).await;
    admin.create_cluster([(node.name.as_str(), node.address)], PASSWORD).await;
    let folder = tempfile::tempdir().expect("folder");
    let saved = folder.path().join("from-sqlite");
    backup::backup(&luci.state_dir(), &saved).await.expect("backup");
    luci.app.background.stop().await;
    luci.app.repo.close().await;

    let elsewhere = tempfile::tempdir().expect("folder");
    let url = server.database("moved").await;
    let store = Store { state_dir: elsewhere.path().to_owned(), database_url: Some(url) };
    backup::restore(store.clone(), &saved).await.expect("restored");
    assert!(!elsewhere.path().join("luci.db").exists(), "one database, not two");
    let full = backup::restore(store.clone(), &saved).await.expect_err("it holds a console already");
    assert!(format!("{full:#}").contains("the database holds accounts already"), "{full:?}");
    let moved = TestApp::on_store(elsewhere, store.clone()).await;
    let mut browser = moved.login_again("admin").await;
    browser.wait_for("/clusters/alpha", "Quorate").await;
    let page = "/clusters/alpha/add-service";
    let answer = browser.submit(page, page, &[("name", "web"), ("autostart", "on"), ("recovery", "relocate")]).await;
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text());
    // New IDs continue after the copied ones.
    assert!(moved.app.repo.add_user("later", "hash", None).await.expect("added"));
    let before = everything(&moved.app.repo).await;
    let back = folder.path().join("from-postgresql");
    backup::backup(store, &back).await.expect("backup while it serves");
    moved.app.background.stop().await;
    moved.app.repo.close().await;

    let home = tempfile::tempdir().expect("folder");
    backup::restore(home.path(), &back).await.expect("restored");
    let restored = TestApp::on(home).await;
    assert_eq!(everything(&restored.app.repo).await, before);
    let mut browser = restored.login_again("admin").await;
    browser.wait_for("/clusters/alpha/services", "web").await;
}

/// A text dump of the console's data.
async fn everything(repo: &Repo) -> String {
    let cluster = repo.cluster_by_name("alpha").await.expect("answer").expect("cluster");
    let audit = repo.audit(&AuditFilter::default(), 100).await.expect("audit");
    let users = repo.users().await.expect("users");
    let confs = repo.confs(cluster.id).await.expect("versions");
    let tasks = repo.recent_tasks(100).await.expect("tasks");
    assert!(!audit.is_empty() && !confs.is_empty() && !tasks.is_empty());
    // Logging in rehashes nothing, and events of the restart are not compared.
    format!("{cluster:?}\n{audit:?}\n{users:?}\n{confs:?}\n{tasks:?}")
}
