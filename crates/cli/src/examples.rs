//! The examples at the end of each command's `--help`.

use crate::terminal::HELP;

/// Each subcommand's name and its examples. A test checks that every subcommand has examples, and that they parse.
const EXAMPLES: &[(&str, &str)] = &[
    (
        "init",
        "# Start from nothing
         ostler init kubernetes -f ostler.yaml
         # Convert what your autoscaler uses today
         ostler init --from-karpenter > ostler.yaml
         ostler init --from-karpenter -f nodepools.yaml --instance-types types.txt > ostler.yaml
         ostler init --from-cluster-autoscaler > ostler.yaml
         ostler init --from-cluster-api > ostler.yaml",
    ),
    (
        "offerings",
        "ostler offerings ostler.yaml
         # With today's prices and zones
         ostler offerings ostler.yaml --live --pool general",
    ),
    (
        "savings",
        "# On AWS, with the built-in prices
         ostler savings
         # With your own
         ostler savings --prices prices.txt
         # With your pools, limits and protections
         ostler savings -f ostler.yaml
         # What would the recorded week have cost?
         ostler savings --from week/ --report week.html",
    ),
    (
        "record",
        "# The Kubernetes cluster of the current context
         ostler record week/
         # A Ray cluster
         ostler record week/ --address 127.0.0.1:6379
         # Print a recording as a tar archive, to get it out of a pod
         ostler record week/ --export",
    ),
    (
        "handover",
        "# While Ostler runs
         ostler handover --from-karpenter --in-place --dry-run
         ostler handover --from-karpenter --in-place general
         ostler handover --from-karpenter --in-place
         ostler handover --from-cluster-autoscaler
         # After stopping Ostler
         ostler handover --to-karpenter --in-place",
    ),
    (
        "check",
        "# Check ./ostler.yaml
         ostler check
         # Also try the credentials and addresses in it
         ostler check -f ostler.yaml --live
         ostler check --ray cluster.yaml",
    ),
    (
        "run",
        "ostler run -f ostler.yaml
         ostler run --ray cluster.yaml
         # Only report, next to another autoscaler
         ostler run -f ostler.yaml --shadow",
    ),
    (
        "start",
        "# On a Ray head: switch to Ostler, while all work keeps running
         ostler start --ray ~/ray_bootstrap_config.yaml
         ostler start -f ostler.yaml",
    ),
    (
        "stop",
        "# On a Ray head: go back to Ray's autoscaler
         ostler stop --ray ~/ray_bootstrap_config.yaml",
    ),
    (
        "status",
        "ostler status
         # The Ostler in a Kubernetes cluster
         ostler status --context prod
         # List every node
         ostler status -v
         ostler status --json | jq .providers",
    ),
    (
        "explain",
        "# Why is this pod pending, or who evicted it?
         ostler explain pod/shop/web-0 --context prod
         ostler explain node/ip-10-0-3-21.ec2.internal -n ostler
         # Why does this pool not grow?
         ostler explain pool:gpu",
    ),
    (
        "journal",
        "ostler journal --since 2h --subject pool:gpu
         ostler journal --subject pod/web-0 --context prod
         ostler journal -f",
    ),
    (
        "pause",
        "ostler pause -f ostler.yaml
         # Stop all evictions in a Kubernetes cluster
         ostler pause --only-disruption --context prod
         ostler pause train --api http://10.0.0.5:8270 --token-file admin-token",
    ),
    ("resume", "ostler resume --all -f ostler.yaml"),
    (
        "drain",
        "# Return once both nodes are gone
         ostler drain node-7 10.0.3.21 --wait -f ostler.yaml",
    ),
    ("protect", "ostler protect node-7 -f ostler.yaml"),
    ("unprotect", "ostler unprotect node-7 -f ostler.yaml"),
    ("cap", "ostler cap gpu 2 -f ostler.yaml"),
    ("uncap", "ostler uncap gpu -f ostler.yaml"),
    ("adopt", "ostler adopt -f ostler.yaml i-0a1b2c3d"),
    (
        "down",
        "ostler down -f ostler.yaml
         # In a script, without waiting for running work
         ostler down -f ostler.yaml --yes --now",
    ),
    (
        "sim",
        "ostler sim scenarios/
         # What would a shorter idle timeout save?
         ostler sim -f day.yaml --compare policy.idle_timeout=1min,policy.idle_timeout=10min",
    ),
    ("snapshot", "ostler snapshot --ray cluster.yaml > now.json"),
    (
        "plan",
        "ostler plan -f now.json
         ostler plan -f now.json --policy ray-exact --diff",
    ),
    (
        "replay",
        "ostler replay recordings/
         # What would other settings have cost?
         ostler replay recordings/ --with new.yaml",
    ),
    ("demo", "ostler demo --port 8080 --no-browser"),
    ("kuberay-autoscaler", "ostler kuberay-autoscaler --cluster-name train --cluster-namespace default"),
    (
        "completions",
        "ostler completions bash > ~/.local/share/bash-completion/completions/ostler
         ostler completions zsh > ~/.zfunc/_ostler
         ostler completions fish > ~/.config/fish/completions/ostler.fish",
    ),
    (
        "man",
        "ostler man status | man -l -
         ostler man --dir ~/.local/share/man/man1",
    ),
    ("version", "ostler version"),
];

/// Appends a subcommand's examples to its help.
pub(crate) fn add_examples(command: clap::Command) -> clap::Command {
    let Some((_, examples)) = EXAMPLES.iter().find(|(name, _)| *name == command.get_name()) else {
        return command;
    };
    let lines: String = examples.lines().map(|line| format!("\n  {}", line.trim_start())).collect();
    let header = HELP.get_header();
    command.after_help(format!("{header}Examples:{header:#}{lines}"))
}

#[cfg(test)]
mod tests {
    use super::EXAMPLES;
    use crate::args::command;

    #[test]
    fn every_command_has_examples_that_parse() {
        for subcommand in command().get_subcommands() {
            assert!(subcommand.get_after_help().is_some(), "add an example of `{subcommand}` to examples.rs");
        }
        let lines = EXAMPLES.iter().flat_map(|(_, examples)| examples.lines()).map(str::trim);
        for line in lines.filter(|line| !line.starts_with('#')) {
            let words = line.split(' ').take_while(|word| !["|", ">"].contains(word));
            command().try_get_matches_from(words).unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }
}
