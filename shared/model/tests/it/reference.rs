//! `docs/reference/resource-types.md` lists every resource type from the type table, and `cluster-conf.md` every
//! element from the element table. `UPDATE_EXPECT=1` rewrites the documents.

use std::fmt::Write as _;
use std::path::Path;

use expect_test::expect_file;
use model::agents::kinds::{Attribute, AttributeMapping, ResourceKind, Runs};
use model::agents::mapping;
use model::conf::elements::{self, ACTION, ELEMENTS, Element, OF_RESOURCES, OtherAttributes, Values};

const HEAD: &str = "\
# Resource types

This page lists the types of resources that you can use inside `<resources>` and `<service>` in
cluster.conf, with their attributes. Every type also accepts `ref` and the attributes for
[fault isolation](rhel6.md#fault-isolation). `rg_test rules` prints the same list.

The lists use a few short notes:

- *Names the resource* marks the attribute that identifies the resource, for example in `ref`.
- *Parameter `x` of the agent* means that the cluster passes the value to the resource agent under
  the name `x`.
- *Inherited from* means that the value can come from the service or from an enclosing resource.
- *No effect* marks an attribute from RHEL 6 that the cluster accepts but ignores. The reason, or
  what to use instead, follows the colon.

This document is created from `shared/model/src/agents/kinds/table.rs` by
`UPDATE_EXPECT=1 cargo test -p model --test it reference`.
";
const WIDTH: usize = 98;

#[test]
fn reference_lists_every_resource_type() {
    let mut kinds: Vec<&ResourceKind> = mapping::kinds().iter().collect();
    kinds.sort_by_key(|kind| kind.name.to_lowercase());
    let mut text = HEAD.to_owned();
    for kind in kinds {
        write!(text, "\n## {}\n\n", kind.name).unwrap();
        push_wrapped(&mut text, "", &describe(kind));
        text.push('\n');
        for attribute in kind.attributes {
            push_wrapped(&mut text, "- ", &describe_attribute(kind, attribute));
        }
    }
    expect_file!["../../../../docs/reference/resource-types.md"].assert_eq(&text);
}

fn describe(kind: &ResourceKind) -> String {
    let mut text = match kind.runs {
        Runs::Ocf { provider, agent } => format!("{}. Agent: `ocf:{provider}:{agent}`.", kind.title),
        Runs::OcfByAttributes => format!("{}. Agent: `ocf:PROVIDER:TYPE`, from `provider` and `type`.", kind.title),
        Runs::OcfByName => format!("{}. Runs the OCF agent given in the attribute `agent`.", kind.title),
        Runs::LsbByFile => format!("{}. Runs the init script given in the attribute `file`.", kind.title),
        Runs::SystemdByUnit => format!("{}. Starts the systemd unit given in the attribute `unit`.", kind.title),
        Runs::Systemd { unit } => format!("{}. Starts the systemd unit `{unit}`.", kind.title),
        Runs::Grouping => format!("{}. Starts nothing itself, and only groups the resources inside it.", kind.title),
        Runs::Not { reason } => format!("{}. Not supported: {reason}.", kind.title),
    };
    match kind.max_instances {
        0 => {}
        1 => text.push_str(" Each resource of this type can be used only once, in one service."),
        more => write!(text, " Each resource of this type can be used up to {more} times.").unwrap(),
    }
    if kind.free_attributes {
        text.push_str(" Attributes that are not listed here are passed to the agent unchanged.");
    }
    if let Some(note) = kind.note {
        write!(text, " Note: {note}.").unwrap();
    }
    text
}

fn describe_attribute(kind: &ResourceKind, attribute: &Attribute) -> String {
    let mut notes = Vec::new();
    if attribute.required || attribute.name == kind.primary {
        notes.push("required".to_owned());
    }
    if attribute.name == kind.primary {
        notes.push("names the resource".to_owned());
    } else if attribute.unique {
        notes.push("unique".to_owned());
    }
    let values = describe_values(attribute.values);
    if !values.is_empty() && !matches!(attribute.becomes, AttributeMapping::Ignored(_)) {
        notes.push(values);
    }
    if let Some(inherited) = attribute.inherits {
        let from = inherited.kind.map_or_else(|| "the nearest parent".to_owned(), |kind| format!("the {kind}"));
        notes.push(format!("inherited from `{}` of {from}", inherited.attribute));
    }
    match attribute.becomes {
        AttributeMapping::Parameter(parameter) | AttributeMapping::Truth(parameter) if parameter != attribute.name => {
            notes.push(format!("parameter `{parameter}` of the agent"));
        }
        AttributeMapping::OptionOf { parameter, .. } => notes.push(format!("added to the parameter `{parameter}`")),
        AttributeMapping::Ignored(reason) => notes.push(format!("has no effect ({reason})")),
        AttributeMapping::Parameter(_)
        | AttributeMapping::Truth(_)
        | AttributeMapping::Composed
        | AttributeMapping::Known => {}
    }
    let facts = notes.join("; ");
    let sentences = [facts.as_str(), attribute.effect].into_iter().filter(|sentence| !sentence.is_empty());
    match sentences.collect::<Vec<_>>().join(". ") {
        told if told.is_empty() => format!("`{}`", attribute.name),
        told => format!("`{}`: {told}", attribute.name),
    }
}

/// The text above this heading is written by hand.
const ELEMENTS_HEADING: &str = "## Elements\n";

#[test]
fn reference_lists_every_element() {
    let document = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/cluster-conf.md");
    let written = std::fs::read_to_string(document).unwrap();
    let (head, _) = written.split_once(ELEMENTS_HEADING).unwrap();
    let mut text = format!("{head}{ELEMENTS_HEADING}\n");
    push_wrapped(
        &mut text,
        "",
        "This part is created from `shared/model/src/conf/elements.rs` by `UPDATE_EXPECT=1 cargo test -p model \
         --test it reference`.",
    );
    for element in ELEMENTS.iter().filter(|element| element.unused.is_none()) {
        let path = element.path.trim_start_matches("/cluster/").trim_start_matches('/');
        push_element(&mut text, path, element);
    }
    push_element(&mut text, "action", &ACTION);
    push_element(&mut text, "clientcheck", &elements::CLIENT_CHECK);
    push_element(&mut text, "database", &elements::DATABASE);
    push_element(&mut text, "database/setting", &elements::DATABASE_SETTING);
    push_element(&mut text, "database/access", &elements::DATABASE_ACCESS);
    push_element(&mut text, "database/pooler", &elements::DATABASE_POOLER);
    text.push_str("\n### Attributes of every resource\n\n");
    OF_RESOURCES.iter().for_each(|attribute| push_wrapped(&mut text, "- ", &describe_value(attribute)));
    text.push_str("\n## Elements without effect\n\nThese elements of RHEL 6 are kept and ignored:\n\n");
    for element in ELEMENTS {
        if let Some(unused) = element.unused {
            push_wrapped(&mut text, "- ", &format!("`{}`: {}", &element.path["/cluster/".len()..], unused.reason));
        }
    }
    expect_file!["../../../../docs/reference/cluster-conf.md"].assert_eq(&text);
}

fn push_element(text: &mut String, path: &str, element: &Element) {
    let others = match element.others {
        OtherAttributes::None => "",
        OtherAttributes::Arguments => {
            " Other attributes are arguments of the fence agent: ccs --lsfenceopts AGENT lists them."
        }
        OtherAttributes::OfMachine => " It also has the attributes of its [type](resource-types.md#vm).",
    };
    write!(text, "\n### {path}\n\n").unwrap();
    push_wrapped(text, "", &format!("{}{others}", element.effect));
    if !element.attributes.is_empty() {
        text.push('\n');
    }
    let used = element.attributes.iter().filter(|attribute| attribute.unused.is_none());
    used.for_each(|attribute| push_wrapped(text, "- ", &describe_value(attribute)));
    let mut reasons: Vec<&str> = element.attributes.iter().filter_map(|attribute| attribute.unused).collect();
    reasons.dedup();
    for reason in reasons {
        let names = element.attributes.iter().filter(|attribute| attribute.unused == Some(reason));
        let names: Vec<String> = names.map(|attribute| format!("`{}`", attribute.name)).collect();
        push_wrapped(text, "- ", &format!("{}: no effect; {reason}.", names.join(", ")));
    }
}

/// A short description of an attribute's allowed values.
fn describe_values(values: Values) -> String {
    let words = |words: &[&str]| {
        let words: Vec<String> = words.iter().map(|word| format!("`{word}`")).collect();
        let (last, others) = words.split_last().unwrap();
        format!("{} or {last}", others.join(", "))
    };
    match values {
        Values::Text | Values::WordsOrNode(_) => String::new(),
        Values::Lines => "several lines".to_owned(),
        Values::Path => "path".to_owned(),
        Values::Switch => words(&["1", "0"]),
        Values::OnOff(on, off) => words(&[on, off]),
        Values::Number { least, most } if most < u16::MAX.into() => format!("{least} to {most}"),
        Values::Number { .. } => "number".to_owned(),
        Values::Milliseconds => "milliseconds".to_owned(),
        Values::Seconds => "seconds".to_owned(),
        Values::Duration => "[duration](rhel6.md#durations)".to_owned(),
        Values::Words(known) => words(known),
    }
}

fn describe_value(attribute: &elements::Attribute) -> String {
    let values = describe_values(attribute.values);
    let required = if attribute.required { "required" } else { "" };
    let default = if attribute.default.is_empty() { String::new() } else { format!("default `{}`", attribute.default) };
    let facts =
        [required, &values, &default].into_iter().filter(|fact| !fact.is_empty()).collect::<Vec<_>>().join(", ");
    let sentences = [facts.as_str(), attribute.effect].into_iter().filter(|sentence| !sentence.is_empty());
    format!("`{}`: {}", attribute.name, sentences.collect::<Vec<_>>().join(". ")).trim_end_matches('.').to_owned() + "."
}

/// One paragraph or list item, with the lines after the first indented by the width of the mark. Elements are set as
/// code.
fn push_wrapped(text: &mut String, mark: &str, paragraph: &str) {
    let paragraph = paragraph.replace('<', "`<").replace('>', ">`");
    let mut line = mark.to_owned();
    for word in paragraph.split(' ') {
        if line.chars().count() + word.chars().count() > WIDTH {
            text.push_str(line.trim_end());
            text.push('\n');
            line = " ".repeat(mark.len());
        }
        line.push_str(word);
        line.push(' ');
    }
    text.push_str(line.trim_end());
    text.push('\n');
}
