#!/bin/bash
# A cluster of `ray up` with Ray's own autoscaler, on four hosts. It runs in namespaces of its own, since `ray down` stops every Ray that it
# sees. Expects `ray`, `ostler` and `sshd` on the path, and an empty directory to be in, which is first on the path.
set -eu
ip link set lo up
here=$PWD
export PYTHONPATH="$here" PYTHONDONTWRITEBYTECODE=1 RAY_USAGE_STATS_ENABLED=0 RAY_TMPDIR="$here"

ssh-keygen -q -t ed25519 -N "" -f key
# To ssh, the `~` in the path of Ray's key is the user's real home, and not that of the head.
printf '#!/bin/sh\nexec %s -i %s "$@"\n' "$(command -v ssh)" "$here/key" >ssh
chmod +x ssh
for host in 1 2 3 4; do
    mkdir "$host"
    cat >"$host/sshd_config" <<END
ListenAddress 127.0.1.$host
HostKey $here/key
AuthorizedKeysFile $here/key.pub
PidFile none
StrictModes no
UsePAM no
PasswordAuthentication no
KbdInteractiveAuthentication no
MaxSessions 100
SetEnv HOME=$here/$host PATH=$PATH PYTHONPATH=$here RAY_USAGE_STATS_ENABLED=0 RAY_TMPDIR=$here
END
    echo "export PATH=$PATH AUTOSCALER_UPDATE_INTERVAL_S=1 AUTOSCALER_MAX_LAUNCH_BATCH=1" >"$host/.bashrc"
    "$(command -v sshd)" -D -e -f "$here/$host/sshd_config" 2>"$host/sshd.log" &
done
mkdir laptop
export HOME="$here/laptop"

ray="--node-ip-address=127.0.0.1 --object-store-memory=80000000 --min-worker-port=0 --max-worker-port=0"
cat >cluster.yaml <<END
cluster_name: switch-${here##*/}
max_workers: 3
upscaling_speed: 10
idle_timeout_minutes: 0.1
provider:
  type: external
  module: nodes.Nodes
  hosts: [127.0.1.1, 127.0.1.2, 127.0.1.3, 127.0.1.4]
  file: $here/nodes.json
auth: {ssh_user: $(id -un), ssh_private_key: $here/key}
head_node_type: head
available_node_types:
  head: {resources: {CPU: 0}, node_config: {}}
  worker: {resources: {CPU: 1}, node_config: {}, max_workers: 3}
file_mounts: {}
cluster_synced_files: []
initialization_commands: []
setup_commands: []
head_setup_commands: []
worker_setup_commands: []
head_start_ray_commands:
  - ray start --head --port=6380 --include-dashboard=false $ray --autoscaling-config=~/ray_bootstrap_config.yaml
worker_start_ray_commands:
  - PYTHONPATH=$MINIMAL_RAY ray start --address=127.0.0.1:6380 $ray --temp-dir=\$HOME
END

ray up --yes --no-config-cache cluster.yaml
python "$(dirname "$0")/switch.py"
