//! Texts in the database: the English text in one column, and its sentence as JSON in another.

use model::sentence::Text;

/// The column for the sentence of a text; empty if it has none.
pub(super) fn column(text: &Text) -> String {
    text.sentence().and_then(|sentence| serde_json::to_string(sentence).ok()).unwrap_or_default()
}

/// The text of both columns.
pub(super) fn text(english: impl Into<String>, column: &str) -> Text {
    Text::new(english.into(), serde_json::from_str(column).ok())
}
