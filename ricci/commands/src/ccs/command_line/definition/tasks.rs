//! The commands for drills, maintenance and unfinished tasks.

use super::{ASKED, SERVICE, Topic};
use crate::command_line::definition::{Key, Keys, key, long, long_value};

pub(super) const TASKS: Topic = Topic {
    name: "tasks",
    title: "Drills, maintenance and failed tasks",
    about: "A command with several steps is a task. It waits in line while another task of luci or ccs needs the \
            same nodes. If it fails or is interrupted, it prints the command that continues it.",
    options: &[
        long("lstasks", "list the tasks of luci and ccs that have not finished"),
        long_value("retry", "TASK", ASKED, "continue a task that has failed or was interrupted")
            .about("Remove the cause first. It works from any node, and repeats no step that is done.")
            .examples(&["3f9c2a71b0de"]),
        long_value("canceltask", "TASK", ASKED, "stop a task of ccs that runs or waits, or undo one that has stopped")
            .examples(&["3f9c2a71b0de"]),
        long_value("rehearse", "SERVICE", SERVICE, "start a service on each of its nodes in turn")
            .about("Clients are interrupted at every move.")
            .examples(&["web"]),
        long("rundrill", "make a node or a service fail, and compare the result with the prediction")
            .then("OPTIONS")
            .about(
                "The failure is real, and the services are moved back afterwards. --dry-run only prints the \
                 prediction. First test the fencing of that node, or of the owner of the service, with \
                 --runfencetest NODE powercycle, or add -i. Give one of the two options.",
            )
            .keys(Keys::Only(&[RUNDRILL]))
            .examples(&["service=web", "node=node2"]),
        long("rollingmaintenance", "update or reboot one node after the other")
            .then("[update] [reboot] [OPTIONS]")
            .about(
                "Services move away first. update upgrades the packages. \
                 Before the machine of the command reboots, another node continues the task.",
            )
            .keys(Keys::Only(&[ROLLINGMAINTENANCE]))
            .examples(&["ccs -h node1 --rollingmaintenance update reboot"]),
        long("networkwork", "ride out planned interruptions of the network, or end that")
            .then("[end] [OPTIONS]")
            .about("A failover is slow until the end. Without arguments, it shows the state.")
            .keys(Keys::Only(&[NETWORKWORK]))
            .examples(&["interruption=2m", "end"]),
    ],
};

const RUNDRILL: &[Key] =
    &[key("node", "NODE", "The node that fails."), key("service", "SERVICE", "The service that fails.")];

const ROLLINGMAINTENANCE: &[Key] = &[key("nodes", "NODE,...", "The nodes and their order.").by_default("all")];

const NETWORKWORK: &[Key] = &[
    key("interruption", "TIME", "The longest one, at most 30m."),
    key("duration", "TIME", "After this time, the slow failover is a problem.").by_default("1h"),
];
