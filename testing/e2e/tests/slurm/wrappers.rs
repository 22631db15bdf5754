//! Scripts in front of Slurm's commands, for what the lab cannot show: a newer version, a second cluster, a user without rights, and a
//! site's own messages. The file `disturbance` beside `slurm.conf` turns the last two on.

use std::fs;
use std::os::unix::fs::PermissionsExt;

const WRAPPED: &str = "OSTLER_TEST_WRAPPED";

const SCRIPT: &str = r#"#!/bin/sh
name=${0##*/} lab=${SLURM_CONF%/*}
PATH=${PATH#*:}
disturbance=$(cat "$lab/disturbance" 2>/dev/null)
if [ "$disturbance" = Noise ]; then echo "Maintenance on Monday"; fi
case "$name $disturbance $* " in
"scancel DeniedTermination "*) echo "scancel: error: Kill job error on job id $1: Access/permission denied" >&2; exit 210 ;;
sbatch*" --clusters=other "*) echo "1;other" ;;
scancel*" --clusters=other "*) echo "$*" >"$lab/cancelled" ;;
# Since Slurm 23.02, the JSON has the jobs of hidden partitions only with `--all`.
squeue*" --all "*) exec squeue "$@" ;;
squeue*" --json "*)
    squeue "$@" | python3 -c 'import json, sys
print(json.dumps({"jobs": [job for job in json.load(sys.stdin)["jobs"] if job["partition"] != "hidden"]}))' ;;
*) exec "$name" "$@" ;;
esac
"#;

/// Runs the calling test again, with the scripts first on its path. False if this is that second run.
pub(crate) fn rerun() -> bool {
    if std::env::var_os(WRAPPED).is_some() {
        return false;
    }
    let dir = tempfile::tempdir().expect("a directory");
    for name in ["sbatch", "scancel", "squeue"] {
        fs::write(dir.path().join(name), SCRIPT).expect("a script");
        fs::set_permissions(dir.path().join(name), PermissionsExt::from_mode(0o755))
            .expect("it is executable");
    }
    let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").expect("there is a path"));
    let mut again = crate::this_test_again();
    again.env("PATH", path).env(WRAPPED, "1");
    assert!(again.status().expect("it starts").success());
    true
}
