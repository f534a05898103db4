//! The catalogue is complete: every text of a template or a view is in it, in all languages, and nothing else is.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use backend::language::{AuditText, Language, Translatable, catalogue};
use model::conf::edit::Attributes;
use model::conf::elements::ELEMENTS;
use model::sentence::Text;
use views::components::fields::Group;
use views::configuration::settings::{
    CMAN, FENCE_DAEMON, LINK, LOG_ALL, LOG_COROSYNC, LOG_LEVEL, LOG_RGMANAGER, PORT, QDEVICE, RM, TOTEM,
};

use crate::support::sources::{files, literals, root};

/// Folders whose texts appear on pages.
const SPOKEN: &[&str] = &[
    "luci/views/src",
    "luci/src/http",
    "luci/backend/src/app",
    "luci/backend/src/tasks",
    "luci/backend/src/watcher",
    "shared/procedures/src",
];

/// The file with the texts that only earlier releases say.
const REWORDED: &str = "reworded";

/// The source files of every crate of the product.
fn sources() -> Vec<PathBuf> {
    let all = ["shared", "engine", "ricci", "luci"].into_iter().flat_map(|folder| files(folder, "rs"));
    let is_product = |path: &PathBuf| {
        let inside = path.strip_prefix(root()).expect("a file of the tree");
        inside.iter().any(|folder| folder == "src") && !inside.ends_with("tests.rs")
    };
    all.filter(is_product).collect()
}

/// The searches stop at `#[cfg(test)]`, which must not be the declaration of a file of tests.
fn read(path: &Path) -> String {
    fs::read_to_string(path).expect("a readable file").replace("#[cfg(test)]\nmod tests;", "")
}

fn translated_languages() -> impl Iterator<Item = Language> {
    Language::ALL.into_iter().filter(|language| *language != Language::English)
}

/// The translated texts in templates: `{{ "Nodes"|t }}`.
fn said_in_templates() -> Vec<(PathBuf, String)> {
    let mut said = Vec::new();
    for path in files("templates", "html") {
        let text = read(&path);
        let mut rest = text.as_str();
        while let Some(end) = rest.find("\"|t") {
            let begin = start_of_literal(&rest[..end]);
            let lines: Vec<&str> = rest[begin..end].split('\n').map(str::trim).collect();
            said.push((path.clone(), lines.join(" ").replace("\\\"", "\"")));
            rest = &rest[end + 3..];
        }
    }
    said
}

fn start_of_literal(text: &str) -> usize {
    let mut end = text.len();
    loop {
        let quote = text[..end].rfind('"').expect("a literal has a beginning");
        if !text[..quote].ends_with('\\') {
            return quote + 1;
        }
        end = quote;
    }
}

fn known(english: &str) -> bool {
    catalogue().text(english, Language::Simplified).is_some()
}

#[test]
fn every_text_of_the_templates_is_in_the_catalogue() {
    let missing: BTreeSet<String> = said_in_templates()
        .into_iter()
        .filter(|(_, text)| !known(text))
        .map(|(path, text)| format!("{}: \"{text}\"", path.display()))
        .collect();
    assert!(missing.is_empty(), "add these to every folder of locales/:\n{}", Vec::from_iter(missing).join("\n"));
}

/// Words between tags, and attributes that are read aloud or shown, outside of `{{ }}`.
fn bare_words(template: &str) -> Vec<String> {
    let mut text = String::new();
    let mut rest = template;
    // Strip template expressions first; the only text they can contain is `"…"|t`.
    while let Some(begin) = rest.find('{') {
        let close = match rest[begin..].chars().nth(1) {
            Some('{') => "}}",
            Some('%') => "%}",
            Some('#') => "#}",
            _ => {
                text.push_str(&rest[..=begin]);
                rest = &rest[begin + 1..];
                continue;
            }
        };
        text.push_str(&rest[..begin]);
        let end = rest[begin..].find(close).expect("closed") + begin + close.len();
        rest = &rest[end..];
    }
    text.push_str(rest);
    let mut found = Vec::new();
    for piece in text.split('<') {
        let (tag, after) = piece.split_once('>').unwrap_or(("", piece));
        found.push(after.trim().to_owned());
        for name in ["title", "aria-label", "placeholder", "data-label", "alt"] {
            if let Some((_, value)) = tag.split_once(&format!(" {name}=\"")) {
                found.push(value.split('"').next().unwrap_or_default().to_owned());
            }
        }
    }
    found.retain(|text| text.chars().filter(|letter| letter.is_alphabetic()).count() > 1);
    found
}

#[test]
fn no_template_has_a_text_outside_of_the_catalogue() {
    // Names are the same in every language.
    let names = [
        "luci",
        "· luci",
        "fence_…",
        "vm",
        "Ricci",
        "CSV",
        "JSON",
        "cluster.conf",
        "/usr/bin/ping -c1 -w1 192.0.2.254",
    ];
    let mut bare = Vec::new();
    for path in files("templates", "html") {
        for text in bare_words(&read(&path)) {
            if !names.contains(&text.as_str()) {
                bare.push(format!("{}: {text}", path.display()));
            }
        }
    }
    assert!(bare.is_empty(), "write these as {{{{ \"…\"|t }}}}:\n{}", bare.join("\n"));
}

#[test]
fn the_search_for_bare_words_finds_them() {
    let template =
        r#"<p title="Aloud">{{ "fine"|t }} Bare <b>{% if x %}words{% endif %}</b><a aria-label="{{ y|t }}">–</a></p>"#;
    assert_eq!(bare_words(template), ["Bare", "Aloud", "words"]);
}

#[test]
fn every_sentence_of_views_and_handlers_is_in_the_catalogue() {
    let mut missing = BTreeSet::new();
    for room in SPOKEN {
        for path in files(room, "rs").into_iter().filter(|path| !path.to_string_lossy().contains("/http/api")) {
            for text in literals(&read(&path)) {
                if is_sentence(&text) && !known(&text) && !NOT_SHOWN.contains(&text.as_str()) {
                    missing.insert(format!(
                        "{}: \"{text}\"",
                        path.strip_prefix(root()).expect("a file of the tree").display()
                    ));
                }
            }
        }
    }
    assert!(missing.is_empty(), "add these to every folder of locales/:\n{}", Vec::from_iter(missing).join("\n"));
}

/// Source files below `shared/` that contain the texts and hints of findings.
const FOUND: &[&str] = &[
    "/conf/services/addresses.rs",
    "/conf/check/",
    "/conf/document/parse.rs",
    "/conf/document/xml.rs",
    "/conf/view.rs",
    "/conf/mod.rs",
    "/conf/agent_validation.rs",
    "/conf/edit/mod.rs",
    "/conf/edit/editor.rs",
    "/agent_differences.rs",
    "/conf/services/ldirectord/",
    "/agents/kinds/",
    "/agents/mapping.rs",
    "/heartbeat/",
    "/pacemaker/",
    "/safety.rs",
];

#[test]
fn every_sentence_of_findings_is_in_the_catalogue() {
    let mut missing = BTreeSet::new();
    let sources = files("shared", "rs").into_iter();
    // The folder of the project can have any name.
    let told = |path: &Path| {
        let path = path.to_string_lossy();
        path.rsplit("/src").next().is_some_and(|place| FOUND.iter().any(|found| place.contains(found)))
    };
    for path in sources.filter(|path| told(path)) {
        for text in literals(&read(&path)) {
            if is_sentence(&text) && !known(&text) {
                missing.insert(format!("{}: \"{text}\"", path.display()));
            }
        }
    }
    assert!(
        missing.is_empty(),
        "add these to findings.toml in every folder of locales/:\n{}",
        Vec::from_iter(missing).join("\n")
    );
}

/// The English texts of `sentence!`.
fn sentences(source: &str) -> Vec<String> {
    let source = source.split("#[cfg(test)]").next().unwrap_or_default();
    let calls = source.split("sentence!(").skip(1).filter(|rest| rest.trim_start().starts_with('"'));
    calls.filter_map(|rest| literals(rest).into_iter().next()).collect()
}

fn all_sentences() -> BTreeSet<String> {
    sources().iter().flat_map(|path| sentences(&read(path))).chain(advice_beside_button()).collect()
}

/// The advice about failed nodes, as pages reword it.
fn advice_beside_button() -> Vec<String> {
    let files = [
        "shared/model/src/status/fencing.rs",
        "shared/management/src/health/nodes.rs",
        "shared/management/src/health/without_fencing.rs",
    ];
    let advice = files.into_iter().flat_map(|file| sentences(&read(&root().join(file))));
    advice.map(|text| text.replace("run: fence_ack_manual {name}", "confirm it.")).collect()
}

#[test]
fn every_sentence_that_is_data_has_a_translation() {
    let all = all_sentences();
    assert!(all.len() > 800, "the search finds only {} sentences", all.len());
    let missing: Vec<String> = all.into_iter().filter(|text| !known(text)).collect();
    assert!(missing.is_empty(), "add these to every folder of locales/:\n{}", missing.join("\n"));
}

/// The keys that are still matched against texts from `format!`.
fn formatted() -> BTreeSet<String> {
    read(&root().join("locales/formatted.txt")).lines().filter(|line| !line.starts_with('#')).map(Into::into).collect()
}

#[test]
fn text_with_values_is_a_sentence_or_stands_in_a_template() {
    const FORMATTED_MAX: usize = 5;
    let mut allowed = formatted();
    assert!(allowed.len() <= FORMATTED_MAX, "locales/formatted.txt only shrinks: use sentence!");
    allowed.extend(all_sentences());
    allowed.extend(said_in_templates().into_iter().map(|(_, text)| text));
    let current = catalogue().entries().iter().filter(|entry| entry.section != REWORDED);
    let keys = current.map(|entry| entry.english.as_str());
    let patterns: Vec<&str> = keys.filter(|key| key.contains('{') && !allowed.contains(*key)).collect();
    assert!(patterns.is_empty(), "write these with sentence!, or they stay English:\n{}", patterns.join("\n"));
}

#[test]
fn patterns_for_earlier_releases_are_frozen() {
    for language in [Language::Simplified, Language::Traditional] {
        let file = read(&root().join("locales").join(language.folder()).join("released.toml"));
        let keys: String = file.lines().filter_map(|line| Some(line.split_once("\" = \"")?.0)).collect();
        let digest = model::conf::digest(&keys).0;
        assert_eq!(&digest[..16], "58a52271210fd83b", "released texts never change: use sentence!");
    }
}

#[test]
fn code_has_no_chinese_punctuation() {
    // The import repairs such punctuation in the files that it reads.
    let code = sources().into_iter().filter(|path| !path.starts_with(root().join("shared/imports")));
    for path in code.chain(files("templates", "html")) {
        let source = read(&path);
        let mut letters = source.split("#[cfg(test)]").next().unwrap_or_default().chars();
        let mark = letters.find(|letter| matches!(letter, '\u{3001}'..='\u{303f}' | '\u{ff01}'..='\u{ff20}'));
        assert_eq!(mark, None, "{}", path.display());
    }
}

#[test]
fn what_pages_show_of_the_table_of_elements_is_in_the_catalogue() {
    let unused = ELEMENTS.iter().flat_map(|element| {
        let attributes = element.attributes.iter().filter_map(|attribute| attribute.unused);
        attributes.chain(element.unused.map(|unused| unused.reason))
    });
    let settings =
        [FENCE_DAEMON, TOTEM, CMAN, PORT, LINK, QDEVICE, LOG_ALL, LOG_COROSYNC, LOG_RGMANAGER, LOG_LEVEL, RM];
    let helps = settings.iter().flat_map(|settings| Group::new("", "", settings, &Attributes::new()).fields);
    let shown = unused.map(str::to_owned).chain(helps.map(|field| field.help.into_owned()));
    let missing: BTreeSet<String> = shown.filter(|text| !text.is_empty() && !known(text)).collect();
    assert!(missing.is_empty(), "add these to every folder of locales/: {missing:#?}");
}

#[test]
fn findings_are_translated_as_checking_makes_them() {
    let conf = |inside: &str| format!("<cluster name='a' config_version='1'>{inside}</cluster>");
    let node =
        "<clusternode name='n1' nodeid='1'><fence><method name='m'><device name='apd'/></method></fence></clusternode>";
    let devices = "<fencedevices><fencedevice name='apc' agent='fence_apc' passwd='x' passwd_script='y'/>\
        <fencedevice name='apc' agent='fence_apc' passwd='z'/><fencedevice agent='fence_apc'/></fencedevices>";
    let rm = "<rm><failoverdomains><failoverdomain name='d\"' restricted='1'/></failoverdomains><service name='s' \
        domain='e' depend='service:t' recovery='never'><ip ref='10.0.0.1'/><fss/></service><vm name='s'/></rm>";
    let texts = [
        conf(&format!("<quorumd/><clusternodes>{node}</clusternodes>{devices}{rm}")),
        conf("<cman two_node='1'/><cman/><rm watchdog='x'/>"),
        "<a><b></a>".to_owned(),
        "<a x=1 x='2'/>".to_owned(),
        "x<a/>".to_owned(),
        "<a>&b;</a>".to_owned(),
        "<a><!-- ".to_owned(),
        "</a>".to_owned(),
    ];
    for text in texts {
        let findings = model::conf::load(&text).findings;
        assert!(!findings.is_empty(), "{text}");
        for sentence in findings.iter().flat_map(|finding| [&finding.text, &finding.hint]) {
            let is_data = sentence.sentence().is_some() || known(sentence);
            assert!(is_data, "{sentence} needs a pattern");
            for language in translated_languages() {
                let said = sentence.translated(language);
                assert!(said.is_some_and(|said| *sentence != said), "{sentence} in {}", language.tag());
            }
        }
    }
}

/// Requires at least two alphabetic words, which rules out names, keys and addresses.
fn is_sentence(text: &str) -> bool {
    let word = |part: &&str| part.chars().filter(|letter| letter.is_alphabetic()).count() > 1 && !part.contains('{');
    let markup = text.contains('<') && text.contains('>')
        || text.contains("='")
        || text.contains("-src ")
        || text.starts_with("SELECT ")
        // Options of a program.
        || text.starts_with("--");
    !markup && text.split(' ').filter(word).count() > 1
}

/// Sentences in luci's code that no page shows verbatim.
const NOT_SHOWN: &[&str] = &[
    "plug status",
    // The command in the engine's advice, and its replacement.
    "run: fence_ack_manual {name}",
    "confirm it.",
    // Searched for in the output of fence agents.
    "connection refused",
    "permission denied",
    "timed out",
    // Used in headers and assertions.
    "text/css; charset=utf-8",
    "text/javascript; charset=utf-8",
    "text/csv; charset=utf-8",
    "camera=(), microphone=(), geolocation=()",
    "8 is not 0",
    "10 is not 0",
    "25 is not 0",
    "30 is not 0",
    // Error causes; pages show the message from `http::error` instead.
    "logged out",
    "no second factor",
    "wrong form token",
    "no such page",
    "request too large",
    "request too slow",
    "drawing a page",
    "unknown name: {0}",
    "PairSecret(not shown)",
    // The requester, as recorded in the cluster log.
    "{} via luci",
];

#[test]
fn nothing_in_the_catalogue_is_unused() {
    let mut used: BTreeSet<String> = said_in_templates().into_iter().map(|(_, text)| text).collect();
    used.extend(sources().iter().flat_map(|path| literals(&read(path))));
    used.extend(advice_beside_button());
    let unused: Vec<String> = catalogue()
        .entries()
        .iter()
        .filter(|entry| entry.section != REWORDED)
        .filter(|entry| !used.contains(&entry.english) && !OF_PARSER.contains(&entry.english.as_str()))
        .map(|entry| format!("[{}] \"{}\"", entry.section, entry.english))
        .collect();
    assert!(unused.is_empty(), "nobody says these:\n{}", unused.join("\n"));
}

/// Verbatim messages of the XML parser (quick-xml).
const OF_PARSER: &[&str] = &[
    "tag not closed: `>` not found before end of input",
    "comment not closed: `-->` not found before end of input",
    "processing instruction not closed: `?>` not found before end of input",
    "XML declaration not closed: `?>` not found before end of input",
    "DOCTYPE not closed: `>` not found before end of input",
    "CDATA not closed: `]]>` not found before end of input",
    "attribute value not closed: `'` not found before end of input",
    "attribute value not closed: `\"` not found before end of input",
    "unknown or missed symbol in markup",
    "`<!DOCTYPE>` declaration does not contain a name of a document type",
    "forbidden string `--` was found in a comment",
    "entity or character reference not closed: `;` not found before end of input",
];

#[test]
fn no_text_stands_twice_and_every_place_is_kept() {
    let mut seen = BTreeSet::new();
    for entry in catalogue().entries() {
        assert!(seen.insert(&entry.english), "\"{}\" stands twice", entry.english);
        for language in translated_languages() {
            let text = entry.translations.get(&language).map_or("", String::as_str);
            let language = language.tag();
            assert!(!text.trim().is_empty(), "\"{}\" is missing in {language}", entry.english);
            for place in places(text) {
                let given = places(&entry.english);
                assert!(given.contains(&place), "\"{}\": {language} has a place {{{place}}} of its own", entry.english);
            }
        }
    }
}

/// The placeholder names; unnamed placeholders are numbered.
fn places(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some((_, after)) = rest.split_once('{') {
        let Some((name, after)) = after.split_once('}') else { break };
        let name = name.trim_start_matches(['~', '^']);
        found.push(if name.is_empty() { (found.len() + 1).to_string() } else { name.to_owned() });
        rest = after;
    }
    found
}

#[test]
fn texts_of_earlier_releases_are_translated_only_where_they_come_from() {
    let language = Language::Simplified;
    for (english, chinese) in [
        ("fence device apd does not exist", "隔离设备 apd 不存在"),
        ("cluster key copied from node1", "集群密钥复制自 node1"),
    ] {
        assert_eq!(Text::from(english).translated(language).as_deref(), Some(chinese));
        assert_eq!(english.translated(language), None);
    }
    let refused = Text::from("failed: no node of web is paired with luci");
    assert!(AuditText(&refused).translated(language).is_some_and(|text| !text.contains("paired")));
    assert_eq!(Text::from("Stop the cluster before lunch").translated(language), None);
}
