#!/bin/sh
# Makes the Python environments with the real Rays that tests, demo and benchmarks run against, outside of the
# clone. Does nothing for those that are there.
#
#   tools/ray-env/make.sh [VERSION …]        default: all that are tested
#
# They go to ${XDG_CACHE_HOME:-$HOME/.cache}/ostler/ray-VERSION. A VERSION that ends in -libraries also gets Data, Train,
# Tune and Serve. They have an environment of their own, because each `ray` command imports Serve and pandas if it can.
set -eu

versions=${*:-"2.61.0 2.61.0-libraries 2.60.0 2.48.0"}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ostler
python=${PYTHON:-python3}

say() { printf 'ray-env: %s\n' "$*" >&2; }

# The stamp is written last and names what was installed, so a half-made environment is made again.
want() {
    case $1 in *-libraries) extras=default,data,train,tune,serve ;; *) extras=default ;; esac
    printf 'ray[%s]==%s setuptools<81' "$extras" "${1%-libraries}" # Ray 2.48 imports pkg_resources, which later ones lack
}

# Prints a Python for which this release of Ray has packages.
python_for() {
    case $1 in 2.4*) minor=13 ;; *) minor=14 ;; esac
    if "$python" -c "import sys; sys.exit(sys.version_info[:2] > (3, $minor))"; then
        echo "$python"
        return
    fi
    "$(dirname "$0")/../conda/make-env.sh" "$cache/python-3.$minor" "python=3.$minor" >&2
    echo "$cache/python-3.$minor/bin/python"
}

make_one() {
    version=$1
    dir=$cache/ray-$version
    if [ "$(cat "$dir/.ostler-stamp" 2>/dev/null)" = "$(want "$version")" ]; then
        say "Ray $version is there: $dir"
        return
    fi
    say "Ray $version: making $dir (a download of about 100 MB; some minutes) …"
    rm -rf "$dir"
    suitable=$(python_for "$version")
    "$suitable" -m venv "$dir"
    # shellcheck disable=SC2046 # two requirements, two words
    "$dir/bin/pip" install --quiet --disable-pip-version-check $(want "$version")
    want "$version" >"$dir/.ostler-stamp"
    say "Ray $version: done"
}

command -v "$python" >/dev/null || { say "$python not found: install Python 3.14 or set PYTHON"; exit 1; }
mkdir -p "$cache"
# One at a time, also when two makes run at once.
exec 9>"$cache/ray-env.lock"
flock 9
for version in $versions; do
    make_one "$version"
    "$python" "$(dirname "$0")/offline.py" "$cache/ray-$version"
    # With this directory on PYTHONPATH, Ray behaves as if it had been installed without the extra `default`.
    mkdir -p "$cache/ray-$version/minimal"
    echo 'raise ModuleNotFoundError("this Ray is minimal")' >"$cache/ray-$version/minimal/aiohttp_cors.py"
done
