# shellcheck shell=sh
# Sets `new-cluster = false` in the fragment that the argument names, and prints `written`. Does nothing if a fragment has the
# option already.
directory=$(dirname "$1")
if ! grep -qs '^ *new-cluster *=' "$directory"/*.toml; then
    umask 022
    mkdir -p "$directory" && echo 'new-cluster = false' >"$1" && echo written
fi
