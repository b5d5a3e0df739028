# shellcheck shell=sh
# `compare FILE` prints `current` if the version of that package is installed. `install FILE` installs it.
set -e
case $1:$2 in
compare:*.deb)
    wanted=$(dpkg-deb --field "$2" Version)
    [ "$(dpkg-query --show --showformat '${db:Status-Status} ${Version}' standin)" != "installed $wanted" ] || echo current
    ;;
compare:*.rpm)
    wanted=$(rpm --query --package "$2")
    [ "$(rpm --query standin)" != "$wanted" ] || echo current
    ;;
install:*.deb)
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --allow-downgrades --no-remove --option DPkg::Lock::Timeout=120 "$2"
    ;;
install:*.rpm)
    rpm --upgrade --oldpackage "$2"
    ;;
esac
