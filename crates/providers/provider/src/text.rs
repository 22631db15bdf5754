//! Texts from and for other programs.

/// Characters of a quotation.
const LENGTH_MAX: usize = 500;

/// The beginning of a text, on one line and without control characters.
pub fn one_line(text: &str) -> String {
    let plain = |c: char| if c.is_control() { ' ' } else { c };
    text.trim().chars().take(LENGTH_MAX).map(plain).collect()
}

/// The last line that says something.
pub fn last_line(text: &str) -> Option<String> {
    text.lines().rev().find(|line| !line.trim().is_empty()).map(one_line)
}

/// One word for a shell, whatever is in it.
pub fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
