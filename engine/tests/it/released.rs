//! Compatibility with earlier releases: every kind of their messages can be decoded and encoded again without loss.

use std::path::Path;

use engine::{Message, WIRE};
use serde_json::Value;

use crate::kept_json::assert_kept;

#[test]
fn messages_of_each_release_are_read_whole() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/released");
    let read = |release| std::fs::read_to_string(folder.join(release).join("messages.jsonl")).expect("fixture");
    let text = ["53b4085d", "62508c84"].map(read).concat();
    assert!(text.lines().count() > 200);
    for line in text.lines() {
        let mut bytes = vec![WIRE];
        bytes.extend(line.as_bytes());
        let message = Message::decode(&bytes).unwrap_or_else(|error| panic!("{error:?}: {line}"));
        let again: Value = serde_json::from_slice(&message.encode()[1..]).expect("JSON");
        let before: Value = serde_json::from_str(line).expect("JSON");
        assert_kept(&before, &again);
    }
}
