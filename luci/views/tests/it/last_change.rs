//! Which change the overview offers to undo.

use backend::repo::configuration::versions::{ConfEntry, ConfOrigin};
use model::conf::services::data_id::is_only_change;
use model::ids::ConfVersion;
use views::overview::pages::LastChange;

#[test]
fn recording_the_id_of_a_database_is_no_change_to_undo() {
    let conf = |database: &str, more: &str| {
        let text = format!(
            "<cluster name='a' config_version='1'><rm><service name='db'>\
             <database name='db' type='postgresql' {database}/></service>{more}</rm></cluster>"
        );
        model::conf::load_view(&text).unwrap()
    };
    let new = conf("", "");
    let recorded = conf("data_id='7'", "");
    assert!(is_only_change(&new, &recorded));
    assert!(!is_only_change(&new, &conf("data_id='7'", "<service name='web'/>")));
    assert!(!is_only_change(&recorded, &conf("data_id='8'", "")));
    assert!(!is_only_change(&new, &new));
}

#[test]
fn creation_of_a_database_can_be_undone_after_the_cluster_has_recorded_its_id() {
    let entry = |version, author: &str, origin| ConfEntry {
        version: ConfVersion(version),
        digest: String::new().into(),
        author: Some(author.into()),
        message: "".into(),
        origin,
        at: 0,
        accepted: true,
    };
    let versions = [
        entry(3, "rgmanager", ConfOrigin::Node),
        entry(2, "anna", ConfOrigin::Luci),
        entry(1, "anna", ConfOrigin::Luci),
    ];
    let change = LastChange::new(&versions, 0).unwrap();
    assert_eq!((change.before, change.is_undescribed), (ConfVersion(1), false));
}
