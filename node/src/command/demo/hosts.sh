#!/usr/bin/env bash
# The hosts and switches of `standin demo`. Each command at the end is a link to this file, inside the demo's namespaces.
# A host has eth0 on the client's switch, and eth1 on a switch for heartbeats.
set -euo pipefail
demo=${DEMO:?this script runs only inside standin demo}
command=${0##*/}

fail() { echo "$command: $*" >&2; exit 1; }
is_on() { [[ -e $demo/$host/pid ]]; }
require_on() { is_on || fail "$host has no power (\`boot $host\` starts it)"; }

select_host() {
    number=0
    for host in $HOSTS; do
        number=$((number + 1))
        if [[ $host == "$1" ]]; then return; fi
    done
    fail "expected one of these hosts: $HOSTS"
}

enter() {
    PATH=$demo/programs:$PATH nsenter --target "$(<"$demo/$host/pid")" --net --mount --pid --wd -- "$@"
}

switches() {
    ip -batch - <<END
link set lo up
link add clients address 02:00:00:00:00:fe up type bridge
link add heartbeats up type bridge
address add 192.0.2.254/24 dev clients
END
}

boot() {
    if is_on; then fail "$host is already running"; fi
    cd "$demo"
    mkdir -p "$host/run" "$host/disk"
    read -r pid < <(setsid unshare --net --mount --pid --fork host-init "$host" </dev/null 2>>"$host.log") ||
        fail "cannot start $host: $(tail -n 1 "$host.log")"
    echo "$pid" >"$host/pid"
    # The client recognises a host by the end of its MAC address.
    ip -batch - <<END
link add $host-eth0 type veth peer name eth0 address 02:00:00:00:00:0$number netns $pid
link add $host-eth1 type veth peer name eth1 address 02:00:00:00:01:0$number netns $pid
link set $host-eth0 master clients up
link set $host-eth1 master heartbeats up
END
    enter ip -batch - <<END
address add 192.0.2.$number/24 dev eth0
address add 10.0.0.$number/24 dev eth1
link set lo up
link set eth0 up
link set eth1 up
END
    enter setsid bash -c 'standind --config &' </dev/null &>>"$host.log"
}

# Process 1 of a host. Prints its process ID outside the host once that is ready.
host_init() {
    (($$ == 1)) || fail "use \`boot $host\`"
    read -r pid _ </proc/self/stat
    mount -n -t proc -o nosuid,nodev,noexec proc /proc
    mount -n --bind "$host/run" /run/standin
    mount -n --bind "$host/disk" /var/lib/standin
    echo "$pid"
    while true; do sleep 1000; done
}

crash() {
    # The switches first, so that no FIN or death notice gets out. The host does not see its links go down.
    printf 'link set %s nomaster\n' "$host-eth0" "$host-eth1" | ip -batch -
    pid=$(<"$demo/$host/pid")
    # The links would otherwise vanish with their namespace, at some later time.
    exec 3<"/proc/$pid/ns/net"
    kill -KILL "$pid"
    printf 'link delete %s\n' "$host-eth0" "$host-eth1" | ip -batch -
    for _ in {1..200}; do if [[ -e /proc/$pid ]]; then sleep 0.01; fi; done
    rm -rf "${demo:?}/$host/"{pid,run}
}

# Prefers a host that is not partitioned, and then the one that has seen the most history.
select_best_host() {
    local running='' connected=''
    for host in $HOSTS; do
        is_on || continue
        running=$host
        [[ $(ip link show "$host-eth1") == *" master "* ]] || continue
        if [[ ! $connected || $demo/$host/pid -ot $demo/$connected/pid ]]; then connected=$host; fi
    done
    host=${connected:-$running}
    [[ $host ]] || fail "no host has power (\`boot a\` starts one)"
}

case $command in
switches) switches ;;
host-init) select_host "$*"; host_init ;;
# Ctrl-C must not leave half a host.
boot) select_host "$*"; trap '' INT; boot ;;
crash) select_host "$*"; require_on; trap '' INT; crash ;;
partition) select_host "$*"; require_on; ip link set "$host-eth1" nomaster ;;
heal) select_host "$*"; require_on; ip link set "$host-eth1" master heartbeats ;;
on) (($# > 1)) || fail "expected a host and a command"; select_host "$1"; require_on; enter "${@:2}" ;;
standin) select_best_host; enter standin "$@" ;;
client) cat "$demo/client.log" ;;
esac
