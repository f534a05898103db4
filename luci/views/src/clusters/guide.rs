//! The setup guide: completed steps, the next step and where to do it. The steps are derived from the current state, so
//! a step done elsewhere also counts.

use askama::Template;
use backend::language::filters;
use backend::url::part;
use backend::watcher::Snapshot;
use management::health::UnprovenMethod;
use model::agents::sbd;
use model::conf::cluster::watchdog;
use model::conf::types::Conf;
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{ClusterStatus, FenceVerdict, Membership, NodeStatus};

use crate::Shell;
use crate::components::badge::{self, Badge, Kind};
use crate::layout::header::HeadPanel;

/// A setup step.
#[derive(Debug)]
pub struct GuideStep {
    /// Identifier for tests and anchors.
    pub id: &'static str,
    pub title: &'static str,
    pub badge: Badge,
    pub done: bool,
    /// Current state and what to do.
    pub text: Text,
    /// Links to the pages for this step: label and path.
    pub ways: Vec<(Text, String)>,
    /// It is the first step that is not done. Its first way is the one to take.
    pub is_next: bool,
    /// Alternatives to choose from.
    pub choices: Vec<GuideChoice>,
}

/// One way to complete a step.
#[derive(Debug)]
pub struct GuideChoice {
    pub id: &'static str,
    pub title: &'static str,
    /// What it covers, and what it does not.
    pub text: &'static str,
    pub in_use: bool,
    /// Links to what is still missing for it.
    pub ways: Vec<(Text, String)>,
}

/// All steps, in order.
#[derive(Debug)]
pub struct Guide {
    pub steps: Vec<GuideStep>,
    /// The administrator has chosen that, and no service waits for fencing.
    pub without_fencing: bool,
    pub has_one_node: bool,
    /// Nothing fences a node that loses power together with its fence device.
    pub lacks_watchdog: bool,
}

/// The data that determines which steps are complete.
struct GuideInput<'a> {
    root: String,
    conf: Option<&'a Conf>,
    status: Option<&'a ClusterStatus>,
    /// Unlike the members, luci knows whether a method has changed since its test.
    unproven: &'a [UnprovenMethod],
}

impl Guide {
    /// `root`: path of the cluster's pages.
    pub fn new(root: &str, snapshot: &Snapshot, conf: Option<&Conf>) -> Self {
        let found =
            GuideInput { root: root.to_owned(), conf, status: snapshot.live(), unproven: &snapshot.records.unproven };
        let without_fencing = found.is_without_fencing();
        let mut steps = vec![found.members(), found.quorum(), found.devices()];
        if !without_fencing {
            steps.extend([found.methods(), found.proof()]);
        }
        steps.extend([found.service(), found.runs()]);
        let next = steps.iter().position(|step| !step.done);
        for (place, step) in steps.iter_mut().enumerate() {
            step.is_next = next == Some(place);
            step.badge = match (step.done, step.is_next) {
                (true, _) => Badge { kind: Kind::Ok, word: "done" },
                (false, true) => Badge { kind: Kind::Warn, word: "next" },
                (false, false) => Badge { kind: Kind::Off, word: "later" },
            };
        }
        let mut devices = conf.into_iter().flat_map(|conf| &conf.fence_devices);
        let lacks_watchdog = !devices.any(|device| [watchdog::AGENT, sbd::AGENT].contains(&device.agent.as_str()));
        Self { steps, without_fencing, has_one_node: found.nodes().len() == 1, lacks_watchdog }
    }

    pub fn done(&self) -> usize {
        self.steps.iter().filter(|step| step.done).count()
    }

    /// The button that continues the setup after a task. Nodes that are still joining need none.
    pub fn next_way(self) -> Option<(Text, String)> {
        let is_open = |step: &GuideStep| !step.done && !matches!(step.id, "members" | "quorum");
        self.steps.into_iter().find(is_open)?.ways.into_iter().next()
    }

    pub fn is_complete(&self) -> bool {
        self.done() == self.steps.len()
    }
}

fn step(
    id: &'static str,
    title: &'static str,
    done: bool,
    text: impl Into<Text>,
    ways: Vec<(Text, String)>,
) -> GuideStep {
    GuideStep { id, title, badge: badge::UNKNOWN, done, text: text.into(), ways, is_next: false, choices: Vec::new() }
}

/// Whether all fence methods of a node are proven. A node without a method is not proven.
fn is_proven(node: &NodeStatus) -> bool {
    !node.fence_proofs.is_empty() && node.fence_proofs.iter().all(|proof| proof.verdict == FenceVerdict::Proven)
}

impl GuideInput<'_> {
    fn way(&self, words: impl Into<Text>, to: &str) -> (Text, String) {
        (words.into(), format!("{}{to}", self.root))
    }

    fn nodes(&self) -> &[model::conf::types::Node] {
        self.conf.map(|conf| conf.nodes.as_slice()).unwrap_or_default()
    }

    fn is_without_fencing(&self) -> bool {
        self.conf.is_some_and(Conf::is_set_up_without_fencing)
    }

    fn members(&self) -> GuideStep {
        let all = self.nodes().len();
        let is_member = |node: &&NodeStatus| node.configured && node.member == Membership::Member;
        let joined = self.status.map_or(0, |status| status.nodes.iter().filter(is_member).count());
        let done = all > 0 && joined == all;
        let mut text = sentence!("{joined} of {all} nodes have joined the cluster.", joined, all);
        if all == 1 {
            text =
                sentence!("{first} {rest}", first = text, rest = "A single node cannot fail over: add a second node.");
        }
        step("members", "Join the nodes", done, text, vec![self.way("Nodes", "/nodes")])
    }

    fn quorum(&self) -> GuideStep {
        let all = self.conf.map_or(0, Conf::votes);
        let two_node = self.conf.is_some_and(|conf| conf.cman.two_node);
        let text = match (two_node, all) {
            (true, _) if self.is_without_fencing() => {
                sentence!(
                    "If the two nodes lose contact, each service stays on the node that still responds on the \
                     service's IP address."
                )
            }
            (true, _) => sentence!(
                "If the two nodes lose contact, each tries to fence the other, and the faster one keeps \
                     running. To choose which node survives, set a delay of a few seconds on the fence device \
                     that powers off that node."
            ),
            (false, 0) => sentence!("No node has votes yet."),
            (false, votes) => {
                let needed = votes / 2 + 1;
                sentence!(
                    "Quorum needs {needed} of {votes} votes. The cluster can lose {spare} of them and keep \
                         running.",
                    needed,
                    votes,
                    spare = votes - needed
                )
            }
        };
        let done = self.status.is_some_and(|status| status.quorum.quorate);
        let mut ways = vec![self.way("Quorum and network", "/configure")];
        ways.extend(two_node.then(|| self.way("Set up witness", "/witness")));
        step("quorum", "Reach quorum", done, text, ways)
    }

    fn devices(&self) -> GuideStep {
        let count = self.conf.map_or(0, |conf| conf.fence_devices.len());
        let done = count > 0 || self.is_without_fencing();
        let waiting = self.conf.into_iter().flat_map(Conf::services_that_wait_for_fencing);
        let waiting = Vec::from_iter(waiting.map(|service| service.name.bare())).join(", ");
        let text = match count {
            _ if self.is_without_fencing() => {
                sentence!(
                    "The cluster has no fencing. Only services that are set to fail over without fencing move to \
                     another node."
                )
            }
            0 if !waiting.is_empty() => sentence!(
                "If their node fails, these services stay down: {waiting}. Set up fencing, or let each of them fail \
                 over without fencing on its Settings tab.",
                waiting
            ),
            0 => sentence!(
                "A failed node must be powered off before its services can start on another node. You can set \
                     up the BMCs and watchdogs of all nodes in a single form."
            ),
            1 => sentence!("1 fence device is configured."),
            count => sentence!("{count} fence devices are configured.", count),
        };
        let way = match count {
            0 => self.way("Set up fencing", "/set-up-fencing"),
            _ => self.way("Fence devices", "/fence-devices"),
        };
        let ways = vec![way];
        GuideStep { choices: self.fencing_choices(), ..step("devices", "Choose how to fence", done, text, ways) }
    }

    fn fencing_choices(&self) -> Vec<GuideChoice> {
        let devices = self.conf.map(|conf| conf.fence_devices.as_slice()).unwrap_or_default();
        let has_device = devices.iter().any(|device| ![watchdog::AGENT, sbd::AGENT].contains(&device.agent.as_str()));
        let has_sbd = devices.iter().any(|device| device.agent == sbd::AGENT);
        let has_watchdog = self.conf.is_some_and(watchdog::is_used);
        let device = self.way("Add fence device", "/add-fence-device");
        let watchdog = match self.conf.is_some_and(watchdog::allows_two_quorums) {
            true => self.way("Set up witness", "/witness"),
            false => self.way("Set up watchdog", "/watchdog"),
        };
        // sbd and rgmanager cannot use the same watchdog.
        let is_watchdog_free = !has_watchdog && !has_sbd;
        let watchdog = is_watchdog_free.then_some(watchdog);
        let sbd = is_watchdog_free.then(|| self.way("Set up SBD", "/storage?sbd=true"));
        let is_open = self.conf.is_some_and(|conf| !conf.has_fence_methods() && !conf.is_set_up_without_fencing());
        let no_fencing = is_open.then(|| self.way("Continue without fencing", "/set-up-fencing?fencing=none"));
        vec![
            GuideChoice {
                id: "device",
                title: "Fence device",
                text: "A power switch, a BMC (IPMI, iLO, iDRAC) or a hypervisor powers the node off within \
                    seconds. If the device loses power together with the node, services stay down until you confirm \
                    that the node is off.",
                in_use: has_device,
                ways: vec![device],
            },
            GuideChoice {
                id: "watchdog",
                title: "Watchdog",
                text: "A node that hangs or loses quorum is reset by its own watchdog, so no fence device is \
                     needed, and recovery works even if the node loses all power. Every recovery waits about half \
                     a minute, and a two-node cluster needs a witness or a shared disk (SBD). We recommend a \
                     watchdog in addition to a fence device.",
                in_use: has_watchdog || has_sbd,
                ways: watchdog.into_iter().chain(sbd).collect(),
            },
            GuideChoice {
                id: "none",
                title: "No fencing",
                text: "Failover without fencing needs only two machines, but is only for services without shared \
                     data, such as a proxy. If the machines lose contact with each other, the service may run on \
                     both at once.",
                in_use: self.is_without_fencing(),
                ways: Vec::from_iter(no_fencing),
            },
        ]
    }

    fn methods(&self) -> GuideStep {
        let without: Vec<&str> =
            self.nodes().iter().filter(|node| node.methods.is_empty()).map(|node| node.name.as_str()).collect();
        let done = !self.nodes().is_empty() && without.is_empty();
        let text = match done {
            true => sentence!("Every node has a fence method."),
            false => sentence!("No fence method for {nodes}. Add one on the node's page.", nodes = without.join(", ")),
        };
        // A method needs a device.
        let first = without.first().filter(|_| self.conf.is_some_and(|conf| !conf.fence_devices.is_empty()));
        let device = first.map(|node| self.way(sentence!("Add the device of {node}", node), "/add-fence-device"));
        let nodes = without.iter().filter(|_| first.is_some());
        let ways = device.into_iter().chain(nodes.map(|node| self.way(*node, &format!("/nodes/{}", part(node)))));
        step("methods", "Add fence methods", done, text, ways.collect())
    }

    fn proof(&self) -> GuideStep {
        let nodes = self.status.map(|status| status.nodes.as_slice()).unwrap_or_default();
        let evidence = self.status.and_then(|status| status.evidence.as_ref());
        let is_open = |node: &NodeStatus| {
            let is_silent = evidence.is_some_and(|it| it.silent_method(&node.name).is_some());
            !is_proven(node) || is_silent || self.unproven.iter().any(|method| method.node == node.name)
        };
        let without: Vec<&str> =
            nodes.iter().filter(|node| node.configured && is_open(node)).map(|node| node.name.as_str()).collect();
        let done = !nodes.is_empty() && without.is_empty();
        let text = match done {
            true => sentence!("Every node was fenced and rebooted successfully."),
            false => sentence!(
                "Fencing is untested on {nodes}. Fence each node once, one at a time, before the cluster goes into \
                    production.",
                nodes = without.join(", ")
            ),
        };
        let can_test = !done && self.nodes().len() > 1 && self.nodes().iter().any(|node| !node.methods.is_empty());
        step(
            "proof",
            "Test fencing",
            done,
            text,
            Vec::from_iter(can_test.then(|| self.way("Test fencing…", "/fence-test"))),
        )
    }

    fn service(&self) -> GuideStep {
        let count = self.conf.map_or(0, |conf| conf.services.len());
        let text = match count {
            0 => sentence!(
                "A service group combines the resources that run together on one node, such as an IP address, a \
                file system and a program."
            ),
            1 => sentence!("1 service is configured."),
            count => sentence!("{count} services are configured.", count),
        };
        let ways = vec![self.way("Create service group", "/add-service")];
        step("service", "Create a service", count > 0, text, ways)
    }

    fn runs(&self) -> GuideStep {
        let services = self.status.map(|status| status.services.as_slice()).unwrap_or_default();
        let started: Vec<_> = services.iter().filter(|service| service.state == ServiceState::Started).collect();
        let owned = started.iter().find_map(|service| Some((service.name.bare(), service.owner.as_ref()?)));
        let text = match (started.len(), owned) {
            (0, _) => sentence!("No service is running."),
            (1, Some((service, owner))) => sentence!(
                "{service} is running on {owner}. Check what happens if {owner} fails, then test it.",
                service,
                owner
            ),
            (1, None) => sentence!("1 service is running."),
            (count, _) => sentence!("{count} services are running.", count),
        };
        let way = match owned {
            Some((_, owner)) => {
                self.way(sentence!("What if {owner} fails?", owner), &format!("/what-if?lost={}", part(owner.as_str())))
            }
            None => self.way("Services", "/services"),
        };
        step("runs", "Start the service", !started.is_empty(), text, vec![way])
    }
}

#[derive(Debug, Template)]
#[template(path = "clusters/guide.html")]
pub struct GuidePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub guide: Guide,
}
