#!/bin/bash
# Builds the kernel and the root disk of a node, and installs a control plane beside them. Does nothing if they are
# up to date.
#
#   tools/trial-nodes/build.sh DIRECTORY
set -euo pipefail

here=$(dirname "$(realpath "$0")")
kubernetes=1.34.3

fail() {
    echo "trial-nodes: $*" >&2
    exit 1
}

check_host() {
    [ "$(id -u)" = 0 ] || fail "run this as root, because it creates network devices"
    [ "$(uname -m)" = x86_64 ] || fail "the nodes can be built only on an x86-64 host"
    for program in qemu-system-x86_64 qemu-img mmdebstrap mkfs.ext4 ip strip micromamba; do
        command -v "$program" >/dev/null ||
            fail "$program not found: install micromamba, and Debian's qemu-system-x86, qemu-utils, mmdebstrap, e2fsprogs, iproute2 and binutils"
    done
}

unpack_debian() {
    mmdebstrap --quiet --variant=extract \
        --include=busybox-static,containerd,containernetworking-plugins,iptables,kmod,mount bookworm root
    rm -rf root/etc/apt root/usr/share/{doc,man,locale}

    apt-get download -qq "$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends/ {print $2}')"
    dpkg-deb --fsys-tarfile linux-image-*.deb | tar -x --keep-directory-symlink -C root
    mv root/boot/vmlinuz-* vmlinuz
    chroot root /sbin/depmod "$(ls root/lib/modules)"
}

# The nodes have no registry. One image serves as the sandbox of every pod, and as the apps.
pack_busybox() {
    mkdir -p image/bin
    cp root/bin/busybox image/bin/
    for name in sh sleep httpd; do ln -s busybox "image/bin/$name"; done
    tar -cf image/layer.tar -C image bin

    cat >image/config.json <<END
{"architecture": "amd64", "os": "linux", "config": {"Env": ["PATH=/bin"], "Cmd": ["sleep", "1d"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <image/layer.tar | cut -c-64)"]}}
END
    echo '[{"Config": "config.json", "RepoTags": ["localhost/busybox:1"], "Layers": ["layer.tar"]}]' >image/manifest.json
    tar -cf root/etc/node/busybox.tar -C image manifest.json config.json layer.tar
}

configure_node() {
    mkdir -p root/{proc,sys,dev,run,tmp,busybox,var/log,usr/local/bin,etc/{node,cni/net.d,containerd,kubernetes}}
    for name in $(root/bin/busybox --list); do ln -s /bin/busybox "root/busybox/$name"; done
    for name in ip{,6}tables{,-save,-restore}; do ln -sf xtables-legacy-multi "root/usr/sbin/$name"; done
    ln -sf busybox root/bin/sh
    ln -sfn /run root/var/run
    install "$here/init.sh" root/init
    install kube/bin/{kubelet,kube-proxy} root/usr/local/bin/

    echo 'root:x:0:0::/:/bin/sh' >root/etc/passwd
    echo '127.0.0.1 localhost' >root/etc/hosts
    : >root/etc/resolv.conf
    cat >root/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/busybox:1"
disable_apparmor = true
cni = {bin_dir = "/usr/lib/cni"}
END
    cat >root/etc/node/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: /etc/node/ca.crt}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.96.0.10]
kubeReserved: {cpu: 100m, memory: 100Mi}
makeIPTablesUtilChains: false
END
}

check_host
mkdir -p "$1"
cd "$1"
stamp=$(cat "$here/build.sh" "$here/init.sh" | sha256sum)
if [ "$(cat stamp 2>/dev/null)" = "$stamp" ]; then exit; fi

rm -rf stamp kube root root.img image linux-image-*.deb
micromamba create -y -q -p "$PWD/kube" -c conda-forge kubernetes-{node,server,client}="$kubernetes" etcd
unpack_debian
configure_node
pack_busybox
mkfs.ext4 -q -E lazy_itable_init=0 -d root root.img 4G

rm -r root image linux-image-*.deb
echo "$stamp" >stamp
