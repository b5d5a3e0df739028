# shellcheck shell=sh
# `compare FILE` prints `current` if that package is installed, with the same files. `install FILE` installs it.
set -e
case $1:$2 in
compare:*.deb)
    wanted=$(dpkg-deb --field "$2" Version)
    [ "$(dpkg-query --show --showformat '${db:Status-Status} ${Version}' standin)" = "installed $wanted" ] || exit 0
    # A host may leave out documentation, and edit configuration files.
    if dpkg-deb --fsys-tarfile "$2" | tar --extract --exclude ./usr/share --exclude ./etc --to-command "cmp --silent - \"/\$TAR_FILENAME\""; then
        echo current
    fi
    ;;
compare:*.rpm)
    format='%{NEVRA} [%{FILEDIGESTS} ]'
    wanted=$(rpm --query --queryformat "$format" --package "$2")
    [ "$(rpm --query --queryformat "$format" standin)" != "$wanted" ] || echo current
    ;;
install:*.deb)
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --reinstall --allow-downgrades --no-remove --option DPkg::Lock::Timeout=120 "$2"
    ;;
install:*.rpm)
    if [ "$(rpm --query standin)" = "$(rpm --query --package "$2")" ]; then
        rpm --reinstall "$2"
    else
        rpm --upgrade --oldpackage "$2"
    fi
    ;;
esac
