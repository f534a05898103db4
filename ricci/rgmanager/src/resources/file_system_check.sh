# The read test (depth 10) and the write test (depth 20) of a mounted file system. $0 is its resource agent, and $1
# is rgmanager.
#
# The tests of ocf:heartbeat:Filesystem are not used: they read nothing from a network mount, cannot read a device given
# as LABEL= or UUID=, and fail on a full or read-only file system and on an export with root_squash.

OCF_CHECK_LEVEL=0 "$0" monitor || exit
export LC_ALL=C
rgmanager=$1
directory=$(printf %s "$OCF_RESKEY_directory" | sed 's|/*$||')

fail() {
    echo "ocf-exit-reason:$1"
    exit 1
}

# Runs a command, and fails with the text in $1 unless the same error would occur on every node.
try() {
    text=$1
    shift
    output=$("$@" 2>&1 >/dev/null) && return
    case $output in
    *"No space left"* | *"quota exceeded"* | *"Permission denied"* | *"not permitted"* | *"File exists"*) return ;;
    *"Invalid argument"*) return ;;
    # The server exports it read-only.
    *"Read-only file system"*) case $type in nfs* | cifs | smb*) return ;; esac ;;
    esac
    output=${output% (os error *}
    fail "$text: ${output##*: }"
}

read -r number type flags device <<END
$(findmnt --noheadings --nofsroot --output MAJ:MIN,FSTYPE,VFS-OPTIONS,SOURCE --mountpoint "$directory" | tail -n 1)
END
[ -n "$number" ] || exit 0

# The kernel answers most other reads from its cache. Network mounts and btrfs have no single device: their number is 0.
if [ "${number%:*}" != 0 ]; then
    [ -e "/sys/dev/block/$number" ] || [ ! -d /sys/dev/block ] || fail "the device $device of $directory no longer exists"
    if [ -b "$device" ]; then
        output=$("$rgmanager" --read-block "$device" 2>&1)
        case $? in
        0) ;;
        3) fail "the device $device of $directory no longer exists" ;;
        *) fail "cannot read the device $device of $directory: ${output% (os error *}" ;;
        esac
    fi
fi
# A network mount sends this to its server.
try "cannot read $directory" stat --file-system "$directory/"
try "cannot read $directory" find "$directory/" -mindepth 1 -maxdepth 1 -print -quit

[ "$OCF_CHECK_LEVEL" -ge 20 ] || exit 0
[ "$(echo "$OCF_RESKEY_options" | tr ', ' '\n\n' | grep -x 'r[ow]' | tail -n 1)" != ro ] || exit 0
# mount chooses read-only by itself for these.
case $flags in
ro | ro,*)
    case $type in iso9660 | udf | squashfs | erofs | cramfs) exit 0 ;; esac
    ! grep -qsx 1 "/sys/dev/block/$number/ro" || exit 0
    ;;
esac

file=$directory/.writable_test.$(uname -n)
# On GFS2 the file stays, because creating it locks the top directory for all nodes.
if [ "$type" = gfs2 ] && [ -f "$file" ] && [ ! -L "$file" ] && [ -O "$file" ]; then
    try "cannot write to $directory" "$rgmanager" --rewrite-block "$file"
else
    rm -f "$file" 2>/dev/null
    try "cannot write to $directory" "$rgmanager" --write-block "$file"
fi
[ "$type" = gfs2 ] || rm -f "$file" 2>/dev/null
exit 0
