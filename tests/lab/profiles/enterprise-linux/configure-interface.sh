#!/bin/sh
# Arguments: an interface, and its address with the prefix.
set -eu
file=/etc/NetworkManager/system-connections/$1.nmconnection
[ -e "$file" ] || cat >"$file" <<END
[connection]
id=$1
type=ethernet
interface-name=$1

[ipv4]
method=manual
address1=$2

[ipv6]
method=link-local
END
