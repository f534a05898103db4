//! The first screen of the overview as text, read from its HTML without a browser, and the rules that it obeys in every
//! situation. `overview::sizes` checks that Chromium shows the same words.

use std::collections::BTreeSet;

use backend::language::{Language, Translatable as _};
use model::status::{ClusterStatus, Membership};

/// The parts above the first scroll, in their order.
const PANELS: [&str; 4] = ["panel-head", "panel-trouble", "panel-tiles", "panel-matrix"];
/// The same for "Is it ready?".
const READINESS_PANELS: [&str; 2] = ["panel-verdict", "panel-checks"];
/// Classes that a wide window shows only to screen readers or under the pointer, and the load of the nodes.
const UNSEEN: [&str; 5] = ["hidden", "offer", "drain", "owner", "meters"];

/// Statements that must not stand on one screen.
const CONTRADICTIONS: [(&str, &str); 11] = [
    ("No action needed", "cannot be fenced"),
    ("No action needed", "Confirm node"),
    ("Fencing is not possible", "being fenced"),
    ("Maintenance:", "Power on"),
    ("Drill:", "power it on"),
    ("Not tested yet", "Tested with a reboot"),
    ("Fencing is untested", "Tested with a reboot"),
    ("100 %", "were down"),
    ("100 %", "was down"),
    ("Back in", "can stay down"),
    ("All nodes are online", "Not a cluster member"),
];

/// An element, or a text with an empty tag.
#[derive(Debug, Default)]
pub(crate) struct Element {
    tag: String,
    /// The attributes as written, or the text.
    source: String,
    children: Vec<Element>,
}

impl Element {
    fn parse(html: &str) -> Self {
        let mut open = vec![Self::default()];
        for piece in html.split('<').skip(1) {
            let (tag, text) = piece.split_once('>').expect("a closed tag");
            let (name, attributes) = tag.split_once(char::is_whitespace).unwrap_or((tag, ""));
            if !name.starts_with('/') {
                let source = format!(" {} ", attributes.split_whitespace().collect::<Vec<_>>().join(" "));
                open.push(Self { tag: name.to_owned(), source, children: Vec::new() });
            }
            let is_void = ["!doctype", "meta", "link", "input", "br"].contains(&name);
            if name.starts_with('/') || tag.ends_with('/') || is_void {
                let closed = open.pop().expect("an open element");
                open.last_mut().expect("a parent").children.push(closed);
            }
            open.last_mut().expect("a parent").children.push(Self { source: text.to_owned(), ..Self::default() });
        }
        open.pop().filter(|_| open.is_empty()).expect("all elements are closed")
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.source.split_once(&format!(" {name}=\""))?.1.split('"').next()
    }

    fn has(&self, class: &str) -> bool {
        self.attribute("class").is_some_and(|classes| classes.split(' ').any(|one| one == class))
    }

    fn is_marked(&self, marker: &str) -> bool {
        self.attribute("data-test") == Some(marker)
    }

    fn all(&self, wanted: &dyn Fn(&Self) -> bool) -> Vec<&Self> {
        let own = (!self.tag.is_empty() && wanted(self)).then_some(self);
        own.into_iter().chain(self.children.iter().flat_map(|child| child.all(wanted))).collect()
    }

    /// Removes what the style sheet hides in a wide window.
    fn keep_visible(&mut self, is_placed: bool) {
        let is_placed = is_placed || self.has("placed");
        let (is_folded, is_member) = (self.tag == "details", self.has("node") && self.has("ok"));
        self.children.retain(|child| {
            let is_hidden = child.source.contains(" hidden ") || UNSEEN.iter().any(|class| child.has(class));
            let is_replaced = (is_placed && child.is_marked("state")) || (is_member && child.has("badge"));
            let is_shown = child.tag.is_empty() || !(is_hidden || is_replaced || child.tag == "svg");
            is_shown && (!is_folded || child.tag == "summary")
        });
        self.children.iter_mut().for_each(|child| child.keep_visible(is_placed));
    }

    fn text(&self) -> String {
        if self.tag.is_empty() { self.source.clone() } else { self.children.iter().map(Self::text).collect() }
    }
}

/// The visible parts of an overview.
pub(crate) struct FirstScreen {
    page: Element,
    language: Language,
    /// Ages are given as of this time.
    now: i64,
}

impl FirstScreen {
    pub(crate) fn new(html: &str, language: Language, now: i64) -> Self {
        let mut page = Element::parse(html);
        page.keep_visible(false);
        Self { page, language, now }
    }

    fn panel(&self, id: &str) -> Option<&Element> {
        self.page.all(&|one| one.attribute("id") == Some(id)).pop()
    }

    fn panels(&self) -> impl Iterator<Item = &Element> {
        let ids = if self.panel(READINESS_PANELS[0]).is_some() { &READINESS_PANELS[..] } else { &PANELS };
        ids.iter().filter_map(|id| self.panel(id))
    }

    /// The answer to "Is it ready?".
    pub(crate) fn verdict(&self) -> Option<String> {
        self.all(&|one| one.is_marked("verdict")).first().map(|one| one.text())
    }

    fn all(&self, wanted: &dyn Fn(&Element) -> bool) -> Vec<&Element> {
        self.panels().flat_map(|panel| panel.all(wanted)).collect()
    }

    /// One line for each paragraph, step, tile and row. Buttons are in brackets, and `#` stands for what varies.
    pub(crate) fn transcript(&self) -> String {
        let panels = self.panels().map(|panel| {
            let text = self.say(panel).replace("&#39;", "'").replace("&quot;", "\"").replace("&#34;", "\"");
            let lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
            let lines = lines.map(|line| line.trim_end_matches([' ', '|', '·']).to_owned());
            lines.filter(|line| !line.is_empty()).map(|line| line + "\n").collect::<String>()
        });
        panels.filter(|text| !text.is_empty()).collect::<Vec<_>>().join("\n")
    }

    fn say(&self, element: &Element) -> String {
        if element.tag.is_empty() {
            return element.source.replace('\n', " ");
        }
        let inner: String = element.children.iter().map(|child| self.say(child)).collect();
        if let Some(since) = element.attribute("data-since") {
            let age = backend::clock::duration(self.now - since.parse::<i64>().expect("a time"));
            let shown = element.all(&|one| one.tag == "strong")[0].text();
            return inner.replace(&shown, &age.translated(self.language).unwrap_or_else(|| age.to_string()));
        }
        let varies = element.is_marked("countdown") || element.is_marked("age");
        let has_time = [" UTC", " ago)", "前)"].iter().any(|mark| inner.contains(mark));
        let inner = if varies || (element.tag == "small" && has_time) { masked(&inner) } else { inner };
        match element.tag.as_str() {
            _ if inner.trim().is_empty() && !matches!(element.tag.as_str(), "td" | "th") => inner,
            _ if element.tag == "button" || element.tag == "summary" || element.has("button") => {
                format!(" [{}] ", inner.trim())
            }
            _ if element.has("tile") => format!("\n{inner}\n"),
            _ if element.has("facts") => format!("\n{}\n", inner.trim().replace('\n', " · ")),
            "th" | "td" => format!("{} | ", inner.replace('\n', " ")),
            "li" => format!("{}\n", inner.trim()),
            "p" | "tr" | "h2" | "ol" | "ul" | "table" => format!("\n{inner}\n"),
            "small" if element.has("under") => format!(" — {inner}"),
            _ if element.has("trouble") || element.has("said") => format!("\n{inner}\n"),
            _ => inner,
        }
    }

    /// The addresses of the links that look like buttons.
    pub(crate) fn buttons(&self) -> Vec<String> {
        let buttons = self.all(&|one| one.has("button"));
        buttons.iter().filter_map(|one| one.attribute("href")).map(str::to_owned).collect()
    }

    /// Texts that are not in the language of the page.
    pub(crate) fn untranslated(&self) -> Vec<String> {
        self.all(&|one| one.attribute("lang") == Some("en")).iter().map(|one| one.text()).collect()
    }

    /// The rules that this English screen breaks. `status`: the truth, if a node reports one.
    pub(crate) fn faults(&self, status: Option<&ClusterStatus>) -> Vec<String> {
        let text = self.transcript();
        let count = |wanted: &dyn Fn(&Element) -> bool| self.all(wanted).len();
        let (head, matrix) = (self.panel("panel-head").expect("a head"), self.panel("panel-matrix").expect("a matrix"));
        let clocks = [head, matrix].into_iter().flat_map(|part| part.all(&|one| one.attribute("data-since").is_some()));
        let clocks: BTreeSet<Option<&str>> = clocks.map(|one| one.attribute("data-since")).collect();
        let is_outage = head.has("bad");
        let mut rules = vec![
            ("one headline", count(&|one| one.is_marked("sentence")) == 1 && !text.contains(" more)")),
            ("one clock", clocks.len() <= 1 && !head.text().contains("UTC") && !matrix.text().contains("UTC")),
            ("at most one primary button", count(&|one| one.has("primary")) <= 1),
            (
                "no loss of data and no risk by the primary button",
                !self
                    .all(&|one| one.has("primary"))
                    .iter()
                    .any(|one| ["loss", "is off", "Discard", "Accept"].iter().any(|words| one.text().contains(words))),
            ),
            ("no output of agents", !["ERROR", "Failed:"].iter().any(|mark| text.contains(mark))),
            ("a server's error is quoted once at most", text.matches("[emerg]").count() <= 1),
            ("commands are folded", !["ccs -", "clusvcadm", "systemctl", "cat /"].iter().any(|it| text.contains(it))),
            ("a healthy page is calm", !head.has("ok") || count(&|one| one.has("warn") || one.has("bad")) == 0),
            ("risks wait during an outage", !is_outage || !(text.contains("untested") || text.contains("Accept risk"))),
        ];
        rules.extend(status.map(|status| self.rules_of_status(&text, status)).unwrap_or_default());
        let broken = rules.into_iter().filter(|(_, holds)| !holds).map(|(rule, _)| rule.to_owned());
        let lower = text.to_lowercase();
        let is_said = |words: &str| lower.contains(&words.to_lowercase());
        let contradictions = CONTRADICTIONS.into_iter().filter(|(one, other)| is_said(one) && is_said(other));
        broken.chain(contradictions.map(|(one, other)| format!("{one:?} beside {other:?}"))).collect()
    }

    fn rules_of_status(&self, text: &str, status: &ClusterStatus) -> Vec<(&'static str, bool)> {
        let (nodes, services) = (status.nodes.len(), status.services.len());
        let members = status.nodes.iter().filter(|node| node.member == Membership::Member).count();
        let rows = self.all(&|one| one.tag == "tr" && one.attribute("id").is_some());
        let red = rows.iter().filter(|row| !row.all(&|one| one.has("dot") && one.has("bad")).is_empty()).count();
        let problems = rows.iter().filter(|row| row.has("problem")).count();
        let all_are = |words: &str, number: usize| numbers_before(text, words).all(|one| one == number);
        let loads = self.all(&|one| one.has("load"));
        let loads = loads.iter().filter_map(|one| one.text().split_whitespace().next()?.parse::<usize>().ok());
        let owners = status.services.iter().filter_map(|service| status.node(service.owner.as_ref()?));
        let owned = owners.filter(|node| node.member == Membership::Member).count();
        vec![
            ("totals of nodes", all_are(" nodes", nodes) && text.contains(&format!("active on {members} of {nodes}"))),
            ("totals of services", rows.len() == services && all_are(" services are running", services)),
            ("services that are down", all_are(" services are down", red) && (red == 0 || !text.contains("All 4 s"))),
            ("the filter's counts", services == 0 || text.contains(&format!("All {services} Problems {problems} "))),
            ("the services of the nodes", loads.sum::<usize>() == owned),
            ("no reboot while a node is missing", members == nodes || !text.contains("Test fencing")),
            ("no setup while a node is missing", members == nodes || !text.contains("Continue setup")),
        ]
    }
}

/// The numbers that stand directly before these words.
fn numbers_before<'a>(text: &'a str, words: &'a str) -> impl Iterator<Item = usize> + 'a {
    text.match_indices(words).filter_map(|(at, _)| text[..at].rsplit([' ', '\n']).next()?.parse().ok())
}

/// Replaces each number with `#`.
fn masked(text: &str) -> String {
    let mut letters: Vec<char> = text.chars().map(|one| if one.is_ascii_digit() { '#' } else { one }).collect();
    letters.dedup_by(|one, before| *one == '#' && *before == '#');
    letters.into_iter().collect()
}
