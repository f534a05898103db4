#!/bin/sh
# Makes the repositories of dnf below /srv/repository. `release` has our packages, and `updates` their second build.
set -eu
cd /srv/repository
mkdir release updates
cp /mnt/archives/*-1.*.rpm release
cp /mnt/archives/*-2.*.rpm updates

# rpm does not know what Debian has installed, so an empty package provides all other requirements of ours.
{
    printf 'Name: debian-files\nVersion: 1\nRelease: 1\nSummary: What Debian has installed\nLicense: MIT\n'
    rpm --query --requires --package release/*.rpm | sort -u |
        grep -Ev '^(\(|rpmlib|config|ricci|corosync |systemd$)' | sed 's/ [<>]=* / = /; s/^/Provides: /'
    printf '%%description\n%%files\n'
} >/mnt/debian-files.spec
rpmbuild -bb --quiet --define '_topdir /mnt/rpm' /mnt/debian-files.spec
cp /mnt/rpm/RPMS/*/*.rpm release
createrepo_c --quiet release
createrepo_c --quiet updates
