//! `clustat --why`: explains the state of a service, as text or JSON.

use std::fmt::Write as _;

use model::control_socket::{Reply, SocketRequest};
use model::ids::ServiceName;
use model::placement::why::{Explanation, NodeEligibility, Test, TestOutcome};
use model::rhel6_text::ServiceState;

use super::LIMIT;
use super::facts::phase_gap;
use crate::cluster::client::{Client, socket_path};
use crate::cluster::wait_reasons;
use crate::command_line::similar_names::closest_service;
use crate::terminal::console::{complain, print};

/// No response, or unknown service or node.
const EXIT_UNKNOWN: u8 = 255;

/// Prints the explanation and returns the exit code: 0 if the service is running or starting, 1 if not, 255 if
/// unknown.
pub(super) fn show(service: &str, node: Option<&str>, json: bool) -> u8 {
    let name = ServiceName::parse(service);
    let ask = SocketRequest::Explain { service: name.clone() };
    let mut client = match Client::connect(&socket_path(), LIMIT) {
        Ok(client) => client,
        Err(error) => return refuse(&model::chain(&error)),
    };
    let mut explanation = match client.ask(&ask, LIMIT) {
        Ok(Reply::Explanation { explanation }) => *explanation,
        Ok(Reply::Error { text }) => return refuse(&unexplained(&mut client, &name, text)),
        Ok(_) => {
            return refuse(
                "unexpected response from rgmanager; check that rgmanager and this command have the same version",
            );
        }
        Err(error) => return refuse(&model::chain(&error)),
    };
    if let Some(node) = node {
        if explanation.nodes.iter().all(|known| known.node.as_str() != node) {
            let known: Vec<&str> = explanation.nodes.iter().map(|known| known.node.as_str()).collect();
            return refuse(&format!("unknown node '{node}'; known nodes: {}", known.join(", ")));
        }
        explanation.nodes.retain(|known| known.node.as_str() == node);
    }
    if json {
        match serde_json::to_string_pretty(&explanation) {
            Ok(text) => print(&format!("{text}\n")),
            Err(error) => return refuse(&format!("cannot create JSON output: {error}")),
        }
    } else {
        print(&render(&explanation));
    }
    u8::from(!matches!(explanation.state, ServiceState::Starting | ServiceState::Started | ServiceState::Migrating))
}

/// Why rgmanager has no explanation: this node has not joined, or there is no service of this name.
fn unexplained(client: &mut Client, name: &ServiceName, error: String) -> String {
    let Ok(Reply::Status { status }) = client.ask(&SocketRequest::Status, LIMIT) else { return error };
    if let Some(gap) = phase_gap(status.phase) {
        return wait_reasons::or(format!("{gap}; find the cause with: clustat --diagnose"));
    }
    let known = status.services.iter().map(|service| &service.name);
    let one = closest_service(name, known).filter(|_| status.service(name).is_none());
    format!("{error}{}", one.map(|one| format!("; did you mean '{one}'?")).unwrap_or_default())
}

fn refuse(sentence: &str) -> u8 {
    complain(&format!("clustat: {sentence}"));
    EXIT_UNKNOWN
}

fn render(explanation: &Explanation) -> String {
    let Explanation { service, state, owner, nodes, .. } = explanation;
    let place = owner.as_ref().map(|owner| format!(" on {owner}")).unwrap_or_default();
    // Writing to a String cannot fail.
    let mut text = format!("{service} is {}{place}: {}\n", state.name(), explanation.cause().text());
    render_tests(&mut text, &explanation.checks());
    for node in nodes {
        let verdict = match node.verdict {
            NodeEligibility::Owner => "runs the service".to_owned(),
            NodeEligibility::Candidate { rank: 1 } => "is the next choice".to_owned(),
            NodeEligibility::Candidate { rank } => format!("is choice {rank}"),
            NodeEligibility::MayNot => "cannot run the service".to_owned(),
        };
        let _ = write!(text, "\n{} {verdict}\n", node.node);
        render_tests(&mut text, &node.checks());
    }
    text
}

fn render_tests(text: &mut String, tests: &[Test]) {
    for test in tests {
        let mark = match test.outcome() {
            TestOutcome::Passes => "yes",
            TestOutcome::Blocks => "NO",
            TestOutcome::Told => "-",
            TestOutcome::Unknown => "?",
        };
        let _ = writeln!(text, "  {mark:<4}{:<22} {}", test.name(), test.text());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::ids::NodeName;
    use model::placement::why::{NodeExplanation, NodeTargets};
    use model::placement::{NodeRating, RatingLevel, RatingReason};
    use model::status::Reason;

    #[test]
    fn explanation_lists_every_check() {
        let mut explanation = Explanation {
            service: ServiceName::parse("web"),
            state: ServiceState::Recoverable,
            owner: None,
            reason: Reason::NodeLost { node: NodeName("node1".into()) },
            tests: vec![
                Test::Quorate { quorate: Some(true), votes: Some(2), votes_expected: Some(3) },
                Test::AllFenced { waits_for: vec![NodeName("node1".into())], awaits_daemon: false },
            ],
            nodes: vec![NodeExplanation {
                node: NodeName("node2".into()),
                verdict: NodeEligibility::Candidate { rank: 1 },
                tests: vec![
                    Test::Domain { judgement: NodeRating { level: RatingLevel::Best, why: RatingReason::NoDomain } },
                    Test::Load { services: 1 },
                ],
                targets: Some(NodeTargets { known: true, lost: vec!["gateway".into()] }),
            }],
            target_moves: None,
            next_attempt_s: None,
            waits_for: None,
        };
        let expected = "\
service:web is recoverable: node1 stopped responding
  yes quorate                the cluster is quorate (2 of 3 votes)
  NO  fencing complete       node1 stopped responding and must be fenced first (status: fence_tool ls; if the node is off, run fence_ack_manual)

node2 is the next choice
  yes failover domain        first choice: the service has no failover domain, so no node is preferred
  -   load                   runs 1 other service
  -   connectivity           does not reach gateway
";
        assert_eq!(render(&explanation), expected);

        explanation.tests[1] = Test::AllFenced { waits_for: vec![NodeName("node1".into())], awaits_daemon: true };
        let text = render(&explanation);
        assert!(text.starts_with("service:web is recoverable: rgmanager on node1 is not running"), "{text}");
        assert!(!text.contains("stopped responding") && !text.contains("fence_ack_manual"), "{text}");
    }
}
