#!/bin/bash
# ricci's own guard of a folder, against a client that sends any step. ext4 is real; a loop device stands in for DRBD.
# Runs in new namespaces, in an empty directory. Argument: the program ricci.
set -eux
ricci=$1 device=/dev/drbd/by-res/shop/0 image=/var/lib/cluster-folders/shop.img

ip link set lo up
for place in /run /srv /var/lib; do mount -t tmpfs none $place; done
for place in /etc /usr/sbin; do
    mkdir -p /run/upper$place /run/work$place
    mount -t overlay -o lowerdir=$place,upperdir=/run/upper$place,workdir=/run/work$place none $place
done
mount -t tmpfs none /usr/libexec
mkdir -p /etc/drbd.d /usr/libexec/ricci ${image%/*} /srv/shop /run/dev/drbd/by-res/shop /run/dev/cluster-folders
for program in /usr/sbin/{drbdsetup,systemctl,udevadm} /usr/libexec/ricci/folder_space; do ln -sf /bin/true "$program"; done
rm -f /usr/sbin/{drbdadm,lvm}
cat >/usr/sbin/drbdadm <<'END'
#!/bin/sh
case $1 in
sh-ll-dev) echo /dev/cluster-folders/shop ;;
dstate) echo UpToDate/UpToDate ;;
get-gi) echo ABCD:0 ;;
esac
END
chmod +x /usr/sbin/drbdadm
echo '# Replicated folder of the cluster: /srv/shop' >/etc/drbd.d/shop.res
mkfs.ext4 -q -L ricci-copying $image 32M
loop=$(losetup --find --show $image)
# The kernel detaches it when this script has ended.
exec 3<"$loop"
losetup --detach "$loop"
cp -a /dev/{null,zero,urandom} "$loop" /run/dev
mount --bind /run/dev /dev
ln -s "$loop" $device
ln -s "$loop" /dev/cluster-folders/shop

"$ricci" --listen 127.0.0.1:11111 --conf /run/cluster.conf &
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout key -out cert
post() { curl -sk --noproxy '*' --retry 9 --retry-connrefused --cert cert --key key --json "$2" "https://127.0.0.1:11111/v1/$1"; }
post pair '{}'
post pair "{\"with\": \"token\", \"label\": \"test\", \"token\": \"$("$ricci" token)\"}"
step() { said=$(post folders/step "{\"step\": \"$1\", \"name\": \"shop\", \"in_place\": true}") && grep "$2" <<<"$said"; }
serve() { mount $device /mnt && echo "$1" >/mnt/ledger && umount /mnt; }

echo old >/srv/shop/ledger
step prepare-fill 'copied to'
# Growth mounts the folder, which must not count as a use by its service.
step resize 'has grown'
step fill 'copied to'
echo later >/srv/shop/order
post folders/data '{"mountpoint": "/srv/shop"}' | grep '"has_newer_files":true'
step fill 'copied to'
step destroy 'no verified copy'
rm /srv/shop/*
step fill 'is not overwritten'
echo old >/srv/shop/ledger

serve new
step fill 'is not overwritten'
step destroy 'no verified copy'

dd if=/dev/zero of=$device bs=1k seek=1 count=1 conv=fsync
step unpack 'cannot read the file system'
step fill 'is not overwritten'
step destroy 'no verified copy'
e2fsck -y -b 8193 $device || [ $? = 1 ]

mount -o remount,size=4k /srv
step unpack 'No space left'
step destroy 'no verified copy'
mount -o remount,size=8m /srv

step unpack 'the files are in /srv/shop'
serve newer
step destroy 'no verified copy'
mount $device /srv/shop
step prepare-unpack ready
echo newest >/srv/shop/ledger
umount /srv/shop
step unpack 'the files are in /srv/shop'
step destroy 'space freed'
[ "$(cat /srv/shop/{ledger,order} /srv/shop.original/ledger | xargs)" = 'newest later old' ] && [ ! -e $image ]
