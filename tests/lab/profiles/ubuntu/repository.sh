#!/bin/sh
# Makes the repositories of apt below /srv/repository. `release` has our packages. `updates` has the same with a higher
# version, and `security` has such updates of Debian's packages, from an origin that unattended-upgrades accepts.
set -eu

# Arguments: an archive, and the folder for its copy with a higher version.
raise_version() {
    work=$(mktemp -d)
    dpkg-deb --control "$1" "$work/control"
    version=$(dpkg-deb --field "$1" Version)
    # Packages of one source require each other's exact version.
    sed -i "s/^Version: .*/&+update1/; s/(= $version)/(= $version+update1)/g" "$work/control/control"
    member=$(ar t "$1" | grep ^control)
    tar --create --auto-compress --file "$work/$member" --directory "$work/control" .
    copy=$2/$(dpkg-deb --field "$1" Package).deb
    cp "$1" "$copy"
    ar r "$copy" "$work/$member"
    rm -r "$work"
}

# Arguments: a folder, and the origin, label and code name of its repository.
write_index() (
    cd "$1"
    apt-ftparchive --no-md5 --no-sha1 --no-sha512 packages . >Packages
    release=$(apt-ftparchive -o "APT::FTPArchive::Release::Origin=$2" -o "APT::FTPArchive::Release::Label=$3" \
        -o "APT::FTPArchive::Release::Codename=$4" release .)
    echo "$release" >Release
)

mkdir -p /srv/repository
cd /srv/repository
mkdir release updates security
for archive in /mnt/archives/*.deb; do
    case ${archive##*/} in
    ricci_* | luci_* | cluster-witness_* | *-compat_*)
        cp "$archive" release
        raise_version "$archive" updates
        ;;
    *) raise_version "$archive" security ;;
    esac
done
write_index release luci-ricci luci-ricci stable
write_index updates luci-ricci luci-ricci stable
write_index security Debian Debian-Security bookworm-security
