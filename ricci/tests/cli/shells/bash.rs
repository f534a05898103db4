//! Completion for bash. Words are compared, never evaluated, because a service can have any name. bash splits words at
//! `:`, which breaks `vm:guest`, so the line is split at spaces and the prefix that bash has already consumed is
//! stripped from the result.

use std::fmt::Write as _;

use commands::command_line::definition::{CompletionSource, Definition, Operands};

use super::{offered, spellings, words};

const HEAD: &str = r#"    local line=${COMP_LINE:0:COMP_POINT} current word names=
    local -a before
    current=${line##*[[:blank:]]}
    read -ra before <<< "${line%"$current"}"
    COMPREPLY=()
    case ${before[-1]} in
"#;

const TAIL: &str = r#"    while read -r word; do
        [[ -n $word && $word == "$current"* ]] || continue
        [[ $word == *= ]] && compopt -o nospace +o filenames 2>/dev/null
        [[ $word == *[^[:alnum:]=,._-]* ]] && printf -v word %q "$word"
        [[ $current == *=* && $COMP_WORDBREAKS == *=* ]] && word=${word#*=}
        [[ $current == *:* && $COMP_WORDBREAKS == *:* ]] && word=${word#"${current%:*}:"}
        COMPREPLY+=("$word")
    done <<< "$names"
}
"#;

pub(crate) fn render(definition: &Definition) -> String {
    let program = definition.program;
    let mut out =
        format!("# bash completion for {program}; made from the options of the command\n\n_{program}()\n{{\n");
    out.push_str(HEAD);
    for option in offered(definition) {
        let Some(value) = option.value else { continue };
        writeln!(out, "        {}) {} ;;", spellings(option).join("|"), names(value.completes)).unwrap();
    }
    let all: Vec<String> = offered(definition).flat_map(spellings).collect();
    writeln!(
        out,
        "        *)\n            if [[ $current == -* ]]; then\n                names=$'{}'",
        all.join("\\n")
    )
    .unwrap();
    let rest = match definition.operands {
        Operands::Each(completes) | Operands::Words(_, completes) => names(completes),
    };
    if words(definition).is_empty() {
        writeln!(out, "            else\n                {rest}\n            fi ;;\n    esac").unwrap();
    } else {
        let first = words(definition);
        writeln!(
            out,
            "            elif [[ \" ${{before[*]:1}} \" != *\\ @({})\\ * ]]; then\n                names=$'{}'",
            first.join("|"),
            first.join("\\n")
        )
        .unwrap();
        writeln!(out, "            else\n                {rest}\n            fi ;;\n    esac").unwrap();
    }
    out.push_str(TAIL);
    let files = if takes_files(definition) { " -o filenames" } else { "" };
    writeln!(out, "complete{files} -F _{program} {program}").unwrap();
    out
}

fn names(completes: CompletionSource) -> String {
    match completes {
        CompletionSource::Nothing => "return".to_owned(),
        CompletionSource::Asked => {
            r#"names=$("${before[0]}" complete "${before[@]:1}" "$current" 2>/dev/null)"#.to_owned()
        }
        CompletionSource::File => "names=$(compgen -f -- \"$current\")".to_owned(),
        CompletionSource::Words(words) => format!("names=$'{}'", words.join("\\n")),
        CompletionSource::Live(live) => format!("names=$(clustat --complete {} 2>/dev/null)", live.name()),
    }
}

fn takes_files(definition: &Definition) -> bool {
    let of_options =
        offered(definition).filter_map(|option| option.value).any(|value| value.completes == CompletionSource::File);
    of_options
        || matches!(
            definition.operands,
            Operands::Each(CompletionSource::File) | Operands::Words(_, CompletionSource::File)
        )
}
