#!/bin/sh
# Makes the environment for the tests of the page, outside of the clone: Chromium and fonts from Debian's packages, and the
# Python libraries that drive it. Nothing is installed on the system.
#
# It goes to ${XDG_CACHE_HOME:-$HOME/.cache}/ostler/browser-env.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ostler
dir=$cache/browser-env
packages="chromium fonts-inter fonts-ipafont-gothic"
libraries="playwright==1.66.* axe-playwright-python==0.1.*"

say() { printf 'browser-env: %s\n' "$*" >&2; }

mkdir -p "$cache"
# One at a time, also when two makes run at once.
exec 9>"$cache/browser-env.lock"
flock 9
if [ "$(cat "$dir/.ostler-stamp" 2>/dev/null)" = "$packages $libraries" ] && "$dir/bin/chromium" --version >/dev/null 2>&1; then
    exit
fi
say "making $dir (a minute) …"
rm -rf "$dir"
"${PYTHON:-python3}" -m venv "$dir"
# shellcheck disable=SC2086 # several libraries
"$dir/bin/pip" install --quiet --disable-pip-version-check $libraries
mkdir "$dir/debian"
cd "$dir/debian"
# shellcheck disable=SC2086 # several packages
"$here/../debian/download.sh" --dependencies $packages
for package in *.deb; do dpkg -x "$package" . && rm "$package"; done
cat >fonts.conf <<END
<?xml version="1.0"?>
<!DOCTYPE fontconfig SYSTEM "fonts.dtd">
<fontconfig>
  <dir>$dir/debian/usr/share/fonts</dir>
  <cachedir>$dir/debian/fonts-cache</cachedir>
  <match><edit name="family" mode="prepend" binding="strong"><string>Inter</string><string>IPAPGothic</string></edit></match>
</fontconfig>
END
lib=$(echo "$dir"/debian/usr/lib/*-linux-gnu)
cat >"$dir/bin/chromium" <<END
#!/bin/sh
export FONTCONFIG_FILE=$dir/debian/fonts.conf
export LD_LIBRARY_PATH=$lib:$lib/pulseaudio
exec $dir/debian/usr/lib/chromium/chromium "\$@"
END
chmod +x "$dir/bin/chromium"
"$dir/bin/chromium" --version >&2
printf %s "$packages $libraries" >"$dir/.ostler-stamp"
say "done"
