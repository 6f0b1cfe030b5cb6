//! Cells of CSV files (RFC 4180) that people open in spreadsheets.

/// A text as a cell. A text that a spreadsheet would run as a formula gets an apostrophe.
#[must_use]
pub fn cell(text: &str) -> String {
    let guard = if text.starts_with(['=', '+', '-', '@', '\t', '\r']) { "'" } else { "" };
    if text.contains([',', ';', '"', '\t', '\r', '\n']) {
        return format!("\"{guard}{}\"", text.replace('"', "\"\""));
    }
    format!("{guard}{text}")
}
