//! Carries the replication slots of outside clients over to the next primary.
//!
//! The primary reports its slots in the cluster's status. Each standby keeps a copy of every physical slot, and advances
//! it. PostgreSQL 17 and later synchronize logical slots themselves, once those are failover slots. Nothing here fails
//! a copy, and a slot that an administrator has created on a standby is left alone.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use engine::database::{Job, Role};
use model::ids::NodeName;
use model::status::{ReplicationSlot, ReplicationSlots, SlotKind};
use node::databases::postgresql::last_setting;
use postgres_protocol::escape::{escape_identifier, escape_literal};
use tokio::time::timeout;

use super::files::Files;
use super::session::Row;
use super::{ANSWER_WAIT, Postgresql, history, open, settings};
use crate::databases::DriverResult;
use crate::databases::server::Context;

/// In the folder of generated files: the settings that synchronize logical slots.
const CONFIG: &str = "slots.conf";
/// In the data folder: the names of the slots that this copy has because it is, was or follows the primary.
const RECORD: &str = "rgmanager.slots";
/// The first version with failover slots.
const SYNCHRONIZES_FROM: u32 = 17;
/// The first version whose logical slots also work with `wal_level=replica`.
const DECODES_FROM: u32 = 19;
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Between two attempts to help the synchronization along.
const PROMPT_EVERY: Duration = Duration::from_secs(5);
/// For a replication command that needs an unused slot.
const SLOT_WAIT: Duration = Duration::from_secs(3);
/// Nobody can tell whether a client still needs a slot that was lost.
const LOSS_REPORTED_FOR: Duration = Duration::from_hours(24);

/// Some columns exist only from version 16 or 17 on. A logical slot without a position is still being created.
const SLOTS: &str = "select slot_name, slot_type = 'logical', active, restart_lsn, \
        wal_status = 'lost' or more->>'conflicting' = 'true' or more->>'invalidation_reason' is not null, \
        xmin is not null or catalog_xmin is not null, more->>'failover' = 'true', more->>'synced' = 'true', \
        pg_size_bytes(current_setting('wal_segment_size')), \
        (select name from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$' and pg_is_in_recovery() \
            order by substr(name, 9) collate \"C\" limit 1), pg_last_wal_replay_lsn() \
    from pg_replication_slots s, to_jsonb(s) more \
    where not temporary and (slot_type = 'physical' or confirmed_flush_lsn is not null) order by slot_name";

/// A row of `SLOTS`.
#[derive(Debug, Clone, Default)]
struct LocalSlot {
    name: String,
    is_logical: bool,
    is_active: bool,
    /// The start of the oldest WAL file that it keeps.
    wal_from: Option<u64>,
    is_invalid: bool,
    keeps_rows: bool,
    is_failover: bool,
    /// PostgreSQL has copied it from a primary. It stays set after a promotion.
    is_synced: bool,
    /// On a standby: the start of its oldest WAL file, and the end of its replay.
    oldest_wal: Option<u64>,
    replayed: String,
}

impl LocalSlot {
    fn read(row: &Row) -> Self {
        let segment_bytes = row.number(8).unwrap_or(1).max(1);
        Self {
            name: row.text(0).to_owned(),
            is_logical: row.is_true(1),
            is_active: row.is_true(2),
            wal_from: row.lsn(3).filter(|_| !row.is_true(4)).map(|at| at - at % segment_bytes),
            is_invalid: row.is_true(4),
            keeps_rows: row.is_true(5),
            is_failover: row.is_true(6),
            is_synced: row.is_true(7),
            oldest_wal: history::segment(row.text(9), segment_bytes).map(|(_, start)| start),
            replayed: row.text(10).to_owned(),
        }
    }

    fn is_of_cluster(&self) -> bool {
        self.name.strip_prefix("rgmanager_").is_some_and(|id| id.parse::<u32>().is_ok())
    }

    /// `None` for a logical slot that no client can use any more.
    fn on_primary(&self, version: u32) -> Option<ReplicationSlot> {
        let kind = match self.is_logical {
            false => SlotKind::Physical,
            true if self.is_invalid => return None,
            true if version >= SYNCHRONIZES_FROM => SlotKind::SynchronizedLogical,
            true => SlotKind::LocalLogical,
        };
        Some(ReplicationSlot { name: self.name.clone(), kind, wal_from: self.wal_from.filter(|_| !self.is_logical) })
    }

    /// `None` unless a client of the primary could continue with it.
    fn on_standby(&self) -> Option<ReplicationSlot> {
        // A new slot begins at the last restartpoint, but the server may have older files.
        let wal_from = self.wal_from.filter(|_| !self.is_logical).map(|own| own.min(self.oldest_wal.unwrap_or(own)));
        let kind = if self.is_logical { SlotKind::SynchronizedLogical } else { SlotKind::Physical };
        let is_usable = !self.is_invalid && (self.is_synced || !self.is_logical);
        is_usable.then(|| ReplicationSlot { name: self.name.clone(), kind, wal_from })
    }

    /// Whether a standby must drop it. `theirs`: the primary's slot of this name.
    fn is_obsolete(&self, theirs: Option<&ReplicationSlot>, is_recorded: bool) -> bool {
        match theirs.map(|slot| (slot.kind, slot.wal_from)) {
            // PostgreSQL drops synchronized slots itself.
            _ if self.is_active || self.is_synced => false,
            Some((SlotKind::Physical, from)) => {
                self.is_logical || self.is_invalid || from.is_some() != self.wal_from.is_some()
            }
            // Its name would stop the synchronization of all slots.
            Some((SlotKind::SynchronizedLogical, _)) => true,
            Some((SlotKind::LocalLogical, _)) => is_recorded,
            // The client of a logical slot has no other way to get the changes that it has missed.
            None => is_recorded && (!self.is_logical || self.is_invalid),
        }
    }
}

/// What the driver remembers between two looks.
#[derive(Default)]
pub(super) struct SlotMemory {
    looked: Option<(Instant, Role)>,
    prompted: Option<Instant>,
    /// The slots of the primary that this standby last followed.
    expected: BTreeSet<String>,
    /// Those that it lacked at its promotion, and the time of that.
    lost: Option<(Instant, BTreeSet<String>)>,
    /// The slots whose client was disconnected to make them failover slots.
    interrupted: BTreeSet<String>,
    complaint: Option<String>,
}

/// Before the start of a server, whose data or version may have changed.
pub(super) fn forget(ctx: &Context, files: &Files) -> DriverResult<()> {
    ctx.reporter.note(|figures| figures.slots = None);
    files.generate(CONFIG, "").map(drop)
}

/// Keeps logical clients from receiving commits that a failover would lose. It names only slots that exist, because
/// clients would wait for a missing one.
fn primary_settings(job: &Job, acknowledgers: &BTreeSet<NodeName>, slots: &[LocalSlot]) -> String {
    const SETTING: &str = "synchronized_standby_slots";
    if !slots.iter().any(|slot| slot.is_failover) {
        return String::new();
    }
    let own = job.copies.iter().filter(|(_, node)| acknowledgers.contains(*node)).map(|(id, _)| settings::slot(*id));
    let configured = job.database.settings.iter().filter(|(name, _)| name.eq_ignore_ascii_case(SETTING));
    let outside = configured.flat_map(|(_, list)| list.split(',')).map(|name| name.trim().to_owned());
    let names = own.chain(outside.filter(|name| !name.starts_with("rgmanager_")));
    settings::line(SETTING, Vec::from_iter(names.filter(|name| slots.iter().any(|slot| slot.name == *name))).join(","))
}

/// The statement that creates or advances the copy of a physical slot, if it needs that.
fn copy_statement(theirs: &ReplicationSlot, own: Option<&LocalSlot>) -> Option<String> {
    let name = escape_literal(&theirs.name);
    let Some(own) = own else {
        return Some(format!("select pg_create_physical_replication_slot({name}, {})", theirs.wal_from.is_some()));
    };
    let target = theirs.wal_from.filter(|target| !own.is_active && own.wal_from.is_some_and(|from| from < *target))?;
    Some(format!(
        "select pg_replication_slot_advance(slot_name, target) from pg_replication_slots, \
        least('0/0'::pg_lsn + {target}, pg_last_wal_replay_lsn()) target where slot_name = {name} and restart_lsn < target"
    ))
}

impl Files {
    fn set_slot_settings(&self, text: &str) -> DriverResult<()> {
        if self.generate(CONFIG, text)? {
            self.reload();
        }
        Ok(())
    }

    fn recorded_slots(&self) -> BTreeSet<String> {
        self.read(RECORD).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    fn record_slots(&self, names: &BTreeSet<String>) -> DriverResult<()> {
        if *names == self.recorded_slots() {
            return Ok(());
        }
        let text: String = names.iter().flat_map(|name| [name.as_str(), "\n"]).collect();
        self.account.write(&self.layout.data.join(RECORD), &text).map(drop)
    }
}

impl Postgresql {
    /// Runs after every look at a primary or a following standby.
    pub(super) async fn tend_slots(&mut self, ctx: &Context, files: &Files) {
        if self.slots.looked.as_ref().is_some_and(|(at, role)| at.elapsed() < LOOK_EVERY && *role == ctx.job.role) {
            return;
        }
        let tended = match &ctx.job.role {
            Role::Primary { acknowledgers, .. } => self.offer_slots(ctx, files, acknowledgers).await,
            Role::Standby { source: Some(source), .. } => self.copy_slots(ctx, files, source).await,
            _ => Ok(()),
        };
        self.slots.looked = Some((Instant::now(), ctx.job.role.clone()));
        if let Err(why) = tended
            && self.slots.complaint.replace(why.clone()).as_ref() != Some(&why)
        {
            tracing::warn!("database {}: cannot copy the replication slots: {why}", ctx.job.database.name);
        }
    }

    async fn local_slots(&mut self, files: &Files) -> DriverResult<Vec<LocalSlot>> {
        Ok(self.query_within(files, SLOTS, ANSWER_WAIT).await?.iter().map(LocalSlot::read).collect())
    }

    /// A server does not start with settings that its slots do not fit. A replica with fewer slots would not show that.
    pub(super) async fn require_room_for_slots(&mut self, files: &Files, settings: &str) -> DriverResult<()> {
        let slots = self.local_slots(files).await.unwrap_or_default();
        let most = last_setting(settings, "max_replication_slots").and_then(|most| most.parse::<usize>().ok());
        if most.is_some_and(|most| most < slots.len()) {
            return Err(format!("the server has {} replication slots, more than max_replication_slots", slots.len()));
        }
        let is_lower = last_setting(settings, "wal_level").is_some_and(|level| !level.eq_ignore_ascii_case("logical"));
        let logical = slots.iter().find(|slot| slot.is_logical && is_lower && files.layout.version < DECODES_FROM);
        logical.map_or(Ok(()), |slot| Err(format!("the replication slot {} needs wal_level=logical", slot.name)))
    }

    async fn offer_slots(&mut self, ctx: &Context, files: &Files, standbys: &BTreeSet<NodeName>) -> DriverResult<()> {
        let name = &ctx.job.database.name;
        let local = self.local_slots(files).await?;
        let outside = Vec::from_iter(local.iter().filter(|slot| !slot.is_of_cluster()));
        let slots = Vec::from_iter(outside.iter().filter_map(|slot| slot.on_primary(files.layout.version)));
        let usable = BTreeSet::from_iter(slots.iter().map(|slot| slot.name.clone()));
        let missing = &std::mem::take(&mut self.slots.expected) - &usable;
        if !missing.is_empty() {
            let names = Vec::from_iter(missing.iter().map(String::as_str)).join(", ");
            tracing::warn!("database {name}: the new primary lacks the replication slots {names}");
            self.slots.lost = Some((Instant::now(), missing));
        }
        self.slots.lost.take_if(|(at, _)| at.elapsed() >= LOSS_REPORTED_FOR);
        if let Some((_, lost)) = &mut self.slots.lost {
            lost.retain(|name| !usable.contains(name));
        }
        let lost = self.slots.lost.iter().flat_map(|(_, lost)| lost).cloned().collect();
        ctx.reporter.note(|figures| figures.slots = Some(ReplicationSlots::Primary { slots, lost }));
        files.set_slot_settings(&primary_settings(&ctx.job, standbys, &local))?;
        files.record_slots(&outside.iter().map(|slot| slot.name.clone()).collect())?;
        if files.layout.version < SYNCHRONIZES_FROM || ctx.job.copies.len() < 2 {
            return Ok(());
        }
        self.slots.interrupted.retain(|name| local.iter().any(|slot| slot.name == *name && !slot.is_failover));
        let plain =
            Vec::from_iter(local.iter().filter(|slot| slot.is_logical && !slot.is_failover && !slot.is_invalid));
        let is_awaited = ctx.database_status().is_some_and(|status| {
            status.slot_losses().flat_map(|loss| loss.slots).any(|slot| slot.kind == SlotKind::SynchronizedLogical)
        });
        if (plain.is_empty() && !is_awaited) || self.slots.prompted.is_some_and(|at| at.elapsed() < PROMPT_EVERY) {
            return Ok(());
        }
        self.slots.prompted = Some(Instant::now());
        // A standby can use a new copy only after the client has confirmed such a record. An idle server writes none.
        self.ask(files, "select pg_log_standby_snapshot()").await?;
        for slot in plain {
            if !slot.is_active || self.slots.interrupted.insert(slot.name.clone()) {
                tracing::info!("database {name}: making {} a failover slot; its client must reconnect", slot.name);
                self.enable_failover(files, &slot.name).await?;
            }
        }
        Ok(())
    }

    /// The command waits until the slot is unused, so it is sent before the client is disconnected.
    async fn enable_failover(&mut self, files: &Files, slot: &str) -> DriverResult<()> {
        let alter = format!("ALTER_REPLICATION_SLOT {} (FAILOVER true)", escape_identifier(slot));
        let disconnect = format!(
            "select pg_terminate_backend(pid) from pg_replication_slots join pg_stat_replication on pid = active_pid \
            where slot_name = {} and state in ('catchup', 'streaming')",
            escape_literal(slot)
        );
        let altered = async {
            let mut session = open(files, true).await?;
            tokio::try_join!(session.query(&alter), self.ask(files, &disconnect))
        };
        timeout(SLOT_WAIT, altered).await.map_err(|_| format!("the slot {slot} stays in use"))?.map(drop)
    }

    async fn copy_slots(&mut self, ctx: &Context, files: &Files, source: &NodeName) -> DriverResult<()> {
        let status = ctx.database_status().filter(|status| status.primary.as_ref() == Some(source));
        let Some(theirs) = status.as_ref().and_then(|status| status.primary_slots()) else { return Ok(()) };
        self.slots.expected = theirs.iter().map(|slot| slot.name.clone()).collect();
        self.slots.lost = None;
        let of_primary = |name: &str| theirs.iter().find(|slot| slot.name == name);
        let physical = Vec::from_iter(theirs.iter().filter(|slot| slot.kind == SlotKind::Physical));
        let mut recorded = files.recorded_slots();
        let (obsolete, kept): (Vec<_>, Vec<_>) = (self.local_slots(files).await?.into_iter())
            .filter(|slot| !slot.is_of_cluster())
            .partition(|slot| slot.is_obsolete(of_primary(&slot.name), recorded.contains(&slot.name)));

        let is_left = |it: &&LocalSlot| it.is_logical && recorded.contains(&it.name) && of_primary(&it.name).is_none();
        let left_behind = kept.iter().filter(is_left).filter(|it| !it.is_synced).map(|it| it.name.clone()).collect();
        let slots = kept.iter().filter(|it| of_primary(&it.name).is_some()).filter_map(LocalSlot::on_standby).collect();
        ctx.reporter.note(|figures| figures.slots = Some(ReplicationSlots::Replica { slots, left_behind }));

        for slot in &obsolete {
            self.ask(files, &format!("select pg_drop_replication_slot({})", escape_literal(&slot.name))).await?;
        }
        // The synchronization also drops the slots that the primary no longer has.
        let synchronizes = files.layout.version >= SYNCHRONIZES_FROM
            && (theirs.iter().any(|it| it.kind == SlotKind::SynchronizedLogical) || kept.iter().any(|it| it.is_synced));
        files.set_slot_settings(if synchronizes { "sync_replication_slots = on\n" } else { "" })?;
        recorded.retain(|name| kept.iter().any(|slot| slot.name == *name));
        recorded.extend(physical.iter().map(|slot| slot.name.clone()));
        files.record_slots(&recorded)?;
        for slot in physical {
            let own = kept.iter().find(|own| own.name == slot.name);
            if let Some(statement) = copy_statement(slot, own) {
                self.ask(files, &statement).await?;
            }
            // On a former primary, the last feedback of the client would keep the new one from vacuuming any table.
            if let Some(own) = own.filter(|own| own.keeps_rows && !own.is_active && !own.is_logical) {
                let name = escape_identifier(&own.name);
                let released = async { open(files, true).await?.release_rows(&name, &own.replayed).await };
                timeout(SLOT_WAIT, released).await.map_err(|_| format!("the slot {name} stays in use"))??;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standby_drops_only_slots_that_no_client_can_continue_with() {
        let physical = LocalSlot { wal_from: Some(16), ..LocalSlot::default() };
        let logical = LocalSlot { is_logical: true, ..physical.clone() };
        let theirs = |kind, wal_from| Some(ReplicationSlot { name: String::new(), kind, wal_from });
        for (case, own, theirs, is_recorded, is_dropped) in [
            ("a copy", physical.clone(), theirs(SlotKind::Physical, Some(32)), true, false),
            ("the primary's keeps no WAL", physical.clone(), theirs(SlotKind::Physical, None), true, true),
            ("dropped on the primary", physical.clone(), None, true, true),
            ("in use", LocalSlot { is_active: true, ..physical.clone() }, None, true, false),
            ("created on the standby", physical, None, false, false),
            ("left behind", logical.clone(), None, true, false),
            ("left behind and invalid", LocalSlot { is_invalid: true, ..logical.clone() }, None, true, true),
            ("created again on the primary", logical.clone(), theirs(SlotKind::LocalLogical, None), true, true),
            ("copied by an extension", logical.clone(), theirs(SlotKind::LocalLogical, None), false, false),
            ("in the way", logical.clone(), theirs(SlotKind::SynchronizedLogical, None), false, true),
            ("synchronized", LocalSlot { is_synced: true, ..logical }, None, true, false),
        ] {
            assert_eq!(own.is_obsolete(theirs.as_ref(), is_recorded), is_dropped, "{case}");
        }
    }
}
