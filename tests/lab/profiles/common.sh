#!/bin/sh
# Installs the packages of a profile, and prepares udev. The argument is the folder of the profile.
set -eu

printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod 755 /usr/sbin/policy-rc.d
apt-get install -q -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io /mnt/archives/*.deb
rm /usr/sbin/policy-rc.d
systemctl disable --quiet networking

install -D "$1/../boot.sh" /usr/local/lib/lab/boot
install -D "$1/configure-interface.sh" /usr/local/lib/lab/configure-interface

# The kernel also sends a host the events of the machine's devices, so udev gets only the rules for interfaces.
mkdir /usr/local/lib/lab/udev-rules /etc/systemd/system/systemd-udevd.service.d \
    /etc/systemd/system/systemd-udev-trigger.service.d
cp /usr/lib/udev/rules.d/75-net-description.rules /usr/lib/udev/rules.d/80-net-setup-link.rules \
    /usr/local/lib/lab/udev-rules
cat >/etc/systemd/system/systemd-udevd.service.d/lab.conf <<END
[Service]
BindReadOnlyPaths=/usr/local/lib/lab/udev-rules:/usr/lib/udev/rules.d
END
cat >/etc/systemd/system/systemd-udev-trigger.service.d/lab.conf <<END
[Service]
ExecStart=
ExecStart=udevadm trigger --action=add --subsystem-match=net
END
