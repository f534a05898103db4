#!/bin/sh
# Process 1 of a host with a profile, until it becomes systemd. It gives the interfaces to udev and the network manager.
set -eu

# udev runs only if /sys is writable. All of its folders stay read-only, except for this host's own interfaces.
for folder in /sys/*/; do
    mount --rbind "$folder" "$folder"
    mount -o remount,bind,ro "$folder"
done
mount -o remount,rw /sys
mount --bind /sys/devices/virtual/net /sys/devices/virtual/net
mount -o remount,bind,rw /sys/devices/virtual/net

# The first boot stores the addresses that the lab has set, as an installer would.
ip -4 -oneline address show scope global | while read -r _ interface _ address _; do
    (umask 077 && /usr/local/lib/lab/configure-interface "$interface" "$address")
    ip address flush dev "$interface"
    ip link set "$interface" down
done
exec /sbin/init
