#!/bin/sh
# Hands eth0 to systemd-networkd, with its file where netplan puts it.
#
# Where /sys is read-only, networkd expects no udev and configures its links before it has read their addresses, so it
# removes none. It therefore gets a writable tmpfs with the read-only parts of /sys, and udev's record of the link.
set -e
n=$(hostname | tr -d '[:lower:]')
mkdir -p /run/systemd/network /run/udev/data /run/systemd/system/systemd-networkd.service.d /run/sys
cat >/run/systemd/network/10-netplan-eth0.network <<END
[Match]
Name=eth0
[Network]
Address=10.77.0.1$n/24
IPv6AcceptRA=no
[Address]
Address=fd77::1$n/64
DuplicateAddressDetection=none
END
echo I:1 >"/run/udev/data/n$(cat /sys/class/net/eth0/ifindex)"
cat >/run/networkd-with-udev <<'END'
mount --rbind /sys /run/sys
mount -t tmpfs sys /sys
for part in class devices fs; do mkdir /sys/$part; mount --rbind /run/sys/$part /sys/$part; done
exec /lib/systemd/systemd-networkd
END
cat >/run/systemd/system/systemd-networkd.service.d/udev.conf <<END
[Service]
ExecStart=
ExecStart=+unshare --mount sh -e /run/networkd-with-udev
END
systemctl unmask systemd-networkd systemd-networkd.socket
systemctl daemon-reload
systemctl start systemd-networkd
