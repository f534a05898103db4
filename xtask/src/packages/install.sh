#!/bin/bash
# Installs Debian packages. The services of new packages are neither started nor enabled, also after a failure or Ctrl-C.
set -u
export DEBIAN_FRONTEND=noninteractive LC_ALL=C
policy=/usr/sbin/policy-rc.d

packages() { dpkg-query -W -f '${db:Status-Status} ${binary:Package}\n' | sed '/^not-installed/d; /^config-files/d; s/.* //' | sort; }
links() { find /etc/systemd/system /etc/systemd/user /etc/rc?.d -type l 2>/dev/null | sort; }

# `systemctl disable` would follow Also= to units that were enabled before.
disable_new() {
    local names link name
    names=$(comm -13 <(echo "$packages_before") <(packages) | xargs -r dpkg-query -L | sed -nE 's,.*/(systemd/system|systemd/user|init\.d)/,,p')
    comm -13 <(echo "$links_before") <(links) | while read -r link; do
        name=$(basename "$(readlink "$link")")
        grep -qxF "$name" <<<"$names" || continue
        case $link in
        /etc/systemd/*) rm "$link" ;;
        /etc/rc?.d/S*) mv "$link" "${link%/*}/K01$name" ;;
        esac
    done
}

finish() {
    trap '' HUP INT TERM
    disable_new
    $had_policy || rm -f "$policy"
    [ ! -d /run/systemd/system ] || systemctl daemon-reload
}

packages_before=$(packages) links_before=$(links) had_policy=true
[ -e "$policy" ] || had_policy=false
trap finish EXIT
# With a trap, bash waits for the end of apt.
trap 'exit 130' HUP INT TERM
$had_policy || printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$policy" || exit
apt-get install -q -y --no-install-recommends "$@"
