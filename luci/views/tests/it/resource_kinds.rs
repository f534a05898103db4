//! Tests of `views::resources::kinds`.

use backend::app::resources::agents::AgentChoice;
use views::resources::catalogue::{Catalogue, usual_kinds};
use views::resources::kinds::{KindChoice, agent_matches, kind_choices, kind_matches};

#[test]
fn agents_are_found_by_every_word_in_name_or_description() {
    let agent = AgentChoice {
        name: "ocf:heartbeat:nginx".into(),
        short: "Manages an Nginx web server".into(),
        missing_on: Vec::new(),
        problem: None,
    };
    for (query, found) in [("", true), ("NGINX", true), ("web server", true), ("web mail", false)] {
        assert_eq!(agent_matches(&agent, query), found, "{query}");
    }
    let ip = KindChoice { kind: "ip", title: "IP address" };
    assert!(kind_matches(&ip, "ipaddr2") && kind_matches(&ip, "address") && !kind_matches(&ip, "mount"));
}

#[test]
fn every_type_is_usual_or_has_a_subject() {
    let subjects = Catalogue::new("", Vec::new(), Vec::new()).subjects;
    assert_eq!(subjects.iter().map(|it| it.kinds.len()).sum::<usize>() + usual_kinds().len(), kind_choices().len());
    let rest = subjects.last().expect("subjects").kinds.iter().map(|it| it.kind);
    assert_eq!(Vec::from_iter(rest), ["ocf", "replicated"]);
}
