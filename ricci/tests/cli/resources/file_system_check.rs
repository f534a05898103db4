//! The read and write tests of file systems, with the packaged Filesystem agent on real mounts. Needs root.

use std::path::Path;
use std::process::Command;

/// Runs in a private mount namespace. `mount -o loop` frees the device when the namespace ends.
const SCRIPT: &str = r#"
mount -t tmpfs tmpfs /mnt
cd /mnt
mkdir data bin
# The dd of the Rust coreutils before 0.11 fails like this, because it does not align its buffer.
printf '#!/bin/sh\necho "dd: IO error: Invalid input" >&2; exit 1\n' >bin/dd
chmod 755 bin/dd
PATH=/mnt/bin:$PATH
truncate -s 8M disk
mkfs.ext4 -q -m 0 disk
export OCF_ROOT=/usr/lib/ocf OCF_RESOURCE_INSTANCE=web.fs.data HA_LOGFACILITY=none OCF_RESKEY_options=errors=remount-ro
export OCF_RESKEY_device=LABEL=data OCF_RESKEY_directory=/mnt/data/ OCF_RESKEY_fstype=ext4
check() {
    printf '%s:' "$1"
    for depth in 10 20; do
        code=0
        OCF_CHECK_LEVEL=$depth sh -c "$(cat "$check")" $OCF_ROOT/resource.d/heartbeat/Filesystem "$rgmanager" \
            >output 2>&1 || code=$?
        printf ' %s' $code
    done
    echo
    sed -n 's/loop[0-9]*/loop/; s/^ocf-exit-reason:/  /p' output
}
check 'not mounted'
mount -o loop disk data
check healthy
ls -A data
ln -s /mnt/victim "data/.writable_test.$(uname -n)"
check 'link in the way'
test ! -e victim
cat /dev/zero >data/full 2>/dev/null || check full
rm data/full
chattr +i data
check 'no permission'
chattr -i data
mount -o remount,ro data
check 'turned read-only'
OCF_RESKEY_options=noatime,ro check 'configured read-only'
umount data
mount -o loop,ro disk data
check 'read-only device'
truncate -s 0 disk
losetup --set-capacity "$(findmnt -n -o SOURCE data)"
check 'lost device'
umount data
mount -t ramfs ramfs data
check 'no direct I/O'
ls -A data
"#;

const EXPECTED: &str = "\
not mounted: 7 7
healthy: 0 0
lost+found
link in the way: 0 0
full: 0 0
no permission: 0 0
turned read-only: 0 1
  cannot write to /mnt/data: Read-only file system
configured read-only: 0 0
read-only device: 0 0
lost device: 1 1
  the device /dev/loop of /mnt/data no longer exists
no direct I/O: 0 0
";

#[test]
fn only_faults_that_another_node_can_avoid_fail_the_check() {
    let check = Path::new(env!("CARGO_MANIFEST_DIR")).join("rgmanager/src/resources/file_system_check.sh");
    let mut shell = Command::new("unshare");
    shell.args(["--net", "--mount", "sh", "-euc", SCRIPT]).env("rgmanager", env!("CARGO_BIN_EXE_rgmanager"));
    let output = shell.env("check", check).output().unwrap();
    let printed = (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap());
    assert_eq!(printed, (EXPECTED.to_owned(), String::new()));
}
