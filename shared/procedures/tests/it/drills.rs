//! What a drill says while it waits.

use procedures::drills::DrillTarget;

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
