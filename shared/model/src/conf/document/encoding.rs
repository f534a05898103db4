//! Turns the bytes of a file into text: UTF-8, or the encoding that a byte order mark or the XML declaration specifies.
//!
//! Called wherever cluster.conf or the file of another cluster manager is read from disk.

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use thiserror::Error;

/// A file that is not text in any supported encoding.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum NotText {
    #[error("line {line} is not valid {encoding}; convert the file with iconv, or save it as UTF-8")]
    InvalidBytes { line: usize, encoding: &'static str },
    #[error("the file contains NUL bytes, as in UTF-32 or in UTF-16 without a byte order mark; save it as UTF-8")]
    NulBytes,
}

/// The text of a file, with U+FFFD in place of invalid bytes.
pub struct DecodedText {
    pub text: String,
    /// The encoding that the file violates, if any.
    violated: Option<&'static Encoding>,
}

impl DecodedText {
    /// Valid UTF-8 is kept byte for byte whatever it declares, because members compare the digest of cluster.conf.
    pub fn of(bytes: &[u8]) -> Self {
        let as_utf8 = String::from_utf8_lossy(bytes);
        if as_utf8.as_bytes() == bytes {
            return Self { text: as_utf8.into_owned(), violated: None };
        }
        let declared = declaration(&as_utf8).and_then(|(_, name)| encoding_named(name));
        let (text, used, has_errors) = declared.unwrap_or(UTF_8).decode(bytes);
        Self { text: declared_as_utf8(&text), violated: has_errors.then_some(used) }
    }

    /// For formats in which an invalid byte does no harm in a comment.
    pub fn lossy(self) -> Result<String, NotText> {
        if self.text.contains('\0') { Err(NotText::NulBytes) } else { Ok(self.text) }
    }
}

/// The text of a file that has no invalid byte.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let decoded = DecodedText::of(bytes);
    let violated = decoded.violated;
    let text = decoded.lossy()?;
    let Some(encoding) = violated else { return Ok(text) };
    let line = text.lines().take_while(|line| !line.contains(char::REPLACEMENT_CHARACTER)).count() + 1;
    Err(NotText::InvalidBytes { line, encoding: encoding.name() })
}

/// Python writes `latin-1`, which is not a registered name. A declaration that can be read as ASCII is not in UTF-16.
fn encoding_named(name: &str) -> Option<&'static Encoding> {
    let registered = Encoding::for_label(name.as_bytes()).map(Encoding::output_encoding);
    registered.or(name.eq_ignore_ascii_case("latin-1").then_some(WINDOWS_1252))
}

/// The position and name of the encoding in the XML declaration.
fn declaration(text: &str) -> Option<(std::ops::Range<usize>, &str)> {
    let head = &text[..text.find("?>").filter(|_| text.starts_with("<?xml"))?];
    let at = head.find("encoding")? + "encoding".len();
    let open = at + head[at..].find(['"', '\''])?;
    let quote = head[open..].chars().next()?;
    let start = open + 1;
    let end = start + head[start..].find(quote)?;
    Some((start..end, &text[start..end]))
}

/// The text with its XML declaration adjusted for UTF-8.
pub fn declared_as_utf8(text: &str) -> String {
    match declaration(text) {
        Some((place, name)) if !name.eq_ignore_ascii_case("utf-8") => {
            format!("{}UTF-8{}", &text[..place.start], &text[place.end..])
        }
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAN: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<cluster name=\"é\"/>\n";

    fn latin(text: &str) -> Vec<u8> {
        text.chars().map(|c| u8::try_from(u32::from(c)).unwrap()).collect()
    }

    fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.replace("UTF-8", "UTF-16").encode_utf16().flat_map(order).collect()
    }

    fn utf32(text: &str, order: fn(u32) -> [u8; 4]) -> Vec<u8> {
        text.chars().map(u32::from).flat_map(order).collect()
    }

    #[test]
    fn supported_encodings_decode_to_same_text() {
        let marked = format!("\u{feff}{CLEAN}");
        let declared = ["ISO-8859-1", "latin1", "Latin-1", "windows-1252", "cp1252"];
        let files = declared.map(|name| latin(&CLEAN.replace("UTF-8", name))).into_iter();
        for file in files.chain([CLEAN.into(), utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes)]) {
            assert_eq!(decode(&file).as_deref(), Ok(CLEAN), "{file:?}");
        }
        let chinese = decode(b"<?xml version='1.0' encoding='GBK'?><!-- \xd6\xd0 -->");
        assert_eq!(chinese.as_deref(), Ok("<?xml version='1.0' encoding='UTF-8'?><!-- 中 -->"));
    }

    #[test]
    fn utf_8_is_unchanged_regardless_of_declaration() {
        for text in ["<?xml version='1.0' encoding='ISO-8859-1'?><cluster name='é'/>", "\u{feff}<cluster/>"] {
            assert_eq!(decode(text.as_bytes()).as_deref(), Ok(text));
        }
    }

    #[test]
    fn undeclared_encoding_is_reported_with_line_and_remedy() {
        for declared in ["UTF-8", "UTF-16", "unheard-of"] {
            let error = decode(&latin(&CLEAN.replace("UTF-8", declared))).unwrap_err().to_string();
            assert_eq!(error, "line 2 is not valid UTF-8; convert the file with iconv, or save it as UTF-8");
        }
    }

    #[test]
    fn truncated_utf_16_is_reported() {
        let file = utf16("\u{feff}<cluster/>\n<", u16::to_le_bytes);
        assert_eq!(decode(&file[..file.len() - 1]), Err(NotText::InvalidBytes { line: 2, encoding: "UTF-16LE" }));
    }

    #[test]
    fn utf_32_and_unmarked_utf_16_are_refused() {
        let marked = format!("\u{feff}{CLEAN}");
        for file in [
            utf16(CLEAN, u16::to_le_bytes),
            utf16("<cluster/>", u16::to_be_bytes),
            utf32(&marked, u32::to_le_bytes),
            utf32(&marked, u32::to_be_bytes),
        ] {
            assert_eq!(decode(&file), Err(NotText::NulBytes), "{file:?}");
        }
    }
}
