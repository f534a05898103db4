//! The key of an accepted risk has a digest of its cause in English. A cause that was reworded after a release keeps its
//! key, because the digest is made from the released wording.

use crate::sentence::{Sentence, Value};

/// On each line: the present text, a tab, and the released text.
const RELEASED: &str = include_str!("risk_wording.tsv");

/// The cause as the release that first had it would say it.
pub(super) fn released(cause: &Sentence) -> Sentence {
    let mut pairs = RELEASED.lines().filter_map(|line| line.split_once('\t'));
    let id = pairs.find(|(present, _)| *present == cause.id).map_or_else(|| cause.id.clone(), |(_, old)| old.into());
    let part = |value: &Value| match value {
        Value::Sentence(inner) => Value::Sentence(released(inner)),
        Value::Text(_) => value.clone(),
    };
    Sentence { id, args: cause.args.iter().map(|(name, value)| (name.clone(), part(value))).collect() }
}

/// The part of the key of a risk that stands for its cause.
pub fn risk_digest(cause: &Sentence) -> String {
    format!("{:.8}", crate::conf::digest(&released(cause).text()).0)
}

#[cfg(test)]
mod tests {
    use crate::sentence;
    use crate::sentence::Text;
    use crate::status::{CheckCode, CheckResult};

    #[test]
    fn reworded_cause_keeps_the_key_of_its_accepted_risk() {
        let key = |text: Text| CheckResult::new(CheckCode::Files, &"n2".into(), text).subject;
        let present = sentence!(
            "The files of {name} on {node} contain changes that are missing on {owner}: {files}",
            name = "web",
            node = "n2",
            owner = "n1",
            files = "/etc/a"
        );
        let released = "n2 has changes to the files of web that n1 lacks: /etc/a";
        assert_eq!(key(present.clone().into()), key(released.into()));
        assert_eq!(format!("files-{}", super::risk_digest(&present)), key(released.into()));
        let nested = sentence!("{failure}: {cause}", failure = "x", cause = present);
        assert_eq!(key(nested.into()), key(format!("x: {released}").into()));
    }
}
