//! The command lines with which KubeRay starts the autoscaler.

use std::process::Command;

/// Up to KubeRay 1.6 the command is fixed. Later ones take it from the RayCluster, as `docs/guides/kuberay.md` shows.
#[test]
fn ostler_understands_kuberay() {
    let page = include_str!("../../../../docs/guides/kuberay.md");
    let words = |key: &str| {
        let line = page.lines().find_map(|line| line.trim().strip_prefix(key));
        let list = line
            .and_then(|line| line.trim().strip_prefix('[')?.strip_suffix(']'))
            .expect("a list in the manifest");
        list.split(", ").map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(words("command:"), ["ostler"]);
    let fixed = "kuberay-autoscaler --cluster-name demo --cluster-namespace default";
    for arguments in [words("args:"), fixed.split(' ').map(str::to_owned).collect()] {
        let output = Command::new(env!("CARGO_BIN_EXE_ostler"))
            .args(&arguments)
            .env_clear()
            .envs([
                ("RAY_CLUSTER_NAME", "demo"),
                ("RAY_CLUSTER_NAMESPACE", "default"),
                ("KUBECONFIG", "/nowhere"),
            ])
            .env("OSTLER_KUBERAY_CHILD", "1") // without the parent that would start it again
            .output()
            .expect("it runs");
        let text = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(3), "{arguments:?}: {text}");
        assert!(text.contains("cannot connect to Kubernetes"), "{arguments:?}: {text}");
    }
}
