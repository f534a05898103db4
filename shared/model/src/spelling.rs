//! The edit distance between words, for "did you mean" in findings and in the errors of commands.

/// Longer words are compared by their beginning, which bounds the work.
const LENGTH_MAX: usize = 64;

/// The number of insertions, deletions, substitutions and transpositions that turn one word into the other.
pub fn distance(left: &str, right: &str) -> usize {
    let [left, right] = [left, right].map(|word| word.chars().take(LENGTH_MAX).collect::<Vec<char>>());
    let mut rows: [Vec<usize>; 3] = std::array::from_fn(|_| (0..=right.len()).collect());
    for i in 1..=left.len() {
        rows.rotate_left(1);
        let [before_last, last, row] = &mut rows;
        row[0] = i;
        for j in 1..=right.len() {
            let changed = usize::from(left[i - 1] != right[j - 1]);
            row[j] = (last[j] + 1).min(row[j - 1] + 1).min(last[j - 1] + changed);
            if i > 1 && j > 1 && left[i - 1] == right[j - 2] && left[i - 2] == right[j - 1] {
                row[j] = row[j].min(before_last[j - 2] + 1);
            }
        }
    }
    rows[2][right.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_typing_error_counts_once() {
        let table = [("web", "web", 0), ("", "web", 3), ("web", "", 3), ("wbe", "web", 1), ("stroag3", "storage", 2)];
        for (left, right, expected) in table {
            assert_eq!(distance(left, right), expected, "{left} {right}");
        }
    }
}
