# shellcheck shell=bash
# Test hosts with Standin, sshd, sudo and the user `admin`. A trial sources this file after `hosts.sh`, and sets `package`
# (a package, or a directory with the programs) and `operator` (the host on which `admin` works).
# shellcheck disable=SC2154,SC2016
put() { on "$1" sh -c 'mkdir -p "${0%/*}" && cat >"$0" && chmod "$1" "$0"' "$2" "${3:-644}"; }
prepare() {
    if [[ -d $package ]]; then
        put "$1" /usr/bin/standin 755 <"$package/standin"
        put "$1" /usr/sbin/standind 755 <"$package/standind"
        for unit in standin standin@; do put "$1" "/usr/lib/systemd/system/$unit.service" <"$folder/$unit.service"; done
    else
        install_package "$1" "$package" >/dev/null
    fi
    (cd "$HOME/.cache/standin/sshd" && tar -c ./*.deb) | on "$1" tar -x -C /tmp --one-top-level=sshd
    on "$1" sh -ec 'DEBIAN_FRONTEND=noninteractive dpkg -i --no-triggers /tmp/sshd/*.deb
        echo "127.0.1.1 $(hostname)" >>/etc/hosts
        useradd --create-home --home-dir /var/admin admin; echo admin:secret | chpasswd
        systemctl daemon-reload; systemctl start ssh' &>"$work/$1.out" || { cat "$work/$1.out" >&2; return 1; }
    echo 'admin ALL=(ALL) NOPASSWD: ALL' | put "$1" /etc/sudoers.d/admin 440
}
# COMMAND…, as the operator on host $operator.
admin() { on "$operator" setpriv --reuid admin --regid admin --init-groups --reset-env env -C / "$@"; }
# Starts all hosts. From host 1, `admin` can log in to each.
boot_all() {
    local host
    for host in "${hosts[@]}"; do boot "$host"; done
    each prepare
    admin ssh-keygen -q -t ed25519 -N '' -f /var/admin/.ssh/id_ed25519
    for host in "${hosts[@]}"; do
        on 1 cat /var/admin/.ssh/id_ed25519.pub | put "$host" /var/admin/.ssh/authorized_keys
        on "$host" chown -R admin /var/admin
    done
}
