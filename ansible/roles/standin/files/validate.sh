# shellcheck shell=sh
# Validates the standin.toml on standard input together with this host's standin.d, and changes nothing.
# Its last line is `current` if that is the file on disk, and a running daemon has loaded it. Arguments go to `standin check`.
file=/etc/standin/standin.toml active=/run/standin/in-force.toml
directory=$(mktemp -d) || exit
trap 'rm -rf "$directory"' EXIT
cat >"$directory/standin.toml"
[ ! -d /etc/standin/standin.d ] || ln -s /etc/standin/standin.d "$directory"
standin check "$directory/standin.toml" "$@" || exit

same() { [ "$(cat "$1")" = "$(cat "$2")" ]; }
if same "$directory/standin.toml" $file && { [ ! -e $active ] || same $file $active; } &&
    ! standin status --json 2>/dev/null | grep -q 'was not reloaded'; then
    echo current
fi
