//! Shortens the output of an agent to the lines that explain a failure.

/// Keywords that indicate an error in the output of agents and the programs they run.
const FAULTS: [&str; 16] = [
    "error",
    "fail",
    "cannot",
    "can't",
    "could not",
    "unable",
    "denied",
    "refused",
    "not found",
    "no such",
    "invalid",
    "fatal",
    "critical",
    "timed out",
    "ocf-exit-reason",
    "already in use",
];

/// Longer lines are truncated, so that one line cannot displace all others.
const LINE_MAX: usize = 400;

/// Separates the errors from the last lines.
const GAP: &str = "[...]";

/// Summarizes a long output in at most `most` bytes: the first errors, which are usually the cause, then the last
/// lines. An output that fits stays as it is.
pub fn telling(output: &str, most: usize) -> String {
    if output.len() <= most {
        return output.to_owned();
    }
    let lines: Vec<&str> = output.lines().map(clip).filter(|line| !line.trim().is_empty()).collect();
    let mut errors: Vec<&str> = Vec::new();
    let mut left = most / 2;
    for line in lines.iter().filter(|line| names_a_fault(line)) {
        if errors.contains(line) {
            continue;
        }
        if line.len() + 1 > left {
            break;
        }
        left -= line.len() + 1;
        errors.push(line);
    }
    let mut left = (most - most / 2).saturating_sub(GAP.len() + 1);
    let mut last: Vec<&str> = Vec::new();
    for line in lines.iter().rev().take_while(|line| {
        left = left.saturating_sub(line.len() + 1);
        left > 0
    }) {
        last.push(line);
    }
    last.reverse();
    if errors.iter().all(|error| last.contains(error)) {
        return last.join("\n");
    }
    errors.iter().chain(&[GAP]).chain(&last).copied().collect::<Vec<_>>().join("\n")
}

pub fn names_a_fault(line: &str) -> bool {
    let line = line.to_lowercase();
    FAULTS.iter().any(|word| line.contains(word))
}

fn clip(line: &str) -> &str {
    let end = (0..=line.len().min(LINE_MAX)).rev().find(|&at| line.is_char_boundary(at)).unwrap_or(0);
    &line[..end]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_output_keeps_its_first_error() {
        let mut output = "ERROR: /data is not writable\n".to_owned();
        for number in 0..200 {
            output.push_str(&format!("shutting down thread {number}\n"));
        }
        output.push_str("ended with 1");
        let told = telling(&output, 2_000);
        assert!(told.starts_with("ERROR: /data is not writable\n[...]\n"), "{told}");
        assert!(told.ends_with("thread 199\nended with 1") && told.len() <= 2_000, "{told}");
        assert_eq!(telling("short\n\nas it is", 2_000), "short\n\nas it is");
    }
}
