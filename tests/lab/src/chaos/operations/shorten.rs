//! Removes the lines of a script that its failure does not need.

use super::script::Script;

/// Tries to leave out runs of lines, the longest first. The creations and the last line stay.
pub fn shorten(mut script: Script, mut still_fails: impl FnMut(&Script) -> bool) -> Script {
    let first = script.lines.iter().take_while(|line| line[0].is_creation()).count();
    let mut length = script.lines.len().saturating_sub(first + 1);
    while length > 0 {
        let mut start = first;
        while start + 1 < script.lines.len() {
            let mut shorter = script.clone();
            shorter.lines.drain(start..(start + length).min(script.lines.len() - 1));
            if still_fails(&shorter) {
                script = shorter;
            } else {
                start += length;
            }
        }
        length /= 2;
    }
    script
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lines_that_cause_the_failure_stay() {
        let text = |noise: &str| {
            let cause = format!("{noise}mask-unit web standby 2\n{noise}power-off web owner 3\n");
            format!("cluster template\ncreate-web web owner 1\n{cause}")
        };
        let long = text(&"hang web owner 4\nrepair\n".repeat(5)).parse().unwrap();
        assert_eq!(shorten(long, |script| script.to_string().contains("mask-unit")).to_string(), text(""));
    }
}
