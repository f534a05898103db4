//! Each test plants a defect just outside of an excuse, and expects a violation.

use std::path::Path;

use sim::random::{Defect, FalseAssumption, Options, run_seed};
use sim::scenario::Story;

fn violation(commands: &[&str]) -> Option<String> {
    let story = Story::parse(&format!("# A planted defect.\n{}\n", commands.join("\n"))).expect("a story");
    let confs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/conf");
    story.run(&confs, false).err().map(|error| format!("{error:#}"))
}

/// The commands must pass without their defect.
#[track_caller]
fn detects(commands: &str, expected: &str) {
    let mut commands = Vec::from_iter(commands.split("; "));
    let found = violation(&commands);
    assert!(found.as_ref().is_some_and(|it| it.contains(expected)), "{commands:?}: {found:?}");
    commands.retain(|command| !command.starts_with("defect"));
    assert_eq!(violation(&commands), None, "{commands:?}");
}

const DATABASE: &str = "cluster database-three.conf; boot n1 n2 n3; settle";
const OUTAGE: &str = "power n1 off; power n2 off; power n3 off; boot n1 n2 n3; settle";

#[test]
fn refused_request_to_accept_a_loss_excuses_nothing() {
    let loss = "power n1 off; defect database logs end at 5; settle";
    detects(&format!("{DATABASE}; command n1 accept-loss db; settle; {loss}"), "is promoted without");
}

#[test]
fn accepted_loss_excuses_only_one_promotion() {
    let accepted = "fences leave off; database cut on n2 20; database cut on n3 20; wait 15; power n1 off; settle; \
        command n2 accept-loss db; settle";
    let loss = "database crashes on n2; defect database logs end at 5; settle";
    detects(&format!("{DATABASE}; {accepted}; {loss}"), "is promoted without");
}

#[test]
fn asynchronous_database_keeps_its_synchronous_commits() {
    let loss = "power n1 off; defect database logs end at 5; settle";
    detects(&format!("{DATABASE}; conf n1 set database db mode=async; settle; {loss}"), "is promoted without");
}

#[test]
fn database_needs_no_operator_unless_a_standby_has_really_lost_records() {
    let wait = "database forgets; defect database looks incomplete; power n1 off; repair";
    detects(&format!("{DATABASE}; {wait}"), "service:db is stopped");
}

#[test]
fn repaired_copy_does_not_excuse_a_later_wait_for_an_operator() {
    let wait = "database emptied on n3; settle; defect database looks incomplete; power n1 off; repair";
    detects(&format!("{DATABASE}; {wait}"), "service:db is stopped");
}

#[test]
fn given_up_copy_does_not_return_beside_a_record_of_the_loss() {
    let accepted = "cluster database-two.conf; boot n1 n2; settle; database cut on n2 20; wait 15; fences leave off; \
        power n1 off; settle; command n2 accept-loss db; settle";
    let late_successor = "fences fail; kill n2; boot n1; wait 8; start n2; settle";
    detects(&format!("{accepted}; defect accepted loss of n2 is ignored; {late_successor}"), "is promoted without");
}

#[test]
fn removal_of_a_node_that_has_reported_its_roster_needs_no_operator() {
    let removal = "leave n4; settle; remove n1 failoverdomainnode n4; remove n1 clusternode n4; settle";
    let cluster =
        "cluster database-four.conf; machines follow; defect roster of n4 is ignored; boot n1 n2 n3 n4; settle";
    detects(&format!("{cluster}; {removal}; repair"), "service:db is stopped");
}

#[test]
fn excluded_primary_does_not_excuse_an_outage_beside_sound_copies() {
    let cluster = "cluster database-three.conf; set service db memory=2G; boot n1 n2 n3; settle";
    let crash =
        "conf n1 set clusternode n1 memory=1G; settle; defect database looks incomplete; database crashes on n1";
    detects(&format!("{cluster}; {crash}; repair"), "service:db is stopped");
}

#[test]
fn restarts_without_a_pause_are_detected_after_a_request() {
    let exits = "defect n1 postdates failures; exits script:web; wait 5; command n1 unfreeze web; wait 120";
    detects(&format!("cluster three-nodes.conf; boot n1 n2 n3; settle; {exits}"), "times without a pause");
}

#[test]
fn versions_are_checked_in_small_clusters_and_after_a_minority_has_formed_one() {
    let alone = "cluster three-nodes.conf; boot n1 n2 n3; settle; stopall n1; settle; start n1; settle; start n2; \
        start n3; settle";
    for cluster in ["cluster two-nodes.conf; boot n1 n2; settle", alone] {
        let change =
            |version| format!("{cluster}; conf n1; settle; defect n2 activates version {version}; conf n1; settle");
        detects(&change(2), "configuration 2 has two contents");
        detects(&change(1), "the configuration of n2 went from 2 to 1");
    }
}

#[test]
fn forgotten_request_is_detected_after_the_cluster_has_formed_again() {
    let request = "defect n1 forgets requests; command n1 restart web; repair";
    detects(&format!("cluster three-nodes.conf; boot n1 n2 n3; settle; {OUTAGE}; {request}"), "is forgotten");
}

#[test]
fn unanswered_configuration_is_detected_after_a_reboot() {
    let offer = "defect n1 drops responses; conf n1; repair";
    detects(&format!("cluster three-nodes.conf; boot n1 n2 n3; settle; {OUTAGE}; {offer}"), "was never answered");
}

/// The engines wrongly restrict the service to a node that is not in the cluster.
#[test]
fn service_that_stays_down_is_detected_beside_exclusive_services_and_with_rules() {
    let domain = r#"rule <failoverdomains><failoverdomain name="none" restricted="1"/></failoverdomains>"#;
    for cluster in [
        "cluster two-services.conf; set service mail exclusive=1".to_owned(),
        r#"cluster copies.conf; rule <service name="mail"/><apart services="mail web"/>"#.to_owned(),
    ] {
        let commands = format!("{cluster}; {domain}; defect misread service web domain=none; boot n1 n2 n3; repair");
        detects(&commands, "service:web is stopped");
    }
}

/// The engines wrongly read `nofailback`.
#[test]
fn missing_failback_is_detected_beside_other_features() {
    let domain = r#"rule <failoverdomains><failoverdomain name="first" ordered="1"><failoverdomainnode name="n1" priority="1"/><failoverdomainnode name="n2" priority="2"/><failoverdomainnode name="n3" priority="2"/></failoverdomain></failoverdomains>"#;
    for (cluster, service) in [
        ("cluster two-services.conf; set service mail exclusive=1; set service mail autostart=0", "web"),
        (r#"cluster two-services.conf; rule <apart services="mail web"/>; set service mail autostart=0"#, "web"),
        ("cluster copies.conf", "web"),
        ("cluster database-three.conf", "db"),
    ] {
        let commands = format!(
            "{cluster}; {domain}; set service {service} domain=first; defect misread failoverdomain first nofailback=1; \
             boot n1 n2 n3; settle; power n1 off; settle; repair"
        );
        detects(&commands, "which is not where its domain wants it");
    }
}

#[test]
fn outdated_vote_is_tried_beside_services_without_fencing() {
    let options = Options::with(&["without-fencing"]).plant(Defect::Countdown(FalseAssumption::ShortVote));
    let mut violations = (0..400).filter_map(|seed| run_seed(seed, &options).violation);
    assert!(violations.any(|it| it.contains("its watchdog has not reset it")));
}
