//! Backups and restores. The world itself fails if data is replaced while its database runs.

use management::formats::period::Clock;
use management::setup::databases::backups::{
    BackupEntries, Catalog, Configuration, RestoreEntries, RestoreReview, WorkKind, Writer,
};
use management::setup::review::Loss;
use model::ids::{NodeName, ServiceName, Time};
use model::status::StoredBackup;
use procedures::databases::backups::BackUp;
use procedures::databases::restore::Restore;
use procedures::{Cluster as _, Plan, RunOutcome};
use serde_json::json;

use crate::fake::{Fake, Fault, Job};
use crate::faults::{carry_through, owner, withstands};
use crate::world::{World, conf};

fn db() -> ServiceName {
    ServiceName::parse("db")
}

fn set_up(fake: &Fake) -> Plan {
    let entries = json!({ "repository": "s3://b", "endpoint": "s3.example", "key_id": "AK1", "secret": "canary" });
    let entries: BackupEntries = serde_json::from_value(entries).expect("entries");
    let (review, plan) = fake.get(BackUp::plan(fake, &db(), &entries));
    plan.unwrap_or_else(|| panic!("{:?}", review.findings)).into()
}

fn world(attributes: &str) -> World {
    let database = format!("<database name='db' type='postgresql' {attributes}/>");
    World::new(conf(2, &format!("<service name='db'>{database}<ip address='10.0.0.83'/></service>")))
}

fn with_database() -> World {
    world("")
}

fn with_backups() -> World {
    with_backup_for("backup_repository='/backup'")
}

/// The backup is an hour old.
fn with_backup_for(attributes: &str) -> World {
    let mut world = world(attributes);
    let at = Time(world.now - 3_600_000);
    world.backups.is_prepared = true;
    world.backups.last = Some(StoredBackup { started: at, finished: at, ..StoredBackup::default() });
    world
}

fn review(fake: &Fake, time: &str, is_test: bool) -> (RestoreReview, Option<Restore>) {
    let entries = RestoreEntries { time: time.into(), node: "n2".into(), ..RestoreEntries::default() };
    fake.get(Restore::plan(fake, &db(), &entries, Clock::utc(fake.now().0 * 1000), is_test))
}

fn restore(fake: &Fake) -> Plan {
    review(fake, "10m", false).1.expect("no errors").into()
}

#[test]
fn backups_are_set_up_with_their_key_only_on_the_nodes() {
    let is_right = |world: &World| {
        let has_key =
            |node: &str| world.nodes[&NodeName::from(node)].secrets.keys().any(|it| it.starts_with("db.backup."));
        world.backups.last.is_some() && world.text.contains("backup_secret=\"secret:") && has_key("n1") && has_key("n2")
    };
    withstands(with_database, set_up, is_right);
    assert!(!serde_json::to_string(&set_up(&Fake::new(with_database()))).expect("JSON").contains("canary"));
}

#[test]
pub(crate) fn backup_is_made_now() {
    let is_new = |world: &World| world.backups.last.as_ref().is_some_and(|last| world.now - last.started.0 < 600_000);
    withstands(with_backups, |fake| fake.get(BackUp::now(fake, &db())).into(), is_new);
}

#[test]
pub(crate) fn database_is_restored_once() {
    withstands(with_backups, restore, |world| world.restored() > 0 && owner(world, "db") == "n2");
}

#[test]
fn test_restore_changes_nothing() {
    let is_right = |world: &World| world.backups.tests > 0 && world.restored() == 0 && owner(world, "db") == "n1";
    withstands(with_backups, |fake| review(fake, "", true).1.expect("no errors").into(), is_right);
}

#[test]
fn failed_restore_leaves_the_database_running_with_its_data() {
    let kinds: [fn(WorkKind) -> bool; 2] =
        [|kind| matches!(kind, WorkKind::Restore { .. }), |kind| matches!(kind, WorkKind::Release { .. })];
    for fails in kinds {
        let fake = Fake::new(with_backups());
        fake.world().backups.fails = Some(fails);
        let job = Job::new(&fake, "task", restore(&fake));
        assert!(matches!(fake.block_on(job.run()), Some(Ok(RunOutcome::Failed(_)))));
        let world = fake.world();
        assert_eq!((world.restored(), owner(&world, "db")), (0, "n1".to_owned()));
    }
}

#[test]
fn time_that_cannot_be_restored_is_refused_in_the_review() {
    let fake = Fake::new(with_backups());
    for (time, text) in [("2h", "cannot be restored"), ("2099-01-01 00:00", "is in the future")] {
        let (review, plan) = review(&fake, time, false);
        assert!(plan.is_none() && review.review.findings[0].text.as_str().contains(text), "{review:?}");
    }
}

#[test]
fn restore_to_the_shown_end_of_a_period_names_the_last_commit_before_its_hole() {
    let fake = Fake::new(with_backups());
    let minute = (fake.now().0 / 60_000 - 10) * 60_000;
    let remedies = |at_ms: u64| {
        let findings = review(&fake, &at_ms.to_string(), false).0.review.findings;
        let of_hole = findings.iter().filter(|finding| finding.text.as_str().contains("gap"));
        of_hole.map(|finding| finding.remedy.as_str().to_owned()).collect::<Vec<_>>()
    };
    // The file of the commit is archived later, in the same second, or by a clock that is behind.
    for archived in [minute + 60_000, minute, minute - 5000] {
        fake.world().backups.archived = Some(Time(archived));
        fake.world().backups.hole_after = None;
        assert!(remedies(archived).is_empty());
        fake.world().backups.hole_after = Some(Time(minute + 436));
        assert!(matches!(&remedies(minute)[..], [remedy] if remedy.ends_with(":00.437 UTC.")), "{archived}");
        assert!(remedies(minute + 437).is_empty() && remedies(minute - 1).is_empty());
    }
}

#[test]
fn repository_with_backups_keeps_its_retention_unless_another_is_entered() {
    let lost_cluster = "backup_repository='/backup' backup_keep='14d'";
    for (attributes, recorded, entered, expected) in [
        ("", Some(90), "", "90d"),
        ("", Some(7), "", "7d"),
        ("", None, "", "3650d"),
        ("", Some(90), "30d", "30d"),
        ("", None, "30d", "30d"),
        ("backup_repository='/other' backup_keep='30d'", Some(7), "", "30d"),
        ("backup_repository='/other' backup_keep='30d'", Some(90), "", "90d"),
        // The cluster.conf of a rebuild can be older than the repository's record.
        (lost_cluster, Some(90), "", "90d"),
        (lost_cluster, None, "", "3650d"),
    ] {
        let mut world = with_backup_for(attributes);
        world.backups.catalog.writers = vec![Writer { lineage: 5, keep_days: recorded, ..Writer::default() }];
        if attributes == lost_cluster {
            world.owners.clear();
        }
        let fake = Fake::new(world);
        let backup = BackupEntries { repository: "/backup".into(), keep: entered.into(), ..BackupEntries::default() };
        let mut plans = Vec::new();
        if attributes != lost_cluster {
            plans.push(json!(fake.get(BackUp::plan(&fake, &db(), &backup)).1));
        }
        let entries = RestoreEntries { time: "latest".into(), backup, ..RestoreEntries::default() };
        plans.push(json!(fake.get(Restore::plan(&fake, &db(), &entries, Clock::utc(fake.now().0 * 1000), false)).1));
        for plan in plans {
            assert_eq!(plan["setup"]["attributes"]["backup_keep"], expected, "{attributes} {recorded:?} {entered}");
        }
    }
}

#[test]
fn restore_that_leaves_something_out_needs_consent_but_its_test_does_not() {
    let written = |configuration| Catalog {
        writers: vec![Writer { lineage: 5, configuration, keep_days: Some(14), ..Writer::default() }],
        ..Catalog::default()
    };
    let with_clients = |network: &str| written(Configuration { clients: vec![network.into()], ..Default::default() });
    let with_secret = written(Configuration { omitted: vec!["app.token".into()], ..Default::default() });
    let (own, fresh) = ("backup_repository='/backup'", "clients='10.0.0.0/24 10.0.1.0/24'");
    for (attributes, catalog, expected) in [
        (own, Catalog::default(), None),
        (own, Catalog { has_hole: true, ..Catalog::default() }, Some(Loss::MissingCommits)),
        (own, Catalog { unarchived: Some("0000000100".into()), ..Catalog::default() }, Some(Loss::MissingCommits)),
        (own, Catalog { foreign_timeline: Some(9), ..Catalog::default() }, Some(Loss::ForeignCommits)),
        (fresh, with_clients("10.0.0.0/24"), None),
        (fresh, with_clients("10.9.0.0/24"), Some(Loss::OldSettings)),
        (fresh, with_secret, Some(Loss::OldSettings)),
        (fresh, Catalog::default(), Some(Loss::OldSettings)),
    ] {
        let mut world = with_backup_for(attributes);
        world.backups.catalog = catalog.clone();
        world.owners.clear();
        let fake = Fake::new(world);
        let backup = BackupEntries { repository: "/backup".into(), ..BackupEntries::default() };
        let entries = RestoreEntries { time: "latest".into(), backup, ..RestoreEntries::default() };
        let losses = [false, true].map(|is_test| {
            let (review, plan) =
                fake.get(Restore::plan(&fake, &db(), &entries, Clock::utc(fake.now().0 * 1000), is_test));
            assert!(plan.is_some(), "{review:?}");
            Vec::from_iter(review.review.findings.iter().filter_map(|finding| finding.loss))
        });
        assert_eq!(losses, [Vec::from_iter(expected), Vec::new()], "{catalog:?}");
    }
}

#[test]
fn earlier_task_cannot_undo_a_later_restore() {
    let fake = Fake::new(with_backups());
    let (earlier, later) = (Job::new(&fake, "earlier", restore(&fake)), Job::new(&fake, "later", restore(&fake)));
    assert!(carry_through(&fake, &later));
    let restored = fake.world().restored();
    assert!(matches!(fake.block_on(earlier.run()), Some(Ok(RunOutcome::Failed(_)))));
    assert_eq!(fake.world().restored(), restored);
}

/// The task has ended just after it replaced the data.
fn interrupted(fake: &Fake) -> Job<'_> {
    let job = Job::new(fake, "task", restore(fake));
    fake.script().fault = Some(("4 running".into(), Fault::Kill));
    assert!(fake.block_on(job.run()).is_none() && fake.world().restored() > 0);
    job
}

#[test]
fn retry_accepts_no_loss_once_the_restored_database_has_run() {
    let fake = Fake::new(with_backups());
    let job = interrupted(&fake);
    // It has started without the task, and now waits for the node with its new commits.
    fake.world().backups.promotions += 1;
    fake.world().changed();
    let Some(Ok(RunOutcome::Failed(steps))) = fake.block_on(job.run()) else {
        panic!("the retry has accepted the loss")
    };
    assert!(fake.world().backups.awaits_loss && steps[0].1.text().contains("--accept-loss"), "{steps:?}");
}

#[test]
fn restore_that_is_canceled_too_late_starts_the_restored_database() {
    let fake = Fake::new(with_backups());
    let job = interrupted(&fake);
    fake.get(procedures::cancel(job.plan.procedure(), &fake, &job));
    assert_eq!(owner(&fake.world(), "db"), "n2");
}
