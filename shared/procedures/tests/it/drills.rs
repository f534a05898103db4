//! What a drill says while it waits, and what it reports.

use procedures::drills::{DrillConnection, DrillRecord, DrillResult, DrillTarget};
use procedures::{NoteKey, Task as _};
use serde_json::json;

use crate::fake::{Fake, Job};
use crate::faults::{carry_through, owner, with_database};

#[test]
fn drill_names_the_copy_that_it_waits_for() {
    let fake = Fake::new(with_database());
    let job = Job::new(&fake, "task", fake.drill(&DrillTarget::Node("n1".into())));
    // No standby of this world can take over, so the wait ends at its limit.
    assert!(carry_through(&fake, &job));
    let said = job.saved().said.clone();
    let waits = said.iter().filter(|text| {
        text.starts_with("db will move back to n1 as soon as its data on that node is ready; current state: ")
    });
    assert_eq!(waits.count(), 1, "{said:?}");
    assert!(said.iter().any(|text| text == "moving web back to n1"), "{said:?}");
    assert_eq!(owner(&fake.world(), "db"), "n1");
}

#[test]
fn drill_is_not_as_predicted_while_a_connected_client_waits() {
    for (worked_at, expected) in [(Some(u32::MAX), DrillResult::AsPredicted), (None, DrillResult::Different)] {
        let fake = Fake::new(crate::faults::three());
        fake.world().connections = json!({ "services": { "service:web": worked_at } });
        let job = Job::new(&fake, "task", fake.drill(&DrillTarget::Node("n1".into())));
        assert!(carry_through(&fake, &job));
        let record: DrillRecord = serde_json::from_value(fake.get(job.note(NoteKey::Drill)).unwrap()).unwrap();
        let has_worked = matches!(record.report.services[0].connection, Some(DrillConnection::WorkedAgain { .. }));
        assert_eq!((has_worked, record.result), (worked_at.is_some(), expected));
    }
}
