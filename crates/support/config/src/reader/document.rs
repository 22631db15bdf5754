//! The declared settings as a reference page and as a schema for editors.

use crate::kubernetes::KubeConnection;
use crate::ostler::{Ostler, Workload};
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
use crate::reader::settings::{Default, Section, Setting};
use crate::reader::value::Value;
use crate::requirements::{PriceConfig, Wishes};
use serde_json::{Map, Value as Json, json};

const TABLE_HEAD: &str = "| setting | value | default | meaning |\n|---|---|---|---|\n";

/// The JSON schema of `ostler.yaml` (draft 2020-12).
pub fn schema() -> Json {
    let mut schema = section_schema(&Section::of::<Ostler>());
    schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    schema["patternProperties"] = json!({ "^x-": {} });
    schema["title"] = json!("Configuration of Ostler");
    schema
}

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
            // Numbers and flags are written as they are, everything else is text.
            Default::Is(text) => {
                schema["default"] = serde_json::from_str(text).unwrap_or_else(|_| json!(text))
            }
            Default::Required => required.push(spec.name),
            Default::Unset(_) | Default::Flat => {}
        }
        properties.insert(spec.name.to_owned(), schema);
    }
    // An empty section (`store:`) is valid if it has no required settings.
    let kinds = if required.is_empty() { json!(["object", "null"]) } else { json!("object") };
    json!({
        "type": kinds,
        "description": section.about.trim(),
        "properties": properties,
        "required": required,
        "additionalProperties": false,
    })
}

/// `docs/reference/configuration.md`.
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
    let of_ostler = [
        Section::of::<Ostler>(),
        Section::of::<ProcessTemplate>(),
        Section::of::<KwokTemplate>(),
        Section::of::<ClusterApiTemplate>(),
        Section::of::<NodeClaimsTemplate>(),
        Section::of::<PodsTemplate>(),
        Section::of::<AwsTemplate>(),
        Section::of::<SlurmTemplate>(),
        Section::of::<SshTemplate>(),
        Section::of::<RayNodesTemplate>(),
    ];
    for section in &of_ostler {
        write_section_without(&mut page, section, &shared);
    }

    page.push_str("\n# Shared settings\n\nWrite these directly into the sections that link here.\n");
    for section in &shared {
        write_section(&mut page, section);
    }

    page.push_str("\n# Ray cluster files\n");
    write_section_without(&mut page, &Section::of::<RayCluster>(), &shared);
    write_section(&mut page, &Section::of::<RayVariables>());
    page
}

/// One table for a kind of workload, with the settings of its pools first.
fn write_common_settings(page: &mut String, workload: &Section) {
    let (tag, kind) = workload.tag.expect("each workload has a kind");
    page.push_str(&format!("\n## Common settings ({tag}: {kind})\n\n{TABLE_HEAD}"));

    let (of_pools, others): (Vec<_>, Vec<_>) =
        common_rows(workload).into_iter().partition(|row| row.starts_with("| [`pools."));
    page.extend(of_pools.into_iter().chain(others));
}

/// The common settings of a section and of those below it, each named by its path in the workload.
fn common_rows(section: &Section) -> Vec<String> {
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

/// Groups of settings that several sections have.
fn shared_sections() -> [Section; 7] {
    [
        Section { title: "Requirements", ..Section::of::<Wishes>() },
        Section { title: "Connection to Kubernetes", ..Section::of::<KubeConnection>() },
        Section { title: "Limits on calls", ..Section::of::<CallLimits>() },
        Section { title: "Prices", ..Section::of::<PriceConfig>() },
        Section { title: "Commands and webhooks", ..Section::of::<CallsConfig>() },
        Section { title: "Login", ..Section::of::<LoginConfig>() },
        Section { title: "Installation", ..Section::of::<InstallTemplate>() },
    ]
}

/// A section and everything below it.
pub(crate) fn write_section(page: &mut String, section: &Section) {
    write_section_without(page, section, &[]);
}

/// The same, with one row that links to each of the `shared` groups in place of its settings.
pub(crate) fn write_section_without(page: &mut String, section: &Section, shared: &[Section]) {
    let head = format!("\n## {}\n\n{}\n\n", section.title, section.about.trim());
    if page.contains(&head) {
        return; // several kinds have this section
    }
    page.push_str(&head);
    page.push_str(TABLE_HEAD);

    let groups: Vec<&Section> =
        shared.iter().filter(|group| group.settings.iter().all(|setting| has(section, setting))).collect();
    let (required, optional): (Vec<_>, Vec<_>) =
        section.settings.iter().partition(|setting| matches!(setting.spec.default, Default::Required));
    for setting in required.into_iter().chain(optional) {
        if !groups.iter().any(|group| has(group, setting)) {
            page.push_str(&setting_row(setting));
        }
    }
    for group in groups {
        page.push_str(&link_row(group));
    }

    for below in section.settings.iter().flat_map(|setting| (setting.sections)()) {
        write_section_without(page, &below, shared);
    }
}

/// A setting of the same name with another meaning or default does not count.
fn has(section: &Section, setting: &Setting) -> bool {
    let row = setting_row(setting);
    section.settings.iter().any(|own| own.spec.name == setting.spec.name && setting_row(own) == row)
}

fn setting_row(setting: &Setting) -> String {
    row(&format!("`{}`", setting.spec.name), setting)
}

fn row(name: &str, Setting { spec, what, .. }: &Setting) -> String {
    let default = match spec.default {
        Default::Required => "**required**".to_owned(),
        Default::Is(text) => format!("`{text}`"),
        Default::Unset(meaning) => meaning.to_owned(),
        Default::Flat => unreachable!("a section lists the settings themselves"),
    };
    format!("| {name} | {} | {default} | {} |\n", what(), spec.doc.trim())
}

fn link_row(group: &Section) -> String {
    let names: Vec<String> =
        group.settings.iter().map(|setting| format!("`{}`", setting.spec.name)).collect();
    format!("| {} | | | See [{}](#{}). |\n", names.join(", "), group.title, anchor(group.title))
}

/// The rows of `docs/reference/errors.md` for configurations.
pub fn error_table() -> String {
    Code::ALL.iter().map(|code| format!("| `{code}` | {} |\n", code.meaning())).collect()
}
