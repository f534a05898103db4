//! Parses text into a lossless tree, using quick-xml's events. Called by `Document::parse` only.
//!
//! quick-xml provides only the token boundaries; the bytes come from the source text, so nothing is lost. This module
//! adds the checks that quick-xml lacks (attributes, references, single root, control characters). Document types with
//! an internal subset are rejected: cluster.conf needs no entities, and their expansion can exhaust memory.

use quick_xml::Reader;
use quick_xml::errors::{Error, IllFormedError};
use quick_xml::events::Event;

use super::{Child, Document, Element, ElementId, advance, xml};
use crate::conf::finding::{ConfLocation, Finding, Severity};
use crate::sentence;
use crate::sentence::{Sentence, Text};

/// Maximum size of a cluster.conf. 2,000 services with their resources are about 600 KiB.
pub const BYTES_MAX: usize = 1 << 20;
/// Maximum nesting depth. A real resource tree is rarely deeper than 8.
pub const DEPTH_MAX: usize = 64;
/// Maximum number of elements.
pub const ELEMENTS_MAX: usize = 50_000;

/// Maximum number of XML errors to report.
const FINDINGS_MAX: usize = 50;

pub(in crate::conf) fn parse(text: &str) -> (Document, Vec<Finding>) {
    let (byte_order_mark, body) = match text.strip_prefix('\u{feff}') {
        Some(body) => (true, body),
        None => (false, text),
    };
    let document = Document { elements: Vec::new(), top: Vec::new(), byte_order_mark, well_formed: false };
    let mut parser = Parser {
        body,
        document,
        open: Vec::new(),
        at: 0,
        line: 1,
        column: 1,
        findings: Vec::new(),
        doctype_seen: false,
    };
    if body.len() > BYTES_MAX {
        parser.report(
            "too-large",
            (1, 1),
            sentence!("the file is too large: {bytes} bytes, maximum {max}", bytes = body.len(), max = BYTES_MAX),
            "check that this is a cluster.conf file",
        );
        parser.keep_rest();
    } else if body.trim_start().starts_with("&lt;") {
        parser.report(
            "malformed-xml",
            (1, 1),
            sentence!("the file looks like the HTML source of a web page: it contains &lt; instead of <"),
            "copy the text from the page as the browser shows it",
        );
        parser.keep_rest();
    } else if body.starts_with('\u{feff}') {
        // quick-xml would skip it without counting its bytes.
        parser.malformed("the file begins with two byte order marks", "save it as UTF-8 without a byte order mark");
        parser.keep_rest();
    } else {
        parser.check_characters();
        parser.run();
    }
    parser.document.well_formed = parser.findings.is_empty();
    parser.document.number_siblings();
    (parser.document, parser.findings)
}

struct Parser<'t> {
    body: &'t str,
    document: Document,
    /// Unclosed elements, outermost first.
    open: Vec<ElementId>,
    /// Number of body bytes consumed so far, and the line and column of the next byte.
    at: usize,
    line: u32,
    column: u32,
    findings: Vec<Finding>,
    doctype_seen: bool,
}

/// Parsing cannot continue; the reason is among the findings.
struct ParseAbort;

impl<'t> Parser<'t> {
    fn run(&mut self) {
        let mut reader = Reader::from_str(self.body);
        reader.config_mut().check_comments = true;
        loop {
            let event = reader.read_event();
            let end = usize::try_from(reader.buffer_position()).unwrap_or(self.body.len()).min(self.body.len());
            let outcome = match event {
                Ok(Event::Eof) => {
                    self.finish();
                    return;
                }
                Ok(event) => self.take(&event, end),
                Err(error) => {
                    let offset = usize::try_from(reader.error_position()).unwrap_or(self.at);
                    self.report_error(&error, offset);
                    Err(ParseAbort)
                }
            };
            if outcome.is_err() {
                self.keep_rest();
                return;
            }
        }
    }

    /// Adds the next token, which ends before byte `end`, to the tree.
    fn take(&mut self, event: &Event<'_>, end: usize) -> Result<(), ParseAbort> {
        let raw = &self.body[self.at..end];
        match event {
            Event::Start(_) => self.take_element(raw, false)?,
            Event::Empty(_) => self.take_element(raw, true)?,
            Event::End(_) => {
                if let Some(id) = self.open.pop() {
                    self.document.element_mut(id).end = raw.to_owned();
                }
            }
            Event::Text(_) => self.take_text(raw),
            Event::GeneralRef(_) => self.take_reference(raw),
            Event::CData(_) => {
                self.refuse_outside_root("a CDATA section");
                self.push(Child::Verbatim(raw.to_owned()));
            }
            Event::Decl(_) => self.take_declaration(raw),
            Event::DocType(_) => self.take_document_type(raw)?,
            Event::PI(instruction) => {
                if instruction.target().eq_ignore_ascii_case("xml") {
                    self.malformed(
                        "the XML declaration is not at the start of the file",
                        "move it to the start of the file",
                    );
                }
                if !xml::is_name(instruction.target()) {
                    self.malformed("a processing instruction has no valid name", "remove it");
                }
                self.push(Child::Verbatim(raw.to_owned()));
            }
            Event::Comment(_) | Event::Eof => self.push(Child::Verbatim(raw.to_owned())),
        }
        (self.line, self.column) = advance((self.line, self.column), raw);
        self.at = end;
        if self.findings.len() >= FINDINGS_MAX { Err(ParseAbort) } else { Ok(()) }
    }

    fn take_element(&mut self, raw: &str, empty: bool) -> Result<(), ParseAbort> {
        if raw.starts_with("<<<<<<<") {
            let hint = "keep one of the two versions, and remove the lines with <<<<<<<, ======= and >>>>>>>";
            self.malformed("unresolved merge conflict", hint);
            return Err(ParseAbort);
        }
        if self.open.is_empty() && self.document.root().is_some() {
            self.malformed("more than one top-level element", "enclose everything in one <cluster> element");
        }
        if self.open.len() >= DEPTH_MAX {
            self.limit(sentence!("elements are nested more than {max} levels deep", max = DEPTH_MAX));
            return Err(ParseAbort);
        }
        if self.document.elements.len() >= ELEMENTS_MAX {
            self.limit(sentence!("the file has more than {max} elements", max = ELEMENTS_MAX));
            return Err(ParseAbort);
        }
        let (name, attributes) = self.read_tag(raw);
        let id = ElementId(self.document.elements.len());
        self.document.elements.push(Element {
            start: raw.to_owned(),
            name,
            attributes,
            children: Vec::new(),
            end: String::new(),
            parent: self.open.last().copied(),
            line: self.line,
            column: self.column,
            ordinal: None,
        });
        self.push(Child::Element(id));
        if !empty {
            self.open.push(id);
        }
        Ok(())
    }

    fn read_tag(&mut self, raw: &str) -> (String, Vec<(String, String)>) {
        match xml::scan_tag(raw) {
            Ok((name, spans)) => {
                let value = |span: &xml::AttributeSpan| xml::unescape(&raw[span.value.clone()]).unwrap_or_default();
                let attributes = spans.iter().map(|span| (raw[span.name.clone()].to_owned(), value(span))).collect();
                (raw[name].to_owned(), attributes)
            }
            Err(error) => {
                let place = advance((self.line, self.column), &raw[..error.at().min(raw.len())]);
                self.report("malformed-xml", place, error.sentence(), tag_hint(&error));
                (String::new(), Vec::new())
            }
        }
    }

    fn take_text(&mut self, raw: &str) {
        if self.open.is_empty() && !raw.trim().is_empty() {
            self.malformed(
                "text outside the top-level element",
                "remove the text or turn it into a comment: <!-- … -->",
            );
        }
        if let Some(offset) = raw.find("]]>") {
            let place = advance((self.line, self.column), &raw[..offset]);
            self.report("malformed-xml", place, sentence!("\"]]>\" is not allowed in text"), "use ]]&gt; instead");
        }
        self.push(Child::Text(raw.to_owned()));
    }

    fn take_reference(&mut self, raw: &str) {
        self.refuse_outside_root("a reference");
        if xml::resolve(raw.trim_start_matches('&').trim_end_matches(';')).is_none() {
            let text = sentence!("undefined reference {raw}", raw);
            self.malformed(text, "use &amp; &lt; &gt; &quot; &apos; or a character number; write & as &amp;");
        }
        self.push(Child::Text(raw.to_owned()));
    }

    fn take_declaration(&mut self, raw: &str) {
        if self.at != 0 {
            self.malformed("the XML declaration is not at the start of the file", "move it to the start of the file");
        }
        if !is_declaration(raw) {
            self.malformed("invalid XML declaration", "use <?xml version=\"1.0\" encoding=\"UTF-8\"?>");
        }
        self.push(Child::Verbatim(raw.to_owned()));
    }

    fn take_document_type(&mut self, raw: &str) -> Result<(), ParseAbort> {
        if raw.contains('[') {
            self.report(
                "entities-refused",
                (self.line, self.column),
                sentence!("entity and element definitions in the document type are not supported"),
                "remove the part in square brackets after <!DOCTYPE … and enter the values directly",
            );
            return Err(ParseAbort);
        }
        if self.document.root().is_some() || self.doctype_seen {
            self.malformed("the document type is in the wrong place", "move it before <cluster> or remove it");
        }
        self.doctype_seen = true;
        self.push(Child::Verbatim(raw.to_owned()));
        Ok(())
    }

    fn finish(&mut self) {
        if let Some(id) = self.open.last() {
            let element = self.document.element(*id);
            let text =
                sentence!("<{element}> in line {line} is not closed", element = element.name, line = element.line);
            let hint = sentence!("add </{element}>; the file may be incomplete", element = element.name);
            self.malformed(text, hint);
        } else if self.document.root().is_none() && self.findings.is_empty() {
            self.malformed("the file contains no elements", "add <cluster name=\"…\" config_version=\"1\">");
        }
    }

    /// XML does not allow control characters. They are reported in a single finding, because the file is probably not
    /// text.
    fn check_characters(&mut self) {
        if let Some((offset, c)) = self.body.char_indices().find(|(_, c)| !xml::is_xml_char(*c)) {
            let place = advance((1, 1), &self.body[..offset]);
            let text = sentence!("character U+{code} is not allowed in XML", code = format!("{:04X}", u32::from(c)));
            self.report("malformed-xml", place, text, "remove the character; check that this is a text file");
        }
    }

    fn push(&mut self, child: Child) {
        let children = match self.open.last() {
            Some(id) => &mut self.document.elements[id.0].children,
            None => &mut self.document.top,
        };
        // A reference splits text into several events; in the tree it is one text.
        if let (Some(Child::Text(before)), Child::Text(text)) = (children.last_mut(), &child) {
            before.push_str(text);
            return;
        }
        children.push(child);
    }

    /// Keeps the unparsed rest verbatim, so that printing still reproduces the text.
    fn keep_rest(&mut self) {
        let rest = self.body[self.at..].to_owned();
        self.push(Child::Verbatim(rest));
        self.at = self.body.len();
    }

    fn refuse_outside_root(&mut self, what: &str) {
        if self.open.is_empty() {
            self.malformed(sentence!("{what} outside the top-level element", what), "remove it");
        }
    }

    fn malformed(&mut self, text: impl Into<Text>, hint: impl Into<Text>) {
        self.report("malformed-xml", (self.line, self.column), text, hint);
    }

    fn limit(&mut self, text: Sentence) {
        self.report("too-large", (self.line, self.column), text, "check that this is a cluster.conf file");
    }

    fn report_error(&mut self, error: &Error, offset: usize) {
        let offset =
            (self.at..=offset.clamp(self.at, self.body.len())).rev().find(|at| self.body.is_char_boundary(*at));
        let place = advance((self.line, self.column), &self.body[self.at..offset.unwrap_or(self.at)]);
        let hint = match error {
            Error::IllFormed(IllFormedError::MismatchedEndTag { expected, .. }) => {
                sentence!("close <{expected}> first", expected)
            }
            Error::IllFormed(IllFormedError::UnmatchedEndTag(name)) => {
                sentence!("remove </{name}> or add <{name}> before it", name)
            }
            Error::IllFormed(IllFormedError::UnclosedReference) => sentence!("write & as &amp;"),
            Error::Syntax(_) => sentence!("the file may be incomplete"),
            _ => sentence!("correct the XML at this position"),
        };
        self.report("malformed-xml", place, message_of(error), hint);
    }

    fn report(&mut self, rule: &str, (line, column): (u32, u32), text: impl Into<Text>, hint: impl Into<Text>) {
        let path = match self.open.last() {
            Some(id) => self.document.place(*id).path,
            None => "/".to_owned(),
        };
        let place = ConfLocation { line, column, path };
        self.findings.push(Finding::new(rule, Severity::Error, place, text, hint));
    }
}

/// The message of the XML parser. Those without values are keys of the catalogue as they are.
fn message_of(error: &Error) -> Text {
    match error {
        Error::IllFormed(IllFormedError::MismatchedEndTag { expected, found }) => {
            let expected = format!("`</{expected}>`");
            let found = format!("`</{found}>`");
            sentence!("expected {expected}, but {found} was found", expected, found).into()
        }
        Error::IllFormed(IllFormedError::UnmatchedEndTag(name)) => {
            sentence!("close tag {tag} does not match any open tag", tag = format!("`</{name}>`")).into()
        }
        Error::IllFormed(error) => error.to_string().into(),
        Error::Syntax(error) => error.to_string().into(),
        _ => error.to_string().into(),
    }
}

/// Whether this is `<?xml version=… encoding=… standalone=…?>`; the last two may be absent.
fn is_declaration(raw: &str) -> bool {
    let Some(inner) = raw.strip_prefix("<?").and_then(|rest| rest.strip_suffix("?>")) else { return false };
    // It has the form of a tag, so it is read like one.
    let as_tag = format!("<{inner}>");
    let Ok((_, spans)) = xml::scan_tag(&as_tag) else { return false };
    let given: Vec<(&str, &str)> =
        spans.iter().map(|span| (&as_tag[span.name.clone()], &as_tag[span.value.clone()])).collect();
    let Some((("version", "1.0" | "1.1"), rest)) = given.split_first() else { return false };
    let is_encoding = |value: &str| {
        value.starts_with(|c: char| c.is_ascii_alphabetic())
            && value.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'))
    };
    match rest {
        [] => true,
        [("encoding", value)] => is_encoding(value),
        [("standalone", value)] => matches!(*value, "yes" | "no"),
        [("encoding", value), ("standalone", alone)] => is_encoding(value) && matches!(*alone, "yes" | "no"),
        _ => false,
    }
}

fn tag_hint(error: &xml::TagError) -> &'static str {
    match error {
        xml::TagError::Name { .. } => "start names with a letter; use letters, digits, \"-\", \"_\" and \".\"",
        xml::TagError::SpaceMissing { .. } => "put a space between the attributes",
        xml::TagError::ValueMissing { .. } => "use name=\"value\"",
        xml::TagError::QuoteMissing { .. } => "enclose the value in double quotes",
        xml::TagError::LessThan { .. } => "write < as &lt;, or add the missing quote before this position",
        xml::TagError::Duplicate { .. } => "remove one of them",
        xml::TagError::Reference { .. } => "write & as &amp;",
        xml::TagError::TooMany { .. } => "check that this is a cluster.conf file",
        xml::TagError::Typographic { .. } => {
            "retype the character on the keyboard; it may have been copied from a web page"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The parser's findings for a text; also checks that the text round-trips.
    fn said(text: &str) -> String {
        let (document, findings) = Document::parse(text);
        assert_eq!(document.print(), text);
        assert_eq!(document.is_well_formed(), findings.is_empty());
        let lines: Vec<_> = findings
            .iter()
            .map(|f| {
                format!("{}:{} {} {}: {} | {}", f.place.line, f.place.column, f.place.path, f.rule, f.text, f.hint)
            })
            .collect();
        lines.join("\n")
    }

    #[test]
    fn second_byte_order_mark_is_reported() {
        for text in ["\u{feff}\u{feff}<cluster/>", "\u{feff}\u{feff}ü<a/>"] {
            assert!(said(text).starts_with("1:1 / malformed-xml: the file begins with two byte order marks"), "{text}");
        }
    }

    #[test]
    fn malformed_xml_is_reported_with_position() {
        let table: &[(&str, &str)] = &[
            ("", "1:1 / malformed-xml: the file contains no elements | add <cluster name=\"…\" config_version=\"1\">"),
            (
                "\n&lt;a>",
                "1:1 / malformed-xml: the file looks like the HTML source of a web page: it contains &lt; instead \
                 of < | copy the text from the page as the browser shows it",
            ),
            ("<a><b></a>", "1:7 /a/b malformed-xml: expected `</b>`, but `</a>` was found | close <b> first"),
            ("<a>\n<b x='1' x='2'/></a>", "2:10 /a malformed-xml: duplicate attribute x | remove one of them"),
            (
                "<a/><b/>",
                "1:5 / malformed-xml: more than one top-level element | enclose everything in one <cluster> element",
            ),
            ("<a>\n <b>", "2:5 /a/b malformed-xml: <b> in line 2 is not closed | add </b>; the file may be incomplete"),
            (
                "<a>&nbsp;</a>",
                "1:4 /a malformed-xml: undefined reference &nbsp; | use &amp; &lt; &gt; &quot; \
                    &apos; or a character number; write & as &amp;",
            ),
            (
                "<a/>garbage",
                "1:5 / malformed-xml: text outside the top-level element | remove the text or turn it \
                    into a comment: <!-- … -->",
            ),
            (
                "<a>\u{1}</a>",
                "1:4 / malformed-xml: character U+0001 is not allowed in XML | remove the character; \
                    check that this is a text file",
            ),
            (
                "<a>\n<<<<<<< HEAD\n<b>\n=======\n<b >\n>>>>>>> mine\n</b></a>",
                "2:1 /a malformed-xml: unresolved merge conflict | keep one of the two versions, and remove the lines \
                    with <<<<<<<, ======= and >>>>>>>",
            ),
            (
                "</a>",
                "1:1 / malformed-xml: close tag `</a>` does not match any open tag | remove </a> or add <a> before it",
            ),
        ];
        for (text, expected) in table {
            assert_eq!(said(text), *expected, "{text:?}");
        }
    }

    #[test]
    fn multiple_errors_are_reported_together() {
        let told = said("<a>\n<b x=1/>\n<c y='&foo;'/>\n</a>");
        assert_eq!(told.lines().count(), 2, "{told}");
    }

    #[test]
    fn entity_bomb_is_rejected_before_expansion() {
        let bomb = "<?xml version=\"1.0\"?>\n<!DOCTYPE c [<!ENTITY a \"aaaa\"><!ENTITY b \"&a;&a;\">]>\n<c>&b;</c>";
        assert!(said(bomb).starts_with("2:1 / entities-refused: "), "{}", said(bomb));
    }

    #[test]
    fn a_document_type_without_definitions_is_kept() {
        assert_eq!(said("<!DOCTYPE cluster SYSTEM \"cluster.dtd\"><cluster/>"), "");
    }

    #[test]
    fn a_file_cut_off_at_any_byte_is_an_error_and_is_kept() {
        let whole = "<?xml version=\"1.0\"?>\n<!-- c --><cluster name='é'>&amp;<![CDATA[x]]><a b=\"c\"/></cluster>";
        assert_eq!(said(whole), "");
        for end in (0..whole.len()).filter(|end| whole.is_char_boundary(*end)) {
            assert_ne!(said(&whole[..end]), "", "cut at {end}: {:?}", &whole[..end]);
        }
    }

    #[test]
    fn too_deep_too_many_and_too_large_are_refused() {
        assert!(said(&"<a>".repeat(100)).contains("nested more than 64 levels deep"));
        assert!(said(&format!("<a>{}</a>", "<b/>".repeat(60_000))).contains("more than 50000 elements"));
        assert!(said(&"x".repeat(BYTES_MAX + 1)).contains("maximum 1048576"));
    }
}
