#!/bin/sh
# Fails unless the command, the chart and the changelog are all ready for a release with this tag.
#
#   tools/dist/check-tag.sh TAG
set -eu

tag=${1:?usage: tools/dist/check-tag.sh TAG}
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
chart=deploy/helm/ostler/Chart.yaml

fail() {
    echo "cannot release $tag: $1" >&2
    exit 1
}

[ "$tag" = "v$version" ] || fail "Cargo.toml has the version $version, so the tag must be v$version"

for line in "version: $version" "appVersion: \"$version\""; do
    grep -qxF "$line" "$chart" || fail "$chart lacks the line '$line'"
done

heading=$(grep -m 1 '^## ' CHANGELOG.md || true)
case $heading in
"## $version ("*")") ;;
*) fail "CHANGELOG.md begins with '$heading' instead of '## $version (DATE)'" ;;
esac
