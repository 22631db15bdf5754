//! Builds the user data of an instance: the user's startup script, preceded by Ostler's environment variables.

use ostler_provider::shell_quote;
use std::collections::BTreeMap;

/// A shell line that exports the machine's id. The id is not known before the launch, so the instance looks it up.
const EXPORT_MACHINE_ID: &str = r#"export RAY_CLOUD_INSTANCE_ID="aws:///$(cloud-init query v1.availability_zone)/$(cloud-init query v1.instance_id)""#;
/// A command that prints the instance's position among the instances of its `RunInstances` call.
const LAUNCH_INDEX: &str = "cloud-init query ds.meta_data.ami-launch-index";
/// Interpreters that understand `export`.
const SHELLS: [&str; 6] = ["sh", "ash", "bash", "dash", "ksh", "zsh"];

/// Inserts `variables` at the top of a script. Text without a `#!` line, such as cloud-config, is returned unchanged.
///
/// A variable has either one value for all instances of the call, or one value per instance in launch order.
pub(crate) fn user_data(text: &str, variables: &BTreeMap<&str, Vec<&str>>) -> String {
    let Some((shebang, script)) = text.split_once('\n').filter(|(shebang, _)| shebang.starts_with("#!"))
    else {
        return text.to_owned();
    };

    let mut exports = String::new();
    let mut per_instance: BTreeMap<usize, String> = BTreeMap::new();
    for (name, values) in variables {
        if let [value] = &values[..] {
            exports += &format!("export {name}={}\n", shell_quote(value));
        } else {
            for (index, value) in values.iter().enumerate() {
                *per_instance.entry(index).or_default() += &format!(" {name}={}", shell_quote(value));
            }
        }
    }
    // All instances of a call get the same user data, so each selects its own values by its launch index.
    if !per_instance.is_empty() {
        let cases: String =
            per_instance.iter().map(|(index, pairs)| format!("{index}) export{pairs} ;;\n")).collect();
        exports += &format!("case $({LAUNCH_INDEX}) in\n{cases}esac\n");
    }

    let interpreter = shebang[2..].trim();
    if interpreter.split([' ', '/']).any(|word| SHELLS.contains(&word)) {
        return format!("{shebang}\n{exports}{EXPORT_MACHINE_ID}\n{script}");
    }

    // Other interpreters do not understand `export`, so a wrapper script sets the variables and then runs the original.
    let save = format!(
        "script=$(mktemp)\ncat >\"$script\" <<'END OF USER DATA'\n{}\nEND OF USER DATA",
        text.trim_end()
    );
    format!("#!/bin/sh\n{exports}{EXPORT_MACHINE_ID}\n{save}\nexec {interpreter} \"$script\"\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;

    #[test]
    fn a_script_gets_the_variables_in_front() {
        let variables = BTreeMap::from([("NAME", vec!["it's"])]);
        expect![[r##"
            #!/bin/bash -e
            export NAME='it'\''s'
            export RAY_CLOUD_INSTANCE_ID="aws:///$(cloud-init query v1.availability_zone)/$(cloud-init query v1.instance_id)"
            ray start
        "##]].assert_eq(&user_data("#!/bin/bash -e\nray start\n", &variables));
        let settings = "#cloud-config\nruncmd: [ray start]\n";
        assert_eq!(user_data(settings, &variables), settings);
    }

    #[test]
    fn a_script_in_another_language_gets_them_too() {
        let variables = BTreeMap::from([("NAME", vec!["it's"])]);
        let script =
            "#!/usr/bin/env python3\nimport os\nos.remove(__file__)\nprint(os.environ['NAME'], '$HOME')\n";
        let text = user_data(script, &variables).replace(EXPORT_MACHINE_ID, "");
        let output = std::process::Command::new("sh").args(["-c", &text]).output().expect("it runs");
        assert_eq!(String::from_utf8_lossy(&output.stdout), "it's $HOME\n");
    }
}
