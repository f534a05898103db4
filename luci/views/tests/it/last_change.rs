//! Which change the overview offers to undo.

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
    assert!(LastChange::is_bookkeeping(&new, &recorded));
    assert!(!LastChange::is_bookkeeping(&new, &conf("data_id='7'", "<service name='web'/>")));
    assert!(!LastChange::is_bookkeeping(&recorded, &conf("data_id='8'", "")));
    assert!(!LastChange::is_bookkeeping(&new, &new));
}
