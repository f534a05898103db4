//! The questions of a Heartbeat import that take an answer, and what each answer changes.

use std::collections::BTreeSet;

use model::conf::Edit;
use model::conf::edit::{AttributeChanges, ResourceSpec};
use model::conf::services::ldirectord;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;

use crate::report::{Control, Question, Report};
use crate::{Answers, File};

impl Answers {
    /// Changes the resources of one group, which are in start order.
    pub(super) fn change_resources(&self, resources: &mut [ResourceSpec]) {
        for ResourceSpec { kind, attributes, .. } in resources.iter_mut() {
            if self.is_yes("interface-name") {
                attributes.remove("prefer_interface");
            }
            if let Some(unit) = attributes.get_mut("unit")
                && let Some(chosen) = self.text(&unit_key(unit))
            {
                chosen.clone_into(unit);
            }
            if let Some(config) = attributes.get_mut("config").filter(|_| kind == "lvs" && self.is_yes("quiescent"))
                && ldirectord::parse(config).setting("quiescent").is_none()
            {
                config.insert_str(0, "quiescent=yes\n");
            }
        }
        let first = |kind: &str| resources.iter().position(|resource| resource.kind == kind);
        if let (Some(address), Some(balancer)) = (first("ip"), first("lvs"))
            && address < balancer
            && self.is_yes("connections")
        {
            resources[address..=balancer].rotate_right(1);
        }
    }

    /// Gives each question its controls, and returns the edits for the answers about the cluster.
    pub(super) fn settle(&self, nodes: &[NodeName], report: &mut Report) -> Vec<Edit> {
        let mut offered: BTreeSet<String> = BTreeSet::new();
        for question in report.questions.iter_mut().filter(|question| question.controls.is_empty()) {
            question.controls = controls(question, nodes);
            // An answer applies to all groups, so its control appears once.
            question.controls.retain(|control| offered.insert(control.key.clone()));
        }
        self.report_unused(File::HaCf.whole(), report);
        offered.iter().filter_map(|key| self.edit(key, nodes)).collect()
    }

    fn edit(&self, key: &str, nodes: &[NodeName]) -> Option<Edit> {
        let set = |name: &str, value: &str| AttributeChanges::from([(name.to_owned(), Some(value.to_owned()))]);
        Some(match key {
            "lone-start" if self.is_yes(key) => Edit::SetCman { attributes: set("wait_for_all", "0") },
            "watchdog" if self.is_yes(key) => Edit::SetRm { attributes: set("watchdog", "/dev/watchdog") },
            "ping" if self.is_yes(key) => Edit::SetConnectivity { attributes: set("action", "move"), targets: None },
            "quorum-device" => Edit::SetQdevice { attributes: set("host", self.text(key)?), heuristics: None },
            _ => {
                let name = nodes.iter().zip(1..).find(|(_, number)| link_key(*number) == key)?.0.clone();
                Edit::SetNode { name, attributes: AttributeChanges::new(), altname: Some(self.text(key)?.to_owned()) }
            }
        })
    }
}

fn unit_key(unit: &str) -> String {
    format!("unit-name-{unit}")
}

/// By the node's position, which stays the same when it is renamed.
fn link_key(number: usize) -> String {
    format!("second-link-{number}")
}

/// Empty for a question that is settled on the nodes, or after the import.
fn controls(question: &Question, nodes: &[NodeName]) -> Vec<Control> {
    let switch = |label: &str| vec![Control { key: question.rule.to_owned(), label: label.into(), is_switch: true }];
    let field = |key: String, label: Text| Control { key, label, is_switch: false };
    match question.rule {
        "lone-start" => {
            switch("Yes, but only after the node has fenced the unreachable node. This requires working fencing.")
        }
        "watchdog" => switch("Yes, use /dev/watchdog. The watchdog driver needs a timeout of 15 s or more."),
        "ping" => switch("Yes, move the services"),
        "quiescent" => switch("Yes, keep the existing connections to the failed server, but send it no new ones"),
        "connections" => switch("Yes, start the load balancer before its addresses"),
        "interface-name" => switch("No, choose the interface that matches the IP address"),
        "quorum-device" => vec![field(question.rule.to_owned(), "Host that runs corosync-qnetd".into())],
        "second-link" => {
            let label = |node: &NodeName| Text::from(sentence!("Second address of {node}", node));
            nodes.iter().zip(1..).map(|(node, number)| field(link_key(number), label(node))).collect()
        }
        "unit-name" => {
            let control =
                |unit: String| field(unit_key(&unit), sentence!("systemd unit to use instead of {unit}", unit).into());
            Vec::from_iter(question.unit.clone().map(control))
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Import;
    use crate::heartbeat::{Folder, HeartbeatFiles, import_with};

    fn import(answers: &[(&str, &str)]) -> Import {
        let files = HeartbeatFiles {
            ha_cf: "node a b\nserial /dev/ttyS0\nbcast eth1\nping 192.0.2.1\nwatchdog /dev/watchdog\n".into(),
            haresources: "a IPaddr::192.0.2.80/24/eth0 ldirectord httpd\n".into(),
            ldirectord_cf: "virtual=192.0.2.80:80\n    real=192.0.2.11:80 masq\n".into(),
            ..HeartbeatFiles::default()
        };
        let answers = answers.iter().map(|(key, answer)| ((*key).to_owned(), (*answer).to_owned()));
        import_with(&Folder::from(files), &Answers(answers.collect()))
    }

    #[test]
    fn each_answer_changes_the_configuration_and_its_control_stays() {
        let conf = |import: &Import| import.document.as_ref().unwrap().print();
        let plain = import(&[]);
        for (key, answer, text, is_added) in [
            ("lone-start", "yes", "wait_for_all=\"0\"", true),
            ("watchdog", "On", "watchdog=\"/dev/watchdog\"", true),
            ("ping", "yes", "action=\"watch\"", false),
            ("quiescent", "yes", "quiescent=yes", true),
            ("interface-name", "yes", "prefer_interface", false),
            ("unit-name-apache2", " \"httpd\" ", "unit=\"httpd\"", true),
        ] {
            let answered = import(&[(key, answer)]);
            assert_eq!((conf(&plain).contains(text), conf(&answered).contains(text)), (!is_added, is_added), "{key}");
            assert_eq!(
                answered.report,
                Report { lines: answered.report.lines.clone(), ..plain.report.clone() },
                "{key}"
            );
        }
        let linked = import(&[("second-link-1", "10.1.0.1"), ("second-link-2", "10.1.0.2"), ("connections", "yes")]);
        assert!(linked.blocker().is_none() && conf(&linked).contains("<altname name=\"10.1.0.2\""), "{linked:#?}");
        assert!(plain.groups[0].resources[0].starts_with("ip") && linked.groups[0].resources[0].starts_with("lvs"));
    }

    #[test]
    fn unusable_answers_are_reported() {
        let mistakes = import(&[("watchdog", "maybe"), ("wachdog", "yes"), ("quorum-device", "")]).report.mistakes;
        let unused: Vec<&str> =
            mistakes.iter().filter(|it| it.rule == "answer-unused").map(|it| it.text.as_str()).collect();
        assert_eq!(
            unused,
            [
                "the answer wachdog does not match any question of this import",
                "the answer to watchdog must be yes or no"
            ]
        );
    }
}
