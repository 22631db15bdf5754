//! An upgrade must not outdate any node. Ostler compares the launch hash that a machine was launched with to that of its
//! offering, so an unchanged configuration has to keep its hashes.
//!
//! Each `NAME.yaml` in `data/released/launch-hashes` has a `NAME.txt` with the hashes that release 0.6.0 computes. If a test
//! here fails, fix the code. `UPDATE_EXPECT` does not rewrite these files.

use crate::harness::TestEnv;
use ostler_config::{Loaded, Overrides};
use ostler_testkit::project;
use std::collections::BTreeSet;
use std::path::Path;

#[test]
fn pools_of_kubernetes_keep_their_launch_hashes() {
    assert_released_hashes("kubernetes", &load(&read("kubernetes.yaml")));
}

#[test]
fn pools_of_ray_and_polars_keep_their_launch_hashes() {
    assert_released_hashes("workers", &load(&read("workers.yaml")));
}

#[test]
fn ray_cluster_files_keep_their_launch_hashes() {
    for name in ["ray-aws", "ray-hosts", "ray-process"] {
        let text = read(&format!("{name}.yaml"));
        let loaded = ostler_config::load_ray(&text, Path::new("cluster.yaml"), &|_| None, &check_only());
        assert_released_hashes(name, &loaded.expect("a valid cluster file"));
    }
}

#[test]
fn a_ray_cluster_of_kuberay_keeps_its_launch_hashes() {
    let text = read("kuberay.yaml");
    let clusters = ostler_config::load_kuberay_manifests(&text, Path::new("cluster.yaml"), &check_only());
    let clusters = clusters.expect("a manifest").expect("a valid RayCluster");
    assert_released_hashes("kuberay", &clusters[0]);
}

/// Users convert again after an upgrade, and expect to keep the nodes of pools that have not changed.
#[test]
fn converted_manifests_keep_their_launch_hashes() {
    let test_env = TestEnv::new();
    for name in ["karpenter", "cluster-api"] {
        std::fs::write(test_env.path().join("manifests.yaml"), read(&format!("{name}.yaml")))
            .expect("a copy");
        let output =
            test_env.command(&format!("init --from-{name} -f manifests.yaml")).output().expect("it runs");
        assert!(output.status.success(), "{}", test_env.shown(&output));

        assert_released_hashes(name, &load(&String::from_utf8_lossy(&output.stdout)));
    }
}

/// Compares the line `WORKLOAD OFFERING HASH` of each offering with those in `NAME.txt`.
fn assert_released_hashes(name: &str, loaded: &Loaded) {
    let mut current = BTreeSet::new();
    for workload in &loaded.configuration.workloads {
        for offering in workload.all_offerings() {
            current.insert(format!("{} {} {:?}", workload.id, offering.id, offering.launch_hash));
        }
    }

    let released: BTreeSet<String> = read(&format!("{name}.txt")).lines().map(str::to_owned).collect();
    let lost: Vec<_> = released.difference(&current).collect();
    let new: Vec<_> = current.difference(&released).collect();
    assert!(
        lost.is_empty() && new.is_empty(),
        "{name}.yaml: the release has {lost:#?}, but this build has {new:#?}"
    );
}

fn load(text: &str) -> Loaded {
    let no_file = |path: &Path| Err(format!("{} is not part of the test", path.display()));
    ostler_config::load(text, Path::new("ostler.yaml"), &|_| None, &no_file, &check_only())
        .expect("a valid configuration")
}

fn check_only() -> Overrides {
    Overrides { check_only: true, ..Overrides::default() }
}

fn read(name: &str) -> String {
    let path = project(&format!("crates/cli/tests/data/released/launch-hashes/{name}"));
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
}
