//! Validation rules for cluster.conf, one function per rule. Each finding has a location, rule and hint.
//!
//! Called by `load` for every text, and before a configuration is replaced (`check_successor`). RHEL 6 silently dropped
//! many invalid entries (rhel6.md#domain-attributes, #references); here an error rejects the version.

mod cluster;
mod connectivity;
mod fence_logins;
mod fence_methods;
mod fencing;
mod logging;
mod network_work;
mod quorum;
mod secrets;
pub mod services;
mod spelling;
mod voter;
mod watchdog;

pub use fence_logins::check_new_fence_logins;
pub(super) use services::databases::check_restores;
pub use services::mounts::hides_system_folder;

use std::collections::{BTreeMap, BTreeSet};

use super::LoadedConf;
use super::cluster::unsafe_fencing::{self, NodeMachines};
use super::document::{Document, ElementId};
use super::finding::{ConfLocation, Finding, Severity};
use super::services::placement::service_elements;
use super::services::tags;
use super::types::Conf;
use super::view::LocatedConf;
use crate::sentence;
use crate::sentence::{Sentence, Text};

/// Maximum length of any name.
pub const NAME_LENGTH_MAX: usize = 255;

/// Quotes that word processors and web pages substitute for `"` and `'`. A shell treats them as ordinary characters.
const TYPOGRAPHIC_QUOTES: [char; 7] = ['“', '”', '„', '‘', '’', '‚', '«'];

/// Limit on name comparisons for suggestions per file: enough for 50 unknown names against 1,000 known ones.
const COMPARISONS_MAX: usize = 50_000;

/// Minimum length of a prefix match for suggestions.
const BEGINNING_LENGTH_MIN: usize = 5;

/// Runs all rules that apply to a single configuration.
pub(super) fn check(document: &Document, reading: &LocatedConf) -> Vec<Finding> {
    let mut ctx = Context { document, reading, findings: Vec::new(), comparisons_left: COMPARISONS_MAX };
    let rooms = [
        cluster::RULES,
        quorum::RULES,
        voter::RULES,
        logging::RULES,
        fencing::RULES,
        fence_methods::RULES,
        watchdog::RULES,
        network_work::RULES,
        services::domains_and_services::RULES,
        connectivity::RULES,
        services::client_checks::RULES,
        services::resources::RULES,
        services::mounts::RULES,
        services::drbd::RULES,
        services::agent_instances::RULES,
        services::overlap::RULES,
        services::copies::RULES,
        services::service_files::RULES,
        services::databases::RULES,
        services::replicated::RULES,
        services::cloud_addresses::RULES,
        services::placement::RULES,
        services::without_fencing::RULES,
        secrets::RULES,
        spelling::RULES,
    ];
    for rule in rooms.concat() {
        rule(&mut ctx);
    }
    ctx.findings
}

/// Checks a new version against the active one: the version must increase and the cluster name must not change.
pub fn check_successor(old: &Conf, new: &LoadedConf) -> Vec<Finding> {
    let mut findings = Vec::new();
    let (Some(conf), Some(root)) = (&new.conf, new.document.root()) else { return findings };
    let mut refuse = |rule: &str, attribute: &str, text: Sentence, hint: Sentence| {
        let place = new.document.attribute_place(root, attribute);
        findings.push(Finding::new(rule, Severity::Error, place, text, hint));
    };
    if conf.version <= old.version {
        let text = sentence!(
            "config_version {version} is not higher than the active version {active}",
            version = conf.version,
            active = old.version
        );
        refuse(
            "version-not-higher",
            "config_version",
            text,
            sentence!("set config_version to {version}", version = old.version.0 + 1),
        );
    }
    if conf.name != old.name {
        let text = sentence!("the cluster name is {active}, not {name}", active = old.name, name = conf.name);
        refuse("cluster-name-changed", "name", text, sentence!("an existing cluster cannot be renamed"));
    }
    findings.extend(check_new_tags(Some(old), new));
    findings.extend(check_restores(old, new));
    findings.extend(voter::check_role_change(old, new));
    findings.extend(services::overlap::check_changes(old, new));
    findings.extend(check_new_fence_logins(Some(old), new));
    findings
}

/// Refuses unsafe fence methods that `old` does not have, as far as cluster.conf shows them.
pub fn check_new_fencing(old: Option<&Conf>, new: &LoadedConf) -> Vec<Finding> {
    let Some((old, conf)) = old.zip(new.conf.as_ref()) else { return Vec::new() };
    unsafe_fencing::check_new(old, (&new.document, conf), &NodeMachines::default())
}

/// Refuses tags beyond the limits, unless `old` has them. This is no rule of `load`, so that a stored file stays valid.
pub fn check_new_tags(old: Option<&Conf>, new: &LoadedConf) -> Vec<Finding> {
    let (Some(conf), none) = (&new.conf, BTreeSet::new()) else { return Vec::new() };
    let refusal = |(element, name)| {
        let own = &conf.service(&name)?.tags;
        let why = tags::check(own, old.and_then(|old| old.service(&name)).map_or(&none, |it| &it.tags)).err()?;
        // A renamed or copied service brings its tags along.
        let is_stored = old.is_some_and(|old| old.services.iter().any(|other| own.is_subset(&other.tags)));
        let place = new.document.attribute_place(element, "tags");
        let hint = sentence!("correct the tags of {name}", name);
        (!is_stored).then(|| Finding::new("tags-invalid", Severity::Error, place, why, hint))
    };
    service_elements(&new.document).into_iter().filter_map(refusal).collect()
}

/// Downgrades errors that the active configuration also has to warnings, so that they do not block other changes. A
/// rule can be newer than the configuration that breaks it (decisions.md#refusals-by-agents).
pub fn drop_known_errors(present: &[Finding], next: &mut [Finding]) {
    let mut known: Vec<(&str, String)> =
        errors(present).map(|old| (old.rule.as_str(), without_places(&old.text))).collect();
    for finding in next.iter_mut().filter(|finding| finding.severity == Severity::Error) {
        let text = without_places(&finding.text);
        // Each old error matches only once; a repetition of the mistake is a new error.
        if let Some(index) = known.iter().position(|old| old.0 == finding.rule && old.1 == text) {
            known.swap_remove(index);
            finding.severity = Severity::Warning;
            finding.hint =
                sentence!("this error is already in the active configuration: {hint}", hint = finding.hint).into();
        }
    }
}

/// Rules that a configuration can violate temporarily while it is being built step by step.
const UNFINISHED: [&str; 6] =
    ["no-nodes", "nodes-missing", "expected-votes-high", "method-empty", "domain-empty", "altname-missing"];

/// Whether a finding is about something incomplete rather than wrong.
pub fn is_unfinished(finding: &Finding) -> bool {
    UNFINISHED.contains(&finding.rule.as_str())
}

fn errors(findings: &[Finding]) -> impl Iterator<Item = &Finding> {
    findings.iter().filter(|finding| finding.severity == Severity::Error)
}

/// Removes line numbers, which change when text is added above.
fn without_places(text: &str) -> String {
    let mut words = text.split(' ').peekable();
    let mut out = Vec::new();
    while let Some(word) = words.next() {
        out.push(word);
        if matches!(word, "line" | "(line")
            && words.peek().is_some_and(|next| next.starts_with(|c: char| c.is_ascii_digit()))
        {
            words.next();
        }
    }
    out.join(" ")
}

type Rule = fn(&mut Context<'_>);

struct Context<'a> {
    document: &'a Document,
    reading: &'a LocatedConf,
    findings: Vec<Finding>,
    comparisons_left: usize,
}

impl<'a> Context<'a> {
    fn error(&mut self, rule: &str, place: ConfLocation, text: impl Into<Text>, hint: impl Into<Text>) {
        self.report(rule, Severity::Error, place, text, hint);
    }

    fn warning(&mut self, rule: &str, place: ConfLocation, text: impl Into<Text>, hint: impl Into<Text>) {
        self.report(rule, Severity::Warning, place, text, hint);
    }

    fn info(&mut self, rule: &str, place: ConfLocation, text: impl Into<Text>, hint: impl Into<Text>) {
        self.report(rule, Severity::Info, place, text, hint);
    }

    fn report(
        &mut self,
        rule: &str,
        severity: Severity,
        place: ConfLocation,
        text: impl Into<Text>,
        hint: impl Into<Text>,
    ) {
        self.findings.push(Finding::new(rule, severity, place, text, hint));
    }

    /// Adds "did you mean X?" to a hint if a candidate resembles the name, extends it (`ora2.example.com` for `ora2`),
    /// or is its prefix or suffix (`recovery` for `recoverypolicy`). Only the first findings get suggestions, because
    /// each is compared with all candidates.
    fn suggest<'c>(&mut self, hint: impl Into<Text>, name: &str, candidates: impl Iterator<Item = &'c str>) -> Text {
        let mut near = None::<(usize, &str)>;
        let mut longer = None::<&str>;
        let mut beginning = None::<&str>;
        for candidate in candidates.take(self.comparisons_left) {
            self.comparisons_left -= 1;
            let found = (crate::spelling::distance(&without_case(name), &without_case(candidate)), candidate);
            near = Some(near.map_or(found, |near| near.min(found)));
            if continues(name, candidate) && longer.is_none_or(|known| known.len() > candidate.len()) {
                longer = Some(candidate);
            }
            let is_part = name.starts_with(candidate) || name.ends_with(candidate);
            let is_part = is_part && candidate.len() >= BEGINNING_LENGTH_MIN || is_host_of(candidate, name);
            if is_part && beginning.is_none_or(|known| known.len() < candidate.len()) {
                beginning = Some(candidate);
            }
        }
        let within = |limit: usize| near.filter(|(distance, _)| *distance <= limit).map(|(_, candidate)| candidate);
        let meant = within(1).or(longer).or(within(1 + name.len() / 4)).or(beginning);
        let hint = hint.into();
        let Some(candidate) = meant else { return hint };
        sentence!("{hint}; did you mean {candidate}?", hint, candidate).into()
    }

    /// The trimmed value of an attribute; `None` if missing or empty.
    fn text(&self, element: ElementId, name: &str) -> Option<&'a str> {
        self.document.attribute(element, name).map(str::trim).filter(|value| !value.is_empty())
    }

    /// Checks elements that need unique names: a missing, invalid or duplicate name is an error.
    fn check_names(&mut self, what: &str, elements: &[ElementId], attribute: &str, compared: fn(&str) -> String) {
        let mut seen: BTreeMap<String, ElementId> = BTreeMap::new();
        for element in elements {
            let Some(name) = self.document.attribute(*element, attribute).filter(|name| !name.is_empty()) else {
                let text = sentence!("a {what} has no {attribute}", what, attribute);
                self.error(
                    "name-missing",
                    self.document.place(*element),
                    text,
                    sentence!("add {attribute}=\"…\"", attribute),
                );
                continue;
            };
            self.check_name(what, *element, attribute, name);
            if let Some(first) = seen.get(&compared(name)) {
                let text = sentence!(
                    "{what} {name} is already defined in line {line}",
                    what,
                    name,
                    line = self.document.place(*first).line
                );
                let place = self.document.attribute_place(*element, attribute);
                self.error("name-duplicate", place, text, "rename or remove one of them");
            }
            seen.entry(compared(name)).or_insert(*element);
        }
    }

    /// Names appear in pages, logs and program arguments, so they must not contain characters that are special there.
    fn check_name(&mut self, what: &str, element: ElementId, attribute: &str, name: &str) {
        let fault = if name.chars().count() > NAME_LENGTH_MAX {
            Some(sentence!("longer than {max} characters", max = NAME_LENGTH_MAX))
        } else if name.trim() != name {
            Some(sentence!("leading or trailing whitespace"))
        } else if name.starts_with(TYPOGRAPHIC_QUOTES) {
            Some(sentence!("starts with a typographic quote"))
        } else if matches!(name, "." | "..") {
            // Browsers remove these names from URLs, so the object's page would be unreachable.
            Some(sentence!("reserved for directories"))
        } else {
            let refused =
                |c: &char| is_invisible(*c) || matches!(c, '<' | '>' | '&' | '"' | '\'' | '`' | '\\' | '{' | '}');
            name.chars().find(refused).map(|c| match c {
                c if c.is_control() => sentence!("contains a control character"),
                c if is_invisible(c) => {
                    sentence!("contains the invisible character U+{code}", code = format!("{:04X}", u32::from(c)))
                }
                c => sentence!("contains {c}", c),
            })
        };
        if let Some(fault) = fault {
            let shown: String = name.chars().take(40).filter(|c| !is_invisible(*c)).collect();
            let text = sentence!("invalid {attribute} \"{shown}\" of a {what}: {fault}", attribute, shown, what, fault);
            let hint = "use letters, digits, \"-\", \"_\" and \".\"";
            let place = self.document.attribute_place(element, attribute);
            // Existing configurations contain such names.
            let severity = if name.starts_with(TYPOGRAPHIC_QUOTES) { Severity::Warning } else { Severity::Error };
            self.report("name-invalid", severity, place, text, hint);
        }
    }
}

/// Whether a character is invisible: it can make two names look alike or reorder the following text.
pub fn is_invisible(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{180b}'..='\u{180f}'
                | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{3164}'
                | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}'
                | '\u{e0000}'..='\u{e0fff}'
        )
}

/// For case-sensitive names.
fn as_written(name: &str) -> String {
    name.to_owned()
}

/// For case-insensitive names.
fn without_case(name: &str) -> String {
    name.to_ascii_lowercase()
}

/// Whether a name is a prefix of a longer one. A short name matches only if it is the unqualified host name.
fn continues(name: &str, longer: &str) -> bool {
    (longer.starts_with(name) && name.len() >= BEGINNING_LENGTH_MIN) || is_host_of(name, longer)
}

/// Whether a name is the other one without its domain: `n1` of `n1.example.com`.
fn is_host_of(name: &str, full_name: &str) -> bool {
    !name.is_empty() && full_name.strip_prefix(name).is_some_and(|rest| rest.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "<cluster name=\"c\" config_version=\"1\"><clusternodes><clusternode name=\"a\" nodeid=\"1\"/></clusternodes><rm>\n\
        <service name=\"x\"><ip ref=\"10.0.0.1\"/></service>\n<service name=\"x\"/>\n</rm></cluster>";

    #[test]
    fn name_is_suggested_from_prefix() {
        let text = "<cluster name='c' config_version='1'><clusternodes><clusternode name='ora2.example.com' nodeid='1'/>\
            <clusternode name='ora1' nodeid='2'/></clusternodes><fencedevices><fencedevice name='i' agent='fence_ipmi'/>\
            </fencedevices><rm><failoverdomains><failoverdomain name='d'><failoverdomainnode name='ora2'/>\
            </failoverdomain></failoverdomains></rm></cluster>";
        let hints: String =
            super::super::load(text).findings.into_iter().map(|finding| finding.hint.to_string()).collect();
        assert!(hints.contains("did you mean fence_ipmilan?"), "{hints}");
        assert!(
            hints.contains("remove it from this failover domain; did you mean ora1?"),
            "one letter is nearer: {hints}"
        );
        let hints: String = super::super::load(&text.replace("'ora1'", "'db1'"))
            .findings
            .into_iter()
            .map(|it| it.hint.to_string())
            .collect();
        assert!(hints.contains("remove it from this failover domain; did you mean ora2.example.com?"), "{hints}");
    }

    fn left(next: &str) -> Vec<String> {
        let mut findings = super::super::load(next).findings;
        drop_known_errors(&super::super::load(OLD).findings, &mut findings);
        errors(&findings).map(|finding| finding.rule.clone()).collect()
    }

    #[test]
    fn names_that_cannot_be_seen_or_opened_are_refused_with_the_reason() {
        let refusal = |name: &str| {
            let text = OLD.replace("name=\"x\"/>", &format!("name=\"{name}\"/>"));
            let found = super::super::load(&text).findings;
            found.into_iter().find(|finding| finding.rule == "name-invalid").map(|finding| finding.text)
        };
        for (name, reason) in [
            ("..", "reserved for directories"),
            (".", "reserved for directories"),
            ("we\u{200b}b", "contains the invisible character U+200B"),
            ("\u{202e}bew", "contains the invisible character U+202E"),
            ("we\u{ad}b", "contains the invisible character U+00AD"),
        ] {
            assert!(refusal(name).is_some_and(|text| text.ends_with(reason)), "{name:?}: {:?}", refusal(name));
        }
        for name in ["web", "...", "Übersicht", "网站", "my web", "сайт"] {
            assert_eq!(refusal(name), None);
        }
    }

    #[test]
    fn each_existing_error_downgrades_one_matching_error() {
        assert_eq!(left(OLD), Vec::<String>::new());
        let moved = OLD.replace("<rm>\n", "<rm>\n<service name=\"new\"/>\n\n");
        assert_eq!(left(&moved), Vec::<String>::new());
        let more = OLD.replace("</rm>", "<service name=\"y\"><ip ref=\"10.0.0.2\"/></service></rm>");
        assert_eq!(left(&more), ["unknown-reference"]);
        let thrice = OLD.replace("</rm>", "<service name=\"x\"/></rm>");
        assert_eq!(left(&thrice), ["name-duplicate"]);
    }
}
