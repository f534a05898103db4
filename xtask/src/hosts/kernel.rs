//! The kernel of hosts that have their own: Debian's, unpacked, with the modules that storage and networks need, an
//! initrd, and the layer that lies above the hosts' system, with the programs that only such kernels can run. Made
//! again when a list or Debian's kernel changes; the lab finds it by `target/lab/kernel`.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context, Result};

use crate::hosts::image;
use crate::{packages, run};

/// What the initrd, the settings of the hosts and the lists are made from.
const FILES: &str = "tests/lab/kernel";

/// Arguments: the new folder, the folder of `FILES`, the name of the package.
const MAKE: &str = r#"
new=$1 files=$2 package=$3
cd "$new"
apt-get download -q "$package" 2>/dev/null
dpkg-deb -x "$package"_*.deb package
version=$(ls package/lib/modules)
# Without its decompressor, which would take seconds at every boot.
for at in $(LC_ALL=C grep -obUaP '\xfd7zXZ\x00' "package/boot/vmlinuz-$version" | cut -d: -f1); do
    tail -c "+$((at + 1))" "package/boot/vmlinuz-$version" | unxz >vmlinux 2>/dev/null || true
    ! head -c 4 vmlinux | grep -q ELF || break
done
modules=usr/lib/modules/$version
while read -r part; do
    mkdir -p "tree/$modules/kernel/$(dirname "$part")"
    cp -r "package/lib/modules/$version/kernel/$part" "tree/$modules/kernel/$part"
done <"$files/modules"
# Without KVM, agents take several times as long as they declare.
agents=usr/lib/ocf/resource.d/heartbeat
mkdir -p "tree/$agents"
for agent in Filesystem IPaddr2 LVM-activate apache exportfs nfsserver; do
    sed 's/timeout="\([0-9]*\)s"/timeout="\10s"/' "/$agents/$agent" >"tree/$agents/$agent"
    chmod 755 "tree/$agents/$agent"
done
# In the folders of a system whose /lib and /sbin are links.
for extra in $(cat "$files/packages"); do
    apt-get download -q "$extra" 2>/dev/null
    dpkg-deb -x "$extra"_*.deb extra
done
cp -a extra/etc extra/usr tree
cp -a extra/lib extra/sbin tree/usr
cp "package/lib/modules/$version/modules.order" "package/lib/modules/$version"/modules.builtin* "tree/$modules"
mkdir -p initrd/bin initrd/modules initrd/dev initrd/proc initrd/root initrd/usr below
ln -s "../tree/usr/lib" below/lib
depmod -b below "$version"
for module in virtio_pci virtio_blk virtio_net 9pnet_virtio 9p crc32c_generic ext4 overlay; do
    modprobe -d below -S "$version" --show-depends "$module"
done | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r module; do
    cp "$module" initrd/modules
    echo "/modules/${module##*/}" >>initrd/modules/list
done
cp /bin/busybox initrd/bin
install "$files/init" initrd/init
(cd initrd && find . | cpio -o -H newc --quiet) >initrd.new
rm -rf initrd package extra below ./*.deb
mv initrd.new initrd
units=tree/etc/systemd/system
mkdir -p tree/lab "$units/sockets.target.wants" "$units/systemd-udev-trigger.service.d" tree/etc/systemd/system-generators
install "$files/run.py" tree/lab/run
cp "$files/lab.socket" "$files/lab.service" "$units"
cp "$files/udev.conf" "$units/systemd-udev-trigger.service.d/lab.conf"
ln -s ../lab.socket "$units/sockets.target.wants"
for unit in $(cat "$files/masked"); do ln -s /dev/null "$units/$unit"; done
for name in cryptsetup debug getty gpt-auto hibernate-resume integritysetup rc-local run system-update veritysetup; do
    ln -s /dev/null "tree/etc/systemd/system-generators/systemd-$name-generator"
done
"#;

/// Argument: the folder of a layer. Guests read /usr from these disks, because every access over 9p is a round trip
/// to QEMU.
const MAKE_DISK: &str = r#"
cd "$1"
rm -f usr.new
mkfs.ext4 -q -b 4096 -i 8192 -O ^has_journal -d tree/usr usr.new "$(($(du -sm tree/usr | cut -f1) * 5 / 4 + 64))M" >/dev/null
mv usr.new usr.img
"#;

/// Makes the kernel as far as it has changed, and lets new labs use it.
pub(crate) fn build() -> Result<()> {
    packages::install(packages::KERNEL)?;
    let folder = std::path::absolute(run::target())?.join("lab");
    // One at a time.
    let lock = File::create(folder.join("lock"))?;
    lock.lock()?;
    let depends = run::output("apt-cache", &["depends", "linux-image-amd64"])?;
    let package = depends.lines().find_map(|line| line.trim().strip_prefix("Depends: linux-image"));
    let package = format!("linux-image{}", package.context("apt knows no linux-image-amd64; run: apt-get update")?);
    let files = std::path::absolute(FILES)?;
    let mut paths: Vec<_> = fs::read_dir(&files)?.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    paths.sort();
    let contents: Vec<_> = paths.iter().map(fs::read).collect::<Result<_, _>>()?;
    let layer = folder.join(format!("kernel-{}", image::key(&(MAKE, &package, contents))));
    if !layer.exists() {
        println!("unpacking {package} for the lab's hosts");
        let new = image::begin(&layer)?;
        let words = ["-euc", MAKE, "sh", &new.to_string_lossy(), &files.to_string_lossy(), &package];
        run::program("sh", &words)?;
        image::finish(&new, &layer)?;
    }
    make_disks(&folder.join("image"))?;
    make_disk(&layer)?;
    fs::write(folder.join("kernel.new"), format!("{}\n", layer.display()))?;
    fs::rename(folder.join("kernel.new"), folder.join("kernel"))?;
    remove_old(&folder, &layer)
}

/// Makes a disk of each layer in the list of an image.
pub(crate) fn make_disks(list: &Path) -> Result<()> {
    let system = fs::read_to_string(list).context("there is no image; run: cargo xtask image")?;
    system.lines().filter_map(|tree| Path::new(tree).parent()).try_for_each(make_disk)
}

fn make_disk(layer: &Path) -> Result<()> {
    if layer.join("usr.img").exists() {
        return Ok(());
    }
    run::program("sh", &["-euc", MAKE_DISK, "sh", &layer.to_string_lossy()])
}

fn remove_old(folder: &Path, used: &Path) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let layer = entry?.path();
        let is_kernel = layer.file_name().is_some_and(|name| name.to_string_lossy().starts_with("kernel-"));
        // A lab locks the tree that its hosts use.
        if is_kernel && layer != used && File::open(layer.join("tree"))?.try_lock().is_ok() {
            fs::remove_dir_all(&layer).with_context(|| format!("cannot remove {}", layer.display()))?;
        }
    }
    Ok(())
}
