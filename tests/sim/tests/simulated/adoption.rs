//! The forecast for a take-over agrees with what simulated daemons do when they start beside running resources.

use std::collections::BTreeSet;
use std::path::Path;

use model::adoption::Adoption;
use model::ids::{NodeName, ResourceName, ServiceName};
use sim::scenario::Story;

#[test]
fn forecast_names_the_owner_and_whether_a_resource_is_touched() {
    let confs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/conf");
    let web = ServiceName::parse("web");
    for (file, damage, is_touched) in [
        ("three-nodes.conf", "", false),
        ("three-nodes.conf", "dies script:web on n3", true),
        ("watchdogs.conf", "", false),
    ] {
        let before = format!(
            "# All daemons start at once.\ncluster {file}\nboot n1 n2 n3\nsettle\ncommand n1 relocate web n3\nsettle\n\
             kill n1\nkill n2\nkill n3\n{damage}\n"
        );
        let run = |text: &str| Story::parse(text).expect("a story").run(&confs, false).expect("it runs");
        let found = run(&before);
        let resources = found.lines().find_map(|line| line.strip_prefix("  n3 runs ")).expect("n3 is on");
        let running = [("n3".into(), resources.split(' ').map(|it| ResourceName(it.into())).collect())].into();
        let text = std::fs::read_to_string(confs.join(file)).expect("a configuration");
        let forecast = engine::forecast_adoption(&Adoption { text, running }).expect("it is valid");

        let real = run(&format!("{before}start n1\nstart n2\nstart n3\nsettle\n"));
        let owner = real.lines().find_map(|line| line.strip_prefix("  service:web started on ")).expect("web runs");
        let starts = |transcript: &str| transcript.matches("Starting service service:web").count();
        assert_eq!(forecast.placement[&web], BTreeSet::from([NodeName::from(owner)]), "{real}");
        assert_eq!([forecast.touched.contains(&web), starts(&real) > starts(&found)], [is_touched; 2], "{real}");
    }
}
