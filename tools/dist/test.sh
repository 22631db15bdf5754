#!/bin/sh
# Installs the wheel, the tarball and the image where nothing else is, and runs the command of each.
#
#   tools/dist/test.sh DIRECTORY
set -eu

dir=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

"${PYTHON:-python3}" -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet --disable-pip-version-check --no-index "$dir"/*.whl
mkdir "$work/tarball"
tar -C "$work/tarball" --strip-components=1 -xzf "$dir"/*.tar.gz

# KubeRay up to 1.6 starts the autoscaler like this.
tools/dist/unpack-image.py "$dir"/*-image.tar "$work/image"
unshare --map-root-user "$(command -v chroot)" "$work/image" /bin/bash -c -- 'PATH=/usr/local/bin; ray kuberay-autoscaler --help' >/dev/null
"${PYTHON:-python3}" tools/dist/test_https.py "$work/image"

# The image has a shell for commands, and is loaded under the name that the manifests run.
unshare --map-root-user "$(command -v chroot)" "$work/image" /bin/sh -c '/usr/local/bin/ostler --version'
image=$(sed -n 's/^ *image: //p' deploy/ostler.yaml)
tar -xOf "$dir"/*-image.tar index.json | grep -qF "/$image\""

# The packaged chart runs that image too.
helm=${XDG_CACHE_HOME:-$HOME/.cache}/ostler/helm-env/bin/helm
"$helm" template ostler "$dir"/*.tgz --kube-version 1.34.0 | grep -qE "image: \"?$image\"?$"

(cd "$dir" && [ "$(sha256sum --check SHA256SUMS | grep -c ': OK$')" = 4 ])
for licenses in "$work/tarball" "$work/image/usr/share/doc/ostler" "$work"/venv/lib/*/site-packages/ostler*/licenses; do
    grep -q '^tokio ' "$licenses/LICENSE-THIRD-PARTY"
done
grep -q 'Free Software Foundation' "$work/image/usr/share/doc/libgcc-s1/copyright"

for bin in "$work/venv/bin" "$work/tarball"; do
    ostler() { env -i PATH="$bin" HOME="$work" ostler "$@"; }
    ostler --version
    ostler check examples/ostler.yaml
    ostler check --ray examples/ray-local.yaml
done
