#!/bin/bash
# Prepares a host for drbdadm.sh. Arguments: the loop device of the folder, and one for this host alone.
set -eu
for device; do mknod "$device" b 7 "${device#/dev/loop}"; done
mkdir -p /dev/drbd/by-res/files /dev/cluster-folders /var/lib/cluster-folders /etc/drbd.d /opt/built
ln -s "$1" /dev/drbd/by-res/files/0
ln -s "$1" /dev/cluster-folders/files
mkfs.ext4 -q "$2"
mount "$2" /var/lib/cluster-folders

for program in /usr/sbin/{modprobe,udevadm} /usr/libexec/ricci/folder_space; do ln -sf /bin/true "$program"; done
# The disks of the machine are not the host's.
printf '#!/bin/sh\necho %s\n' "'{\"blockdevices\": []}'" >/usr/sbin/lsblk
printf '#!/bin/sh\n%s\n' "[ \$1 != status ]" >/usr/sbin/drbdsetup
chmod +x /usr/sbin/{drbdsetup,lsblk}
sed -i 's|/proc/drbd|/run/drbd|' /usr/lib/ocf/resource.d/ricci/drbd
mv /usr/sbin/{ricci,rgmanager} /opt/built
drbdadm secondary

cd /etc/systemd/system
printf '[Install]\nWantedBy=multi-user.target\n' >drbd@.target
printf '[Service]\nExecStart=/bin/true\n' >drbd@.service
cat >app.service <<END
[Service]
ExecStart=/bin/sleep infinity
ExecStartPost=/bin/cp /proc/uptime /run/started
ExecStopPost=/bin/cp /proc/uptime /run/stopped
END
systemctl daemon-reload
echo ricci:westos | chpasswd
