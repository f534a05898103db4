//! A virtual machine of libvirt as a service. It is emulated, and its only program is its boot sector.

use lab::LabOptions;
use lab::cluster::{Cluster, ClusterOptions};

use crate::advice::{SOON, sh, shows};

/// Writes `B` to the serial port once, and then a dot at each tick of the timer:
/// `sti; mov dx, 0x3f8; mov al, 'B'; out dx, al; mov al, '.'; tick: hlt; out dx, al; jmp tick`.
const PROGRAM: [u8; 13] = [0xfb, 0xba, 0xf8, 0x03, 0xb0, b'B', 0xee, 0xb0, b'.', 0xf4, 0xee, 0xeb, 0xfc];

const GUEST: &str = "<domain type='qemu'>
  <name>guest</name>
  <uuid>6f0e1c1e-5d3c-4b5e-9a53-0c1f6a7b8c9d</uuid>
  <memory unit='MiB'>16</memory>
  <os><type arch='x86_64'>hvm</type></os>
  <devices>
    <disk type='file'><source file='/srv/guest.img'/><target dev='vda'/><readonly/></disk>
    <serial type='file'><source path='/srv/serial'/></serial>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>
";

/// Hosts are containers: they cannot confine a guest.
pub(crate) const QEMU_CONF: &str = "security_driver = \"none\"\nnamespaces = []\ncgroup_controllers = []\nremember_owner = 0\n\
    user = \"root\"\ngroup = \"root\"\n";

#[test]
fn guest_migrates_over_ssh_and_keeps_running() {
    let mut options = ClusterOptions::web(2);
    options.files = vec![
        ("/etc/libvirt/qemu.conf".into(), QEMU_CONF.into(), 0o600),
        ("/etc/libvirt/libvirtd.conf".into(), "host_uuid_source = \"machine-id\"\n".into(), 0o644),
        ("/srv/guest.xml".into(), GUEST.into(), 0o644),
    ];
    let mut cluster = Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).with_libvirt().unwrap()).unwrap();
    cluster.formed().unwrap();
    let mut disk = vec![0; 1 << 20];
    disk[..PROGRAM.len()].copy_from_slice(&PROGRAM);
    disk[510..512].copy_from_slice(&[0x55, 0xaa]);
    for host in 1..=2 {
        cluster.lab.put(host, "/srv/guest.img", &disk, 0o644).unwrap();
        let key = "systemctl start ssh && ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519 && cat ~/.ssh/*.pub";
        cluster.lab.put(3 - host, "/root/.ssh/authorized_keys", sh(&cluster, host, key), 0o600).unwrap();
    }
    for host in 1..=2 {
        sh(&cluster, host, &format!("ssh-keyscan -T 60 node{} > ~/.ssh/known_hosts && virsh capabilities", 3 - host));
    }
    cluster.options.rm += "<vm name=\"guest\" xmlfile=\"/srv/guest.xml\" autostart=\"0\"/>";
    cluster.put_conf(1, 2).unwrap();
    shows(&cluster, 1, "clustat", "vm:guest");
    sh(&cluster, 1, "clusvcadm -e vm:guest -m node1");
    shows(&cluster, 1, "cat /srv/serial", "B...");

    for (from, to) in [(1, 2), (2, 1)] {
        sh(&cluster, to, &format!("rm -f /srv/serial && clusvcadm -M vm:guest -m node{to}"));
        cluster.wait_owner(from, "vm:guest", to, SOON).unwrap();
        shows(&cluster, to, "cat /srv/serial", "...");
        assert!(!sh(&cluster, to, "cat /srv/serial").contains('B'), "the guest has booted again");
        assert_eq!(sh(&cluster, from, "virsh list --name").trim(), "");
    }
}
