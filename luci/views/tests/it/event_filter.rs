//! Tests of `views::history::event_filter`.

use views::history::event_filter::Choice;

#[test]
fn filter_is_encoded_in_url_and_rejects_invalid_values() {
    let choice = Choice {
        about: "service:service:web".into(),
        group: "fencing".into(),
        words: " twice bmc".into(),
        problems: true,
    };
    assert_eq!(
        choice.parts(),
        [("about", "service:service:web"), ("group", "fencing"), ("words", "twice bmc"), ("problems", "1")]
    );
    let filter = choice.filter().unwrap();
    assert_eq!(filter.words, ["twice", "bmc"]);
    assert_eq!(filter.subject, Some(("service", "service:web".to_owned())));
    assert!(filter.problems_only && filter.kinds.contains(&"fenced".to_owned()));
    assert!(Choice::default().is_all() && Choice::default().parts().is_empty());
    for (about, group) in [("host:web", ""), ("web", ""), ("", "weather")] {
        assert!(Choice { about: about.into(), group: group.into(), ..Choice::default() }.filter().is_none());
    }
}
