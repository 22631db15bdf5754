#!/bin/sh
# Process 1 of a node. The second disk is a tar archive with the files that machines.py has written for this machine.
export PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/busybox

keep_running() {
    while :; do
        "$@" 2>&1 | grep -v -e '^I[0-9]' -e level=info
        sleep 2
    done &
}

mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mkdir -p /dev/pts /dev/shm
mount -t devpts pts /dev/pts
mount -t tmpfs run /run
mount -t cgroup2 cgroup /sys/fs/cgroup
mount --make-rshared /

modprobe -a virtio_pci virtio_net virtio_blk overlay br_netfilter veth nf_conntrack
tar -xf /dev/vda -C /etc/node
# shellcheck source=/dev/null
. /etc/node/variables
hostname "$NAME"
echo "$NAME" | md5sum | cut -c-32 >/etc/machine-id

ip link set lo up
ip link set eth0 up
ip address add "10.77.0.$NUMBER/24" dev eth0
ip route add default via 10.77.0.1
for other in $PEERS; do echo "10.244.$other.0/24 via 10.77.0.$other"; done | xargs -n 3 ip route add
sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0
cat >/etc/cni/net.d/bridge.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "isDefaultGateway": true,
 "ipam": {"type": "host-local", "dataDir": "/run/ipam", "subnet": "10.244.$NUMBER.0/24"}}]}
END

# The trial sends commands through the second serial port.
while read -r line; do sh -c "$line"; done </dev/ttyS1 &

# With one emulated core, the daemons would starve the pods.
mkdir /sys/fs/cgroup/daemons
echo +cpu >/sys/fs/cgroup/cgroup.subtree_control
echo 20 >/sys/fs/cgroup/daemons/cpu.weight
echo $$ >/sys/fs/cgroup/daemons/cgroup.procs

keep_running containerd
for image in /etc/node/*.tar; do
    until ctr --namespace k8s.io images import "$image"; do sleep 1; done
done
# A reset must not lose the unpacked images.
sync

keep_running kubelet --config=/etc/node/kubelet.yaml --bootstrap-kubeconfig=/etc/node/bootstrap.conf \
    --kubeconfig=/etc/kubernetes/kubelet.conf --housekeeping-interval=60s --node-ip="10.77.0.$NUMBER" \
    --provider-id="$NAME" --node-labels="$LABELS" ${TAINTS:+--register-with-taints="$TAINTS"}
if [ -e /etc/node/proxy.conf ]; then
    keep_running kube-proxy --kubeconfig=/etc/node/proxy.conf --cluster-cidr=10.244.0.0/16 --conntrack-max-per-core=0
fi
while :; do wait; done
