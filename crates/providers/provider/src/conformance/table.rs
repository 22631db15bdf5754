//! The table in `docs/providers/README.md`.

use crate::Capabilities;
use ostler_model::Millis;

/// Compares the row of a provider type with what the provider can do; `UPDATE_EXPECT=1` writes it. `can` is that of a provider
/// with default settings.
pub fn documented(provider_type: &str, can: &Capabilities) {
    // Tests run in their crate's directory. With an absolute path, clones could not share the builds that use this crate.
    // The tests that call this are in crates at different depths of the clone.
    let here = std::env::current_dir().expect("a working directory");
    let root = here.ancestors().find(|folder| folder.join("Cargo.lock").exists());
    let path = &root.expect("tests run inside the clone").join("docs/providers/README.md");
    let page = std::fs::read_to_string(path).expect("docs/providers/README.md is there");
    let name = format!("| `{provider_type}` |");
    let row = format!("{name} {} |", cells(can).join(" | "));
    if page.lines().any(|line| line == row) {
        return;
    }
    let update = std::env::var_os("UPDATE_EXPECT").is_some();
    assert!(update, "docs/providers/README.md is out of date: run this test with UPDATE_EXPECT=1\n{row}");
    let mut lines: Vec<&str> =
        page.lines().filter(|line| !is_row(line) || !line.starts_with(&name)).collect();
    let head = lines.iter().position(|line| is_head(line)).expect("the table is there") + 2;
    let before =
        lines[head..].iter().take_while(|line| line.starts_with('|') && **line < row.as_str()).count();
    lines.insert(head + before, &row);
    std::fs::write(path, lines.join("\n") + "\n").expect("docs/providers/README.md is written");
}

fn is_head(line: &str) -> bool {
    line.starts_with("| type |")
}

/// A row of this table, not of another one on the page.
fn is_row(line: &str) -> bool {
    line.matches('|').count() == 8
}

fn cells(can: &Capabilities) -> [String; 6] {
    let yes = |yes: bool| if yes { "yes" } else { "no" }.to_owned();
    let within = |span: Millis| if span == Millis(0) { "at once".to_owned() } else { span.to_string() };
    [
        yes(can.joins_by_itself),
        yes(!can.chooses_victims),
        within(can.appears_within),
        within(can.gone_within),
        yes(can.shows_tags),
        yes(can.announces_ends),
    ]
}
