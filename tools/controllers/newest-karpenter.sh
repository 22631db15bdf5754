#!/bin/sh
# Builds the newest supported core of Karpenter with its simulated cloud (kwok). build.sh cannot, because it must use the
# core that Karpenter's provider for AWS needs. Prints a directory outside of the clone, with the program `karpenter` and
# the folder `karpenter-crds`. Does nothing if it is there.
#
#   tools/controllers/newest-karpenter.sh [--where]        --where: only print the place, built or not
set -eu
cd "$(dirname "$0")"

version=$(sed -n 's/^newest=//p' karpenter-crds.sh)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ostler
place=$cache/karpenter-$version-$(sha256sum <go.mod | cut -c1-12)
printf '%s\n' "$place"
if [ "${1-}" = --where ] || [ -d "$place" ]; then exit 0; fi

command -v go >/dev/null || { echo "newest-karpenter: go not found: install Go 1.27 or newer" >&2; exit 1; }
# shellcheck source=/dev/null
. ../go-toolchain.sh
crds=$(./karpenter-crds.sh)
# One at a time, also when two makes run at once.
exec 9>"$cache/newest-karpenter.lock"
flock 9
if [ -d "$place" ]; then exit 0; fi

rm -rf "$place.part"
mkdir -p "$place.part/module"
cp -r "$crds/newest" "$place.part/karpenter-crds"
# With this folder's versions of all libraries, only Karpenter itself has to be compiled.
cp go.mod go.sum "$place.part/module"
cd "$place.part/module"
echo "newest-karpenter: compiling Karpenter $version …" >&2
go get "sigs.k8s.io/karpenter/kwok@$version" >&2
go build -trimpath -ldflags "-s -w" -o ../karpenter sigs.k8s.io/karpenter/kwok >&2
cd "$cache"
rm -r "$place.part/module"
mv "$place.part" "$place"
