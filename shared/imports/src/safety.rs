//! Fencing for an imported cluster that lacks it: the question, and the watchdog and quorum device that answer it.

use model::conf::Edit;
use model::conf::cluster::watchdog;
use model::conf::edit::{Attributes, InstanceSpec, MethodSpec};
use model::ids::NodeName;
use model::sentence;

use crate::answers::{QUORUM_DEVICE, WATCHDOG};
use crate::report::{Control, Question, SourceLocation, short};
use crate::specs::changes;
use crate::{Answers, Report};

/// The fencing that the old files have.
#[derive(Debug)]
pub(crate) struct Fencing {
    /// Each node with its methods.
    pub(crate) methods: Vec<(NodeName, Vec<MethodSpec>)>,
    /// The old cluster relied on watchdogs.
    pub(crate) has_watchdog: bool,
    pub(crate) has_quorum_device: bool,
}

impl Fencing {
    /// Sets the methods of all nodes. Asks how to fence the nodes that have none.
    pub(crate) fn edits(mut self, answers: &Answers, place: SourceLocation, report: &mut Report) -> Vec<Edit> {
        let mut edits = Vec::new();
        let is_pair = self.methods.len() == 2 && !self.has_quorum_device;
        let witness = answers.text(QUORUM_DEVICE).filter(|_| is_pair);
        let can_use_watchdog = !is_pair || witness.is_some();
        let unfenced = self.methods.iter().filter(|(_, methods)| methods.is_empty());
        let unfenced: Vec<&str> = unfenced.map(|(node, _)| node.as_str()).collect();
        let is_covered = self.has_watchdog && !is_pair;
        if self.methods.len() > 1 && !is_covered && (self.has_watchdog || !unfenced.is_empty()) {
            report.questions.push(question(&unfenced, is_pair, place));
            edits.extend(
                witness.map(|host| Edit::SetQdevice { attributes: changes([("host", host)]), heuristics: None }),
            );
        } else if !is_covered {
            return self.method_edits();
        }
        let wants_watchdog = self.has_watchdog || answers.is_yes(WATCHDOG);
        if wants_watchdog && !can_use_watchdog {
            let text = "two nodes cannot be fenced by their watchdogs without a quorum device";
            report.warning(place, "watchdog-two-nodes", text, "enter a host for the quorum device");
        } else if wants_watchdog {
            let name = watchdog::NAME.to_owned();
            let agent = watchdog::AGENT.to_owned();
            let instance = InstanceSpec { device: name.clone(), attributes: Attributes::new() };
            for (_, methods) in &mut self.methods {
                methods.push(MethodSpec { name: name.clone(), devices: vec![instance.clone()] });
            }
            edits.push(Edit::AddFenceDevice { name, agent, attributes: Attributes::new() });
        }
        edits.extend(self.method_edits());
        edits
    }

    fn method_edits(self) -> Vec<Edit> {
        let fenced = self.methods.into_iter().filter(|(_, methods)| !methods.is_empty());
        fenced.map(|(node, methods)| Edit::SetFenceMethods { node, methods }).collect()
    }
}

fn question(unfenced: &[&str], is_pair: bool, place: SourceLocation) -> Question {
    let mut controls = vec![Control { key: WATCHDOG.to_owned(), label: "By its watchdog".into(), is_switch: true }];
    if is_pair {
        let label = "Host that runs corosync-qnetd".into();
        controls.push(Control { key: QUORUM_DEVICE.to_owned(), label, is_switch: false });
    }
    let text = match unfenced {
        [] => sentence!("How should a failed node be fenced if its fence device does not respond?"),
        _ => sentence!(
            "How should a failed node be fenced? There is no fence device for {nodes}.",
            nodes = short(&unfenced.join(", "))
        ),
    };
    let default = "no fence method; the services of a failed node stay down until you run fence_ack_manual";
    Question { rule: "fencing", place, text: text.into(), default: default.into(), controls, unit: None }
}
