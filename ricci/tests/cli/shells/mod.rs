//! Generates each shell's completion from a command's options. The packaged results are in `packaging/completions`; the
//! test that compares them rewrites the files on request.

pub(crate) mod bash;
pub(crate) mod fish;
pub(crate) mod zsh;

use commands::command_line::definition::{Definition, Operands, OptionDefinition};

/// Options that are offered.
pub(crate) fn offered(definition: &Definition) -> impl Iterator<Item = &OptionDefinition> {
    definition.options.iter().filter(|option| !option.hidden)
}

/// All spellings, such as `-m` or `--host`.
pub(crate) fn spellings(option: &OptionDefinition) -> Vec<String> {
    let letter = option.letter.map(|letter| format!("-{letter}"));
    letter.into_iter().chain(option.long.map(|long| format!("--{long}"))).collect()
}

/// The subcommands, if any.
pub(crate) fn words(definition: &Definition) -> &'static [&'static str] {
    match definition.operands {
        Operands::Words(words, _) => words,
        Operands::Each(_) => &[],
    }
}
