#!/bin/bash
# Tests install.sh, whose text is the argument, with apt in an overlay of this machine. Needs a mount namespace of its own.
set -eu
mount -t tmpfs none /mnt
cd /mnt
mkdir upper work root
mount -t overlay none -o lowerdir=/,upperdir=upper,workdir=work root
cd root
for empty in run var/lib/dpkg var/lib/apt var/cache etc/apt; do mount -t tmpfs none "$empty"; done
mount --rbind /dev dev
mount -t proc none proc
touch var/lib/dpkg/status
rm -f usr/sbin/policy-rc.d
unset TMPDIR

# Arguments: the name, and the last command of its postinst.
package() {
    local tree=run/$1
    install -d "$tree"/{DEBIAN,usr/lib/systemd/system,etc/init.d}
    printf 'Package: %s\nVersion: 1\nArchitecture: all\nMaintainer: nobody\nDescription: test\n' "$1" >"$tree/DEBIAN/control"
    printf '[Install]\nWantedBy=multi-user.target\n' >"$tree/usr/lib/systemd/system/$1.service"
    install /dev/stdin "$tree/etc/init.d/$1" <<<$'#!/bin/sh\n### BEGIN INIT INFO\n# Default-Start: 2\n# Default-Stop: 0\n### END INIT INFO'
    install /dev/stdin "$tree/DEBIAN/postinst" <<END
#!/bin/sh -e
update-rc.d $1 defaults
deb-systemd-helper enable $1.service
/usr/sbin/policy-rc.d || echo "\$?" >/run/$1.policy
$2
END
    dpkg-deb --build "$tree" >&2
}

package sample-old true
package sample-new true
package sample-failed false
package sample-interrupted "kill -TERM \$(cat /run/installer)"
chroot . dpkg --install run/sample-old.deb >&2
for name in new interrupted failed; do
    status=0
    chroot . bash -c "echo \$\$ >/run/installer; $1" install "/run/sample-$name.deb" >&2 || status=$?
    echo "$name: exit $status, policy $(cat "run/sample-$name.policy")"
done
find etc/systemd/system etc/rc2.d usr/sbin -name 'sample-*' -o -name 'S??sample-*' -o -name policy-rc.d
