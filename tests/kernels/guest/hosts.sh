# shellcheck shell=bash
# Hosts in namespaces of the guest. The test's own network namespace is the switch.
#
# A host is named by a number N, and has the address 10.89.L.N on link L. Heartbeats use link 0.
set -euo pipefail
declare -a pids nodes=()
client=200
# This client ignores announcements, and keeps sending to host 1.
stale=201

# on HOST COMMAND…
on() {
    local program=$2
    # Given only a name, BusyBox prefers its own version.
    if [[ $program == ip || $program == tc ]]; then program=/sbin/$program; fi
    nsenter -t "${pids[$1]}" -m -n -p -- "$program" "${@:3}"
}

fail() {
    local node
    echo "  FAILED: $*"
    for node in "${nodes[@]}"; do
        echo "host $node:"
        on "$node" sh -c 'timeout 5 standin status; tail -n 25 /run/log' || true
    done
    exit 1
}

# expect DESCRIPTION COMMAND…: the command must succeed at once.
expect() {
    "${@:2}" || fail "$1"
    echo "  ok: $1"
}

# soon COMMAND…: whether it succeeds within half a minute.
soon() {
    local deadline=$((SECONDS + 30))
    until "$@"; do
        ((SECONDS < deadline)) || return 1
        sleep 1
    done
}

not() { ! "$@"; }

# hosts N…: creates hosts without interfaces.
hosts() {
    local host
    for host; do
        read -r "pids[host]" _ < <(unshare -m -n -p -f sh -ec "
            read -r pid rest </proc/self/stat
            mount -t proc none /proc
            mount -t sysfs none /sys
            for directory in /run /etc/standin /var/lib/standin; do mount -t tmpfs -o mode=755 none \$directory; done
            echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
            echo 1 >/proc/sys/net/ipv4/tcp_l3mdev_accept
            ip link set lo up
            echo \$pid
            sleep 1d & wait")
    done
}

# link L KIND HOST…: connects hosts to a link, by the interface `ethL` of the kind ethernet, bond, vlan or vrf.
link() {
    local number=$1 kind=$2 name=eth$1 host port ports commands
    case $kind in
        ethernet) ports=("$name") commands=() ;;
        vrf) ports=("$name") commands=("add red up type vrf table 10" "set $name master red") ;;
        vlan) ports=(trunk) commands=("set trunk up" "add $name link trunk type vlan id 30") ;;
        bond)
            ports=(first second)
            commands=("add $name type bond mode active-backup miimon 100" "set "{first,second}" master $name")
            ;;
    esac
    {
        [[ -e /proc/sys/net/ipv4/conf/switch$number ]] || echo "link add switch$number up type bridge mcast_snooping 0"
        for host in "${@:3}"; do
            for port in "${ports[@]}"; do
                echo "link add $port-$host up master switch$number type veth peer name $port netns ${pids[host]}"
            done
        done
    } | ip -batch -
    for host in "${@:3}"; do
        printf '%s\n' "${commands[@]/#/link }" "link set $name up" \
            "address add "{"10.89.$number.$host/24","fd89:$number::$host/64"}" dev $name" | on "$host" ip -batch -
    done
}

# serve HOST…: a server on port 80 greets with the host's number, and waits for the client to close.
serve() {
    local host
    for host; do
        on "$host" sh -c "nc -ll -p 80 -e /bin/sh -c 'echo $host; read -r line' >/dev/null 2>&1 & echo \$! >/run/server.pid"
    done
}

# address PREFIX INTERFACE: prints the section for an address that prefers host 1, then host 2.
address() {
    printf '[[address]]\naddress = "%s"\ninterface = "%s"\nprefer = ["10.89.0.1", "10.89.0.2"]\n' "$@"
}

# cluster HOST…: starts daemons. Standard input is their file, to which `nodes` and `key-file` are added unless it has them.
cluster() {
    local file node
    file=$(cat)
    nodes=("$@")
    [[ $file == *"nodes = "* ]] || file="nodes = [$(printf '"10.89.0.%s", ' "$@")]"$'\n'$file
    [[ $file == *"key-file = "* ]] || file=$'key-file = "/etc/standin/key"\n'$file
    # Nothing reads the recordings, and emulation makes them expensive.
    file=$'recorder.enabled = false\n'$file
    for node; do
        on "$node" sh -c 'umask 077; printf "%064d\n" 1 >/etc/standin/key'
        on "$node" sh -c 'cat >/etc/standin/standin.toml; setsid standind --config >>/run/log 2>&1 &' <<<"$file"
    done
    sleep 3
    expect "the cluster is healthy" soon healthy 1
}

healthy() { on "$1" standin status >/dev/null 2>&1; }
status_has() { [[ $(on "$1" standin status) == *"$2"* ]]; }
has_address() { [[ $(on "$1" ip -brief address) == *" $2/"* ]]; }

# signal SIGNAL HOST: sends it to the daemon and its guard at once.
signal() {
    on "$2" sh -c "kill -$1 \$(grep -l -e standin -e guard /proc/[0-9]*/comm | cut -d / -f 3)"
}

# greeting CLIENT ADDRESS: prints the number of the host that answers.
greeting() { on "$1" nc -w 1 "$2" 80 </dev/null 2>/dev/null; }

# reaches CLIENT HOST ADDRESS…
reaches() {
    local address
    for address in "${@:3}"; do [[ $(greeting "$1" "$address") == "$2" ]] || return 1; done
}

# pin INTERFACE ADDRESS…: makes the stale client send to host 1.
pin() {
    local mac address
    mac=$(on 1 cat "/sys/class/net/$1/address")
    for address in "${@:2}"; do echo "neighbour replace $address lladdr $mac dev $1"; done | on $stale ip -batch -
}

# fenced ADDRESS…: host 1 still has them, but neither accepts nor refuses a connection.
fenced() {
    local address
    for address; do
        has_address 1 "$address" && [[ $(on $stale nc -w 1 "$address" 80 2>&1 </dev/null) == *"timed out"* ]] || return 1
    done
}

# one_answer INTERFACE ADDRESS [SECONDS]: exactly one host answers the client's ARP requests.
one_answer() {
    [[ $(on $client arping -b -c "${3:-2}" -I "$1" "$2" | grep -o '\[.*\]' | sort -u | wc -l) == 1 ]]
}
