# shellcheck shell=bash
# Test hosts with Standin, sshd, sudo and the user `admin`. A trial sources this file after `hosts.sh`, and sets `package`
# (a package, or a directory with the programs) and `operator` (the host on which `admin` works).
# shellcheck disable=SC2154,SC2016
put() { on "$1" sh -c 'mkdir -p "${0%/*}" && cat >"$0" && chmod "$1" "$0"' "$2" "${3:-644}"; }
prepare() {
    if [[ -d $package ]]; then
        put "$1" /usr/bin/standin 755 <"$package/standin"
        put "$1" /usr/sbin/standind 755 <"$package/standind"
        if [[ -e $package/standin-sim ]]; then put "$1" /usr/bin/standin-sim 755 <"$package/standin-sim"; fi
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
# Lets `admin` log in to HOST from host $operator.
authorize() {
    on "$operator" cat /var/admin/.ssh/id_ed25519.pub | put "$1" /var/admin/.ssh/authorized_keys
    on "$1" chown -R admin /var/admin
}
# Starts all hosts. From host $operator, `admin` can log in to each.
boot_all() {
    local host
    for host in "${hosts[@]}"; do boot "$host"; done
    each prepare
    admin ssh-keygen -q -t ed25519 -N '' -f /var/admin/.ssh/id_ed25519
    each authorize
}

# These two are about the last command's output, in $work/out.
show() { sed 's/^/    /' "$work/out" | cut -c 1-300; }
says() { tr -s '\n ' ' ' <"$work/out" | grep -qF -- "$1" || fail "expected: $1"; }
# Runs a command in a terminal of 80 columns, and types what is on standard input. $work/screen follows its output.
terminal() {
    admin env TERM=xterm script -qfec "stty cols 80; $*" /dev/null | tee "$work/screen" | sed 's/\r//; s/^^@//' >"$work/out"
}
# Runs the commands on standard input in a terminal, and answers each question with yes.
run_with_yes() {
    put "$operator" /tmp/commands
    on "$operator" test -s /tmp/commands || return 1
    { while sleep 1 && echo yes; do :; done || true; } 2>/dev/null | terminal 'cd && sh -e /tmp/commands' ||
        [[ ${PIPESTATUS[1]} == 0 ]]
}
# GUIDE HEADING NUMBER: prints that code block of the section, with the addresses of the test hosts.
code_block() {
    awk -v heading="$2" -v wanted="$3" '
        /^```/ { is_code = !is_code; count += is_code && is_inside; next }
        !is_code && sub(/^#+ /, "") { is_inside = $0 == heading }
        is_code && is_inside && count == wanted { gsub(/10\.0\.0\./, "192.0.2."); print; has_found = 1 }
        END { exit !has_found }' "$folder/../../docs/guides/$1.md" || fail "the guide $1 has no block $3 under: $2"
}
# GUIDE HEADING NUMBER: runs that code block as the operator.
as_printed() {
    code_block "$@" | run_with_yes || fail "$2"
    show
}

# `init` keeps the package's example as standin.toml.orig, on its own host only.
checksums() {
    local host
    for host; do
        on "$host" sh -c 'find /etc/standin -type f ! -name standin.toml.orig | sort | xargs -r -n 1 sh -c "sha256sum \$0; stat -c %a \$0"'
    done
}
is_healthy() {
    local host
    for host; do on "$host" standin status --nagios || return 1; done
}
