#!/bin/sh
# Builds `ostler` and packages it three times: as a wheel, as a tarball and as a container image. It also packages the
# chart, with the Helm of `make helm`.
#
#   tools/dist/package.sh DIRECTORY [OPTION …]        options of `maturin build`
set -eu

dir=$1
shift
env=${XDG_CACHE_HOME:-$HOME/.cache}/ostler/dist-env
packages='maturin==1.17.3'
case " $* " in *' --zig '*) packages="$packages ziglang==0.17.1" ;; esac
[ -x "$env/bin/pip" ] || "${PYTHON:-python3}" -m venv "$env"
# shellcheck disable=SC2086 # several packages
"$env/bin/pip" install --quiet --disable-pip-version-check $packages

rm -rf "$dir"/ostler* "$dir/unpacked"
# pyproject.toml puts this file into the wheel.
"$env/bin/python" tools/dist/licenses.py >LICENSE-THIRD-PARTY
PATH=$env/bin:$PATH maturin build --out "$dir" "$@"

# The tarball has the wheel's binary.
wheel=$(echo "$dir"/*.whl)
version=$(basename "$wheel" | cut -d- -f2)
case $wheel in *aarch64.whl) machine=aarch64 architecture=arm64 ;; *) machine=x86_64 architecture=amd64 ;; esac
[ "$machine" = "$(uname -m)" ] || export DEB_ARCH=$architecture
name=ostler-$version-$machine-linux
"$env/bin/python" -m zipfile -e "$wheel" "$dir/unpacked"
mkdir "$dir/$name"
install -m 755 "$dir"/unpacked/*.data/scripts/ostler "$dir/$name/ostler"
cp README.md LICENSE LICENSE-THIRD-PARTY "$dir/$name"
tar -C "$dir" -czf "$dir/$name.tar.gz" "$name"
tools/dist/image.py "$dir/$name/ostler" "$dir/$name-image.tar"
rm -r "$dir/unpacked" "${dir:?}/$name"
"$env/../helm-env/bin/helm" package deploy/helm/ostler --destination "$dir" >&2
(cd "$dir" && sha256sum ostler* >SHA256SUMS)
ls -sh "$dir" >&2
