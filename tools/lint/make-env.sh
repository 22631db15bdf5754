#!/bin/sh
# Installs the linters and type checkers in ${XDG_CACHE_HOME:-$HOME/.cache}/ostler/lint-env, unless they are there.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
dir=${XDG_CACHE_HOME:-$HOME/.cache}/ostler/lint-env
python='ruff==0.17.8 mypy==2.5.0'
node='eslint@10.17.0 @eslint/js@10.0.1 globals@17.16.0 typescript@7.1.2'
conda='actionlint==1.7.12 cargo-deny==0.19.0 shellcheck==0.11.0'
stamp="$python $node $conda"

mkdir -p "$(dirname "$dir")"
# One at a time, also when two makes run at once.
exec 9>"$dir.lock"
flock 9
if [ "$(cat "$dir/.ostler-stamp" 2>/dev/null)" = "$stamp" ]; then
    exit
fi
command -v npm >/dev/null || { echo "lint-env: npm not found: install Node.js 26 or newer" >&2; exit 1; }
rm -rf "$dir"
"${PYTHON:-python3}" -m venv "$dir"
cd "$dir"
# shellcheck disable=SC2086 # Each word is a package.
bin/pip install --quiet --disable-pip-version-check $python
# shellcheck disable=SC2086
npm install --prefix . --no-audit --no-fund --ignore-scripts $node
# shellcheck disable=SC2086
"$here/../conda/make-env.sh" "$dir/conda" $conda
for package in $conda; do ln -s "$dir/conda/bin/${package%==*}" bin/; done
printf %s "$stamp" >.ostler-stamp
