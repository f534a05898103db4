//! Runs the guides of the manual on hosts. The commands and their expected output come from the page itself. Its
//! story in `tests/guides` adds what a reader does beside typing: preparing machines, answering questions and pulling
//! plugs. tests/guides/README.md describes the steps of a story.

mod output;
mod page;
mod plan;
mod runner;
mod story;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use self::plan::Plan;

/// What happens if a command prints something else than its page shows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OnDifference {
    Fail,
    /// The page gets the real output.
    Rewrite,
}

impl OnDifference {
    /// `UPDATE_EXPECT=1` rewrites, as for the other generated parts of the project.
    pub fn from_environment() -> Self {
        if std::env::var_os("UPDATE_EXPECT").is_some() { Self::Rewrite } else { Self::Fail }
    }
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Checks, without hosts, that the story of a guide runs or skips every block of commands on its page.
pub fn check(name: &str) -> Result<()> {
    Plan::read(&root(), name).map(drop)
}

/// Runs the story of a guide in a lab of its own.
pub fn run(name: &str, on_difference: OnDifference) -> Result<()> {
    let plan = Plan::read(&root(), name)?;
    runner::run(&plan, on_difference).with_context(|| format!("the guide {name}"))
}

#[cfg(test)]
mod tests {
    use super::page::{BlockKind, Page};
    use super::*;

    #[test]
    fn every_block_of_commands_in_a_guide_is_run_or_skipped_with_a_reason() {
        let mut complaints = Vec::new();
        for file in std::fs::read_dir(root().join("docs/guides")).unwrap() {
            let path = file.unwrap().path();
            let name = path.file_stem().unwrap().to_str().unwrap();
            let has_commands = Page::read(&path).unwrap().blocks.iter().any(|block| block.kind == BlockKind::Commands);
            let is_translation = name.contains('.');
            if has_commands && !is_translation {
                complaints.extend(check(name).err().map(|error| format!("{error:#}")));
            }
        }
        assert!(complaints.is_empty(), "{}", complaints.join("\n"));
    }

    #[test]
    fn every_story_with_hosts_is_a_test() {
        let tests = include_str!("../../tests/hosts/guides.rs");
        for file in std::fs::read_dir(root().join("tests/guides")).unwrap() {
            let path = file.unwrap().path();
            let story = std::fs::read_to_string(&path).unwrap_or_default();
            let name = path.file_stem().unwrap().to_str().unwrap().replace('-', "_");
            assert_eq!(tests.contains(&format!(" {name},")), story.contains("\nhosts "), "{name}");
        }
    }
}
