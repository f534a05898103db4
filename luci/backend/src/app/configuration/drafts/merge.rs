//! Three-way merge of a text edit with a newer text, line by line. Changes on one side are applied; changes on both
//! sides are reported as conflicts. Pure functions.

use model::conf::changes::diff::{LineKind, compare_lines};

/// Base lines replaced by one side; an insertion replaces none.
#[derive(Debug, PartialEq, Eq)]
struct Replacement<'t> {
    from: usize,
    to: usize,
    by: Vec<&'t str>,
}

/// A conflict: both sides changed the same lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MergeConflict {
    /// First conflicting line of the base, from 1.
    pub(super) line: usize,
}

fn replaced<'t>(base: &[&'t str], changed: &[&'t str]) -> Vec<Replacement<'t>> {
    let mut all: Vec<Replacement<'t>> = Vec::new();
    let mut open: Option<Replacement<'t>> = None;
    let mut at = 0;
    for (kind, line) in compare_lines(base, changed) {
        if kind == LineKind::Both {
            all.extend(open.take());
            at += 1;
            continue;
        }
        let open = open.get_or_insert_with(|| Replacement { from: at, to: at, by: Vec::new() });
        if kind == LineKind::Old {
            at += 1;
            open.to = at;
        } else {
            open.by.push(line);
        }
    }
    all.extend(open);
    all
}

/// Applies the changes from `base` to `mine` to `theirs`. Adjacent changes conflict, unless they are identical.
pub(super) fn merge(base: &str, mine: &str, theirs: &str) -> Result<String, Vec<MergeConflict>> {
    let base: Vec<&str> = base.lines().collect();
    let mine: Vec<&str> = mine.lines().collect();
    let theirs_lines: Vec<&str> = theirs.lines().collect();
    let my_changes = replaced(&base, &mine);
    let their_changes = replaced(&base, &theirs_lines);
    let clashes: Vec<MergeConflict> = my_changes
        .iter()
        .flat_map(|my| their_changes.iter().map(move |their| (my, their)))
        .filter(|(my, their)| my != their && my.from <= their.to && their.from <= my.to)
        .map(|(my, their)| MergeConflict { line: my.from.min(their.from) + 1 })
        .collect();
    if !clashes.is_empty() {
        return Err(clashes);
    }
    let mut changes: Vec<&Replacement<'_>> = their_changes.iter().collect();
    changes.extend(my_changes.iter().filter(|my| !their_changes.contains(my)));
    changes.sort_by_key(|change| (change.from, change.to));
    let mut merged: Vec<&str> = Vec::new();
    let mut at = 0;
    for change in changes {
        merged.extend(&base[at..change.from]);
        merged.extend(&change.by);
        at = change.to;
    }
    merged.extend(&base[at..]);
    let mut text = merged.join("\n");
    if theirs.ends_with('\n') {
        text.push('\n');
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: &str = "a\nb\nc\nd\ne\nf\n";

    #[test]
    fn changes_in_different_places_are_both_kept() {
        let mine = "a\nB\nc\nd\ne\nf\ng\n";
        let theirs = "a\nb\nc\nE\nf\n";
        assert_eq!(merge(BASE, mine, theirs), Ok("a\nB\nc\nE\nf\ng\n".into()));
        assert_eq!(merge(BASE, BASE, theirs), Ok(theirs.into()));
        assert_eq!(merge(BASE, mine, BASE), Ok(mine.into()));
    }

    #[test]
    fn the_same_change_on_both_sides_is_made_once() {
        let both = "a\nb\nnew\nc\nd\ne\nf\n";
        assert_eq!(merge(BASE, both, both), Ok(both.into()));
    }

    #[test]
    fn adjacent_changes_conflict() {
        assert_eq!(merge(BASE, "a\nX\nc\nd\ne\nf\n", "a\nY\nc\nd\ne\nf\n"), Err(vec![MergeConflict { line: 2 }]));
        assert_eq!(merge(BASE, "a\nb\nX\nc\nd\ne\nf\n", "a\nb\nY\nc\nd\ne\nf\n"), Err(vec![MergeConflict { line: 3 }]));
        assert_eq!(merge(BASE, "a\nc\nd\ne\nf\n", "a\nY\nc\nd\ne\nf\n"), Err(vec![MergeConflict { line: 2 }]));
    }

    #[test]
    fn an_empty_base_and_a_text_without_a_last_newline() {
        assert_eq!(merge("", "a\n", ""), Ok("a".into()));
        assert_eq!(merge("a", "a\nb", "a"), Ok("a\nb".into()));
    }
}
