#!/bin/sh
# Collects the packages of both architectures in DIRECTORY/release, with one list of checksums.
#
#   tools/dist/collect.sh DIRECTORY        it has the results of `make dist` in amd64/ and arm64/
set -eu

dir=${1:?usage: tools/dist/collect.sh DIRECTORY}
release=$dir/release

for architecture in amd64 arm64; do
    if [ ! -f "$dir/$architecture/SHA256SUMS" ]; then
        echo "$dir/$architecture has no packages: run 'make dist ARCH=$architecture'" >&2
        exit 1
    fi
    (cd "$dir/$architecture" && sha256sum --check --quiet SHA256SUMS)
done

rm -rf "$release"
mkdir "$release"
# Both builds have the chart under the same name, so the second copy replaces the first.
cp "$dir"/arm64/ostler* "$release"
cp "$dir"/amd64/ostler* "$release"
(cd "$release" && sha256sum ostler* >SHA256SUMS)
ls -sh "$release" >&2
