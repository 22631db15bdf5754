//! Detects Unicode characters that look like ASCII, such as no-break spaces and typographic quotes. They get into a
//! file when text is copied from a web page or a word processor, and cause YAML errors that are hard to see.

/// The ASCII equivalents of the full-width characters U+FF10 to U+FF5A.
const FULL_WIDTH: &str = r"0123456789:;<=>?@ABCDEFGHIJKLMNOPQRSTUVWXYZ[\]^_`abcdefghijklmnopqrstuvwxyz";

/// A character that was probably meant to be ASCII, or not to be there at all.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lookalike {
    character: char,
    /// The position in the searched text, in characters, starting at 1.
    pub(crate) column: usize,
    /// The kind of character, such as "a no-break space".
    name: &'static str,
    /// The ASCII text that was probably intended. Empty if the character should be removed.
    replacement: &'static str,
}

impl Lookalike {
    /// Returns `None` if `character` is not a known lookalike.
    fn new(character: char, column: usize) -> Option<Self> {
        let (name, replacement) = match character {
            '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", " "),
            '\u{2000}'..='\u{200a}' | '\u{205f}' => ("a typographic space", " "),
            '\u{3000}' => ("a full-width space", " "),
            '\u{200b}' | '\u{2060}' => ("a zero-width space", ""),
            '\u{feff}' => ("a byte order mark", ""),
            '\u{ad}' => ("a soft hyphen", ""),
            '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' => ("a direction mark", ""),
            '\u{2018}' | '\u{2019}' => ("a typographic quote", "'"),
            '\u{201c}' | '\u{201d}' | '\u{201e}' => ("a typographic quote", "\""),
            '\u{2010}'..='\u{2014}' | '\u{2212}' => ("a typographic dash", "-"),
            '\u{ff1a}' => ("a full-width colon", ": "),
            '\u{ff0c}' => ("a full-width comma", ", "),
            '\u{ff10}'..='\u{ff5a}' => {
                let index = character as usize - 0xff10;
                ("a full-width character", &FULL_WIDTH[index..=index])
            }
            _ => return None,
        };
        Some(Self { character, column, name, replacement })
    }

    /// Finds the first lookalike in a line of YAML, ignoring its comment.
    pub(crate) fn find_in_line(line: &str) -> Option<Self> {
        let code = line.split(" #").next()?;
        if code.starts_with('#') || code.is_ascii() {
            return None;
        }
        code.chars().zip(1..).find_map(|(character, column)| Self::new(character, column))
    }

    /// Finds a lookalike in an unquoted key or value that is hard to see, and would silently become part of the string.
    pub(crate) fn find_in_plain_scalar(text: &str) -> Option<Self> {
        let length = text.chars().count();
        let is_mistake = |lookalike: &Self| match lookalike.replacement {
            // Japanese names may have a full-width space between their words.
            " " if lookalike.character == '\u{3000}' => lookalike.column == 1 || lookalike.column == length,
            "" | " " => true,
            // A visible character, such as a quote or a dash, is only mistaken for syntax at the start.
            _ => lookalike.column == 1,
        };
        text.chars().zip(1..).filter_map(|(character, column)| Self::new(character, column)).find(is_mistake)
    }

    /// Describes the character for a message, such as `a no-break space (U+00A0)`.
    pub(crate) fn name(&self) -> String {
        format!("{} (U+{:04X})", self.name, u32::from(self.character))
    }

    /// Tells the user how to fix the character.
    pub(crate) fn advice(&self) -> String {
        match self.replacement {
            "" => "remove it".to_owned(),
            " " => "replace it with a plain space".to_owned(),
            replacement => format!("replace it with `{replacement}`"),
        }
    }
}

/// Replaces every lookalike in `text` with the ASCII that was probably intended.
pub(crate) fn replace_lookalikes(text: &str) -> String {
    let mut corrected = String::with_capacity(text.len());
    for character in text.chars() {
        match Lookalike::new(character, 0) {
            Some(lookalike) => corrected.push_str(lookalike.replacement),
            None => corrected.push(character),
        }
    }
    corrected
}
