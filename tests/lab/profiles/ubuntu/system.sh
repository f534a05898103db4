#!/bin/sh
# Gives Debian the habits of Ubuntu Server.
set -eu
here=$(dirname "$0")
sh "$here/../common.sh" "$here"

mkdir -p /etc/netplan
systemctl enable --quiet systemd-networkd

echo "\$nrconf{restart} = 'a';" >/etc/needrestart/conf.d/lab.conf

# The timers of apt stay disabled. A test starts their services at a moment of its choice.
cp /usr/share/unattended-upgrades/20auto-upgrades /etc/apt/apt.conf.d

# As after "ufw allow ssh" and "ufw enable", which would change the packet filter of the machine.
sed -i 's,^### RULES ###$,&\n\n### tuple ### allow tcp 22 0.0.0.0/0 any 0.0.0.0/0 in\n-A ufw-user-input -p tcp --dport 22 -j ACCEPT,' \
    /etc/ufw/user.rules
sed -i 's/^ENABLED=no/ENABLED=yes/' /etc/ufw/ufw.conf

# A host in namespaces would load its profiles into the kernel of the machine.
mkdir /etc/systemd/system/apparmor.service.d
printf '[Unit]\nConditionVirtualization=!container\n' >/etc/systemd/system/apparmor.service.d/lab.conf

# Hosts cannot reach Debian's servers.
echo 'deb [trusted=yes] file:/srv/repository/release ./' >/etc/apt/sources.list
cat >/usr/local/sbin/publish-updates <<END
#!/bin/sh
printf 'deb [trusted=yes] file:/srv/repository/%s ./\n' updates security >/etc/apt/sources.list.d/updates.list
END
chmod 755 /usr/local/sbin/publish-updates

# Ubuntu has the Rust coreutils from 25.10 on. Debian 12's are much older: their cp fails at a socket, and their
# install -d ignores the owner.
for program in /usr/lib/cargo/bin/coreutils/*; do
    case ${program##*/} in cp | install) ;; *) ln -s /usr/bin/coreutils "/usr/local/bin/${program##*/}" ;; esac
done
