//! The lines of `ldirectord.cf`. Sections depend on white space: a line belongs to the `virtual` line before it only if
//! it is indented and no empty line is between them.

use super::{OF_SERVICE, is_setting};

/// The actual or intended type of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Blank,
    Comment,
    /// Neither a setting nor a comment. Prevents ldirectord from starting.
    Remark,
    Virtual,
    /// A setting of the preceding virtual service.
    OfService,
    Global,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Line<'t> {
    /// One-based.
    pub(super) number: u32,
    /// The unmodified line.
    pub(super) raw: &'t str,
    /// The line without its indentation and comment; for a comment line, the comment text.
    pub(super) text: &'t str,
    pub(super) kind: Kind,
    /// ldirectord does not read it as a part of its section.
    pub(super) is_misplaced: bool,
}

impl Line<'_> {
    /// The trailing comment or white space.
    pub(super) fn rest(&self) -> &str {
        self.raw.trim_start().get(self.text.len()..).unwrap_or_default().trim_end_matches('\r')
    }
}

/// All lines.
pub(super) fn lines<'t>(text: &'t str) -> Vec<Line<'t>> {
    let mut is_open = false;
    // An empty line ends a section, but what follows was meant to belong to it.
    let mut is_meant = false;
    let read = |(number, raw): (u32, &'t str)| {
        let trimmed = raw.trim();
        let is_indented = is_indented(raw);
        let is_first = !raw.starts_with(char::is_whitespace);
        // In sections, ldirectord strips comments even inside quotes.
        let cut = trimmed.split('#').next().unwrap_or_default().trim_end();
        let (name, _) = name_and_value(cut);
        let kind = match name {
            _ if trimmed.is_empty() => Kind::Blank,
            _ if cut.is_empty() => Kind::Comment,
            _ if !is_setting(cut) => Kind::Remark,
            "virtual" | "virtual6" => Kind::Virtual,
            _ if is_meant && (is_indented || OF_SERVICE.contains(&name)) => Kind::OfService,
            _ => Kind::Global,
        };
        let is_misplaced = match kind {
            Kind::Blank | Kind::Comment | Kind::Remark => false,
            Kind::Virtual | Kind::Global => !is_first,
            Kind::OfService => !(is_indented && is_open),
        };
        is_open = match kind {
            Kind::Virtual => true,
            Kind::Blank | Kind::Global => false,
            Kind::Comment | Kind::Remark | Kind::OfService => is_open,
        };
        is_meant = match kind {
            Kind::Virtual => true,
            Kind::Global => false,
            Kind::Blank | Kind::Comment | Kind::Remark | Kind::OfService => is_meant,
        };
        let text = match kind {
            Kind::Comment => trimmed.trim_start_matches('#').trim(),
            Kind::Global => without_comment(trimmed),
            _ => cut,
        };
        Line { number, raw, text, kind, is_misplaced }
    };
    // Otherwise, a trailing newline would produce an extra line.
    let text = text.strip_suffix('\n').unwrap_or(text);
    (1..).zip(text.split('\n')).map(read).collect()
}

/// Whether the line is indented by 4 spaces or a tab.
fn is_indented(raw: &str) -> bool {
    let blanks = raw.chars().take_while(|c| matches!(c, ' ' | '\t')).map(|c| if c == '\t' { 4 } else { 1 });
    blanks.sum::<u32>() >= 4
}

/// Strips a trailing comment, except inside quotes.
fn without_comment(text: &str) -> &str {
    let mut is_quoted = false;
    let end = text.find(|c| {
        is_quoted ^= c == '"';
        c == '#' && !is_quoted
    });
    text[..end.unwrap_or(text.len())].trim_end()
}

/// `name = value`. The value is empty if there is none.
pub(super) fn name_and_value(text: &str) -> (&str, &str) {
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    (name.trim(), value.trim())
}
