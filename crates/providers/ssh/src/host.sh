# What Ostler does on a host. Whoever uses the host has a claim there: a file that names its machine, and that only one can create. It is
# called after the current life of the host, so a restart ends the claim together with what ran under it.
#
#   look [ID]                       prints the claim, `ending` if the machine is being ended, `started` if the worker of machine ID was
#                                   started in this life of the host, the host's own address, and all workers (see workers.sh)
#   peek [ID]                       the same, without keeping the files of the claim fresh
#   check [PROGRAM]                 fails unless a claim can be created, and `bash` and the program exist
#   claim CLAIM                     creates the claim unless there is one, and prints the one that holds
#   end ID TOKEN GRACE NODES [alone COMMAND]
#                                   ends the machine's processes in the background, then removes its claim. `alone`: no other worker runs

# Directories that all users share, and that are not on another host: not their homes.
file=${OSTLER_HOST_DIR:-/var/tmp}/ostler-$LIFE

files() { printf %s ~/.ostler/"$(printf %s "$1" | tr -c 'A-Za-z0-9._-' _)"; }

# Every process of the machine has the token of its launch in its environment, or its id if Ray's autoscaler started it. That id is the
# host's address, so the workers of other clusters have it too. A Ray node that was started by hand has only its node id.
processes() {
    visible=$(environments)
    commands=$(echo "$visible" | sed 's/environ$/cmdline/')
    {
        grep -lzsxF -e "OSTLER_LAUNCH_TOKEN=$token" ${alone:+-e "RAY_CLOUD_INSTANCE_ID=$id"} /dev/null $visible
        for node in $nodes; do grep -lzsx -e "--node[_]id=$node" /dev/null $commands; done
    } | tr -dc '0-9\n' | while read -r pid; do kill -0 "$pid" 2>/dev/null && echo "$pid"; done
}
signal() { for pid in $(processes); do kill "-$1" "$pid" 2>/dev/null; done; }

case $1 in
look | peek)
    if [ -e "$file" ]; then cat "$file"; fi
    if [ -e "$file.end" ]; then echo ending; fi
    if grep -qswF "$LIFE" "$(files "$2").started"; then echo started; fi
    # Cleaners of temporary files remove what has not been touched for some weeks.
    [ "$1" = peek ] || touch -c "$file" "$(files "$2").started" 2>/dev/null
    echo "address $(echo "$SSH_CONNECTION" | cut -d ' ' -f 3)"
    workers
    ;;
check)
    for program in bash ${2:+"$2"}; do
        command -v "$program" >/dev/null || { echo "$program is not installed" >&2; exit 1; }
    done
    new=$(mktemp "$file.XXXXXX") && rm "$new"
    ;;
claim)
    new=$(mktemp "$file.XXXXXX") || exit
    printf '%s\n' "$2" >"$new" && chmod 644 "$new" || { rm -f "$new"; exit 1; }
    ln "$new" "$file" 2>/dev/null
    rm -f "$new"
    cat "$file"
    ;;
end)
    id=$2 token=$3 tries=$(($4 * 5)) nodes=$5 alone=$6
    grep -qF "\"id\":\"$2\"" "$file" 2>/dev/null || exit 0
    # If its installation failed, the variables of its commands are still there.
    rm -f "$(files "$id").env" "$(files "$id").started"
    : >"$file.end"
    {
        sh -c "${7:-:}"
        signal TERM
        while [ "$tries" -gt 0 ] && [ -n "$(processes)" ]; do
            sleep 0.2
            tries=$((tries - 1))
        done
        while [ -n "$(processes)" ]; do
            signal KILL
            sleep 0.2
        done
        rm -f "$file" "$file.end"
    } </dev/null >/dev/null 2>&1 &
    ;;
esac
