#!/bin/sh
# Builds the controllers that tests need beside the control plane of tools/kube-lab: the KubeRay operator (see kuberay/main.go), Karpenter with
# its simulated cloud (kwok), with its provider for AWS and as an oracle, and Cluster API. Prints the directory with the programs and their CRDs, which is outside of the clone. Does nothing
# if it is there. All use the same libraries as tools/kube-lab, so little is compiled where that has been built.
#
#   tools/controllers/build.sh [--where]        --where: only print the place, built or not
set -eu
cd "$(dirname "$0")"

hash=$(cat go.mod kuberay/*.go oracle/*.go build.sh | sha256sum | cut -c1-12)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ostler
place=$cache/controllers-$hash
printf '%s\n' "$place"
if [ "${1-}" = --where ] || [ -d "$place" ]; then exit 0; fi

say() { printf 'controllers: %s\n' "$*" >&2; }
command -v go >/dev/null || { say "go not found: install Go 1.27 or newer"; exit 1; }
. ../go-toolchain.sh
mkdir -p "$cache"
# One at a time, also when two makes run at once.
exec 9>"$cache/controllers.lock"
flock 9
if [ -d "$place" ]; then exit 0; fi

# build NAME PACKAGE MODULE CRDS...: the program NAME, and NAME-crds with its CustomResourceDefinitions
build() {
    name=$1 package=$2 module=$3
    shift 3
    say "compiling $name $(go list -m -f '{{.Version}}' "$module") …"
    # AWS's libraries are huge, and their speed does not matter.
    go build -trimpath -gcflags 'github.com/aws/aws-sdk-go-v2/...=-N -l -dwarf=false' -ldflags "-s -w" -o "$place.part/$name" "$package" >&2
    mkdir "$place.part/$name-crds"
    source=$(go list -m -f '{{.Dir}}' "$module")
    for crds; do cp "$source"/$crds "$place.part/$name-crds"; done
}
rm -rf "$place.part"
mkdir "$place.part"
build kuberay ./kuberay github.com/ray-project/kuberay/ray-operator config/crd/bases/ray.io_rayclusters.yaml config/crd/bases/ray.io_rayservices.yaml
build karpenter sigs.k8s.io/karpenter/kwok sigs.k8s.io/karpenter 'pkg/apis/crds/*.yaml' 'kwok/apis/crds/*.yaml'
build karpenter-oracle ./oracle sigs.k8s.io/karpenter
build karpenter-aws github.com/aws/karpenter-provider-aws/cmd/controller github.com/aws/karpenter-provider-aws 'pkg/apis/crds/*.yaml'
build cluster-api sigs.k8s.io/cluster-api/core sigs.k8s.io/cluster-api 'core/config/crd/bases/*.yaml'
cp "$source/core/config/webhook/manifests.yaml" "$place.part/cluster-api-webhooks.yaml"
chmod -R u+w "$place.part"
mv "$place.part" "$place"
say "done: $place"
