//! Reads long lists in batches. The driver's rows are large, and each connection keeps the memory of its longest result.

use super::Result;

/// Rows that are read at once.
pub(super) const BATCH: i64 = 1_000;

/// Reads at most `limit` rows. `select` gets the last row so far and the number of rows to read after it.
pub(super) async fn read<T, F>(limit: i64, select: impl Fn(Option<&T>, i64) -> F) -> Result<Vec<T>>
where
    F: Future<Output = Result<Vec<T>>>,
{
    let mut rows = Vec::new();
    let mut left = limit;
    while left > 0 {
        let batch = select(rows.last(), left.min(BATCH)).await?;
        left = if i64::try_from(batch.len()) == Ok(BATCH) { left - BATCH } else { 0 };
        rows.extend(batch);
    }
    Ok(rows)
}
