#!/bin/bash
# Puts load on the scaling service of examples/polars.yaml.
#
#   tools/polars/bench.sh BUILD-DIRECTORY [OPTION …]        options of `polars_load`
set -euo pipefail

build=$1
shift
work=$(mktemp -d)
# The example's workers keep their files in these directories.
export HOME=$work TMPDIR=$work
unset XDG_STATE_HOME

"$build/ostler" run -f examples/polars.yaml 2>"$work/log" &
server=$!
finish() {
    kill "$server" 2>/dev/null || cat "$work/log" >&2
    wait "$server" || true
    "$build/ostler" down -f examples/polars.yaml --yes >/dev/null
    rm -rf "$work"
}
trap finish EXIT

until (: <>/dev/tcp/127.0.0.1/4001 && : <>/dev/tcp/127.0.0.1/4002) 2>/dev/null; do
    kill -0 "$server"
    sleep 0.1
done
"$build/examples/polars_load" 127.0.0.1:4001 127.0.0.1:4002 --pid "$server" "$@"
