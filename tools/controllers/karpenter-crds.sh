#!/bin/sh
# Downloads the CRDs of the oldest and the newest supported Karpenter, and compiles nothing. Prints a directory outside of
# the clone, with the folders `oldest` and `newest`. Does nothing if it is there.
#
#   tools/controllers/karpenter-crds.sh [--where]        --where: only print the place, filled or not
set -eu
cd "$(dirname "$0")"

oldest=v1.0.8
newest=v1.16.0
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ostler
place=$cache/karpenter-crds-$oldest-$newest
printf '%s\n' "$place"
if [ "${1-}" = --where ] || [ -d "$place" ]; then exit 0; fi

command -v go >/dev/null || { echo "karpenter-crds: go not found: install Go 1.27 or newer" >&2; exit 1; }
# shellcheck source=/dev/null
. ../go-toolchain.sh
mkdir -p "$cache"
# One at a time, also when two makes run at once.
exec 9>"$cache/karpenter-crds.lock"
flock 9
if [ -d "$place" ]; then exit 0; fi

rm -rf "$place.part"
mkdir "$place.part"
# Inside this folder's module, Go would add both versions to go.sum.
cd "$place.part"

# download FOLDER VERSION
download() {
    go mod download "sigs.k8s.io/karpenter@$2" >&2
    source=$(go env GOMODCACHE)/sigs.k8s.io/karpenter@$2
    mkdir "$1"
    cp "$source"/pkg/apis/crds/*.yaml "$source"/kwok/apis/crds/*.yaml "$1"
}
download oldest "$oldest"
download newest "$newest"
chmod -R u+w "$place.part"
mv "$place.part" "$place"
