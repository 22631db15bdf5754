//! Keeps the table of provider capabilities in `docs/providers/README.md` in line with the code.

use crate::Capabilities;
use ostler_model::Millis;

/// Asserts that the table's row for `provider_type` matches `capabilities`, which must come from a provider with
/// default settings. With `UPDATE_EXPECT=1`, rewrites the row instead.
pub fn assert_documented(provider_type: &str, capabilities: &Capabilities) {
    // Search upwards for the repository's root, because tests run in crate directories at different depths.
    // A path that is compiled in would keep clones of the repository from sharing build artifacts.
    let working_dir = std::env::current_dir().expect("a working directory");
    let root = working_dir.ancestors().find(|folder| folder.join("Cargo.lock").exists());
    let path = &root.expect("tests run inside the clone").join("docs/providers/README.md");
    let page = std::fs::read_to_string(path).expect("docs/providers/README.md is there");
    let name = format!("| `{provider_type}` |");
    let row = format!("{name} {} |", cells(capabilities).join(" | "));
    if page.lines().any(|line| line == row) {
        return;
    }

    let update = std::env::var_os("UPDATE_EXPECT").is_some();
    assert!(update, "docs/providers/README.md is out of date: run this test with UPDATE_EXPECT=1\n{row}");

    // Replace the row, and keep the table sorted. The rows begin after the header and its separator line.
    let mut lines: Vec<&str> =
        page.lines().filter(|line| !is_row(line) || !line.starts_with(&name)).collect();
    let first_row = lines.iter().position(|line| is_header(line)).expect("the table is there") + 2;
    let before =
        lines[first_row..].iter().take_while(|line| line.starts_with('|') && **line < row.as_str()).count();
    lines.insert(first_row + before, &row);
    std::fs::write(path, lines.join("\n") + "\n").expect("docs/providers/README.md is written");
}

fn is_header(line: &str) -> bool {
    line.starts_with("| type |")
}

/// Whether `line` is a row of the capabilities table, which is recognised by its seven columns.
fn is_row(line: &str) -> bool {
    line.matches('|').count() == 8
}

/// The cells of a provider's row after its name, in the order of the table's columns.
fn cells(capabilities: &Capabilities) -> [String; 6] {
    let yes_or_no = |flag: bool| if flag { "yes" } else { "no" }.to_owned();
    let within = |span: Millis| if span == Millis(0) { "at once".to_owned() } else { span.to_string() };
    [
        yes_or_no(capabilities.joins_by_itself),
        yes_or_no(!capabilities.chooses_victims),
        within(capabilities.appears_within),
        within(capabilities.gone_within),
        yes_or_no(capabilities.shows_tags),
        yes_or_no(capabilities.has_termination_notices),
    ]
}
