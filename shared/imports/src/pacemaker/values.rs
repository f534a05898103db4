//! Pacemaker's notations for scores, switches, times and name patterns.

use std::collections::BTreeMap;

/// Names and values, such as the parameters of a resource.
pub(super) type Values = BTreeMap<String, String>;

pub(super) const INFINITY: i64 = 1_000_000;

/// The value, or an empty text.
pub(super) fn get<'v>(values: &'v Values, name: &str) -> &'v str {
    values.get(name).map_or("", |value| value.trim())
}

pub(super) fn score(text: &str) -> Option<i64> {
    match text.trim().to_ascii_lowercase().trim_start_matches('+') {
        "infinity" | "inf" => Some(INFINITY),
        "-infinity" | "-inf" => Some(-INFINITY),
        number => number.parse().ok().map(|number: i64| number.clamp(-INFINITY, INFINITY)),
    }
}

/// -INFINITY wins over INFINITY, which wins over every number.
pub(super) fn add_scores(one: i64, other: i64) -> i64 {
    if one.min(other) <= -INFINITY {
        -INFINITY
    } else if one.max(other) >= INFINITY {
        INFINITY
    } else {
        (one + other).clamp(-INFINITY, INFINITY)
    }
}

pub(super) fn switch(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "y" | "1" => Some(true),
        "false" | "off" | "no" | "n" | "0" => Some(false),
        _ => None,
    }
}

/// A time in whole seconds, rounded up: `90`, `500ms`, `2min`, `PT1M30S`.
pub(super) fn seconds(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    if let Some(period) = text.strip_prefix('p') {
        let (days, time) = period.split_once('t').unwrap_or((period, ""));
        let is_unit = |c: char| c.is_ascii_alphabetic();
        // Before the T, M stands for months.
        if days.contains('m') {
            return None;
        }
        let mut parts = days.split_inclusive(is_unit).chain(time.split_inclusive(is_unit));
        return parts.try_fold(0_u64, |sum, part| sum.checked_add(with_unit(part)?));
    }
    with_unit(&text)
}

fn with_unit(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let number = u64::from(number.parse::<u32>().ok()?);
    Some(match unit.trim() {
        "us" | "usec" => number.div_ceil(1_000_000),
        "ms" | "msec" => number.div_ceil(1000),
        "" | "s" | "sec" => number,
        "m" | "min" => number * 60,
        "h" | "hr" => number * 3600,
        "d" => number * 86_400,
        _ => return None,
    })
}

/// Whether a name matches a regular expression. `None` if the expression has more than `^`, `$`, `.` and `.*`.
pub(super) fn matches_pattern(pattern: &str, name: &str) -> Option<bool> {
    let inner = pattern.strip_prefix('^').map_or_else(|| format!(".*{pattern}"), str::to_owned);
    let inner = inner.strip_suffix('$').map_or_else(|| format!("{inner}.*"), str::to_owned);
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if inner.len() > 255 || !inner.replace(".*", "").chars().all(is_plain) {
        return None;
    }
    let name = name.as_bytes();
    // Whether the pieces so far can end at each position of the name.
    let mut ends = vec![false; name.len() + 1];
    ends[0] = true;
    for (index, piece) in inner.split(".*").enumerate() {
        if let Some(first) = ends.iter().position(|end| *end).filter(|_| index > 0) {
            ends[first..].fill(true);
        }
        for wanted in piece.bytes() {
            let fits = ends.iter().zip(name).map(|(end, letter)| *end && (wanted == b'.' || wanted == *letter));
            ends = std::iter::once(false).chain(fits).collect();
        }
    }
    ends.last().copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_in_every_notation() {
        for (text, expected) in [
            ("90", Some(90)),
            (" 10S ", Some(10)),
            ("1500ms", Some(2)),
            ("2min", Some(120)),
            ("PT1M30S", Some(90)),
            ("P1DT1H", Some(90_000)),
            ("P1M", None),
            ("-1", None),
            ("soon", None),
        ] {
            assert_eq!(seconds(text), expected, "{text}");
        }
    }

    #[test]
    fn a_ban_wins_over_every_score() {
        assert_eq!([score("+INFINITY"), score("-inf"), score("2000000")], [1, -1, 1].map(|sign| Some(sign * INFINITY)));
        assert_eq!([add_scores(INFINITY, -INFINITY), add_scores(INFINITY, -5)], [-INFINITY, INFINITY]);
    }

    #[test]
    fn simple_patterns_match_and_others_are_refused() {
        for (pattern, expected) in [
            ("eb-", Some(true)),
            ("^eb-", Some(false)),
            ("^w.b.*ip$", Some(true)),
            (".*-i$", Some(false)),
            ("web|db", None),
        ] {
            assert_eq!(matches_pattern(pattern, "web-ip"), expected, "{pattern}");
        }
    }
}
