//! Replaces the secrets of a cluster.conf with marks for the text editor, and restores them when the text is saved.
//! `model::conf::secrets::masking` defines the secret attributes for all programs.
//!
//! A mark names its secret (`[secret bmc1.passwd]`) and is valid only as the whole value of a secret attribute.
//! Anywhere else, it would reveal the secret to unauthorized users.

use std::collections::BTreeMap;
use std::ops::Range;

use model::conf::secrets::masking;
pub use model::conf::secrets::masking::{MASK, holds_secret, is_secret, is_secret_setting, without_passwords};
use model::sentence;
use model::sentence::Sentence;

/// Prefix of every mark.
const MARK: &str = "[secret ";
/// Maximum length of the element name in a mark.
const OWNER_LENGTH_MAX: usize = 32;
/// Attributes that name an element, as in `model::conf::secrets::sealed`.
const NAMING: [&str; 4] = ["name", "ref", "address", "mountpoint"];

/// What a secret belongs to. A mark is valid only in the same kind of place.
#[derive(Debug, Clone, PartialEq, Eq)]
struct SecretScope {
    tag: String,
    attribute: String,
    /// Outside of a tag, or inside another attribute's value, where pages show the text.
    loose: bool,
}

/// The value of a secret attribute in the text of an XML document.
#[derive(Debug)]
struct SecretSpan {
    span: Range<usize>,
    spot: SecretScope,
    /// Name of the element, for the mark.
    owner: String,
}

/// Tracks the tags in a text in a single pass.
struct Tags<'t> {
    text: &'t str,
    at: usize,
    tag: String,
    owner: String,
    quote: Option<u8>,
    closed: bool,
}

impl<'t> Tags<'t> {
    fn new(text: &'t str) -> Self {
        Self { text, at: 0, tag: String::new(), owner: String::new(), quote: None, closed: true }
    }

    /// Advances to a position and returns whether it is directly inside a tag.
    fn read_to(&mut self, place: usize) -> bool {
        let mut begun = None;
        for at in self.at..place {
            match (self.text.as_bytes()[at], self.quote) {
                (b'<', _) => {
                    begun = Some(at + 1);
                    self.quote = None;
                    self.closed = false;
                }
                (b'>', None) => self.closed = true,
                (byte, Some(quote)) if byte == quote => self.quote = None,
                (byte @ (b'"' | b'\''), None) if !self.closed => self.quote = Some(byte),
                _ => {}
            }
        }
        self.at = self.at.max(place);
        if let Some(begun) = begun {
            let tag = &self.text[begun..];
            let tag = &tag[..tag.find('<').unwrap_or(tag.len())];
            self.tag = tag
                .split(|c: char| c.is_whitespace() || matches!(c, '/' | '>' | '=' | '"' | '\''))
                .next()
                .unwrap_or("")
                .to_owned();
            self.owner = owner(tag).unwrap_or(&self.tag).chars().take(OWNER_LENGTH_MAX).map(plain).collect();
        }
        self.quote.is_none() && !self.closed
    }
}

fn plain(c: char) -> char {
    if c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.') { c } else { '-' }
}

/// The name of an element, from its start tag.
fn owner(tag: &str) -> Option<&str> {
    let mut found: Option<(usize, &str)> = None;
    let mut rest = tag;
    while let Some((before, after)) = rest.split_once('=') {
        let after = after.trim_start();
        let Some(quote) = after.chars().next().filter(|c| matches!(c, '"' | '\'')) else { break };
        let Some((value, next)) = after[1..].split_once(quote) else { break };
        let name = before.trim_end().rsplit(char::is_whitespace).next().unwrap_or_default();
        if let Some(rank) = NAMING.iter().position(|known| *known == name)
            && !value.is_empty()
            && found.is_none_or(|(other, _)| rank < other)
        {
            found = Some((rank, value));
        }
        rest = next;
    }
    found.map(|(_, value)| value)
}

/// The values of all secret attributes, including those in comments and malformed XML.
fn find(text: &str) -> Vec<SecretSpan> {
    let mut tags = Tags::new(text);
    let mut found = Vec::new();
    for (name, span) in masking::find(text).into_iter().filter(|(_, span)| !span.is_empty()) {
        let loose = !tags.read_to(span.start - 1);
        let spot = SecretScope { tag: tags.tag.clone(), attribute: name.to_owned(), loose };
        // Brackets and quotes in a secret must not count, because its mark has none.
        tags.read_to(span.start);
        tags.at = span.end;
        found.push(SecretSpan { span, spot, owner: tags.owner.clone() });
    }
    found
}

/// The mark of each secret: its name, and a number if several have the same one.
fn marks(found: &[SecretSpan]) -> Vec<String> {
    // A mark can be in a comment, where XML forbids two hyphens.
    let name = |found: &SecretSpan| format!("{}.{}", found.owner, found.spot.attribute).replace("--", "_");
    let mut counts: BTreeMap<String, (usize, usize)> = BTreeMap::new();
    for one in found {
        counts.entry(name(one)).or_default().1 += 1;
    }
    let mark = |one: &SecretSpan| {
        let name = name(one);
        match counts.get_mut(&name) {
            Some((nth, count)) if *count > 1 => {
                *nth += 1;
                // The count is part of the mark: when one of them is deleted, the old marks of the others are invalid.
                format!("{MARK}{name} {nth} of {count}]")
            }
            _ => format!("{MARK}{name}]"),
        }
    };
    found.iter().map(mark).collect()
}

/// The text with every secret replaced by a mark that `put_back` understands.
pub fn mark(text: &str) -> String {
    let found = find(text);
    let mut out = String::with_capacity(text.len());
    let mut from = 0;
    for (one, mark) in found.iter().zip(marks(&found)) {
        out.push_str(&text[from..one.span.start]);
        out.push_str(&mark);
        from = one.span.end;
    }
    out.push_str(&text[from..]);
    out
}

/// Restores the secrets of `base` for the marks in an edited text. The error names the first mark that is unknown or
/// misplaced.
pub fn put_back(edited: &str, base: &str) -> Result<String, Sentence> {
    let secrets = find(base);
    let mut known: BTreeMap<String, &SecretSpan> = BTreeMap::new();
    for (number, (one, mark)) in (1..).zip(secrets.iter().zip(marks(&secrets))) {
        // Earlier releases numbered the marks.
        known.insert(format!("{MARK}{number}]"), one);
        known.insert(mark, one);
    }
    let mut out = String::with_capacity(edited.len());
    let mut from = 0;
    for place in find(edited) {
        let value = &edited[place.span.clone()];
        if !is_mark(value) {
            continue;
        }
        let secret = known.get(value).filter(|secret| secret.spot == place.spot);
        let Some(secret) = secret else { return Err(misplaced(edited, place.span.start, value)) };
        check_rest(edited, from..place.span.start, base, &known)?;
        out.push_str(&edited[from..place.span.start]);
        out.push_str(&base[secret.span.clone()]);
        from = place.span.end;
    }
    check_rest(edited, from..edited.len(), base, &known)?;
    out.push_str(&edited[from..]);
    Ok(out)
}

/// Whether a value is a mark, valid or not.
fn is_mark(value: &str) -> bool {
    value.starts_with(MARK) && value.ends_with(']')
}

/// Rejects marks outside secret attributes. Text that only resembles a mark is accepted.
fn check_rest(
    edited: &str,
    part: Range<usize>,
    base: &str,
    known: &BTreeMap<String, &SecretSpan>,
) -> Result<(), Sentence> {
    for (at, _) in edited[part.clone()].match_indices(MARK) {
        let at = part.start + at;
        let rest = &edited[at + 1..part.end];
        let Some(length) = rest.find(['[', ']']).filter(|end| rest[*end..].starts_with(']')) else { continue };
        let mark = &edited[at..=at + 1 + length];
        if known.contains_key(mark) && !base.contains(mark) {
            return Err(misplaced(edited, at, mark));
        }
    }
    Ok(())
}

fn misplaced(text: &str, at: usize, mark: &str) -> Sentence {
    let line = text[..at].matches('\n').count() + 1;
    sentence!(
        "line {line}: {mark} is not a valid password placeholder here. Enter the password, or start again from the current version",
        line,
        mark
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONF: &str = r#"<fencedevices><!-- passwd= --><fencedevice name="a" login='admin' passwd="hunter2"/>
<fencedevice passwd_script="/bin/x" snmp_priv_passwd = 'geheim' community="private"/></fencedevices>"#;

    const TWO: &str = r#"<fencedevices><fencedevice name="bmc1" passwd="one"/>
<fencedevice passwd='two' name="bmc2"/></fencedevices>"#;

    #[test]
    fn an_edited_text_gets_its_secrets_back_unless_they_were_replaced() {
        let marked = mark(CONF);
        for secret in ["hunter2", "geheim", "\"private\""] {
            assert!(!marked.contains(secret), "{secret} is shown");
        }
        assert!(marked.contains("login='admin'") && marked.contains("/bin/x"));
        assert_eq!(put_back(&marked, CONF).as_deref(), Ok(CONF));
        let changed = marked.replace("[secret a.passwd]", "new");
        assert_eq!(put_back(&changed, CONF), Ok(CONF.replace("hunter2", "new")));
    }

    #[test]
    fn malformed_xml_is_handled_safely() {
        for text in [
            "=",
            "passwd=",
            "passwd=\"",
            "passwd='x",
            "äpasswd=\"ü\"",
            "",
            "<d a='<' passwd='x'",
            "<",
            "<a b=",
            "<passwd='x' a='y'>",
        ] {
            assert_eq!(put_back(&mark(text), text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn a_mark_stands_for_the_same_secret_after_another_one_is_deleted() {
        let marked = mark(TWO);
        assert!(marked.contains("[secret bmc1.passwd]") && marked.contains("[secret bmc2.passwd]"), "{marked}");
        let newer = TWO.replace("<fencedevice name=\"bmc1\" passwd=\"one\"/>", "");
        let second = "<fencedevice passwd='[secret bmc2.passwd]' name=\"renamed\"/>";
        assert_eq!(put_back(second, &newer).as_deref(), Ok("<fencedevice passwd='two' name=\"renamed\"/>"));
        assert!(put_back(&marked, &newer).is_err_and(|error| error.text().contains("[secret bmc1.passwd]")));
        // Earlier releases numbered the marks.
        assert_eq!(put_back("<fencedevice passwd='[secret 2]'/>", TWO).as_deref(), Ok("<fencedevice passwd='two'/>"));
        // An element does not inherit the secret of a deleted element with the same name.
        let same = TWO.replace("bmc2", "bmc1");
        let marked = mark(&same);
        assert!(marked.contains("[secret bmc1.passwd 2 of 2]"), "{marked}");
        assert_eq!(put_back(&marked, &same).as_deref(), Ok(same.as_str()));
        assert!(put_back(&marked, TWO).is_err());
    }

    #[test]
    fn a_mark_counts_only_as_the_value_of_its_attribute() {
        for moved in [
            "<!-- [secret bmc1.passwd] -->",
            "<!-- passwd=\"[secret bmc1.passwd]\" -->",
            "<fencedevice login=\"[secret bmc1.passwd]\"/>",
            "<fencedevice passwd=\"[secret bmc1.passwd]x\"/>",
            "<fencedevice passwd_old=\"[secret bmc1.passwd]\"/>",
            "<fencedevice snmp_priv_passwd=\"[secret bmc1.passwd]\"/>",
            "<fencedevice login='passwd=\"[secret bmc1.passwd]\"'/>",
            "<fencedevice>passwd=\"[secret bmc1.passwd]\"</fencedevice>",
            "<service passwd=\"[secret 1]\"/>",
            "<!-- [secret 1] -->",
            "<fencedevice passwd=\"[secret 7]\"/>",
            "<fencedevice passwd=\"[secret bmc7.passwd]\"/>",
        ] {
            let text = format!("\n{moved}");
            let error = put_back(&text, TWO).expect_err(moved);
            assert!(error.text().starts_with("line 2: [secret "), "{error}");
        }
        // A device that is only commented out keeps its password, which stays hidden there.
        let off = "<!-- <fencedevice passwd=\"[secret bmc1.passwd]\"/> -->";
        assert_eq!(put_back(off, TWO).as_deref(), Ok("<!-- <fencedevice passwd=\"one\"/> -->"));
        assert_eq!(put_back("<!-- [secret plan] -->", TWO).as_deref(), Ok("<!-- [secret plan] -->"));
    }

    #[test]
    fn tag_inside_a_secret_does_not_affect_later_marks() {
        let text = "<fencedevice name=\"a\" passwd=\"x <other name=\"b\" passwd=\"y\"/>";
        assert_eq!(put_back(&mark(text), text).as_deref(), Ok(text));
    }
}
