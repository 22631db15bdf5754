//! What an instance runs when it starts. Pure.

use ostler_provider::quote;
use std::collections::BTreeMap;

/// The id by which the workload knows the machine, from inside the machine.
const OWN_ID: &str = r#"export RAY_CLOUD_INSTANCE_ID="aws:///$(cloud-init query v1.availability_zone)/$(cloud-init query v1.instance_id)""#;
/// Prints the number of an instance among those of its call.
const LAUNCH_INDEX: &str = "cloud-init query ds.meta_data.ami-launch-index";
const SHELLS: [&str; 6] = ["sh", "ash", "bash", "dash", "ksh", "zsh"];

/// A script gets the variables in front. Anything else, such as the settings of an operating system, is passed on as it is.
pub(crate) fn user_data(text: &str, variables: &BTreeMap<&str, Vec<&str>>) -> String {
    let Some((shell, script)) = text.split_once('\n').filter(|(shell, _)| shell.starts_with("#!")) else {
        return text.to_owned();
    };
    let mut exports = String::new();
    let mut own: BTreeMap<usize, String> = BTreeMap::new();
    for (name, values) in variables {
        if let [value] = &values[..] {
            exports += &format!("export {name}={}\n", quote(value));
        } else {
            let each = values.iter().enumerate();
            each.for_each(|(n, value)| *own.entry(n).or_default() += &format!(" {name}={}", quote(value)));
        }
    }
    if !own.is_empty() {
        let own: String = own.iter().map(|(n, pairs)| format!("{n}) export{pairs} ;;\n")).collect();
        exports += &format!("case $({LAUNCH_INDEX}) in\n{own}esac\n");
    }
    let interpreter = shell[2..].trim();
    if interpreter.split([' ', '/']).any(|word| SHELLS.contains(&word)) {
        return format!("{shell}\n{exports}{OWN_ID}\n{script}");
    }
    // Another language cannot read `export`, so a shell sets the variables and then runs the script.
    let save = format!(
        "script=$(mktemp)\ncat >\"$script\" <<'END OF USER DATA'\n{}\nEND OF USER DATA",
        text.trim_end()
    );
    format!("#!/bin/sh\n{exports}{OWN_ID}\n{save}\nexec {interpreter} \"$script\"\n")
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
        let text = user_data(script, &variables).replace(OWN_ID, "");
        let output = std::process::Command::new("sh").args(["-c", &text]).output().expect("it runs");
        assert_eq!(String::from_utf8_lossy(&output.stdout), "it's $HOME\n");
    }
}
