//! Generated pages are up to date. `UPDATE_EXPECT=1 cargo test -p ostler-config` rewrites them.

use expect_test::expect_file;
use ostler_config::{Code, error_table, reference_page, schema};

#[test]
fn the_reference_page_is_up_to_date() {
    expect_file!["../../../../../docs/reference/configuration.md"].assert_eq(&reference_page());
}

#[test]
fn the_reference_begins_with_a_few_common_settings_of_each_workload() {
    let page = reference_page();
    let (start, _) = page.split_once("\n# ostler.yaml\n").expect("the full reference follows");
    let tables: Vec<&str> = start.split("\n## ").skip(1).collect();
    assert_eq!(tables.len(), 3);

    for table in tables {
        let rows: Vec<&str> = table.lines().filter(|line| line.starts_with("| [")).collect();
        assert!(rows[0].starts_with("| [`pools.POOL.provider`]"), "{table}");
        assert!(rows.len() <= 15, "a long list no longer shows what matters: {table}");
    }
}

#[test]
fn the_schema_is_up_to_date() {
    let text = serde_json::to_string_pretty(&schema()).expect("JSON") + "\n";
    expect_file!["../../../../../docs/reference/ostler.schema.json"].assert_eq(&text);
}

#[test]
fn the_page_of_errors_has_every_code_of_a_configuration() {
    let page = std::fs::read_to_string("../../../docs/reference/errors.md").expect("the page is there");
    assert!(page.contains(&error_table()), "put this into docs/reference/errors.md:\n{}", error_table());
}

#[test]
fn codes_are_unique() {
    let mut texts: Vec<_> = Code::ALL.iter().map(|code| code.text()).collect();
    texts.dedup();
    assert_eq!(texts.len(), Code::ALL.len());
}

#[test]
fn the_page_of_providers_has_every_type() {
    let page = std::fs::read_to_string("../../../docs/providers/README.md").expect("the page is there");
    let (guide, table) = page.split_once("| type |").expect("a table with a row for each type");
    let schema = schema();
    let types = schema["properties"]["providers"]["additionalProperties"]["oneOf"].as_array();
    for one in types.expect("one schema for each type") {
        let name = one["properties"]["type"]["const"].as_str().expect("a name");
        assert!(table.contains(&format!("| `{name}` |")), "{name}: its tests call `conformance::documented`");
        assert!(
            guide.contains(&format!("`{name}`")),
            "docs/providers/README.md does not say when to use {name}"
        );
    }
}

#[test]
fn the_page_and_the_schema_of_scenarios_are_up_to_date() {
    use ostler_config::scenario::{scenario_page, scenario_schema};
    expect_file!["../../../../../docs/reference/scenarios.md"].assert_eq(&scenario_page());
    let text = serde_json::to_string_pretty(&scenario_schema()).expect("JSON") + "\n";
    expect_file!["../../../../../docs/reference/scenario.schema.json"].assert_eq(&text);
}
