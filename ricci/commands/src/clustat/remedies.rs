//! The commands for what the console offers as the buttons of a problem.

use management::formats::commands::of_request;
use management::health::{Problem, ProblemKind, Remedy};
use model::ids::NodeName;
use model::rhel6_text::shell_word;
use model::status::Command;

/// In the order in which to run them.
pub(super) fn commands(problem: &Problem) -> Vec<String> {
    problem.remedies.iter().flat_map(|remedy| of_remedy(remedy, problem)).collect()
}

fn of_remedy(remedy: &Remedy, problem: &Problem) -> Vec<String> {
    let test = |node: &NodeName| format!("ccs --runfencetest {} powercycle    # on another node", shell_word(node));
    match remedy {
        Remedy::AddFenceMethod { node } => vec![
            "ccs --addfencedev DEVICE agent=AGENT OPTIONS    # see: ccs help fencing".to_owned(),
            format!("ccs --addmethod power {}", shell_word(node)),
            format!("ccs --addfenceinst DEVICE {} power", shell_word(node)),
        ],
        Remedy::TestFencing { .. } if problem.kind != ProblemKind::Alarm => problem.nodes.iter().map(test).collect(),
        Remedy::Disable { service } => vec![of_request(&Command::Disable { service: service.clone() })],
        Remedy::Start { service } => {
            vec![of_request(&Command::Enable { service: service.clone(), on: None, by_domain: true })]
        }
        Remedy::CheckAgain => vec!["clustat --problems --try    # after the repair".to_owned()],
        // The advice has the command, or only luci has the problem.
        _ => Vec::new(),
    }
}
