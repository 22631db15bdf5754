#!/bin/sh
# Installs the linters and type checkers in ${XDG_CACHE_HOME:-$HOME/.cache}/ostler/lint-env, unless they are there.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
dir=${XDG_CACHE_HOME:-$HOME/.cache}/ostler/lint-env
python='ruff==0.17.8 mypy==2.5.0'
node='eslint@10.17.0 @eslint/js@10.0.1 globals@17.15.1 typescript@7.1.2'
actionlint=1.7.12
cargo_deny=0.19.0
stamp="$python $node $actionlint $cargo_deny"

mkdir -p "$(dirname "$dir")"
# One at a time, also when two makes run at once.
exec 9>"$dir.lock"
flock 9
if [ "$(cat "$dir/.ostler-stamp" 2>/dev/null)" = "$stamp" ] && "$dir/bin/shellcheck" --version >/dev/null; then
    exit
fi
command -v npm >/dev/null || { echo "lint-env: npm not found: install Node.js 20.19 or newer" >&2; exit 1; }
rm -rf "$dir"
"${PYTHON:-python3.11}" -m venv "$dir"
cd "$dir"
# shellcheck disable=SC2086 # Each word is a package.
bin/pip install --quiet --disable-pip-version-check $python
# shellcheck disable=SC2086
npm install --prefix . --no-audit --no-fund --ignore-scripts $node
if ! shellcheck=$(command -v shellcheck); then
    "$here/../debian/download.sh" shellcheck
    dpkg -x shellcheck_*.deb debian
    shellcheck=$dir/debian/usr/bin/shellcheck
fi
ln -s "$shellcheck" bin/shellcheck

# Compiling these two takes several minutes.
if command -v micromamba >/dev/null; then
    micromamba create -y -q -p "$dir/conda" -c conda-forge "actionlint=$actionlint" "cargo-deny=$cargo_deny"
    ln -s "$dir/conda/bin/actionlint" "$dir/conda/bin/cargo-deny" bin/
else
    GOBIN=$dir/bin go install "github.com/rhysd/actionlint/cmd/actionlint@v$actionlint"
    cargo install --quiet --locked --debug --root "$dir" --target-dir "$dir/target" "cargo-deny@$cargo_deny"
    rm -r "$dir/target"
fi
printf %s "$stamp" >.ostler-stamp
