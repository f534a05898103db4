//! Pairs the steps of a story with the blocks of its page. This needs no hosts, so every run of the tests notices a
//! command that was added to a guide and not to its story.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

use super::page::{Block, BlockKind, Page};
use super::story::{self, Ending, Step};

pub(super) struct PlannedStep {
    /// The file and line of the story.
    pub(super) location: String,
    pub(super) step: Step,
    /// The commands or the file that the step takes from the page.
    pub(super) input: Option<Block>,
    /// The output that the page shows for these commands.
    pub(super) output: Option<Block>,
}

pub(super) struct Plan {
    pub(super) page: Page,
    pub(super) steps: Vec<PlannedStep>,
}

impl Plan {
    pub(super) fn read(root: &Path, name: &str) -> Result<Self> {
        let page = Page::read(&root.join(format!("docs/guides/{name}.md")))?;
        let mut cursor = Cursor { page: &page, rest: &page.blocks };
        let mut steps = Vec::new();
        for (location, step) in story::read(&root.join("tests/guides"), name)? {
            let (input, output) = cursor.blocks_of(&step).with_context(|| location.clone())?;
            steps.push(PlannedStep { location, step, input, output });
        }
        if let Some(block) = cursor.rest.iter().find(|block| block.kind == BlockKind::Commands) {
            bail!("{}: the story neither runs nor skips: {}", page.location(block), block.text);
        }
        Ok(Self { page, steps })
    }
}

/// The part of the page that the story has not reached yet.
struct Cursor<'a> {
    page: &'a Page,
    rest: &'a [Block],
}

impl Cursor<'_> {
    fn blocks_of(&mut self, step: &Step) -> Result<(Option<Block>, Option<Block>)> {
        match step {
            Step::Run { containing, ending } => {
                let commands = self.commands(containing)?;
                let output = self.rest.first().filter(|block| block.kind == BlockKind::Output).cloned();
                ensure!(output.is_some() || *ending != Ending::Eventually, "the page shows no output to wait for");
                Ok((Some(commands), output))
            }
            Step::Skip { containing } => self.commands(containing).map(|_| (None, None)),
            Step::Write { .. } => Ok((Some(self.next(BlockKind::File)?), None)),
            _ => Ok((None, None)),
        }
    }

    fn commands(&mut self, containing: &str) -> Result<Block> {
        let block = self.next(BlockKind::Commands)?;
        ensure!(block.text.contains(containing), "the next block is {}: {}", self.page.location(&block), block.text);
        Ok(block)
    }

    /// Never passes over commands.
    fn next(&mut self, kind: BlockKind) -> Result<Block> {
        let index = self.rest.iter().position(|block| [kind, BlockKind::Commands].contains(&block.kind));
        let index = index.context("the page has no further block of this kind")?;
        let block = self.rest[index].clone();
        ensure!(block.kind == kind, "the commands of {} come before the next file", self.page.location(&block));
        self.rest = &self.rest[index + 1..];
        Ok(block)
    }
}
