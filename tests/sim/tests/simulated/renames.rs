//! A rename at every moment of a relocation, and with a fault at every step of its distribution. The simulator checks
//! after each step that the service never runs twice.

use std::path::Path;

use sim::scenario::Story;

/// `web` runs on n1 when the commands begin.
fn transcript(commands: &str) -> String {
    let text = format!("# generated\ncluster three-nodes.conf\nboot n1 n2 n3\nwait 3\n{commands}");
    let confs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/conf");
    let story = Story::parse(&text).expect("a story begins with its sentence");
    story.run(&confs, false).unwrap_or_else(|error| panic!("{commands}\n{error:#}"))
}

/// A report that is on its way during the switch still has the old name.
#[test]
fn relocation_ends_well_whenever_the_service_is_renamed() {
    for ms in (0..1000).step_by(2) {
        let told = transcript(&format!("command n1 relocate web n3\nwait 0.{ms:03}\nrename n2 web www\nwait 4"));
        let end =
            "service:www started on n3\n  n1 runs nothing\n  n2 runs nothing\n  n3 runs ip:10.0.0.10 script:web\n";
        assert!(told.ends_with(end) && told.contains("ended: Success"), "after {ms} ms:\n{told}");
    }
}

#[test]
fn service_runs_once_in_the_end_whatever_fails_during_its_rename() {
    for moment in ["offer", "stored", "switch"] {
        for blow in ["power", "cut", "kill", "corosync", "hang"] {
            for node in ["n1", "n2", "n3"] {
                let fault = format!("at {moment} {blow} {node}");
                let told = transcript(&format!("{fault}\nrename n2 web www\nsettle\nheal\nsettle"));
                let end = told.split_once("in the end:").expect("a transcript has an end").1;
                let counts = (end.matches(" started on ").count(), end.matches("script:web").count());
                assert_eq!(counts, (1, 1), "{fault}:\n{told}");
            }
        }
    }
}
