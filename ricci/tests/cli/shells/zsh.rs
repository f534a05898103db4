//! Completion for zsh.

use std::fmt::Write as _;

use commands::command_line::definition::{CompletionSource, Definition, Operands};

use super::{offered, spellings, words};

/// No space follows `key=`.
const ASK_PROGRAM: &str = r#"_cluster_words() {
    local -a all=(${(f)"$($words[1] complete ${words[2,CURRENT-1]} "$PREFIX" 2>/dev/null)"})
    compadd -S '' -- ${(M)all:#*=}
    compadd -- ${all:#*=}
    (( $#all ))
}

"#;

pub(crate) fn render(definition: &Definition) -> String {
    let program = definition.program;
    let mut out =
        format!("#compdef {program}\n# zsh completion for {program}; made from the options of the command\n\n");
    if definition.operands == Operands::Each(CompletionSource::Asked) {
        out.push_str(ASK_PROGRAM);
    }
    out.push_str("_arguments -s -S \\\n");
    for option in offered(definition) {
        let argument = option.value.map(|value| format!(":{}:{}", value.name, action(value.completes)));
        for spelling in spellings(option) {
            let text =
                format!("*{spelling}[{}]{}", option.help.replace(']', "\\]"), argument.clone().unwrap_or_default());
            writeln!(out, "    '{}' \\", text.replace('\'', "'\\''")).unwrap();
        }
    }
    let rest = match definition.operands {
        Operands::Each(completes) | Operands::Words(_, completes) => action(completes),
    };
    if !words(definition).is_empty() {
        writeln!(out, "    '1:command:({})' \\", words(definition).join(" ")).unwrap();
    }
    writeln!(out, "    '*:argument:{rest}'").unwrap();
    out
}

fn action(completes: CompletionSource) -> String {
    match completes {
        CompletionSource::Nothing => " ".to_owned(),
        CompletionSource::Asked => "_cluster_words".to_owned(),
        CompletionSource::File => "_files".to_owned(),
        CompletionSource::Words(words) => format!("({})", words.join(" ")),
        CompletionSource::Live(live) => {
            format!("{{compadd -- ${{(f)\"$(clustat --complete {} 2>/dev/null)\"}}}}", live.name())
        }
    }
}
