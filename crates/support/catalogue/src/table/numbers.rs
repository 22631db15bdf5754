//! Reads the numbers of a price table, which may have decimal points or decimal commas.
//!
//! A number such as `2.048` or `2,048` has two meanings, because its sign may also separate thousands. It is read as a
//! decimal fraction, and gets a warning if the rest of the table suggests the other meaning.

/// Parses the numbers of one table, and remembers how they are written.
pub(super) struct NumberReader {
    /// The separator of the table's cells.
    pub(super) separator: u8,
    /// The number of the line that is being read.
    pub(super) line: usize,
    /// Whether some number has a point that cannot separate thousands, as in `0.125`.
    has_decimal_point: bool,
    /// Whether some number has a comma that cannot separate thousands, as in `0,125`.
    has_decimal_comma: bool,
    /// The numbers that have two meanings, each after the number of its line.
    ambiguous: Vec<(usize, String)>,
}

impl NumberReader {
    pub(super) const fn new(separator: u8) -> Self {
        Self { separator, line: 0, has_decimal_point: false, has_decimal_comma: false, ambiguous: Vec::new() }
    }

    /// Parses a non-negative number with a decimal point or a decimal comma, and returns `None` if the text is not one.
    ///
    /// Fails for a text such as `1,234`, unless the table's cells are separated by semicolons. Spreadsheets use those
    /// when the comma is their decimal sign.
    pub(super) fn parse(&mut self, text: &str) -> Result<Option<f64>, String> {
        // If both signs occur, the last one is the decimal sign.
        let is_comma_decimal = text.rfind(',') > text.rfind('.');
        let plain =
            if is_comma_decimal { text.replace('.', "").replace(',', ".") } else { text.replace(',', "") };
        let Some(number) = plain.parse().ok().filter(|number: &f64| number.is_finite() && *number >= 0.0)
        else {
            return Ok(None);
        };

        if may_be_thousands(text) {
            if is_comma_decimal && self.separator != b';' {
                let whole = text.replace(',', "");
                return Err(format!("is `{text}`, which may mean {plain} or {whole}; write one of them"));
            }
            self.ambiguous.push((self.line, text.to_owned()));
        } else if is_comma_decimal {
            self.has_decimal_comma = true;
        } else if text.contains('.') {
            self.has_decimal_point = true;
        }
        Ok(Some(number))
    }

    /// A warning for each number whose sign probably separates thousands, because the table has the other decimal sign.
    pub(super) fn warnings(&self) -> Vec<String> {
        let uses_commas = self.has_decimal_comma || (self.separator == b';' && !self.has_decimal_point);

        let mut warnings = Vec::new();
        for (line, text) in &self.ambiguous {
            let is_suspect = if text.contains(',') { self.has_decimal_point } else { uses_commas };
            if is_suspect {
                let whole = text.replace([',', '.'], "");
                warnings.push(format!(
                    "line {line}: `{text}` is read as a decimal fraction, but may mean {whole}; write it without a \
                     thousands separator, or with the table's decimal sign"
                ));
            }
        }
        warnings
    }
}

/// Whether the only sign of a number may separate thousands: three digits follow it, and one to three precede it.
fn may_be_thousands(text: &str) -> bool {
    let Some((before, after)) = text.split_once([',', '.']) else { return false };
    let are_digits = before.bytes().chain(after.bytes()).all(|byte| byte.is_ascii_digit());
    are_digits && (1..=3).contains(&before.len()) && !before.starts_with('0') && after.len() == 3
}
