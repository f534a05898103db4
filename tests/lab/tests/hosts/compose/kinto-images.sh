#!/bin/sh
# Makes images from the packages of this host: localhost/postgres, and localhost/kinto with the Kinto in the folder $1.
set -eu

# Imports these paths with the libraries that they need.
import() {
    name=$1
    shift
    find -H "$@" -type f \( -name '*.so' -o -path '*/bin/*' \) ! -name 'llvmjit*' -exec ldd {} + 2>/dev/null |
        sed -n 's|^\t.*[ ]\(/[^ ]*\) (0x.*|\1|p; s|^\t\(/[^ ]*\) (0x.*|\1|p' | sort -u |
        tar -ch --hard-dereference --ignore-failed-read --exclude bitcode -T - "$@" /bin/sh /bin/busybox /etc/passwd |
        docker import - "$name"
}

if ! docker image inspect localhost/postgres >/dev/null 2>&1; then
    install -d -o postgres -m 700 /pgdata
    import localhost/postgres /usr/lib/postgresql /usr/share/postgresql /usr/share/zoneinfo/UTC /usr/bin/locale /pgdata
    # The wheels need further libraries.
    set -- "$1" /lib/*-linux-gnu
    import localhost/python /usr/bin/python3 /usr/lib/python3.13 /etc/mime.types "$2/libpthread.so.0" "$2/libdl.so.2" \
        "$2/librt.so.1" "$2/libutil.so.1" "$2/libresolv.so.2" "$2/libgcc_s.so.1" "$2/libstdc++.so.6"
fi
container=$(docker create localhost/python /bin/sh)
docker cp --quiet "$1" "$container:/kinto"
docker commit "$container" localhost/kinto
docker rm "$container"
