//! Which numbers a service must have: those that it acknowledged, unless a restore gave them up.

use std::collections::BTreeSet;
use std::ops::Range;

pub(super) type Rows = BTreeSet<u64>;

/// What a client read at a moment in which it did not write.
#[derive(Debug, Clone)]
pub(super) struct Snapshot {
    pub at_ms: u64,
    pub rows: Rows,
}

/// A restore that was attempted.
pub(super) struct Restore {
    pub target: Snapshot,
    /// The numbers that were sent while it ran. They went to the former data, or to the restored data.
    pub during: Range<u64>,
    /// Otherwise it may have left the data as it was.
    pub has_succeeded: bool,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// The number that is sent next.
    pub next: u64,
    pub acknowledged: Rows,
    pub snapshots: Vec<Snapshot>,
    /// Since the last snapshot.
    pub restores: Vec<Restore>,
}

impl Ledger {
    /// All nodes are lost. Of the writes so far, only those in the snapshot must come back.
    pub(super) fn excuse_writes_after(&mut self, archived: &Snapshot) {
        self.acknowledged.retain(|row| archived.rows.contains(row));
    }

    /// Compares what a client has read. That is the expected data from then on, so a loss is reported once.
    pub(super) fn compare(&mut self, read: Snapshot) -> Result<(), String> {
        let rows = &read.rows;
        let expected = std::mem::replace(&mut self.acknowledged, rows.clone());
        let restores = std::mem::take(&mut self.restores);
        self.snapshots.push(read.clone());
        let done = restores.iter().rfind(|restore| rows.range(..restore.during.start).eq(&restore.target.rows));
        if let (None, Some(Restore { target, during, .. })) = (done, restores.iter().rfind(|one| one.has_succeeded)) {
            let missing = target.rows.difference(rows).count();
            let extra = rows.range(..during.start).filter(|row| !target.rows.contains(row)).count();
            return Err(format!("the restore lacks {missing} rows of its time, and has {extra} of other times"));
        }
        let due = expected.range(done.map_or(0, |restore| restore.during.end)..);
        match Vec::from_iter(due.filter(|row| !rows.contains(row)))[..] {
            [] => Ok(()),
            ref lost => Err(format!("{} acknowledged writes are lost, the first is {}", lost.len(), lost[0])),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_may_only_be_missing_as_a_restore_explains() {
        let snapshot = |rows: &[u64]| Snapshot { at_ms: 0, rows: rows.iter().copied().collect() };
        // The restore returns to the row 1, and runs while 3 is sent.
        for (has_succeeded, read, is_right) in [
            (None, &[1, 2, 3, 4, 5][..], true),
            (None, &[1, 3, 4], false),
            (Some(true), &[1, 4], true),
            (Some(true), &[1, 3, 4], true),
            (Some(true), &[1, 2, 3, 4], false),
            (Some(true), &[4], false),
            (Some(true), &[1], false),
            (Some(false), &[1, 4], true),
            (Some(false), &[1, 2, 3, 4], true),
            (Some(false), &[1, 2, 4], false),
        ] {
            let restore =
                has_succeeded.map(|has_succeeded| Restore { target: snapshot(&[1]), during: 3..4, has_succeeded });
            let mut ledger =
                Ledger { acknowledged: (1..=4).collect(), restores: Vec::from_iter(restore), ..Ledger::default() };
            assert_eq!(ledger.compare(snapshot(read)).is_ok(), is_right, "{has_succeeded:?} {read:?}");
        }
    }
}
