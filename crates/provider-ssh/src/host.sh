# What Ostler does on a host. Whoever uses the host has a claim there: a file that names its machine, and that only one can create. It is
# called after the current life of the host, so a restart ends the claim together with what ran under it.
#
#   look                            prints the claim, and `ending` if the machine is being ended
#   check [PROGRAM]                 fails unless a claim can be created, and `bash` and the program exist
#   claim CLAIM                     creates the claim unless there is one, and prints the one that holds
#   end ID TOKEN GRACE [COMMAND]    ends the machine's processes in the background, then removes its claim

# Directories that all users share, and that are not on another host: not their homes.
file=${OSTLER_HOST_DIR:-/var/tmp}/ostler-$LIFE

# Every process of the machine has the token of its launch in its environment, or its id if Ray's autoscaler started it.
processes() { grep -lzsxF -e "OSTLER_LAUNCH_TOKEN=$token" -e "RAY_CLOUD_INSTANCE_ID=$id" /proc/[0-9]*/environ | tr -dc '0-9\n'; }
signal() { for pid in $(processes); do kill "-$1" "$pid" 2>/dev/null; done; }

case $1 in
look)
    if [ -e "$file" ]; then cat "$file"; fi
    if [ -e "$file.end" ]; then echo ending; fi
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
    id=$2 token=$3 tries=$(($4 * 5))
    grep -qF "\"id\":\"$2\"" "$file" 2>/dev/null || exit 0
    # If its installation failed, the variables of its commands are still there.
    rm -f ~/.ostler/"$(printf %s "$2" | tr -c 'A-Za-z0-9._-' _)".env
    : >"$file.end"
    {
        sh -c "${5:-:}"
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
