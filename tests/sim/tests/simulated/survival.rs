//! Weak points: the engine's answer for known configurations, and its agreement with real failures in the simulator.

use engine::{Engine, Event, SilentMethods, law};
use model::detection::forecast;
use model::ids::{NodeId, ServiceName, Time};
use model::placement::why::Assumption;
use model::rhel6_text::ServiceState;
use model::status::{Command, FactKind};
use model::survival::{Fault, Survival, SurvivalQuery, WeakPoint, WeakPointCause};
use sim::checks::survival::listed_failures;
use sim::rng::Rng;
use sim::sim::{Sim, Task};
use sim::world::params::Params;

const WEB: &str = "<service name='web'><script name='web' file='/web'/></service>";
const ONLY_N1: &str = "<failoverdomains><failoverdomain name='east' restricted='1'><failoverdomainnode name='n1'/>\
                       </failoverdomain></failoverdomains>";
const TWO_NODE: &str = "<cman two_node='1' expected_votes='1'/>";
/// A management board, and two power switches in one method. `#` stands for the node ID.
const BOARD: &str = "<method name='board'><device name='bmc#'/></method>";
const SWITCHES: &str = "<method name='switches'><device name='left' port='#'/><device name='right' port='#'/></method>";

struct Cluster {
    nodes: u32,
    top: &'static str,
    links: u32,
    methods: String,
    rm: String,
}

impl Cluster {
    /// Without a weak point.
    fn sound() -> Self {
        Self { nodes: 3, top: "", links: 2, methods: format!("{BOARD}{SWITCHES}"), rm: WEB.into() }
    }

    fn text(&self, version: u32) -> String {
        let Self { top, rm, .. } = self;
        let altname = if self.links == 2 { "<altname name='second#'/>" } else { "" };
        let each = |text: String| (1..=self.nodes).map(|id| text.replace('#', &id.to_string())).collect::<String>();
        let nodes =
            each(format!("<clusternode name='n#' nodeid='#'>{altname}<fence>{}</fence></clusternode>", self.methods));
        let boards = each("<fencedevice name='bmc#' agent='fence_ipmilan' ip='192.0.2.#'/>".into());
        format!(
            "<cluster name='c' config_version='{version}'>{top}<clusternodes>{nodes}</clusternodes><fencedevices>{boards}\
             <fencedevice name='left' agent='fence_apc' ip='192.0.2.101'/>\
             <fencedevice name='right' agent='fence_apc' ip='192.0.2.102'/>\
             <fencedevice name='dump' agent='fence_kdump'/><fencedevice name='cloud' agent='fence_aws'/>\
             </fencedevices><rm>{rm}</rm></cluster>"
        )
    }

    fn start(&self) -> Sim {
        boot(self.nodes, self.top == TWO_NODE, &sim::conf::from_text(&self.text(1)))
    }
}

fn boot(nodes: u32, two_node: bool, conf: &engine::ConfText) -> Sim {
    boot_with(nodes, two_node, conf, |_| {})
}

fn boot_with(nodes: u32, two_node: bool, conf: &engine::ConfText, prepare: impl FnOnce(&mut Sim)) -> Sim {
    let mut params = Params::calm(two_node);
    params.reboot_ms = (1_000_000_000, 1_000_000_000);
    let mut sim = Sim::new(params, Rng::calm(), law::check, nodes, conf);
    prepare(&mut sim);
    for id in 1..=nodes {
        sim.later(0, Task::Boot(NodeId(id)));
    }
    settle(&mut sim);
    sim
}

fn settle(sim: &mut Sim) {
    let until = sim.now + 200_000;
    while sim.now < until {
        sim.step();
    }
    assert_eq!(sim.violation, None);
}

fn engine_of(sim: &Sim, id: u32) -> &Engine {
    &sim.daemon(NodeId(id)).expect("the node is up").engine
}

fn search(sim: &Sim, query: &SurvivalQuery) -> Survival {
    let survival = engine_of(sim, 1).survival(Time(sim.now), query, &SilentMethods::new());
    assert_eq!(survival.refused, None);
    survival
}

fn told(survival: &Survival) -> Vec<String> {
    survival.weak_points.iter().map(|it| format!("{}. {} {}", it.summary(), it.why(), it.remedy())).collect()
}

fn single(sim: &Sim) -> Vec<String> {
    told(&search(sim, &SurvivalQuery::default()))
}

/// Reports votes to n1, as corosync does with a quorum device.
fn count(sim: &mut Sim, votes: u32, expected: u32) {
    let (ring_seq, votes, votes_expected) = (sim.nodes[&NodeId(1)].quorum.0, Some(votes), Some(expected));
    sim.happen(NodeId(1), Event::QuorumChanged { ring_seq, quorate: true, votes, votes_expected, members: Vec::new() });
}

#[test]
fn sound_cluster_survives_every_single_failure_but_no_pair() {
    let sim = Cluster::sound().start();
    let survival = search(&sim, &SurvivalQuery::default());
    assert_eq!(survival.headline().text(), "No single failure stops a service");
    let tried: Vec<String> = survival.survived.iter().map(|fault| fault.sentence().text()).collect();
    assert_eq!(tried.len(), 3 + 3 + 4 + 2, "{tried:#?}");
    for one in ["n3 fails", "the plug of n1 is pulled", "fence device left fails", "the network of link 1 fails"] {
        assert!(tried.iter().any(|text| text == one), "{one}: {tried:#?}");
    }
    let pairs = told(&search(&sim, &SurvivalQuery { pairs: true, conf: None }));
    let no_quorum = "web stays down. The remaining nodes have no quorum. Add a node or a working quorum device.";
    assert_eq!(pairs, ["n1 and n2", "n1 and n3", "n2 and n3"].map(|pair| format!("If {pair} fail, {no_quorum}")));
    let five = Cluster { nodes: 5, ..Cluster::sound() }.start();
    assert_eq!(told(&search(&five, &SurvivalQuery { pairs: true, conf: None })), [""; 0]);
}

#[test]
fn each_weakness_is_named_with_its_remedy() {
    let with_methods = |methods: &str| Cluster { methods: methods.into(), ..Cluster::sound() };
    let with_rm = |rm: String| Cluster { rm, ..Cluster::sound() };
    let second = "No remaining fence method can fence n1. Add a second fence method for n1 that uses another device.";
    let domain =
        "No other node of the restricted failover domain east is available. Add a node to failover domain east";
    let pinned = WEB.replace("name='web'>", "name='web' domain='east'>");
    let follower = "<service name='app' depend='service:web'><script name='app' file='/app'/></service>";
    let alone = |name: &str| WEB.replace("name='web'>", "name='web' exclusive='1'>").replace("web", name);
    for (cluster, expected) in [
        (
            with_methods(BOARD),
            vec![
                "If the plug of n1 is pulled, web stays down. No remaining fence method can fence n1. Add the watchdog"
                    .into(),
            ],
        ),
        (
            with_methods("<method name='switch'><device name='left' port='#'/></method>"),
            vec![format!("If n1 fails together with its fence device left, web stays down. {second}")],
        ),
        (with_methods(SWITCHES), vec![]),
        (with_methods("<method name='api'><device name='cloud' port='#'/></method>"), vec![]),
        (
            with_methods("<method name='dump'><device name='dump'/></method>"),
            vec![format!("If n1 fails, web stays down. {second}")],
        ),
        (with_methods(""), vec!["If n1 fails, web stays down. n1 has no fence method. Add a fence method".into()]),
        (
            Cluster { top: "<fence_daemon require_witness='1'/>", ..Cluster::sound() },
            vec!["If n1 fails, web stays down. Services are not recovered until n1 has rebooted".into()],
        ),
        (Cluster { top: "<fence_daemon post_fail_delay='300'/>", ..Cluster::sound() }, vec![]),
        (
            Cluster { links: 1, ..Cluster::sound() },
            vec![
                "If the network of link 0 fails, web stays down. The remaining nodes have no quorum. Add a second"
                    .into(),
            ],
        ),
        (Cluster { nodes: 2, top: TWO_NODE, links: 1, ..Cluster::sound() }, vec![]),
        (
            Cluster { nodes: 1, methods: String::new(), ..Cluster::sound() },
            vec!["If n1 fails, web stays down. No other node is available.".into()],
        ),
        (with_rm(format!("{ONLY_N1}{pinned}")), vec![format!("If n1 fails, web stays down. {domain}")]),
        (with_rm(format!("{ONLY_N1}{pinned}{follower}")), vec![format!("If n1 fails, 2 services stay down. {domain}")]),
        (with_rm(WEB.replace("name='web'>", "name='web' copies='all'>")), vec![]),
        (
            with_rm(format!("{ONLY_N1}{}", pinned.replace("domain=", "copies='all' domain="))),
            vec![format!("If n1 fails, web stays down. {domain}")],
        ),
        (
            with_rm(["a", "b", "c"].map(alone).concat()),
            [(1, "a"), (2, "b"), (3, "c")]
                .map(|(id, name)| format!("If n{id} fails, {name} stays down. Recovery is blocked"))
                .into(),
        ),
    ] {
        let found = single(&cluster.start());
        let agrees =
            found.len() == expected.len() && found.iter().zip(&expected).all(|(is, want)| is.starts_with(want));
        assert!(agrees, "{}\nfound {found:#?}\nexpected {expected:#?}", cluster.text(1));
    }
}

#[test]
fn pulled_plug_is_survived_with_a_watchdog_or_sbd_and_each_failure_has_its_time() {
    let sim = Cluster { methods: BOARD.into(), ..Cluster::sound() }.start();
    let with = |device: &str, own: &str| {
        let methods = format!("{BOARD}<method name='last'><device name='last' {own}/></method>");
        let text = Cluster { methods, ..Cluster::sound() }.text(2);
        let conf = text.replace("</fencedevices>", &format!("<fencedevice name='last' {device}/></fencedevices>"));
        search(&sim, &SurvivalQuery { pairs: false, conf: Some(conf) })
    };
    let methods = |survival: &Survival| -> Vec<String> {
        let slowest = forecast::slowest(&survival.forecasts).into_iter();
        slowest.map(|one| one.recovery.as_ref().map_or("none", |it| it.method.as_str()).to_owned()).collect()
    };
    let now = search(&sim, &SurvivalQuery::default());
    assert_eq!(methods(&now), ["board", "board", "none"]);
    assert_eq!((now.forecasts.len(), now.forecasts.iter().filter(|one| one.runs_services).count()), (9, 3));
    for device in ["agent='fence_watchdog'", "agent='fence_sbd' devices='/dev/a,/dev/b,/dev/c'"] {
        let survival = with(device, if device.contains("sbd") { "plug='n#'" } else { "" });
        assert_eq!(told(&survival), [""; 0], "{device}");
        assert_eq!(methods(&survival), ["board", "board", "last"], "{device}");
    }
    let one_disk = told(&with("agent='fence_sbd' devices='/dev/a'", "plug='n#'"));
    let expected = "If a disk of fence device last fails, web stays down. The nodes reboot themselves when they lose";
    assert!(matches!(&one_disk[..], [only] if only.starts_with(expected)), "{one_disk:?}");

    // The node without services waits 2 s for the other one, unless that is off.
    let pair = search(&Cluster { nodes: 2, top: TWO_NODE, ..Cluster::sound() }.start(), &SurvivalQuery::default());
    let fencing_ms: Vec<u64> =
        pair.forecasts.iter().filter_map(|one| one.recovery.as_ref()).map(|it| it.fenced_ms - it.detected_ms).collect();
    assert_eq!(fencing_ms, [150, 2_150, 22_300, 150, 150, 20_300]);
    let alone = search(&Cluster { nodes: 2, ..Cluster::sound() }.start(), &SurvivalQuery::default());
    assert_eq!(methods(&alone), ["none"; 3], "one of two nodes has no quorum");
}

#[test]
fn loss_of_a_host_needs_watchdogs_and_guests_on_separate_hosts() {
    let guests = include_str!("../../../scenarios/conf/guests.conf");
    let found = |text: &str, hosts: &[&str]| {
        let mut sim = boot(3, false, &sim::conf::from_text(text));
        let hosts = (1..).map(NodeId).zip(hosts.iter().map(|host| (*host).to_owned())).collect();
        sim.happen(NodeId(1), Event::GuestHostsSeen { hosts });
        Vec::from_iter(single(&sim).into_iter().filter(|text| text.contains("the host of"))).join("\n")
    };
    assert_eq!(found(guests, &[]), "");
    assert_eq!(found(guests, &["a", "b", "c"]), "");
    assert_eq!(
        found(guests, &["a", "b", "b"]),
        "If the host of n2, n3 fails, web stays down. The remaining nodes have no quorum. Move the virtual \
         machines of these nodes to separate hosts."
    );
    let without_watchdogs = guests.replace(r#"<method name="watchdog"><device name="watchdog"/></method>"#, "");
    for text in [without_watchdogs, guests.replace("fence_pve", "fence_vmware_rest")] {
        let found = found(&text, &["a", "b", "c"]);
        assert!(found.starts_with("If the host of n1 fails, web stays down. No remaining fence method"), "{found}");
    }
}

#[test]
fn weak_points_follow_the_state_of_the_cluster() {
    let mut sim = Cluster::sound().start();
    let web = ServiceName::parse("web");
    sim.request(NodeId(1), Command::Freeze { service: web.clone() });
    settle(&mut sim);
    let frozen = single(&sim);
    assert!(matches!(&frozen[..], [only] if only.ends_with("Unfreeze the service after maintenance.")), "{frozen:#?}");
    sim.request(NodeId(1), Command::Unfreeze { service: web });
    settle(&mut sim);
    sim.power_off(NodeId(3));
    settle(&mut sim);
    let no_quorum = |id| format!("If n{id} fails, web stays down. The remaining nodes have no quorum. Start n3.");
    assert_eq!(single(&sim), [1, 2].map(no_quorum));
    sim.power_off(NodeId(2));
    settle(&mut sim);
    assert!(
        engine_of(&sim, 1).survival(Time(sim.now), &SurvivalQuery::default(), &SilentMethods::new()).refused.is_some()
    );
    assert!(engine_of(&sim, 1).outlooks(Time(sim.now), &SilentMethods::new()).is_empty());
}

#[test]
fn quorum_device_counts_while_it_votes_and_in_a_new_configuration() {
    let witnessed = Cluster { nodes: 2, top: "<qdevice host='witness'/>", ..Cluster::sound() };
    let mut sim = witnessed.start();
    count(&mut sim, 3, 3);
    let survival = search(&sim, &SurvivalQuery::default());
    assert_eq!(told(&survival), [""; 0]);
    assert!(survival.survived.contains(&Fault::Witness { host: "witness".into() }));
    count(&mut sim, 2, 3);
    assert_eq!(single(&sim).len(), 2, "the device has no vote: {:#?}", single(&sim));

    let without = Cluster { nodes: 2, ..Cluster::sound() }.start();
    assert_eq!(single(&without).len(), 2);
    assert_eq!(told(&search(&without, &SurvivalQuery { pairs: false, conf: Some(witnessed.text(2)) })), [""; 0]);
}

#[test]
fn new_configuration_is_tried_with_the_services_that_it_starts() {
    let sim = Cluster::sound().start();
    let added = "<service name='mail' domain='east'><script name='mail' file='/mail'/></service>";
    let next = Cluster { rm: format!("{ONLY_N1}{WEB}{added}"), ..Cluster::sound() };
    let query = |version| SurvivalQuery { pairs: false, conf: Some(next.text(version)) };
    assert_eq!(search(&sim, &query(2)).headline().text(), "If n1 fails, mail stays down");
    assert!(engine_of(&sim, 1).survival(Time(sim.now), &query(1), &SilentMethods::new()).refused.is_some());
}

/// Causes each listed failure, and returns the weak points.
fn verified(sim: &Sim, silent: &SilentMethods) -> Vec<String> {
    let survival = sim.predict_survival(&SurvivalQuery::default(), silent).expect("a member has quorum");
    for fault in listed_failures(&survival) {
        assert_eq!(sim.try_failure(&fault, &survival).err().and_then(|after| after.violation), None);
    }
    told(&survival)
}

fn of_link(points: Vec<String>) -> String {
    Vec::from_iter(points.into_iter().filter(|text| text.contains("link 0"))).join("\n")
}

#[test]
fn predictions_for_power_switches_and_boards_come_true() {
    let switch = "<method name='switch'><device name='left' port='#'/></method>";
    for (methods, weak_points) in [(format!("{BOARD}{SWITCHES}"), 0), (switch.into(), 1), (BOARD.into(), 1)] {
        let sim = Cluster { methods, ..Cluster::sound() }.start();
        assert_eq!(verified(&sim, &SilentMethods::new()).len(), weak_points);
    }
}

#[test]
fn split_is_won_by_the_node_that_fences_first_or_has_the_witness() {
    // n1 runs both services, and only n1 may run web.
    let pinned = WEB.replace("name='web'>", "name='web' domain='east'>");
    let pair =
        |top| Cluster { nodes: 2, top, links: 1, methods: BOARD.into(), rm: format!("{ONLY_N1}{pinned}") }.text(1);
    let delayed = |text: String, id| {
        text.replace(&format!("<device name='bmc{id}'/>"), &format!("<device name='bmc{id}' delay='5'/>"))
    };
    let no_other_node = "No other node of the restricted failover domain";
    for (text, cause) in [
        (pair(TWO_NODE), ""),
        (pair(TWO_NODE).replace("<clusternodes>", "<fence_daemon post_fail_delay='10'/><clusternodes>"), ""),
        (delayed(pair(TWO_NODE), 1), ""),
        (delayed(pair(TWO_NODE), 2), no_other_node),
        (pair(TWO_NODE).replace(&BOARD.replace('#', "2"), ""), no_other_node),
        (pair("<qdevice host='witness'/>"), ""),
        (
            pair("<qdevice host='witness'/>").replace("failoverdomainnode name='n1'", "failoverdomainnode name='n2'"),
            no_other_node,
        ),
    ] {
        let has_device = text.contains("qdevice");
        let sim = boot_with(2, !has_device, &sim::conf::from_text(&text), |sim| sim.witness.exists = has_device);
        let found = of_link(verified(&sim, &SilentMethods::new()));
        assert!(found.contains(cause) && found.is_empty() == cause.is_empty(), "{text}\n{found}");
    }
    // The simulated witness always prefers the lowest ID.
    let text = pair("<qdevice host='witness' tie_breaker='highest'/>");
    let sim = boot_with(2, false, &sim::conf::from_text(&text), |sim| sim.witness.exists = true);
    assert!(of_link(single(&sim)).contains(no_other_node));
}

#[test]
fn split_without_fence_methods_is_survived_because_the_sides_merge() {
    let mut sim = pair_without_fencing(WEB.into()).start();
    sim.request(NodeId(1), Command::move_to(ServiceName::parse("web"), "n2".into()));
    settle(&mut sim);
    assert_eq!(of_link(verified(&sim, &SilentMethods::new())), "");
}

/// A service without fencing, with the last part of its address.
fn floating(name: &str, number: u8, attributes: &str) -> String {
    format!(
        "<service name='{name}' require_fencing='0' {attributes}><ip address='10.0.0.{number}'/>\
         <script name='{name}' file='/{name}'/></service>"
    )
}

fn pair_without_fencing(rm: String) -> Cluster {
    Cluster { nodes: 2, top: TWO_NODE, links: 1, methods: String::new(), rm }
}

fn violation_of(sim: &Sim, fault: &Fault, survival: &Survival) -> String {
    sim.try_failure(fault, survival).err().and_then(|after| after.violation).unwrap_or_default()
}

/// web and shop wait for different services, and the first one to start takes the memory.
#[test]
fn promise_to_the_usual_winner_of_a_race_is_detected() {
    let service = |name: &str, attributes: &str| {
        format!("<service name='{name}' {attributes}><script name='{name}' file='/{name}'/></service>")
    };
    let first = "<failoverdomains><failoverdomain name='first'><failoverdomainnode name='n1'/></failoverdomain>\
                 </failoverdomains>";
    let rm = [
        first.to_owned(),
        service("db", "domain='first'"),
        service("cache", "domain='first'"),
        service("web", "memory='6G' depend='service:db'"),
        service("shop", "memory='6G' depend='service:cache'"),
    ];
    let text = Cluster { nodes: 2, top: TWO_NODE, rm: rm.concat(), ..Cluster::sound() }.text(1);
    let sim = boot(2, true, &sim::conf::from_text(&text.replace("<clusternode ", "<clusternode memory='8G' ")));
    let violations = ["web", "shop"].map(|name| {
        let mut survival = search(&sim, &SurvivalQuery::default());
        survival.weak_points.iter_mut().for_each(|point| point.services.retain(|it| it.bare() != name));
        violation_of(&sim, &Fault::Node { node: "n1".into() }, &survival)
    });
    assert!(violations.iter().any(|it| it.ends_with("is slow, but was predicted to survive")), "{violations:?}");
}

#[test]
fn racing_dependent_does_not_excuse_pessimism_about_another_service() {
    let rm = floating("proxy", 1, "") + &floating("app", 2, "depend='service:proxy'") + &floating("mail", 3, "");
    let sim = pair_without_fencing(rm).start();
    let (failure, mut survival) = (Fault::Node { node: "n1".into() }, search(&sim, &SurvivalQuery::default()));
    assert_eq!(violation_of(&sim, &failure, &survival), "");
    let (services, cause) = (vec![ServiceName::parse("mail")], WeakPointCause::NoOtherNode { domain: None });
    survival.weak_points.push(WeakPoint { failure: failure.clone(), services, cause });
    assert!(violation_of(&sim, &failure, &survival).starts_with("service:mail survives if n1 fails, but"));
}

#[test]
fn copy_stops_with_its_dependency_and_waits_for_fencing() {
    let copies = WEB.replace("name='web'>", "name='web' copies='all' depend='service:proxy'>");
    let sim = pair_without_fencing(floating("proxy", 1, "") + &copies).start();
    let points = verified(&sim, &SilentMethods::new());
    assert!(
        points.iter().any(|it| it.starts_with("If n1 fails, web stays down. n1 has no fence method")),
        "{points:?}"
    );
}

#[test]
fn service_that_cannot_follow_its_partner_stays_down_after_a_split() {
    let web = floating("web", 2, "").replace("<ip", "<require attribute='site' equals='east'/><ip");
    let rm = format!("{}{web}<together services='proxy web'/>", floating("proxy", 1, ""));
    let text =
        pair_without_fencing(rm).text(1).replace("nodeid='1'>", "nodeid='1'><attribute name='site' value='east'/>");
    let sim = boot(2, true, &sim::conf::from_text(&text));
    let found = of_link(verified(&sim, &SilentMethods::new()));
    assert!(found.starts_with("If the network of link 0 fails, web stays down"), "{found}");
}

#[test]
fn read_address_stays_down_with_a_database_that_gives_way() {
    let rm = "<failoverdomains><failoverdomain name='west'><failoverdomainnode name='n2'/></failoverdomain>\
              </failoverdomains><service name='web' domain='west' priority='1'><script name='web' file='/web'/></service>\
              <service name='db'><ip address='10.2.0.1'/><database name='db' type='postgresql' mode='sync'/></service>\
              <service name='read' needs='db'><ip address='10.2.0.2'/></service><apart services='web db' always='1'/>";
    let text = Cluster { nodes: 2, top: "<qdevice host='witness'/>", rm: rm.into(), ..Cluster::sound() }.text(1);
    let sim = boot_with(2, false, &sim::conf::from_text(&text), |sim| sim.witness.exists = true);
    let points = verified(&sim, &SilentMethods::new());
    assert!(points.iter().any(|it| it.starts_with("If n2 fails, 2 services stay down")), "{points:#?}");
}

#[test]
fn silent_method_counts_unless_a_new_configuration_changes_it() {
    let dump = "<method name='dump'><device name='dump'/></method>";
    let cluster = Cluster { methods: format!("{dump}{BOARD}"), ..Cluster::sound() };
    let sim = cluster.start();
    let silent = SilentMethods::from([("n1".into(), "board".to_owned())]);
    let outlook = engine_of(&sim, 2).outlooks(Time(sim.now), &silent).into_values().next().expect("web runs");
    assert_eq!(outlook.weak_point.expect("a weak point").why().text(), "No remaining fence method can fence n1.");
    let headline = |conf| {
        let survival = sim.predict_survival(&SurvivalQuery { pairs: false, conf: Some(conf) }, &silent);
        survival.expect("a member has quorum").headline().text()
    };
    assert_eq!(headline(cluster.text(2)), "If n1 fails, web stays down");
    let corrected = cluster.text(2).replace("ip='192.0.2.1'", "ip='192.0.2.11'");
    assert_eq!(headline(corrected), "If the plug of n1 is pulled, web stays down");
}

#[test]
fn database_whose_commits_would_wait_does_not_survive() {
    let points = |nodes, mode: &str| {
        let rm = format!("<service name='db'><database name='db' type='postgresql' mode='{mode}'/></service>");
        let top = if nodes == 2 { TWO_NODE } else { "" };
        verified(&Cluster { nodes, top, rm, ..Cluster::sound() }.start(), &SilentMethods::new())
    };
    assert_eq!(points(2, "sync"), [""; 0]);
    assert_eq!(points(3, "strict"), [""; 0]);
    let waits = |id| {
        format!(
            "If n{id} fails, db stays down. Database commits must be confirmed by a replica, but no replica would \
             be left. Add another replica to the database, or set `mode=sync` so that the primary keeps accepting \
             writes when no replica is available."
        )
    };
    assert_eq!(points(2, "strict"), [1, 2].map(waits));
}

#[test]
fn node_without_rgmanager_gives_a_database_no_vote_and_can_win_the_witness() {
    let without = |id, mut sim: Sim| {
        sim.leave(NodeId(id));
        settle(&mut sim);
        verified(&sim, &SilentMethods::new()).join("\n")
    };
    let rm = "<service name='db'><database name='db' type='postgresql'/></service>".into();
    let found = without(3, Cluster { rm, ..Cluster::sound() }.start());
    assert!(
        found.contains("If n2 fails, db stays down. Recovery is blocked: rgmanager is running on too few"),
        "{found}"
    );

    let pair = Cluster { nodes: 2, top: "<qdevice host='witness'/>", links: 1, ..Cluster::sound() };
    let found = without(1, boot_with(2, false, &sim::conf::from_text(&pair.text(1)), |it| it.witness.exists = true));
    assert!(found.contains("If the network of link 0 fails, web stays down. The remaining nodes have no"), "{found}");
}

#[test]
fn failure_of_a_service_is_predicted_by_its_recovery_policy() {
    let service = ServiceName::parse("web");
    let start = |inside: &str, attributes: &str, more: &str| {
        let rm = format!("<service name='web' {attributes}>{inside}</service>{more}");
        Cluster { rm, ..Cluster::sound() }.start()
    };
    let predict =
        |sim: &Sim| engine_of(sim, 2).predict(Time(sim.now), &Assumption::ServiceFails { service: service.clone() });
    let tree = "<script name='app' file='/app'/><ip address='192.0.2.50'/>";
    for (policy, expected) in [
        ("restart", None),
        ("relocate", Some((ServiceState::Started, Some("n2".into())))),
        ("disable", Some((ServiceState::Disabled, None))),
    ] {
        let sim = start(tree, &format!("recovery='{policy}'"), "");
        let prediction = predict(&sim);
        assert_eq!(prediction.changes.first().map(|change| change.to.clone()), expected, "{prediction:#?}");
        let starts = prediction.steps.iter().any(|step| step.kind == FactKind::ServiceStarted);
        assert_eq!(starts, policy != "disable", "{prediction:#?}");
        assert_eq!(
            engine_of(&sim, 1).drill_stop(&service).expect("n1 is the owner").resource.name.as_str(),
            "script:app"
        );
        assert!(engine_of(&sim, 2).drill_stop(&service).is_err());
    }
    let shared =
        "<resources><script name='app' file='/app'/></resources><service name='other'><script ref='app'/></service>";
    for (inside, attributes, more, why) in [
        (tree, "autostart='0'", "", "is either not running"),
        ("", "", "", "has no resource"),
        ("<script ref='app'/>", "", shared, "other also uses"),
        ("<script name='app' file='/app' __independent_subtree='1'/>", "", "", "handled separately"),
        ("<script name='app' file='/app' __max_failures='2' __failure_expire_time='60'/>", "", "", "be tolerated"),
    ] {
        let refusal = predict(&start(inside, attributes, more)).refused;
        assert!(refusal.as_ref().is_some_and(|refusal| refusal.text.contains(why)), "{why}: {refusal:?}");
    }
    for command in [Command::Freeze { service: service.clone() }, Command::Lock] {
        let mut sim = start(tree, "", "");
        sim.request(NodeId(1), command);
        settle(&mut sim);
        assert!(
            predict(&sim).refused.is_some_and(|refusal| refusal.text.contains("is frozen, or all services are locked"))
        );
    }
}

#[test]
fn outlook_names_the_standbys_or_the_weak_point() {
    let mut sim = Cluster::sound().start();
    let outlook = |sim: &Sim| {
        engine_of(sim, 1).outlooks(Time(sim.now), &SilentMethods::new()).into_values().next().expect("web runs")
    };
    assert_eq!((outlook(&sim).standbys, outlook(&sim).weak_point), (vec!["n2".into(), "n3".into()], None));
    for node in ["n2", "n3"] {
        sim.request(NodeId(1), Command::Standby { node: node.into() });
    }
    settle(&mut sim);
    assert_eq!(outlook(&sim).weak_point.expect("a weak point").why().text(), "No other node is available.");
}

#[test]
fn forecast_without_fencing_needs_a_client_check_for_a_node_that_hangs() {
    let times = |check: &str| {
        let rm = format!("<service name='web' require_fencing='0'><ip address='192.0.2.80/24'/>{check}</service>");
        let sim = Cluster { nodes: 2, top: TWO_NODE, links: 1, methods: String::new(), rm }.start();
        let survival = search(&sim, &SurvivalQuery::default());
        let slowest = forecast::slowest(&survival.forecasts);
        Vec::from_iter(slowest.iter().map(|it| it.recovery.as_ref().map(forecast::FencingTimes::uses_fencing)))
    };
    assert_eq!(times(""), [Some(false), None, Some(false)]);
    assert_eq!(times("<clientcheck type='http'/>"), [Some(false); 3]);
}

#[test]
fn forecast_uses_the_measured_time_of_a_slow_board() {
    let sim = Cluster::sound().start();
    let (engine, mut forecast) = (engine_of(&sim, 1), search(&sim, &SurvivalQuery::default()).forecasts.remove(0));
    let mut status = engine.status(Time(sim.now));
    let slow = r#"{"fencing":[{"node":"n1","method":"board","devices":"bmc1","state":"answered","took_ms":25000}]}"#;
    status.evidence = serde_json::from_str(slow).expect("evidence");
    forecast.use_measured(engine.conf().expect("a configuration"), &status);
    let recovery = forecast.recovery.expect("n1 can be fenced");
    assert_eq!((recovery.is_detected_early, recovery.fenced_ms - recovery.detected_ms), (false, 25_000));
}
