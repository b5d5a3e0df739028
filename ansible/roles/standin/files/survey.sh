# shellcheck shell=sh
# Prints the state of Standin on this host as JSON, and changes nothing. Argument: the key file.
file=/etc/standin/standin.toml active=/run/standin/in-force.toml
[ -e $active ] || active=$file
pid=$(systemctl show --property MainPID --value standin) || exit
[ "$(id -u)" = 0 ] || { echo "the role needs root: set become" >&2; exit 1; }

flag() { name=$1; shift; if "$@" >/dev/null 2>&1; then echo "\"$name\": true,"; else echo "\"$name\": false,"; fi; }
text() { echo "\"$1\": \"$2\","; }
hash_of() { sha256sum | cut -d ' ' -f 1; }
is_replaced() { readlink "/proc/$pid/exe" | grep ' (deleted)$'; }

echo '{'
flag installed command -v standin
flag running test "$pid" != 0
flag enabled systemctl is-enabled standin
flag has_cache test -d /var/cache/standin-ansible
flag has_node_list test -e /var/lib/standin/nodes
flag join_only test -e /etc/standin/standin.d/ansible-join.toml
flag program_replaced is_replaced
flag needs_restart grep -x "$pid" /run/standin/ansible-restart
text key_hash "$([ ! -e "$1" ] || hash_of <"$1")"
text key_access "$(stat -L -c '%u %a' "$1" 2>/dev/null)"
# The mode for the new file. Commands in it can hold passwords, so only the group keeps the access that it has.
text mode "$({ stat -L -c %a $file 2>/dev/null || echo 600; } | sed 's/.$/0/')"
text nodes_on_disk "$(grep -s '^nodes *=' $file | hash_of)"
text nodes_loaded "$(grep -s '^nodes *=' $active | hash_of)"
text port "$(sed -n 's/^port *= *\([0-9]*\).*/\1/p' $active 2>/dev/null)"
status=$([ "$pid" = 0 ] || standin status --json 2>/dev/null)
printf '"status": %s}\n' "${status:-"{}"}"
