//! Generates `docs/reference/cli.md` from the clap definitions, and tests that the committed file is up to date.

use clap::builder::Resettable::Reset;
use clap::{Arg, Command};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write;

/// An option that at least this many subcommands share is described once, under "Common options".
const COMMON_OPTION_USES_MIN: usize = 3;

/// With `UPDATE_DOCS=1`, this test rewrites the file first.
#[test]
fn the_command_reference_is_up_to_date() {
    let page = render_page();
    let path = "../../docs/reference/cli.md";
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, &page).expect("the page can be written");
    }
    let found = std::fs::read_to_string(path).unwrap_or_default();
    assert!(found == page, "docs/reference/cli.md is stale: run the tests with UPDATE_DOCS=1");
}

/// Every error of the command line itself, as `docs/reference/cli.md` lists them.
const ERRORS: &[(&str, &str)] = &[
    ("OSTLER-U000", "Wrong usage. The message shows the right one."),
    ("OSTLER-U001", "A file cannot be read."),
    ("OSTLER-U002", "Ostler cannot be reached at the address of its API."),
    ("OSTLER-U003", "The API requires a valid token."),
    ("OSTLER-U004", "The server is not Ostler, or another version of it."),
    ("OSTLER-U005", "There is no store in the default directory."),
    ("OSTLER-U006", "There are several stores in the default directory."),
    ("OSTLER-U007", "The plan snapshot has no plan to compare with."),
    ("OSTLER-U008", "The directory has no recordings or plan snapshots."),
    ("OSTLER-U009", "Input or output failed, for example because the disk is full."),
    ("OSTLER-U010", "Nothing has this name."),
    ("OSTLER-U011", "The address of the API is not `http://HOST:PORT`."),
    ("OSTLER-U012", "`ostler down` was called without a terminal and without `--yes`."),
    ("OSTLER-U013", "Ostler runs as a service or on another host, so this command cannot stop it."),
    ("OSTLER-U014", "The directory has no scenarios."),
    ("OSTLER-U015", "`ostler adopt` cannot reach a running Ostler that has no admin token."),
    ("OSTLER-U016", "The running Ostler did not accept the action."),
    ("OSTLER-U017", "`ostler down` was pointed at another cluster than the one that the machines joined."),
    (
        "OSTLER-U018",
        "The command changed nothing, because it could not make its safety checks in the cluster.",
    ),
    ("OSTLER-U019", "The leader of an Ostler was not found or reached through the kubeconfig."),
    ("OSTLER-U020", "Kubernetes denies a permission that the command needs. The message names it."),
    ("OSTLER-U021", "Ostler does not know the answer, because it stands by or has just started."),
    (
        "OSTLER-U030",
        "A manifest or a list of prices cannot be used. The message names the place and the cause.",
    ),
    ("OSTLER-U031", "Cluster Autoscaler or its groups cannot be found or read. The message names the cause."),
    ("OSTLER-U040", "Ostler or Ray's autoscaler did not start. The message names its log."),
    ("OSTLER-U041", "Ostler or Ray's autoscaler could not be stopped."),
    ("OSTLER-U042", "The store [belongs to another configuration](stores.md). The command changed nothing."),
    (
        "OSTLER-U043",
        "The Ostler that answers [runs with another configuration](stores.md). The command changed nothing.",
    ),
];

#[test]
fn every_error_code_is_documented() {
    let sources = [include_str!("exit.rs"), include_str!("explain.rs")];
    let mut found: Vec<&str> =
        sources.iter().flat_map(|source| source.split("OSTLER-").skip(1)).map(|rest| &rest[..4]).collect();
    found.sort_unstable();
    found.dedup();
    let listed: Vec<&str> = ERRORS.iter().map(|(code, _)| &code["OSTLER-".len()..]).collect();
    assert_eq!(found, listed);
}

/// Renders the whole reference as Markdown.
fn render_page() -> String {
    let mut root = crate::args::command();
    root.build();
    let mut page = String::from(
        "# Command line\n\nGenerated from the code. Results go to stdout, messages to stderr. Every error ends with \
         its code.\n\n| exit code | meaning |\n|---|---|\n| 0 | success |\n| 1 | negative result: errors found, \
         plans differ, nothing found |\n| 2 | wrong usage |\n| 3 | failure |\n\n\
         The exit code is that of the result even if the reader of a pipe stops early. On a terminal, output has colour \
         and long work shows its progress. `NO_COLOR=1` turns colour off, and `CLICOLOR_FORCE=1` turns it on for pipes.\n\n\
         In JSON, times and durations are milliseconds, and costs and prices are millionths: 269831 is 0.269831.\n",
    );
    let commands: Vec<Command> =
        root.get_subcommands().filter(|command| command.get_name() != "help").cloned().collect();
    let common = common_options(&commands);
    let list = Command::new("ostler").disable_help_flag(true).help_template("{options}").next_line_help(true);
    let _ =
        write!(page, "\n## Common options\n\n```text\n{}\n```\n", render_help(list.args(common.values())));
    for command in commands {
        write_command(&mut page, command, &common);
    }

    page.push_str(
        "\n## Errors\n\nErrors of the commands themselves. [errors.md](errors.md) lists all others.\n\n",
    );
    page.push_str("| code | meaning |\n|---|---|\n");
    for (code, meaning) in ERRORS {
        let _ = writeln!(page, "| `{code}` | {meaning} |");
    }
    page
}

/// The options that several subcommands share with the same help, keyed by [`option_key`]. If options with the same
/// name differ in their help, only the most frequent one is included.
fn common_options(commands: &[Command]) -> BTreeMap<String, Arg> {
    let mut uses_by_key: BTreeMap<String, Vec<&Arg>> = BTreeMap::new();
    for option in commands.iter().flat_map(Command::get_arguments).filter(|arg| arg.get_long().is_some()) {
        uses_by_key.entry(option_key(option)).or_default().push(option);
    }

    let mut groups: Vec<_> =
        uses_by_key.into_iter().filter(|(_, uses)| uses.len() >= COMMON_OPTION_USES_MIN).collect();
    groups.sort_by_key(|(_, uses)| (uses[0].get_long(), Reverse(uses.len())));
    groups.dedup_by_key(|(_, uses)| uses[0].get_long());
    groups.into_iter().map(|(text, uses)| (text, without_relations(uses[0]))).collect()
}

/// Copies an option without its conflicts, requirements and group, so that it can be shown outside its subcommand.
fn without_relations(option: &Arg) -> Arg {
    let standalone = option.clone().conflicts_with(Reset).requires(Reset).required_unless_present(Reset);
    standalone.group(Reset).required(false).help_heading(None).display_order(0)
}

/// A key that is equal for two options if their name, help, defaults and possible values are.
fn option_key(option: &Arg) -> String {
    let help = option.get_long_help().or(option.get_help()).map(ToString::to_string);
    format!("{option} {help:?} {:?} {:?}", option.get_default_values(), option.get_possible_values())
}

/// Appends the section of one subcommand. Its common options are only named, with a link to their description.
fn write_command(page: &mut String, command: Command, common: &BTreeMap<String, Arg>) {
    let is_common = |arg: &Arg| common.contains_key(&option_key(arg));
    let names = command.get_arguments().filter(|arg| is_common(arg)).filter_map(Arg::get_long);
    let names: Vec<String> = names.filter(|&name| name != "help").map(|name| format!("`--{name}`")).collect();

    let _ = write!(page, "\n## `ostler {}`\n\n", command.get_name());
    let hide_if_common = |arg: Arg| if is_common(&arg) { arg.hide(true) } else { arg };
    let _ = writeln!(page, "```text\n{}\n```", render_help(command.mut_args(hide_if_common)));
    if !names.is_empty() {
        let _ = writeln!(page, "\n[Common options](#common-options): {}.", names.join(", "));
    }
}

/// Renders the long help at a fixed width, and without the current values of environment variables.
fn render_help(command: Command) -> String {
    let mut command = command.term_width(100).mut_args(|arg| arg.hide_env_values(true));
    let text = command.render_long_help().to_string();
    text.lines().map(str::trim_end).collect::<Vec<_>>().join("\n").trim_end().to_owned()
}
