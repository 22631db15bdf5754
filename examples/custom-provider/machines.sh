#!/bin/sh
# A provider for Ostler in a few lines of shell (docs/providers/custom.md). Its machines are processes on this host: replace `setsid` and `kill` with your own
# commands.
set -eu
dir=${MACHINES:-/var/tmp/machines}
mkdir -p "$dir"

case $1 in
list)
    for pid in "$dir"/*.pid; do
        machine=$(basename "$pid" .pid)
        if kill -0 "$(cat "$pid" 2>/dev/null || echo none)" 2>/dev/null; then
            printf '{"id": "%s", "tags": %s}\n' "$machine" "$(cat "$dir/$machine.tags")"
        fi
    done
    ;;
launch)
    if [ -z "${OSTLER_TEMPLATE_COMMAND-}" ]; then
        echo '{"error": "the pool needs `template: {command: …}`", "class": "permanent"}'
        exit 1
    fi
    machine=$dir/$OSTLER_TOKEN
    printf '%s' "$OSTLER_TAGS" >"$machine.tags"
    setsid sh -c 'echo $$ >"$0.part"; mv "$0.part" "$0.pid"; exec sh -c "$1"' "$machine" "$OSTLER_TEMPLATE_COMMAND" \
        </dev/null >"$machine.log" 2>&1 &
    until [ -e "$machine.pid" ]; do sleep 0.01; done
    printf '{"id": "%s"}\n' "$OSTLER_TOKEN"
    ;;
terminate)
    kill -- "-$(cat "$dir/$OSTLER_ID.pid")"
    ;;
esac
