#!/bin/sh
# Makes the Python environment with moto, a stand-in for AWS, and the AWS library for Ray's node provider, outside of the clone.
#
# It goes to ${XDG_CACHE_HOME:-$HOME/.cache}/ostler/moto.
set -eu

dir=${XDG_CACHE_HOME:-$HOME/.cache}/ostler/moto
want='moto[ec2,iam,server]==5.2.*'

mkdir -p "$(dirname "$dir")"
# One at a time, also when two makes run at once.
exec 9>"$dir.lock"
flock 9
if [ "$(cat "$dir/.ostler-stamp" 2>/dev/null)" != "$want" ]; then
    printf 'moto: making %s …\n' "$dir" >&2
    rm -rf "$dir"
    "${PYTHON:-python3}" -m venv "$dir"
    "$dir/bin/pip" install --quiet --disable-pip-version-check "$want"
    printf %s "$want" >"$dir/.ostler-stamp"
fi
