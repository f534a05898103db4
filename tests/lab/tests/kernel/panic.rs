//! A host that panics stops, and its BMC brings it back.

use std::time::Duration;

use lab::{BMC_PASSWORD, BMC_USER, Endpoint, Lab, LabOptions, wait_for};

use crate::{NODE1, NODE2};

#[test]
fn host_panics_and_is_power_cycled_by_its_bmc() {
    let options = LabOptions::hosts(2).mask("corosync.service").disk("shared", 64);
    let lab = Lab::create(options.with_kernels().unwrap()).unwrap();
    let first = lab.boot_id(1).unwrap();
    assert_ne!(first, lab.boot_id(2).unwrap());
    let ended = lab.sh(NODE1, "sleep 600 & echo out; echo error >&2; exit 3").unwrap();
    assert_eq!((ended.ok(), &*ended.stdout, &*ended.stderr), (false, "out\n", "error\n"));
    assert!(!lab.exec_within(Duration::from_secs(1), NODE1, &["sleep", "3600"]).is_ok_and(|ended| ended.ok()));
    lab.put(1, "/etc/kept", "it's kept\n", 0o600).unwrap();
    lab.sh_ok(NODE1, "sync -f /etc/kept; echo 'by node1' | dd of=/dev/disk/by-id/virtio-shared conv=sync oflag=direct")
        .unwrap();
    assert!(
        lab.sh_ok(NODE2, "dd if=/dev/disk/by-id/virtio-shared iflag=direct count=1").unwrap().starts_with("by node1")
    );
    lab.crash_kernel(1).unwrap();
    let gone = || {
        (!lab.reaches(Endpoint::Client, lab::Nic::Ring0.address(1).into(), Duration::from_secs(1)).unwrap())
            .then_some(())
    };
    wait_for("node1 to be down", Duration::from_secs(10), gone).unwrap();
    let cycle = format!("ipmitool -I lanplus -C 3 -H node1-bmc -U {BMC_USER} -P {BMC_PASSWORD} chassis power cycle");
    lab.sh_ok(NODE2, &cycle).unwrap();
    lab.power_on(1).unwrap();
    assert_ne!(lab.boot_id(1).unwrap(), first);
    assert_eq!(lab.get(1, "/etc/kept").unwrap(), "it's kept\n");
}
