//! Finds the end of a document incrementally, reading each byte once. The original protocol has no length fields, and
//! parsing again for every chunk would take quadratic time.
//!
//! Only counts brackets outside quotes, comments and similar sections. `xml` checks whether the result is valid XML.

/// The scanner state.
#[derive(Debug, Default)]
pub(super) struct DocumentScanner {
    place: ScanState,
    depth: usize,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum ScanState {
    #[default]
    Text,
    /// After `<`.
    Open,
    /// In a tag: the quote that is open, whether it is an end tag, whether the last byte was a slash.
    Tag { quote: Option<u8>, is_end: bool, slash: bool },
    /// After `<!`, with the bytes seen since.
    Bang { seen: usize, is_comment: bool },
    /// Waiting for `end`, of which `seen` bytes have matched.
    Until { end: &'static [u8], seen: usize },
    /// The root element is closed, or there will never be one.
    Over,
}

const CDATA: &[u8] = b"[CDATA[";

impl DocumentScanner {
    /// Consumes the next bytes. Returns true once the root element is closed, and on all later calls.
    pub(super) fn feed(&mut self, bytes: &[u8]) -> bool {
        for byte in bytes {
            self.place = self.next(*byte);
        }
        self.place == ScanState::Over
    }

    fn next(&mut self, byte: u8) -> ScanState {
        match self.place {
            ScanState::Over => ScanState::Over,
            ScanState::Text if byte == b'<' => ScanState::Open,
            ScanState::Text => ScanState::Text,
            ScanState::Open => match byte {
                b'!' => ScanState::Bang { seen: 0, is_comment: false },
                b'?' => ScanState::Until { end: b"?>", seen: 0 },
                b'/' => ScanState::Tag { quote: None, is_end: true, slash: false },
                _ => ScanState::Tag { quote: None, is_end: false, slash: false },
            },
            ScanState::Bang { seen, is_comment } => after_bang(seen, is_comment, byte),
            ScanState::Tag { quote: Some(quote), is_end, .. } => {
                ScanState::Tag { quote: Some(quote).filter(|quote| *quote != byte), is_end, slash: false }
            }
            ScanState::Tag { quote: None, is_end, slash } => match byte {
                b'"' | b'\'' => ScanState::Tag { quote: Some(byte), is_end, slash: false },
                b'>' => self.tag_closed(is_end, slash),
                _ => ScanState::Tag { quote: None, is_end, slash: byte == b'/' },
            },
            ScanState::Until { end, seen } => until(end, seen, byte),
        }
    }

    fn tag_closed(&mut self, is_end: bool, is_empty: bool) -> ScanState {
        if is_end {
            self.depth = self.depth.saturating_sub(1);
        } else if !is_empty {
            self.depth += 1;
        }
        if self.depth == 0 { ScanState::Over } else { ScanState::Text }
    }
}

fn after_bang(seen: usize, is_comment: bool, byte: u8) -> ScanState {
    match (seen, byte) {
        (0, b'-') => ScanState::Bang { seen: 1, is_comment: true },
        (1, b'-') if is_comment => ScanState::Until { end: b"-->", seen: 0 },
        (at, byte) if !is_comment && CDATA.get(at) == Some(&byte) => {
            if at + 1 == CDATA.len() {
                ScanState::Until { end: b"]]>", seen: 0 }
            } else {
                ScanState::Bang { seen: at + 1, is_comment: false }
            }
        }
        // Document type declarations are not allowed.
        _ => ScanState::Over,
    }
}

/// All bytes of a terminator except the last are equal, so an extra one leaves the match count unchanged.
fn until(end: &'static [u8], seen: usize, byte: u8) -> ScanState {
    let last = end.len() - 1;
    match byte {
        _ if seen == last && byte == end[last] => ScanState::Text,
        _ if seen == last && byte == end[0] => ScanState::Until { end, seen },
        _ if seen < last && byte == end[seen] => ScanState::Until { end, seen: seen + 1 },
        _ => ScanState::Until { end, seen: 0 },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of bytes needed to detect the end, whether fed one at a time or all at once.
    fn end_of(text: &str) -> Option<usize> {
        let mut ends = DocumentScanner::default();
        let one_by_one = text.bytes().position(|byte| ends.feed(&[byte])).map(|at| at + 1);
        assert_eq!(DocumentScanner::default().feed(text.as_bytes()), one_by_one.is_some(), "{text}");
        one_by_one
    }

    #[test]
    fn a_document_ends_with_the_bracket_that_closes_its_top_element() {
        for text in [
            "<a/>",
            "<a></a>",
            "<?xml version='1.0'?>\n<!-- <b> -- --->\n<a b='>' c=\"</a>\"><b/><b d='/'>x</b></a>",
            "<a><![CDATA[</a> ]] ]]]></a>",
            "<a><!-- </a> --></a>",
            "<a b='\"'/>",
        ] {
            assert_eq!(end_of(text), Some(text.len()), "{text}");
            assert_eq!(end_of(&format!("{text}\n\n")), Some(text.len()), "{text}");
        }
    }

    #[test]
    fn incomplete_document_needs_more_input_and_doctype_ends_scan() {
        for text in ["", "GET / HTTP/1.1\r\n\r\n", "<a", "<a><b></b>", "<a b='/>", "<!-- <a/>", "<a><![CDATA[</a>"] {
            assert_eq!(end_of(text), None, "{text}");
        }
        assert_eq!(end_of("<!DOCTYPE a [<!ENTITY b 'c'>]><a/>"), Some(3));
    }
}
