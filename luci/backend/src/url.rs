//! Percent-encoding of names in URLs.

/// Encodes text for a query string.
pub fn encode(text: &str) -> String {
    text.bytes()
        .map(|byte| match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' | b'/' => char::from(byte).to_string(),
            other => format!("%{other:02X}"),
        })
        .collect()
}

/// A name encoded as a path segment.
pub fn part(name: &str) -> String {
    encode(name).replace('/', "%2F")
}
