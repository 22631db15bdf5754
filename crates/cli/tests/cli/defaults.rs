//! Commands without options, and hints for users who type the spellings of Karpenter and kubectl.

use crate::harness::TestEnv;

const POOL: &str = "provider: trial, max: 5, resources: {cpu: 4, memory: 16Gi}";

fn write_configuration(test_env: &TestEnv, pool: &str, workload: &str, more: &str) {
    let text = format!(
        "workloads:\n  prod: {{kind: kubernetes, {workload} pools: {{general: {{{pool} {POOL}}}}}}}\n\
         providers: {{trial: {{type: kwok}}}}\n{more}"
    );
    std::fs::write(test_env.path().join("ostler.yaml"), text).expect("a file");
}

/// Without the variable that holds the address of the served API.
fn untold(test_env: &TestEnv, arguments: &str) -> String {
    test_env.shown(&test_env.command(arguments).env_remove("OSTLER_API").output().expect("it runs"))
}

#[test]
fn commands_that_only_read_use_the_file_in_this_directory() {
    let test_env = TestEnv::serving(Some("s3cret"));
    assert!(untold(&test_env, "check").contains("cannot read ostler.yaml"));

    std::fs::write(test_env.path().join("token"), "s3cret").expect("a file");
    let api = format!("api: {{listen: '{}', token_file: token}}", test_env.api().replace("http://", ""));
    write_configuration(&test_env, "", "", &api);
    for command in ["check", "offerings", "status", "status -f ostler.yaml", "explain pool cpu", "journal"] {
        let said = untold(&test_env, command);
        assert!(
            said.contains("--- exit 0") || command == "offerings" && !said.contains("error"),
            "{command}: {said}"
        );
    }
    for command in ["run", "down --yes", "check --live --launch", "check --ray"] {
        assert!(untold(&test_env, command).contains("--- exit 2"), "{command}");
    }
}

#[test]
fn a_budgets_schedule_is_checked() {
    let test_env = TestEnv::new();
    for (budget, expected) in [
        ("schedule: '0 0 20 dec *', lasts: 336h", "--- exit 0"),
        ("schedule: '0 0 30 2 *', lasts: 1h", "never fires"),
        ("schedule: '0 0 32 2 *', lasts: 1h", "0 9 * * mon-fri"),
        ("schedule: '@daily'", "but `lasts` is not"),
        ("schedule: '@daily', days: [mon]", "but so is `schedule`"),
        ("schedule: '@yearly', lasts: 9000h", "longer than a year"),
    ] {
        write_configuration(
            &test_env,
            "",
            &format!("scale_down: {{budgets: {{b: {{nodes: 0, {budget}}}}}}},"),
            "",
        );
        let said = untold(&test_env, "check");
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn the_spellings_of_karpenter_get_a_hint() {
    let test_env = TestEnv::new();
    for (pool, workload, hint) in [
        ("disruption: {consolidateAfter: 1m},", "", "is `scale_down`"),
        ("", "scale_down: {consolidateAfter: 1m},", "is a pool's `scale_down.consolidate_after`"),
        ("expireAfter: 720h,", "", "`max_age`"),
        ("taints: [{key: gpu, value: 'yes', effect: NoExecute}],", "", "write `gpu=yes:NoExecute`"),
        ("startup_taints: [{key: cilium, effect: NoSchedule}],", "", "write `cilium:NoSchedule`"),
        ("", "scale_down: {min_saving: 15%},", "write `15`"),
        ("", "scale_down: {budgets: {night: {nodes: 0, duration: 8h}}},", "is `lasts`"),
    ] {
        write_configuration(&test_env, pool, workload, "");
        let said = untold(&test_env, "check");
        assert!(said.contains(hint) && said.contains("--- exit 1"), "{said}");
    }

    let node_pool = "{apiVersion: karpenter.sh/v1, kind: NodePool, metadata: {name: default}}";
    std::fs::write(test_env.path().join("pool.yaml"), node_pool).expect("a file");
    assert!(untold(&test_env, "check pool.yaml").contains("ostler init --from-karpenter"));
}

#[test]
fn the_help_names_every_command() {
    let test_env = TestEnv::new();
    let help = untold(&test_env, "--help");
    let reference = std::fs::read_to_string("../../docs/reference/cli.md").expect("the reference");
    let commands = reference.lines().filter_map(|line| line.strip_prefix("## `ostler ")?.strip_suffix('`'));

    let words: Vec<&str> = help.split([' ', ',', '\n']).collect();
    assert!(commands.inspect(|command| assert!(words.contains(command), "{command}")).count() >= 30);
}
