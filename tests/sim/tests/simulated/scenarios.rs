//! Runs every scenario in tests/scenarios and compares its transcript. `UPDATE_EXPECT=1` updates the transcripts.

use std::path::{Path, PathBuf};

use sim::scenario::Story;

use crate::sample;

fn stories() -> Vec<PathBuf> {
    let list = |folder: PathBuf| {
        let entries = std::fs::read_dir(folder).expect("the folder of scenarios can be read");
        entries.map(|entry| entry.expect("the folder of scenarios can be read").path())
    };
    let mut files: Vec<PathBuf> = list(Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios"))
        .flat_map(|path| if path.is_dir() { list(path).collect() } else { vec![path] })
        .filter(|path| path.extension().is_some_and(|extension| extension == "txt"))
        .collect();
    files.sort();
    files
}

#[test]
fn every_scenario_matches_its_transcript() {
    let update = std::env::var_os("UPDATE_EXPECT").is_some();
    let files = stories();
    assert!(files.len() >= 150, "only {} stories were found", files.len());
    // Scenarios are independent; running two at a time halves the run time.
    let (even, odd): (Vec<_>, Vec<_>) = sample::sample(&files).enumerate().partition(|(index, _)| index % 2 == 0);
    let wrong: Vec<String> = std::thread::scope(|scope| {
        let halves = [even, odd].map(|half| {
            scope.spawn(move || half.into_iter().filter_map(|(_, file)| complaint(file, update)).collect::<Vec<_>>())
        });
        halves.into_iter().flat_map(|half| half.join().expect("a story does not panic")).collect()
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

/// n2 has neither a roster nor data, and the operator removes the absent primary from the copies.
#[test]
fn database_is_not_created_anew_while_its_primary_is_absent() {
    let commands = "# Removal of an absent primary.; cluster database-device.conf; disk n2 full; database cut on n2 40; \
        boot n1 n2; settle; fences leave off; power n1 off; power n2 off; disk n2 free; boot n2; settle; \
        remove n2 failoverdomainnode n1; settle; ask n2; boot n1; settle";
    let story = Story::parse(&commands.replace("; ", "\n")).expect("a story");
    let confs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/conf");
    let transcript = story.run(&confs, false).expect("no commit is lost");
    for text in ["the database is waiting for n1 before it starts", "primary with every acknowledged commit"] {
        assert!(transcript.contains(text), "{text}: {transcript}");
    }
}

/// A new coordinator can repeat the decision just after the report, and then waits for another report.
#[test]
fn preparation_that_is_decided_twice_is_reported_twice() {
    let commands = "# A repeated preparation.; cluster overlap.conf; boot n1 n2 n3; settle; command n3 relocate web n2; \
        wait 0.207; rogue n3 prepare web on n2; settle";
    let story = Story::parse(&commands.replace("; ", "\n")).expect("a story");
    let confs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/conf");
    let trace = story.run(&confs, true).expect("no service runs twice");
    assert_eq!(trace.matches("n2 sends report service:web epoch 2 Started").count(), 2, "{trace}");
}

/// Describes why a scenario fails. With `update`, writes the actual transcript instead.
fn complaint(file: &Path, update: bool) -> Option<String> {
    let text = std::fs::read_to_string(file).expect("a story can be read");
    let story = Story::parse(&text).expect("a story begins with its sentence");
    let name = file.file_name().expect("a story has a name").to_string_lossy().into_owned();
    match story.run(&file.with_file_name("../conf"), false) {
        Err(error) => Some(format!("{name}: {error:#}")),
        Ok(transcript) if transcript == story.expected => None,
        Ok(transcript) if update => {
            std::fs::write(file, format!("{}----\n{transcript}", story.head)).expect("a story can be written");
            None
        }
        Ok(transcript) => Some(format!("{name}: expected\n{}\nbut it went\n{transcript}", story.expected)),
    }
}
