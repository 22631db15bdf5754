//! The commands of the Ray guide for one machine, as they are written.

use ostler_e2e::{alone, ostler_binary};
use ostler_testkit::project;
use ostler_testkit::ray::{NEWEST, environment};
use std::process::Command;

#[test]
fn the_guide_starts_a_cluster_runs_a_task_and_cleans_up() {
    let _alone = alone();
    let guide = std::fs::read_to_string(project("docs/guides/ray.md")).expect("the guide");
    let blocks = guide.split("```sh\n").skip(1).filter_map(|rest| rest.split("\n```").next());
    let mut blocks = blocks.skip_while(|block| !block.contains("examples/ray-local.yaml"));
    let (first, second) = (blocks.next().expect("the start"), blocks.next().expect("the other terminal"));

    // The commands use fixed ports and directories, and leave the head running.
    let script = format!(
        "python tools/suite/loopback.py\nmkdir -p /tmp/ray\nmount -t tmpfs tmpfs /tmp/ray\n\
         {first} &\nuntil ostler status >/dev/null 2>&1; do kill -0 $!; sleep 0.2; done\n{second}\nwait $!"
    );
    let home = tempfile::Builder::new().prefix("o").tempdir_in("/tmp").expect("a directory");
    let ostler = ostler_binary().parent().expect("a directory").display();
    let path = format!("{ostler}:{}/bin:/usr/bin:/bin:/usr/sbin:/sbin", environment(NEWEST).display());

    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    command
        .args(["bash", "-c", "timeout 300 bash -ec \"$0\" 2>&1; exit $?", &script])
        .current_dir(project("."));
    command.env_clear().env("PATH", path).env("HOME", home.path()).env("RAY_TMPDIR", home.path());

    let output = command.output().expect("unshare is there");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && said.contains("\nhello\n"),
        "{said}{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
