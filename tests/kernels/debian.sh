# shellcheck shell=bash
# Unpacks Debian packages into a cache. Installing them could conflict with the host's own QEMU or Rust.
cache=$HOME/.cache/standin/debian

# cached DIRECTORY COMMAND…: runs the command to fill the directory, unless it has succeeded before.
cached() (
    mkdir -p "$cache"
    exec 9>"$1.lock" >&2
    flock 9
    if [[ -e $1/complete ]]; then return; fi
    rm -rf "$1"
    mkdir "$1"
    "${@:2}"
    touch "$1/complete"
)

# apt_for ARCHITECTURE PROGRAM ARGUMENT…: uses the host's sources, with package lists of its own.
# If `suite` is set, it uses only that release of Debian, from the host's mirror.
apt_for() {
    local state=$cache/apt-$1${suite:+-$suite}
    local options=(-o "APT::Architecture=$1" -o "APT::Architectures=$1" -o "Dir::State::lists=$state/lists"
        -o "Dir::Cache::srcpkgcache=$state/sources.bin" -o Dir::Cache::pkgcache= -o APT::Sandbox::User=root)
    mkdir -p "$state/lists/partial"
    if [[ ${suite:-} ]]; then
        echo "deb $(mirror) $suite main" >"$state/sources.list"
        options+=(-o "Dir::Etc::sourcelist=$state/sources.list" -o Dir::Etc::sourceparts=/dev/null)
    fi
    (
        flock 9
        if [[ ! $(find "$state" -name updated -mmin -60) ]]; then
            apt-get "${options[@]}" -qq -o Acquire::Retries=1 update || echo "some package lists cannot be updated"
            touch "$state/updated"
        fi
    ) 9>"$state/lock" >&2
    "$2" "${options[@]}" "${@:3}"
}

# shellcheck disable=SC2016 # apt expands it.
mirror() { suite='' apt_for amd64 apt-get indextargets --format '$(REPO_URI)' 'Codename: bookworm' | sed -n 1p; }

# lacking ARCHITECTURE ARGUMENT…: prints the packages that `apt-get install` would add.
lacking() {
    apt_for "$1" apt-get --simulate --no-install-recommends install "${@:2}" | awk '/^Inst/ { print $2 }'
}

# unpack ARCHITECTURE DIRECTORY [OPTION OF TAR…]: unpacks the packages that standard input lists.
unpack() {
    local names package
    mapfile -t names < <(sort -u)
    mkdir -p "$2"/{packages,usr/{bin,sbin,lib}}
    ln -sf usr/{bin,sbin,lib} "$2"
    (cd "$2/packages" && apt_for "$1" apt-get -qq download "${names[@]}")
    for package in "$2"/packages/*.deb; do
        dpkg-deb --fsys-tarfile "$package" |
            tar -xC "$2" --keep-directory-symlink --exclude=./usr/share/{doc,man,locale} "${@:3}"
    done
    rm -r "$2/packages"
}

# unpack_tools DIRECTORY PACKAGE…: unpacks programs for the host, with the dependencies that it lacks.
unpack_tools() {
    { printf '%s\n' "${@:2}" && lacking amd64 "${@:2}"; } | unpack amd64 "$1"
}
