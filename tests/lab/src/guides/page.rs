//! The blocks of a page: commands are indented by four spaces, output is fenced as `text`, and files are fenced with
//! their language.

use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

const FENCE: &str = "```";
const INDENT: &str = "    ";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum BlockKind {
    Commands,
    Output,
    File,
    Heading,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Block {
    pub(super) kind: BlockKind,
    pub(super) text: String,
    /// The lines of the page that hold the text, without fences, counted from 0.
    pub(super) lines: Range<usize>,
}

pub(super) struct Page {
    pub(super) path: PathBuf,
    pub(super) blocks: Vec<Block>,
    text: String,
}

impl Page {
    pub(super) fn read(path: &Path) -> Result<Self> {
        let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(Self { path: path.to_owned(), blocks: blocks(&text), text })
    }

    /// The file name and line of a block, for messages.
    pub(super) fn location(&self, block: &Block) -> String {
        format!("{}:{}", self.path.file_name().unwrap_or_default().display(), block.lines.start + 1)
    }

    /// Saves the page with new text in these blocks, which are in the order of the page.
    pub(super) fn rewrite(&self, changes: &[(Block, String)]) -> Result<()> {
        let mut lines: Vec<&str> = self.text.lines().collect();
        for (block, text) in changes.iter().rev() {
            lines.splice(block.lines.clone(), text.lines());
        }
        Ok(std::fs::write(&self.path, lines.join("\n") + "\n")?)
    }
}

fn blocks(text: &str) -> Vec<Block> {
    let lines: Vec<&str> = text.lines().collect();
    let find = |from: usize, is_end: &dyn Fn(&str) -> bool| {
        (from..lines.len()).find(|index| is_end(lines[*index])).unwrap_or(lines.len())
    };
    let mut blocks = Vec::new();
    let mut next = 0;
    while let Some(line) = lines.get(next) {
        let start = next;
        next += 1;
        let follows_blank_line = start == 0 || lines[start - 1].is_empty();
        if let Some(language) = line.strip_prefix(FENCE) {
            let end = find(next, &|line| line == FENCE);
            let kind = if language == "text" { BlockKind::Output } else { BlockKind::File };
            blocks.push(Block { kind, text: lines[next..end].join("\n"), lines: next..end });
            next = end + 1;
        } else if line.starts_with("<!--") {
            next = find(start, &|line| line.ends_with("-->")) + 1;
        } else if line.starts_with('#') {
            blocks.push(Block { kind: BlockKind::Heading, text: (*line).to_owned(), lines: start..next });
        } else if line.starts_with(INDENT) && follows_blank_line {
            next = find(next, &|line| !line.is_empty() && !line.starts_with(INDENT));
            let commands: Vec<&str> =
                lines[start..next].iter().map(|line| line.get(INDENT.len()..).unwrap_or("")).collect();
            let text = commands.join("\n").trim_end().to_owned();
            blocks.push(Block { kind: BlockKind::Commands, text, lines: start..next });
        }
    }
    blocks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_is_split_into_commands_output_and_files() {
        let page = "# Title\n\n    a\n      b\n\n    c\n\n```text\n# out\n\n    put\n```\n<!-- x\n\n    hidden\n-->\n\
                    - item\n    goes on\n\n```ini\nk=v\n```\n";
        let found = blocks(page);
        let found: Vec<_> = found.iter().map(|block| (block.kind, block.text.as_str())).collect();
        let expected = [
            (BlockKind::Heading, "# Title"),
            (BlockKind::Commands, "a\n  b\n\nc"),
            (BlockKind::Output, "# out\n\n    put"),
            (BlockKind::File, "k=v"),
        ];
        assert_eq!(found, expected);
    }
}
