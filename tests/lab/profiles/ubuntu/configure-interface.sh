#!/bin/sh
# Arguments: an interface, and its address with the prefix.
set -eu
[ -e "/etc/netplan/50-$1.yaml" ] || cat >"/etc/netplan/50-$1.yaml" <<END
network:
  version: 2
  ethernets:
    $1:
      addresses: [$2]
      accept-ra: false
END
