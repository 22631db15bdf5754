# A cluster from `ray up` to `ray down`, with Ostler in the place of Ray's autoscaler. It runs in namespaces of its own, since `ray down`
# stops every Ray that it sees. Expects `ray`, `ostler` and `sshd` on the path, and an empty directory to be in.
set -eu
ip link set lo up
here=$PWD
export PYTHONPATH="$here" PYTHONDONTWRITEBYTECODE=1 RAY_USAGE_STATS_ENABLED=0

# The second `ray up` starts three nodes at once, and a raylet waits only 15 seconds for its agent.
# So the hosts get the minimal Ray, whose directory is in MINIMAL_RAY.
ssh-keygen -q -t ed25519 -N "" -f key
cp key.pub authorized_keys
for host in 1 2 3; do
    mkdir "$host"
    ssh-keygen -q -t ed25519 -N "" -f "$host/host_key"
    cat >"$host/sshd_config" <<END
Port 2200$host
ListenAddress 127.0.0.1
HostKey $here/$host/host_key
AuthorizedKeysFile $here/authorized_keys
PidFile none
StrictModes no
UsePAM no
MaxSessions 100
SetEnv HOME=$here/$host PATH=$PATH PYTHONPATH=$here:$MINIMAL_RAY RAY_USAGE_STATS_ENABLED=0
END
    echo "export PATH=$PATH" >"$host/.bashrc"
    sshd -D -e -f "$here/$host/sshd_config" 2>"$host/sshd.log" &
done
mkdir laptop
export HOME="$here/laptop"

ray="--node-ip-address=127.0.0.1 --object-store-memory=80000000"
cat >cluster.yaml <<END
cluster_name: up
max_workers: 2
provider:
  type: external
  module: nodes.Nodes
  hosts: ["127.0.0.1:22001", "127.0.0.1:22002", "127.0.0.1:22003"]
  file: $here/nodes.json
auth:
  ssh_user: $(id -un)
  ssh_private_key: $here/key
  ssh_proxy_command: bash -c 'exec 3<>/dev/tcp/127.0.0.1/22001; cat <&3 & cat >&3'
head_node_type: head
available_node_types:
  head: {resources: {CPU: 0}, node_config: {}}
  worker: {resources: {CPU: 1}, node_config: {}, max_workers: 2}
file_mounts: {}
cluster_synced_files: []
initialization_commands: []
setup_commands: []
head_setup_commands: []
worker_setup_commands: []
head_start_ray_commands:
  - ray stop --force
  - ray start --head --port=6379 --num-cpus=0 --include-dashboard=false $ray --autoscaling-config=~/ray_bootstrap_config.yaml
worker_start_ray_commands:
  - ray start --address=\$RAY_HEAD_IP:6379 $ray --temp-dir=$here/\$OSTLER_INSTANCE_ID
END

# The section is the one that Ostler prints.
grep -v -e ^head_start_ray_commands -e --autoscaling-config -e 'ray stop' cluster.yaml >changed.yaml
ostler check --ray cluster.yaml | sed -n '/^head_start_ray_commands/,/^$/p' >>changed.yaml
ostler check --ray changed.yaml

cat >work.py <<END
import os, ray
ray.init(address="127.0.0.1:6379", logging_level="ERROR")
@ray.remote(num_cpus=1)
class Work:
    def where(self):
        return os.environ["RAY_CLOUD_INSTANCE_ID"]
actors = [Work.remote() for _ in range(2)]
print(len(set(ray.get([actor.where.remote() for actor in actors]))), "workers worked")
END
ray up --yes --no-config-cache changed.yaml
ray exec changed.yaml "python $here/work.py"
machines() { python -c 'import json; print(*sorted(json.load(open("nodes.json"))))'; }
before=$(machines)
ray up --yes --no-config-cache changed.yaml
ray exec changed.yaml "python $here/work.py"
[ "$(machines)" = "$before" ] && echo "the second ray up has kept the machines"
ray exec changed.yaml "ostler down --yes --ray ~/ray_bootstrap_config.yaml"
ray down --yes changed.yaml
echo "nodes that are left: $(cat nodes.json)"
