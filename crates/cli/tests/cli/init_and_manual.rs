//! `init` with a starter configuration, `completions`, `man` and `version`.

use crate::harness::TestEnv;
use expect_test::expect;

#[test]
fn every_starter_is_valid_without_a_warning() {
    for kind in ["kubernetes", "ray", "polars"] {
        let test_env = TestEnv::new();
        test_env.check(
            &format!("init {kind} -f ostler.yaml"),
            expect![[r#"
            --- stderr
            Created ostler.yaml. Adapt it, then:
              ostler check -f ostler.yaml --live
              ostler run -f ostler.yaml
            --- exit 0
        "#]],
        );
        test_env.check(
            "check -f ostler.yaml",
            expect![[r#"
            ostler.yaml is valid
            --- exit 0
        "#]],
        );
        let printed = test_env.command(&format!("init {kind}")).output().unwrap().stdout;
        assert_eq!(printed, std::fs::read(test_env.path().join("ostler.yaml")).unwrap());
    }
}

#[test]
fn init_overwrites_nothing_and_alone_names_the_choices() {
    let test_env = TestEnv::new();
    std::fs::write(test_env.path().join("ostler.yaml"), "mine").unwrap();
    test_env.check(
        "init ray -f ostler.yaml",
        expect![[r#"
        --- stderr
        error: cannot write ostler.yaml: File exists (os error 17) [OSTLER-U009]
        --- exit 3
    "#]],
    );
    assert_eq!(std::fs::read_to_string(test_env.path().join("ostler.yaml")).unwrap(), "mine");
    let said = test_env.shown(&test_env.command("init").output().unwrap());
    for choice in ["kubernetes", "ray", "polars", "--from-karpenter", "--from-cluster-api", "exit 2"] {
        assert!(said.contains(choice), "{choice}: {said}");
    }
}

#[test]
fn bash_completes_commands_and_flags() {
    let test_env = TestEnv::new();
    std::fs::write(
        test_env.path().join("script"),
        test_env.command("completions bash").output().unwrap().stdout,
    )
    .unwrap();
    let ask = r#". ./script
        COMP_WORDS=(ostler un) COMP_CWORD=1; _ostler ostler un ostler; echo "${COMPREPLY[@]}"
        COMP_WORDS=(ostler drain --w) COMP_CWORD=2; _ostler ostler --w drain; echo "${COMPREPLY[@]}""#;
    let output =
        std::process::Command::new("bash").args(["-c", ask]).current_dir(test_env.path()).output().unwrap();
    expect![[r#"
        unprotect uncap
        --wait --workload
        --- exit 0
    "#]]
    .assert_eq(&test_env.shown(&output));
    for shell in ["zsh", "fish"] {
        assert!(
            test_env
                .shown(&test_env.command(&format!("completions {shell}")).output().unwrap())
                .contains("unprotect")
        );
    }
}

#[test]
fn man_pages_and_version() {
    let test_env = TestEnv::new();
    test_env.check("man uncap", expect![[r#"
        .ie \n(.g .ds Aq \(aq
        .el .ds Aq '
        .TH ostler-uncap 1  "Ostler 0.7.0" 
        .SH NAME
        ostler\-uncap \- Restore the configured maximum of a pool
        .SH SYNOPSIS
        \fBostler uncap\fR [\fB\-\-workload\fR] [\fB\-f\fR|\fB\-\-file\fR] [\fB\-\-api\fR] [\fB\-\-token\-file\fR] [\fB\-\-context\fR] [\fB\-n\fR|\fB\-\-namespace\fR] [\fB\-\-release\fR] [\fB\-\-kubeconfig\fR] [\fB\-o\fR|\fB\-\-format\fR] [\fB\-\-json\fR] [\fB\-h\fR|\fB\-\-help\fR] <\fIPOOL\fR> 
        .SH DESCRIPTION
        Restore the configured maximum of a pool
        .SH OPTIONS
        .TP
        \fB\-\-workload\fR \fI<NAME>\fR
        Search this workload only
        .TP
        \fB\-f\fR, \fB\-\-file\fR \fI<OSTLER.YAML>\fR
        The configuration that Ostler runs with, for the address of the API and the admin token
        .TP
        \fB\-\-api\fR \fI<URL>\fR [default: http://127.0.0.1:8270]
        Address of the API
        .TP
        \fB\-\-token\-file\fR \fI<PATH>\fR
        File with the admin token (`api.admin_token_file`)
        .TP
        \fB\-\-context\fR \fI<NAME>\fR
        Use the Ostler in the cluster of this kubeconfig context
        .TP
        \fB\-n\fR, \fB\-\-namespace\fR \fI<NAME>\fR
        Use the Ostler that runs in this Kubernetes namespace
        .TP
        \fB\-\-release\fR \fI<NAME>\fR
        The Helm release, if there are several
        .TP
        \fB\-\-kubeconfig\fR \fI<PATH>\fR
        The kubeconfig [default: as for kubectl]
        .TP
        \fB\-o\fR, \fB\-\-format\fR \fI<FORMAT>\fR [default: text]
        Output format
        .br

        .br
        \fIPossible values:\fR
        .RS 14
        .IP \(bu 2
        text: For people; may change between versions
        .IP \(bu 2
        json: For programs; stable
        .RE
        .TP
        \fB\-\-json\fR
        The same as \-\-format json
        .TP
        \fB\-h\fR, \fB\-\-help\fR
        Print help (see a summary with \*(Aq\-h\*(Aq)
        .TP
        <\fIPOOL\fR>
        The pool or node type
        .SH EXAMPLES
        .nf
          ostler uncap gpu \-f ostler.yaml
        --- exit 0
    "#]]);
    test_env.check(
        "man stats",
        expect![[r#"
        --- stderr
        error: there is no command `stats` [OSTLER-U000]
        --- exit 2
    "#]],
    );
    test_env.check(
        "man --dir man1",
        expect![[r#"
        --- exit 0
    "#]],
    );
    assert!(
        ["ostler.1", "ostler-status.1"].iter().all(|page| test_env.path().join("man1").join(page).exists())
    );
    test_env.check(
        "version",
        expect![[r#"
        ostler 0.7.0
        --- exit 0
    "#]],
    );
}
