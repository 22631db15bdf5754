#!/bin/sh
# Installs packages of conda-forge in a directory, unless they are there. It needs only Python.
#
#   tools/conda/make-env.sh DIRECTORY PACKAGE==VERSION …
#
# The programs are then in DIRECTORY/bin, and `DIRECTORY/run PROGRAM …` runs one, as tools/kube-lab does.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
installer=${XDG_CACHE_HOME:-$HOME/.cache}/ostler/conda
rattler=py-rattler==0.30.2
dir=$1
shift

# A stamp is written last, so that a half-made directory is made again.
has() { [ "$(cat "$1/.ostler-stamp" 2>/dev/null)" = "$2" ]; }

mkdir -p "$(dirname "$installer")"
# One at a time, also when two makes run at once.
exec 8>"$installer.lock"
flock 8
if has "$dir" "$*"; then exit; fi

if ! has "$installer" "$rattler"; then
    "${PYTHON:-python3}" -m venv --clear "$installer"
    "$installer/bin/pip" install --quiet --disable-pip-version-check "$rattler"
    printf %s "$rattler" >"$installer/.ostler-stamp"
fi

echo "installing $* from conda-forge in $dir …" >&2
rm -rf "$dir" "$installer/packages"
"$installer/bin/python" "$here/install.py" "$installer" "$dir" "$@"
install -m 755 "$here/run.sh" "$dir/run"
printf %s "$*" >"$dir/.ostler-stamp"
