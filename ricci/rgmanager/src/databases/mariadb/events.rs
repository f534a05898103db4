//! Scheduled events run only on the primary. Every server starts with its scheduler off.
//!
//! A standby stores each event that it receives as `SLAVESIDE_DISABLED`, whether it is enabled on the primary or not.
//! So its driver copies the states from the primary. An event whose state is unknown at a promotion stays off.

use std::time::{Duration, Instant};

use engine::database::{Job, Role};
use model::ids::NodeName;
use node::databases::mariadb::{EVENT_SCHEDULER, option_name, runs_events};

use super::Mariadb;
use super::files::{Files, Settings};
use super::session::{Peer, Row, Session, identifier, literal};
use crate::databases::DriverResult;
use crate::databases::server::Context;

const COMPARE_EVERY: Duration = Duration::from_secs(1);
const UNKNOWN: &str = "SLAVESIDE_DISABLED";

/// Only for an event that runs once does the next run depend on the last one.
const STATES: &str = "SELECT db, name, status, IF(execute_at IS NULL, NULL, last_executed) AS ran FROM mysql.event";
/// With the columns that `ALTER EVENT` takes from its session.
const DEFINITIONS: &str =
    "SELECT db, name, status, definer, character_set_client, collation_connection, db_collation FROM mysql.event";
const IS_ON: &str = "SELECT 1 FROM DUAL WHERE @@global.event_scheduler = 'ON'";

#[derive(Default)]
pub(super) struct EventMemory {
    compared: Option<Instant>,
    /// Of a standby, with its source.
    session: Option<(NodeName, Session)>,
    /// What the scheduler of a primary was last set to.
    is_on: Option<bool>,
    /// An event of the primary whose state is unknown.
    unknown: Option<String>,
}

impl EventMemory {
    pub(super) fn warning(&self) -> Option<String> {
        self.unknown.as_ref().map(|event| {
            format!(
                "the event {event} does not run, because its state on the former primary is unknown; run on the \
                primary: ALTER EVENT {event} ENABLE, or DISABLE"
            )
        })
    }
}

/// Whether this copy is to run events. cluster.conf overrides the option files.
pub(super) fn are_wanted(job: &Job, files: &Files) -> bool {
    let given: Settings =
        job.database.settings.iter().map(|(name, value)| (option_name(name), value.clone())).collect();
    matches!(job.role, Role::Primary { .. })
        && runs_events(if given.contains_key(EVENT_SCHEDULER) { &given } else { &files.layout.options })
}

fn name(event: &Row) -> String {
    format!("{}.{}", identifier(event.text("db")), identifier(event.text("name")))
}

/// The statement that changes the row of an event.
fn update(event: &Row, assignments: &str) -> String {
    let database = literal(event.text("db"));
    let name = literal(event.text("name"));
    format!("UPDATE mysql.event SET created = created, {assignments} WHERE db = {database} AND name = {name}")
}

impl Mariadb {
    pub(super) async fn steer_events(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        if self.events.compared.is_some_and(|at| at.elapsed() < COMPARE_EVERY) {
            return Ok(());
        }
        self.events.compared = Some(Instant::now());
        let events = self.ask(files, STATES).await?;
        let is_wanted = are_wanted(&ctx.job, files);
        self.events.unknown = events.iter().find(|event| is_wanted && event.text("status") == UNKNOWN).map(name);
        match &ctx.job.role {
            Role::Primary { .. } if self.events.is_on != Some(is_wanted) => {
                if self.ask(files, IS_ON).await?.is_empty() {
                    self.load_events(files).await?;
                }
                self.ask(files, &format!("SET GLOBAL event_scheduler = {}", u8::from(is_wanted))).await?;
                self.events.is_on = Some(is_wanted);
                Ok(())
            }
            Role::Standby { source: Some(source), .. } if !events.is_empty() => {
                self.ask(files, "SET GLOBAL event_scheduler = 0").await?;
                self.copy_event_states(ctx, files, source, &events).await
            }
            _ => Ok(()),
        }
    }

    async fn copy_event_states(
        &mut self,
        ctx: &Context,
        files: &Files,
        source: &NodeName,
        own: &[Row],
    ) -> DriverResult<()> {
        if !self.stream(files).await?.is_some_and(|stream| stream.flows()) {
            return Ok(());
        }
        let kept = self.events.session.take().filter(|(node, _)| node == source).map(|(_, session)| session);
        let (session, theirs) = Peer::of(ctx, source)?.ask(kept, STATES).await?;
        self.events.session = Some((source.clone(), session));
        for event in theirs.iter().filter(|event| !own.contains(event)) {
            let ran = match event.text("ran") {
                "" => "NULL".to_owned(),
                time => literal(time),
            };
            let assignments = format!("status = {}, last_executed = {ran}", literal(event.text("status")));
            self.ask(files, &update(event, &assignments)).await?;
        }
        Ok(())
    }

    /// The scheduler reads the table only at the start of the server, and for `ALTER EVENT`.
    async fn load_events(&mut self, files: &Files) -> DriverResult<()> {
        for event in self.ask(files, DEFINITIONS).await?.iter().filter(|event| event.text("status") != UNKNOWN) {
            let definer = match event.text("definer").rsplit_once('@') {
                Some((role, "")) => identifier(role),
                Some((user, host)) => format!("{}@{}", identifier(user), identifier(host)),
                None => continue,
            };
            let state = if event.text("status") == "ENABLED" { "ENABLE" } else { "DISABLE" };
            // One event must not keep the others from running.
            if let Err(why) = self.ask(files, &format!("ALTER DEFINER = {definer} EVENT {} {state}", name(event))).await
            {
                tracing::warn!("{}: cannot schedule the event {}: {why}", files.unit, name(event));
            }
            let columns = ["character_set_client", "collation_connection", "db_collation"];
            let earlier = columns.map(|column| format!("{column} = {}", literal(event.text(column))));
            self.ask(files, &update(event, &earlier.join(", "))).await?;
        }
        Ok(())
    }
}
