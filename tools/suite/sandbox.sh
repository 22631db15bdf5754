#!/bin/bash
# Runs a command with no network but loopback, and ends all of its processes with it. The programs that `make` has
# unpacked for the tests are on its path.
#
#   tools/suite/sandbox.sh [--as USER] COMMAND …
#
# USER is one of:
#   ordinary         The default: the caller, without capabilities. For root it is an account that exists only in here.
#   namespace-root   Root of a user namespace, who may make networks and mounts. Podlet needs that.
set -euo pipefail

# Root appears under this id, so that sshd, Slurm and the tests behave as they do for everybody else.
STAND_IN=60606

# Sets up the new namespaces, as their first process. That one adopts the orphans, so it stays a shell that collects them.
inside() {
    local mode=$1
    shift
    "${PYTHON:-python3}" -I -S "${0%/*}/loopback.py"

    # Tests name files after process ids, which repeat from one sandbox to the next. Paths of sockets must stay short.
    if [ -z "${TMPDIR-}" ]; then
        TMPDIR=$(mktemp -d /tmp/tXXXXXX)
        export TMPDIR
        trap 'rm -rf "$TMPDIR"' EXIT
    fi
    # kubectl and Helm would fill the caller's home.
    export KUBECACHEDIR=$TMPDIR/kube

    own_ray_directories

    case $mode in
    ordinary) own_terminals ;;
    stand-in) own_terminals; add_account ;;
    namespace-root) hide_run ;;
    esac

    if [ "$EUID" = 0 ]; then "$@"; else setpriv --ambient-caps=-all --inh-caps=-all "$@"; fi
}

# `ray up` writes to fixed places, where another user's files would be in the way. Only the empty mount points stay.
own_ray_directories() {
    local name own
    for name in ray ray_tmp_mount; do
        mkdir -m 1777 "/tmp/$name" 2>/dev/null || true
        own=$(mktemp -d)
        chmod 1777 "$own"
        mount --bind "$own" "/tmp/$name"
    done
}

# sshd gives each terminal to the group `tty`, which a user namespace cannot name, unless there is no such group.
own_terminals() {
    mount -t devpts devpts /dev/pts
    replace /etc/group "$(grep -v ^tty: /etc/group)"
}

add_account() {
    replace /etc/passwd "$(cat /etc/passwd && echo "tester:x:$STAND_IN:$STAND_IN::$HOME:/bin/bash")"
    replace /etc/group "$(cat /etc/group && echo "tester:x:$STAND_IN:")"
    export USER=tester LOGNAME=tester
}

# Gives a file other content, only in here. The new one stays in memory after its directory is gone.
replace() {
    local dir
    dir=$(mktemp -d)
    mount -t tmpfs tmpfs "$dir"
    echo "$2" >"$dir/file"
    mount --bind "$dir/file" "$1"
    umount "$dir"
    rmdir "$dir"
}

# Podlet keeps network namespaces and secrets in /run. It mounts over /etc/resolv.conf, which may be a link to there.
hide_run() {
    local resolver
    resolver=$(readlink -m /etc/resolv.conf)
    mount -t tmpfs tmpfs /run
    [ -e "$resolver" ] || install -D -m 644 /dev/null "$resolver"
}

if [ "${1-}" = --inside ]; then
    inside "${@:2}"
    exit
fi

mode=ordinary
if [ "${1-}" = --as ]; then
    mode=$2
    shift 2
fi
if [ "$mode" = ordinary ] && [ "$EUID" = 0 ]; then mode=stand-in; fi

case $mode in
ordinary) user=(--map-current-user --keep-caps) ;;
stand-in) user=("--map-user=$STAND_IN" "--map-group=$STAND_IN" --keep-caps) ;;
namespace-root) user=(--map-root-user) ;;
*) echo "sandbox: --as takes ordinary or namespace-root, not $mode" >&2 && exit 2 ;;
esac

cache=${XDG_CACHE_HOME:-$HOME/.cache}/ostler
export PATH=$cache/slurm/bin:$PATH:/usr/sbin:/sbin:$cache/ssh-env/bin
exec setpriv --pdeathsig KILL unshare "${user[@]}" --net --pid --fork --kill-child --mount-proc \
    bash "$0" --inside "$mode" "$@"
