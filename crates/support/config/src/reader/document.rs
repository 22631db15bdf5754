//! Generates the reference page and the JSON schema of `ostler.yaml` from the declared settings.
//!
//! A [`Section`] describes one YAML mapping that `settings!` has declared. The *common* settings are those that most
//! users need; the page lists them first.

use crate::kubernetes::KubeConnection;
use crate::ostler::{OstlerFile, Workload};
use crate::providers::cluster_api::ClusterApiTemplate;
use crate::providers::custom::CallsConfig;
use crate::providers::install::{InstallTemplate, LoginConfig};
use crate::providers::kwok::KwokTemplate;
use crate::providers::nodeclaims::NodeClaimsTemplate;
use crate::providers::pods::PodsTemplate;
use crate::providers::ray::RayNodesTemplate;
use crate::providers::ssh::SshTemplate;
use crate::providers::{AwsTemplate, CallLimits, ProcessTemplate, SlurmTemplate};
use crate::ray::cluster_file::RayCluster;
use crate::ray::variables::RayVariables;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{DefaultValue, Section, Setting};
use crate::reader::value::Value;
use crate::requirements::{PriceConfig, RequirementsSetting};
use serde_json::{Map, Value as Json, json};

const TABLE_HEAD: &str = "| setting | value | default | meaning |\n|---|---|---|---|\n";

/// The JSON schema of `ostler.yaml` (draft 2020-12).
pub fn schema() -> Json {
    let mut schema = section_schema(&Section::new::<OstlerFile>());
    schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    schema["patternProperties"] = json!({ "^x-": {} });
    schema["title"] = json!("Configuration of Ostler");
    schema
}

/// The JSON schema of one section, including the sections nested in it.
pub(crate) fn section_schema(section: &Section) -> Json {
    let mut properties = Map::new();
    let mut required = Vec::new();
    if let Some((key, variant)) = section.tag {
        properties.insert(key.to_owned(), json!({ "const": variant }));
        required.push(key);
    }
    for Setting { spec, schema, .. } in &section.settings {
        let mut schema = schema(spec.range);
        schema["description"] = json!(spec.doc.trim());
        match spec.default {
            // A default that parses as JSON is a number or a boolean. Any other default is a string.
            DefaultValue::Literal(text) => {
                schema["default"] = serde_json::from_str(text).unwrap_or_else(|_| json!(text))
            }
            DefaultValue::Required => required.push(spec.name),
            DefaultValue::Unset(_) | DefaultValue::Flat => {}
        }
        properties.insert(spec.name.to_owned(), schema);
    }
    // An empty section (`store:`) is valid if it has no required settings.
    let json_types = if required.is_empty() { json!(["object", "null"]) } else { json!("object") };
    json!({
        "type": json_types,
        "description": section.about.trim(),
        "properties": properties,
        "required": required,
        "additionalProperties": false,
    })
}

/// Generates the Markdown of `docs/reference/configuration.md`.
pub fn reference_page() -> String {
    let mut page = String::from(
        "# Configuration\n\nThis page is generated from the declarations in `crates/support/config/src`.\n\n\
         Durations need a unit: `500ms`, `30s`, `5min`, `2h` or `1d`. Relative paths start at the directory of the \
         file, and `~/` is your home directory. Variables such as `${HOME}` are not expanded.\n\n\
         Unknown settings are errors, except for top-level keys that begin with `x-`, which can hold anchors. So are \
         values with two readings, such as `5M`, `1,000` and `010`. `ostler check FILE` reports all errors at once. For \
         editors there is a JSON schema, `docs/reference/ostler.schema.json`.\n\n\
         A file may be in UTF-8 or UTF-16, and may have up to 4 MiB.\n",
    );

    page.push_str(
        "\n# Common settings\n\nMost files need only these, and a [provider](../providers/README.md). Write them under \
         `workloads.NAME`. Each name links to the section with its related settings.\n",
    );
    for workload in Workload::sections() {
        write_common_settings(&mut page, &workload);
    }

    page.push_str("\n# ostler.yaml\n");
    let shared = shared_sections();
    let top_level_sections = [
        Section::new::<OstlerFile>(),
        Section::new::<ProcessTemplate>(),
        Section::new::<KwokTemplate>(),
        Section::new::<ClusterApiTemplate>(),
        Section::new::<NodeClaimsTemplate>(),
        Section::new::<PodsTemplate>(),
        Section::new::<AwsTemplate>(),
        Section::new::<SlurmTemplate>(),
        Section::new::<SshTemplate>(),
        Section::new::<RayNodesTemplate>(),
    ];
    for section in &top_level_sections {
        write_section_without(&mut page, section, &shared);
    }

    page.push_str("\n# Shared settings\n\nWrite these directly into the sections that link here.\n");
    for section in &shared {
        write_section(&mut page, section);
    }

    page.push_str("\n# Ray cluster files\n");
    write_section_without(&mut page, &Section::new::<RayCluster>(), &shared);
    write_section(&mut page, &Section::new::<RayVariables>());
    page
}

/// Writes the table of common settings for one kind of workload, with the settings of its pools first.
fn write_common_settings(page: &mut String, workload: &Section) {
    let (tag, kind) = workload.tag.expect("each workload has a kind");
    page.push_str(&format!("\n## Common settings ({tag}: {kind})\n\n{TABLE_HEAD}"));

    let (pool_rows, other_rows): (Vec<_>, Vec<_>) =
        common_rows(workload).into_iter().partition(|row| row.starts_with("| [`pools."));
    page.extend(pool_rows.into_iter().chain(other_rows));
}

/// The table rows of the common settings in a section and its nested sections. Each is named by its path in the
/// workload.
fn common_rows(section: &Section) -> Vec<String> {
    // A title is the section's path, possibly followed by a remark: `workloads.NAME (kind: ray)`.
    let path = section.title.split(' ').next().unwrap_or_default();

    let mut rows = Vec::new();
    for setting in &section.settings {
        if setting.spec.is_common {
            let name = format!("{path}.{}", setting.spec.name);
            let name = name.trim_start_matches("workloads.NAME.");
            rows.push(row(&format!("[`{name}`](#{})", anchor(section.title)), setting));
        }
        rows.extend((setting.sections)().iter().flat_map(common_rows));
    }
    rows
}

/// The anchor that GitHub gives to a heading.
fn anchor(title: &str) -> String {
    let is_kept = |character: &char| character.is_alphanumeric() || "_- ".contains(*character);
    title.to_lowercase().chars().filter(is_kept).collect::<String>().replace(' ', "-")
}

/// The groups of settings that occur in several sections. The page documents each group once, and links to it.
fn shared_sections() -> [Section; 7] {
    [
        Section { title: "Requirements", ..Section::new::<RequirementsSetting>() },
        Section { title: "Connection to Kubernetes", ..Section::new::<KubeConnection>() },
        Section { title: "Limits on calls", ..Section::new::<CallLimits>() },
        Section { title: "Prices", ..Section::new::<PriceConfig>() },
        Section { title: "Commands and webhooks", ..Section::new::<CallsConfig>() },
        Section { title: "Login", ..Section::new::<LoginConfig>() },
        Section { title: "Installation", ..Section::new::<InstallTemplate>() },
    ]
}

/// Writes the table of a section, followed by those of its nested sections.
pub(crate) fn write_section(page: &mut String, section: &Section) {
    write_section_without(page, section, &[]);
}

/// Like [`write_section`], but replaces the settings of each `shared` group with one row that links to the group.
pub(crate) fn write_section_without(page: &mut String, section: &Section, shared: &[Section]) {
    // Write a section only once, even if several kinds of workload contain it.
    let heading = format!("\n## {}\n\n{}\n\n", section.title, section.about.trim());
    if page.contains(&heading) {
        return;
    }
    page.push_str(&heading);
    page.push_str(TABLE_HEAD);

    let included_groups: Vec<&Section> = shared
        .iter()
        .filter(|group| group.settings.iter().all(|setting| contains_setting(section, setting)))
        .collect();
    let (required, optional): (Vec<_>, Vec<_>) =
        section.settings.iter().partition(|setting| matches!(setting.spec.default, DefaultValue::Required));
    for setting in required.into_iter().chain(optional) {
        if !included_groups.iter().any(|group| contains_setting(group, setting)) {
            page.push_str(&setting_row(setting));
        }
    }
    for group in included_groups {
        page.push_str(&link_row(group));
    }

    for nested in section.settings.iter().flat_map(|setting| (setting.sections)()) {
        write_section_without(page, &nested, shared);
    }
}

/// Whether the section has a setting with the same name, type, default and description.
fn contains_setting(section: &Section, setting: &Setting) -> bool {
    let row = setting_row(setting);
    section.settings.iter().any(|other| other.spec.name == setting.spec.name && setting_row(other) == row)
}

fn setting_row(setting: &Setting) -> String {
    row(&format!("`{}`", setting.spec.name), setting)
}

/// The table row of a setting, with `name` in the first column.
fn row(name: &str, Setting { spec, description, .. }: &Setting) -> String {
    let default = match spec.default {
        DefaultValue::Required => "**required**".to_owned(),
        DefaultValue::Literal(text) => format!("`{text}`"),
        DefaultValue::Unset(meaning) => meaning.to_owned(),
        DefaultValue::Flat => unreachable!("a section lists the settings themselves"),
    };
    format!("| {name} | {} | {default} | {} |\n", description(), spec.doc.trim())
}

/// The table row that lists the settings of a shared group, and links to its section.
fn link_row(group: &Section) -> String {
    let names: Vec<String> =
        group.settings.iter().map(|setting| format!("`{}`", setting.spec.name)).collect();
    format!("| {} | | | See [{}](#{}). |\n", names.join(", "), group.title, anchor(group.title))
}

/// Generates the table rows of `docs/reference/errors.md` that describe configuration errors.
pub fn error_table() -> String {
    Code::ALL.iter().map(|code| format!("| `{code}` | {} |\n", code.meaning())).collect()
}
