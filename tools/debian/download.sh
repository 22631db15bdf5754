#!/bin/sh
# Downloads Debian's or Ubuntu's packages into the current directory. It needs no root and installs nothing, since it
# keeps lists of packages of its own.
#
#   tools/debian/download.sh [--dependencies] PACKAGE …        --dependencies: also those that this system lacks
#
# DEB_ARCH names another architecture than this system's, such as arm64.
set -eu

state=${XDG_CACHE_HOME:-$HOME/.cache}/ostler/apt${DEB_ARCH:+-$DEB_ARCH}
command -v apt-get >/dev/null || { echo "this system has no apt-get to download packages with: $*" >&2; exit 1; }

mkdir -p "$state/lists/partial" "$state/cache/archives/partial"
# One at a time, also when two makes run at once.
exec 9>"$state/lock"
flock 9

# The system's hooks would write outside of the cache.
cat >"$state/apt.conf" <<END
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear APT::Update::Post-Invoke-Stats;
Dir::State::Lists "$state/lists";
Dir::Cache "$state/cache";
APT::Sandbox::User "$(id -un)";
Debug::NoLocking "true";
END
apt() { apt-get -q -c "$state/apt.conf" ${DEB_ARCH:+-o "APT::Architecture=$DEB_ARCH" -o "APT::Architectures=$DEB_ARCH"} "$@"; }

download() {
    lacking=
    if [ "$1" = --dependencies ]; then
        shift
        plan=$(apt install --simulate --no-install-recommends "$@") || return
        lacking=$(echo "$plan" | awk '$1 == "Inst" { print $2 }')
    fi
    # shellcheck disable=SC2046,SC2086 # Each word is a package.
    apt download $(printf '%s\n' "$@" $lacking | sort -u) >&2
}

# Callers take a file for a whole package, so an interrupted download must not be left among them.
rm -rf .partial
mkdir .partial
cd .partial

# The lists are missing at first, and later they may name versions that are gone.
download "$@" 2>/dev/null || { apt update >&2 && download "$@"; }
mv ./*.deb ..
rmdir ../.partial
