# shellcheck shell=sh
# Defines `workers`, which prints what is at work on this host. Fields are separated by tabs.
#
#   raylet NODE GCS TOKEN    a Ray node. The token is empty unless its environment has one and can be read
#   token TOKEN              a launch of some Ostler that still has processes

# Hosts that share one table of processes tell theirs apart by OSTLER_HOST_DIR.
environments() {
    if [ -n "${OSTLER_HOST_DIR:-}" ]; then
        grep -lzsxF "OSTLER_HOST_DIR=$OSTLER_HOST_DIR" /proc/[0-9]*/environ
    else
        printf '%s\n' /proc/[0-9]*/environ
    fi
}

value() { tr '\0' '\n' 2>/dev/null <"$1" | sed -n "s/^$2=//p" | head -n 1; }

workers() {
    visible=$(environments)
    # Every user can read the name and the options of a process, also of one in a container.
    # shellcheck disable=SC2046 # The paths have no spaces.
    grep -lsx raylet /dev/null $(echo "$visible" | sed 's/environ$/comm/') | while read -r name; do
        process=${name%/comm}
        # A process that has ended keeps its name until it is collected.
        grep -qs . "$process/cmdline" || continue
        printf 'raylet\t%s\t%s\t%s\n' \
            "$(value "$process/cmdline" --node_id)" "$(value "$process/cmdline" --gcs-address)" \
            "$(value "$process/environ" OSTLER_LAUNCH_TOKEN)"
    done
    # shellcheck disable=SC2086
    grep -hzs '^OSTLER_LAUNCH_TOKEN=.' /dev/null $visible | tr '\0' '\n' | sort -u | while IFS='=' read -r _ found; do
        printf 'token\t%s\n' "$found"
    done
}
