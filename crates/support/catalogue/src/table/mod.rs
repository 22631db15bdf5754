//! Tables of prices as people write them, and as spreadsheets save them.

mod cells;
mod header;
mod row;

pub use cells::currency;

use crate::prices::{Place, Prices, Quote};
use header::Header;
use row::Row;
use std::collections::BTreeMap;

/// Separators of cells. A space stands for any white space.
const SEPARATORS: [u8; 4] = [b';', b',', b'\t', b' '];
/// A header is among the first so many lines.
const TITLE_LINES_MAX: usize = 20;
const WARNINGS_MAX: usize = 10;

/// The number of a line, and its text.
type Line<'t> = (usize, &'t str);

pub(crate) fn read(text: &str) -> Result<Prices, String> {
    let text = with_whole_cells(text);
    // Old spreadsheets end their lines with a carriage return alone.
    let lines = text.lines().flat_map(|line| line.split('\r')).map(without_comment);
    let is_blank = |line: &str| line.chars().all(|c| c.is_whitespace() || ";,\"".contains(c));
    let lines: Vec<Line<'_>> = (1..).zip(lines).filter(|(_, line)| !is_blank(line)).collect();
    let mut table = Table::default();
    match find_header(&lines)? {
        Some((place, separator, header)) => {
            for &(number, line) in &lines[place + 1..] {
                let cells = split(line, separator);
                let rows = header.rows(&cells, separator).map_err(|why| format!("line {number}: {why}"))?;
                if rows.is_empty() {
                    table.warn(format!("line {number} has no price, and is skipped"));
                }
                rows.into_iter().for_each(|row| table.add(number, row));
            }
        }
        None => table.add_without_header(&lines)?,
    }
    table.finish()
}

/// Moves the line breaks within quoted cells to the end of their row, so that later rows keep their numbers.
fn with_whole_cells(text: &str) -> String {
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

fn without_comment(line: &str) -> &str {
    let begins_comment = |&(at, _): &(usize, &str)| {
        // A spreadsheet writes errors such as `#N/A` into its cells.
        !line[..at].ends_with([';', ',']) && line[..at].matches('"').count().is_multiple_of(2)
    };
    line.match_indices('#').find(begins_comment).map_or(line, |(at, _)| &line[..at])
}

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

/// The header's place among the lines, and its separator.
fn find_header(lines: &[Line<'_>]) -> Result<Option<(usize, u8, Header)>, String> {
    let before_rows = lines.iter().take(TITLE_LINES_MAX).take_while(|(_, line)| !begins_with_a_type(line));
    let mut found = None;
    for (place, &(number, line)) in before_rows.enumerate() {
        let next = lines.get(place + 1).map_or("", |(_, next)| next);
        let header = |separator: u8| {
            let (titles, below) = (split(line, separator), split(next, separator));
            // Words alone do not say where a title such as `price per hour` ends.
            let is_aligned = if separator == b' ' { titles.len() == below.len() } else { below.len() > 1 };
            Some((separator, Header::read(&titles).filter(|_| is_aligned)?))
        };
        // A title may look like a header, so the last one counts.
        if let Some((separator, header)) = SEPARATORS.into_iter().find_map(header) {
            found = Some(
                header
                    .map(|header| (place, separator, header))
                    .map_err(|why| format!("line {number}: {why}")),
            );
        }
    }
    found.transpose()
}

fn first_word(line: &str) -> &str {
    let line = line.trim_start().trim_start_matches('"');
    line.split(|c: char| c.is_whitespace() || ";,\"".contains(c)).next().unwrap_or_default()
}

/// `m7i.large`, `Standard_D4s_v5` and `n2-standard-4` are no words of a title.
fn begins_with_a_type(line: &str) -> bool {
    let word = first_word(line);
    word.starts_with(|c: char| c.is_ascii_alphabetic())
        && word.contains(|c: char| c.is_ascii_digit())
        && word.contains(['.', '_', '-'])
}

/// What follows the name in most lines.
fn usual_separator(lines: &[Line<'_>]) -> u8 {
    let after_name = |line: &str| {
        let (_, rest) = line.split_once(first_word(line))?;
        rest.trim_start_matches('"').trim_start().bytes().next()
    };
    let count = |separator: u8| lines.iter().filter(|(_, line)| after_name(line) == Some(separator)).count();
    let last = lines.last().and_then(|(_, line)| after_name(line));
    let is_usual = |&separator: &u8| count(separator) * 2 > lines.len() || last == Some(separator);
    [b';', b','].into_iter().find(is_usual).unwrap_or(b' ')
}

#[derive(Default)]
struct Table {
    prices: Prices,
    /// The line of each price.
    lines: BTreeMap<(String, Place), usize>,
    warnings_left_off: usize,
}

impl Table {
    fn add_without_header(&mut self, lines: &[Line<'_>]) -> Result<(), String> {
        let separator = usual_separator(lines);
        let mut titles = Vec::new();
        for &(number, line) in lines {
            let cells = split(line, separator);
            match Row::by_position(&cells, separator) {
                Ok(row) => {
                    row.doubt().into_iter().for_each(|doubt| self.warn(format!("line {number}: {doubt}")));
                    self.add(number, row);
                }
                Err(why) if self.prices.is_empty() && !begins_with_a_type(line) => {
                    header::check_period(line).map_err(|why| format!("line {number}: {why}"))?;
                    titles.push(format!("line {number}: {why}"));
                    // A line that has a number of its own may have been meant as a row.
                    if cells.iter().skip(1).any(|cell| cell.starts_with(|c: char| c.is_ascii_digit())) {
                        self.warn(format!("line {number} is skipped as a title"));
                    }
                }
                Err(why) => return Err(format!("line {number}: {why}")),
            }
        }
        titles.pop().filter(|_| self.prices.is_empty()).map_or(Ok(()), Err)
    }

    fn add(&mut self, number: usize, row: Row) {
        let Row { machine, place, price } = row;
        let entry = self.prices.entry_mut(&machine.name);
        entry.machine.correct(&machine);
        let before = entry.quotes.insert(place.clone(), Quote::of(Some(price)));
        let earlier = self.lines.insert((machine.name.to_ascii_lowercase(), place), number);
        if let Some((line, other)) =
            earlier.zip(before.and_then(|quote| quote.price).filter(|other| *other != price))
        {
            let name = machine.name;
            self.warn(format!(
                "{name} costs {other} in line {line} and {price} in line {number}; the last one counts"
            ));
        }
    }

    fn warn(&mut self, warning: String) {
        if self.prices.warnings.len() < WARNINGS_MAX {
            self.prices.warnings.push(warning);
        } else {
            self.warnings_left_off += 1;
        }
    }

    fn finish(mut self) -> Result<Prices, String> {
        if self.prices.is_empty() {
            return Err(format!("it has no line {}", row::FORMS));
        }
        if self.warnings_left_off > 0 {
            self.prices.warnings.push(format!("there are {} more warnings", self.warnings_left_off));
        }
        Ok(self.prices)
    }
}
