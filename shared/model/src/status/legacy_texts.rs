//! Reads the English texts of earlier releases, whose stored rows and results lack the typed fields. No other code
//! reads our own texts. The wording here is that of those releases, and never changes.

use super::fact_details::{Detection, Evidence, FactDetail, LossDetail};
use super::facts::FactKind;
use super::services::Failure;
use crate::ids::Time;
use crate::rhel6_text::ServiceState;
use crate::sentence::{Sentence, Text, Value};

/// The beginning of rgmanager's reply to a request that its release does not know.
pub const INVALID_REQUEST: &str = "invalid request";

const POWERED_OFF: &str =
    "{name} stopped responding {ms} ms ago and is powered off; its services will be recovered once it is fenced";
const COROSYNC_DIED: &str =
    "{name} stopped responding {ms} ms ago because its corosync died; its services will be recovered once it is fenced";
const MISSED_BY_LUCI: &str =
    "{name} failed while luci had no contact with the cluster; the last report was {ms} ms earlier";

/// The detail of an event that has none.
pub fn fact_detail(kind: FactKind, text: &Text) -> Option<FactDetail> {
    match kind {
        FactKind::ServiceStarted => {
            let (_, node) = text.rsplit_once(" running on ")?;
            Some(FactDetail::Running { node: node.trim_end_matches('.').into() })
        }
        FactKind::ServiceRecovering => lost_owner(text),
        FactKind::ResourceFailed => {
            let cause = clause(text.sentence()?, "failure")?.args.get("cause")?;
            Some(FactDetail::Failure { cause: cause.to_string() })
        }
        FactKind::RequestAccepted => {
            let (verb, _) = text.strip_prefix("Request ")?.split_once(' ')?;
            Some(FactDetail::Request { verb: verb.to_owned() })
        }
        FactKind::NodeLost => Some(FactDetail::NodeLoss(node_loss(text.sentence()?))),
        _ => None,
    }
}

/// `Service service:web is recovering, was on node1; it did not stop: …`
fn lost_owner(text: &str) -> Option<FactDetail> {
    let (before, after) = text.split_once(", was on ")?;
    let (_, word) = before.rsplit_once(' ')?;
    let is_named = |state: &ServiceState| state.name() == word;
    let others = [ServiceState::Disabled, ServiceState::Stopped, ServiceState::Failed];
    let state = others.into_iter().find(is_named).unwrap_or(ServiceState::Recovering);
    Some(FactDetail::OwnerLost { node: after.split(';').next()?.into(), state })
}

fn node_loss(sentence: &Sentence) -> LossDetail {
    // After `fence_node`, the usual text is part of a longer one.
    let inner = clause(sentence, "loss");
    let loss = inner.unwrap_or(sentence);
    let ms = loss.args.get("ms").and_then(|ms| ms.to_string().parse().ok());
    let evidence = match loss.id.as_ref() {
        POWERED_OFF => Some(Evidence::PowerOff),
        COROSYNC_DIED => Some(Evidence::CorosyncDied),
        _ => None,
    };
    LossDetail {
        detection: evidence.zip(ms).map(|(evidence, after_ms)| Detection { evidence, after_ms }),
        by_hand: inner.is_some(),
        unseen_ms: ms.filter(|_| sentence.id == MISSED_BY_LUCI),
    }
}

fn clause<'a>(sentence: &'a Sentence, name: &str) -> Option<&'a Sentence> {
    match sentence.args.get(name)? {
        Value::Sentence(clause) => Some(clause),
        Value::Text(_) => None,
    }
}

/// `Reason::is_removal`, for an event of the first release.
pub fn is_removal(reason: &str) -> bool {
    reason.contains("removed from the configuration")
}

/// `Reason::is_intended`, for an event of the first release.
pub fn is_intended(reason: &str) -> bool {
    is_removal(reason) || ["requested by", "autostart is off", "disabled earlier"].iter().any(|it| reason.contains(it))
}

/// The failure in the result of a request. All releases send it as the log message of RHEL 6, with the node.
pub fn failure_of_outcome(text: &str) -> Option<Failure> {
    let (operation, rest) = text.split_once(" on ")?;
    let (kind, rest) = rest.split_once(" \"")?;
    let (name, rest) = rest.split_once("\" ")?;
    let (end, rest) = rest.split_once(" on ")?;
    let (node, output) = rest.split_once(": ").unwrap_or((rest, ""));
    let failure = Failure {
        at: Time(0),
        node: node.into(),
        resource: format!("{kind}:{name}").as_str().into(),
        operation: operation.to_owned(),
        code: end.split(' ').nth(1).and_then(|code| code.parse().ok()),
        output: output.to_owned(),
    };
    (failure.with_node().text() == text).then_some(failure)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sentence;

    fn loss(sentence: Sentence) -> Option<FactDetail> {
        fact_detail(FactKind::NodeLost, &sentence.into())
    }

    #[test]
    fn events_of_the_first_release_are_read_from_their_text() {
        let lost = |state| Some(FactDetail::OwnerLost { node: "n1".into(), state });
        for (kind, text, expected) in [
            (
                FactKind::ServiceStarted,
                "Service web is now running on n2",
                Some(FactDetail::Running { node: "n2".into() }),
            ),
            (FactKind::ServiceRecovering, "Service web is recovering", None),
            (FactKind::ServiceRecovering, "Service web is recovering, was on n1", lost(ServiceState::Recovering)),
            (
                FactKind::ServiceRecovering,
                "Service web is disabled, was on n1; it did not stop",
                lost(ServiceState::Disabled),
            ),
            (
                FactKind::RequestAccepted,
                "Request fence by root was accepted",
                Some(FactDetail::Request { verb: "fence".into() }),
            ),
            (FactKind::ServiceStopped, "Service web is not running on n1", None),
        ] {
            assert_eq!(fact_detail(kind, &text.into()), expected, "{text}");
        }
    }

    #[test]
    fn loss_is_read_from_the_sentences_of_earlier_releases() {
        let with_ms =
            |id| Sentence::new(id, vec![("name", Value::Text("n1".into())), ("ms", Value::Text("312".into()))]);
        let early =
            |evidence| LossDetail { detection: Some(Detection { evidence, after_ms: 312 }), ..LossDetail::default() };
        let by_hand = sentence!("{loss} (fence_node was run on {by})", loss = with_ms(POWERED_OFF), by = "n2");
        for (sentence, expected) in [
            (with_ms(POWERED_OFF), early(Evidence::PowerOff)),
            (with_ms(COROSYNC_DIED), early(Evidence::CorosyncDied)),
            (by_hand, LossDetail { by_hand: true, ..early(Evidence::PowerOff) }),
            (with_ms(MISSED_BY_LUCI), LossDetail { unseen_ms: Some(312), ..LossDetail::default() }),
            (with_ms("{name} stopped responding"), LossDetail::default()),
        ] {
            assert_eq!(loss(sentence), Some(FactDetail::NodeLoss(expected)));
        }
    }
}
