//! Cells of CSV files.

/// Escapes cells that a spreadsheet would evaluate as a formula, because the text can come from an agent.
pub fn cell(text: &str) -> String {
    let guard = if text.starts_with(['=', '+', '-', '@', '\t', '\r']) { "'" } else { "" };
    format!("\"{guard}{}\"", text.replace('"', "\"\""))
}
