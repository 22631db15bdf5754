#!/bin/sh
# Installs MkDocs in ${XDG_CACHE_HOME:-$HOME/.cache}/ostler/site-env, unless it is there.
set -eu

dir=${XDG_CACHE_HOME:-$HOME/.cache}/ostler/site-env
packages='mkdocs==1.6.1 pymdown-extensions==14.1.1 pygments==2.21.1'

mkdir -p "$(dirname "$dir")"
# One at a time, also when two makes run at once.
exec 9>"$dir.lock"
flock 9
if [ "$(cat "$dir/.ostler-stamp" 2>/dev/null)" = "$packages" ]; then
    exit
fi
rm -rf "$dir"
"${PYTHON:-python3}" -m venv "$dir"
# shellcheck disable=SC2086 # Each word is a package.
"$dir/bin/pip" install --quiet --disable-pip-version-check $packages
printf %s "$packages" >"$dir/.ostler-stamp"
