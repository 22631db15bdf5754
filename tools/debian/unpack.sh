#!/bin/sh
# Unpacks packages, and what this system lacks for them, into a directory. Its `bin` belongs on the path: it has a
# script for each program, which finds the unpacked libraries. Does nothing if they are there.
#
#   tools/debian/unpack.sh DIRECTORY PACKAGE …
set -eu

here=$(cd "$(dirname "$0")" && pwd)
dir=$1
shift

mkdir -p "$(dirname "$dir")"
# One at a time, also when two makes run at once.
exec 8>"$dir.lock"
flock 8
if [ "$(cat "$dir/.ostler-stamp" 2>/dev/null)" = "$*" ]; then exit; fi

echo "unpacking $* into $dir …" >&2
rm -rf "$dir"
mkdir -p "$dir/bin" "$dir/root"
cd "$dir"
"$here/download.sh" --dependencies "$@"
for package in *.deb; do
    dpkg -x "$package" root
    rm "$package"
done

# Slurm keeps libraries in a directory of its own.
libraries=$(find "$dir/root" -maxdepth 5 -name 'lib*.so*' -path '*-linux-gnu/*' -printf '%h\n' | sort -u | paste -sd:)
for program in "$dir"/root/usr/bin/* "$dir"/root/usr/sbin/*; do
    [ -f "$program" ] || continue
    # An installation would link to Slurm's daemons under their usual names.
    script=bin/$(basename "$program" -wlm)
    printf '#!/bin/sh\nLD_LIBRARY_PATH="%s" exec "%s" "$@"\n' "$libraries" "$program" >"$script"
    chmod +x "$script"
done

# The stamp is written last, so that a half-made directory is made again.
printf %s "$*" >.ostler-stamp
