//! The limit of downloaded lists.

use backend::app::Principal;

/// Maximum number of rows in an exported file, about one year of a busy cluster. All rows are held in memory.
pub(in crate::http) const FILE_LINES: i64 = 20_000;

/// Whether the page is full, so that there can be more entries.
pub(in crate::http) fn is_full(length: usize, who: &Principal) -> bool {
    i64::try_from(length).is_ok_and(|length| length >= who.preferences.lines)
}
