//! Characters that look like YAML's own but are not. They come with text that is copied from web pages and word processors.

/// What the characters from U+FF10 on stand for.
const FULL_WIDTH: &str = r"0123456789:;<=>?@ABCDEFGHIJKLMNOPQRSTUVWXYZ[\]^_`abcdefghijklmnopqrstuvwxyz";

/// A character in a line, and what was probably meant.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lookalike {
    character: char,
    /// Starts at 1.
    pub(crate) column: usize,
    name: &'static str,
    meant: &'static str,
}

impl Lookalike {
    fn of(character: char, column: usize) -> Option<Self> {
        let (name, meant) = match character {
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
        Some(Self { character, column, name, meant })
    }

    /// The first one before the line's comment.
    pub(crate) fn in_line(line: &str) -> Option<Self> {
        let code = line.split(" #").next().filter(|code| !code.starts_with('#') && !code.is_ascii())?;
        code.chars().zip(1..).find_map(|(character, column)| Self::of(character, column))
    }

    /// One that is hard to see in a key or a value without quotes, and that would silently become part of it.
    pub(crate) fn in_plain(text: &str) -> Option<Self> {
        let count = text.chars().count();
        let is_slip = |one: &Self| match one.meant {
            // Japanese names may have such a space between their words.
            " " if one.character == '\u{3000}' => one.column == 1 || one.column == count,
            "" | " " => true,
            _ => one.column == 1,
        };
        text.chars().zip(1..).filter_map(|(character, column)| Self::of(character, column)).find(is_slip)
    }

    /// `a no-break space (U+00A0)`
    pub(crate) fn name(&self) -> String {
        format!("{} (U+{:04X})", self.name, u32::from(self.character))
    }

    pub(crate) fn advice(&self) -> String {
        match self.meant {
            "" => "remove it".to_owned(),
            " " => "replace it with a plain space".to_owned(),
            meant => format!("replace it with `{meant}`"),
        }
    }
}

/// The text as it was probably meant.
pub(crate) fn as_meant(text: &str) -> String {
    let mut meant = String::with_capacity(text.len());
    for character in text.chars() {
        match Lookalike::of(character, 0) {
            Some(one) => meant.push_str(one.meant),
            None => meant.push(character),
        }
    }
    meant
}
