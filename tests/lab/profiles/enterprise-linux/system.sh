#!/bin/sh
# Gives Debian the habits of Enterprise Linux.
set -eu
here=$(dirname "$0")
sh "$here/../common.sh" "$here"

# Nothing may find Debian by its package manager or its name.
rm -r /var/lib/dpkg /var/lib/apt /etc/apt /etc/debian_version /etc/os-release /usr/bin/apt* /usr/bin/dpkg* /usr/bin/deb-systemd-*
rm -r /etc/network/interfaces /etc/default/corosync /etc/corosync/corosync.conf
cat >/etc/os-release <<END
NAME="Debian, arranged like Enterprise Linux"
ID="lab"
ID_LIKE="rhel centos fedora"
VERSION_ID="9"
END
systemctl disable --quiet corosync
echo 'disable *' >/usr/lib/systemd/system-preset/99-default-disable.preset

mkdir -p /etc/rpm /etc/yum.repos.d /etc/sysconfig
echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros
cat >/etc/yum.repos.d/release.repo <<END
[release]
name=release
baseurl=file:///srv/repository/release
gpgcheck=0
END
cat >/usr/local/sbin/publish-updates <<'END'
#!/bin/sh
for name in updates security; do
    sed "s/release/$name/" /etc/yum.repos.d/release.repo >"/etc/yum.repos.d/$name.repo"
done
END
chmod 755 /usr/local/sbin/publish-updates

# The second build is the update in the repository `security`.
for release in 1 2; do
    mkdir "/mnt/$release"
    # ricci treats the packages of one source as one server, so each gets a source of its own.
    for name in systemd corosync httpd samba; do
        rpmbuild -bb --quiet --define "_topdir /mnt/rpm" --define "package_name $name" --define "release $release" \
            --define "_sourcedir $here" "$here/distribution.spec"
        cp /mnt/rpm/RPMS/*/"$name"-*-"$release".*.rpm "/mnt/$release"
    done
done
rm -r /etc/apache2 /usr/lib/apache2 /usr/sbin/apache2* /usr/sbin/apachectl /usr/sbin/a2* /etc/logrotate.d/apache2
rm /usr/lib/systemd/system/apache* /usr/lib/systemd/system/smb*.service /usr/lib/systemd/system/nmb*.service
rm /etc/init.d/apache* /etc/init.d/smbd /etc/init.d/nmbd /etc/init.d/corosync /etc/samba/smb.conf
useradd --system --user-group --home-dir /usr/share/httpd --no-create-home --shell /sbin/nologin apache
rpm --install --noscripts --notriggers /mnt/1/*.rpm
mkdir -p /srv/repository/security
cp /mnt/2/*.rpm /srv/repository/security
createrepo_c --quiet /srv/repository/security

# Debian has the module of dnf-automatic, but neither its program nor its unit.
cat >/usr/bin/dnf-automatic <<END
#!/usr/bin/python3
import sys
from dnf.automatic.main import main
sys.exit(main(sys.argv[1:]))
END
chmod 755 /usr/bin/dnf-automatic
printf '[commands]\nupgrade_type = default\n[emitters]\nemit_via = stdio\n' >/etc/dnf/automatic.conf
printf '[Service]\nType=oneshot\nExecStart=/usr/bin/dnf-automatic /etc/dnf/automatic.conf --installupdates\n' \
    >/usr/lib/systemd/system/dnf-automatic-install.service
