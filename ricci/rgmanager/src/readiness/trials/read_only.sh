#!/bin/bash
# Runs a command so that it changes no file of the node. It must be started in a mount namespace of its own.
# Arguments: the folders that get a scratch copy, "--", the command. Exits with 125 if the command was not run.
#
# An overlay would copy every log that the command opens, and keep the disks of services in use after their unmount.
trap 'exit 125' ERR
shopt -s nullglob dotglob

scratch=/dev/shm
folders=()
while [ "$1" != -- ]; do
    [ ! -w "$1" ] || folders+=("$1")
    shift
done
shift

mapfile -t mounts </proc/self/mountinfo
for line in "${mounts[@]}"; do
    line=${line#* * * * }
    target=${line%% *} options=${line#* } limit=()
    options=${options%% *}
    case $target/ in /proc/* | /sys/* | /dev/* | /var/lib/docker/?*) continue ;; esac
    case ${line#* - } in autofs* | nsfs*) continue ;; nfs* | cifs* | smb* | ceph* | fuse*) limit=(timeout -sKILL 2) ;; esac
    [[ $options = rw* ]] || continue
    printf -v target %b "${target//\\/\\0}"
    # This fails for a mount that is covered or hangs. The command cannot write there either.
    "${limit[@]}" mount -cin -o "remount,bind,ro${options#rw}" none "$target" 2>/dev/null || true
done
[ ! -w / ]

mount -n -t tmpfs -o size=16m,nr_inodes=20k trial $scratch
for folder in "${folders[@]}"; do
    real=$scratch/real$folder copy=$scratch/copy$folder
    mkdir -p "$real" "$copy"
    if [ "$folder" = /var/log ]; then
        timeout -sKILL 5 cp -a --attributes-only /var/log/. "$copy" 2>/dev/null || continue
    else
        mount -n --rbind "$folder" "$real"
        entries=()
        for entry in "$real"/*; do
            case ${entry##*/} in
            *.pid) ;;
            lock | resource-agents) mkdir -m 1777 "$copy/${entry##*/}" ;;
            *) entries+=("$entry") ;;
            esac
        done
        [ ${#entries[@]} = 0 ] || ln -s -t "$copy" "${entries[@]}"
    fi
    mount -n --bind "$copy" "$folder"
    [ ! -e /sys/fs/selinux/enforce ] || restorecon -R "$folder" 2>/dev/null || true
done
TMPDIR=$scratch exec "$@" </dev/null
