//! Parses the user's price table, whether it was written by hand or saved from a spreadsheet.
//!
//! The separator and an optional header row are detected from the text. With a header, `header.rs` finds the columns by
//! their titles. Without one, `row.rs` interprets the cells by their position.

mod cells;
mod header;
mod numbers;
mod row;

pub use cells::currency;

use crate::prices::{Market, Prices, Quote};
use header::Header;
use numbers::NumberReader;
use row::Row;
use std::collections::BTreeMap;

/// The supported cell separators. A space stands for any whitespace.
const SEPARATORS: [u8; 4] = *b";,\t ";
/// How many lines at the top are searched for a header.
const TITLE_LINES_MAX: usize = 20;
/// How many warnings are kept. The rest are only counted.
const WARNINGS_MAX: usize = 10;

/// A line's number, counted from 1, and its text.
type Line<'t> = (usize, &'t str);

/// A header row, and where it was found.
struct FoundHeader {
    header: Header,
    /// The index of the header among the non-blank lines.
    index: usize,
    separator: u8,
}

/// Parses a price table. An error message names the line that is invalid.
pub(crate) fn parse(text: &str) -> Result<Prices, String> {
    let text = join_multiline_cells(text);
    // Old spreadsheets end their lines with only a carriage return.
    let lines = text.lines().flat_map(|line| line.split('\r')).map(without_comment);
    let is_blank = |line: &str| line.chars().all(|c| c.is_whitespace() || ";,\"".contains(c));
    let lines: Vec<Line<'_>> = (1..).zip(lines).filter(|(_, line)| !is_blank(line)).collect();

    let mut table = TableBuilder::default();
    match find_header(&lines)? {
        Some(FoundHeader { header, index, separator }) => {
            table.add_with_header(&header, &lines[index + 1..], separator)?
        }
        None => table.add_without_header(&lines)?,
    }
    table.finish()
}

/// Joins each row that has line breaks inside a quoted cell into one line. Empty lines take the place of the joined
/// ones, so that later rows keep their line numbers.
fn join_multiline_cells(text: &str) -> String {
    let has_odd_quotes = |line: &str| !line.matches('"').count().is_multiple_of(2);
    let opens_a_cell = |line: &str| {
        let cells = line.replace("\"\"", "");
        let before_quote = cells.rsplit_once('"').map(|(before, _)| before);
        has_odd_quotes(line)
            && before_quote.is_some_and(|before| before.is_empty() || before.ends_with([';', ',', '\t']))
    };

    let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
    for first in 0..lines.len() {
        if opens_a_cell(without_comment(&lines[first]))
            && let Some(last) = (first + 1..lines.len()).find(|&next| has_odd_quotes(&lines[next]))
        {
            lines[first] = lines[first..=last].join(" ");
            lines[first + 1..=last].fill(String::new());
        }
    }
    lines.join("\n")
}

/// Removes a comment that begins with `#` outside of quotes.
fn without_comment(line: &str) -> &str {
    let begins_comment = |&(at, _): &(usize, &str)| {
        // A `#` at the start of a cell is a spreadsheet error such as `#N/A`, not a comment.
        !line[..at].ends_with([';', ',']) && line[..at].matches('"').count().is_multiple_of(2)
    };
    line.match_indices('#').find(begins_comment).map_or(line, |(at, _)| &line[..at])
}

/// Splits a line into its cells, and removes their quotes and surrounding whitespace.
pub(crate) fn split(line: &str, separator: u8) -> Vec<String> {
    if separator == b' ' {
        return line.split_whitespace().map(|word| word.trim_matches('"').to_owned()).collect();
    }
    let mut reader = csv::ReaderBuilder::new()
        .delimiter(separator)
        .has_headers(false)
        .buffer_capacity(line.len() + 1)
        .from_reader(line.as_bytes());
    let record = reader.records().next().and_then(Result::ok).unwrap_or_default();
    record.iter().map(|cell| cell.trim().trim_matches('"').to_owned()).collect()
}

/// Searches the lines before the first data row for a header. A caption above the header may look like one too, so the
/// last match wins.
fn find_header(lines: &[Line<'_>]) -> Result<Option<FoundHeader>, String> {
    let before_rows =
        lines.iter().take(TITLE_LINES_MAX).take_while(|(_, line)| !starts_with_instance_type(line));
    let mut found = None;
    for (index, &(number, line)) in before_rows.enumerate() {
        let next_line = lines.get(index + 1).map_or("", |(_, next)| next);
        for separator in SEPARATORS {
            // Whitespace also splits a title such as `price per hour`, so there the number of cells must match.
            let titles = split(line, separator);
            let cells_below = split(next_line, separator).len();
            let is_aligned = if separator == b' ' { titles.len() == cells_below } else { cells_below > 1 };

            if is_aligned && let Some(result) = Header::parse(&titles) {
                found = Some(match result {
                    Ok(header) => Ok(FoundHeader { header, index, separator }),
                    Err(reason) => Err(format!("line {number}: {reason}")),
                });
                break;
            }
        }
    }
    found.transpose()
}

fn first_word(line: &str) -> &str {
    let line = line.trim_start().trim_start_matches('"');
    line.split(|c: char| c.is_whitespace() || ";,\"".contains(c)).next().unwrap_or_default()
}

/// Whether the line begins with what looks like an instance type, such as `m7i.large`, `Standard_D4s_v5` or
/// `n2-standard-4`. Such a line is a data row, not a title.
fn starts_with_instance_type(line: &str) -> bool {
    let word = first_word(line);
    word.starts_with(|c: char| c.is_ascii_alphabetic())
        && word.contains(|c: char| c.is_ascii_digit())
        && word.contains(['.', '_', '-'])
}

/// Detects the separator of a table without a header. It is a semicolon or a comma if that follows the first word in
/// most lines or in the last one, and whitespace otherwise.
fn detect_separator(lines: &[Line<'_>]) -> u8 {
    let after_name = |line: &str| {
        let (_, rest) = line.split_once(first_word(line))?;
        rest.trim_start_matches('"').trim_start().bytes().next()
    };
    let count = |separator: u8| lines.iter().filter(|(_, line)| after_name(line) == Some(separator)).count();
    let last = lines.last().and_then(|(_, line)| after_name(line));
    let is_likely = |&separator: &u8| count(separator) * 2 > lines.len() || last == Some(separator);
    b";,".iter().copied().find(is_likely).unwrap_or(b' ')
}

/// Collects the rows of a table into a price list.
#[derive(Default)]
struct TableBuilder {
    prices: Prices,
    /// The line number of each price, for warnings about duplicates. The key is the type's lower-case name, and the
    /// capacity type and zone.
    line_numbers: BTreeMap<(String, Market), usize>,
    omitted_warnings: usize,
}

impl TableBuilder {
    /// Adds the lines below a header.
    fn add_with_header(&mut self, header: &Header, lines: &[Line<'_>], separator: u8) -> Result<(), String> {
        let mut numbers = NumberReader::new(separator);
        for &(number, line) in lines {
            numbers.line = number;
            let cells = split(line, separator);
            let rows = header
                .parse_line(&cells, &mut numbers)
                .map_err(|reason| format!("line {number}: {reason}"))?;
            if rows.is_empty() {
                self.warn(format!("line {number} has no price, and is skipped"));
            }
            for row in rows {
                self.add(number, row);
            }
        }
        self.warn_of_numbers(&numbers);
        Ok(())
    }

    /// Adds the lines of a table without a header. Invalid lines before the first row are skipped as captions.
    fn add_without_header(&mut self, lines: &[Line<'_>]) -> Result<(), String> {
        let separator = detect_separator(lines);
        let mut last_caption_error = None;
        let mut numbers = NumberReader::new(separator);
        for &(number, line) in lines {
            numbers.line = number;
            let cells = split(line, separator);
            match Row::parse_positional(&cells, &mut numbers) {
                Ok(row) => {
                    if let Some(warning) = row.zone_warning() {
                        self.warn(format!("line {number}: {warning}"));
                    }
                    self.add(number, row);
                }
                Err(reason) if self.prices.is_empty() && !starts_with_instance_type(line) => {
                    header::check_period(line).map_err(|reason| format!("line {number}: {reason}"))?;
                    last_caption_error = Some(format!("line {number}: {reason}"));
                    // A line with a numeric cell may have been meant as a row.
                    if cells.iter().skip(1).any(|cell| cell.starts_with(|c: char| c.is_ascii_digit())) {
                        self.warn(format!("line {number} is skipped as a title"));
                    }
                }
                Err(reason) => return Err(format!("line {number}: {reason}")),
            }
        }
        self.warn_of_numbers(&numbers);

        // If no line was a valid row, report why the last one was not.
        match last_caption_error {
            Some(error) if self.prices.is_empty() => Err(error),
            _ => Ok(()),
        }
    }

    /// Adds the row from line `number`. If an earlier line has a different price, this one wins, with a warning.
    fn add(&mut self, number: usize, row: Row) {
        let Row { machine, market, price } = row;
        let entry = self.prices.entry_mut(&machine.name);
        entry.machine.override_with(&machine);
        let previous_quote = entry.quotes.insert(market.clone(), Quote::new(Some(price)));
        let previous_line = self.line_numbers.insert((machine.name.to_ascii_lowercase(), market), number);

        if let Some(line) = previous_line
            && let Some(other) = previous_quote.and_then(|quote| quote.price)
            && other != price
        {
            let name = machine.name;
            self.warn(format!(
                "{name} costs {other} in line {line} and {price} in line {number}; the last one counts"
            ));
        }
    }

    fn warn_of_numbers(&mut self, numbers: &NumberReader) {
        for warning in numbers.warnings() {
            self.warn(warning);
        }
    }

    fn warn(&mut self, warning: String) {
        if self.prices.warnings.len() < WARNINGS_MAX {
            self.prices.warnings.push(warning);
        } else {
            self.omitted_warnings += 1;
        }
    }

    fn finish(mut self) -> Result<Prices, String> {
        if self.prices.is_empty() {
            return Err(format!("it has no line {}", row::ROW_SYNTAX));
        }
        if self.omitted_warnings > 0 {
            self.prices.warnings.push(format!("there are {} more warnings", self.omitted_warnings));
        }
        Ok(self.prices)
    }
}
