# shellcheck shell=bash
# Test hosts, for the trials that `try` runs. A host is a set of namespaces with a copy of this machine's files and a
# systemd of its own. A trial is the first process of fresh namespaces: its network is the switch, where a client asks.
# Before it sources this file, it sets `groups` (its control group) and `hosts` (an array of the hosts' numbers).
# shellcheck disable=SC2154,SC2016
set -Eeuo pipefail
folder=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
(($$ == 1))
work=/run
mount -t tmpfs tmpfs "$work"

say() { printf 'package: %s\n' "$*"; }
# Also prints the end of $work/out, where a trial may keep its last command's output.
fail() { if [[ -e $work/out ]]; then tail -n 40 "$work/out" >&2; fi; say "$*" >&2; exit 1; }
declare -A pid
end() {
    local status=$? host
    if ((status)); then
        for host in "${hosts[@]}"; do
            say "host $host:"
            if [[ ${pid[$host]:-} ]]; then on "$host" journalctl --no-pager --lines 40; else cat "$work/$host.log"; fi || true
        done >&2
    fi
}
trap end EXIT
trap 'say "line $LINENO, called from ${BASH_LINENO[*]}, fails: $BASH_COMMAND" >&2' ERR

on() { local host=$1; shift; timeout "${command_limit:-120}" nsenter -t "${pid[$host]}" -m -n -p -i -u -C -r -w -- "$@"; }
# COMMAND HOST ARGUMENTS… of all hosts at once.
each() {
    local running=() host command=$1; shift
    for host in "${hosts[@]}"; do "$command" "$host" "$@" & running+=($!); done
    for host in "${running[@]}"; do wait "$host"; done
}
everywhere() { each on "$@"; }
within() { # SECONDS WHAT COMMAND…
    local limit=$((SECONDS + $1)) what=$2; shift 2
    until "$@" >/dev/null 2>&1; do
        if ((SECONDS >= limit)); then say "not in time: $what"; "$@" || true; return 1; fi
        sleep 0.2
    done
    say "$what"
}

# Without a MAC address of its own, a bridge takes that of a port, and changes it when ports come and go.
ip link add lan address 02:00:00:00:00:fe type bridge
ip addr add 192.0.2.254/24 dev lan
ip link set lan up

# Starts host N, whose eth0 has 192.0.2.N.
boot() {
    local host=$1 outside
    mkdir "$work/$host" "$groups/$host"
    mkfifo "$work/$host.ready"
    unshare --net --mount --uts --ipc --pid --fork --kill-child --mount-proc \
        "$folder/host" "$work/$host" "$groups/$host" 3>"$work/$host.ready" >"$work/$host.log" 2>&1 & outside=$!
    # Nothing enters a namespace before what is inside says that it is there: it would act on this machine.
    read -r -t 60 _ <"$work/$host.ready"
    pid[$host]=$(pgrep -P "$outside")
    within 60 "host $host runs systemd" on "$host" systemctl is-system-running --quiet
    ip link add "host$host" type veth peer name eth0 netns "${pid[$host]}"
    ip link set "host$host" master lan up
    on "$host" ip link set lo up
    on "$host" ip link set eth0 up
    on "$host" ip addr add "192.0.2.$host/24" dev eth0
}

# HOST loses power, and its disk. `boot` makes a new host in its place.
destroy() {
    local host=$1
    # The link goes first, or the host's kernel would close its connections.
    ip link delete "host$host"
    kill -KILL "${pid[$host]}"
    unset "pid[$host]"
    within 30 "host $host has lost power" find "$groups/$host" -depth -type d -exec rmdir {} +
    rm -r "${work:?}/$host" "$work/$host.ready"
}

# HOST PACKAGE, of any format and version.
install_package() {
    case $2 in
        *.deb) on "$1" sh -c 'cat >/tmp/standin.deb && dpkg -i /tmp/standin.deb' ;;
        # The hosts are Debian's: the database of rpm is empty, so it cannot check dependencies.
        *.rpm) on "$1" sh -c 'cat >/tmp/standin.rpm && rpm --dbpath /var/lib/rpm --upgrade --force --nodeps /tmp/standin.rpm' ;;
        *) on "$1" sh -c 'cd "$(mktemp -d)" && tar -xz && ./*/install' ;;
    esac <"$2"
}

# Starts a client of these addresses, for `passed`.
start_client() { python3 "$folder/client.py" lan "$work/client" "$@" & }
# Ends a step: all addresses answer, none was on two hosts, and none was down for long.
passed() {
    local gap
    echo step >>"$work/client"
    # shellcheck disable=SC2317,SC2329 # `within` calls it.
    client_is_alive() { sed -n '/^step/,$p' "$work/client" | grep -q alive; }
    within 20 "" client_is_alive >/dev/null || fail "$1: the addresses do not answer"
    if grep twice "$work/client"; then fail "$1: an address was on two hosts"; fi
    gap=$(awk '$1 == "gap" && $3 > most { most = $3 } END { print most + 0 }' "$work/client")
    ((gap < ${gap_limit:-5000})) || fail "$1: an address was down for $gap ms"
    : >"$work/client"
    say "$1 (after $SECONDS s; the client's longest gap: $( ((gap)) && echo "$gap" || echo "under 100") ms)"
}
