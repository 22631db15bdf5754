//! Formats rows of text as aligned columns for the terminal.

use unicode_width::UnicodeWidthStr;

/// Returns the lines of a table with a header row, indented by `indent` spaces. Without rows, it returns no lines.
pub(crate) fn table(indent: usize, headers: &[&str], rows: &[Vec<String>]) -> Vec<String> {
    if rows.is_empty() {
        return Vec::new();
    }
    let header_row: Vec<String> = headers.iter().map(|header| (*header).to_owned()).collect();
    let all_rows: Vec<&Vec<String>> = std::iter::once(&header_row).chain(rows).collect();
    align(indent, &all_rows)
}

/// Like [`table`], but without a header row.
pub(crate) fn columns(indent: usize, rows: &[Vec<String>]) -> Vec<String> {
    align(indent, &rows.iter().collect::<Vec<_>>())
}

/// Pads each cell to the width of the widest cell in its column. Widths are in terminal cells, not in bytes.
fn align(indent: usize, rows: &[&Vec<String>]) -> Vec<String> {
    let column_count = rows.iter().map(|row| row.len()).max().unwrap_or(0);
    let mut widths = vec![0; column_count];
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row.iter()) {
            *width = cell.width().max(*width);
        }
    }

    let mut lines = Vec::new();
    for row in rows {
        let cells: Vec<String> = row
            .iter()
            .zip(&widths)
            .map(|(cell, &width)| format!("{cell}{}", " ".repeat(width - cell.width())))
            .collect();
        lines.push(format!("{}{}", " ".repeat(indent), cells.join("  ")).trim_end().to_owned());
    }
    lines
}
